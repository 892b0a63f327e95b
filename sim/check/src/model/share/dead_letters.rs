//! The dead letters that brokers write, recognised by their headers (KIP-1191).

use broker_core::protocol::{Header, RecordBatch};
use broker_core::trace::Appended;
use broker_core::types::{GroupId, Offset, TopicPartition};
use codecs::CODECS;
use sim_events::history::Uid;
use sim_events::record_tags;

use super::record::Action;
use crate::model::{Context, Model};

pub(crate) struct DeadLetter {
    /// With `partition` and `offset`, identifies the original record.
    pub group: GroupId,
    pub partition: TopicPartition,
    pub offset: Offset,
    pub delivery_count: Option<u16>,
    pub has_content: bool,
    /// The uid encoded in the record's value.
    pub uid: Option<Uid>,
}

impl Model {
    /// Applies a leader's append, and returns the dead letters in it. A batch that refers to no known record is left to
    /// the rules that detect records which no producer sent.
    pub fn apply_dead_letters(&mut self, ctx: &Context<'_>, event: &Appended) -> Vec<DeadLetter> {
        let index = self.partition_index(event.partition);
        let topic = self.partitions[index].topic.map(|topic| &self.topics[topic].name);
        if !topic.is_some_and(|name| self.shares.dead_letter_topics.contains(name)) {
            return Vec::new();
        }
        let Some(letters) = self.dead_letters_in(&event.batch) else {
            return Vec::new();
        };
        let epoch = event.batch.leader_epoch();
        let base = event.batch.base_offset();
        self.shares.dead_letter_batches.insert((index, epoch, base));
        for (letter, nth) in letters.iter().zip(0..) {
            let record = self
                .share_partition(&letter.group, letter.partition)
                .record_mut(letter.offset);
            let is_first = !record
                .steps
                .iter()
                .any(|step| matches!(step.action, Action::DeadLettered(..)));
            record.add(ctx.at, ctx.node, Action::DeadLettered(index, epoch, base.plus(nth)));
            self.groups.totals.dead_lettered += u64::from(is_first);
        }
        letters
    }

    fn dead_letters_in(&self, batch: &RecordBatch) -> Option<Vec<DeadLetter>> {
        let batch = batch.decompressed(CODECS).ok().filter(|_| batch.producer_id().0 < 0)?;
        let letters = batch.views().map(|record| {
            let record = record.ok()?;
            let field = |name| header(&record.headers, name);
            let group = GroupId::from(field("group")?);
            let offset = Offset(field("offset")?.parse().ok()?);
            let number: i32 = field("partition")?.parse().ok()?;
            let topic = field("topic")?;
            // A deleted topic may have had the same name, and brokers identify a deleted topic by its id instead.
            let is_known = self.partitions_of(topic).next().is_some();
            let candidates = self.shares.groups.get(&group)?.partitions.values().filter(|share| {
                let log = share.log(self);
                let is_named = log.topic.is_some_and(|index| self.topics[index].name == topic);
                share.id.partition.0 == number && (is_named || !is_known && log.deleted.is_some())
            });
            let last_steps = candidates.filter_map(|share| Some((share.record(offset)?.steps.last()?.at, share.id)));
            Some(DeadLetter {
                partition: last_steps.max()?.1,
                group,
                offset,
                delivery_count: field("delivery.count").and_then(|count| count.parse().ok()),
                has_content: record.key.is_some() || record.value.is_some(),
                uid: record_tags::uid_of(record.value, &[]),
            })
        });
        letters.collect()
    }
}

fn header<'a>(headers: &'a [Header], name: &str) -> Option<&'a str> {
    let header = headers
        .iter()
        .rfind(|header| header.key.strip_prefix(b"__dlq.errors.") == Some(name.as_bytes()))?;
    str::from_utf8(header.value.as_deref()?).ok()
}
