//! reprocessed and unexplained-reprocess: a record is processed again only if its offset could not be committed.

use broker_core::config::GroupProtocol;
use broker_core::protocol::ErrorCode;
use broker_core::sorted::SortedMap;
use broker_core::trace::PositionReset;
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_events::history::{At, CommitEnded, Processing};
use sim_scenario::scenario::CommitMode;

use super::{after_record_loss, after_state_loss};
use crate::client_libraries::Behaviour;
use crate::deadline::{Deadline, Excuses, Scope, slack};
use crate::model::groups::Group;
use crate::model::groups::work::ProcessingState;
use crate::model::names::{error_text, record_name};
use crate::model::nodes::Nodes;
use crate::model::witness::{Evidence, GroupEvent, Line, Note, NoteKind};
use crate::model::{Context, Extent, Harm, Model};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Classification, Clause, Count};

#[derive(Default)]
pub(crate) struct Reprocessing {
    /// The error of the last failed commit, by consumer and partition.
    errors: SortedMap<(NodeId, TopicPartition), ErrorCode>,
    /// By consumer and partition: the highest and the latest acknowledged commit at the time of the last position
    /// reset.
    acked_at_move: SortedMap<(NodeId, TopicPartition), (Offset, Offset)>,
}

impl Rule for Reprocessing {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    fn commit_ended(&mut self, ctx: &mut Context<'_>, _: &Model, _: &Group, commit: &CommitEnded) {
        for (partition, _) in commit.offsets.iter().filter(|_| !commit.error.is_ok()) {
            self.errors.insert((ctx.node, *partition), commit.error);
        }
    }

    fn position_reset(&mut self, ctx: &mut Context<'_>, model: &Model, event: &PositionReset) {
        let group = model.groups.of_member(ctx.node);
        let progress = group.and_then(|group| group.work.of(event.partition));
        let acked = progress.map(|progress| progress.acked).unwrap_or_default();
        self.acked_at_move.insert((ctx.node, event.partition), acked);
    }

    #[inline]
    fn process_begun(&mut self, ctx: &mut Context<'_>, model: &Model, group: &Group, processing: &Processing) {
        let state = group
            .work
            .state(processing.partition, processing.offset, processing.uid);
        if let Some(first) = state.filter(|state| state.flags.is_finished())
            && !first.is_retried_by(ctx.node, processing.attempt)
        {
            self.report(ctx, model, group, processing, first);
        }
    }
}

