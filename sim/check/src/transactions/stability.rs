//! X6, R2, R14: a leader's responses to `read_committed` consumers follow from the transactions in its log.

use broker_core::protocol::{IsolationLevel, OffsetSpec};
use broker_core::sorted::sort;
use broker_core::trace::{Event, FetchServed, StableRead};
use broker_core::types::{Offset, TopicPartition};
use sim_events::history::Decision;

use crate::model::transactions::{Span, Status};
use crate::model::{Context, Harm, Model, ReplicaRef};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::{Check, Classification};

/// X6, R2: the last stable offset is the first offset of the earliest open transaction, or else the high watermark.
#[derive(Default)]
pub(crate) struct LastStableOffsets;

impl Rule for LastStableOffsets {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn fetch_served(&mut self, ctx: &mut Context<'_>, model: &Model, event: &FetchServed) {
        if let Some(read) = &event.stable
            && let Some(leader) = replica_of(ctx, model, event.partition)
        {
            check_offset(ctx, leader, read.last_stable_offset, event.high_watermark);
        }
    }

    #[inline]
    fn event(&mut self, ctx: &mut Context<'_>, model: &Model, event: &Event) {
        let (partition, stable) = match event {
            Event::LastStableOffsetChanged(event) => (event.partition, event.last_stable_offset),
            Event::OffsetListed(event)
                if (event.spec, event.isolation) == (OffsetSpec::Latest, IsolationLevel::ReadCommitted) =>
            {
                (event.partition, event.offset)
            }
            _ => return,
        };
        let Some(leader) = replica_of(ctx, model, partition) else {
            return;
        };
        let start = leader.replica_log.start.min(leader.high_watermark);
        if stable < start {
            violation!(ctx, leader, Check::R2 => "a last stable offset is below the log start offset",
                "has last stable offset {stable}, but its log starts at {start}");
        }
        check_offset(ctx, leader, stable, leader.high_watermark);
    }
}

/// The current node's replica, unless a later leader has started without some of that replica's records.
fn replica_of<'a>(ctx: &Context<'_>, model: &'a Model, id: TopicPartition) -> Option<ReplicaRef<'a>> {
    let partition = model.find(id)?;
    let replica = partition.replica_on(ctx.node)?;
    (!replica.is_given_up(replica.epoch) && replica.high_watermark <= partition.committed_log.end()).then_some(replica)
}

fn check_offset(ctx: &mut Context<'_>, leader: ReplicaRef<'_>, stable: Offset, high_watermark: Offset) {
    let (partition, committed_log) = (leader.partition, &leader.partition.committed_log);
    if stable > high_watermark {
        return violation!(ctx, leader, Check::R2 => "a last stable offset is above the high watermark",
            "has last stable offset {stable} and high watermark {high_watermark}");
    }
    let min = committed_log.transactions.last_stable_offset(high_watermark);
    let max = committed_log.stable_end(leader.replica_log.start);
    let (category, why) = if stable > max {
        (
            "a last stable offset is beyond the first record of an open transaction",
            format!("the transaction at offset {max} is open"),
        )
    } else if stable < min {
        (
            "a last stable offset is held back without an open transaction",
            format!("every transaction below offset {min} has ended"),
        )
    } else {
        return;
    };
    let class = match stable > max {
        true => disagreement(leader, max),
        false => partition.excuse(Harm::MissedMarker.ongoing().node(leader.node).at(stable)),
    };
    report(ctx, leader, (Check::X6, class, category), || {
        format!("has last stable offset {stable} in {}, but {why}", partition.label)
    });
}

/// Classifies a mismatch between the leader and the committed log. A compacted log that has lost its tail may lack a
/// marker, or the records before one.
fn disagreement(leader: ReplicaRef<'_>, offset: Offset) -> Classification {
    match leader.replica_log.is_cleaned {
        true => leader.partition.classify_disagreement(offset, Some(leader.node)),
        false => Classification::Violation,
    }
}

fn report(
    ctx: &mut Context<'_>,
    leader: ReplicaRef<'_>,
    (check, class, category): (Check, Classification, &str),
    describe: impl FnOnce() -> String,
) {
    let (partition, node) = (leader.partition, ctx.name());
    ctx.finding(check, class, category, &partition.notes, || {
        format!("{node} {}", describe())
    });
}

/// R14: a `read_committed` fetch ends at the last stable offset, and lists every aborted transaction whose records it
/// returns.
#[derive(Default)]
pub(crate) struct StableReads;

impl Rule for StableReads {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn fetch_served(&mut self, ctx: &mut Context<'_>, model: &Model, event: &FetchServed) {
        if let Some(read) = &event.stable
            && let Some(leader) = replica_of(ctx, model, event.partition)
            && let Some((class, category, why)) = flaw(leader, event, read)
        {
            report(ctx, leader, (Check::R14, class, category), || {
                let (from, last, label) = (event.from, event.to.plus(-1), &leader.partition.label);
                format!(
                    "served {} of {label}, but {why}",
                    sim_events::describe::offsets(from, last)
                )
            });
        }
    }
}

fn flaw(
    leader: ReplicaRef<'_>,
    event: &FetchServed,
    read: &StableRead,
) -> Option<(Classification, &'static str, String)> {
    let committed_log = &leader.partition.committed_log;
    let batches = committed_log
        .batches
        .get(committed_log.count_below(event.from)..committed_log.count_below(event.to))?;
    if event.to > read.last_stable_offset {
        let why = format!("its last stable offset is {}", read.last_stable_offset);
        return Some((
            Classification::Violation,
            "a leader served records at or above the last stable offset",
            why,
        ));
    }
    let mut listed = read.aborted.clone();
    sort(&mut listed);
    for batch in batches {
        let mut records = committed_log.records.between(batch.base, batch.next);
        let Some(producer) = batch.producer() else { continue };
        if !records.any(|record| record.status == Status::ABORTED && !record.is_removed) {
            continue;
        }
        let first = committed_log.transactions.span_at(producer, batch.base)?.first;
        let entry = listed.get(listed.partition_point(|entry| *entry < (producer, first)));
        if entry.is_none_or(|entry| *entry > (producer, batch.base)) {
            let why = format!("did not list the aborted transaction of producer id {producer} at offset {first}");
            return Some((
                disagreement(leader, first),
                "a Fetch response omits an aborted transaction",
                why,
            ));
        }
    }
    // Check the aborted list, since a consumer drops a listed producer's records until it sees an abort marker.
    let ends_here =
        |span: &Span| (span.end).is_some_and(|end| end.decision == Decision::Abort && end.offset >= event.from);
    let mut listed = listed.into_iter().filter(|(_, first)| *first < event.to);
    let (producer, first) = listed.find(|&(producer, first)| {
        !committed_log
            .transactions
            .span_at(producer, first)
            .is_some_and(ends_here)
    })?;
    let why =
        format!("listed an aborted transaction of producer id {producer} at offset {first}, which does not reach them");
    Some((
        disagreement(leader, first),
        "a Fetch response lists a transaction that was not aborted there",
        why,
    ))
}
