//! Groups and members as their coordinators state them: G2 and G4. What they accept from members is judged in [`requests`].
//!
//! After a failover the new coordinator states only what changes. What an older one stated of a member is kept, but is
//! not certain: it may never have been committed. A violation is found only where both sides are certain.

pub(super) mod requests;

use core::time::Duration;

use broker_core::config::MigrationPolicy;
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::{GroupChanged, GroupState, MemberChanged, MemberRemoved, RemovalCause};
use broker_core::types::{GroupEpoch, GroupInstanceId, MemberId, NodeId, TopicId, TopicPartition};

use super::Group;
use super::assignments::Share;
use super::coordinator::Session;
use crate::deadline::{Excuses, Who};
use crate::history::Effect;
use crate::history::{At, SimTime};
use crate::model::witness::Evidence;
use crate::model::{Model, Scene};
use crate::verdict::{Check, Ruling};

/// A group's members.
#[derive(Default)]
pub(super) struct Members {
    /// The newest session that stated anything.
    session: u32,
    /// Its node.
    coordinator: NodeId,
    /// When it stated the present epoch first.
    epoch_since: SimTime,
    /// The group's state, if that session has stated it.
    state: Option<(GroupState, GroupEpoch, u32)>,
    /// When the group came into it.
    since: SimTime,
    /// The state that was stated last, by whomever.
    last: Option<GroupState>,
    members: SortedMap<MemberId, Member>,
    /// What any coordinator ever gave each member in each epoch.
    given: SortedMap<(MemberId, GroupEpoch), SortedSet<TopicPartition>>,
    /// The group has called its members to join: it speaks the classic protocol.
    is_classic: bool,
    /// A member was removed, and no state stated since: the group may have gone back to the classic protocol.
    may_be_downgraded: bool,
    /// The epoch in which a coordinator last downgraded it to the classic protocol. The downgrade is known to be committed
    /// only once a member has received a later generation.
    downgraded_in: Option<GroupEpoch>,
    /// Since when it has had no members, as its coordinators say.
    empty_since: Option<At>,
    /// The largest epoch that a member has received.
    received: GroupEpoch,
    /// When it was.
    received_at: At,
    /// Became stable then; judged when everything of that step is known.
    stable: Option<At>,
    /// A member of the stable group was removed then, and no rebalance has begun.
    orphaned: Option<SimTime>,
    /// Who shared which topics when it last was stable.
    shared: (SortedSet<MemberId>, SortedSet<TopicId>),
    /// When it first was stable with its present members and with so many partitions, and in which epoch.
    rested: Option<(SimTime, GroupEpoch, usize)>,
    /// The epoch that was stated last.
    pub epoch: Option<GroupEpoch>,
    /// How often the group got another epoch.
    pub rebalances: u64,
    /// And how often since everything was healed.
    pub rebalances_since_heal: u64,
}

struct Member {
    /// The session that stated it.
    session: u32,
    epoch: GroupEpoch,
    /// The one that it had before, unless only an earlier coordinator has said that.
    previous: Option<GroupEpoch>,
    instance: Option<GroupInstanceId>,
    assigned: Vec<TopicPartition>,
    revoking: Vec<TopicPartition>,
    /// When the coordinator decided that.
    changed: SimTime,
    /// Since when it has had anything to give up, if this coordinator was the first to ask for it.
    revokes_since: Option<SimTime>,
    /// How many heartbeats it has taken since the member's time to give up `revoking` was over.
    overdue: u32,
    removed: Option<RemovalCause>,
}

impl Member {
    fn holds(&self, partition: TopicPartition) -> bool {
        self.assigned.contains(&partition) || self.revoking.contains(&partition)
    }
}

impl Members {
    /// Why the member is none any more, if a coordinator removed it.
    pub fn removal(&self, member: &MemberId) -> Option<RemovalCause> {
        self.members.get(member)?.removed
    }