impl Reprocessing {
    #[cold]
    fn report(
        &self,
        ctx: &mut Context<'_>,
        model: &Model,
        group: &Group,
        processing: &Processing,
        first: ProcessingState,
    ) {
        let (partition, offset, uid) = (processing.partition, processing.offset, processing.uid);
        let (now, node, nodes) = (ctx.at, ctx.node, ctx.nodes);
        let Some(progress) = group.work.of(partition) else {
            return;
        };
        let damage = |extent: Extent| {
            Classification::any(
                model
                    .find(partition)
                    .map(|log| log.excuse(extent.at(offset).group(group.index))),
            )
        };
        let moved =
            Classification::any([Harm::Displaced, Harm::Rewound].map(|harm| damage(harm.since(first.ended.time))))
                .clause(Check::Reprocessed);
        let between = EventsBetween::new(group, partition, first, node, moved);
        let is_transactional = model
            .groups
            .workers
            .of(first.node)
            .is_some_and(|workers| workers.commit == CommitMode::Transaction);
        let cause = between.cause(is_transactional);
        // A consumer receives a record twice only if its position moved or it was assigned the partition twice.
        let is_explained = first.node != node
            || progress.went_back(first.position_epoch, offset)
            || progress.was_polled_twice(node, offset);
        let needed = now.time.since(first.ended.time) + slack::RECOVERY;
        let is_calm = ctx.is_overdue(Deadline::recovery(Scope::Everyone, Excuses::AnyFault, needed));
        let mode = model.groups.workers.of(node).map(|workers| workers.commit);
        // A cooperative member auto-commits before it joins, keeps reading, and then revokes without committing. A
        // member that rejoins in the background does not wait for its program.
        let revokes_uncommitted = model.groups.workers.of(first.node).is_some_and(|workers| {
            let mut strategies = workers.consumer.partition_assignment_strategy.iter();
            Behaviour::RejoinsInBackground.applies_to(workers.consumer.trial_client)
                || workers.commit == CommitMode::Auto
                    && workers.consumer.group_protocol == GroupProtocol::Classic
                    && strategies.all(|name| name == "cooperative-sticky")
        });
        // A commit that the client gave up on may arrive after later ones and move the offset back.
        let moved_back = || {
            let committed = group.offsets.of(partition).map(|commit| commit.offset);
            let mut pairs = committed.clone().zip(committed.skip(1));
            pairs.any(|(earlier, later)| earlier > Some(offset) && later.is_some_and(|later| later <= offset))
        };
        let workers = model.groups.workers.of(node);
        let rejoins_in_background =
            workers.is_some_and(|workers| Behaviour::RejoinsInBackground.applies_to(workers.consumer.trial_client));
        let was_committed = match mode {
            // The program is still working through a poll from before its library rejoined.
            _ if rejoins_in_background && progress.is_stale_delivery(node, offset) => false,
            // Ignore the commit that was made just before this second processing.
            Some(CommitMode::Before) => {
                let (highest, latest) = *self.acked_at_move.get(&(node, partition)).unwrap_or(&progress.acked);
                // A worker that rewinds to a record commits a lower offset, and may then process the record even if its
                // next commit fails. So require that the commit covered the record at the rewind or when it was first
                // finished.
                let mut commits = group.offsets.of(partition);
                let when_finished = commits
                    .rfind(|commit| commit.at <= first.ended)
                    .and_then(|commit| commit.offset);
                let stood = offset < latest || Some(offset) < when_finished;
                offset < highest.min(progress.acked.0) && stood && moved.is_none()
            }
            // In these modes, a worker commits what it has processed when it revokes a partition.
            Some(CommitMode::After | CommitMode::Auto)
                if is_calm && !revokes_uncommitted && between.was_handed_over() =>
            {
                true
            }
            _ => offset < progress.acked.1 && between.had_committed_offset() && (is_calm || !moved_back()),
        };
        // The record may have been lost, and then resent by its producer to the same offset.
        let class = match after_record_loss(model, partition, offset, uid) {
            _ if is_explained && !was_committed => cause.into(),
            // A lost commit from before the first processing ended matters only in modes that can commit that early.
            Classification::Violation if is_explained => {
                let since = if matches!(mode, Some(CommitMode::After) | None) {
                    first.ended
                } else {
                    At::default()
                };
                damage(Harm::LostCommits.since(since.time)).or_else(|| after_state_loss(model, group, first.ended, now))
            }
            class => class,
        };
        let (check, category) = match is_explained {
            true => (Check::Reprocessed, "a record was processed twice"),
            false => (
                Check::UnexplainedReprocess,
                "a record was processed again without a cause",
            ),
        };
        ctx.counted_finding(check, class, category, &group.notes, Count::record(uid), || {
            let (name, by, label) = (nodes.named(node), nodes.named(first.node), model.label(partition));
            let mut resets = group.offsets.resets_of(partition);
            let was_reset = resets.any(|reset| reset.at > first.ended && (reset.to..reset.from).contains(&offset));
            let why = match (cause, self.errors.get(&(first.node, partition))) {
                _ if !is_explained => "neither its position nor its assignment had changed".to_owned(),
                _ if was_committed => "its offset was committed or should have been".to_owned(),
                (Clause::CommitFailed, Some(error)) => {
                    format!("the commit of {by} failed with {}", error_text(*error))
                }
                (Clause::OffsetExpired, _) => "the committed offset had expired".to_owned(),
                (Clause::PositionReset, _) if was_reset => "an operator had reset the group's offset".to_owned(),
                (Clause::Seek, _) => "the application called seek".to_owned(),
                (Clause::AbortedTransaction, _) => format!("the transaction of {by} was aborted"),
                (Clause::ConsumerCrash, _) => format!("{by} stopped before it committed"),
                (Clause::Rebalance, _) => format!("the partition was reassigned before {by} committed"),
                _ => "its position was reset".to_owned(),
            };
            let record = format!("{} at offset {offset} of {label}", record_name(uid));
            let commit = group.offsets.of(partition).next_back().and_then(|commit| {
                let committed = commit.offset.filter(|committed| *committed <= offset)?;
                let text = format!("committed offset {committed} of {label} does not cover record {offset}");
                Some(Line { at: commit.at, text })
            });
            Evidence::from(format!(
                "{name} of group {} reprocessed {record}, which {by} had finished: {why}",
                group.id
            ))
            .because(first.ended, format!("{by} finished {record}"))
            .because(now, format!("{name} started to process it again"))
            .and(between.lines(group, nodes))
            .and(commit.or_else(|| group.offsets.line(model, partition, now)))
            .alone()
        });
    }
}

