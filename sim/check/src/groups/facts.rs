//! What coordinators state of their groups, and consumers of themselves.

use core::time::Duration;

use broker_core::config::GroupProtocol;
use broker_core::trace::{
    Appended, CommitRefused, CoordinatorLoaded, CoordinatorLoading, CoordinatorUnloaded, GroupChanged,
    HeartbeatRefused, HeartbeatTaken, MemberChanged, MemberRemoved, OffsetCommitted, OffsetDeleted, OffsetExpired,
    OffsetsFetched, PartitionsAssigned, PartitionsLost, PartitionsRevoked, PositionReset, RemovalCause, ReplicaRole,
    ResetCause,
};
use broker_core::types::{GroupId, NodeId, TopicId, TopicPartition};

use super::contract::Contracts;
use super::{Group, Groups, commits, labels, members, ownership, positions, processing};
use crate::deadline::{Excuses, Who};
use crate::model::witness::OfGroup;
use crate::model::{Model, Scene};
use crate::units::show_duration;
use crate::verdict::Check;
use crate::words;

/// A heartbeat may have been on its way when something disturbed it.
const LATE: Duration = Duration::from_secs(2);

/// Facts that coordinators state.
impl Groups {
    /// A batch was appended to the offsets topic.
    pub fn appended(&mut self, fact: &Appended) {
        if fact.role == ReplicaRole::Leader {
            self.coordinators.written(fact);
        }
    }

    /// A node learnt that a topic was deleted.
    pub fn topic_deleted(&mut self, scene: &Scene<'_>, topic: TopicId) {
        self.deleted.insert((scene.node, scene.nodes.life(scene.node), topic));
    }

    /// A coordinator began to load.
    pub fn coordinator_loading(&mut self, scene: &mut Scene<'_>, fact: &CoordinatorLoading) {
        self.coordinators
            .loading(scene, fact.partition.partition, fact.leader_epoch);
    }

    /// It has loaded.
    pub fn coordinator_loaded(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &CoordinatorLoaded) {
        self.coordinators.loaded(scene, model, fact);
        let (node, end) = (scene.name(), fact.end);
        let words = format!("{node} became the coordinator, with the group's log up to {end}");
        for group in &mut self.list {
            if group.log.0 == fact.partition.partition {
                group.note(scene, OfGroup::Loaded, &[], words.clone());
                if let Some(session) = self.coordinators.session(scene, &group.id) {
                    members::check_stable(scene, model, group, false);
                    group.members.enter(session);
                }
            }
        }
    }

    /// It does not coordinate the partition any more.
    pub fn coordinator_unloaded(&mut self, scene: &Scene<'_>, fact: &CoordinatorUnloaded) {
        self.coordinators.unloaded(scene, fact.partition.partition);
    }

    /// A group's state or epoch changed.
    pub fn group_changed(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &GroupChanged) {
        let healed = self.healed;
        let (group, session) = self.stated(scene, &fact.group);
        let (id, epoch, count) = (&fact.group, fact.epoch, fact.members);
        let state = words::group_state(fact.state);
        let words = format!("group {id} became {state} in epoch {epoch} with {count} members");
        group.note(scene, OfGroup::Became, &[], words);
        group.members.count_rebalance(epoch, healed);
        if let Some(session) = session {
            members::group_changed(scene, model, group, session, fact);
        }
    }

    /// A member changed.
    pub fn member_changed(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &MemberChanged) {
        let (group, session) = self.stated(scene, &fact.group);
        let words = given(scene, model, group, fact);
        group.note(scene, OfGroup::Gave, &fact.assigned, words);
        group.members.give(fact);
        if let Some(session) = session {
            members::member_changed(scene, model, group, session, fact);
        }
    }

