//! A group's epoch follows the protocol and it rebalances when it must (check G2), and only then (check L11).

use core::time::Duration;

use broker_core::config::MigrationPolicy;
use broker_core::protocol::Request;
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::{Event, GroupChanged, GroupState, RemovalCause};
use broker_core::types::{GroupEpoch, GroupId, MemberId, NodeId, TopicPartition};
use sim_events::describe::group_state;
use sim_events::history::{At, SimTime};

use super::after_state_loss;
use crate::deadline::{Deadline, Excuses, Scope, slack};
use crate::model::groups::Group;
use crate::model::groups::coordinators::Term;
use crate::model::groups::members::Status;
use crate::model::wire::Exchange;
use crate::model::{Context, Model};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::{Check, Classification};
use crate::{Finish, settings};

/// Checks the transitions of a group's state and epoch.
#[derive(Default)]
pub(crate) struct GroupEpochs {
    /// The groups in which a member has subscribed to a pattern.
    with_patterns: SortedSet<GroupId>,
}

impl Rule for GroupEpochs {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn control_request_read(&mut self, _: &mut Context<'_>, _: &Model, exchange: &Exchange) {
        if let Some(Request::ConsumerGroupHeartbeat(request)) = exchange.request()
            && request
                .subscribed_topic_regex
                .as_ref()
                .is_some_and(|pattern| !pattern.is_empty())
        {
            self.with_patterns.insert(request.group.clone());
        }
    }

    fn group_event(&mut self, ctx: &mut Context<'_>, model: &Model, group: &Group, term: Option<Term>, event: &Event) {
        use GroupState as S;
        let (Event::GroupChanged(payload), Some(Term { is_newest: true, .. })) = (event, term) else {
            return;
        };
        let (id, members, state, epoch) = (&group.id, &group.members, group_state(payload.state), payload.epoch);
        if payload.members == 0 && matches!(payload.state, S::CompletingRebalance | S::Stable) {
            violation!(ctx, group, Check::G2 => "a group without members is not empty",
                "is {state} in epoch {epoch} without members");
        }
        // A member with a new pattern raises the epoch only once the pattern is resolved.
        let awaits_pattern = |before: &Status| self.with_patterns.contains(id) && payload.members == before.members + 1;
        if let Some(before) = members
            .status
            .filter(|before| !is_legal(before, payload) && !awaits_pattern(before))
        {
            let category = "a group's epoch did not change as the protocol requires";
            violation!(ctx, group, Check::G2 => category,
                "went from {} (epoch {}, members: {}) to {state} (epoch {epoch}, members: {})",
                group_state(before.state), before.epoch, before.members, payload.members);
        }
        let policy = model.config.group_consumer_migration_policy;
        let is_downgrade =
            payload.state == S::PreparingRebalance && !members.is_classic && group.member_count() > Some(0);
        let may_downgrade = !matches!(policy, MigrationPolicy::Upgrade | MigrationPolicy::Disabled);
        ctx.observe(settings::MIGRATION, is_downgrade, may_downgrade, || {
            format!("group {id}")
        });
        let starts_over = payload.state == S::Dead || matches!(members.last_state, None | Some(S::Empty | S::Dead));
        let (floor, node) = (members.epoch_floor(), ctx.name());
        if epoch < floor && !starts_over {
            // A lost offsets log cannot excuse going below an epoch that this same coordinator has reported.
            let class = match members.status.is_some_and(|before| epoch < before.epoch) {
                true => Classification::Violation,
                false => after_state_loss(model, group, members.received.1, ctx.at),
            };
            ctx.finding(Check::G2, class, "a group's epoch decreased", &group.notes, || {
                format!("{node} moved group {id} from epoch {floor} back to epoch {epoch}")
            });
        }
    }
}

/// Whether a transition is legal. In the classic protocol, each join phase ends in the next generation, which the sync
/// phase keeps. In the consumer protocol, every membership change raises the epoch (KIP-848).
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
    /// By group index: the group's current composition, and the time and epoch at which it first became stable with it.
    settled: SortedMap<usize, (Composition, SimTime, GroupEpoch)>,
    since_heal: SortedMap<usize, u64>,
}

/// The coordinator's term, the members, and their assigned partitions.
type Composition = (u32, SortedSet<MemberId>, SortedSet<TopicPartition>);

