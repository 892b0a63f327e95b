//! What faults wait for and autoscalers read: counts of what happens.

use broker_core::protocol::ApiKey;
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::{self, Event, GroupState, ReplicaRole};
use broker_core::types::{GroupEpoch, GroupId, NodeId, Offset, TopicPartition};
use sim_scenario::faults::trigger::{Counted, Trigger};
use sim_scenario::faults::{FaultPlan, PlannedFault};

use super::cluster::Cluster;
use super::network::Direction;
use super::probes::Probes;
use super::scaler::Offsets;

/// Counts what happens, for the faults that wait for it.
#[derive(Default)]
pub(super) struct Watch {
    /// Whether a fault waits for something, or there is an autoscaler. Otherwise nothing is counted.
    pub(super) is_needed: bool,
    waiting: Vec<Waiting>,
    high_watermarks: SortedMap<TopicPartition, Offset>,
    log_starts: SortedMap<TopicPartition, Offset>,
    positions: SortedMap<(GroupId, TopicPartition), Offset>,
    /// The positions that have expired or were deleted since their last commit.
    removed: SortedSet<(GroupId, TopicPartition)>,
    groups: SortedMap<GroupId, (GroupState, GroupEpoch)>,
    /// Kept only for autoscalers.
    pub(super) probes: Option<Probes>,
}

/// A fault whose time has come, and what has happened since.
struct Waiting {
    fault: usize,
    trigger: Trigger,
    count: u64,
}

impl Watch {
    pub(super) fn new(plan: &FaultPlan) -> Watch {
        let waits = |planned: &PlannedFault| planned.occasions.when.is_some();
        Watch {
            is_needed: plan.iter().any(waits),
            ..Watch::default()
        }
    }

    /// A fault waits from now on. Whether what it waits for is there already.
    pub(super) fn wait(&mut self, cluster: &Cluster, fault: usize, trigger: &Trigger) -> bool {
        let is_there = self.level(cluster, &trigger.counted) >= Some(trigger.bound);
        if !is_there {
            self.waiting.push(Waiting {
                fault,
                trigger: trigger.clone(),
                count: 0,
            });
        }
        is_there
    }

    /// A node states a fact. Returns the faults that wait no longer.
    pub(super) fn observe(&mut self, cluster: &Cluster, node: NodeId, event: &Event) -> Vec<usize> {
        let begins_rebalance = self.begins_rebalance(event);
        match event {
            Event::HighWatermarkChanged(fact) if fact.role == ReplicaRole::Leader => {
                self.high_watermarks.insert(fact.partition, fact.to);
            }
            Event::Appended(fact) if fact.role == ReplicaRole::Leader => {
                if let Some(probes) = &mut self.probes {
                    probes.appended(fact.partition, &fact.batch);
                }
                // A leader that has lost its log writes below the old start.
                if let Some(start) = self.log_starts.get_mut(&fact.partition) {
                    *start = fact.batch.base_offset().min(*start);
                }
            }
            Event::LogStartRaised(fact) => {
                self.log_starts
                    .insert(fact.partition, fact.to.max(self.log_start(fact.partition)));
            }
            Event::OffsetCommitted(fact) => self.commit((fact.group.clone(), fact.partition), fact.offset),
            Event::TxnOffsetApplied(fact) => self.commit((fact.group.clone(), fact.partition), fact.offset),
            Event::OffsetExpired(fact) => _ = self.removed.insert((fact.group.clone(), fact.partition)),
            Event::OffsetDeleted(fact) => _ = self.removed.insert((fact.group.clone(), fact.partition)),
            _ => {}
        }
        let mut waiting = core::mem::take(&mut self.waiting);
        let has_come = |waiting: &mut Waiting| {
            let counted = &waiting.trigger.counted;
            match self.level(cluster, counted) {
                Some(level) => waiting.count = level,
                None => waiting.count += u64::from(is_one(cluster, counted, (node, event), begins_rebalance)),
            }
            waiting.count >= waiting.trigger.bound
        };
        let come = waiting.extract_if(.., has_come).map(|waiting| waiting.fault).collect();
        self.waiting = waiting;
        come
    }

    fn commit(&mut self, key: (GroupId, TopicPartition), offset: Offset) {
        self.removed.remove(&key);
        self.positions.insert(key, offset);
    }

    fn log_start(&self, partition: TopicPartition) -> Offset {
        self.log_starts.get(&partition).copied().unwrap_or(Offset::ZERO)
    }

    pub(super) fn has_members(&self, group: &str) -> bool {
        let state = self.groups.get(&GroupId::from(group));
        state.is_some_and(|(state, _)| !matches!(state, GroupState::Empty | GroupState::Dead))
    }

    /// A group's position in a partition, and the partition's end without the probes that the group has yet to read.
    pub(super) fn offsets(&self, group: &str, partition: TopicPartition) -> Offsets {
        let key = (group.into(), partition);
        let committed = self.positions.get(&key).filter(|_| !self.removed.contains(&key));
        let end = self.high_watermarks.get(&partition).copied().unwrap_or(Offset::ZERO);
        let start = self.log_start(partition);
        let from = committed.copied().unwrap_or(start);
        Offsets {
            partition,
            start: start.0,
            end: end.0
                - self
                    .probes
                    .as_ref()
                    .map_or(0, |probes| probes.count(partition, from, end)),
            committed: committed.map(|offset| offset.0),
        }
    }

