//! A replica shows consumers only what is committed, and a leader all of it.

use broker_core::protocol::{IsolationLevel, OffsetSpec};
use broker_core::trace::{Event, FetchServed, OffsetListed};
use broker_core::types::Timestamp;

use crate::model::mirror::{Batch, Mirror};
use crate::model::{Model, Partition, Scene};
use crate::rule::{Rule, Tier};
use crate::verdict::Check;

#[derive(Default)]
pub(crate) struct LeaderReads;

impl Rule for LeaderReads {
    const EVIDENCE: Tier = Tier::Brokers;

    #[inline]
    fn fetch_served(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &FetchServed) {
        if fact.from < fact.to {
            fetch_served(scene, model, fact);
        }
    }

    fn fact(&mut self, scene: &mut Scene<'_>, model: &Model, event: &Event) {
        if let Event::OffsetListed(fact) = event {
            offset_listed(scene, model, fact);
        }
    }
}

fn fetch_served(scene: &mut Scene<'_>, model: &Model, fact: &FetchServed) {
    let Some(partition) = model.find(fact.partition) else {
        return;
    };
    let limit = fact.high_watermark.min(partition.ledger.ever_end);
    if fact.to > limit {
        let is_follower = |slot| partition.replica(slot).leading.is_none();
        let shape = match partition.slot_of(scene.node).is_some_and(is_follower) {
            true => "a follower served records above the high watermark",
            false => "a leader served records above the high watermark",
        };
        let node = scene.name();
        scene.violation(Check::UncommittedRead, shape, &partition.notes, || {
            format!(
                "{node} served {} up to offset {}, but the high watermark is {limit}",
                partition.label, fact.to
            )
        });
    }
}

fn offset_listed(scene: &mut Scene<'_>, model: &Model, fact: &OffsetListed) {
    let Some(partition) = model.find(fact.partition) else {
        return;
    };
    let Some(replica) = partition.replica_on(scene.node) else {
        return;
    };
    let (log, offset, ledger) = (&replica.mirror, fact.offset, &partition.ledger);
    // A deposed leader may know less. A new one must wait until it knows all that is committed (KIP-207).
    let is_newest = fact.leader_epoch == partition.newest_epoch() && !partition.is_giving_up();
    let end = |end| format!("as the end, but the log is committed up to {end}");
    let least = match fact.isolation {
        IsolationLevel::ReadUncommitted => ledger.end(),
        IsolationLevel::ReadCommitted => partition.least_stable_offset(Some(scene.node), ledger.end()),
    };
    let (check, shape, why) = match fact.spec {
        OffsetSpec::Earliest if offset != log.start => {
            let why = format!("as the beginning, but its log starts at {}", log.start);
            (
                Check::LogStartRegression,
                "a leader reported a wrong log start offset",
                why,
            )
        }
        OffsetSpec::Latest if offset < least && is_newest => (
            Check::EndOffsetRegression,
            "the end offset of a partition decreased",
            end(least),
        ),
        OffsetSpec::Latest if offset > ledger.ever_end => (
            Check::UncommittedRead,
            "a leader reported an end offset above the high watermark",
            end(ledger.ever_end),
        ),
        OffsetSpec::AtTimestamp(time) => {
            let Some((shape, why)) = wrong_lookup(partition, log, time, fact) else {
                return;
            };
            (
                Check::OffsetsForTimes,
                shape,
                format!("for timestamp {}, but {why}", time.0),
            )
        }
        _ => return,
    };
    let node = scene.name();
    scene.violation(check, shape, &partition.notes, || {
        format!("{node} returned offset {offset} of {} {why}", partition.label)
    });
}

/// A lookup by timestamp returns a record that is not older, from the first batch that has one.
fn wrong_lookup(
    partition: &Partition,
    log: &Mirror,
    time: Timestamp,
    fact: &OffsetListed,
) -> Option<(&'static str, String)> {
    if fact.timestamp < time {
        let why = format!("that record is {} ms older", time.0 - fact.timestamp.0);
        return Some(("a lookup by timestamp returned an older record", why));
    }
    let mut candidates = log.kept().iter().filter(|batch| batch.timestamp >= time);
    let has_it = |batch: Option<&Batch>| batch.is_some_and(|batch| (batch.base..batch.next).contains(&fact.offset));
    let first = candidates.next();
    // The log may start after the first batch's newest record, or compaction may have removed that.
    let is_right = has_it(first) || first.is_some_and(|first| first.base < log.start) && has_it(candidates.next());
    let why = match first {
        _ if is_right || partition.is_cleaned => return None,
        Some(first) => format!("the first such record is in the batch at offset {}", first.base),
        None => "there is no such record".to_owned(),
    };
    Some(("a lookup by timestamp returned a wrong offset", why))
}
