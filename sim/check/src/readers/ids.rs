//! Extracts the id by which a pipeline matches a record, stripping any serializer framing.

use broker_core::protocol::Record;
use serde_json::Value;
use sim_schemas::Registry;

pub use super::field::{Id, field_id};

use sim_scenario::scenario::Match;

use super::protobuf;

/// The part of a record that `matches` selects. A JSON value is converted to text.
pub fn id_of(matches: &Match, record: &Record) -> Option<Id> {
    match matches {
        Match::Key => record.key.as_deref().map(key_id),
        Match::Value => record.value.as_deref().map(|value| key_id(value.trim_ascii_end())),
        Match::Header(name) => {
            let header = record.headers.iter().rfind(|header| header.key == name.as_bytes())?;
            header.value.as_deref().map(unquoted)
        }
        Match::Json(path) => json_id(record.value.as_deref()?, path),
        Match::Contains(_) => None,
    }
}

/// Like [`id_of`], but also decodes values that use a schema from `registry`.
pub fn id_with(registry: &Registry, matches: &Match, record: &Record) -> Option<Id> {
    let decoded = || match matches {
        Match::Json(path) => field_id(&registry.decode(record.value.as_deref()?)?, path),
        _ => None,
    };
    // Try plain JSON first, because the value's schema id may belong to another registry.
    id_of(matches, record).or_else(decoded)
}

/// The part of a record that is aggregated. If that is the entire value, it may be a number from one of Kafka's binary
/// serializers.
pub fn value_with(registry: &Registry, part: &Match, record: &Record) -> Option<Id> {
    let full_value = record.value.as_deref().filter(|_| *part == Match::Value);
    let decoded = full_value.and_then(|value| match registry.decode(value) {
        Some(json) => field_id(&json, &[]),
        None => Some(binary_number(value)?.into_bytes().into()),
    });
    decoded.or_else(|| id_with(registry, part, record))
}

/// A big-endian Integer, Long or Double as text. Longs of a realistic size begin with a byte of sign bits.
fn binary_number(bytes: &[u8]) -> Option<String> {
    match bytes {
        _ if is_text(bytes.trim_ascii_end()) => None,
        [_, _, _, _] => Some(i32::from_be_bytes(bytes.try_into().ok()?).to_string()),
        [0 | 0xff, ..] => Some(i64::from_be_bytes(bytes.try_into().ok()?).to_string()),
        _ => Some(f64::from_be_bytes(bytes.try_into().ok()?).to_string()),
    }
}

pub fn is_text(bytes: &[u8]) -> bool {
    str::from_utf8(bytes).is_ok_and(|text| !text.contains(char::is_control))
}

/// The payload after a schema registry's prefix, which is a version byte and a schema id (Confluent) or GUID
/// (Confluent, AWS Glue).
fn unframed(bytes: &[u8]) -> Option<&[u8]> {
    let payload = match bytes {
        // Apicurio's id has eight bytes.
        [0, 0, 0, 0, 0, ..] => bytes.get(9..),
        [0, ..] => bytes.get(5..),
        [1, ..] => bytes.get(17..),
        [3, 0, ..] => bytes.get(18..),
        _ => None,
    };
    payload.filter(|payload| !payload.is_empty())
}

/// The payload after the message indexes of Confluent's Protobuf serializer, which are a zigzag count and one byte per
/// index.
fn after_indexes(payload: &[u8]) -> Option<&[u8]> {
    let (count, rest) = payload
        .split_first()
        .filter(|(count, _)| count.is_multiple_of(2) && **count < 32)?;
    rest.get(usize::from(count / 2)..)
}

/// The id of a key. If the key has a registry prefix and holds one short string, the id is that string.
fn key_id(key: &[u8]) -> Id {
    let Some(payload) = unframed(key) else {
        return unquoted(key);
    };
    let text = match (payload, after_indexes(payload)) {
        ([length, avro @ ..], _) if usize::from(*length) == 2 * avro.len() && is_text(avro) => avro,
        (_, Some([0x0a, length, protobuf @ ..])) if usize::from(*length) == protobuf.len() => protobuf,
        (_, Some(rest)) if !rest.is_empty() && is_text(rest) => rest,
        // An unframed long or UUID may also begin with a zero byte, and so look like a registry prefix.
        _ if matches!(key.len(), 8 | 16) && !is_text(payload) => key,
        _ => payload,
    };
    unquoted(text)
}

fn unquoted(bytes: &[u8]) -> Id {
    let text = bytes
        .starts_with(b"\"")
        .then(|| serde_json::from_slice::<String>(bytes).ok());
    text.flatten()
        .map_or_else(|| bytes.into(), |text| text.into_bytes().into())
}