    /// A member is none any more.
    pub fn member_removed(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &MemberRemoved) {
        let id = &fact.group;
        let place = self.place(id);

        if self
            .coordinators
            .session(scene, id)
            .is_some_and(|session| session.newest)
        {
            check_patience(scene, &self.contracts, &self.list[place], fact);
            self.list[place].check_session(scene, fact);
        }
        let (group, session) = self.stated(scene, id);
        let (coordinator, name) = (scene.name(), group.of_members.name(scene.nodes, &fact.member));
        let cause = words::removal(fact.cause);
        let words = format!("{coordinator} removed {name} from group {id}: {cause}");
        group.note(scene, OfGroup::Removed, &[], words);
        if session.is_some_and(|session| group.members.removed(scene.at.time, session, fact)) {
            let shape = "a static member was removed because it was late for a rebalance";
            scene.violation(Check::G6, shape, &group.notes, || {
                format!("{coordinator} removed {name} from group {id} while it waited for members to join")
            });
        }
        let node = group.of_members.node(&fact.member);
        if let Some(node) = node.filter(|node| scene.nodes.is_up(*node))
            && let Some(workers) = self.contracts.of(node)
        {
            let config = workers.consumer.clone();
            let interval = config.max_poll_interval_ms.saturating_mul(1_000_000);
            let place = self.place(id);
            let group = &mut self.list[place];
            group.busy.lost_place(node, interval, scene.at.time);
            let is_silent =
                fact.cause == RemovalCause::SessionTimeout && group.of_members.runs(scene.nodes, &fact.member);
            // A static member whose program does not poll gives everything up, and falls silent.
            let has_left =
                config.group_instance_id.is_some() && group.owners.now(scene.nodes).all(|(_, owner, _)| owner != node);
            if is_silent && !has_left && config.group_protocol == GroupProtocol::Classic {
                let session = Duration::from_millis(config.session_timeout_ms);
                if self
                    .held_up
                    .get(&node)
                    .is_none_or(|at| scene.at.time.since(*at) > session + LATE)
                {
                    check_silence(scene, model, group, node, session);
                }
            }
        }
    }

    /// A coordinator took a heartbeat.
    pub fn heartbeat_taken(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &HeartbeatTaken) {
        let of_group = self.contracts.of_group(&fact.group);
        let timeout = of_group.map(|workers| workers.consumer.max_poll_interval_ms).max();
        let (group, session) = self.stated(scene, &fact.group);
        if let Some(session) = session {
            members::requests::check_heartbeat(scene, group, session, fact);
            // A removal that cannot be written has its whole time once more.
            let could_write = |timeout: &u64| {
                group.log(model).is_none_or(|log| {
                    log.effective_min_isr() == 1
                        || log.state.as_ref().is_some_and(|state| {
                            state.isr.len() >= log.effective_min_isr()
                                && scene.at.time.since(state.since.time).as_millis() > u128::from(*timeout)
                        })
                })
            };
            if let Some(timeout) = timeout.filter(could_write) {
                members::requests::check_release(scene, group, fact, Duration::from_millis(timeout));
            }
        }
    }

    /// A coordinator did not take a heartbeat.
    pub fn heartbeat_refused(&mut self, scene: &mut Scene<'_>, fact: &HeartbeatRefused) {
        let (group, session) = self.stated(scene, &fact.group);
        if let Some(session) = session {
            members::requests::check_fenced(scene, group, session, fact);
        }
    }

    /// A coordinator took a position.
    pub fn offset_committed(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &OffsetCommitted) {
        let (group, session) = self.stated(scene, &fact.group);
        members::requests::check_committer(scene, model, group, session, fact);
        let run = (scene.node, scene.nodes.life(scene.node));
        if self.deleted.contains(&(run.0, run.1, fact.partition.topic)) {
            commits::of_deleted(scene, model, &self.list[self.last], fact);
        }
        let group = &mut self.list[self.last];
        group.positions.taken(scene, session, fact);
        if session.is_some_and(|session| session.newest) {
            ownership::check_committed(scene, model, &self.list[self.last], fact);
        }
        let contract = self.contracts.of_group(&fact.group).next();
        let group = &mut self.list[self.last];
        processing::position_passed(scene, model, group, contract, fact.partition, fact.offset);
    }

