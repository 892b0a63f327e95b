//! Progress while the trial runs, also while faults last: stalled-consumer, stalled-producer, L2, L3, L4, L5, L7 and G6.
//!
//! About once a second everything is listed that could get on and has not. Whatever is on the list for longer than the pauses and
//! timers that may explain it, while nothing changes for anybody, is stalled. A node that waits for one which is slow or gone
//! is not on the list: its timeouts see to that. Nor is one whose own links, disk or clock a fault is about.

use core::time::Duration;

use broker_core::config::{AutoOffsetReset, millis};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{GroupEpoch, MemberId, NodeId, Offset};

use crate::Checks;
use crate::deadline::{Deadline, Excuses, Obligations, Who, slack};
use crate::history::{At, SimTime};
use crate::model::reads::Stream;
use crate::model::witness::Notes;
use crate::model::{Partition, Scene};
use crate::verdict::Check;

#[derive(Default)]
pub(crate) struct Stalls(Obligations<Stall>);

/// What could get on, and where it stands. Partitions, replicas, sends and groups go by their places.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Stall {
    Leader(usize),
    PreferredLeader(usize),
    Follower(usize, NodeId, Offset),
    OutOfSync(usize, NodeId),
    Unflushed(usize, NodeId, (Offset, Duration)),
    Image(NodeId, Offset),
    Send(usize),
    Metadata(NodeId, SimTime),
    Reader(usize, NodeId, Option<Offset>),
    Uncommitted(usize, NodeId, Option<Offset>),
    Heartbeat(NodeId, SimTime),
    /// With the number of members: each that is gone may be waited for in turn.
    Rebalance(usize, GroupEpoch, Option<usize>),
    Silent(usize, MemberId, SimTime),
}

/// One look at everything.
struct Look<'a, 'b> {
    checks: &'a Checks,
    scene: &'a Scene<'b>,
    awaited: SortedSet<NodeId>,
    held_up: SortedSet<NodeId>,
    /// Each with the time that may explain it.
    list: Vec<(Stall, Duration)>,
}

impl Checks {
    /// Lists what does not get on, and reports what has not for too long.
    pub(crate) fn look_for_stalls(&mut self, at: At, awaited: &[NodeId], hindered: &[NodeId]) {
        let (mut stalls, now) = (core::mem::take(&mut self.stalls), at.time);
        let mut held_up = self.wire.held_up(now, &self.nodes, &self.model.config);
        for node in &held_up {
            self.model.groups.held_up.insert(*node, now);
        }
        held_up.extend(hindered.iter().copied());
        let oldest_sends: SortedMap<NodeId, usize> = self.model.sends.oldest_of_each().collect();
        let mut findings = core::mem::take(&mut self.findings);
        let scene = &mut Scene {
            at,
            node: NodeId::default(),
            nodes: &self.nodes,
            findings: &mut findings,
        };
        for (node, send) in &oldest_sends {
            self.check_deadline(scene, *node, *send);
        }
        let mut owed = Vec::new();
        if self.model.quorum.works(&self.nodes, hindered) {
            let mut look = Look {
                checks: self,
                scene,
                awaited: awaited.iter().copied().collect(),
                held_up,
                list: Vec::new(),
            };
            look.at_cluster();
            look.at_clients(&oldest_sends);
            look.at_groups();
            for (stall, budget) in look.list {
                let who = match stall {
                    Stall::Send(send) => {
                        Who::ServersAnd(self.model.sends.nodes[self.model.sends.sends[send].program as usize])
                    }
                    Stall::Metadata(node, _)
                    | Stall::Reader(_, node, _)
                    | Stall::Uncommitted(_, node, _)
                    | Stall::Heartbeat(node, _) => Who::ServersAnd(node),
                    Stall::Rebalance(..) | Stall::Silent(..) => Who::Everyone,
                    _ => Who::Servers,
                };
                owed.push((stall, Deadline::new(who, Excuses::OnlyChanges, now, budget)));
            }
        }
        stalls.0.renew(owed);
        for (stall, deadline) in stalls.0.overdue(scene) {
            self.report(scene, &stall, deadline.since);
        }
        self.stalls = stalls;
        self.findings = findings;
    }

