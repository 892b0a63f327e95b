//! duplicate and nonmonotonic-send: a producer's records are in the log once, and in the order in which it sent them.

use broker_core::protocol::{Acks, ErrorCode, Response};
use broker_core::sorted::{IndexedMap, SortedMap};
use broker_core::trace::{BatchCompleted, BatchSent};
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_events::history::At;

use super::RecordLocation;
use crate::client_libraries::Behaviour;
use crate::deadline::{Excuses, Scope};
use crate::log::producers::had_expired;
use crate::model::committed_log::Commit;
use crate::model::locate::LocatedBatch;
use crate::model::sends::{Outcome, Send};
use crate::model::wire::Exchange;
use crate::model::witness::{Evidence, Line};
use crate::model::{Context, Harm, Model, Nodes, Partition, get_or_grow};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Classification, Clause};

/// The number of recent batches per producer that a leader remembers for deduplication.
const DEDUPLICATED: usize = 5;

#[derive(Default)]
pub(crate) struct SendOrder {
    /// When each producer that has sent batches retried one, and for which partition.
    retries: IndexedMap<NodeId, Vec<(At, TopicPartition)>>,
    /// The times at which each producer had a reason to renumber a partition's batches: a batch failed, or its sequence
    /// numbers were rejected.
    batch_failures: SortedMap<(NodeId, TopicPartition), Vec<At>>,
    /// Whether the first batch that a producer is retrying is already committed. If so, the leader must recognise it as
    /// a duplicate.
    retries_committed: SortedMap<(NodeId, TopicPartition), bool>,
    /// By partition and program: the latest send that is in the log so far.
    latest: Vec<Vec<usize>>,
}

impl Rule for SendOrder {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    fn batch_sent(&mut self, ctx: &mut Context<'_>, model: &Model, event: &BatchSent) {
        if event.attempt > 1
            && let Some(partition) = model.find(event.partition)
        {
            self.retries_committed
                .entry((ctx.node, event.partition))
                .or_insert_with(|| {
                    let recent = partition.committed_log.batches.iter().rev().take(DEDUPLICATED);
                    let mut numbers = recent.filter_map(|batch| batch.producer_info);
                    event.base_sequence.0 > 0
                        && numbers.any(|of| (of.first, of.records) == (event.base_sequence, event.records as i32))
                });
        }
        let retries = self.retries.entry(ctx.node).or_default();
        retries.extend((event.attempt > 1).then_some((ctx.at, event.partition)));
    }

    fn batch_completed(&mut self, ctx: &mut Context<'_>, _: &Model, event: &BatchCompleted) {
        self.retries_committed.remove(&(ctx.node, event.partition));
        if !event.error.is_ok() {
            self.note_batch_failure(ctx, event.partition);
        }
    }

    #[inline]
    fn response_received(&mut self, ctx: &mut Context<'_>, _: &Model, _: &Exchange, response: &Response) {
        let Response::Produce(response) = response else { return };
        for of in &response.partitions {
            if of.error == ErrorCode::OutOfOrderSequenceNumber
                && self.retries_committed.get(&(ctx.node, of.partition)) != Some(&true)
            {
                self.note_batch_failure(ctx, of.partition);
            }
        }
    }

    fn batch_located(&mut self, ctx: &mut Context<'_>, model: &Model, located: &LocatedBatch) {
        let (partition, sends) = (&model.partitions[located.partition], &model.sends);
        let commit = partition.committed_log.commits.at(located.batch);
        get_or_grow(&mut self.latest, located.partition).resize(sends.nodes.len(), 0);
        for record in &located.records {
            let Some(index) = record.send else { continue };
            let send = sends.sends.at(index);
            let location = RecordLocation::new(model, partition, record.offset, record.record.uid);
            let latest = &mut self.latest[located.partition][send.program as usize];
            match (record.earlier, *latest) {
                (Some((of, first)), _) if of == located.partition => self.duplicate(ctx, location, send, first, commit),
                // A copy in another partition is reported as corruption instead.
                (Some(_), _) => {}
                (None, later) if later > index => self.overtaken(ctx, location, send, sends.sends.at(later), commit),
                (None, _) => *latest = index,
            }
        }
    }
}

impl SendOrder {
    fn note_batch_failure(&mut self, ctx: &Context<'_>, partition: TopicPartition) {
        self.batch_failures
            .entry((ctx.node, partition))
            .or_default()
            .push(ctx.at);
    }

