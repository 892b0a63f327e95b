//! The state of one share partition: a topic partition as consumed by one share group.

use broker_core::protocol::{AcknowledgeType, AcknowledgementBatch, RecordState};
use broker_core::sorted::SortedMap;
use broker_core::trace::RecordCause;
use broker_core::types::{GroupEpoch, GroupId, LeaderEpoch, NodeId, Offset, TopicPartition};
use sim_events::history::{At, SimTime};

use super::leader::Leader;
use super::messages::offsets;
use super::record::{Action, Ending, Record, is_finished};
use super::stored::Stored;
use crate::model::records::Committed;
use crate::model::{Context, Evidence, Harm, Model, Nodes, Notes, Partition, get_or_grow};
use crate::verdict::{Check, Classification, Count, Unit, Weakness};

pub(crate) struct SharePartition {
    pub group: GroupId,
    pub id: TopicPartition,
    /// The partition's index in the model.
    pub index: usize,
    /// The partition of `__share_group_state` that stores this share partition.
    pub state_log: Option<TopicPartition>,
    pub stored: Option<Stored>,
    /// The start offsets that were set by a reset or an initialization, as opposed to reached by consuming. Oldest
    /// first.
    pub resets: Vec<(At, Offset)>,
    /// The highest start offset that any leader has had.
    pub highest_start: Offset,
    /// When a leader first loaded the share partition, which happens at the first fetch.
    pub first_fetched: Option<SimTime>,
    /// The group's latest assignment epoch before `first_fetched`. A request to initialize this partition with an epoch
    /// up to this one, which arrives when state is already stored, is therefore a late duplicate.
    pub(super) first_assignment: GroupEpoch,
    /// The epoch of the group's latest assignment.
    pub(super) last_assignment: GroupEpoch,
    /// Each time that the stored state was reinitialized without an administrator's request, with the classification of
    /// that event.
    pub(super) reinitializations: Vec<(SimTime, Classification)>,
    /// The brokers that have loaded the share partition. May include a deposed leader.
    pub(super) leaders: SortedMap<NodeId, Leader>,
    /// Indexed by offset.
    pub(super) records: Vec<Record>,
}

impl SharePartition {
    pub(super) fn new(group: GroupId, id: TopicPartition, index: usize) -> SharePartition {
        SharePartition {
            group,
            id,
            index,
            state_log: None,
            stored: None,
            resets: Vec::new(),
            highest_start: Offset::ZERO,
            first_fetched: None,
            first_assignment: GroupEpoch::ZERO,
            last_assignment: GroupEpoch::ZERO,
            reinitializations: Vec::new(),
            leaders: SortedMap::new(),
            records: Vec::new(),
        }
    }

