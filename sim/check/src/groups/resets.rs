//! A consumer resets its position only for a valid reason (unexplained-reset). Records that a group misses by starting
//! at the end are reported (poll-skip).

use broker_core::config::AutoOffsetReset;
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::{Event, PositionReset, ResetCause};
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_events::history::PolledRecord;

use super::offsets::valid_offsets;
use super::show_offset;
use crate::client_libraries::reset_policy;
use crate::deadline::slack;
use crate::model::groups::Group;
use crate::model::groups::coordinators::Term;
use crate::model::reads::{Poll, Stream};
use crate::model::records::count_records;
use crate::model::witness::{Evidence, Notes};
use crate::model::{Context, Harm, Model, Partition};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Clause, Unit};

#[derive(Default)]
pub(crate) struct PositionResets {
    /// The committed offsets that coordinators returned to each consumer since its last position reset.
    fetched: SortedMap<(NodeId, TopicPartition), Vec<Fetched>>,
    /// The consumers that carried a position over from a deleted topic to its recreation, and have not read from it
    /// yet.
    inherited: SortedSet<(NodeId, TopicPartition)>,
}

/// A committed offset as a coordinator returned it, and whether it was valid.
type Fetched = (Option<Offset>, bool);

impl Rule for PositionResets {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    fn group_event(&mut self, ctx: &mut Context<'_>, model: &Model, group: &Group, term: Option<Term>, event: &Event) {
        let Event::OffsetsFetched(payload) = event else { return };
        for &(partition, offset) in &payload.partitions {
            let is_valid =
                valid_offsets(ctx, model, group, term, partition).is_none_or(|valid| valid.contains(&offset));
            let fetched = self.fetched.entry((payload.client, partition)).or_default();
            if fetched.len() < 64 {
                fetched.push((offset, is_valid));
            }
        }
    }

    fn polled(&mut self, ctx: &mut Context<'_>, model: &Model, records: &[PolledRecord], poll: &Poll) {
        if self.inherited.is_empty() || !self.inherited.remove(&(ctx.node, records[0].partition)) {
            return;
        }
        let (partition, first) = (&model.partitions[poll.partition], records[0].offset);
        let (skipped, count) = count_records(partition.due(Offset::ZERO, first, poll.isolation));
        let (node, records) = (ctx.name(), Unit::Records.show(skipped));
        let category = "a consumer skipped the first records of a recreated topic";
        let class = Clause::RecreatedTopic.into();
        ctx.counted_finding(Check::PollSkip, class, category, &partition.notes, count, || {
            format!(
                "{node} continued at offset {first} of the new {}, skipping {records}",
                partition.label
            )
        });
    }

