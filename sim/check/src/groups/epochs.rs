//! A group's epoch follows the protocol (G2), and the group rebalances when it must (G2) and only then (L11).

use core::time::Duration;

use broker_core::config::MigrationPolicy;
use broker_core::protocol::Request;
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::{Event, GroupChanged, GroupState, RemovalCause};
use broker_core::types::{GroupEpoch, GroupId, MemberId, NodeId, TopicPartition};
use sim_events::history::{At, SimTime};
use sim_events::words::group_state;

use super::after_state_loss;
use crate::deadline::{Deadline, Excuses, Who, slack};
use crate::model::groups::Group;
use crate::model::groups::coordinators::Term;
use crate::model::groups::members::Status;
use crate::model::wire::Exchange;
use crate::model::{Model, Scene};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::{Check, Ruling};
use crate::{Finish, settings};

/// The transitions of a group's state and epoch.
#[derive(Default)]
pub(crate) struct GroupEpochs {
    /// The groups in which a member has subscribed to a pattern.
    with_patterns: SortedSet<GroupId>,
}

impl Rule for GroupEpochs {
    const EVIDENCE: Tier = Tier::Brokers;

    fn control_request_read(&mut self, _: &mut Scene<'_>, _: &Model, exchange: &Exchange) {
        if let Some(Request::ConsumerGroupHeartbeat(request)) = exchange.request()
            && request
                .subscribed_topic_regex
                .as_ref()
                .is_some_and(|pattern| !pattern.is_empty())
        {
            self.with_patterns.insert(request.group.clone());
        }
    }

    fn group_fact(&mut self, scene: &mut Scene<'_>, model: &Model, group: &Group, term: Option<Term>, event: &Event) {
        use GroupState as S;
        let (Event::GroupChanged(fact), Some(Term { is_newest: true, .. })) = (event, term) else {
            return;
        };
        let (id, members, state, epoch) = (&group.id, &group.members, group_state(fact.state), fact.epoch);
        if fact.members == 0 && matches!(fact.state, S::CompletingRebalance | S::Stable) {
            violation!(scene, group, Check::G2 => "a group without members is not empty",
                "is {state} in epoch {epoch} without members");
        }
        // A member with a new pattern raises the epoch only once the pattern is resolved.
        let awaits_pattern = |before: &Status| self.with_patterns.contains(id) && fact.members == before.members + 1;
        if let Some(before) = members
            .status
            .filter(|before| !is_legal(before, fact) && !awaits_pattern(before))
        {
            let shape = "a group's epoch did not change as the protocol requires";
            violation!(scene, group, Check::G2 => shape,
                "went from {} (epoch {}, members: {}) to {state} (epoch {epoch}, members: {})",
                group_state(before.state), before.epoch, before.members, fact.members);
        }
        let policy = model.config.group_consumer_migration_policy;
        let is_downgrade = fact.state == S::PreparingRebalance && !members.is_classic && group.member_count() > Some(0);
        let may_downgrade = !matches!(policy, MigrationPolicy::Upgrade | MigrationPolicy::Disabled);
        scene.observe(settings::MIGRATION, is_downgrade, may_downgrade, || {
            format!("group {id}")
        });
        let starts_over = fact.state == S::Dead || matches!(members.last_state, None | Some(S::Empty | S::Dead));
        let (floor, node) = (members.epoch_floor(), scene.name());
        if epoch < floor && !starts_over {
            // A coordinator cannot have lost what it traced itself.
            let ruling = match members.status.is_some_and(|before| epoch < before.epoch) {
                true => Ruling::Violation,
                false => after_state_loss(model, group, members.received.1, scene.at),
            };
            scene.rule(Check::G2, ruling, "a group's epoch decreased", &group.notes, || {
                format!("{node} moved group {id} from epoch {floor} back to epoch {epoch}")
            });
        }
    }
}

/// Each join phase ends in the next generation, which the sync phase keeps. In the consumer protocol every change of
/// membership raises the epoch (KIP-848).
fn is_legal(before: &Status, next: &GroupChanged) -> bool {
    use GroupState as S;
    match (before.state, next.state) {
        (S::PreparingRebalance, S::CompletingRebalance) => next.epoch.0 == before.epoch.0 + 1,
        (S::CompletingRebalance, S::Stable | S::PreparingRebalance) => next.epoch == before.epoch,
        (S::Assigning | S::Reconciling | S::Stable, S::Assigning | S::Reconciling | S::Stable) => {
            next.members == before.members || next.epoch > before.epoch
        }
        _ => true,
    }
}

/// L11: a group does not keep rebalancing.
#[derive(Default)]
pub(crate) struct Rebalances {
    /// When and in which epoch each group first settled with its present members and partitions.
    settled: SortedMap<usize, (Shape, SimTime, GroupEpoch)>,
    since_heal: SortedMap<usize, u64>,
}

