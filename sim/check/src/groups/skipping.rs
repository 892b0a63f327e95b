//! skipped-processing and terminal-outcome: every record below a group's committed offset was processed or forwarded.

use core::iter::once;
use std::collections::{BTreeMap, BTreeSet};

use broker_core::config::GroupProtocol;
use broker_core::protocol::Acks;
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::{Event, OffsetCommitted};
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_events::history::{At, Decision, Uid};
use sim_scenario::scenario::lint::safe_commit_hint;
use sim_scenario::scenario::{CommitMode, WorkerGroup, WorkerProgram};
use sim_scenario::toml_file::libraries::title;

use super::after_record_loss;
use crate::Finish;
use crate::client_libraries::commits_on_delivery;
use crate::durability::order::cause_of_duplicate;
use crate::model::groups::Group;
use crate::model::groups::commit::Commit;
use crate::model::groups::coordinators::Term;
use crate::model::groups::copies::RecordCopy;
use crate::model::groups::offsets::OffsetCommit;
use crate::model::groups::work::Flags;
use crate::model::locate::LocatedBatch;
use crate::model::witness::{Evidence, GroupEvent, Line, NoteKind};
use crate::model::{Context, Harm, Model, Nodes, Partition, blame};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Classification, Clause, Count, Unit, with_advice};

/// The clause that lets these workers commit a record's offset before they have finished the record. `is_retry` says
/// whether the commit was a retry.
pub(super) fn early_commit_clause(workers: Option<&WorkerGroup>, is_retry: bool) -> Option<Clause> {
    match (&workers?.program, workers?.commit) {
        (WorkerProgram::RetryTopic { copy_first: false, .. }, _) => Some(Clause::CommitBeforeForwarding),
        (_, CommitMode::Before) => Some(Clause::CommitBeforeProcessing),
        (_, CommitMode::AsyncPool { .. }) => Some(Clause::WorkerPool),
        (_, CommitMode::Auto) if is_retry && workers?.consumer.group_protocol == GroupProtocol::Consumer => {
            Some(Clause::AutoCommitRetry)
        }
        (_, CommitMode::After | CommitMode::Async | CommitMode::Auto | CommitMode::Transaction | CommitMode::None) => {
            None
        }
    }
}

/// Names the library that commits unfinished records, and says how to avoid that.
fn background_commit_advice(workers: &WorkerGroup) -> String {
    let library = title(workers.consumer.trial_client);
    format!(
        "{library} commits on a timer, so {}",
        safe_commit_hint(&workers.consumer)
    )
}

/// The topics that these workers forward records to.
pub(super) fn copy_topics(workers: &WorkerGroup) -> Vec<&str> {
    match &workers.program {
        WorkerProgram::RetryTopic { .. } | WorkerProgram::BlockingRetry { .. } => workers.program.output_topics(),
        _ => Vec::new(),
    }
}

/// Collects the commits that cover unfinished records, and at the end reports the records that were never finished.
/// Even if all were finished, such a commit is a violation unless the contract allows it, since a crash would have lost
/// the records.
#[derive(Default)]
pub(crate) struct SkippedProcessing {
    early: SortedMap<(usize, TopicPartition), Vec<EarlyCommit>>,
}

struct EarlyCommit {
    at: At,
    requested: Option<At>,
    coordinator: NodeId,
    /// The member that owned the partition at the time of the commit.
    owner: Option<NodeId>,
    offset: Offset,
    unfinished: Vec<(Offset, Option<Uid>)>,
    clause: Option<Clause>,
}

