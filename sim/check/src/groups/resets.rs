//! A consumer moves its position only for a true cause (unexplained-reset), and what a group misses by starting at the end
//! is reported (poll-skip).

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
use crate::model::records::tally;
use crate::model::witness::{Evidence, Notes};
use crate::model::{Harm, Model, Partition, Scene};
use crate::rule::{Rule, Tier};
use crate::verdict::{Check, Clause, Unit};

#[derive(Default)]
pub(crate) struct PositionResets {
    /// The offsets that coordinators returned to each consumer since it last moved.
    fetched: SortedMap<(NodeId, TopicPartition), Vec<Fetched>>,
    /// The consumers that have yet to read a recreated topic, at a position that they had in the deleted one.
    inherited: SortedSet<(NodeId, TopicPartition)>,
}

/// A committed offset as a coordinator returned it, and whether it was valid.
type Fetched = (Option<Offset>, bool);

impl Rule for PositionResets {
    const EVIDENCE: Tier = Tier::Clients;

    fn group_fact(&mut self, scene: &mut Scene<'_>, model: &Model, group: &Group, term: Option<Term>, event: &Event) {
        let Event::OffsetsFetched(fact) = event else { return };
        for &(partition, offset) in &fact.partitions {
            let is_valid =
                valid_offsets(scene, model, group, term, partition).is_none_or(|valid| valid.contains(&offset));
            let fetched = self.fetched.entry((fact.client, partition)).or_default();
            if fetched.len() < 64 {
                fetched.push((offset, is_valid));
            }
        }
    }

    fn polled(&mut self, scene: &mut Scene<'_>, model: &Model, records: &[PolledRecord], poll: &Poll) {
        if self.inherited.is_empty() || !self.inherited.remove(&(scene.node, records[0].partition)) {
            return;
        }
        let (partition, first) = (&model.partitions[poll.partition], records[0].offset);
        let (skipped, count) = tally(partition.due(Offset::ZERO, first, poll.isolation));
        let (node, records) = (scene.name(), Unit::Records.show(skipped));
        let shape = "a consumer skipped the first records of a recreated topic";
        let ruling = Clause::RecreatedTopic.into();
        scene.rule_counting(Check::PollSkip, ruling, shape, &partition.notes, count, || {
            format!(
                "{node} continued at offset {first} of the new {}, skipping {records}",
                partition.label
            )
        });
    }

    fn position_reset(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &PositionReset) {
        let (node, at, partition) = (scene.name(), scene.at, fact.partition);
        let fetched = self.fetched.remove(&(scene.node, partition)).unwrap_or_default();
        let group = model
            .groups
            .of_member(scene.node)
            .filter(|group| group.owns(scene.nodes, scene.node, partition));
        let is_inherited = match fact.cause {
            ResetCause::Recreated => model.cursor_before(scene, fact).is_none(),
            ResetCause::Committed => group
                .and_then(|group| group.offsets.of(partition).next_back())
                .is_some_and(|commit| commit.inherited.is_some()),
            _ => false,
        };
        // Until it has read something, a consumer may have a position or a leader epoch of a deleted topic.
        let is_unread = || {
            model
                .place_of(partition)
                .and_then(|index| model.reads.find(scene.node, index))
                .is_none_or(Stream::is_unread)
        };
        let is_foreign =
            |from| model.may_be_confused(partition, at.time) || is_unread() && model.may_be_inherited(partition, from);
        if is_inherited {
            self.inherited.insert((scene.node, partition));
        } else if fact.cause != ResetCause::Truncated {
            self.inherited.remove(&(scene.node, partition));
        }
        let was_returned = |other| {
            self.fetched
                .get(&(scene.node, other))
                .into_iter()
                .flatten()
                .any(|(offset, _)| *offset == Some(fact.to))
        };
        let namesake_had_no_offset = || {
            let mut answers = model
                .namesakes(partition)
                .filter_map(|other| self.fetched.get(&(scene.node, other))?.last());
            fetched.is_empty()
                && model.may_be_confused(partition, scene.ago(slack::RECOVERY))
                && answers.any(|answer| *answer == (None, true))
        };
        let why = match (fact.cause, group) {
            (ResetCause::OutOfRange | ResetCause::Truncated, _)
                if model
                    .find(partition)
                    .zip(fact.from)
                    .is_some_and(|(log, from)| is_in_every_log(scene, log, from) && !is_foreign(from)) =>
            {
                "as if its position were out of range, although every leader's log has it".to_owned()
            }
            // Offsets go by name, so the coordinator may have named the partition by the id of another topic.
            (ResetCause::Committed, _) if model.namesakes(partition).skip(1).any(was_returned) => {
                return;
            }
            (ResetCause::Committed, Some(_)) if !fetched.iter().any(|(offset, _)| *offset == Some(fact.to)) => {
                "as the committed offset, which no coordinator had returned".to_owned()
            }
            (ResetCause::NoPosition, Some(group)) if fetched.contains(&(None, true)) || namesake_had_no_offset() => {
                return report_skipped(scene, model, group, fact);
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
        scene.violation(
            Check::UnexplainedReset,
            "a position was reset without a valid cause",
            notes,
            || {
                let (from, to, label) = (show_offset(fact.from), fact.to, model.label(partition));
                let committed = group.and_then(|group| group.offsets.line(model, partition, at));
                Evidence::from(format!("{node} moved from {from} to offset {to} of {label} {why}"))
                    .on(partition)
                    .and(committed)
            },
        );
    }
}

/// Whether no leader's log can have started after a position, ended before it or differed below it.
fn is_in_every_log(scene: &Scene<'_>, partition: &Partition, position: Offset) -> bool {
    // A deposed leader may have responded, whose log differs from where the loss began.
    !partition.is_damaged(Harm::LostRecords.at(position.plus(-1)))
        && !partition.is_damaged(
            Harm::LostRecords
                .since(scene.ago(slack::RECOVERY))
                .over(Offset::ZERO..position),
        )
        && (partition.deleted_below..=partition.ledger.end()).contains(&position)
        && partition
            .leaders
            .values()
            .all(|slot| partition.replicas[*slot].mirror.end() >= position)
}

/// A member without a committed offset started after records that were written while its group existed.
fn report_skipped(scene: &mut Scene<'_>, model: &Model, group: &Group, fact: &PositionReset) {
    let (Some(partition), Some(began)) = (model.find(fact.partition), group.owners.began) else {
        return;
    };
    let ledger = &partition.ledger;
    let first_new = ledger
        .batches
        .get(ledger.commits.partition_point(|commit| commit.at <= began));
    let reach = group
        .work
        .of(fact.partition)
        .map_or(Offset::ZERO, |progress| progress.reach());
    let mut from = first_new.map_or(fact.to, |batch| batch.base.max(reach));
    let consumer = model.wire.clients.consumer(scene.node);
    if consumer.is_some_and(|consumer| reset_policy(&consumer.config, fact.cause) == AutoOffsetReset::Earliest) {
        // It passes the deleted records, which `deleted-unread` reports.
        from = from.max(partition.deleted_below);
    }
    let (skipped, count) = tally(partition.due(from, fact.to, group.work.isolation));
    let (node, records) = (scene.name(), Unit::Records.show(skipped));
    let shape = "a group without a committed offset skipped records";
    let ruling = Clause::ResetToLatest.into();
    scene.rule_counting(Check::PollSkip, ruling, shape, &group.notes, count, || {
        let (id, to, label) = (&group.id, fact.to, &partition.label);
        let text = format!("{node} of group {id} started at offset {to} of {label}, skipping {records} written after the group had started");
        Evidence::from(text).on(fact.partition)
    });
}
