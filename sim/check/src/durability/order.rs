//! duplicate and nonmonotonic-send: a producer's records are in the log once, and in the order in which it sent them.

use broker_core::protocol::{Acks, ErrorCode, Response};
use broker_core::sorted::{IndexedMap, SortedMap};
use broker_core::trace::{BatchCompleted, BatchSent};
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_events::history::At;

use super::Site;
use crate::client_libraries::Habit;
use crate::deadline::{Excuses, Who};
use crate::log::producers::had_expired;
use crate::model::ledger::Commit;
use crate::model::placement::PlacedBatch;
use crate::model::sends::{Outcome, Send};
use crate::model::wire::Exchange;
use crate::model::witness::{Evidence, Line};
use crate::model::{Harm, Model, Nodes, Partition, Scene, grown};
use crate::rule::{Rule, Tier};
use crate::verdict::{Check, Clause, Ruling};

/// How many batches of a producer a leader remembers.
const DEDUPLICATED: usize = 5;

#[derive(Default)]
pub(crate) struct SendOrder {
    /// When each producer that has sent batches retried one, and for which partition.
    retries: IndexedMap<NodeId, Vec<(At, TopicPartition)>>,
    /// When each producer had a cause to renumber the batches of a partition: one failed, or its numbers were refused.
    setbacks: SortedMap<(NodeId, TopicPartition), Vec<At>>,
    /// Whether the first batch that a producer is retrying is committed already. A leader must then recognise it.
    retries_committed: SortedMap<(NodeId, TopicPartition), bool>,
    /// By partition and program: the latest send that is in the log so far.
    latest: Vec<Vec<usize>>,
}

impl Rule for SendOrder {
    const EVIDENCE: Tier = Tier::Clients;

    fn batch_sent(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &BatchSent) {
        if fact.attempt > 1
            && let Some(partition) = model.find(fact.partition)
        {
            self.retries_committed
                .entry((scene.node, fact.partition))
                .or_insert_with(|| {
                    let recent = partition.ledger.batches.iter().rev().take(DEDUPLICATED);
                    let mut numbers = recent.filter_map(|batch| batch.numbered);
                    fact.base_sequence.0 > 0
                        && numbers.any(|of| (of.first, of.records) == (fact.base_sequence, fact.records as i32))
                });
        }
        let retries = self.retries.entry(scene.node).or_default();
        retries.extend((fact.attempt > 1).then_some((scene.at, fact.partition)));
    }

    fn batch_completed(&mut self, scene: &mut Scene<'_>, _: &Model, fact: &BatchCompleted) {
        self.retries_committed.remove(&(scene.node, fact.partition));
        if !fact.error.is_ok() {
            self.setback(scene, fact.partition);
        }
    }

    #[inline]
    fn response_received(&mut self, scene: &mut Scene<'_>, _: &Model, _: &Exchange, response: &Response) {
        let Response::Produce(response) = response else { return };
        for of in &response.partitions {
            if of.error == ErrorCode::OutOfOrderSequenceNumber
                && self.retries_committed.get(&(scene.node, of.partition)) != Some(&true)
            {
                self.setback(scene, of.partition);
            }
        }
    }

    fn batch_placed(&mut self, scene: &mut Scene<'_>, model: &Model, placed: &PlacedBatch) {
        let (partition, sends) = (&model.partitions[placed.partition], &model.sends);
        let commit = partition.ledger.commits.at(placed.batch);
        grown(&mut self.latest, placed.partition).resize(sends.nodes.len(), 0);
        for record in &placed.records {
            let Some(index) = record.send else { continue };
            let send = sends.sends.at(index);
            let site = Site::new(model, partition, record.offset, record.record.uid);
            let latest = &mut self.latest[placed.partition][send.program as usize];
            match (record.earlier, *latest) {
                (Some((of, first)), _) if of == placed.partition => self.duplicate(scene, site, send, first, commit),
                // A copy in another partition is corruption.
                (Some(_), _) => {}
                (None, later) if later > index => self.overtaken(scene, site, send, sends.sends.at(later), commit),
                (None, _) => *latest = index,
            }
        }
    }
}

impl SendOrder {
    fn setback(&mut self, scene: &Scene<'_>, partition: TopicPartition) {
        self.setbacks.entry((scene.node, partition)).or_default().push(scene.at);
    }