    /// Turns a `RenumberedBatch` excuse into a violation unless the producer had a reason to renumber. Any other
    /// `cause` is returned unchanged.
    fn confirm(
        &self,
        cause: Classification,
        location: RecordLocation<'_>,
        send: Send,
        commit: Commit,
    ) -> Classification {
        let node = location.model.sends.nodes[send.program as usize];
        let mut batch_failures = self
            .batch_failures
            .get(&(node, location.partition.id))
            .into_iter()
            .flatten();
        if cause == Clause::RenumberedBatch.into()
            && !batch_failures.any(|at| (send.invoked.time..=commit.at.time).contains(&at.time))
        {
            return Classification::Violation;
        }
        cause
    }

    /// Whether the producer may have retried the send before `until`, and its last retry for that partition.
    fn retry(&self, ctx: &Context<'_>, location: RecordLocation<'_>, send: Send, until: At) -> (bool, Option<Line>) {
        let node = location.model.sends.nodes[send.program as usize];
        let Some(retries) = self.retries.get(&node) else {
            return (true, None);
        };
        let before = retries[..retries.partition_point(|(at, _)| *at <= until)].iter().rev();
        let last = before
            .take_while(|(at, _)| *at >= send.invoked)
            .find(|(_, of)| *of == location.partition.id);
        let text = || {
            format!(
                "{} retried a batch for {}",
                ctx.nodes.named(node),
                location.partition.label
            )
        };
        (last.is_some(), last.map(|&(at, _)| Line { at, text: text() }))
    }

    #[cold]
    fn duplicate(
        &self,
        ctx: &mut Context<'_>,
        location: RecordLocation<'_>,
        send: Send,
        first: Offset,
        commit: Commit,
    ) {
        let (partition, sends, nodes) = (location.partition, &location.model.sends, ctx.nodes);
        let (may_be_retry, retry) = self.retry(ctx, location, send, commit.at);
        let class = if may_be_retry {
            let cause = cause_of_duplicate(location.model, nodes, partition, send, first, location.offset);
            self.confirm(cause, location, send, commit)
        } else {
            Classification::Violation
        };
        let class = class.or_else(|| partition.excuse_mixed_log(location.offset));
        location.report(
            ctx,
            commit.at,
            (Check::Duplicate, class, "one record is at two offsets"),
            || {
                let text = format!("{} is already committed at offset {first}", sends.record(send));
                let first = RecordLocation {
                    offset: first,
                    ..location
                };
                Evidence::from(text)
                    .and(first.append(nodes))
                    .and(first.commit(nodes))
                    .and(retry)
            },
        );
    }

