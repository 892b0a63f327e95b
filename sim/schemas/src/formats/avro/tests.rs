use std::sync::Arc;

use serde_json::{Value, json};

use super::Avro;
use crate::codec::Codec;

fn decode(schema: &str, payload: &[u8]) -> Option<Value> {
    Avro::parse(schema, &[]).unwrap().decode(payload)
}

/// Each line has a schema, a value, and the bytes that fastavro's `schemaless_writer` wrote for it.
#[test]
fn every_type_is_written_and_read_as_fastavro_does() {
    for line in include_str!("fastavro.jsonl").lines() {
        let (schema, value, payload): (Value, Value, Vec<u8>) = serde_json::from_str(line).unwrap();
        let avro = Arc::new(Avro::parse(&schema.to_string(), &[]).unwrap());
        assert_eq!(avro.decode(&payload).as_ref(), Some(&value), "{line}");
        for end in 0..payload.len() {
            assert_eq!(avro.decode(&payload[..end]), None, "{end} bytes of {line}");
        }
        let mut written = Vec::new();
        avro.encoder(None).unwrap()(&value, &mut written).unwrap();
        assert_eq!(written, payload, "{line}");
    }
}

#[test]
fn an_array_may_come_in_blocks_with_sizes() {
    let array = decode(r#"{"type": "array", "items": "int"}"#, b"\x03\x04\x02\x04\x02\x06\0");
    assert_eq!(array, Some(json!([1, 2, 3])));
}

#[test]
fn logical_types_of_bytes_are_not_read_as_text() {
    let decimal = r#"{"type": "bytes", "logicalType": "decimal", "precision": 4}"#;
    assert_eq!(decode(decimal, b"\x02A"), Some(json!([65])));
    let uuid = r#"{"type": "fixed", "name": "Id", "size": 16, "logicalType": "uuid"}"#;
    assert_eq!(
        decode(uuid, &[b'A'; 16]),
        Some(json!("41414141-4141-4141-4141-414141414141"))
    );
}

#[test]
fn an_endless_value_is_not_decoded() {
    let nulls = r#"{"type": "array", "items": "null"}"#;
    assert_eq!(decode(nulls, b"\xfe\xff\xff\xff\xff\xff\x7f\0"), None);
    let cycle = r#"{"type": "record", "name": "A", "fields": [{"name": "next", "type": "A"}]}"#;
    assert_eq!(decode(cycle, b""), None);
}