    /// A producer renumbers its batches only after a setback. Any other `cause` stands as it is.
    fn confirm(&self, cause: Ruling, site: Site<'_>, send: Send, commit: Commit) -> Ruling {
        let node = site.model.sends.nodes[send.program as usize];
        let mut setbacks = self.setbacks.get(&(node, site.partition.id)).into_iter().flatten();
        if cause == Clause::RenumberedBatch.into()
            && !setbacks.any(|at| (send.invoked.time..=commit.at.time).contains(&at.time))
        {
            return Ruling::Violation;
        }
        cause
    }

    /// Whether the producer may have retried the send before `until`, and its last retry for that partition.
    fn retry(&self, scene: &Scene<'_>, site: Site<'_>, send: Send, until: At) -> (bool, Option<Line>) {
        let node = site.model.sends.nodes[send.program as usize];
        let Some(retries) = self.retries.get(&node) else {
            return (true, None);
        };
        let before = retries[..retries.partition_point(|(at, _)| *at <= until)].iter().rev();
        let last = before
            .take_while(|(at, _)| *at >= send.invoked)
            .find(|(_, of)| *of == site.partition.id);
        let text = || {
            format!(
                "{} retried a batch for {}",
                scene.nodes.named(node),
                site.partition.label
            )
        };
        (last.is_some(), last.map(|&(at, _)| Line { at, text: text() }))
    }

    #[cold]
    fn duplicate(&self, scene: &mut Scene<'_>, site: Site<'_>, send: Send, first: Offset, commit: Commit) {
        let (partition, sends, nodes) = (site.partition, &site.model.sends, scene.nodes);
        let (may_be_retry, retry) = self.retry(scene, site, send, commit.at);
        let ruling = if may_be_retry {
            let cause = cause_of_duplicate(site.model, nodes, partition, send, first, site.offset);
            self.confirm(cause, site, send, commit)
        } else {
            Ruling::Violation
        };
        let ruling = ruling.or_else(|| partition.excuse_mixed_log(site.offset));
        site.report(
            scene,
            commit.at,
            (Check::Duplicate, ruling, "one record is at two offsets"),
            || {
                let text = format!("{} is already committed at offset {first}", sends.record(send));
                let first = Site { offset: first, ..site };
                Evidence::from(text)
                    .and(first.append(nodes))
                    .and(first.commit(nodes))
                    .and(retry)
            },
        );
    }

    #[cold]
    fn overtaken(&self, scene: &mut Scene<'_>, site: Site<'_>, send: Send, later: Send, commit: Commit) {
        let (partition, sends, nodes) = (site.partition, &site.model.sends, scene.nodes);
        let (may_be_retry, retry) = self.retry(scene, site, send, commit.at);
        let may_reorder = sends.promise(send).is_some_and(|promise| {
            promise.may_reorder && may_be_retry
                || promise.may_reorder_parts
                    && partition.is_damaged(Harm::SplitBatch.during(send.invoked.time, commit.at.time))
        });
        let had_no_ack = matches!(send.outcome, Outcome::Unknown | Outcome::Pending)
            || sends.ack(send).is_some_and(|ack| ack.acks == Acks::None);
        let is_idempotent = partition.ledger.producer_at(site.offset).is_some();
        let node = sends.nodes[send.program as usize];
        let ruling = match is_idempotent {
            // An attempt that found no leader has left no trace, except that the record was held up.
            _ if Habit::RetriesIndependently.is_of(sends.library_of(node))
                && (may_be_retry
                    || scene.is_excused(
                        Who::ServersAnd(node),
                        Excuses::AnyFault,
                        send.invoked.time,
                        commit.at.time,
                    )) =>
            {
                Clause::IndependentRetries.into()
            }
            false if may_reorder => Clause::InFlightWithoutIdempotence.into(),
            false if had_no_ack => Clause::LateRequest.into(),
            true if may_be_retry
                && !sends.transactions.contains_key(&send.uid)
                && has_expired_since(nodes, site, later) =>
            {
                Clause::ProducerStateExpired.into()
            }
            _ => {
                let other = later
                    .location()
                    .filter(|(of, _)| *of == partition.index)
                    .map(|(_, at)| at);
                let cause = lost_or_renumbered(site.model, partition, send, other, site.offset);
                self.confirm(cause, site, send, commit)
            }
        };
        let shape = "records are not in the order in which they were sent";
        site.report(scene, commit.at, (Check::NonmonotonicSend, ruling, shape), || {
            let text = format!(
                "{} was sent before {}, which precedes it in the log",
                sends.record(send),
                sends.record(later)
            );
            let later = later.location().map(|(_, offset)| Site {
                offset,
                uid: Some(later.uid),
                ..site
            });
            Evidence::from(text)
                .and(later.into_iter().flat_map(|later| later.history(nodes)))
                .and(retry)
        });
    }
}

