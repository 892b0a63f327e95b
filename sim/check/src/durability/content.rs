//! phantom and corruption: every committed or delivered record was sent, with that content and to that partition.

use broker_core::types::Timestamp;
use sim_events::history::{At, PolledRecord};

use super::RecordLocation;
use crate::Finish;
use crate::model::locate::LocatedBatch;
use crate::model::names::record_name;
use crate::model::reads::Poll;
use crate::model::sends::Send;
use crate::model::{CLOCK_SKEW_MS, Context, Model};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::Check;

#[derive(Default)]
pub(crate) struct Content {
    /// The records that were delivered but not committed, as (time, partition index, record).
    uncommitted: Vec<(At, usize, PolledRecord)>,
}

impl Rule for Content {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn polled(&mut self, ctx: &mut Context<'_>, _: &Model, _: &[PolledRecord], poll: &Poll) {
        self.uncommitted
            .extend(poll.uncommitted.iter().map(|record| (ctx.at, poll.partition, *record)));
    }

    fn batch_located(&mut self, ctx: &mut Context<'_>, model: &Model, located: &LocatedBatch) {
        let (partition, sends) = (&model.partitions[located.partition], &model.sends);
        let batch = &partition.committed_log.batches[located.batch];
        let at = partition.committed_log.commits.at(located.batch).at;
        let topic = partition
            .topic
            .and_then(|topic| sends.topic_index(&model.topics[topic].name));
        for record in &located.records {
            let (send, fingerprint) = (record.send.map(|send| sends.sends.at(send)), record.record.fingerprint);
            let location = RecordLocation::new(model, partition, record.offset, record.record.uid);
            let is_as_acked = |send: Send| {
                (send.fingerprint, Some(send.topic)) == (fingerprint, topic)
                    && sends.ack(send).is_some_and(|ack| ack.partition == located.partition)
            };
            if !send.is_some_and(is_as_acked) {
                check_record(ctx, location, at, fingerprint, "committed");
            }
            if let Some(last) = send.filter(|_| record.offset.next() == batch.next) {
                let first = located.records[0].send.map_or(last, |first| sends.sends.at(first));
                check_timestamp(ctx, location, at, (first, last), batch.timestamp);
            }
        }
    }

    fn finish(&mut self, ctx: &mut Context<'_>, model: &Model, _: &Finish<'_>) {
        for &(at, index, record) in &self.uncommitted {
            let location = RecordLocation::new(model, &model.partitions[index], record.offset, record.uid);
            check_record(ctx, location, at, record.fingerprint, "delivered");
        }
    }
}

fn check_record(ctx: &mut Context<'_>, location: RecordLocation<'_>, at: At, fingerprint: u32, how: &str) {
    let (model, partition) = (location.model, location.partition);
    let Some(send) = location.uid.and_then(|uid| model.sends.find(uid)) else {
        let category = format!("a record that nobody sent was {how}");
        return location.violation(ctx, at, Check::Phantom, &category, || {
            format!("{} was never sent", record_name(location.uid))
        });
    };
    let topic = model.sends.topic(send);
    let acked = model.sends.ack(send).map(|ack| &model.partitions[ack.partition]);
    let elsewhere = acked.filter(|acked| acked.id != partition.id && !partition.is_replaced_by(acked));
    let moved = "a record is not in the partition that it was sent to";
    let (category, why) = if fingerprint != send.fingerprint {
        (
            "a record's content is not what was sent",
            format!(
                "was sent with fingerprint {:08x} but has {fingerprint:08x}",
                send.fingerprint
            ),
        )
    } else if partition
        .topic
        .is_some_and(|index| *model.topics[index].name != *topic.0)
    {
        (moved, format!("was sent to {topic}"))
    } else if let Some(acked) = elsewhere {
        (moved, format!("was acknowledged for {}", acked.label))
    } else {
        return;
    };
    location.violation(ctx, at, Check::Corruption, category, || {
        format!("{} {why}", model.sends.record(send))
    });
}

/// Checks that a batch's largest timestamp lies between the send of its last record and its commit.
fn check_timestamp(
    ctx: &mut Context<'_>,
    location: RecordLocation<'_>,
    committed: At,
    (first, last): (Send, Send),
    largest: Timestamp,
) {
    let sends = &location.model.sends;
    let Some(backdated) = sends.timestamp_lag(last) else {
        return;
    };
    let earliest = ctx.nodes.wall(last.invoked.time).0 - backdated.as_millis() as i64 - CLOCK_SKEW_MS;
    let latest = ctx.nodes.wall(committed.time).0 + CLOCK_SKEW_MS;
    if (earliest..=latest).contains(&largest.0) {
        return;
    }
    // A record's timestamp comes from either the producer's or the leader's clock.
    let clocks = location
        .partition
        .replicas
        .iter()
        .map(|replica| replica.node)
        .chain([sends.nodes[last.program as usize]]);
    let error = ctx.nodes.clocks.error(clocks, first.invoked.time, committed.time);
    if !(earliest - error.behind..=latest + error.ahead).contains(&largest.0) {
        let category = "a record has a timestamp that nobody gave it";
        location.violation(ctx, committed, Check::Corruption, category, || {
            format!("the batch of {} has timestamp {}", sends.record(last), largest.0)
        });
    }
}
