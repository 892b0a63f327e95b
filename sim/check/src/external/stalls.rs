//! Decides when a program that has work and makes no progress is stalled.

use core::ops::Range;
use core::time::Duration;

use broker_core::config::millis;
use broker_core::protocol::{ErrorCode, Response};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_events::history::{At, Entry, Environment, SimTime, What};

use super::backlog::{self, Task};
use crate::deadline::{Deadline, Excuses, Scope, slack};
use crate::model::{Context, Model};

pub(super) const STOPPED: &str = "a program stopped consuming";
const NO_FAILOVER: &str = "a program stood still although the cluster had failed over";

/// The minimum time that a program with pending work may go without progress.
const IDLE: Duration = Duration::from_secs(10);
/// The longest that a client may take to recover from a fault: the default `metadata.max.age.ms` plus a backoff.
pub(super) const LONGEST_TIMEOUT: Duration = Duration::from_secs(330);
/// A fetch that returns at least this many records of a partition is part of a backlog.
const BACKLOG: usize = 20;
/// The time allowed per backlog record. Unless results go to a sink, the total is capped at `LONGEST_BATCH`.
const PER_RECORD: Duration = Duration::from_millis(100);
const LONGEST_BATCH: Duration = Duration::from_secs(60);
/// The extra time allowed per successful call to a dependency. It is short, so that periodic health checks alone cannot
/// extend the deadline forever.
const PER_CALL: Duration = Duration::from_secs(1);
const CALLS_PER_RECORD: u32 = 4;

#[derive(Default)]
pub(super) struct Stalls {
    progress: Option<At>,
    /// The number of successful dependency calls that each instance had made at the time of `progress`.
    earlier_calls: SortedMap<NodeId, u32>,
    /// When the programs last made progress, or their tasks were last listed.
    checked: SimTime,
    /// The current periods without progress, keyed by the node that has work to do (`None` if that is unknown).
    silences: SortedMap<Option<NodeId>, Silence>,
    /// The longest silence from which each program has recovered by itself.
    paces: SortedMap<Option<NodeId>, Duration>,
    /// The offsets of the backlog that each running process has received.
    backlogs: SortedMap<(NodeId, TopicPartition), Range<Offset>>,
    /// The brokers that were killed or stopped and so refuse connections, which clients notice immediately.
    refusing: SortedSet<NodeId>,
    /// When the cluster last lacked a leader or a controller.
    unavailable: SimTime,
    /// The instances that had been silent for too long when they were asked to stop, and since when.
    silent_at_stop: SortedMap<NodeId, At>,
}

/// A period in which a program has work, but nothing makes progress.
struct Silence {
    since: SimTime,
    /// The length so far. `None` if a fault or a rebalance explains the silence.
    unexplained: Option<Duration>,
}

impl Stalls {
    pub fn entry(&mut self, model: &Model, entry: &Entry) {
        let node = entry.process;
        match &entry.what {
            What::Polled(records) if records.len() >= BACKLOG => {
                let first = &records[0];
                let backlog = self
                    .backlogs
                    .entry((node, first.partition))
                    .or_insert(first.offset..first.offset);
                backlog.end = records[records.len() - 1].offset.next();
            }
            What::Environment(Environment::Started) => {
                self.refusing.remove(&node);
                self.backlogs.retain(|(receiver, _), _| *receiver != node);
            }
            What::Environment(Environment::Killed | Environment::Ended) if model.brokers.contains_key(&node) => {
                self.refusing.insert(node);
            }
            _ => {}
        }
    }

    /// Ends a consumer's silence on UNSTABLE_OFFSET_COMMIT: it cannot start while an open transaction holds offsets of
    /// its group, which lasts at most until the transaction times out.
    pub fn on_response(&mut self, node: NodeId, response: &Response) {
        if matches!(response, Response::OffsetFetch(_)) && response.errors().contains(&ErrorCode::UnstableOffsetCommit)
        {
            self.silences.remove(&Some(node));
        }
    }

