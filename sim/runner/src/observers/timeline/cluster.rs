//! The state of the cluster over time: outages, leaders, roles and groups.

use broker_core::sorted::SortedMap;
use broker_core::trace::Event;
use broker_core::types::{GroupId, LeaderEpoch, MemberId, NodeId, TopicPartition};
use reports::html::timeline::{
    Fencing, GroupState, Kind, Member, Outage, PartitionState, QuorumRole, ReplicaRole, Timeline,
};
use sim_events::describe::Names;
use sim_events::history::{Environment, What};

use super::focus::seconds;
use super::item::{Body, Item};
use super::names::Directory;
use super::select::Class;

/// A group with more members than this has at most [`SAMPLES`] states, because each state lists all of them.
const SMALL_GROUP: usize = 16;
const SAMPLES: f64 = 200.0;

/// Adds the changes among `items` to a timeline that lasts until `end`.
pub(super) fn add(timeline: &mut Timeline, items: &[Item], names: &Directory, end: f64) {
    let mut cluster = Cluster {
        timeline,
        names,
        end,
        outages: SortedMap::new(),
        groups: SortedMap::new(),
    };
    for item in items.iter().filter(|item| Class::of(item.kind) == Class::Change) {
        let Some(node) = names.node_index(item.node) else {
            continue;
        };
        match &item.body {
            Body::Entry(What::Environment(what)) => cluster.environment(item, node, what),
            Body::Event(event) if item.kind == Kind::Group => cluster.group(seconds(item.at), node, event),
            Body::Event(event) => drop(cluster.event(seconds(item.at), node, event)),
            _ => {}
        }
    }
    timeline.groups.sort_by(|one, other| one.time.total_cmp(&other.time));
}

struct Cluster<'a> {
    timeline: &'a mut Timeline,
    names: &'a Directory,
    end: f64,
    /// The index of each node's current outage.
    outages: SortedMap<usize, usize>,
    groups: SortedMap<GroupId, Group>,
}

#[derive(Default)]
struct Group {
    state: &'static str,
    epoch: i32,
    members: SortedMap<MemberId, Vec<usize>>,
    /// The index of the group's newest state in the timeline, and when that entry was added.
    newest: Option<(usize, f64)>,
}

impl Cluster<'_> {
    fn environment(&mut self, item: &Item, node: usize, what: &Environment) {
        let state = match what {
            Environment::Started | Environment::Resumed | Environment::ScaledAway { .. } => None,
            Environment::Paused => Some("paused"),
            Environment::Killed
            | Environment::PowerLost { .. }
            | Environment::DiskReplaced { .. }
            | Environment::DamageFound
            | Environment::Halted
            | Environment::DiskFailed { .. }
            | Environment::DiskFull { .. }
            | Environment::Panicked { .. } => Some("down"),
            _ => return,
        };
        let (outages, time) = (&mut self.timeline.outages, seconds(item.at));
        if let Some(current) = self.outages.remove(&node) {
            outages[current].to = time;
        }
        if let Some(state) = state {
            self.outages.insert(node, outages.len());
            outages.push(Outage {
                node,
                from: time,
                to: self.end,
                state: state.to_owned(),
                cause: item.sentence(self.names),
            });
        }
    }

    /// Applies an event. Returns `None` if it names a node or a partition that does not exist.
    fn event(&mut self, time: f64, node: usize, event: &Event) -> Option<()> {
        let (names, timeline) = (self.names, &mut *self.timeline);
        let index = |node: NodeId| names.node_index(node);
        let indices = |nodes: &[NodeId]| nodes.iter().copied().filter_map(index).collect();
        let role = |role: &str, partition: TopicPartition, epoch: LeaderEpoch| {
            Some(ReplicaRole {
                time,
                node,
                partition: names.partition_index(partition)?,
                role: role.to_owned(),
                epoch: epoch.0,
            })
        };
        match event {
            Event::BecameLeader(event) => timeline
                .roles
                .push(role("leader", event.partition, event.leader_epoch)?),
            Event::BecameFollower(event) => timeline
                .roles
                .push(role("follower", event.partition, event.leader_epoch)?),
            Event::PartitionChanged(event) => timeline.leaders.push(PartitionState {
                time,
                partition: names.partition_index(event.partition)?,
                leader: event.leader.and_then(index),
                epoch: event.leader_epoch.0,
                replicas: indices(&event.replicas),
                isr: indices(&event.isr),
                elr: indices(&event.elr),
            }),
            Event::QuorumRoleChanged(event) => timeline.quorum.push(QuorumRole {
                time,
                node,
                role: format!("{:?}", event.role),
                epoch: event.epoch.0,
                leader: event.leader.and_then(index),
            }),
            Event::BrokerChanged(event) => timeline.fencing.push(Fencing {
                time,
                node: index(event.broker)?,
                is_fenced: event.fenced,
            }),
            _ => {}
        }
        Some(())
    }

    fn group(&mut self, time: f64, coordinator: usize, event: &Event) {
        let names = self.names;
        let id = match event {
            Event::GroupChanged(payload) => &payload.group,
            Event::MemberChanged(payload) => &payload.group,
            Event::MemberRemoved(payload) => &payload.group,
            Event::ShareMemberChanged(payload) => &payload.group,
            Event::ShareMemberRemoved(payload) => &payload.group,
            _ => return,
        };
        let group = self.groups.entry(id.clone()).or_default();
        match event {
            Event::GroupChanged(payload) => {
                (group.state, group.epoch) = (payload.state.name(), payload.epoch.0);
                group.members.retain(|_, _| payload.members > 0);
            }
            Event::MemberChanged(payload) => {
                let partitions = payload.assigned.iter().filter_map(|one| names.partition_index(*one));
                group.members.insert(payload.member.clone(), partitions.collect());
            }
            Event::MemberRemoved(payload) => drop(group.members.remove(&payload.member)),
            Event::ShareMemberChanged(payload) => {
                let partitions = payload
                    .assigned
                    .iter()
                    .filter_map(|partition| names.partition_index(*partition));
                group.members.insert(payload.member.clone(), partitions.collect());
                group.state = "Stable";
                group.epoch = payload.epoch.0;
            }
            Event::ShareMemberRemoved(payload) => {
                group.members.remove(&payload.member);
                if group.members.is_empty() {
                    group.state = "Empty";
                }
            }
            _ => {}
        }
        let members = group.members.iter().map(|(member, partitions)| Member {
            name: (names.member(member)).map_or_else(|| member.0.to_string(), |node| names.node(node)),
            partitions: partitions.clone(),
        });
        let mut members: Vec<Member> = members.collect();
        members.sort_by(|one, other| one.name.cmp(&other.name));
        let resolution = if members.len() > SMALL_GROUP {
            self.end / SAMPLES
        } else {
            0.0
        };
        let state = GroupState {
            time,
            group: id.to_string(),
            coordinator,
            state: group.state.to_owned(),
            epoch: group.epoch,
            members,
        };
        let states = &mut self.timeline.groups;
        match group.newest {
            Some((newest, since)) if time - since <= resolution => states[newest] = state,
            _ => {
                group.newest = Some((states.len(), time));
                states.push(state);
            }
        }
    }
}