    pub fn log<'a>(&self, model: &'a Model) -> &'a Partition {
        &model.partitions[self.index]
    }

    pub fn record(&self, offset: Offset) -> Option<&Record> {
        self.records.get(usize::try_from(offset.0).ok()?)
    }

    pub(super) fn record_mut(&mut self, offset: Offset) -> &mut Record {
        get_or_grow(&mut self.records, offset.0 as usize)
    }

    pub fn leader(&self, nodes: &Nodes, node: NodeId) -> Option<&Leader> {
        self.leaders
            .get(&node)
            .filter(|leader| nodes.is_incarnation_up(node, leader.incarnation))
    }

    pub fn leaders<'a>(&'a self, nodes: &'a Nodes) -> impl Iterator<Item = (NodeId, &'a Leader)> {
        self.leaders
            .keys()
            .filter_map(|node| Some((*node, self.leader(nodes, *node)?)))
    }

    /// The leader epoch that a broker acts on.
    pub fn epoch_of(&self, model: &Model, nodes: &Nodes, broker: NodeId) -> LeaderEpoch {
        if let Some(leader) = self.leader(nodes, broker) {
            return leader.epoch;
        }
        let log = self.log(model);
        let last = log
            .leaders
            .iter()
            .rfind(|(_, slot)| log.replicas[**slot].node == broker);
        last.map_or(LeaderEpoch::NONE, |(epoch, _)| *epoch)
    }

    pub fn stored_start(&self) -> Option<Offset> {
        self.stored.as_ref()?.start
    }

    /// Whether writing `state` (delivery count and record state) would change the stored state. False if that state was
    /// initialized at or after `since`.
    pub fn lacks(&self, offset: Offset, state: (u16, RecordState), since: SimTime) -> bool {
        self.stored.as_ref().is_some_and(|stored| {
            stored.initialized < since && stored.start <= Some(offset) && stored.records.get(&offset) < Some(&state)
        })
    }

    /// Whether the share coordinator has no reason to refuse the writes of a leader.
    pub fn accepts_writes(&self, model: &Model, leader: &Leader) -> bool {
        let is_current =
            |stored: &Stored| stored.leader_epoch <= leader.epoch && stored.initialized < leader.loaded.time;
        let state_log = self.state_log.and_then(|id| model.find(id));
        self.log(model).deleted.is_none()
            && self.stored.as_ref().is_some_and(is_current)
            && state_log.is_some_and(|log| !log.had_small_isr_since(leader.loaded.time))
    }

    /// Whether aborted records have filled the limit of record locks, leaving nothing for consumers to acknowledge.
    pub fn is_stalled_by_aborts(&self, model: &Model, nodes: &Nodes) -> bool {
        self.leaders(nodes).any(|(_, leader)| {
            leader.record(leader.start).cause == Some(RecordCause::Aborted)
                && leader.records.len() >= model.share_settings(&self.group).max_locks as usize
                && leader.records.values().all(|record| is_finished(record.state))
        })
    }

    /// The stored start offset, or else the one that a leader has chosen.
    pub fn start(&self) -> Offset {
        let chosen = self.resets.last().map(|(_, offset)| *offset);
        self.stored_start().max(chosen).unwrap_or_default()
    }

    /// When and how the group finished a record.
    pub fn ending(&self, model: &Model, offset: Offset) -> Option<(At, Ending)> {
        if let Some(ending) = self.record(offset).and_then(|record| record.ending) {
            return Some(ending);
        }
        let log = self.log(model);
        let reset = self
            .resets
            .iter()
            .position(|(_, start)| offset < *start && offset < self.start());
        match reset {
            Some(0) => Some((self.resets[0].0, Ending::BeforeStart(self.resets[0].1))),
            _ if offset < log.deleted_below => Some((
                log.committed_log.commits.get(log.committed_log.count_below(offset))?.at,
                Ending::Deleted,
            )),
            Some(index) => Some((self.resets[index].0, Ending::ResetAgain(self.resets[index].1))),
            None => None,
        }
    }

    /// The committed record that the group's state for `offset` refers to. After data loss, the log may now hold a
    /// different record there.
    pub fn committed(&self, model: &Model, offset: Offset) -> Option<Committed> {
        let committed_log = &self.log(model).committed_log;
        let fetched = self.record(offset).and_then(Record::fetched);
        fetched
            .and_then(|at| committed_log.held_at(offset, at))
            .or_else(|| committed_log.at(offset))
    }

    /// Describes `ending` as the rest of a sentence about the record.
    pub fn describe(&self, offset: Offset, ending: Ending) -> String {
        match ending {
            Ending::Accepted => "was accepted".to_owned(),
            Ending::Rejected => "was rejected".to_owned(),
            Ending::Exhausted(count) => {
                let steps = self.record(offset).map_or(&[][..], |record| &record.steps);
                // After a failed state write, a delivery may end twice, so take its last ending.
                let end_of = |delivery| {
                    steps.iter().rev().find_map(|step| match step.action {
                        Action::Changed {
                            cause,
                            count,
                            holder: Some(_),
                            ..
                        } if count == delivery => Some(cause),
                        _ => None,
                    })
                };
                let causes = [
                    (RecordCause::Released, "a release"),
                    (RecordCause::LockExpired, "an expired lock"),
                    (RecordCause::SessionClosed, "a closed session"),
                ];
                let mut text = format!("was archived when it had used up its {count} deliveries");
                for (cause, label) in causes {
                    let ended = (1..=count).filter(|delivery| end_of(*delivery) == Some(cause)).count();
                    text.extend((ended > 0).then(|| format!("; {ended} ended with {label}")));
                }
                text
            }
            Ending::BeforeStart(start) => format!("was skipped, because the group started at offset {start}"),
            Ending::ResetAgain(start) => format!(
                "was skipped, because no start offset was stored yet, and a leader applied share.auto.offset.reset \
                 again and went on at offset {start}"
            ),
            Ending::Deleted => "was deleted before the group had finished it".to_owned(),
        }
    }

    /// Whether a dead letter for a record was ever committed.
    pub fn has_dead_letter(&self, model: &Model, offset: Offset) -> bool {
        let mut steps = self.record(offset).into_iter().flat_map(|record| &record.steps);
        steps.any(|step| match step.action {
            Action::DeadLettered(log, epoch, offset) => model.partitions[log]
                .committed_log
                .ever_at(offset)
                .any(|(record, _)| record.epoch == epoch),
            _ => false,
        })
    }

    /// Whether the log has lost a record at this offset, so that the group's state may refer to a different record.
    pub fn is_reused(&self, model: &Model, offset: Offset) -> bool {
        self.log(model).is_damaged(Harm::LostRecords.at(offset))
    }

    /// Classifies a finding that data loss in `__share_group_state` from `since` on would explain.
    pub fn after_state_loss(&self, model: &Model, since: SimTime) -> Classification {
        let log = self.state_log.and_then(|id| model.find(id));
        log.map_or(Classification::Violation, |log| {
            log.excuse(Harm::LostRecords.since(since))
        })
    }

    /// Classifies a finding that a reinitialization from `since` on would explain.
    pub fn after_reinitialization(&self, since: SimTime) -> Classification {
        let reinitializations = self.reinitializations.iter().filter(|(time, _)| *time >= since);
        Classification::any(reinitializations.map(|(_, class)| class.clone()))
    }

    /// Classifies the group's lack of progress in this partition: a violation, unless a known cause blocks the group
    /// permanently.
    pub fn classify_stall(&self, model: &Model, nodes: &Nodes) -> Classification {
        match &self.stored {
            _ if self.is_stalled_by_aborts(model, nodes) => Weakness::AbortedRecordsStall.into(),
            _ if model.shares.groups[&self.group].has_lost_assignment(nodes, self.id) => {
                Weakness::LostShareAssignment.into()
            }
            // Lost state stays missing, because the group coordinator does not initialize a partition twice.
            None => self.after_state_loss(model, SimTime(0)),
            // A group whose epoch went back after data loss is fenced when it initializes the partition again.
            Some(stored) if stored.state_epoch.0 > self.last_assignment.0 => {
                model.after_share_group_loss(&self.group, stored.initialized)
            }
            Some(_) => Classification::Violation,
        }
    }

    /// Whether `broker` is the share coordinator, and this share partition has had stored state continuously from
    /// `since` on.
    pub fn is_stored_at(&self, model: &Model, broker: NodeId, since: SimTime) -> bool {
        let log = self.state_log.and_then(|id| model.find(id));
        let coordinator = log.and_then(|log| Some(log.replicas[log.state.as_ref()?.leader?].node));
        coordinator == Some(broker) && self.is_stored_since(model, since)
    }

    pub fn is_stored_since(&self, model: &Model, since: SimTime) -> bool {
        self.log(model).deleted.is_none()
            && self.stored.as_ref().is_some_and(|stored| {
                stored.initialized < since
                    && self.after_state_loss(model, stored.initialized) == Classification::Violation
            })
    }

    /// Each offset in `batches` with its acknowledge type. A client may name any range, so ranges are cut off at the
    /// last known record.
    pub fn acknowledged<'a>(
        &self,
        batches: &'a [AcknowledgementBatch],
    ) -> impl Iterator<Item = (Offset, AcknowledgeType)> + use<'a> {
        let last = Offset(self.records.len() as i64 - 1);
        batches.iter().flat_map(move |batch| {
            offsets(batch.first_offset, batch.last_offset.min(last)).zip(batch.types.iter().copied().cycle())
        })
    }

    /// Reports a violation about the record at `offset`, with that record's steps as its witness.
    #[cold]
    pub fn violation(
        &self,
        ctx: &mut Context<'_>,
        model: &Model,
        offset: Offset,
        (check, category): (Check, &str),
        text: impl FnOnce() -> String,
    ) {
        self.report(ctx, model, offset, (check, category), Classification::Violation, text);
    }

    /// Like `violation`, but with any classification.
    #[cold]
    pub fn report(
        &self,
        ctx: &mut Context<'_>,
        model: &Model,
        offset: Offset,
        (check, category): (Check, &str),
        class: Classification,
        text: impl FnOnce() -> String,
    ) {
        let log = self.log(model);
        let uid = self.committed(model, offset).and_then(|record| record.uid);
        let count = Count::record(uid.filter(|_| check.unit() == Unit::Records));
        let Context { at, nodes, .. } = *ctx;
        ctx.counted_finding(check, class, category, &Notes::default(), count, || {
            let lines = self.record(offset).map(|record| record.lines(nodes, offset, at));
            Evidence::from(format!("{} in share group {}: {}", log.label, self.group, text()))
                .and(lines.unwrap_or_default())
        });
    }
}
