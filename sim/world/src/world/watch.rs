//! The counters and offsets that fault triggers and autoscalers read.

use broker_core::protocol::ApiKey;
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::{self, Event, GroupState, ReplicaRole};
use broker_core::types::{GroupEpoch, GroupId, NodeId, Offset, TopicPartition};
use sim_scenario::faults::trigger::{Trigger, TriggerCounter};
use sim_scenario::faults::{FaultPlan, PlannedFault};

use super::cluster::Cluster;
use super::network::Direction;
use super::probes::Probes;
use super::scaler::Offsets;

/// Counts events for the faults that wait for a trigger.
#[derive(Default)]
pub(super) struct Watch {
    /// Whether any fault has a trigger, or there is an autoscaler. Otherwise nothing is counted.
    pub(super) is_needed: bool,
    waiting: Vec<PendingTrigger>,
    high_watermarks: SortedMap<TopicPartition, Offset>,
    log_starts: SortedMap<TopicPartition, Offset>,
    positions: SortedMap<(GroupId, TopicPartition), Offset>,
    /// The committed offsets that have expired or been deleted since their last commit.
    removed: SortedSet<(GroupId, TopicPartition)>,
    groups: SortedMap<GroupId, (GroupState, GroupEpoch)>,
    /// Kept only for autoscalers.
    pub(super) probes: Option<Probes>,
}

/// A fault whose start time has passed, and the count so far towards its trigger.
struct PendingTrigger {
    fault: usize,
    trigger: Trigger,
    count: u64,
}

impl Watch {
    pub(super) fn new(plan: &FaultPlan) -> Watch {
        let waits = |planned: &PlannedFault| planned.timing.when.is_some();
        Watch {
            is_needed: plan.iter().any(waits),
            ..Watch::default()
        }
    }

    /// Starts waiting for a fault's trigger. Returns true if its condition already holds.
    pub(super) fn wait(&mut self, cluster: &Cluster, fault: usize, trigger: &Trigger) -> bool {
        let is_met = self.level(cluster, &trigger.counter) >= Some(trigger.bound);
        if !is_met {
            self.waiting.push(PendingTrigger {
                fault,
                trigger: trigger.clone(),
                count: 0,
            });
        }
        is_met
    }