    /// A coordinator did not take a commit.
    pub fn commit_refused(&mut self, scene: &mut Scene<'_>, fact: &CommitRefused) {
        let (group, session) = self.stated(scene, &fact.group);
        if let Some(session) = session {
            members::requests::check_refused(scene, group, session, fact);
        }
    }

    /// A coordinator answered with positions of a group.
    pub fn offsets_fetched(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &OffsetsFetched) {
        self.coordinators.check_answer(scene, &fact.group);
        let (group, session) = self.stated(scene, &fact.group);
        if let Some((log, leading)) = group
            .log(model)
            .and_then(|log| log.led_by(scene.node, scene.at.time, scene.nodes))
            && log.high_watermark < leading.start
        {
            let (name, shape) = (
                scene.name(),
                "a coordinator answered before what it had loaded was committed",
            );
            scene.violation(Check::LostCommittedOffset, shape, &group.notes, || {
                format!(
                    "{name} has loaded the log of group {} up to {}, and its high watermark is {}",
                    group.id, leading.start, log.high_watermark
                )
            });
        }
        let answers = commits::check_answered(scene, model, group, session, &fact.partitions);
        self.answered.add(fact.client, &answers);
    }

    /// A position was too old and is gone.
    pub fn offset_expired(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &OffsetExpired) {
        let (id, partition) = (&fact.group, fact.partition);
        let retention = self.coordinators.retention;
        let (group, session) = self.stated(scene, id);
        commits::expired(scene, model, group, session, partition, retention);
        let (label, kept) = (model.label(partition), show_duration(retention));
        let words = format!("the position of group {id} in {label} expired, unused for {kept}");
        group.note(scene, OfGroup::Expired, &[partition], words);
    }

    /// A position went with its topic.
    pub fn offset_deleted(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &OffsetDeleted) {
        let (id, partition) = (&fact.group, fact.partition);
        let (group, session) = self.stated(scene, id);
        commits::deleted(scene, model, group, session, partition);
        let words = format!(
            "the position of group {id} in {} went with its topic",
            model.label(partition)
        );
        group.note(scene, OfGroup::Expired, &[partition], words);
    }
}

/// Facts that consumers state of themselves.
impl Groups {
    /// A consumer owns more partitions.
    pub fn partitions_assigned(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &PartitionsAssigned) {
        let (id, epoch) = (&fact.group, fact.epoch);
        let place = self.place(id);
        self.of_node.insert(scene.node, place);
        let group = &mut self.list[place];
        group.of_members.is(&fact.member, scene.nodes, scene.node);
        let (node, labels) = (scene.name(), labels(model, &fact.partitions));
        let words = format!("{node} owned {labels} from now on, in epoch {epoch} of group {id}");
        group.note(scene, OfGroup::Owns, &fact.partitions, words);
        group.members.received(scene.at, epoch);
        ownership::assigned(scene, model, group, fact);
    }

    /// A consumer gave partitions up gracefully.
    pub fn partitions_revoked(&mut self, scene: &Scene<'_>, model: &Model, fact: &PartitionsRevoked) {
        self.released(
            scene,
            model,
            &fact.group,
            &fact.partitions,
            (OfGroup::Released, "gave up"),
        );
    }

    /// A consumer learnt that it has lost partitions.
    pub fn partitions_lost(&mut self, scene: &Scene<'_>, model: &Model, fact: &PartitionsLost) {
        let how = (OfGroup::Lost, "learnt that it had lost");
        self.released(scene, model, &fact.group, &fact.partitions, how);
    }

    fn released(
        &mut self,
        scene: &Scene<'_>,
        model: &Model,
        id: &GroupId,
        partitions: &[TopicPartition],
        (what, how): (OfGroup, &str),
    ) {
        let place = self.place(id);
        let group = &mut self.list[place];
        let words = format!("{} {how} {}", scene.name(), labels(model, partitions));
        group.note(scene, what, partitions, words);
        ownership::released(scene, group, partitions);
    }