/// What lets a retry store a record at `second` that is at `first` already. [`SendOrder`] also demands that retry.
pub(crate) fn cause_of_duplicate(
    model: &Model,
    nodes: &Nodes,
    partition: &Partition,
    send: Send,
    first: Offset,
    second: Offset,
) -> Ruling {
    let ledger = &partition.ledger;
    if ledger.producer_at(second).is_none() && model.sends.promise(send).is_some_and(|promise| promise.may_double) {
        return Clause::RetryWithoutIdempotence.into();
    }
    if ledger.producer_at(second).is_some() && model.sends.returns_sequences(send) {
        return Clause::ReturnedSequence.into();
    }
    let committed = ledger.commits.at(ledger.count_below(second)).at;
    forgotten_producer(nodes, partition, send, first, second, committed)
        .or_else(|| lost_or_renumbered(model, partition, send, Some(first), second))
}

/// What lets an idempotent producer store a record at `offset` too late or again, with `other` at an earlier offset.
fn lost_or_renumbered(
    model: &Model,
    partition: &Partition,
    send: Send,
    other: Option<Offset>,
    offset: Offset,
) -> Ruling {
    let committed = partition.ledger.commits.at(partition.ledger.count_below(offset)).at;
    let since = other.and_then(|other| renumbered_since(partition, other, offset));
    let start = since.map_or(send.invoked, |since| since.min(send.invoked));
    // With a producer's batches, a leader loses what it needs to recognise one that comes again or late.
    // A loss after the append explains nothing: the batch may be committed again once it has come back.
    let append = partition.append_of_record(send.uid, offset, Some(committed));
    let lost = Harm::LostBatches.during(start.time, append.map_or(committed, |append| append.at).time);
    let producer = partition.ledger.producer_at(offset);
    match Ruling::any(producer.map(|producer| partition.excuse(lost.producer(producer)))) {
        Ruling::Violation if since.is_some() && !model.sends.transactions.contains_key(&send.uid) => {
            Clause::RenumberedBatch.into()
        }
        ruling => ruling,
    }
}

/// Whether the producer of the record at `site` has expired since a `later` send overtook it. A leader then takes any
/// sequence number, and those that follow it.
fn has_expired_since(nodes: &Nodes, site: Site<'_>, later: Send) -> bool {
    let partition = site.partition;
    let ledger = &partition.ledger;
    let Some((_, overtaking)) = later.location().filter(|(index, _)| *index == partition.index) else {
        return false;
    };
    let producer = ledger.producer_at(site.offset);
    let batches = ledger.batches.iter().skip(ledger.count_below(overtaking) + 1);
    batches
        .take_while(|batch| batch.base <= site.offset)
        .filter(|batch| batch.producer() == producer)
        .any(|batch| had_expired(nodes, partition, batch.base, partition.appended_at(batch.base)))
}

/// The ruling on a record that is at offset `first`, and was `committed` again at `second` by a leader that may have
/// forgotten its producer.
pub(crate) fn forgotten_producer(
    nodes: &Nodes,
    partition: &Partition,
    send: Send,
    first: Offset,
    second: Offset,
    committed: At,
) -> Ruling {
    match partition.append_of_record(send.uid, second, Some(committed)) {
        Some(append) if partition.began_behind(append.slot as usize, first, append.at) => {
            Clause::ProducerStateDeleted.into()
        }
        Some(append) if had_expired(nodes, partition, second, append.at) => Clause::ProducerStateExpired.into(),
        _ => Ruling::Violation,
    }
}

/// When the leader of the first copy started to append, if the second copy has another producer epoch. A producer learns
/// of a loss only from the next leader, which may be after the send.
fn renumbered_since(partition: &Partition, first: Offset, second: Offset) -> Option<At> {
    let [first, second] =
        [first, second].map(|offset| partition.ledger.batches.get(partition.ledger.count_below(offset)));
    let (first, second) = first.zip(second)?;
    let began = partition
        .leader_appends
        .iter()
        .find(|append| append.epoch == first.epoch)?;
    (first.numbered?.epoch != second.numbered?.epoch).then_some(began.at)
}