    /// Counts an event that a node reported. Returns the faults that it triggers.
    pub(super) fn observe(&mut self, cluster: &Cluster, node: NodeId, event: &Event) -> Vec<usize> {
        let begins_rebalance = self.begins_rebalance(event);
        match event {
            Event::HighWatermarkChanged(payload) if payload.role == ReplicaRole::Leader => {
                self.high_watermarks.insert(payload.partition, payload.to);
            }
            Event::Appended(payload) if payload.role == ReplicaRole::Leader => {
                if let Some(probes) = &mut self.probes {
                    probes.appended(payload.partition, &payload.batch);
                }
                // A leader that has lost its log appends below the old log start offset, so lower the stored one.
                if let Some(start) = self.log_starts.get_mut(&payload.partition) {
                    *start = payload.batch.base_offset().min(*start);
                }
            }
            Event::LogStartRaised(payload) => {
                self.log_starts
                    .insert(payload.partition, payload.to.max(self.log_start(payload.partition)));
            }
            Event::OffsetCommitted(payload) => self.commit((payload.group.clone(), payload.partition), payload.offset),
            Event::TxnOffsetApplied(payload) => self.commit((payload.group.clone(), payload.partition), payload.offset),
            Event::OffsetExpired(payload) => _ = self.removed.insert((payload.group.clone(), payload.partition)),
            Event::OffsetDeleted(payload) => _ = self.removed.insert((payload.group.clone(), payload.partition)),
            _ => {}
        }
        let mut waiting = core::mem::take(&mut self.waiting);
        let is_triggered = |waiting: &mut PendingTrigger| {
            let counted = &waiting.trigger.counter;
            match self.level(cluster, counted) {
                Some(level) => waiting.count = level,
                None => waiting.count += u64::from(is_counted(cluster, counted, (node, event), begins_rebalance)),
            }
            waiting.count >= waiting.trigger.bound
        };
        let triggered = waiting
            .extract_if(.., is_triggered)
            .map(|waiting| waiting.fault)
            .collect();
        self.waiting = waiting;
        triggered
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

    /// A group's committed offset in a partition, and the partition's end offset minus the probe records that the group
    /// has not read.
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

    /// Counts a request that a node sends, or a response that it receives. Returns the faults that it triggers.
    pub(super) fn observe_message(&mut self, node: &str, api: ApiKey, direction: Direction) -> Vec<usize> {
        // A worker's additional clients have a suffix after its number.
        let is_of = |client: &str| {
            let rest = node.strip_prefix("client ").and_then(|name| name.strip_prefix(client));
            rest.is_some_and(|rest| !rest.starts_with(char::is_alphanumeric))
        };
        self.count(|counted| match (counted, direction) {
            (TriggerCounter::Requests(counted), Direction::ToServer) => *counted == api,
            (TriggerCounter::RequestsOf(counted, client), Direction::ToServer)
            | (TriggerCounter::ResponsesTo(counted, client), Direction::ToClient) => *counted == api && is_of(client),
            _ => false,
        })
    }

    /// Increments each trigger that `matches`. Returns the faults that are now triggered.
    pub(super) fn count(&mut self, matches: impl Fn(&TriggerCounter) -> bool) -> Vec<usize> {
        let is_triggered = |waiting: &mut PendingTrigger| {
            waiting.count += u64::from(matches(&waiting.trigger.counter));
            waiting.count >= waiting.trigger.bound
        };
        let triggered = self.waiting.extract_if(.., is_triggered);
        triggered.map(|waiting| waiting.fault).collect()
    }

    /// Whether a fault waits for something that `matches`.
    pub(super) fn awaits(&self, matches: impl Fn(&TriggerCounter) -> bool) -> bool {
        self.waiting.iter().any(|waiting| matches(&waiting.trigger.counter))
    }

    /// The current value for a trigger that is a level, such as a lag. `None` for triggers that count events.
    fn level(&self, cluster: &Cluster, counted: &TriggerCounter) -> Option<u64> {
        let records = |offset: Offset| u64::try_from(offset.0).unwrap_or(0);
        match counted {
            TriggerCounter::HighWatermark(topic, partition) => {
                let id = cluster.partition_id(topic, *partition);
                let high_watermark = id.and_then(|id| self.high_watermarks.get(&id));
                Some(high_watermark.map_or(0, |offset| records(*offset)))
            }
            TriggerCounter::Lag(group) => {
                let of_group = self.positions.iter().filter(|((of, _), _)| *of.0 == **group);
                let lag = of_group.map(|((_, partition), position)| {
                    let end = self.high_watermarks.get(partition).copied().unwrap_or(Offset::ZERO);
                    records(end).saturating_sub(records(*position))
                });
                Some(lag.sum())
            }
            TriggerCounter::Elections(..)
            | TriggerCounter::IsrChanges(..)
            | TriggerCounter::Segments(..)
            | TriggerCounter::Truncations(..)
            | TriggerCounter::Cleanings(..)
            | TriggerCounter::Rebalances(_)
            | TriggerCounter::Controllers
            | TriggerCounter::Votes
            | TriggerCounter::Requests(_)
            | TriggerCounter::RequestsOf(..)
            | TriggerCounter::ResponsesTo(..)
            | TriggerCounter::Calls(_)
            | TriggerCounter::Replies(_)
            | TriggerCounter::FileChanges(..)
            | TriggerCounter::Transactions(_)
            | TriggerCounter::Markers(..) => None,
        }
    }

    /// Whether `event` starts a rebalance: a classic group enters `PreparingRebalance`, or a consumer-protocol group
    /// gets a new epoch.
    fn begins_rebalance(&mut self, event: &Event) -> bool {
        let Event::GroupChanged(payload) = event else {
            return false;
        };
        let before = self
            .groups
            .insert(payload.group.clone(), (payload.state, payload.epoch));
        let (state_before, epoch_before) = before.unwrap_or((GroupState::Empty, GroupEpoch(0)));
        match payload.state {
            GroupState::PreparingRebalance => state_before != payload.state,
            GroupState::Assigning | GroupState::Reconciling => payload.epoch > epoch_before,
            _ => false,
        }
    }
}

/// Whether `event` is of the kind that `counted` counts.
fn is_counted(
    cluster: &Cluster,
    counted: &TriggerCounter,
    (node, event): (NodeId, &Event),
    begins_rebalance: bool,
) -> bool {
    let is_of = |topic: &str, partition: i32, id: TopicPartition| cluster.partition_id(topic, partition) == Some(id);
    match (counted, event) {
        (TriggerCounter::Elections(topic, partition), Event::BecameLeader(event)) => {
            is_of(topic, *partition, event.partition)
        }
        (TriggerCounter::IsrChanges(topic, partition), Event::IsrChanged(event)) => {
            is_of(topic, *partition, event.partition)
        }
        (TriggerCounter::Segments(topic, partition), Event::SegmentBegun(event)) => {
            event.role == ReplicaRole::Leader && is_of(topic, *partition, event.partition)
        }
        (TriggerCounter::Truncations(topic, partition), Event::Truncated(event)) => {
            is_of(topic, *partition, event.partition)
        }
        (TriggerCounter::Cleanings(topic, partition), Event::SegmentCleaned(event)) => {
            is_of(topic, *partition, event.partition)
        }
        (TriggerCounter::Rebalances(group), Event::GroupChanged(event)) => {
            begins_rebalance && *event.group.0 == **group
        }
        (TriggerCounter::Controllers, Event::QuorumRoleChanged(event)) => event.role == trace::QuorumRole::Leader,
        (TriggerCounter::Votes, Event::VoteGranted(event)) => event.candidate != node,
        (TriggerCounter::Transactions(phase), Event::TransactionChanged(event)) => event.entry.phase == *phase,
        (TriggerCounter::Markers(topic, partition), Event::Appended(event)) => {
            event.role == ReplicaRole::Leader && event.batch.is_control() && is_of(topic, *partition, event.partition)
        }
        _ => false,
    }
}