/// The coordinator's term, the members and the partitions that they share.
type Shape = (u32, SortedSet<MemberId>, SortedSet<TopicPartition>);

impl Rule for Rebalances {
    const EVIDENCE: Tier = Tier::Brokers;

    fn group_fact(&mut self, scene: &mut Scene<'_>, model: &Model, group: &Group, term: Option<Term>, event: &Event) {
        let is_newest = term.is_some_and(|term| term.is_newest);
        match event {
            Event::MemberRemoved(_) if is_newest => {
                self.settled.remove(&group.index);
            }
            Event::GroupChanged(fact) if model.groups.is_healed && group.members.epoch != Some(fact.epoch) => {
                self.count_after_heal(scene, model, group);
            }
            _ => {}
        }
    }

    fn group_settled(&mut self, scene: &mut Scene<'_>, _: &Model, group: &Group, at: At, epoch: GroupEpoch) {
        let members: SortedSet<MemberId> = group.members.certain().map(|(id, _)| id.clone()).collect();
        let partitions = group
            .members
            .certain()
            .flat_map(|(_, member)| member.assigned.iter().copied());
        let count = members.len() as i32;
        let shape = (group.members.term, members, partitions.collect());
        let first = self.settled.remove(&group.index).filter(|first| first.0 == shape);
        let (shape, since, first_epoch) = first.unwrap_or((shape, at.time, epoch));
        // Members learn of topics one by one, and each may trigger a rebalance then.
        if epoch.0 - first_epoch.0 <= count {
            self.settled.insert(group.index, (shape, since, first_epoch));
            return;
        }
        let now = scene.at.time;
        let needed = (now.since(since) + group.longest_session()).min(Duration::from_nanos(now.0));
        let recovery = Deadline::recovery(Who::Everyone, Excuses::AnyFault, needed);
        if scene.is_overdue(recovery) && !group.has_never_had_members() {
            violation!(scene, group, Check::L11 => "a group rebalanced without a reason",
                "became stable in epoch {epoch} with the same members and partitions as at {since}");
        }
    }
}

impl Rebalances {
    /// Once the faults have ended, each worker may join, leave and have its partitions moved in two steps.
    fn count_after_heal(&mut self, scene: &mut Scene<'_>, model: &Model, group: &Group) {
        let workers = model.groups.workers.of_group(&group.id);
        let moves = model
            .groups
            .workers
            .scaled(&group.id)
            .map_or(0, |(_, scaled)| scaled.moves);
        let most = 10 + 4 * (moves + workers.map(|workers| u64::from(workers.count)).sum::<u64>());
        let count = self.since_heal.entry(group.index).or_default();
        *count += 1;
        if *count == most + 1 {
            violation!(scene, group, Check::L11 => "a group kept rebalancing after the faults ended",
                "rebalanced more than {most} times after the faults ended");
        }
    }
}

/// G2: the removal of a member starts a rebalance.
#[derive(Default)]
pub(crate) struct OrphanedPartitions {
    /// Stable groups that have lost a member, and when.
    orphaned: SortedMap<usize, SimTime>,
}

impl Rule for OrphanedPartitions {
    const EVIDENCE: Tier = Tier::Brokers;

    fn group_fact(&mut self, scene: &mut Scene<'_>, model: &Model, group: &Group, term: Option<Term>, event: &Event) {
        self.check_orphaned(scene, model);
        let is_stable = group.members.in_state(GroupState::Stable).is_some();
        match event {
            _ if !term.is_some_and(|term| term.is_newest) => {}
            Event::MemberRemoved(fact) if is_stable && fact.cause != RemovalCause::Replaced => {
                self.orphaned.entry(group.index).or_insert(scene.at.time);
            }
            Event::GroupChanged(_) => _ = self.orphaned.remove(&group.index),
            _ => {}
        }
    }

    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, _: &[NodeId], _: &[NodeId]) {
        self.check_orphaned(scene, model);
    }

    fn finish(&mut self, scene: &mut Scene<'_>, model: &Model, _: &Finish<'_>) {
        self.check_orphaned(scene, model);
    }
}

impl OrphanedPartitions {
    /// A coordinator starts the rebalance in the same step as the removal, so no fault excuses a delay.
    fn check_orphaned(&mut self, scene: &mut Scene<'_>, model: &Model) {
        self.orphaned.retain(|index, since| {
            let (group, is_late) = (&model.groups.list()[*index], scene.at.time.since(*since) > slack::TICK);
            if is_late {
                violation!(scene, group, Check::G2 => "a member was removed without a rebalance",
                    "lost a member at {since} and did not reassign its partitions");
            }
            !is_late
        });
    }
}