    /// Whether the newest coordinator said before that time that this is a member, and has said nothing of it since.
    pub fn is_unchanged(&self, member: &MemberId, since: SimTime) -> bool {
        self.certain().any(|(id, known)| id == member && known.changed < since)
    }

    /// Whether the newest coordinator has said that the member has nothing to give up.
    pub fn has_released(&self, member: &MemberId) -> bool {
        self.certain()
            .any(|(id, known)| id == member && known.revoking.is_empty())
    }

    /// Since when the newest coordinator has waited for the member to give partitions up.
    pub fn revokes_since(&self, member: &MemberId) -> Option<SimTime> {
        self.certain().find(|(id, _)| *id == member)?.1.revokes_since
    }

    /// Whether the group is stable, as far as its newest coordinator has said.
    pub fn may_be_stable(&self) -> bool {
        self.state
            .is_none_or(|(state, ..)| matches!(state, GroupState::Stable | GroupState::Empty | GroupState::Dead))
    }

    /// How many members the group has, if its newest coordinator has said so.
    pub fn count(&self) -> Option<usize> {
        self.state.map(|(_, _, count)| count as usize)
    }

    /// The generation of a classic group, if this node is its coordinator and has had that since before this time.
    pub fn generation_since(&self, node: NodeId, since: SimTime) -> Option<GroupEpoch> {
        let (_, generation, _) = self.state?;
        (self.is_classic && self.coordinator == node && self.epoch_since < since).then_some(generation)
    }

    /// The state that was stated last.
    pub fn state(&self) -> Option<GroupState> {
        self.last
    }

    /// For how long the newest coordinator has waited for members to join, if it does.
    pub fn joins_for(&self, now: SimTime) -> Option<Duration> {
        let (state, ..) = self.state?;
        (state == GroupState::PreparingRebalance).then(|| Duration::from_nanos(now.0 - self.since.0))
    }

    /// The members of which the newest coordinator has said that they are.
    pub fn ids(&self) -> impl Iterator<Item = &MemberId> {
        self.certain().map(|(id, _)| id)
    }

    /// From when on a group without members counts how long it keeps its positions. One of the consumer protocol counts
    /// from each commit.
    pub fn unused_since(&self) -> Option<At> {
        self.empty_since.filter(|_| self.is_classic)
    }

    /// A member received this epoch, so it is committed.
    pub fn received(&mut self, at: At, epoch: GroupEpoch) {
        if epoch >= self.received {
            (self.received, self.received_at) = (epoch, at);
        }
    }

    /// A coordinator, if only one that was deposed since, gave a member these in this epoch.
    pub fn give(&mut self, stated: &MemberChanged) {
        let given = self.given.entry((stated.member.clone(), stated.epoch)).or_default();
        given.extend(stated.assigned.iter().copied());
    }

    /// Whether any coordinator gave the member this partition in this epoch. The classic protocol gives names: a member may
    /// still have the partition of a topic that was deleted, or have that of the next one already.
    pub fn was_given(&self, model: &Model, member: &MemberId, epoch: GroupEpoch, partition: TopicPartition) -> bool {
        let given = self.given.get(&(member.clone(), epoch));
        let mut given = given.into_iter().flatten();
        if !self.is_classic {
            return given.any(|given| *given == partition);
        }
        let Some(owned) = model.find(partition) else {
            return false;
        };

        given.any(|given| *given == partition) || model.was_ever_deleted(owned)
    }

    /// A coordinator stated this epoch.
    pub fn count_rebalance(&mut self, epoch: GroupEpoch, healed: bool) {
        if self.epoch.replace(epoch) != Some(epoch) {
            self.rebalances += 1;
            self.rebalances_since_heal += u64::from(healed);
        }
    }

