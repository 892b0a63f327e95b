//! The records of a load.

use std::sync::Arc;

use broker_core::client::producer::ProducerRecord;
use broker_core::protocol::Header;
use broker_core::random::Random;
use broker_core::types::{Timestamp, TopicName};
use bytes::Bytes;
use sim_events::record_tags;
use sim_scenario::scenario::{OddRecords, ProducerGroup, Template};
use sim_schemas::Serializer;

use crate::program::shared_state::{JsonText, SharedState};

/// The size of a large value, in bytes. It is just within Kafka's and librdkafka's default limits.
const LARGE: usize = 990_000;

/// Generates the records of one producer.
pub(super) struct RecordGenerator {
    pub group: Arc<ProducerGroup>,
    topics: Vec<TopicName>,
    header_names: Vec<Bytes>,
    /// The source of compressible text for values, created on first use.
    text: Option<JsonText>,
    /// How many records were made.
    count: u64,
    /// The record that a duplicate would repeat.
    previous: Option<ProducerRecord>,
}

impl RecordGenerator {
    pub fn new(group: &Arc<ProducerGroup>) -> RecordGenerator {
        RecordGenerator {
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

    /// Generates the next record. No random numbers are drawn for features that the group does not use.
    pub fn record(
        &mut self,
        shared: &mut SharedState,
        client: usize,
        mut key: Option<Bytes>,
        random: &mut Random,
    ) -> ProducerRecord {
        let group = &self.group;
        let index = (self.count % self.topics.len() as u64) as usize;
        let templates = group.templates();
        let template = (!templates.is_empty()).then(|| &templates[(self.count % templates.len() as u64) as usize]);
        let envelopes = group.given_envelopes();
        let envelope = self
            .count
            .checked_rem(envelopes.len() as u64)
            .map(|index| &envelopes[index as usize]);
        self.count += 1;
        let uid = shared.next_uid();
        let (mut headers, mut value) = (Vec::new(), None);
        let is_tombstone = group.tombstones > 0.0 && random.chance(group.tombstones);
        match (template, is_tombstone) {
            (None, true) => headers.push(record_tags::tombstone_header(uid)),
            // Realistic text only matters with compression. Otherwise a repeated byte is faster to generate.
            (None, false) if shared.compresses || group.compression_ratio.is_some() => {
                let ratio = group.compression_ratio.unwrap_or(JsonText::RATIO);
                let text = self.text.get_or_insert_with(|| JsonText::new(ratio, uid.0));
                value = Some(shared.text_value(uid, group.record_size as usize, text));
            }
            (None, false) => value = Some(shared.value(uid, group.record_size as usize)),
            (Some(_), _) => {}
        }
        if template.is_some() || !group.header_values.is_empty() {
            let (time, drawn) = (shared.local_time(client).wall.0, random.next_u64());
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
                shared.cut_off.get_or_insert(reason);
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
            let now = shared.local_time(client).wall.0;
            Timestamp(now - random.within(0..=behind) as i64)
        });
        let mut record = ProducerRecord {
            topic: self.topics[index].clone(),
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

/// Serializes a key and a value with the group's schemas, if it has any.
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

/// Turns a record into a duplicate, or a keyless, unparsable or large one, at the rates in `odd`. `previous` is the
/// last record that was not a duplicate.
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

/// Pads a value to `LARGE` bytes: a JSON object with an extra field, and anything else with trailing spaces.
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
