//! A replica serves consumers only committed records, and a leader serves all of them.

use broker_core::protocol::{IsolationLevel, OffsetSpec};
use broker_core::trace::{Event, FetchServed, OffsetListed};
use broker_core::types::Timestamp;

use crate::model::replica_log::{Batch, ReplicaLog};
use crate::model::{Context, Model, Partition};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::Check;

#[derive(Default)]
pub(crate) struct LeaderReads;

impl Rule for LeaderReads {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn fetch_served(&mut self, ctx: &mut Context<'_>, model: &Model, event: &FetchServed) {
        if event.from < event.to {
            fetch_served(ctx, model, event);
        }
    }

    fn event(&mut self, ctx: &mut Context<'_>, model: &Model, event: &Event) {
        if let Event::OffsetListed(payload) = event {
            offset_listed(ctx, model, payload);
        }
    }
}

fn fetch_served(ctx: &mut Context<'_>, model: &Model, event: &FetchServed) {
    let Some(partition) = model.find(event.partition) else {
        return;
    };
    let limit = event.high_watermark.min(partition.committed_log.ever_end);
    if event.to > limit {
        let is_follower = |slot| partition.replica(slot).leading.is_none();
        let category = match partition.slot_of(ctx.node).is_some_and(is_follower) {
            true => "a follower served records above the high watermark",
            false => "a leader served records above the high watermark",
        };
        let node = ctx.name();
        ctx.violation(Check::UncommittedRead, category, &partition.notes, || {
            format!(
                "{node} served {} up to offset {}, but the high watermark is {limit}",
                partition.label, event.to
            )
        });
    }
}

fn offset_listed(ctx: &mut Context<'_>, model: &Model, event: &OffsetListed) {
    let Some(partition) = model.find(event.partition) else {
        return;
    };
    let Some(replica) = partition.replica_on(ctx.node) else {
        return;
    };
    let (log, offset, committed_log) = (&replica.replica_log, event.offset, &partition.committed_log);
    // A deposed leader may report an older end offset. A new leader must wait until it knows everything that is
    // committed (KIP-207).
    let is_newest = event.leader_epoch == partition.newest_epoch() && !partition.is_electing_unclean();
    let end = |end| format!("as the end, but the log is committed up to {end}");
    let min = match event.isolation {
        IsolationLevel::ReadUncommitted => committed_log.end(),
        IsolationLevel::ReadCommitted => partition.min_stable_offset(Some(ctx.node), committed_log.end()),
    };
    let (check, category, why) = match event.spec {
        OffsetSpec::Earliest if offset != log.start => {
            let why = format!("as the beginning, but its log starts at {}", log.start);
            (
                Check::LogStartRegression,
                "a leader reported a wrong log start offset",
                why,
            )
        }
        OffsetSpec::Latest if offset < min && is_newest => (
            Check::EndOffsetRegression,
            "the end offset of a partition decreased",
            end(min),
        ),
        OffsetSpec::Latest if offset > committed_log.ever_end => (
            Check::UncommittedRead,
            "a leader reported an end offset above the high watermark",
            end(committed_log.ever_end),
        ),
        OffsetSpec::AtTimestamp(time) => {
            let Some((category, why)) = wrong_lookup(partition, log, time, event) else {
                return;
            };
            (
                Check::OffsetsForTimes,
                category,
                format!("for timestamp {}, but {why}", time.0),
            )
        }
        _ => return,
    };
    let node = ctx.name();
    ctx.violation(check, category, &partition.notes, || {
        format!("{node} returned offset {offset} of {} {why}", partition.label)
    });
}

/// Describes what is wrong with a lookup by timestamp, if anything. The result must be a record at or after `time`,
/// from the first batch that has one.
fn wrong_lookup(
    partition: &Partition,
    log: &ReplicaLog,
    time: Timestamp,
    event: &OffsetListed,
) -> Option<(&'static str, String)> {
    if event.timestamp < time {
        let why = format!("that record is {} ms older", time.0 - event.timestamp.0);
        return Some(("a lookup by timestamp returned an older record", why));
    }
    let mut candidates = log.kept().iter().filter(|batch| batch.timestamp >= time);
    let has_it = |batch: Option<&Batch>| batch.is_some_and(|batch| (batch.base..batch.next).contains(&event.offset));
    let first = candidates.next();
    // The first batch may have lost its matching record to a new log start or to compaction, so a later one can be
    // right.
    let is_right = has_it(first) || first.is_some_and(|first| first.base < log.start) && has_it(candidates.next());
    let why = match first {
        _ if is_right || partition.is_cleaned => return None,
        Some(first) => format!("the first such record is in the batch at offset {}", first.base),
        None => "there is no such record".to_owned(),
    };
    Some(("a lookup by timestamp returned a wrong offset", why))
}