    /// Whatever is wrong, a send ends when it has waited for metadata and for its delivery (KIP-91).
    fn check_deadline(&self, scene: &mut Scene<'_>, node: NodeId, send: usize) {
        let (Some(config), send) = (self.wire.libraries.producers.get(&node), &self.model.sends.sends[send]) else {
            return;
        };
        if scene.is_overdue(Deadline::timer(
            node,
            send.invoked.time,
            millis(config.max_block_ms) + millis(config.delivery_timeout_ms) + slack::PROGRESS,
        )) {
            let (record, sender) = (self.model.sends.record(send), self.nodes.named(node));
            scene.finds(Check::L5, "a producer does not expire a batch in time", || {
                format!("{record}, which {sender} sent at {}, has not ended", send.invoked.time)
            });
        }
    }

    fn report(&self, scene: &mut Scene<'_>, stall: &Stall, since: SimTime) {
        let (check, shape) = match stall {
            Stall::Leader(_) => (Check::L2, "a partition has no leader although one could lead"),
            Stall::PreferredLeader(_) => (Check::SettingNotKept, "auto.leader.rebalance.enable"),
            Stall::Follower(..) => (Check::L4, "a follower does not copy what its leader has"),
            Stall::OutOfSync(..) => (Check::L4, "a replica that has caught up stays out of the ISR"),
            Stall::Unflushed(..) => (Check::SettingNotKept, "flush.messages, flush.ms or segment.bytes"),
            Stall::Image(..) => (Check::L3, "a node does not follow the metadata log"),
            Stall::Send(_) => (
                Check::StalledProducer,
                "a send waits although its topic has all of its leaders",
            ),
            Stall::Metadata(..) => (Check::SettingNotKept, "metadata.max.age.ms"),
            Stall::Reader(..) => (
                Check::StalledConsumer,
                "a consumer makes no progress although its leader is healthy",
            ),
            Stall::Uncommitted(..) => (Check::SettingNotKept, "auto.commit.interval.ms"),
            Stall::Heartbeat(..) => (Check::SettingNotKept, "heartbeat.interval.ms"),
            Stall::Rebalance(..) => (Check::L7, "a rebalance does not end although no program holds it up"),
            Stall::Silent(..) => (Check::G6, "a member that is silent stays in its group"),
        };
        let (partitions, groups, none) = (&self.model.partitions, self.model.groups.list(), Notes::default());
        let (who, notes) = match stall {
            Stall::Leader(place) | Stall::PreferredLeader(place) => {
                (partitions[*place].label.clone(), &partitions[*place].notes)
            }
            Stall::Follower(place, node, _)
            | Stall::OutOfSync(place, node)
            | Stall::Unflushed(place, node, _)
            | Stall::Reader(place, node, _)
            | Stall::Uncommitted(place, node, _) => (
                format!("{} in {}", self.nodes.named(*node), partitions[*place].label),
                &partitions[*place].notes,
            ),
            Stall::Image(node, _) | Stall::Metadata(node, _) | Stall::Heartbeat(node, _) => {
                (self.nodes.named(*node).to_string(), &none)
            }
            Stall::Send(place) => {
                let send = &self.model.sends.sends[*place];
                (
                    format!(
                        "{} of {}",
                        self.model.sends.record(send),
                        self.model.sends.sender(send, &self.nodes)
                    ),
                    &none,
                )
            }
            Stall::Rebalance(place, ..) | Stall::Silent(place, ..) => {
                (format!("group {}", groups[*place].id), &groups[*place].notes)
            }
        };
        scene.violation(check, shape, notes, || {
            format!("{who} has waited since {since}, and no fault or timer explains it")
        });
    }
}

impl Look<'_, '_> {
    fn is_free(&self, node: NodeId) -> bool {
        self.checks.nodes.is_awake(node) && !self.held_up.contains(&node)
    }

    /// Whether a broker takes part with all rights, and waits for nobody.
    fn serves(&self, node: NodeId) -> bool {
        let Checks { model, nodes, wire, .. } = self.checks;
        let registered = model.brokers.get(&node);
        self.is_free(node)
            && registered.is_some_and(|of| {
                !of.fenced && of.since > nodes.started_at(node) && !wire.heartbeats.is_leaving(of.epoch)
            })
    }

    /// Whether a partition can take and give records.
    fn works(&self, partition: &Partition) -> bool {
        let serves =
            |slot: usize| partition.is_live(slot, self.scene.nodes) && self.serves(partition.replicas[slot].node);
        partition.deleted.is_none()
            && partition.is_led_for(self.scene).is_some()
            && partition
                .state
                .as_ref()
                .is_some_and(|state| state.isr.iter().all(serves))
    }