impl SkippedProcessing {
    /// Remembers the unfinished records that a commit covers, if there are any.
    fn note_early_commit(
        &mut self,
        ctx: &Context<'_>,
        model: &Model,
        group: &Group,
        (partition, offset): (TopicPartition, Offset),
        is_reset: bool,
    ) {
        let Some(progress) = group.work.of(partition) else {
            return;
        };
        let unfinished: Vec<_> = progress.unfinished(model.find(partition), offset).collect();
        if unfinished.is_empty() {
            return;
        }
        let is_retry = group.offsets.was_retried(partition, offset..=offset);
        let mut workers = model.groups.workers.of_group(&group.id);
        let clause = if is_reset {
            Some(Clause::SkippedByOperator)
        } else {
            workers.find_map(|workers| early_commit_clause(Some(workers), is_retry))
        };
        // The offset may be a position from a deleted topic of the same name.
        let requested = group.offsets.requested_at(partition, offset);
        let is_inherited = |offset, at: Option<At>| model.may_be_old_position(partition, offset, at);
        let clause = clause.or(is_inherited(offset, requested).then_some(Clause::RecreatedTopic));
        // Records that these workers lose are reported as terminal-outcome instead.
        if clause == Some(Clause::CommitBeforeForwarding) {
            return;
        }
        // The previous commit may also be a position from a deleted topic. It was not judged if the group had not
        // started on the new partition. When looking for it, ignore commits that were lost with their coordinator.
        let is_in_effect = |commit: &&OffsetCommit| {
            commit.stored_at.is_none() || commit.is_on(model, ctx.node) || commit.is_replicated(model)
        };
        let previous = group
            .offsets
            .of(partition)
            .rfind(is_in_effect)
            .filter(|_| clause.is_none());
        let inherited = previous.and_then(|commit| commit.offset.filter(|end| is_inherited(*end, Some(commit.at))));
        let (below, rest): (Vec<_>, Vec<_>) = unfinished.into_iter().partition(|record| Some(record.0) < inherited);
        let (delivered, rest): (Vec<_>, Vec<_>) = rest.into_iter().partition(|record| {
            matches!(clause, None | Some(Clause::AutoCommitRetry))
                && group.commits_on_delivery(model, partition, record.0)
        });
        let parts = [
            (below, Some(Clause::RecreatedTopic)),
            (delivered, Some(Clause::BackgroundCommit)),
            (rest, clause),
        ];
        for (unfinished, clause) in parts.into_iter().filter(|(unfinished, _)| !unfinished.is_empty()) {
            self.early
                .entry((group.index, partition))
                .or_default()
                .push(EarlyCommit {
                    at: ctx.at,
                    requested,
                    coordinator: ctx.node,
                    owner: group.owners.owner(ctx.nodes, partition),
                    offset,
                    unfinished,
                    clause,
                });
        }
    }
}

impl Rule for SkippedProcessing {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    #[inline]
    fn offset_committed(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        group: &Group,
        _: &Commit,
        event: &OffsetCommitted,
    ) {
        if group.work.is_ahead(event.partition, event.offset) {
            let is_reset = model.groups.is_reset(event);
            self.note_early_commit(ctx, model, group, (event.partition, event.offset), is_reset);
        }
    }

    fn group_event(&mut self, ctx: &mut Context<'_>, model: &Model, group: &Group, _: Option<Term>, event: &Event) {
        if let Event::TxnOffsetApplied(payload) = event
            && group.work.is_ahead(payload.partition, payload.offset)
        {
            self.note_early_commit(ctx, model, group, (payload.partition, payload.offset), false);
        }
    }