    /// A consumer's machine moved its position.
    pub fn position_reset(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &PositionReset) {
        let (partition, to) = (fact.partition, fact.to);
        let answers = self.answered.take(scene.node, partition);
        let mut group = self.of_node.get(&scene.node).map(|place| &mut self.list[*place]);
        positions::check(scene, model, group.as_deref_mut(), fact, &answers);
        let Some(group) = group else { return };
        let (node, label) = (scene.name(), model.label(partition));
        let words = match fact.cause {
            ResetCause::NoPosition => format!("{node} began at {to} of {label}, since it knew of no position"),
            ResetCause::OutOfRange => {
                format!("{node} was reset to {to} of {label}: the leader's log does not reach its position")
            }
            ResetCause::Truncated => format!("{node} went back to {to} of {label}: the log was cut below it"),
            ResetCause::Seek => format!("{node} moved to {to} of {label}, as its program asked"),
            ResetCause::Committed => format!("{node} took up the group's position {to} of {label}"),
        };
        let what = match fact.cause {
            ResetCause::Seek | ResetCause::Committed | ResetCause::NoPosition => OfGroup::Moved,
            ResetCause::OutOfRange | ResetCause::Truncated => OfGroup::Reset,
        };
        group.note(scene, what, &[partition], words);
    }
}

/// What a coordinator gave a member, in words.
fn given(scene: &Scene<'_>, model: &Model, group: &Group, fact: &MemberChanged) -> String {
    let (coordinator, member) = (scene.name(), group.of_members.name(scene.nodes, &fact.member));
    let (epoch, assigned) = (fact.epoch, labels(model, &fact.assigned));
    let mut words = format!("{coordinator}, the coordinator, gave {member} {assigned} in epoch {epoch}");
    if !fact.revoking.is_empty() {
        words += &format!(", once it has given up {}", labels(model, &fact.revoking));
    }
    words
}

/// G6: a rebalance waits for members as long as the most patient of them wants (`max.poll.interval.ms`).
fn check_patience(scene: &mut Scene<'_>, contracts: &Contracts, group: &Group, fact: &MemberRemoved) {
    let patience = |member| {
        let workers = contracts.of(group.of_members.node(member)?)?;
        Some(Duration::from_millis(workers.consumer.max_poll_interval_ms))
    };
    let longest = group.members.ids().filter_map(patience).max();
    let Some((waited, longest)) = group.members.joins_for(scene.at.time).zip(longest) else {
        return;
    };
    if fact.cause != RemovalCause::RebalanceTimeout || waited + LATE >= longest {
        return;
    }
    let shape = "a member was removed as late although it had time left";
    scene.violation(Check::G6, shape, &group.notes, || {
        let name = group.of_members.name(scene.nodes, &fact.member);
        let (waited, longest) = (waited.as_secs(), longest.as_secs());
        format!(
            "group {} waited {waited} s for {name} to join, and {longest} s are allowed",
            group.id
        )
    });
}

/// G6: a classic member whose machine runs sends heartbeats, or waits for an answer of its coordinator.
fn check_silence(scene: &mut Scene<'_>, model: &Model, group: &Group, node: NodeId, session: Duration) {
    let log = group.log(model).filter(|log| log.state.is_some());
    let steady = log.map_or_else(
        || scene.undisturbed_for(Who::ServersAnd(node), Excuses::Impairment),
        |log| log.works_for(scene, node),
    );
    if steady.is_none_or(|steady| steady <= session + LATE) {
        return;
    }
    let coordinator = scene.name();
    let shape = "a member's session expired although nothing disturbed it";
    scene.violation(Check::G6, shape, &group.notes, || {
        let (name, id) = (scene.nodes.named(node), &group.id);
        format!("{coordinator} removed {name} from group {id} after its session timeout, though it runs and nothing keeps it from its coordinator")
    });
}