    /// A coordinator removed a member. Whether that was too early: a rebalance ends without a static member that is late, and
    /// that stays one until its session ends (KIP-345).
    pub fn removed(&mut self, now: SimTime, session: Session, fact: &MemberRemoved) -> bool {
        if !self.enter(session) {
            return false;
        }
        self.rested = None;
        self.may_be_downgraded = !self.is_classic;
        if matches!(self.state, Some((GroupState::Stable, ..))) && fact.cause != RemovalCause::Replaced {
            self.orphaned.get_or_insert(now);
        }
        let is_joining = matches!(self.state, Some((GroupState::PreparingRebalance, ..)));
        let Some(member) = self.members.get_mut(&fact.member) else {
            return false;
        };
        member.session = session.number;
        member.removed = Some(fact.cause);
        is_joining && fact.cause == RemovalCause::RebalanceTimeout && member.instance.is_some()
    }

    /// Takes the words of this session for facts; false if they are of one that was replaced.
    pub fn enter(&mut self, session: Session) -> bool {
        if !session.newest || session.number < self.session {
            return false;
        }
        if session.number > self.session {
            self.session = session.number;
            self.coordinator = session.node;
            self.state = None;
            self.stable = None;
            self.rested = None;
        }
        true
    }

    /// The members of which the newest session has said that they are.
    fn certain(&self) -> impl Iterator<Item = (&MemberId, &Member)> {
        let is_certain = |member: &Member| member.session == self.session && member.removed.is_none();
        self.members.iter().filter(move |(_, member)| is_certain(member))
    }
}

/// A group's state or epoch changed. G2.
pub(super) fn group_changed(
    scene: &mut Scene<'_>,
    model: &Model,
    group: &mut Group,
    session: Session,
    fact: &GroupChanged,
) {
    let (state, epoch, count) = (fact.state, fact.epoch, fact.members);
    check_stable(scene, model, group, false);
    let members = &mut group.members;
    if !members.enter(session) {
        return;
    }
    if matches!(state, GroupState::Assigning | GroupState::Reconciling) {
        group.assignments.pending(epoch);
    }
    if count == 0 && matches!(state, GroupState::CompletingRebalance | GroupState::Stable) {
        scene.violation(Check::G2, "a group without members is not empty", &group.notes, || {
            format!("group {} is {state:?} in epoch {epoch}", group.id)
        });
    }
    if let Some(before) = members.state.filter(|before| !follows_by_rule(*before, fact)) {
        scene.violation(Check::G2, "a group's epoch did not change as the protocol requires", &group.notes, || { let (was, earlier, had) = before;
format!("group {} was {was:?} in epoch {earlier} with {had} members, and is {state:?} in epoch {epoch} with {count}", group.id) });
    }
    if !members.is_classic || members.state.is_none_or(|(_, before, _)| before != epoch) {
        members.epoch_since = scene.at.time;
    }
    let is_downgraded = state == GroupState::PreparingRebalance && !members.is_classic && members.count() > Some(0);
    let starts_over = matches!(members.last, None | Some(GroupState::Empty | GroupState::Dead));
    if state == GroupState::PreparingRebalance && !members.is_classic && !starts_over {
        members.downgraded_in = Some(epoch);
    }
    if is_downgraded
        && matches!(
            model.config.group_consumer_migration_policy,
            MigrationPolicy::Upgrade | MigrationPolicy::Disabled
        )
    {
        scene.setting_not_kept("group.consumer.migration.policy", || {
            format!(
                "group {} went back to the classic protocol with members in it",
                group.id
            )
        });
    }
    let before = members.state.map(|(_, epoch, _)| epoch);
    let floor = before.unwrap_or(GroupEpoch::NONE).max(members.received);
    match state {
        GroupState::PreparingRebalance | GroupState::CompletingRebalance => members.is_classic = true,
        // A group that changed its protocol with members in it states that it does so.
        GroupState::Assigning | GroupState::Reconciling => members.is_classic = false,
        // Classic members join first.
        GroupState::Stable if matches!(members.last, Some(GroupState::Empty | GroupState::Dead)) => {
            members.is_classic = false
        }
        GroupState::Empty | GroupState::Stable | GroupState::Dead => {}
    }
    members.empty_since = match state {
        GroupState::Empty => members.empty_since.or(Some(scene.at)),
        _ => None,
    };
    if members.state.is_none_or(|(before, ..)| before != state) {
        members.since = scene.at.time;
    }
    if matches!(state, GroupState::Empty | GroupState::Dead) {
        members.downgraded_in = None;
    }
    members.last = Some(state);
    members.orphaned = None;
    members.may_be_downgraded = false;
    members.state = Some((state, epoch, count));
    members.stable = (state == GroupState::Stable).then_some(scene.at);
    if matches!(state, GroupState::Dead) {
        members.received = GroupEpoch::NONE;
        return;
    }
    if epoch < floor && !starts_over {
        let (id, node) = (&group.id, scene.name());
        // What a coordinator has stated itself it cannot have lost.
        let ruling = match before.is_some_and(|before| epoch < before) {
            true => Ruling::Violation,
            false => group.log.forgotten(model, group.members.received_at, scene.at),
        };
        scene.rule(Check::G2, ruling, "a group's epoch decreased", &group.notes, || {
            format!("{node} put group {id} at epoch {epoch} after {floor}")
        });
    }
    if state == GroupState::Empty {
        // Its next member may speak the other protocol, and begin a new group.
        group.members.received = GroupEpoch::NONE;
    } else if epoch < floor {
        group.members.received = epoch;
    }
}