    fn finish(&mut self, ctx: &mut Context<'_>, model: &Model, _: &Finish<'_>) {
        let (mut is_any_violated, groups) = (false, model.groups.list());
        for (&(group, partition), commits) in &self.early {
            let group = &groups[group];
            let Some(progress) = group.work.of(partition) else {
                continue;
            };
            let is_open = |&(offset, uid): &(Offset, Option<Uid>)| {
                group
                    .work
                    .state(partition, offset, uid)
                    .is_some_and(|state| !state.flags.is_finished())
            };
            // A duplicate of the record may have been processed at another offset.
            let open = commits
                .iter()
                .flat_map(|commit| &commit.unfinished)
                .filter(|record| is_open(record));
            let mut never: BTreeSet<Option<Uid>> = open.map(|(_, uid)| *uid).collect();
            for state in progress
                .states()
                .filter(|state| state.flags.is_finished() && state.uid.is_some())
            {
                never.remove(&state.uid);
            }
            for commit in commits {
                let skipped = commit
                    .unfinished
                    .iter()
                    .filter(|record| is_open(record) && never.contains(&record.1));
                let skipped: Vec<_> = skipped.copied().collect();
                is_any_violated |= commit.clause.is_none() && !skipped.is_empty();
                commit.report(ctx, model, (group, partition), &skipped, true);
            }
        }
        for (&(group, partition), commits) in self.early.iter().filter(|_| !is_any_violated) {
            for commit in commits.iter().filter(|commit| commit.clause.is_none()) {
                commit.report(ctx, model, (&groups[group], partition), &commit.unfinished, false);
            }
        }
    }
}

impl EarlyCommit {
    fn report(
        &self,
        ctx: &mut Context<'_>,
        model: &Model,
        (group, partition): (&Group, TopicPartition),
        records: &[(Offset, Option<Uid>)],
        is_lost: bool,
    ) {
        let Some(&(first, uid)) = records.first() else { return };
        let count = match uid {
            Some(_) => Count::records(records.iter().filter_map(|(_, uid)| *uid)),
            None => Count::ONE,
        };
        let class = self.clause.map_or(Classification::Violation, Classification::from);
        let category = "an offset was committed past unprocessed records";
        let (nodes, coordinator) = (ctx.nodes, ctx.nodes.named(self.coordinator));
        // The work is lost when its owner dies or loses the partition, so date the finding and end its witness there.
        let interruption = is_lost.then(|| self.interruption(nodes, group, partition)).flatten();
        let at = interruption.as_ref().map_or(self.at, |line| line.at);
        ctx.earlier(at).counted_finding(Check::SkippedProcessing, class, category, &group.notes, count, || {
            let (id, offset, label) = (&group.id, self.offset, model.label(partition));
            let were = if records.len() == 1 { "was" } else { "were" };
            let outcome = match is_lost {
                true => format!("{were} never processed"),
                false => format!("{were} still unprocessed, and a crash would have skipped that work"),
            };
            let records = Unit::Records.show(records.len() as u64);
            let moved = if self.clause == Some(Clause::SkippedByOperator) { "was reset to" } else { "committed" };
            let text = format!("group {id} {moved} offset {offset} of {label}, but {records} from offset {first} {outcome}");
            let way_out = model.groups.workers.of_group(id).find(|workers| commits_on_delivery(workers));
            let way_out = way_out.filter(|_| self.clause == Some(Clause::BackgroundCommit)).map(background_commit_advice);
            let text = with_advice(text, way_out.as_deref());
            let requested = self.requested.map(|at| Line {
                at,
                text: format!("a member requested the commit of offset {offset} of {label} before offset {first} was processed"),
            });
            let evidence = Evidence::from(text).on(partition).and(requested);
            evidence.because(self.at, format!("{coordinator} accepted the commit")).and(interruption)
        });
    }

    /// The event after the commit that ended the owner's work on the partition.
    fn interruption(&self, nodes: &Nodes, group: &Group, partition: TopicPartition) -> Option<Line> {
        // Old events are dropped from `notes`. If they no longer reach back to the commit, a match could be unrelated.
        group
            .notes
            .newest_first()
            .last()
            .filter(|oldest| oldest.at <= self.at)?;
        let end = group.notes.since(self.at).find(|note| {
            matches!(
                note.what,
                NoteKind::GroupEvent {
                    what: GroupEvent::Died | GroupEvent::Lost,
                    ..
                }
            ) && Some(note.node) == self.owner
                && note.what.is_about(partition)
        })?;
        Some(group.notes.line(end, nodes))
    }
}