    #[cold]
    fn overtaken(&self, ctx: &mut Context<'_>, location: RecordLocation<'_>, send: Send, later: Send, commit: Commit) {
        let (partition, sends, nodes) = (location.partition, &location.model.sends, ctx.nodes);
        let (may_be_retry, retry) = self.retry(ctx, location, send, commit.at);
        let may_reorder = sends.guarantee(send).is_some_and(|guarantee| {
            guarantee.may_reorder && may_be_retry
                || guarantee.may_reorder_parts
                    && partition.is_damaged(Harm::SplitBatch.during(send.invoked.time, commit.at.time))
        });
        let had_no_ack = matches!(send.outcome, Outcome::Unknown | Outcome::Pending)
            || sends.ack(send).is_some_and(|ack| ack.acks == Acks::None);
        let is_idempotent = partition.committed_log.producer_at(location.offset).is_some();
        let node = sends.nodes[send.program as usize];
        let class = match is_idempotent {
            // An attempt that found no leader is not traced, so any fault during the send may have caused a retry.
            _ if Behaviour::RetriesIndependently.applies_to(sends.library_of(node))
                && (may_be_retry
                    || ctx.is_excused(
                        Scope::ServersAnd(node),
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
                && has_expired_since(nodes, location, later) =>
            {
                Clause::ProducerStateExpired.into()
            }
            _ => {
                let other = later
                    .location()
                    .filter(|(of, _)| *of == partition.index)
                    .map(|(_, at)| at);
                let cause = lost_or_renumbered(location.model, partition, send, other, location.offset);
                self.confirm(cause, location, send, commit)
            }
        };
        let category = "records are not in the order in which they were sent";
        location.report(ctx, commit.at, (Check::NonmonotonicSend, class, category), || {
            let text = format!(
                "{} was sent before {}, which precedes it in the log",
                sends.record(send),
                sends.record(later)
            );
            let later = later.location().map(|(_, offset)| RecordLocation {
                offset,
                uid: Some(later.uid),
                ..location
            });
            Evidence::from(text)
                .and(later.into_iter().flat_map(|later| later.history(nodes)))
                .and(retry)
        });
    }
}

/// Classifies a retry that stored a record at `second` although it was already at `first`. [`SendOrder`] also checks
/// that there was a retry.
pub(crate) fn cause_of_duplicate(
    model: &Model,
    nodes: &Nodes,
    partition: &Partition,
    send: Send,
    first: Offset,
    second: Offset,
) -> Classification {
    let committed_log = &partition.committed_log;
    if committed_log.producer_at(second).is_none()
        && model
            .sends
            .guarantee(send)
            .is_some_and(|guarantee| guarantee.may_duplicate)
    {
        return Clause::RetryWithoutIdempotence.into();
    }
    if committed_log.producer_at(second).is_some() && model.sends.reuses_sequences(send) {
        return Clause::ReturnedSequence.into();
    }
    let committed = committed_log.commits.at(committed_log.count_below(second)).at;
    forgotten_producer(nodes, partition, send, first, second, committed)
        .or_else(|| lost_or_renumbered(model, partition, send, Some(first), second))
}

/// Classifies a record that an idempotent producer stored at `offset` out of order or as a duplicate. `other` is the
/// earlier offset of the overtaking record or the first copy.
fn lost_or_renumbered(
    model: &Model,
    partition: &Partition,
    send: Send,
    other: Option<Offset>,
    offset: Offset,
) -> Classification {
    let committed = partition
        .committed_log
        .commits
        .at(partition.committed_log.count_below(offset))
        .at;
    let since = other.and_then(|other| renumbered_since(partition, other, offset));
    let start = since.map_or(send.invoked, |since| since.min(send.invoked));
    // A leader that loses a producer's batches can no longer detect duplicate or late ones. Only a loss before this
    // append is an excuse, so the period ends at the append and not at the commit, which may come after a loss.
    let append = partition.append_of_record(send.uid, offset, Some(committed));
    let lost = Harm::LostBatches.during(start.time, append.map_or(committed, |append| append.at).time);
    let producer = partition.committed_log.producer_at(offset);
    match Classification::any(producer.map(|producer| partition.excuse(lost.producer(producer)))) {
        Classification::Violation if since.is_some() && !model.sends.transactions.contains_key(&send.uid) => {
            Clause::RenumberedBatch.into()
        }
        class => class,
    }
}

/// Whether this record's producer state has expired since a `later` send overtook the record. A leader then accepts any
/// sequence number, and continues from it.
fn has_expired_since(nodes: &Nodes, location: RecordLocation<'_>, later: Send) -> bool {
    let partition = location.partition;
    let committed_log = &partition.committed_log;
    let Some((_, overtaking)) = later.location().filter(|(index, _)| *index == partition.index) else {
        return false;
    };
    let producer = committed_log.producer_at(location.offset);
    let batches = committed_log
        .batches
        .iter()
        .skip(committed_log.count_below(overtaking) + 1);
    batches
        .take_while(|batch| batch.base <= location.offset)
        .filter(|batch| batch.producer() == producer)
        .any(|batch| had_expired(nodes, partition, batch.base, partition.appended_at(batch.base)))
}

/// Classifies a record that is at offset `first`, and was `committed` again at `second` by a leader that may have lost
/// the producer's state.
pub(crate) fn forgotten_producer(
    nodes: &Nodes,
    partition: &Partition,
    send: Send,
    first: Offset,
    second: Offset,
    committed: At,
) -> Classification {
    match partition.append_of_record(send.uid, second, Some(committed)) {
        Some(append) if partition.was_reset_past(append.slot as usize, first, append.at) => {
            Clause::ProducerStateDeleted.into()
        }
        Some(append) if had_expired(nodes, partition, second, append.at) => Clause::ProducerStateExpired.into(),
        _ => Classification::Violation,
    }
}

/// If the batch at `second` has a different producer epoch than the one at `first`, when the leader of `first` began
/// appending. The data loss that caused the new epoch may precede the send, as producers learn of it only later.
fn renumbered_since(partition: &Partition, first: Offset, second: Offset) -> Option<At> {
    let [first, second] = [first, second].map(|offset| {
        partition
            .committed_log
            .batches
            .get(partition.committed_log.count_below(offset))
    });
    let (first, second) = first.zip(second)?;
    let began = partition
        .leader_appends
        .iter()
        .find(|append| append.epoch == first.epoch)?;
    (first.producer_info?.epoch != second.producer_info?.epoch).then_some(began.at)
}
