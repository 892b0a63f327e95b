//! Judges the unmet conditions (waits) left when a trial ends. Each gets one [`Reason`], which decides how it is
//! reported.

use core::time::Duration;

use broker_core::config::millis;
use broker_core::sorted::{SortedMap, sort_by_key};
use broker_core::types::{GroupId, NodeId};
use sim_events::history::SimTime;

use super::outages::held_up_by;
use super::scaling;
use super::settling::Settling;
use super::timers::Timer;
use super::wait::{LagCause, Wait, WaitTarget};
use crate::Finish;
use crate::client_libraries::consumer_setting;
use crate::deadline::slack;
use crate::model::reads::Stream;
use crate::model::sends::Outcome;
use crate::model::{Context, Partition};
use crate::verdict::{Check, Classification, Clause, Count, Finding, Findings, Weakness};

/// A producer that is still sending this long after `duration` is behind schedule: the cluster cannot handle its load.
const BEHIND: Duration = slack::RECOVERY.saturating_mul(3);

/// The maximum by which pending timers extend the default `settle`. Some users disable a timeout by setting it to
/// weeks.
const LONGEST_EXTENSION: Duration = Duration::from_secs(2 * 3600);

/// Why a wait has not ended.
enum Reason {
    /// Nothing explains the wait.
    Overdue,
    /// The wait would not end in real Kafka either.
    Standstill(Classification),
    /// A consumer or a group is at fault, as the finding describes.
    Client(Client, Box<Finding>),
    /// The wait is covered by the finding of another wait or rule.
    ReportedElsewhere,
    /// The wait began just before the end. This is reported only if the trial waits for nothing else.
    Recent,
    /// The wait might have ended in a longer trial.
    NeedsTime(Delay),
}

enum Delay {
    /// The named limit ended the trial early.
    CutOff(String),
    OpenTransaction,
    Timer(Timer),
    Throttle,
    LateLoad,
    /// The consumers are catching up, at this many records per second.
    CatchingUp(f64),
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Client {
    Group(GroupId),
    Consumer(NodeId),
}

/// The layers of the system, in dependency order. A wait may be caused by waits in earlier layers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Layer {
    Cluster,
    Transactions,
    Producers,
    Consumers,
}

/// What the waits classified so far imply for waits in later layers.
#[derive(Default)]
struct EarlierLayers {
    /// The first layer with an overdue wait.
    overdue: Option<Layer>,
    has_open_transaction: bool,
    /// A timer that the cluster waits for.
    timer: Option<Timer>,
}