    fn position_reset(&mut self, ctx: &mut Context<'_>, model: &Model, event: &PositionReset) {
        let (node, at, partition) = (ctx.name(), ctx.at, event.partition);
        let fetched = self.fetched.remove(&(ctx.node, partition)).unwrap_or_default();
        let group = model
            .groups
            .of_member(ctx.node)
            .filter(|group| group.owns(ctx.nodes, ctx.node, partition));
        let is_inherited = match event.cause {
            ResetCause::Recreated => model.cursor_before(ctx, event).is_none(),
            ResetCause::Committed => group
                .and_then(|group| group.offsets.of(partition).next_back())
                .is_some_and(|commit| commit.inherited.is_some()),
            _ => false,
        };
        // Until it has read something, a consumer may have a position or a leader epoch of a deleted topic.
        let is_unread = || {
            model
                .index_of(partition)
                .and_then(|index| model.reads.find(ctx.node, index))
                .is_none_or(Stream::is_unread)
        };
        let is_foreign =
            |from| model.may_be_confused(partition, at.time) || is_unread() && model.may_be_inherited(partition, from);
        if is_inherited {
            self.inherited.insert((ctx.node, partition));
        } else if event.cause != ResetCause::Truncated {
            self.inherited.remove(&(ctx.node, partition));
        }
        let was_returned = |other| {
            self.fetched
                .get(&(ctx.node, other))
                .into_iter()
                .flatten()
                .any(|(offset, _)| *offset == Some(event.to))
        };
        let namesake_had_no_offset = || {
            let mut responses = model
                .namesakes(partition)
                .filter_map(|other| self.fetched.get(&(ctx.node, other))?.last());
            fetched.is_empty()
                && model.may_be_confused(partition, ctx.ago(slack::RECOVERY))
                && responses.any(|response| *response == (None, true))
        };
        let why = match (event.cause, group) {
            (ResetCause::OutOfRange | ResetCause::Truncated, _)
                if model
                    .find(partition)
                    .zip(event.from)
                    .is_some_and(|(log, from)| is_in_every_log(ctx, log, from) && !is_foreign(from)) =>
            {
                "as if its position were out of range, although every leader's log has it".to_owned()
            }
            // Offsets are stored by topic name, so the coordinator may have used the id of another topic with the same
            // name.
            (ResetCause::Committed, _) if model.namesakes(partition).skip(1).any(was_returned) => {
                return;
            }
            (ResetCause::Committed, Some(_)) if !fetched.iter().any(|(offset, _)| *offset == Some(event.to)) => {
                "as the committed offset, which no coordinator had returned".to_owned()
            }
            (ResetCause::NoPosition, Some(group)) if fetched.contains(&(None, true)) || namesake_had_no_offset() => {
                return report_skipped(ctx, model, group, event);
            }
            (ResetCause::NoPosition, Some(_)) => match fetched.last() {
                None => "without having fetched the committed offset".to_owned(),
                Some((None, _)) => "because a coordinator wrongly returned no committed offset".to_owned(),
                Some((Some(offset), _)) => format!("although the coordinator had returned committed offset {offset}"),
            },
            _ => return,
        };
        let none = Notes::default();
        let notes = group.map_or(&none, |group| &group.notes);
        ctx.violation(
            Check::UnexplainedReset,
            "a position was reset without a valid cause",
            notes,
            || {
                let (from, to, label) = (show_offset(event.from), event.to, model.label(partition));
                let committed = group.and_then(|group| group.offsets.line(model, partition, at));
                Evidence::from(format!("{node} moved from {from} to offset {to} of {label} {why}"))
                    .on(partition)
                    .and(committed)
            },
        );
    }
}

/// Whether `position` was valid in every leader's log: none can have started after it, ended before it or diverged
/// below it.
fn is_in_every_log(ctx: &Context<'_>, partition: &Partition, position: Offset) -> bool {
    // The response may have come from a deposed leader, whose log diverges from the start of the lost range.
    !partition.is_damaged(Harm::LostRecords.at(position.plus(-1)))
        && !partition.is_damaged(
            Harm::LostRecords
                .since(ctx.ago(slack::RECOVERY))
                .over(Offset::ZERO..position),
        )
        && (partition.deleted_below..=partition.committed_log.end()).contains(&position)
        && partition
            .leaders
            .values()
            .all(|slot| partition.replicas[*slot].replica_log.end() >= position)
}

/// Reports a member without a committed offset that skipped records written while its group existed.
fn report_skipped(ctx: &mut Context<'_>, model: &Model, group: &Group, event: &PositionReset) {
    let (Some(partition), Some(began)) = (model.find(event.partition), group.owners.began) else {
        return;
    };
    let committed_log = &partition.committed_log;
    let first_new = committed_log
        .batches
        .get(committed_log.commits.partition_point(|commit| commit.at <= began));
    let reach = group
        .work
        .of(event.partition)
        .map_or(Offset::ZERO, |progress| progress.reach());
    let mut from = first_new.map_or(event.to, |batch| batch.base.max(reach));
    let consumer = model.wire.clients.consumer(ctx.node);
    if consumer.is_some_and(|consumer| reset_policy(&consumer.config, event.cause) == AutoOffsetReset::Earliest) {
        // A reset to `earliest` skips only deleted records, which `deleted-unread` reports.
        from = from.max(partition.deleted_below);
    }
    let (skipped, count) = count_records(partition.due(from, event.to, group.work.isolation));
    let (node, records) = (ctx.name(), Unit::Records.show(skipped));
    let category = "a group without a committed offset skipped records";
    let class = Clause::ResetToLatest.into();
    ctx.counted_finding(Check::PollSkip, class, category, &group.notes, count, || {
        let (id, to, label) = (&group.id, event.to, &partition.label);
        let text = format!("{node} of group {id} started at offset {to} of {label}, skipping {records} written after the group had started");
        Evidence::from(text).on(event.partition)
    });
}