/// In a group with retry or dead-letter topics, each record below the committed offset is either processed or
/// dead-lettered, but not both, unless it is still waiting for a retry.
#[derive(Default)]
pub(crate) struct TerminalOutcomes {
    /// The records that are duplicated within a partition, each with the classification of its duplicate.
    duplicates: BTreeMap<Uid, Classification>,
}

impl Rule for TerminalOutcomes {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    fn batch_located(&mut self, ctx: &mut Context<'_>, model: &Model, located: &LocatedBatch) {
        if model.groups.copies.is_empty() {
            return;
        }
        let partition = &model.partitions[located.partition];
        for record in &located.records {
            if let (Some(index), Some((log, first))) = (record.send, record.earlier)
                && log == located.partition
            {
                let send = model.sends.sends.at(index);
                let cause = cause_of_duplicate(model, ctx.nodes, partition, send, first, record.offset);
                self.duplicates
                    .insert(send.uid, cause.or_else(|| partition.excuse_mixed_log(record.offset)));
            }
        }
    }

    fn finish(&mut self, ctx: &mut Context<'_>, model: &Model, _: &Finish<'_>) {
        let mut copies: BTreeMap<(Option<usize>, Uid), Vec<&RecordCopy>> = BTreeMap::new();
        for copy in model.groups.copies.all() {
            copies.entry((copy.group, copy.input)).or_default().push(copy);
        }
        for workers in model
            .groups
            .workers
            .all
            .iter()
            .filter(|workers| !copy_topics(workers).is_empty())
        {
            let Some(group) = model.groups.named(&workers.group) else {
                continue;
            };
            for partition in workers.topics.iter().flat_map(|topic| model.partitions_of(topic)) {
                let Some((progress, end)) = group.work.of(partition.id).zip(group.position(partition.id)) else {
                    continue;
                };
                for offset in (progress.start().0..end.min(partition.committed_log.end()).0).map(Offset) {
                    let record = partition
                        .committed_log
                        .at(offset)
                        .filter(|record| record.is_for_programs(group.work.isolation));
                    if let Some(uid) = record
                        .and_then(|record| record.uid)
                        .filter(|_| !progress.was_jumped(offset))
                    {
                        let copies = copies.get(&(Some(group.index), uid)).map_or(&[][..], |copies| copies);
                        check_outcome(
                            ctx,
                            model,
                            (group, workers),
                            (partition, offset, uid),
                            copies,
                            &self.duplicates,
                        );
                    }
                }
            }
        }
    }
}

