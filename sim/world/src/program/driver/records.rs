//! The records of a load.

use std::sync::Arc;

use broker_core::client::producer::ProducerRecord;
use broker_core::protocol::Header;
use broker_core::random::Random;
use broker_core::types::{Timestamp, TopicName};
use bytes::Bytes;
use sim_events::mark;
use sim_scenario::scenario::{OddRecords, ProducerGroup, Template};
use sim_schemas::Serializer;

use crate::program::station::{JsonText, Station};

/// The size of a large value. Kafka's and librdkafka's default limits just admit it.
const LARGE: usize = 990_000;

/// Makes the records of one producer.
pub(super) struct RecordShape {
    pub group: Arc<ProducerGroup>,
    topics: Vec<TopicName>,
    header_names: Vec<Bytes>,
    /// The content of values, once the first has been made that needs any.
    text: Option<JsonText>,
    /// How many records were made.
    count: u64,
    /// What a duplicate repeats.
    previous: Option<ProducerRecord>,
}

impl RecordShape {
    pub fn new(group: &Arc<ProducerGroup>) -> RecordShape {
        RecordShape {
            topics: group.topics.iter().map(|topic| topic.as_str().into()).collect(),
            header_names: (1..=group.headers)
                .map(|number| Bytes::from(format!("header-{number}")))
                .collect(),
            group: Arc::clone(group),
            text: None,
            count: 0,
            previous: None,
        }
    }

    /// The next record. Nothing is drawn for what the group does not have.
    pub fn record(
        &mut self,
        station: &mut Station,
        client: usize,
        mut key: Option<Bytes>,
        random: &mut Random,
    ) -> ProducerRecord {
        let group = &self.group;
        let turn = (self.count % self.topics.len() as u64) as usize;
        let templates = group.templates();
        let template = (!templates.is_empty()).then(|| &templates[(self.count % templates.len() as u64) as usize]);
        let envelopes = group.given_envelopes();
        let envelope = self
            .count
            .checked_rem(envelopes.len() as u64)
            .map(|turn| &envelopes[turn as usize]);
        self.count += 1;
        let uid = station.next_uid();
        let (mut headers, mut value) = (Vec::new(), None);
        let is_tombstone = group.tombstones > 0.0 && random.chance(group.tombstones);
        match (template, is_tombstone) {
            (None, true) => headers.push(mark::of_tombstone(uid)),
            // Only a codec can tell text from a repeated byte, which is faster to write.
            (None, false) if station.compresses || group.compression_ratio.is_some() => {
                let ratio = group.compression_ratio.unwrap_or(JsonText::RATIO);
                let text = self.text.get_or_insert_with(|| JsonText::new(ratio, uid.0));
                value = Some(station.text_value(uid, group.record_size as usize, text));
            }
            (None, false) => value = Some(station.value(uid, group.record_size as usize)),
            (Some(_), _) => {}
        }
        if template.is_some() || !group.header_values.is_empty() {
            let (time, drawn) = (station.local_time(client).wall.0, random.next_u64());
            let drawn_key = key.clone().unwrap_or_default();
            let render = |template: &Template| Bytes::from(template.render(uid.0, &drawn_key, time, drawn));
            value = value.or_else(|| template.filter(|_| !is_tombstone).map(render));
            key = envelope.and_then(|envelope| envelope.key.as_ref()).map(render).or(key);
            let named = envelope.into_iter().flat_map(|envelope| &envelope.headers);
            headers.extend(named.chain(&group.header_values).map(|(name, template)| Header {
                key: name.clone().into(),
                value: Some(render(template)),
            }));
            if let Err(why) = serialize(group, &mut key, &mut value, render) {
                let reason = format!("a record of `{}` does not fit its schema: {why}", group.name);
                station.cut_off.get_or_insert(reason);
            }
        }
        if !self.header_names.is_empty() {
            let number = Bytes::from(self.count.to_string());
            let named = self.header_names.iter().map(|name| Header {
                key: name.clone(),
                value: Some(number.clone()),
            });
            headers.extend(named);
        }
        let behind = group.behind().as_millis() as u64;
        let timestamp = (behind > 0).then(|| {
            let now = station.local_time(client).wall.0;
            Timestamp(now - random.within(0..=behind) as i64)
        });
        let mut record = ProducerRecord {
            topic: self.topics[turn].clone(),
            partition: None,
            key,
            value,
            headers,
            timestamp,
        };
        if let Some(odd) = &group.odd {
            make_odd(
                &mut record,
                odd,
                group.value_serializer.as_ref(),
                &mut self.previous,
                random,
            );
        }
        record
    }
}

/// Puts a key and a value into the formats of the group's schemas, if it has any.
fn serialize(
    group: &ProducerGroup,
    key: &mut Option<Bytes>,
    value: &mut Option<Bytes>,
    render: impl Fn(&Template) -> Bytes,
) -> Result<(), String> {
    const UNREGISTERED: &str = "the schema's file was not read, or a drawn template does not fit";
    if let (Some(key), Some(_)) = (key, &group.key_schema) {
        let (template, serializer) = group.key_serializer.as_ref().ok_or(UNREGISTERED)?;
        *key = serializer.serialize(&render(template))?.into();
    }
    if let (Some(value), Some(_)) = (value, &group.value_schema) {
        *value = group
            .value_serializer
            .as_ref()
            .ok_or(UNREGISTERED)?
            .serialize(value)?
            .into();
    }
    Ok(())
}

/// Makes a record unusual, at the given rates. `previous` is the last one that was not a copy.
fn make_odd(
    record: &mut ProducerRecord,
    odd: &OddRecords,
    serializer: Option<&Serializer>,
    previous: &mut Option<ProducerRecord>,
    random: &mut Random,
) {
    if let Some(previous) = previous.as_ref().filter(|_| random.chance(odd.duplicates)) {
        return record.clone_from(previous);
    }
    if let Some(value) = &mut record.value {
        if random.chance(odd.missing_keys) {
            record.key = None;
        }
        if random.chance(odd.unparsable) {
            *value = match random.below(3) {
                0 => value.slice(..value.len() / 2),
                1 => Bytes::new(),
                _ => [&b"\xff\xfe"[..], value].concat().into(),
            };
        } else if random.chance(odd.large) {
            *value = serializer
                .map_or_else(|| padded(value), |serializer| serializer.padded(value, LARGE))
                .into();
        }
    }
    *previous = Some(record.clone());
}

/// A JSON object gets another field, and any other value trailing spaces.
fn padded(value: &[u8]) -> Vec<u8> {
    let fields = value.strip_prefix(b"{").filter(|rest| rest.contains(&b':'));
    let (mut padded, fill, end) = match fields {
        Some(fields) => (b"{\"padding\":\"".to_vec(), b'x', [b"\",", fields].concat()),
        None => (value.to_vec(), b' ', Vec::new()),
    };
    padded.resize(LARGE.saturating_sub(end.len()).max(padded.len()), fill);
    padded.extend(end);
    padded
}