/// The group events for a partition between the first and the second processing of a record.
struct EventsBetween<'a> {
    events: Vec<(&'a Note, GroupEvent)>,
    /// The consumer that first finished the record. `second` is the one that processes it now.
    first: NodeId,
    second: NodeId,
    /// The reason why the group's position moved back over the record, if it did.
    moved: Option<Clause>,
}

impl<'a> EventsBetween<'a> {
    fn new(
        group: &'a Group,
        partition: TopicPartition,
        first: ProcessingState,
        second: NodeId,
        moved: Option<Clause>,
    ) -> EventsBetween<'a> {
        let notes = group
            .notes
            .since(first.ended)
            .filter(|note| note.what.is_about(partition));
        let events = notes.filter_map(|note| match note.what {
            NoteKind::GroupEvent { what, .. } => Some((note, what)),
            _ => None,
        });
        EventsBetween {
            events: events.collect(),
            first: first.node,
            second,
            moved,
        }
    }

    /// The events of these kinds at `node`, or at any node if it is `None`.
    fn of(&self, node: Option<NodeId>, kinds: &'static [GroupEvent]) -> impl Iterator<Item = &(&'a Note, GroupEvent)> {
        let events = self.events.iter();
        events.filter(move |(note, what)| kinds.contains(what) && node.is_none_or(|node| node == note.node))
    }

    fn has(&self, node: Option<NodeId>, kinds: &'static [GroupEvent]) -> bool {
        self.of(node, kinds).next().is_some()
    }

    /// The most specific reason why the committed offset did not cover the record.
    fn cause(&self, is_transactional: bool) -> Clause {
        use GroupEvent::{Aborted, CommitFailed, Died};
        let first = Some(self.first);
        match self.moved {
            Some(clause @ (Clause::OffsetExpired | Clause::PositionReset)) => clause,
            _ if is_transactional || self.has(first, &[Aborted]) => Clause::AbortedTransaction,
            Some(Clause::Seek) => Clause::Seek,
            _ if self.has(first, &[CommitFailed]) => Clause::CommitFailed,
            _ if self.has(first, &[Died]) => Clause::ConsumerCrash,
            _ if self.first != self.second
                || self.has(
                    None,
                    &[GroupEvent::TookOwnership, GroupEvent::Released, GroupEvent::Lost],
                ) =>
            {
                Clause::Rebalance
            }
            _ => Clause::PositionReset,
        }
    }

    /// Whether the second consumer started from the committed offset.
    fn had_committed_offset(&self) -> bool {
        self.has(Some(self.second), &[GroupEvent::TookOwnership]) && self.moved.is_none()
    }

    /// Whether every owner revoked the partition gracefully and no commit failed.
    fn was_handed_over(&self) -> bool {
        use GroupEvent::{CommitFailed, Died, Loaded, Lost, Released, Removed, TookOwnership};
        // A consumer that had lost the partition before it finished the record has nothing to revoke.
        let change = self.of(Some(self.first), &[TookOwnership, Released, Lost]).next();
        matches!(change, Some((_, Released)))
            && self.had_committed_offset()
            && !self.has(None, &[Lost, CommitFailed, Died, Removed, Loaded])
    }

    /// Witness lines for up to five events: what happened to the offset and to the first consumer, and how the second
    /// consumer started.
    fn lines(&self, group: &Group, nodes: &Nodes) -> Vec<Line> {
        use GroupEvent::{
            Aborted, CommitFailed, Died, Expired, Lost, PositionSet, Released, Reset, Seeked, TookOwnership,
        };
        let (first, second) = (Some(self.first), Some(self.second));
        let events = [
            self.of(None, &[Expired]).next(),
            self.of(first, &[CommitFailed, Aborted]).next(),
            self.of(first, &[Died]).next(),
            self.of(first, &[Released, Lost]).next(),
            self.of(second, &[Seeked]).last(),
            self.of(second, &[TookOwnership]).last(),
            self.of(second, &[PositionSet, Reset]).last(),
        ];
        events
            .into_iter()
            .flatten()
            .take(5)
            .map(|(note, _)| group.notes.line(note, nodes))
            .collect()
    }
}