/// Each join phase ends in the next generation, which the assignment keeps. In the consumer protocol each member that comes or
/// goes raises the epoch (KIP-848).
fn follows_by_rule((state, epoch, members): (GroupState, GroupEpoch, u32), next: &GroupChanged) -> bool {
    use GroupState as S;
    match (state, next.state) {
        (S::PreparingRebalance, S::CompletingRebalance) => next.epoch.0 == epoch.0 + 1,
        (S::CompletingRebalance, S::Stable | S::PreparingRebalance) => next.epoch == epoch,
        (S::Assigning | S::Reconciling | S::Stable, S::Assigning | S::Reconciling | S::Stable) => {
            next.members == members || next.epoch > epoch
        }
        _ => true,
    }
}

/// A member changed. G4.
pub(super) fn member_changed(
    scene: &mut Scene<'_>,
    model: &Model,
    group: &mut Group,
    session: Session,
    stated: &MemberChanged,
) {
    check_stable(scene, model, group, false);
    let Group {
        members,
        notes,
        id,
        of_members,
        ..
    } = group;
    if !members.enter(session) {
        return;
    }
    let nodes = scene.nodes;
    let had = members.members.get(&stated.member);
    let had = had.filter(|member| member.removed.is_none() && member.session == session.number);
    if !members.is_classic {
        let new = stated
            .assigned
            .iter()
            .filter(|new| had.is_none_or(|had| !had.assigned.contains(new)));
        for new in new {
            let held =
                |other: &Member| other.holds(*new) && (other.instance.is_none() || other.instance != stated.instance);
            let mut others = members.certain().filter(|(other, _)| *other != &stated.member);
            let Some((other, _)) = others.find(|(_, other)| held(other)) else {
                continue;
            };
            let shape = "a partition was handed out before its owner had released it";
            scene.violation(Check::G4, shape, notes, || {
                let (new_owner, old) = (of_members.name(nodes, &stated.member), of_members.name(nodes, other));
                let (epoch, label) = (stated.epoch, model.label(*new));
                let text = format!("group {id} gave {label} to {new_owner} in epoch {epoch} while {old} still held it");
                Evidence::from(text).on(*new)
            });
        }
    }
    let previous = match had {
        Some(had) if had.epoch == stated.epoch => had.previous,
        Some(had) => Some(had.epoch),
        None => members
            .members
            .get(&stated.member)
            .is_none_or(|known| known.session == session.number)
            .then_some(GroupEpoch::NONE),
    };
    let member = Member {
        session: session.number,
        epoch: stated.epoch,
        previous,
        instance: stated.instance.clone(),
        assigned: stated.assigned.clone(),
        revoking: stated.revoking.clone(),
        changed: scene.at.time,
        revokes_since: had.filter(|_| !stated.revoking.is_empty()).and_then(|had| {
            if had.revoking.is_empty() {
                Some(scene.at.time)
            } else {
                had.revokes_since
            }
        }),
        overdue: 0,
        removed: None,
    };
    members.members.insert(stated.member.clone(), member);
}

