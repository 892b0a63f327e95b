//! What a leader tells `read_committed` consumers follows from the transactions in its log: X6, R2 and R14.

use broker_core::protocol::{IsolationLevel, OffsetSpec};
use broker_core::sorted::sort;
use broker_core::trace::{Event, FetchServed, StableRead};
use broker_core::types::{Offset, TopicPartition};
use sim_events::history::Decision;

use crate::model::transactions::{Span, Status};
use crate::model::{Harm, Model, ReplicaRef, Scene};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::{Check, Ruling};

/// X6, R2: the last stable offset is the first offset of the earliest open transaction, or else the high watermark.
#[derive(Default)]
pub(crate) struct LastStableOffsets;

impl Rule for LastStableOffsets {
    const EVIDENCE: Tier = Tier::Brokers;

    #[inline]
    fn fetch_served(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &FetchServed) {
        if let Some(read) = &fact.stable
            && let Some(leader) = replica_of(scene, model, fact.partition)
        {
            check_offset(scene, leader, read.last_stable_offset, fact.high_watermark);
        }
    }

    #[inline]
    fn fact(&mut self, scene: &mut Scene<'_>, model: &Model, event: &Event) {
        let (partition, stable) = match event {
            Event::LastStableOffsetChanged(fact) => (fact.partition, fact.last_stable_offset),
            Event::OffsetListed(fact)
                if (fact.spec, fact.isolation) == (OffsetSpec::Latest, IsolationLevel::ReadCommitted) =>
            {
                (fact.partition, fact.offset)
            }
            _ => return,
        };
        let Some(leader) = replica_of(scene, model, partition) else {
            return;
        };
        let start = leader.mirror.start.min(leader.high_watermark);
        if stable < start {
            violation!(scene, leader, Check::R2 => "a last stable offset is below the log start offset",
                "has last stable offset {stable}, but its log starts at {start}");
        }
        check_offset(scene, leader, stable, leader.high_watermark);
    }
}

/// The replica of the scene's node, unless a later leader has started without records that it has.
fn replica_of<'a>(scene: &Scene<'_>, model: &'a Model, id: TopicPartition) -> Option<ReplicaRef<'a>> {
    let partition = model.find(id)?;
    let replica = partition.replica_on(scene.node)?;
    (!replica.is_given_up(replica.epoch) && replica.high_watermark <= partition.ledger.end()).then_some(replica)
}

fn check_offset(scene: &mut Scene<'_>, leader: ReplicaRef<'_>, stable: Offset, high_watermark: Offset) {
    let (partition, ledger) = (leader.partition, &leader.partition.ledger);
    if stable > high_watermark {
        return violation!(scene, leader, Check::R2 => "a last stable offset is above the high watermark",
            "has last stable offset {stable} and high watermark {high_watermark}");
    }
    let least = ledger.transactions.last_stable_offset(high_watermark);
    let most = ledger.stable_end(leader.mirror.start);
    let (shape, why) = if stable > most {
        (
            "a last stable offset is beyond the first record of an open transaction",
            format!("the transaction at offset {most} is open"),
        )
    } else if stable < least {
        (
            "a last stable offset is held back without an open transaction",
            format!("every transaction below offset {least} has ended"),
        )
    } else {
        return;
    };
    let ruling = match stable > most {
        true => disagreement(leader, most),
        false => partition.excuse(Harm::MissedMarker.ongoing().node(leader.node).at(stable)),
    };
    report(scene, leader, (Check::X6, ruling, shape), || {
        format!("has last stable offset {stable} in {}, but {why}", partition.label)
    });
}

/// A cleaned log that has lost its end may lack a marker, or the records before one.
fn disagreement(leader: ReplicaRef<'_>, offset: Offset) -> Ruling {
    match leader.mirror.is_cleaned {
        true => leader.partition.ruling_of_disagreement(offset, Some(leader.node)),
        false => Ruling::Violation,
    }
}

fn report(
    scene: &mut Scene<'_>,
    leader: ReplicaRef<'_>,
    (check, ruling, shape): (Check, Ruling, &str),
    did: impl FnOnce() -> String,
) {
    let (partition, node) = (leader.partition, scene.name());
    scene.rule(check, ruling, shape, &partition.notes, || format!("{node} {}", did()));
}

/// R14: a `read_committed` fetch ends at the last stable offset, and lists the aborted transactions that it has records of.
#[derive(Default)]
pub(crate) struct StableReads;

impl Rule for StableReads {
    const EVIDENCE: Tier = Tier::Brokers;

    #[inline]
    fn fetch_served(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &FetchServed) {
        if let Some(read) = &fact.stable
            && let Some(leader) = replica_of(scene, model, fact.partition)
            && let Some((ruling, shape, why)) = flaw(leader, fact, read)
        {
            report(scene, leader, (Check::R14, ruling, shape), || {
                let (from, last, label) = (fact.from, fact.to.plus(-1), &leader.partition.label);
                format!(
                    "served {} of {label}, but {why}",
                    sim_events::words::offsets(from, last)
                )
            });
        }
    }
}

fn flaw(leader: ReplicaRef<'_>, fact: &FetchServed, read: &StableRead) -> Option<(Ruling, &'static str, String)> {
    let ledger = &leader.partition.ledger;
    let batches = ledger
        .batches
        .get(ledger.count_below(fact.from)..ledger.count_below(fact.to))?;
    if fact.to > read.last_stable_offset {
        let why = format!("its last stable offset is {}", read.last_stable_offset);
        return Some((
            Ruling::Violation,
            "a leader served records at or above the last stable offset",
            why,
        ));
    }
    let mut listed = read.aborted.clone();
    sort(&mut listed);
    for batch in batches {
        let mut records = ledger.records.between(batch.base, batch.next);
        let Some(producer) = batch.producer() else { continue };
        if !records.any(|record| record.status == Status::ABORTED && !record.is_removed) {
            continue;
        }
        let first = ledger.transactions.span_at(producer, batch.base)?.first;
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
    // A consumer drops a listed producer's records until it sees the marker.
    let ends_here =
        |span: &Span| (span.end).is_some_and(|end| end.decision == Decision::Abort && end.offset >= fact.from);
    let mut listed = listed.into_iter().filter(|(_, first)| *first < fact.to);
    let (producer, first) =
        listed.find(|&(producer, first)| !ledger.transactions.span_at(producer, first).is_some_and(ends_here))?;
    let why =
        format!("listed an aborted transaction of producer id {producer} at offset {first}, which does not reach them");
    Some((
        disagreement(leader, first),
        "a Fetch response lists a transaction that was not aborted there",
        why,
    ))
}