    /// A node sends a request, or receives a response. Returns the faults that wait no longer.
    pub(super) fn observe_message(&mut self, node: &str, api: ApiKey, direction: Direction) -> Vec<usize> {
        // The other clients of a worker have a suffix after its number.
        let is_of = |client: &str| {
            let rest = node.strip_prefix("client ").and_then(|name| name.strip_prefix(client));
            rest.is_some_and(|rest| !rest.starts_with(char::is_alphanumeric))
        };
        self.count(|counted| match (counted, direction) {
            (Counted::Requests(counted), Direction::ToServer) => *counted == api,
            (Counted::RequestsOf(counted, client), Direction::ToServer)
            | (Counted::ResponsesTo(counted, client), Direction::ToClient) => *counted == api && is_of(client),
            _ => false,
        })
    }

    /// Counts one for each trigger that `matches`. Returns the faults that wait no longer.
    pub(super) fn count(&mut self, matches: impl Fn(&Counted) -> bool) -> Vec<usize> {
        let has_come = |waiting: &mut Waiting| {
            waiting.count += u64::from(matches(&waiting.trigger.counted));
            waiting.count >= waiting.trigger.bound
        };
        let come = self.waiting.extract_if(.., has_come);
        come.map(|waiting| waiting.fault).collect()
    }

    /// Whether a fault waits for something that `matches`.
    pub(super) fn awaits(&self, matches: impl Fn(&Counted) -> bool) -> bool {
        self.waiting.iter().any(|waiting| matches(&waiting.trigger.counted))
    }

    /// What is not counted but measured.
    fn level(&self, cluster: &Cluster, counted: &Counted) -> Option<u64> {
        let records = |offset: Offset| u64::try_from(offset.0).unwrap_or(0);
        match counted {
            Counted::HighWatermark(topic, partition) => {
                let id = cluster.partition_id(topic, *partition);
                let high_watermark = id.and_then(|id| self.high_watermarks.get(&id));
                Some(high_watermark.map_or(0, |offset| records(*offset)))
            }
            Counted::Lag(group) => {
                let of_group = self.positions.iter().filter(|((of, _), _)| *of.0 == **group);
                let lag = of_group.map(|((_, partition), position)| {
                    let end = self.high_watermarks.get(partition).copied().unwrap_or(Offset::ZERO);
                    records(end).saturating_sub(records(*position))
                });
                Some(lag.sum())
            }
            Counted::Elections(..)
            | Counted::IsrChanges(..)
            | Counted::Segments(..)
            | Counted::Truncations(..)
            | Counted::Cleanings(..)
            | Counted::Rebalances(_)
            | Counted::Controllers
            | Counted::Votes
            | Counted::Requests(_)
            | Counted::RequestsOf(..)
            | Counted::ResponsesTo(..)
            | Counted::Calls(_)
            | Counted::Replies(_)
            | Counted::FileChanges(..)
            | Counted::Transactions(_)
            | Counted::Markers(..) => None,
        }
    }

    /// Whether the members of a group are called to something new: a classic one to join, one of the consumer protocol by
    /// a new epoch.
    fn begins_rebalance(&mut self, event: &Event) -> bool {
        let Event::GroupChanged(fact) = event else { return false };
        let before = self.groups.insert(fact.group.clone(), (fact.state, fact.epoch));
        let (state_before, epoch_before) = before.unwrap_or((GroupState::Empty, GroupEpoch(0)));
        match fact.state {
            GroupState::PreparingRebalance => state_before != fact.state,
            GroupState::Assigning | GroupState::Reconciling => fact.epoch > epoch_before,
            _ => false,
        }
    }
}

/// Whether a fact is one of those that are counted.
fn is_one(cluster: &Cluster, counted: &Counted, (node, event): (NodeId, &Event), begins_rebalance: bool) -> bool {
    let is_of = |topic: &str, partition: i32, id: TopicPartition| cluster.partition_id(topic, partition) == Some(id);
    match (counted, event) {
        (Counted::Elections(topic, partition), Event::BecameLeader(fact)) => is_of(topic, *partition, fact.partition),
        (Counted::IsrChanges(topic, partition), Event::IsrChanged(fact)) => is_of(topic, *partition, fact.partition),
        (Counted::Segments(topic, partition), Event::SegmentBegun(fact)) => {
            fact.role == ReplicaRole::Leader && is_of(topic, *partition, fact.partition)
        }
        (Counted::Truncations(topic, partition), Event::Truncated(fact)) => is_of(topic, *partition, fact.partition),
        (Counted::Cleanings(topic, partition), Event::SegmentCleaned(fact)) => is_of(topic, *partition, fact.partition),
        (Counted::Rebalances(group), Event::GroupChanged(fact)) => begins_rebalance && *fact.group.0 == **group,
        (Counted::Controllers, Event::QuorumRoleChanged(fact)) => fact.role == trace::QuorumRole::Leader,
        (Counted::Votes, Event::VoteGranted(fact)) => fact.candidate != node,
        (Counted::Transactions(phase), Event::TransactionChanged(fact)) => fact.entry.phase == *phase,
        (Counted::Markers(topic, partition), Event::Appended(fact)) => {
            fact.role == ReplicaRole::Leader && fact.batch.is_control() && is_of(topic, *partition, fact.partition)
        }
        _ => false,
    }
}