    fn at_cluster(&mut self) {
        let Checks { model, wire, .. } = self.checks;
        for (node, voter) in &model.quorum.nodes {
            if self.is_free(*node) && !wire.applied.is_current(self.scene, *node) {
                self.list
                    .push((Stall::Image(*node, voter.mirror.end()), model.quorum.check_quorum * 2));
            }
        }
        let partitions = model.partitions.active();
        for (place, partition) in partitions.filter(|(_, partition)| partition.deleted.is_none()) {
            self.at_leader(place, partition);
            self.at_replicas(place, partition);
        }
    }

    fn at_leader(&mut self, place: usize, partition: &Partition) {
        let (Some(state), config) = (&partition.state, &self.checks.model.config) else {
            return;
        };
        let could_lead = |slot: usize| {
            let node = partition.replicas[slot].node;
            self.serves(node) && self.checks.wire.applied.is_current(self.scene, node)
        };
        let is_missing = match state.leader {
            None if partition.promise.unclean_election => state.replicas.iter().any(could_lead),
            None => state.isr.iter().any(could_lead),
            Some(slot) => {
                (partition.replicas[slot].leading.is_none() || partition.replicas[slot].epoch != state.leader_epoch)
                    && could_lead(slot)
            }
        };
        let preferred = state
            .preferred
            .filter(|slot| config.auto_leader_rebalance_enable && state.leader != Some(*slot));
        if is_missing {
            self.list.push((Stall::Leader(place), Duration::ZERO));
        } else if preferred.is_some_and(|slot| state.isr.contains(slot) && could_lead(slot)) {
            let period = millis(config.leader_imbalance_check_interval_seconds.saturating_mul(2000));
            self.list.push((Stall::PreferredLeader(place), period));
        }
    }

    fn at_replicas(&mut self, place: usize, partition: &Partition) {
        let (Some(state), config) = (&partition.state, &self.checks.model.config) else {
            return;
        };
        let Some(leader) = state.leader.map(|slot| &partition.replicas[slot]) else {
            return;
        };
        let pauses = (millis(config.replica_fetch_backoff_ms) + millis(config.replica_fetch_wait_max_ms)) * 2;
        for slot in state.replicas.iter() {
            let (node, log) = (partition.replicas[slot].node, &partition.replicas[slot].mirror);
            let flush = partition.flush_due_within(slot);
            if let Some(within) = flush.filter(|_| partition.is_live(slot, self.scene.nodes) && self.is_free(node)) {
                self.list
                    .push((Stall::Unflushed(place, node, (log.flushed, within)), within));
            }
            let stall = match log.end() == leader.mirror.end() {
                false => Stall::Follower(place, node, log.end()),
                // The controller takes no ISR with a member that is gone or leaving.
                true if !state.isr.contains(slot) && self.works(partition) => Stall::OutOfSync(place, node),
                true => continue,
            };
            let knows = |node: NodeId| self.serves(node) && self.checks.wire.applied.is_current(self.scene, node);
            if knows(node) && knows(leader.node) {
                self.list.push((stall, pauses));
            }
        }
    }

    fn at_clients(&mut self, oldest_sends: &SortedMap<NodeId, usize>) {
        let Checks { model, nodes, wire, .. } = self.checks;
        let (sends, reads) = (&model.sends, &model.reads);
        let libraries = &wire.libraries;
        // Any broker may be asked for metadata.
        let is_behind = |node: &NodeId| nodes.is_awake(*node) && !wire.applied.is_current(self.scene, *node);
        if model.brokers.keys().any(is_behind) || !model.brokers.keys().any(|node| self.serves(*node)) {
            return;
        }
        for (node, place) in oldest_sends {
            let (Some(config), Some(timing)) = (libraries.producers.get(node), libraries.timing(*node)) else {
                continue;
            };
            let send = &sends.sends[*place];
            if self.scene.at.time.since(send.invoked.time) < millis(config.linger_ms) + slack::TICK {
                continue;
            }
            let mut partitions = model
                .partitions_of(&sends.topic(send).0)
                .filter(|of| of.deleted.is_none())
                .peekable();
            // Each split of a batch that is too large takes its pauses.
            let can_end = partitions.peek().is_some() && partitions.all(|of| self.works(of) && !of.has_refused_large);
            // A producer keeps asking the broker that it is connected to, which has no ids until it is registered.
            let can_get_id = libraries.refused_id.get(node).is_none_or(|broker| self.serves(*broker));
            if can_end && can_get_id && self.is_free(*node) {
                self.list.push((Stall::Send(*place), timing.most_pauses));
            }
        }
        for (node, at) in &libraries.refreshed {
            let timing = libraries
                .timing(*node)
                .filter(|timing| self.scene.at.time.since(*at) > timing.metadata_max_age);
            let needs_it = self.awaited.contains(node) || oldest_sends.contains_key(node);
            if let Some(timing) = timing.filter(|_| needs_it && self.is_free(*node)) {
                self.list.push((Stall::Metadata(*node, *at), timing.most_pauses));
            }
        }
        for stream in reads.streams() {
            if self.awaited.contains(&stream.node)
                && stream.life == nodes.life(stream.node)
                && self.is_free(stream.node)
            {
                self.at_reader(stream);
            }
        }
    }