    /// Returns a task that is so overdue that it is a finding even if it finishes later, with the finding's category.
    pub fn tick(&mut self, ctx: &Context<'_>, model: &Model) -> Option<(&'static str, Task)> {
        let progress = last_progress(model);
        if progress > self.progress {
            self.progress = progress;
            self.checked = progress.unwrap_or_default().time;
            let instances = model.contract.instances.keys();
            self.earlier_calls = instances
                .map(|node| (*node, model.external.dependencies.successes(*node)))
                .collect();
            for (node, silence) in core::mem::take(&mut self.silences) {
                let pace = self.paces.entry(node).or_default();
                *pace = silence.unexplained.unwrap_or_default().max(*pace);
            }
            return None;
        }
        let tasks = backlog::unconsumed(model, ctx.nodes, ctx.at);
        self.note_silences(ctx, model, &tasks);
        // A program that has done nothing yet may still be starting.
        if tasks.is_empty() || progress.is_none() {
            return None;
        }
        if !is_available(ctx, model) {
            self.unavailable = ctx.at.time;
        }
        let (category, excuses, min, back_off) = if self.is_only_refused(ctx, model) {
            (
                NO_FAILOVER,
                Excuses::Impairment,
                slack::BACK_OFF + IDLE,
                slack::BACK_OFF + IDLE,
            )
        } else {
            (
                STOPPED,
                Excuses::AnyFault,
                model.contract.settle.max(LONGEST_BATCH),
                LONGEST_TIMEOUT,
            )
        };
        let overdue = tasks.into_iter().find(|task| {
            // Judge only services. The user's own command may stop polling at any time.
            let Some(node) = task.node.filter(|node| model.contract.is_service(*node)) else {
                return false;
            };
            let silence = &self.silences[&task.node];
            let budget = self.budget(model, node).max(min);
            let deadline = Deadline::new(Scope::Servers, excuses, silence.since.max(self.unavailable), budget);
            model.peers_of(node).into_iter().any(|peer| ctx.nodes.is_awake(peer))
                && ctx.is_program_overdue(
                    model,
                    node,
                    deadline
                        .without_slack()
                        .backing_off(back_off + rejoin_time(model, node)),
                )
        });
        overdue.map(|task| (category, task))
    }

    /// Whether a task that is unfinished at the end of the trial has had enough time.
    pub fn is_overdue_at_end(&self, ctx: &Context<'_>, model: &Model, task: &Task) -> bool {
        let Some(silence) = self
            .silences
            .get(&task.node)
            .filter(|_| last_progress(model) <= self.progress)
        else {
            return false;
        };
        let clients = ctx.nodes.disturbances.clients.iter().copied();
        let mut owners = clients.filter(|node| {
            task.node
                .map_or(model.contract.is_service(*node), |owner| owner == *node)
        });
        // Deliveries to simulated consumers do not count as program progress or end a silence, so account for them
        // here.
        let cursors = model.external.reads.cursors.iter();
        let deliveries = cursors
            .filter(|((node, _), _)| task.node == Some(*node))
            .filter_map(|(_, cursor)| Some(cursor.delivered?.1.time));
        let since = deliveries.fold(silence.since, SimTime::max);
        owners.all(|node| self.has_outlasted(ctx, model, node, since, IDLE))
    }

    /// Records which programs are silent when they are asked to stop. They may still flush what they have buffered.
    pub fn stopping(&mut self, ctx: &Context<'_>, model: &Model) {
        let Some(progress) = last_progress(model) else { return };
        let instances = model.contract.instances.keys().copied();
        let silent = instances.filter(|node| self.has_outlasted(ctx, model, *node, progress.time, LONGEST_BATCH));
        self.silent_at_stop = silent.map(|node| (node, progress)).collect();
    }

    /// A write to a sink that a program made neither in time nor during its shutdown.
    pub fn abandoned(&self, ctx: &Context<'_>, model: &Model) -> Option<Task> {
        let progress = last_progress(model)?;
        let pipelines = model.external.pipelines.iter();
        let mut tasks = pipelines.flat_map(|pipeline| backlog::unstored(model, ctx.nodes, pipeline));
        tasks.find(|task| task.node.and_then(|node| self.silent_at_stop.get(&node)) == Some(&progress))
    }

    fn has_outlasted(&self, ctx: &Context<'_>, model: &Model, node: NodeId, since: SimTime, min: Duration) -> bool {
        let budget = self.budget(model, node).max(min);
        let deadline = Deadline::new(Scope::Servers, Excuses::OnlyChanges, since, budget).without_slack();
        ctx.is_program_overdue(
            model,
            node,
            deadline.backing_off(slack::BACK_OFF + rejoin_time(model, node)),
        )
    }

    fn note_silences(&mut self, ctx: &Context<'_>, model: &Model, tasks: &[Task]) {
        let owners: SortedSet<Option<NodeId>> = tasks.iter().map(|task| task.node).collect();
        self.silences.retain(|owner, _| owners.contains(owner));
        for owner in owners {
            let silence = self.silences.entry(owner).or_insert(Silence {
                since: self.checked,
                unexplained: Some(Duration::ZERO),
            });
            let is_free = owner.is_some_and(|node| {
                ctx.nodes.is_up(node)
                    && rejoin_time(model, node).is_zero()
                    && !ctx.is_program_excused(model, node, ctx.ago(slack::RECOVERY))
            });
            silence.unexplained = silence
                .unexplained
                .and(is_free.then(|| ctx.at.time.since(silence.since)));
        }
        self.checked = ctx.at.time;
    }