/// The field at `path` in a JSON or Protobuf value, as text, so that the string `"7"` matches the number `7`.
fn json_id(value: &[u8], path: &[String]) -> Option<Id> {
    if let Some(json) = json_of(value) {
        return field_id(&json, path);
    }
    if path.iter().any(|step| step.parse::<u32>().is_err()) {
        return None;
    }
    let path = path.join(".");
    let (_, id) = protobuf_fields(value).into_iter().find(|(field, _)| *field == path)?;
    Some(id)
}

/// The fields of a Protobuf value, each with a path of field numbers such as `2.1`. Empty if the value is not Protobuf.
pub fn protobuf_fields(value: &[u8]) -> Vec<(String, Id)> {
    let message = unframed(value).and_then(after_indexes).unwrap_or(value);
    protobuf::fields(message).unwrap_or_default()
}

/// The JSON in a value, which may follow a schema registry's prefix.
pub fn json_of(value: &[u8]) -> Option<Value> {
    let payload = unframed(value);
    let mut candidates = [Some(value), payload, payload.and_then(after_indexes)]
        .into_iter()
        .flatten();
    candidates.find_map(|bytes| serde_json::from_slice(bytes).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_json_field_is_found_behind_a_prefix_or_in_an_envelope() {
        let id = |prefix: &[u8], json: &str| json_id(&[prefix, json.as_bytes()].concat(), &["order".to_owned()]);
        let seven = Some(Id::from(*b"7"));
        for prefix in [
            &b""[..],
            b"\0\0\0\0\x01",
            b"\0\0\0\0{",
            b"\0\0\0\0\x01\0",
            b"\0\0\0\0\x01\x04\x02\0",
            b"\0\0\0\0\0\0\0\0\x01",
            b"\x010123456789abcdef",
            b"\x03\x000123456789abcdef",
        ] {
            assert_eq!(id(prefix, r#"{"order": 7}"#), seven, "{prefix:?}");
            assert_eq!(id(prefix, r#"{"other": 7}"#), None, "{prefix:?}");
            assert_eq!(id(prefix, "\x0e\x027"), None, "{prefix:?}");
        }
        assert_eq!(id(b"", r#"{"schema": null, "payload": {"order": "7"}}"#), seven);
        assert_eq!(id(b"", r#"{"payload": {"order": 7}}"#), None);
        assert_eq!(json_id(b"[6, 7]", &["1".to_owned()]), seven);
    }

    #[test]
    fn a_protobuf_field_is_found_by_its_number() {
        for (value, path, expected) in [
            (&b"\x08\x96\x01"[..], "1", Some("150")),
            (b"\0\0\0\0\x01\0\x08\x07", "1", Some("7")),
            (b"\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01", "1", Some("-1")),
            (b"\x09\x07\0\0\0\0\0\0\0\x15\x08\0\0\0", "2", Some("8")),
            (b"\x08\x07\x12\x02\x08\x03\x12\x02\x08\x04", "2.1", Some("3")),
            // This string is also a valid message.
            (b"\x12\x02hi", "2", Some("hi")),
            (b"\x08\x07", "2", None),
            (b"\x08\x07", "id", None),
            (b"\x08\x07\x12\x05cut", "1", None),
            (b"\x08\x96", "1", None),
        ] {
            let path = Vec::from_iter(path.split('.').map(str::to_owned));
            assert_eq!(
                json_id(value, &path).as_deref(),
                expected.map(str::as_bytes),
                "{value:?}"
            );
        }
    }

    #[test]
    fn binary_numbers_are_told_from_text() {
        assert_eq!(binary_number(&10_i64.to_be_bytes()).as_deref(), Some("10"));
        assert_eq!(binary_number(&(-3_i32).to_be_bytes()).as_deref(), Some("-3"));
        assert_eq!(binary_number(&2.5_f64.to_be_bytes()).as_deref(), Some("2.5"));
        assert_eq!(binary_number(b"123\n"), None);
    }

    #[test]
    fn a_key_matches_across_serializers() {
        for key in [
            &b"key-1"[..],
            b"\"key-1\"",
            b"\0\0\0\0\x01key-1",
            b"\0\0\0\0\x02\"key-1\"",
            b"\0\0\0\0\x03\x0akey-1",
            b"\0\0\0\0\x04\0\x0a\x05key-1",
            b"\0\0\0\0\x04\x02\x02\x0a\x05key-1",
        ] {
            assert_eq!(&*key_id(key), b"key-1", "{key:?}");
        }
        assert_eq!(key_id(b"\0\0\0\0\x01\x81\x03"), key_id(b"\0\0\0\0\x02\x81\x03"));
        assert_ne!(
            key_id(&(1_u64 << 32).to_be_bytes()),
            key_id(&(2_u64 << 32).to_be_bytes())
        );
    }
}
