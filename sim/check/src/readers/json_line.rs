//! Formats a record as a line of JSON, the form in which an invariant receives it.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use broker_core::protocol::Record;
use broker_core::types::PartitionIndex;
use serde_json::{Map, Value, json};
use sim_schemas::Registry;

use super::ids::json_of;

const FORMAT: u32 = 1;

pub fn line(registry: &Registry, topic: &str, partition: PartitionIndex, record: &Record) -> Value {
    let headers = record.headers.iter();
    let headers = headers.map(|header| {
        (
            String::from_utf8_lossy(&header.key).into_owned(),
            text(header.value.as_deref()),
        )
    });
    let value = record.value.as_deref();
    json!({
        "format": FORMAT,
        "topic": topic,
        "partition": partition.0,
        "offset": record.offset.0,
        "timestamp": record.timestamp.0,
        "key": text(record.key.as_deref()),
        "value": text(value),
        "json": value.and_then(|value| registry.decode(value).or_else(|| json_of(value))),
        "headers": Map::from_iter(headers),
    })
}

fn text(bytes: Option<&[u8]>) -> Value {
    let Some(bytes) = bytes else { return Value::Null };
    str::from_utf8(bytes).map_or_else(|_| json!({ "base64": STANDARD.encode(bytes) }), Value::from)
}

#[cfg(test)]
mod tests {
    use broker_core::protocol::Header;
    use broker_core::types::{Offset, Timestamp};

    use super::*;

    #[test]
    fn format_1_stays_as_it_is() {
        let order = Record {
            offset: Offset(7),
            timestamp: Timestamp(1_700_000_000_000),
            key: Some("zoë".into()),
            value: Some("{\"id\":\n3}".into()),
            headers: vec![Header {
                key: "trace".into(),
                value: Some("a".into()),
            }],
        };
        let tombstone = Record {
            key: Some(vec![0xff, 0].into()),
            value: None,
            headers: Vec::new(),
            ..order.clone()
        };
        let fixture = include_str!("records-1.jsonl").lines();
        let fixture = Vec::from_iter(fixture.map(|line| serde_json::from_str::<Value>(line).unwrap()));
        assert_eq!(
            fixture,
            [order, tombstone].map(|record| line(&Registry::default(), "orders", PartitionIndex(2), &record))
        );
    }
}