/// A stable group's assignment has every partition once, except a partition that moves by a cooperative rebalance of the
/// classic protocol: its old owner gives it up in one generation, and the next one hands it out. G2. Judged at the
/// first fact of a later step, or at the end.
pub(super) fn check_stable(scene: &mut Scene<'_>, model: &Model, group: &mut Group, at_end: bool) {
    if let Some(since) = group
        .members
        .orphaned
        .take_if(|since| scene.at.time.since(*since) > Duration::from_secs(1))
    {
        scene.violation(
            Check::G2,
            "a member was removed without a rebalance",
            &group.notes,
            || {
                format!(
                    "group {} lost a member at {since}, and gave its partitions to nobody",
                    group.id
                )
            },
        );
    }
    let Some(at) = group.members.stable.filter(|at| at_end || at.step < scene.at.step) else {
        return;
    };
    group.members.stable = None;
    let (members, nodes) = (&group.members, scene.nodes);
    let Some((GroupState::Stable, epoch, count)) = members.state else {
        return;
    };
    // A member of which the newest coordinator has stated nothing may own the rest.
    let all_known = members.certain().count() == count as usize && members.certain().all(|(_, of)| of.epoch == epoch);
    if !all_known {
        return;
    }
    let of_member = |(id, member): (_, &Member)| -> Vec<(TopicPartition, MemberId)> {
        let id: &MemberId = id;
        member
            .assigned
            .iter()
            .map(|partition| (*partition, id.clone()))
            .collect()
    };
    let mut owned: Vec<(TopicPartition, MemberId)> = members.certain().flat_map(of_member).collect();
    owned.sort();
    let mut next = 0;
    for (place, (partition, owner)) in owned.iter().enumerate() {
        let before = place.checked_sub(1).map(|before| &owned[before]);
        let topic_begins = before.is_none_or(|(before, _)| before.topic != partition.topic);
        next = if topic_begins { 0 } else { next };
        let id = &group.id;
        if let Some((_, other)) = before.filter(|(before, _)| before == partition) {
            scene.violation(Check::G2, "one partition is assigned twice", &group.notes, || {
                format!(
                    "group {id} became stable in epoch {epoch} ({}) with {} at {} and {}",
                    at.time,
                    model.label(*partition),
                    group.of_members.name(nodes, other),
                    group.of_members.name(nodes, owner)
                )
            });
        } else if partition.partition.0 != next && !members.is_classic {
            scene.violation(Check::G2, "a partition is assigned to nobody", &group.notes, || {
                let missing = model.label(TopicPartition::new(partition.topic, next));
                format!(
                    "group {id} became stable in epoch {epoch} ({}) without {missing}",
                    at.time
                )
            });
        }
        next = partition.partition.0 + 1;
    }
    // A whole topic may be on its way from one member to another.
    let moving = members
        .shared
        .1
        .iter()
        .filter(|_| group.assignments.withholding.contains(&epoch));
    let topics = owned
        .iter()
        .map(|(partition, _)| partition.topic)
        .chain(moving.copied())
        .collect();
    let shared = (members.certain().map(|(id, _)| id.clone()).collect(), topics);
    check_forgotten(scene, model, group, &shared, epoch);
    let is_same =
        |(.., partitions): &(SimTime, GroupEpoch, usize)| *partitions == owned.len() && shared == group.members.shared;
    let rested = group
        .members
        .rested
        .filter(is_same)
        .unwrap_or((at.time, epoch, owned.len()));
    group.members.rested = Some(rested);
    // Members learn of topics one after the other, and each may call for a rebalance then.
    if epoch.0 - rested.1.0 > count.cast_signed() {
        check_needless(scene, group, rested.0, epoch);
    }
    group.members.shared = shared;
    check_assignment(scene, model, group, epoch);
}