impl Settling<'_> {
    /// Reports the remaining waits. Returns whether all are explained by findings about clients or by a weakness of
    /// Kafka.
    pub fn judge(self, end: &Finish<'_>, ctx: &mut Context<'_>) -> bool {
        if !self.model.sends.are_healed() {
            return false;
        }
        let mut waits = self.waits();
        waits.retain(|wait| !end.settled || wait.check == Check::L5);
        sort_by_key(&mut waits, layer);
        let reasons = match &end.cut_off {
            Some(limit) => waits
                .iter()
                .map(|_| Reason::NeedsTime(Delay::CutOff(limit.clone())))
                .collect(),
            None => self.classify(&waits, end.settled, ctx.findings),
        };

        // A stuck producer keeps the trial from settling without creating a wait. Another rule reports it.
        let has_cause = reasons.iter().any(|reason| !matches!(reason, Reason::Recent))
            || !end.settled && end.cut_off.is_none() && self.model.has_stuck_producer(self.nodes);
        let is_open = |reason: &Reason| matches!(reason, Reason::Overdue | Reason::NeedsTime(_));
        let is_explained = has_cause && !reasons.iter().any(is_open);

        // A client gets one finding, even if it lags in several partitions.
        let mut clients = SortedMap::new();
        for (wait, reason) in waits.iter().zip(reasons) {
            let class = match reason {
                Reason::Overdue => Classification::Violation,
                Reason::Standstill(class) => class,
                Reason::NeedsTime(delay) => Classification::Unknown(delay.advice()),
                Reason::Recent if !has_cause => {
                    Classification::Unknown("it began just before the end: raise `settle`".into())
                }
                Reason::Recent | Reason::ReportedElsewhere => continue,
                Reason::Client(client, finding) => {
                    clients.entry(client).or_insert(*finding);
                    continue;
                }
            };
            let finder = (ctx.reporter, wait.check);
            class.report(ctx.findings, ctx.policy, finder, self.now, Count::ONE, |_| {
                self.describe(wait)
            });
        }
        for finding in clients.into_values() {
            ctx.findings
                .record_rule(finding.check, &finding.ruling, ctx.reporter.name);
            ctx.findings.add(finding);
        }
        is_explained
    }

    /// When the last timer expires that an unexplained wait depends on. The time needed to catch up counts as a timer.
    pub fn last_expiry(self, findings: &Findings) -> Option<SimTime> {
        let healed = self.model.external.healed?.time;
        let mut waits = self.waits();
        sort_by_key(&mut waits, layer);
        let mut last = None;
        for (wait, reason) in waits.iter().zip(self.classify(&waits, false, findings)) {
            if matches!(reason, Reason::Overdue | Reason::Recent | Reason::NeedsTime(_)) {
                last = last.max(self.last_timer(wait).map(|timer| timer.expiry));
            }
            if matches!(reason, Reason::NeedsTime(Delay::CatchingUp(_))) {
                // Allow the load's duration once more. Consumers that are faster than the load need less than that to
                // process all of it, unless they retry.
                last = last.max(Some(healed + self.model.contract.duration));
                if let WaitTarget::Group(id, _) = &wait.target {
                    last = last.max(self.model.groups.named(&id.0).map(|group| group.utilization.advanced));
                }
            }
        }
        last.map(|expiry| expiry.min(healed + LONGEST_EXTENSION))
    }

    /// The reason for each of `waits`, which are sorted by layer.
    fn classify(self, waits: &[Wait], has_settled: bool, findings: &Findings) -> Vec<Reason> {
        let mut earlier = EarlierLayers::default();
        let mut reasons = Vec::new();
        for wait in waits {
            let reason = if !has_settled {
                self.reason(wait, waits, &earlier, findings)
            } else if self.is_blocked(wait) {
                Reason::ReportedElsewhere
            } else {
                Reason::Overdue
            };
            match reason {
                Reason::Overdue => _ = earlier.overdue.get_or_insert(layer(wait)),
                Reason::NeedsTime(Delay::OpenTransaction) => earlier.has_open_transaction = true,
                Reason::NeedsTime(Delay::Timer(timer)) if layer(wait) == Layer::Cluster => earlier.timer = Some(timer),
                _ => {}
            }
            reasons.push(reason);
        }
        reasons
    }

    /// The first reason that applies to a wait that has outlasted `settle`.
    fn reason(self, wait: &Wait, waits: &[Wait], earlier: &EarlierLayers, findings: &Findings) -> Reason {
        let layer = layer(wait);
        let is_held_up = earlier.overdue.is_some_and(|overdue| overdue < layer);
        let pending_timer = self.pending_timer(wait);
        let unexplained = match pending_timer.or(earlier.timer) {
            Some(timer) => Reason::NeedsTime(Delay::Timer(timer)),
            None => Reason::Overdue,
        };
        if self.is_recent(wait) {
            Reason::Recent
        } else if layer == Layer::Transactions {
            // The `open_transactions` rule reports a transaction that has outlasted its timeout.
            if is_held_up || self.is_stranded(wait) || findings.found(Check::L6) > 0 {
                Reason::ReportedElsewhere
            } else if self.is_worker_transacting(wait) {
                Reason::Recent
            } else {
                Reason::NeedsTime(Delay::OpenTransaction)
            }
        } else if let Some(class) = self.standstill(wait) {
            Reason::Standstill(class)
        } else if earlier.has_open_transaction {
            Reason::NeedsTime(Delay::OpenTransaction)
        } else if self.is_blocked(wait) {
            Reason::ReportedElsewhere
        } else if self.is_throttled(wait) {
            Reason::NeedsTime(Delay::Throttle)
        } else if is_held_up {
            Reason::Overdue
        } else if layer == Layer::Cluster {
            unexplained
        } else if self.is_load_late() {
            Reason::NeedsTime(Delay::LateLoad)
        } else {
            match self.lag_cause(wait, waits) {
                // Do not report an idle group while a timer is pending, which may have kept the group from starting.
                Some((_, LagCause::Found(finding))) if finding.check == Check::IdleGroup && pending_timer.is_some() => {
                    unexplained
                }
                Some((client, LagCause::Found(finding))) => Reason::Client(client, finding),
                Some((_, LagCause::CatchingUp(rate))) => Reason::NeedsTime(Delay::CatchingUp(rate)),
                Some((_, LagCause::Gone)) => Reason::ReportedElsewhere,
                None => unexplained,
            }
        }
    }

    fn is_recent(self, wait: &Wait) -> bool {
        wait.since.step > 0 && self.now.time.since(wait.since.time) < slack::PROGRESS
    }

    fn pending_timer(self, wait: &Wait) -> Option<Timer> {
        self.last_timer(wait).filter(|timer| timer.is_pending(self.now.time))
    }

    /// Whether a wait is for a transaction that a worker began after the heal. That is not overdue, since a worker with
    /// a backlog always has one open.
    fn is_worker_transacting(self, wait: &Wait) -> bool {
        let model = self.model;
        let WaitTarget::Transaction(id) = &wait.target else {
            return false;
        };
        let last = model
            .transactions
            .begun
            .values()
            .rfind(|transaction| transaction.id == *id);
        last.is_some_and(|last| {
            Some(last.begun) > model.external.healed && model.groups.workers.of(last.node).is_some()
        })
    }

    /// Classifies a wait that can never end for a known reason.
    fn standstill(self, wait: &Wait) -> Option<Classification> {
        if self.is_stranded(wait) {
            return Some(self.model.excuse_stranded());
        }
        if let Some(weakness) = self.consumers_held_up_by(wait) {
            return Some(weakness.into());
        }
        if let Some(clause) = self.given_up_by_library(wait) {
            return Some(clause.into());
        }
        if let Some(setting) = self.unwatched_by(wait) {
            return Some(Classification::allowed(
                Clause::UnwatchedPartitions,
                format_args!("{setting}=false"),
            ));
        }
        if self.is_held_by_hung_members(wait) {
            return Some(Clause::HungMember.into());
        }
        let WaitTarget::Group(id, partition) = &wait.target else {
            return None;
        };
        if let Some(cause) = scaling::unreached_activation(self.model, id) {
            return Some(Classification::allowed(Clause::BelowActivation, cause));
        }
        if let Some(group) = self.model.groups.named(&id.0)
            && group.is_left_to_classic_members(self.model, self.nodes)
            && partition.is_none_or(|partition| group.owners.live(self.nodes, partition).next().is_none())
        {
            return Some(Weakness::ClassicMembersStall.into());
        }
        if let Some((group, partition)) = self.model.groups.named(&id.0).zip(*partition)
            && group.is_overlooked_by_static_leader(self.model, self.nodes, partition)
        {
            return Some(Weakness::StaticLeaderStall.into());
        }
        let share = self.model.shares.find(id, (*partition)?)?;
        Some(share.classify_stall(self.model, self.nodes)).filter(|class| *class != Classification::Violation)
    }

    /// The clause that applies if a client that the wait depends on has permanently stopped using its topic.
    fn given_up_by_library(self, wait: &Wait) -> Option<Clause> {
        let Settling { model, nodes, .. } = self;
        let (partition, clients) = match &wait.target {
            WaitTarget::Send(index) => {
                let send = model.sends.sends.at(*index);
                let Outcome::Failed(error) = send.outcome else {
                    return None;
                };
                let node = model.sends.nodes[send.program as usize];
                return model.excuse_stopped_producer(nodes, node, &model.sends.topic(send).0, error);
            }
            WaitTarget::Group(_, Some(partition)) => (model.find(*partition)?, self.involved(wait).1),
            WaitTarget::Reader(index) => {
                let partition = &model.partitions[*index];
                let is_of_predecessor =
                    |stream: &&Stream| model.predecessors(partition).any(|old| old.index == stream.partition);
                let former = model.reads.streams().iter().filter(is_of_predecessor);
                (partition, former.map(|stream| stream.node).collect())
            }
            _ => return None,
        };
        let topic = &model.topics[partition.topic?].name;
        let is_kept = clients
            .into_iter()
            .any(|node| model.keeps_deleted_id(nodes, node, topic));
        is_kept.then_some(Clause::KeptTopicId)
    }

    /// The name of the disabled setting that kept a group from noticing that the wait's partition was added.
    fn unwatched_by(self, wait: &Wait) -> Option<&'static str> {
        let model = self.model;
        let WaitTarget::Group(id, Some(partition)) = &wait.target else {
            return None;
        };
        let mut configs = model.groups.workers.of_group(id).map(|workers| &workers.consumer);
        let config = configs.find(|config| !config.trial_watch_partitions)?;
        let (group, log) = (model.groups.named(&id.0)?, model.find(*partition)?);
        let (_, assigned) = group.members.received;
        // The group's leader may have made the assignment with older metadata.
        let known = log.created? + millis(config.metadata_max_age_ms) + slack::PROGRESS;
        let first = model
            .partitions_of(&model.topics[log.topic?].name)
            .filter_map(|log| log.created)
            .min();
        let is_unnoticed = first < log.created && assigned.time < known && group.members.may_be_stable();
        (is_unnoticed && group.owners.owner(self.nodes, *partition).is_none())
            .then(|| consumer_setting(config.trial_client, "trial.watch.partitions", "trial.watch.partitions"))
    }

    /// A weakness that blocks one of the wait's consumers, provided that all of its lagging consumers are blocked.
    fn consumers_held_up_by(self, wait: &Wait) -> Option<Weakness> {
        let Settling { model, nodes, .. } = self;
        match &wait.target {
            WaitTarget::Reader(index) => {
                let is_held_up = |stream: &Stream| held_up_by(model, stream).is_some();
                let are_all_held_up = self.consumers(&model.partitions[*index], is_held_up).is_none();
                let mut streams = self.streams().filter(|stream| stream.partition == *index);
                streams
                    .find_map(|stream| held_up_by(model, stream))
                    .filter(|_| are_all_held_up)
            }
            WaitTarget::Group(id, Some(partition)) if wait.check != Check::L7 => {
                let owner = model.groups.named(&id.0)?.owners.owner(nodes, *partition)?;
                held_up_by(model, model.reads.find(owner, model.index_of(*partition)?)?)
            }
            _ => None,
        }
    }

    fn is_blocked(self, wait: &Wait) -> bool {
        super::transactions::is_blocked(self.model, self.nodes, wait)
    }

    /// Whether a quota or a replication throttle was holding back the awaited event when the trial ended.
    fn is_throttled(self, wait: &Wait) -> bool {
        let (Settling { model, nodes, .. }, now) = (self, self.now.time);
        let (partitions, clients) = self.involved(wait);
        let lately = SimTime(now.0.saturating_sub(slack::PROGRESS.as_nanos() as u64));
        let is_held = |partition: &&Partition| {
            let mut replicas = partition.replicas.iter();
            replicas.any(|replica| model.is_replica_throttled(partition.id, replica.node, now))
        };
        match wait.target {
            WaitTarget::Partition(_) => partitions.iter().any(is_held),
            _ => clients
                .into_iter()
                .any(|client| nodes.was_throttled(client, lately, now)),
        }
    }

    /// Whether the producers are behind schedule. A producer that cannot reach a partition at all does not count as
    /// merely late.
    fn is_load_late(self) -> bool {
        let sends = &self.model.sends;
        sends.is_behind(BEHIND) && sends.unreached(self.nodes).next().is_none()
    }

    /// Why the group or consumer of a wait lags although the cluster works.
    fn lag_cause(self, wait: &Wait, waits: &[Wait]) -> Option<(Client, LagCause)> {
        let Settling { model, nodes, now } = self;
        match &wait.target {
            WaitTarget::Reader(index) => {
                let (node, lag_cause) = self.lag_cause_of_reader(*index, &wait.text)?;
                Some((Client::Consumer(node), lag_cause))
            }
            WaitTarget::Group(id, _) if model.shares.groups.contains_key(id) => Some((
                Client::Group(id.clone()),
                super::share::lag_cause(model, id, &wait.text, now)?,
            )),
            WaitTarget::Group(id, _) => {
                let is_of_group = |wait: &&Wait| matches!(&wait.target, WaitTarget::Group(group, _) if group == id);
                let is_young = |wait: &Wait| self.is_recent(wait) || self.pending_timer(wait).is_some();
                let group_waits: Vec<&Wait> = waits
                    .iter()
                    .filter(is_of_group)
                    .filter(|wait| self.standstill(wait).is_none())
                    .collect();
                Some((
                    Client::Group(id.clone()),
                    model.groups.diagnose(id, &group_waits, is_young, (model, nodes), now)?,
                ))
            }
            _ => None,
        }
    }
}

fn layer(wait: &Wait) -> Layer {
    match wait.target {
        WaitTarget::Quorum | WaitTarget::Node(_) | WaitTarget::Partition(_) => Layer::Cluster,
        WaitTarget::Transaction(_) => Layer::Transactions,
        WaitTarget::Send(_) => Layer::Producers,
        WaitTarget::Group(..) | WaitTarget::Reader(_) => Layer::Consumers,
    }
}

impl Delay {
    fn advice(&self) -> String {
        match self {
            Delay::CutOff(limit) => format!("the trial was cut off: {limit}"),
            Delay::OpenTransaction => "a transaction had not reached transaction.timeout.ms yet: raise `settle`".into(),
            Delay::Timer(timer) => format!("it may have to wait for {timer}: raise `settle`"),
            Delay::Throttle => "a quota or a replication throttle still held it back: raise that, or `settle`".into(),
            Delay::LateLoad => "producers were still behind their schedule: raise `settle`, or lower `rate`".into(),
            Delay::CatchingUp(rate) => format!("it was still catching up, at {rate:.0} records/s: raise `settle`"),
        }
    }
}
