//! Finds group members of real programs that repeatedly exceed their poll interval.
//!
//! A client with a heartbeat thread then leaves the group by itself. A static member, or a client that sends heartbeats
//! only between records, goes silent until its session expires. Both rejoin afterwards, which distinguishes an eviction
//! from a shutdown.

use core::time::Duration;

use broker_core::config::millis;
use broker_core::protocol::Request;
use broker_core::sorted::SortedMap;
use broker_core::trace::{MemberRemoved, RemovalCause};
use broker_core::types::{GroupEpoch, GroupId, MemberId, NodeId};
use reports::units::show_duration;

use crate::deadline::slack;
use crate::model::witness::{Line, Subject};
use crate::model::{Context, Evidence, Model};

pub(super) const CATEGORY: &str = "members are evicted because they poll too late";
/// The number of evictions of one instance that count as a finding.
const EVICTIONS: usize = 3;

#[derive(Default)]
pub(super) struct Evictions(SortedMap<(NodeId, GroupId), Consumer>);

#[derive(Default)]
struct Consumer {
    session_timeout: Duration,
    /// Most clients send `max.poll.interval.ms` as their rebalance timeout.
    rebalance_timeout: Duration,
    /// The consumer's last eviction, until it rejoins.
    pending: Option<Line>,
    evictions: Vec<Line>,
}

impl Evictions {
    /// Returns the evidence if the context's client is rejoining after its [`EVICTIONS`]th eviction.
    pub fn on_request(&mut self, ctx: &Context<'_>, model: &Model, request: &Request) -> Option<Evidence> {
        model.contract.program_of(ctx.node)?;
        let (group, session_timeout, rebalance_timeout) = match request {
            Request::JoinGroup(join) => (&join.group, join.session_timeout, join.rebalance_timeout),
            Request::ConsumerGroupHeartbeat(join) if join.member_epoch == GroupEpoch::ZERO => (
                &join.group,
                millis(model.config.group_consumer_session_timeout_ms),
                join.rebalance_timeout?,
            ),
            Request::ConsumerGroupHeartbeat(leave) if leave.member_epoch < GroupEpoch::ZERO => {
                self.leaves(ctx, model, &leave.group, &leave.member);
                return None;
            }
            Request::LeaveGroup(leave) => {
                self.leaves(ctx, model, &leave.group, leave.member.as_ref()?);
                return None;
            }
            _ => return None,
        };
        let consumer = self.0.entry((ctx.node, group.clone())).or_default();
        consumer.session_timeout = session_timeout;
        consumer.rebalance_timeout = rebalance_timeout;
        consumer.evictions.push(consumer.pending.take()?);
        (consumer.evictions.len() == EVICTIONS).then(|| evidence(ctx.node, &consumer.evictions, ""))
    }

    fn leaves(&mut self, ctx: &Context<'_>, model: &Model, group: &GroupId, id: &MemberId) {
        let member = model.external.members.of(group).find(|(other, _)| *other == id);
        let (Some(consumer), Some((_, member))) = (self.0.get_mut(&(ctx.node, group.clone())), member) else {
            return;
        };
        let interval = consumer.rebalance_timeout;
        let last_poll = ctx.ago(interval * 9 / 10);
        let reads = &model.external.reads;
        let was_working = member.assigned.iter().any(|(partition, assigned)| {
            let cursor = reads.cursor(ctx.node, *partition);
            let committed = reads.last_commit(group, *partition).map(|(offset, _)| offset);
            assigned.time <= last_poll
                && cursor
                    .delivered
                    .is_some_and(|(next, at)| at > *assigned || Some(next) > committed)
        });
        // One auto-commit may follow the last poll. A consumer that commits more often was still polling, and is
        // closing on purpose.
        let has_polled = member
            .assigned
            .keys()
            .any(|partition| reads.advances_since(group, *partition, last_poll) > 1);
        if was_working && !has_polled {
            let how = format!(
                "left group {group} when its max.poll.interval.ms of {} had passed",
                show_duration(interval)
            );
            consumer.evict(ctx, model, ctx.node, interval, &how);
        }
    }

    pub fn removed(&mut self, ctx: &Context<'_>, model: &Model, removal: &MemberRemoved) {
        let group = &removal.group;
        let Some(node) = model.external.members.expelled(group, &removal.member) else {
            return;
        };
        let Some(consumer) = self.0.get_mut(&(node, group.clone())) else {
            return;
        };
        let (timeout, omission) = match removal.cause {
            RemovalCause::SessionTimeout => (consumer.session_timeout, "sent no heartbeat"),
            RemovalCause::RebalanceTimeout => (consumer.rebalance_timeout, "did not take part in a rebalance"),
            RemovalCause::Left | RemovalCause::Replaced => return,
        };
        let how = format!(
            "was removed from group {group} because it {omission} for {}",
            show_duration(timeout)
        );
        consumer.evict(ctx, model, node, timeout, &how);
    }

    /// Discards a process's pending eviction if it is stopped mid-trial: it may have left its groups on purpose.
    pub fn stopped(&mut self, model: &Model, node: NodeId) {
        if model.are_programs_stopping() {
            return;
        }
        for (_, consumer) in self.0.iter_mut().filter(|((owner, _), _)| *owner == node) {
            consumer.pending = None;
        }
    }

    /// The evidence for an instance that was evicted twice, committed nothing for a partition in between, and still
    /// lags there. With long batches, `settle` leaves no time for a third eviction.
    pub fn unresolved(&self, model: &Model) -> Option<Evidence> {
        self.0.iter().find_map(|((node, group), consumer)| {
            let evictions = Vec::from_iter(consumer.evictions.iter().chain(&consumer.pending).cloned());
            if evictions.len() < EVICTIONS - 1 || consumer.evictions.len() >= EVICTIONS {
                return None;
            }
            let mut stuck = model.external.claims.all().filter(|claim| {
                let advances = |eviction: &Line| {
                    model
                        .external
                        .reads
                        .advances_since(group, claim.partition, eviction.at.time)
                };
                claim.group == *group && advances(&evictions[0]) == advances(&evictions[1])
            });
            let lag = stuck.find_map(|claim| claim.lag(model))?;
            Some(evidence(*node, &evictions, &format!(", and {lag}")))
        })
    }
}

impl Consumer {
    fn evict(&mut self, ctx: &Context<'_>, model: &Model, node: NodeId, timeout: Duration, how: &str) {
        // A fault that had ended when the process started cannot have blocked it.
        let started = ctx.nodes.started_at(node).time + slack::TIMER;
        let since = ctx.ago(timeout + slack::RECOVERY).max(started);
        if !model.are_programs_stopping()
            && !ctx.is_program_excused(model, node, since)
            && !ctx.nodes.was_throttled(node, since, ctx.at.time)
        {
            let text = format!("{} {how}", ctx.nodes.named(node));
            self.pending = Some(Line { at: ctx.at, text });
        }
    }
}

fn evidence(node: NodeId, evictions: &[Line], consequence: &str) -> Evidence {
    let count = evictions.len();
    let last = &evictions[count - 1].text;
    let text = format!("{last}; it lost its partitions {count} times while no fault was active{consequence}");
    let subject = Subject {
        nodes: vec![node],
        ..Subject::during(evictions[0].at..evictions[count - 1].at)
    };
    Evidence::from(text).and(evictions.iter().cloned()).about(subject)
}