    pub fn pace(&self, node: NodeId) -> Duration {
        self.paces.get(&Some(node)).copied().unwrap_or_default()
    }

    /// How long a program may be silent, given its usual pauses and the backlog that it is working on.
    pub fn budget(&self, model: &Model, node: NodeId) -> Duration {
        let external = &model.external;
        let claims = external.claims.of(node);
        let uncommitted = claims.filter_map(|claim| {
            let backlog = self.backlogs.get(&(node, claim.partition))?;
            u32::try_from(backlog.end.0 - claim.committed(model).unwrap_or_default().max(backlog.start).0).ok()
        });
        let records: u32 = uncommitted.sum();
        let mut working = PER_RECORD * records;
        if external.pipelines.iter().all(|pipeline| pipeline.spec.sink.is_none()) {
            working = working.min(LONGEST_BATCH);
        }
        let calls = external.dependencies.successes(node) - self.earlier_calls.get(&node).unwrap_or(&0);
        // A share consumer may have to wait for its assignment, and then for the locks of another member to expire.
        let sharing = model
            .shares
            .groups
            .keys()
            .filter(|id| external.claims.users(id).any(|user| user == node));
        let waits = sharing
            .map(|id| model.share_settings(id))
            .map(|settings| settings.lock + 2 * settings.heartbeat_interval);
        IDLE.max(working).max(2 * self.pace(node))
            + waits.max().unwrap_or_default()
            + PER_CALL * calls.min(records.saturating_mul(CALLS_PER_RECORD))
    }

    /// Whether the only fault is that some brokers refuse connections.
    fn is_only_refused(&self, ctx: &Context<'_>, model: &Model) -> bool {
        let nodes = ctx.nodes;
        let is_fine = |node: &NodeId| self.refusing.contains(node) || nodes.was_stopped(*node) || nodes.is_awake(*node);
        !self.refusing.is_empty()
            && model.contract.names.keys().all(is_fine)
            && nodes.disturbances.faults(ctx.at.time, ctx.at.time).next().is_none()
    }
}

fn is_available(ctx: &Context<'_>, model: &Model) -> bool {
    let mut partitions = model.partitions.iter().filter(|partition| model.exists(partition));
    model.quorum.works(ctx.nodes, ctx.at.time) && partitions.all(|partition| partition.led_for(ctx).is_some())
}

/// How long a program without an assignment may have to wait for a dead member's session to expire.
fn rejoin_time(model: &Model, node: NodeId) -> Duration {
    let members = &model.external.members;
    let joined = members
        .joined
        .keys()
        .filter(|(joiner, _)| *joiner == node)
        .map(|(_, group)| group);
    let unassigned = joined.filter(|group| {
        !members
            .of(group)
            .any(|(_, member)| member.node == node && member.synced.is_some())
    });
    let released = model.external.claims.of(node).filter(|claim| claim.released.is_some());
    let sessions = unassigned.chain(released.map(|claim| &claim.group)).map(|group| {
        if members.with_consumer_protocol.contains(group) {
            members
                .longest_session
                .max(millis(model.config.group_consumer_session_timeout_ms))
        } else {
            members.longest_session
        }
    });
    sessions.max().unwrap_or_default()
}

/// When the programs last received, committed or produced something new.
pub(crate) fn last_progress(model: &Model) -> Option<At> {
    let (external, is_program) = (&model.external, |node| model.contract.is_under_test(node));
    let cursors = external.reads.cursors.iter().filter(|((node, _), _)| is_program(*node));
    let deliveries = cursors.filter_map(|(_, cursor)| Some(cursor.delivered?.1));
    let commits = external
        .reads
        .committed
        .iter()
        .filter(|((group, _), _)| external.claims.users(group).any(is_program));
    let outputs = external.pipelines.iter().filter_map(|pipeline| pipeline.last_output);
    let sharing = model
        .shares
        .groups
        .iter()
        .filter(|(id, _)| external.claims.users(id).any(is_program));
    deliveries
        .chain(sharing.filter_map(|(_, group)| group.progress))
        .chain(commits.map(|(_, (_, at))| *at))
        .chain(outputs)
        .max()
}