    fn at_reader(&mut self, stream: &Stream) {
        let Checks {
            model,
            nodes,
            wire,
            readers,
            ..
        } = self.checks;
        let groups = &model.groups;
        let (node, place, partition) = (stream.node, stream.partition, &model.partitions[stream.partition]);
        let (Some(consumer), Some(timing)) = (wire.libraries.consumers.get(&node), wire.libraries.timing(node)) else {
            return;
        };
        let (config, next) = (&consumer.config, stream.next());
        if let Some(group) = groups.of_member(node) {
            if !group.owns(nodes, node, partition.id) || !group.log(model).is_some_and(|log| self.works(log)) {
                return;
            }
            if let Some(due) = consumer.heartbeat_due.filter(|due| *due < self.scene.at.time) {
                self.list.push((Stall::Heartbeat(node, due), Duration::ZERO));
            }
        } else if !readers.iter().any(|reader| nodes.is_of(node, &reader.name)) {
            // Other programs may have turned to other partitions.
            return;
        }
        // Who is no member can commit only into a group without any.
        let by_hand = || {
            groups
                .list()
                .iter()
                .find(|group| config.group_id.as_deref() == Some(&group.id.0) && group.has_never_had_members())
        };
        let group = groups
            .of_member(node)
            .or_else(by_hand)
            .filter(|group| group.rebalance().is_none() && group.log(model).is_some_and(|log| self.works(log)));
        if let Some(committed) = group.map(|group| group.position(partition.id))
            && config.enable_auto_commit
            && committed < next
            && partition.deleted.is_none()
            && !stream.is_seeking()
        {
            self.list.push((
                Stall::Uncommitted(place, node, committed),
                millis(config.auto_commit_interval_ms) + timing.most_pauses,
            ));
        }
        let wants_more =
            !stream.is_paused && (stream.is_seeking() || next.is_none_or(|next| !partition.is_drained(next)));
        if wants_more && config.auto_offset_reset != AutoOffsetReset::None && self.works(partition) {
            self.list.push((Stall::Reader(place, node, next), timing.most_pauses));
        }
    }

    fn at_groups(&mut self) {
        let Checks { model, nodes, wire, .. } = self.checks;
        let groups = &model.groups;
        for (place, group) in groups.list().iter().enumerate() {
            if !group.log(model).is_some_and(|log| self.works(log)) {
                continue;
            }
            for (member, heard, session) in group.silent(self.scene.at.time) {
                self.list.push((Stall::Silent(place, member.clone(), heard), session));
            }
            let Some(epoch) = group.rebalance() else { continue };
            let is_member =
                |node: &NodeId| wire.libraries.consumers[node].config.group_id.as_deref() == Some(&group.id.0);
            let members = || {
                wire.libraries
                    .consumers
                    .keys()
                    .copied()
                    .filter(is_member)
                    .filter(|node| nodes.is_awake(*node))
            };
            if members().all(|node| self.awaited.contains(&node) && self.is_free(node)) {
                let pauses = members()
                    .filter_map(|node| wire.libraries.timing(node))
                    .map(|timing| timing.most_pauses)
                    .max();
                // The first rebalance waits again for each that comes.
                let delay =
                    millis(model.config.group_initial_rebalance_delay_ms).saturating_mul(members().count() as u32 + 1);
                self.list.push((
                    Stall::Rebalance(place, epoch, group.member_count()),
                    group.longest_session() + delay + pauses.unwrap_or_default(),
                ));
            }
        }
    }
}