fn check_outcome(
    ctx: &mut Context<'_>,
    model: &Model,
    (group, workers): (&Group, &WorkerGroup),
    (partition, offset, uid): (&Partition, Offset, Uid),
    copies: &[&RecordCopy],
    duplicates: &BTreeMap<Uid, Classification>,
) {
    let mut flags = group.work.flags(partition.id, offset, uid);
    flags.add(model.groups.copies.flags(group.index, uid));
    let location = |copy: &RecordCopy| {
        model
            .sends
            .find(copy.uid)
            .filter(|_| model.has_taken_effect(copy.uid))?
            .location()
    };
    // A dead letter in an aborted transaction does not count.
    let is_dead_lettered = flags.has(Flags::DEAD_LETTERED) && {
        let mut letters = copies.iter().filter(|copy| copy.hop.dead_letter).peekable();
        letters.peek().is_none()
            || letters.any(|copy| model.transaction_of(copy.uid).is_none() || location(copy).is_some())
    };
    let is_pending = |copy: &&RecordCopy| {
        let is_open = |(log, offset): (usize, _)| {
            let retries = model.partitions[log].id;
            // An attempt in a transaction counts only once its offset is committed.
            let may_be_undone = workers.commit == CommitMode::Transaction && group.position(retries) <= Some(offset);
            may_be_undone || !group.work.flags(retries, offset, copy.uid).is_finished()
        };
        !copy.hop.dead_letter && location(copy).is_some_and(is_open)
    };
    let (excuse, category, what) = match (flags.has(Flags::PROCESSED), is_dead_lettered) {
        (false, false) if !flags.has(Flags::SKIPPED) && !copies.iter().any(is_pending) => {
            let is_retry = group.offsets.was_retried(partition.id, offset.next()..);
            let excuse = match early_commit_clause(Some(workers), is_retry) {
                _ if flags.has(Flags::COMMITTED_EARLY) && group.commits_on_delivery(model, partition.id, offset) => {
                    Clause::BackgroundCommit.into()
                }
                Some(clause) => clause.into(),
                None => after_aborted_attempt(model, group, copies)
                    .or_else(|| after_lost_marker(model, copies))
                    .or_else(|| after_stale_commit(group, partition, offset)),
            };
            (excuse, "a record has no outcome", "was neither processed nor forwarded")
        }
        (true, true) => {
            let stored = copies.iter().filter(|copy| location(copy).is_some());
            let attempts: SortedSet<_> = stored.clone().map(|copy| (copy.hop.from, copy.hop.attempts)).collect();
            let was_repeated = flags.was_started_twice() || attempts.len() < stored.count();
            let excuse = match workers.commit {
                _ if !was_repeated => after_second_write(model, group, uid, copies, duplicates),
                CommitMode::Transaction => Clause::AbortedTransaction.into(),
                _ => Clause::Rebalance.into(),
            };
            (
                excuse,
                "a record has two outcomes",
                "was both processed and dead-lettered",
            )
        }
        _ => return,
    };
    let losses = copies.iter().map(|copy| after_lost_send(model, copy.uid));
    let losses = losses.chain([
        after_record_loss(model, partition.id, offset, Some(uid)),
        after_reuse(group, partition, offset, uid),
    ]);
    let class = excuse.or_else(|| Classification::any(losses));
    let (nodes, label) = (ctx.nodes, &partition.label);
    let state = group
        .work
        .state(partition.id, offset, Some(uid))
        .filter(|state| state.flags.is_finished());
    let commit = group
        .offsets
        .of(partition.id)
        .find(|commit| commit.offset > Some(offset));
    let steps = copies.iter().map(|copy| copy.at).chain(state.map(|state| state.ended));
    let at = steps.chain(commit.map(|commit| commit.at)).max().unwrap_or(ctx.at);
    ctx.earlier(at).counted_finding(
        Check::TerminalOutcome,
        class,
        category,
        &group.notes,
        Count::record(uid),
        || {
            let record = format!("uid {} at offset {offset} of {label}", uid.0);
            let work = state.map(|state| Line {
                at: state.ended,
                text: format!("{} finished its attempt at {record}", nodes.named(state.node)),
            });
            Evidence::from(format!(
                "{record} is below the committed offset of group {} but {what}",
                group.id
            ))
            .on(partition.id)
            .and(work)
            .and(copies.iter().take(3).map(|copy| copy.line(nodes)))
            .and(group.offsets.line(model, partition.id, at))
        },
    );
}

/// Classifies an input without an outcome, where a transaction failed to commit one of its copies. This is excused if a
/// reset then skipped the copy's source record, or if the group's offset from a lost log was already past it.
fn after_aborted_attempt(model: &Model, group: &Group, copies: &[&RecordCopy]) -> Classification {
    Classification::any(copies.iter().filter_map(|copy| {
        let transaction = model
            .transaction_of(copy.uid)
            .filter(|_| !model.has_taken_effect(copy.uid))?;
        let (partition, offset) = copy.hop.from;
        let passed = Harm::PassedOver
            .since(transaction.begun.time)
            .at(offset)
            .group(group.index);
        let log = model.find(partition)?;
        Some(log.excuse(passed).or_else(|| after_stale_commit(group, log, offset)))
    }))
}