/// The same members share the same partitions as at that time, several epochs later. An idle group does not rebalance: L11.
fn check_needless(scene: &mut Scene<'_>, group: &mut Group, since: SimTime, epoch: GroupEpoch) {
    let undisturbed = scene.at.time.since(since) + group.longest_session();
    group.members.rested = None;
    let is_calm = scene
        .undisturbed_for(Who::Everyone, Excuses::AnyFault)
        .is_some_and(|calm| calm >= undisturbed.min(scene.at.time.since(SimTime(0))));
    if is_calm && !group.sessions.0.is_empty() {
        scene.violation(Check::L11, "a group rebalanced without a reason", &group.notes, || {
            format!(
                "group {} became stable in epoch {epoch} with the members and partitions that it had at {since}",
                group.id
            )
        });
    }
}

/// What the coordinator has assigned to a stable group of the consumer protocol. G7.
fn check_assignment(scene: &mut Scene<'_>, model: &Model, group: &mut Group, epoch: GroupEpoch) {
    let named = |partition: &TopicPartition| {
        let found = model.find(*partition)?;
        let topic = &model.topics[found.topic?];
        let is_first = model
            .partitions_of(&topic.name)
            .take(1)
            .all(|first| first.deleted.is_none());
        is_first.then(|| (topic.name.as_str().into(), partition.partition))
    };
    let mut assignors = SortedSet::new();
    let shares = group.members.certain().map(|(id, member)| {
        let wishes = group.sessions.0.get(id)?;
        assignors.insert(wishes.assignor.as_ref().map_or("uniform", |name| &name.0));
        Some(Share {
            member: id.clone(),
            topics: wishes.topics.as_ref()?.iter().cloned().collect(),
            had: group.assignments.had(id, epoch),
            gets: member.assigned.iter().map(named).collect::<Option<_>>()?,
        })
    });
    if let Some(shares) = shares.collect() {
        let assignor = assignors.iter().next().filter(|_| assignors.len() == 1);
        group
            .assignments
            .check(scene, &group.notes, assignor.unwrap_or(&""), epoch, shares);
    }
}

/// The same members, or some of them, still share the topics that they subscribe to and shared before. G2.
fn check_forgotten(
    scene: &mut Scene<'_>,
    model: &Model,
    group: &Group,
    (members, topics): &(SortedSet<MemberId>, SortedSet<TopicId>),
    epoch: GroupEpoch,
) {
    let (before, known) = &group.members.shared;
    // A classic leader assigns what its metadata has.
    if !members.is_subset(before)
        || group.members.is_classic
            && scene
                .nodes
                .disturbances
                .faults(SimTime(0), scene.at.time)
                .any(|(.., effect)| *effect == Effect::WrongMetadata)
    {
        return;
    }
    for topic in known.iter().filter(|topic| !topics.contains(topic)) {
        // The only partition of a topic may be on its way from one member to another.
        let Some(second) = model.find(TopicPartition::new(*topic, 1)) else {
            continue;
        };
        let name = second.topic.map(|place| &model.topics[place].name);
        let Some(name) = name.filter(|name| !model.was_ever_deleted(second) && group.topics.contains(name)) else {
            continue;
        };
        let id = &group.id;
        scene.violation(Check::G2, "a topic is assigned to nobody", &group.notes, || {
            format!(
                "group {id} became stable in epoch {epoch} without {name}, which the same members had shared before"
            )
        });
    }
}