impl Rule for Rebalances {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn group_event(&mut self, ctx: &mut Context<'_>, model: &Model, group: &Group, term: Option<Term>, event: &Event) {
        let is_newest = term.is_some_and(|term| term.is_newest);
        match event {
            Event::MemberRemoved(_) if is_newest => {
                self.settled.remove(&group.index);
            }
            Event::GroupChanged(event) if model.groups.is_healed && group.members.epoch != Some(event.epoch) => {
                self.count_after_heal(ctx, model, group);
            }
            _ => {}
        }
    }

    fn group_settled(&mut self, ctx: &mut Context<'_>, _: &Model, group: &Group, at: At, epoch: GroupEpoch) {
        let members: SortedSet<MemberId> = group.members.certain().map(|(id, _)| id.clone()).collect();
        let partitions = group
            .members
            .certain()
            .flat_map(|(_, member)| member.assigned.iter().copied());
        let count = members.len() as i32;
        let category = (group.members.term, members, partitions.collect());
        let first = self.settled.remove(&group.index).filter(|first| first.0 == category);
        let (category, since, first_epoch) = first.unwrap_or((category, at.time, epoch));
        // Allow one rebalance per member: each may trigger one when it discovers a topic.
        if epoch.0 - first_epoch.0 <= count {
            self.settled.insert(group.index, (category, since, first_epoch));
            return;
        }
        let now = ctx.at.time;
        let needed = (now.since(since) + group.longest_session()).min(Duration::from_nanos(now.0));
        let recovery = Deadline::recovery(Scope::Everyone, Excuses::AnyFault, needed);
        if ctx.is_overdue(recovery) && !group.has_never_had_members() {
            violation!(ctx, group, Check::L11 => "a group rebalanced without a reason",
                "became stable in epoch {epoch} with the same members and partitions as at {since}");
        }
    }
}

impl Rebalances {
    /// Limits the rebalances after the faults have ended. The limit lets each worker join, leave and have its
    /// partitions moved in two steps.
    fn count_after_heal(&mut self, ctx: &mut Context<'_>, model: &Model, group: &Group) {
        let workers = model.groups.workers.of_group(&group.id);
        let moves = model
            .groups
            .workers
            .scaled(&group.id)
            .map_or(0, |(_, scaled)| scaled.moves);
        let max = 10 + 4 * (moves + workers.map(|workers| u64::from(workers.count)).sum::<u64>());
        let count = self.since_heal.entry(group.index).or_default();
        *count += 1;
        if *count == max + 1 {
            violation!(ctx, group, Check::L11 => "a group kept rebalancing after the faults ended",
                "rebalanced more than {max} times after the faults ended");
        }
    }
}

/// G2: the removal of a member starts a rebalance.
#[derive(Default)]
pub(crate) struct OrphanedPartitions {
    /// The stable groups that have lost a member, by index, with the time of the removal.
    orphaned: SortedMap<usize, SimTime>,
}

impl Rule for OrphanedPartitions {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn group_event(&mut self, ctx: &mut Context<'_>, model: &Model, group: &Group, term: Option<Term>, event: &Event) {
        self.check_orphaned(ctx, model);
        let is_stable = group.members.in_state(GroupState::Stable).is_some();
        match event {
            _ if !term.is_some_and(|term| term.is_newest) => {}
            Event::MemberRemoved(event) if is_stable && event.cause != RemovalCause::Replaced => {
                self.orphaned.entry(group.index).or_insert(ctx.at.time);
            }
            Event::GroupChanged(_) => _ = self.orphaned.remove(&group.index),
            _ => {}
        }
    }

    fn tick(&mut self, ctx: &mut Context<'_>, model: &Model, _: &[NodeId], _: &[NodeId]) {
        self.check_orphaned(ctx, model);
    }

    fn finish(&mut self, ctx: &mut Context<'_>, model: &Model, _: &Finish<'_>) {
        self.check_orphaned(ctx, model);
    }
}

impl OrphanedPartitions {
    /// A coordinator starts the rebalance in the same step as the removal, so no fault excuses a delay.
    fn check_orphaned(&mut self, ctx: &mut Context<'_>, model: &Model) {
        self.orphaned.retain(|index, since| {
            let (group, is_late) = (&model.groups.list()[*index], ctx.at.time.since(*since) > slack::TICK);
            if is_late {
                violation!(ctx, group, Check::G2 => "a member was removed without a rebalance",
                    "lost a member at {since} and did not reassign its partitions");
            }
            !is_late
        });
    }
}