/// Classifies an input without an outcome, where one of its copies was aborted although its transaction committed. This
/// happens when the copy's log loses the commit marker, and the producer's next marker is an abort.
fn after_lost_marker(model: &Model, copies: &[&RecordCopy]) -> Classification {
    Classification::any(copies.iter().filter_map(|copy| {
        let transaction = model.transaction_of(copy.uid)?;
        let (log, _) = model.sends.find(copy.uid)?.location()?;
        let (ended, decision) = transaction.ended?;
        let lost = Harm::LostBatches.since(ended.time).producer(transaction.producer.0);
        (decision == Decision::Commit && !model.has_taken_effect(copy.uid)).then(|| model.partitions[log].excuse(lost))
    }))
}

/// Classifies a record whose offset the group had already committed past in a lost log, before the record existed. If
/// the committed offset has stayed past it, every new owner skips the record.
fn after_stale_commit(group: &Group, log: &Partition, offset: Offset) -> Classification {
    let written = log.committed_log.commits.get(log.committed_log.count_below(offset));
    match group.offsets.passed_since(log.id, offset).zip(written) {
        Some((passed, written)) if passed < written.at => log.excuse(Harm::LostRecords.at(offset)),
        _ => Classification::Violation,
    }
}

/// Classifies an input with two outcomes, where the input or one of its copies was written twice: as a duplicate, or
/// again after data loss. Each of the two writes may have one outcome.
fn after_second_write(
    model: &Model,
    group: &Group,
    input: Uid,
    copies: &[&RecordCopy],
    duplicates: &BTreeMap<Uid, Classification>,
) -> Classification {
    let uids = || once(input).chain(copies.iter().map(|copy| copy.uid));
    for copy in copies {
        let (partition, offset) = copy.hop.from;
        let mut sources = uids().map(|uid| group.work.flags(partition, offset, uid));
        if sources.any(|flags| flags.has(Flags::PROCESSED) && !flags.was_started_twice()) {
            return Classification::Violation;
        }
    }
    Classification::any(
        uids().filter_map(|uid| duplicates.get(&uid).cloned().or_else(|| after_lost_commit(model, uid))),
    )
}

/// Classifies a record that the group never received, because it had passed the same offset in a log that was then
/// lost.
fn after_reuse(group: &Group, partition: &Partition, offset: Offset, uid: Uid) -> Classification {
    let Some(progress) = group.work.of(partition.id) else {
        return Classification::Violation;
    };
    // A transaction marker or an aborted record is not tracked, so use the next record to tell which log the group
    // read.
    let mut at = offset;
    while progress
        .state(at)
        .is_some_and(|state| state.uid.is_none() && !state.flags.is_finished())
    {
        at = at.next();
    }
    let present = if at == offset {
        Some(uid)
    } else {
        partition.committed_log.at(at).and_then(|record| record.uid)
    };
    if let Some(lost) = progress.state(at)
        && lost.uid != present
        && lost.flags.is_finished()
        && !progress.was_polled_after(lost.position_epoch, offset)
    {
        return partition.excuse(Harm::LostRecords.at(offset));
    }
    Classification::Violation
}

/// Classifies a consequence of the loss of a committed record. `None` if the record was not lost.
fn after_lost_commit(model: &Model, uid: Uid) -> Option<Classification> {
    let &(index, version, offset) = model.sends.lost.get(&uid)?;
    let partition = &model.partitions[index];
    Some(partition.after_loss(partition.committed_log.lost_versions[version].class(offset)))
}

/// Classifies a consequence of the loss of a record that the group sent.
fn after_lost_send(model: &Model, uid: Uid) -> Classification {
    let Some(send) = model.sends.find(uid).filter(|send| send.location().is_none()) else {
        return Classification::Violation;
    };
    match (after_lost_commit(model, uid), model.sends.ack(send)) {
        (Some(class), _) => class,
        (None, Some(ack)) if model.took_reused_sequence(send) => {
            model.partitions[ack.partition].after_loss(&Clause::ReturnedSequence.into())
        }
        (None, Some(ack)) if ack.acks != Acks::All => {
            let partition = &model.partitions[ack.partition];
            partition.after_loss(&blame::uncommitted_loss(partition, uid, ack))
        }
        _ => Classification::Violation,
    }
}
