//! The checks of a trial: one model of the cluster, and many small rules that judge it.
//!
//! [`Checks`] is driven as an [`Observer`], and knows nothing in advance but a [`Contract`]. Each event is first
//! applied to the model, which holds an outline of every replica's log and each partition's committed log. The
//! [`RULES`] then read the model and the change, and report findings: violations, and behaviour that the contract
//! allows. A send is judged once its outcome is known for certain: at the end, or in a long trial once retention has
//! deleted its record.
//!
//! The cost of an event does not depend on the length of any log, except at a truncation, a recovery or a role change.
//! The periodic replication checks skip idle partitions.
#![forbid(unsafe_code)]

/// Builds the rule context for an event at a node. This is a macro because a method would borrow all fields of
/// `Checks`.
macro_rules! context {
    ($checks:ident, $at:expr, $node:expr) => {
        $crate::model::Context {
            at: $at,
            node: $node,
            reporter: $crate::rules::SETTLING,
            nodes: &$checks.nodes,
            policy: &$checks.policy,
            findings: &mut $checks.findings,
            pending_witnesses: &mut $checks.pending_witnesses,
            observations: &mut $checks.observations,
        }
    };
}

mod authorization;
mod calm;
mod client;
mod client_libraries;
mod contract;
mod counts;
mod deadline;
mod dispatch;
mod durability;
mod external;
mod groups;
pub mod inspect;
mod kafka;
mod liveness;
mod log;
mod model;
mod outputs;
mod policy;
pub mod programs;
mod quorum;
mod readers;
mod real_brokers;
mod replication;
mod route;
mod rule;
mod rules;
mod settings;
mod share;
mod share_route;
mod throttling;
mod traffic;
mod transactions;
mod verdict;
pub mod view;
mod wire;

use core::ops::Range;

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::Event;
use broker_core::types::{NodeId, Offset, TopicPartition};
use bytes::Bytes;
use reports::record::{GroupTotals, Totals};
use sim_events::history::{
    self, At, Entry, Environment, Link, NOWHERE, Observer, OfferedLoad, Printed, ResponseAnomaly, Traffic,
};
use sim_scenario::scenario::Scenario;

use crate::verdict::Findings;
use deadline::{Deadline, Excuses, Scope, slack};
use liveness::settling::Settling;
use model::Model;
use model::nodes::Nodes;
use model::observations::Observations;
use model::witness::{NoteKind, PendingWitness};
use policy::Policy;
use programs::{Comparison, Observed, Reported, Reporter};
use rules::Rules;

pub use crate::readers::id_set::IdSet;
pub use crate::readers::ids::{id_of, protobuf_fields};
pub use crate::readers::log_line::{error_line, log_message};
pub use contract::RecordOptions;
pub use contract::{Contract, TopicContract};
pub use counts::{LostRecord, delays, records};
pub use model::external::Derived;
pub use model::observations::FailedStep;
pub use policy::MODEL_DEFECT;
pub use policy::{EvidenceLevel, RuleInfo, RuleKind};
pub use programs::Distinct;
pub use programs::{Sequence, Step, StepKind};
pub use real_brokers::is_checked_on_kafka;
pub use rules::RULES;
pub use verdict::model_defect;

/// All checks of one trial.
///
/// Feed it every event and history entry in the order in which they happened, poll [`Checks::settled`] once the faults
/// have healed, and collect the findings with [`Checks::finish`].
pub struct Checks {
    model: Model,
    nodes: Nodes,
    rules: Rules,
    counter: counts::Counter,
    policy: Policy,
    periods: calm::Periods,
    findings: Findings,
    pending_witnesses: Vec<PendingWitness>,
    observations: Observations,
    output: Vec<Printed>,
    now: At,
    /// The offset commit whose events are currently arriving.
    commit: Option<model::groups::commit::Commit>,
    /// When programs last made progress, as of the last `check_for_certain_loss`, so that no silence is checked twice.
    examined_silence: Option<At>,
    over_budget: Option<String>,
}

/// How the trial ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Finish<'a> {
    /// The healed cluster recovered and drained in time.
    pub settled: bool,
    /// The limit that ended the trial early, if any. Progress cannot be judged in that case.
    pub cut_off: Option<String>,
    /// The partition logs that exist on each node's disk.
    pub logs: &'a SortedSet<(NodeId, TopicPartition)>,
}

/// The results of the checks.
#[derive(Clone, Debug)]
pub struct Judged {
    /// Violations, and behaviour that the contract allows.
    pub findings: Findings,
    pub totals: Totals,
    /// The number of records that were acknowledged with `acks=1` or `acks=all`.
    pub guaranteed: u64,
    /// What happened to the records of each topic and group.
    pub counts: reports::record_counts::RecordCounts,
    /// The records that are counted as lost.
    pub lost: Vec<LostRecord>,
    /// When each record was due and when it was done, to the extent requested with [`Checks::with_records`].
    pub records: records::Records,
    /// The load offered to the scenario's producers.
    pub load: OfferedLoad,
    /// Totals over all consumer groups.
    pub groups: GroupTotals,
    /// Whether every part that failed to settle is explained by a finding about a client, or by a weakness of Kafka.
    pub is_explained: bool,
    /// When and where more replicas lost records than their topic is configured to tolerate, if that ever happened.
    pub over_budget: Option<String>,
    /// What could not be checked, in a trial that is judged from the wire.
    pub unchecked: Vec<String>,
    /// The assumptions behind the verdict on pipelines, worded identically for every seed.
    pub warnings: Vec<String>,
    /// Why the trial cannot count as a pass, even without violations.
    pub undecided: Option<String>,
    /// The witnesses of findings about real programs, in structured form.
    pub sequences: Vec<Sequence>,
    /// With real programs, the earliest finding of each cause that may fail the trial.
    pub distinct: Vec<Distinct>,
    /// The counts of compared inputs and outputs, for each pipeline.
    pub compared: Vec<reports::checked::Counts>,
    /// Like `compared`, but with pipeline names and invariants. `None` if there are neither pipelines nor real
    /// programs.
    pub checked: Option<reports::checked::Checked>,
    /// Whether each invariant that was run held, by its index. `None` if its command broke.
    pub invariants: std::collections::BTreeMap<usize, Option<bool>>,
}

impl Checks {
    /// Creates the checks for a trial of `scenario`, given the nodes' display `names`. The fault plan is ignored: only
    /// faults that actually affect a node count.
    pub fn new(scenario: &Scenario, names: &SortedMap<NodeId, String>) -> Checks {
        Checks::of(&Contract::of(scenario, names))
    }

    /// The checks of a trial under `contract`, with every rule that its evidence supports.
    pub fn of(contract: &Contract) -> Checks {
        let (mut nodes, mut rules) = (Nodes::new(&contract.names, contract.round_trips), Rules::new(contract));
        nodes.disturbances.clients.extend(contract.real_clients.iter().copied());
        nodes.disturbances.brokers.clone_from(&contract.brokers);
        nodes.wall_clock = contract.wall_clock;
        if contract.is_from_wire {
            rules.retain(&|rule| rule.evidence <= EvidenceLevel::Brokers);
        }
        if contract.has_real_brokers {
            rules.retain(&|rule| real_brokers::RULES.iter().any(|(name, _)| *name == rule.name));
        }
        let mut policy = contract.policy.clone();
        policy.has_programs = contract.has_user_programs || !contract.real_clients.is_empty();
        rules.retain(&|rule| rule.kind != RuleKind::Timer || policy.needs_timers());
        Checks {
            model: Model::new(contract),
            nodes,
            rules,
            counter: counts::Counter::new(contract),
            policy,
            periods: calm::Periods::default(),
            findings: Findings::default(),
            pending_witnesses: Vec::new(),
            observations: Observations {
                forbidden: (!contract.real_clients.is_empty()).then(|| contract.forbidden.clone()),
                ..Observations::default()
            },
            output: Vec::new(),
            now: At::default(),
            commit: None,
            examined_silence: None,
            over_budget: None,
        }
    }

    /// Sets whether user-written programs take part, which may use their clients in any way.
    pub fn with_user_programs(mut self, has_any: bool) -> Checks {
        self.model.contract.has_user_programs = has_any;
        self.policy.has_programs |= has_any;
        self
    }

    /// Selects what [`Judged::records`] collects. After the first event, only the list of sends can still be requested.
    pub fn with_records(mut self, change: impl FnOnce(&mut RecordOptions)) -> Checks {
        let contract = &mut self.model.contract;
        change(&mut contract.records);
        if contract.records.readings {
            contract.forget_every = None;
        }
        self
    }

    /// Switches off the [`RULES`] for which `keep` returns false. Call it before the first event.
    pub fn with_rules(mut self, keep: impl Fn(RuleInfo) -> bool) -> Checks {
        self.rules.retain(&keep);
        self
    }

    /// Whether the cluster has recovered and drained: there is one controller, every partition has a leader and is
    /// fully committed, every replica is in sync, every send has completed, and every consumer has caught up. The error
    /// lists what is still pending.
    pub fn settled(&self) -> Result<(), Vec<String>> {
        self.settled_at(self.now)
    }

    fn settled_at(&self, now: At) -> Result<(), Vec<String>> {
        let mut waits: Vec<String> = self.settling().waits().into_iter().map(|wait| wait.text).collect();
        waits.extend(external::backlog::waits(&self.model, &self.nodes, now));
        if waits.is_empty() { Ok(()) } else { Err(waits) }
    }

    /// How many records have been judged and then forgotten (dropped to save memory), and the highest uid among them.
    #[inline]
    pub fn forgotten(&self) -> (usize, Option<history::Uid>) {
        let sends = &self.model.sends;
        (sends.sends.end() - sends.sends.count(), sends.last_forgotten)
    }

    /// Whether this record has been judged, and then dropped to save memory.
    pub fn has_forgotten(&self, uid: history::Uid) -> bool {
        self.model.sends.has_forgotten(uid)
    }

    /// The findings so far.
    pub fn findings(&self) -> &Findings {
        &self.findings
    }

    /// Sets when the first fault took effect, since the history does not show every kind of fault. This time has no
    /// effect on whether a finding is allowed.
    pub fn with_first_fault(mut self, time: Option<history::SimTime>) -> Checks {
        self.observations.first_fault = time;
        self
    }

    /// Runs the final checks and returns the results. Call it after the last event.
    pub fn finish(mut self, end: Finish<'_>) -> Judged {
        self.model.assess_losses(u64::MAX);
        self.rules
            .route_share_commits(&mut context!(self, self.now, NOWHERE), &mut self.model);
        // The cluster may have settled although real programs have not caught up.
        let has_cluster_settled = end.settled
            || self.model.contract.is_from_wire
                && self.settling().waits().is_empty()
                && !self.model.has_stuck_producer(&self.nodes);
        let settling = Settling {
            model: &self.model,
            nodes: &self.nodes,
            now: self.now,
        };
        let ctx = &mut context!(self, self.now, NOWHERE);
        let is_explained = (end.settled || !has_cluster_settled) && settling.judge(&end, ctx);
        self.settle_groups(self.now);
        let is_drained =
            has_cluster_settled || is_explained && !self.model.partitions.iter().any(model::Partition::is_stranded);
        let is_drained = is_drained && end.cut_off.is_none();
        self.locate_sends(is_drained);
        let (totals, guaranteed) = self.model.totals();
        let ctx = &mut context!(self, self.now, NOWHERE);
        self.rules.finish(ctx, &self.model, &end);
        let pipelines = self.check_pipelines(&end);
        let programs = self.rules.programs.take().unwrap_or_default();
        let invariants = self.rules.invariants.take().unwrap_or_default();
        let shares = self.rules.share_outcomes.take().unwrap_or_default();
        let load = self.counter.topics.load.clone();
        let (counts, lost, records) =
            self.counter
                .finish(&self.model, &self.nodes, &self.rules, self.now.time, is_drained);
        let contract = &self.model.contract;
        let observed = Observed::new(&self.model, &self.nodes, self.now);
        let has_programs = !contract.real_clients.is_empty();
        let checked = (has_programs || !contract.pipelines.is_empty())
            .then(|| programs::checked::checked(observed.contract, &pipelines.counts, &invariants.held));
        let (distinct, sequences) = if has_programs {
            let reported = Reported {
                findings: &mut self.findings,
                observations: &self.observations,
                pending_witnesses: &self.pending_witnesses,
                output: &self.output,
            };
            programs::explain(&observed, reported)
        } else {
            (Vec::new(), Vec::new())
        };
        Judged {
            distinct,
            sequences,
            checked,
            unchecked: [pipelines.unchecked, shares.unchecked, programs.unchecked].concat(),
            undecided: verdict::model_defect(&self.findings)
                .or(self.model.forgetting.missed.take())
                .or(shares.undecided)
                .or(programs.undecided)
                .or(pipelines.undecided)
                .or(invariants.undecided),
            load,
            counts,
            lost,
            records,
            groups: self.model.groups.totals(),
            warnings: pipelines.warnings,
            compared: pipelines.counts,
            invariants: invariants.held,
            findings: self.findings,
            totals,
            guaranteed,
            over_budget: self.over_budget,
            is_explained,
        }
    }

    fn check_pipelines(&mut self, end: &Finish<'_>) -> Comparison {
        if self.model.contract.pipelines.is_empty() || self.rules.outputs.is_none() {
            return Comparison::default();
        }
        let mut ctx = context!(self, self.now, NOWHERE);
        ctx.reporter = rules::OUTPUTS;
        let observed = Observed::new(&self.model, &self.nodes, self.now);
        programs::pipelines::check(&observed, &mut Reporter(ctx), end)
    }

    /// Lets the trial end early if programs have definitely lost a record and have since stopped making progress.
    /// Checks once per period without progress.
    fn check_for_certain_loss(&mut self, now: At) {
        let external = &self.model.external;
        if external.healed.is_none() || external.pipelines.is_empty() || self.model.contract.allows_missing_outputs {
            return;
        }
        let since = external::stalls::last_progress(&self.model).max(external.healed);
        if since != self.examined_silence
            && since.is_some_and(|since| now.time.since(since.time) >= external::backlog::SILENCE)
        {
            self.examined_silence = since;
            let observed = Observed::new(&self.model, &self.nodes, now);
            self.model.external.is_decided |= programs::pipelines::late::has_certain_loss(&observed);
        }
    }

    /// The view of the model that the pipeline rules read, if the scenario has pipelines.
    fn observed_pipelines(&self) -> Option<Observed<'_>> {
        (!self.model.contract.pipelines.is_empty()).then(|| Observed::new(&self.model, &self.nodes, self.now))
    }

    fn settling(&self) -> Settling<'_> {
        Settling {
            model: &self.model,
            nodes: &self.nodes,
            now: self.now,
        }
    }

    /// Handles the start or end of a fault or other environment change at a node.
    fn environment_changed(&mut self, at: At, node: NodeId, event: &Environment) {
        self.model.external.environment_changed(at, node, event);
        if let Environment::Listed(listing) = event {
            let rows = programs::listings::read(&self.model.contract.pipelines[listing.pipeline], listing);
            self.model.external.listed(at, listing, rows);
        }
        let Some(loss) = self.nodes.environment_changed(at, node, event) else {
            return;
        };
        if self.over_budget.is_none() {
            self.over_budget =
                durability::budget::exceeded(&self.model, &self.nodes).map(|how| format!("at {}: {how}", at.time));
        }
        self.model.wire.clients.forget(node);
        let crashed = match event {
            Environment::DiskFailed { .. } | Environment::DiskFull { .. } => NoteKind::WentOffline,
            _ => NoteKind::Crashed(loss),
        };
        self.model.note_crash(at, node, &crashed);
        let ctx = context!(self, at, node);
        self.model.member_stopped(&ctx, event);
        self.model.wire_process_ended(&ctx);
    }
}

impl Observer for Checks {
    fn event(&mut self, at: At, node: NodeId, event: &Event) {
        self.now = at;
        self.model.assess_losses(at.step);
        self.route_event(at, node, event);
    }

    fn entry(&mut self, entry: &Entry) {
        self.now = entry.at;
        self.model.assess_losses(entry.at.step);
        self.route_entry(entry);
    }

    fn traffic(&mut self, at: At, link: Link, traffic: Traffic<'_>) {
        self.route_traffic(at, link, traffic);
    }

    fn tick(&mut self, at: At, awaited: &[NodeId], hindered: &[NodeId]) {
        self.settle_groups(at);
        self.model.partitions.mark_idle(model::Partition::is_idle);
        let ctx = &mut context!(self, at, NOWHERE);
        self.model.wire.tick(ctx, &self.model.config);
        self.model.adopt_configs(ctx);
        self.model.assess_losses(u64::MAX);
        let delivery = |sent| Deadline::new(Scope::Everyone, Excuses::Impairment, sent, slack::TICK);
        self.model.end_recreations(ctx, |sent| ctx.is_overdue(delivery(sent)));
        self.rules.route_share_commits(ctx, &mut self.model);
        if self.policy.needs_timers() {
            self.periods.tick(ctx, &self.model);
        }
        if let Some(period) = self.periods.fault_free {
            self.rules.fault_free_tick(ctx, &self.model, period);
        }
        if let Some(period) = self.periods.calm {
            self.rules.calm_tick(ctx, &self.model, period);
        }
        self.rules.tick(ctx, &self.model, awaited, hindered);
        self.check_for_certain_loss(at);
        if self.model.start_forgetting() {
            self.forget_settled();
        }
    }

    fn segments(&mut self, node: NodeId, segments: &[(TopicPartition, Offset, Bytes)]) {
        self.scan_segments(node, &mut segments.iter().cloned());
    }

    fn scan_segments(&mut self, node: NodeId, segments: &mut dyn Iterator<Item = (TopicPartition, Offset, Bytes)>) {
        self.nodes.disks.read(node, segments);
    }

    fn wall_clock(&mut self, node: NodeId, period: history::ClockPeriod) {
        self.nodes.clocks.observe(node, period.rate);
    }

    fn overdue(&mut self, uid: history::Uid, due: history::SimTime) {
        self.model.sends.overdue.insert(uid, due);
    }

    fn spins(&mut self, at: At, node: NodeId, wakes: u32) {
        self.rules.spins(&mut context!(self, at, node), &self.model, wakes);
    }

    fn offered(&mut self, load: &OfferedLoad) {
        self.counter.topics.load.clone_from(load);
    }

    fn congested(&mut self, at: At) {
        self.nodes
            .disturbances
            .congested(None, self.now.time.min(at.time), at.time);
    }

    fn node_congested(&mut self, at: At, node: NodeId, until: history::SimTime) {
        self.nodes.disturbances.congested(Some(node), at.time, until);
    }

    fn not_durable(&mut self, at: At, node: NodeId, partition: TopicPartition, offsets: Range<Offset>) {
        let ctx = &mut context!(self, at, node);
        self.rules.not_durable(ctx, &self.model, partition, &offsets);
    }

    fn response_anomaly(&mut self, at: At, node: NodeId, client: NodeId, how: ResponseAnomaly) {
        let ctx = &mut context!(self, at, node);
        self.rules.neglected(ctx, &self.model, client, how);
    }

    fn settled(&self, now: At) -> Result<(), Vec<String>> {
        self.settled_at(now)
    }

    fn memory(&self) -> Option<u64> {
        (!self.model.contract.is_from_wire).then(|| self.model.bytes() as u64)
    }

    fn last_expiry(&self, now: At) -> Option<history::SimTime> {
        Settling { now, ..self.settling() }.last_expiry(&self.findings)
    }

    fn stores_to_search(&self) -> Vec<NodeId> {
        self.observed_pipelines()
            .map_or_else(Vec::new, |trial| programs::pipelines::late::stores_to_search(&trial))
    }

    fn awaits_outputs(&self, now: At) -> bool {
        self.observed_pipelines()
            .is_some_and(|trial| programs::pipelines::late::are_awaited(&trial, now))
    }

    fn invariant_input(&self, invariant: usize) -> Result<Vec<u8>, String> {
        self.model.json_lines(&self.model.contract.invariants[invariant])
    }

    fn is_settled(&self, now: At) -> bool {
        !self.model.groups.is_any_behind(&self.nodes, &self.model)
            && !external::backlog::has_pending_input(&self.model, &self.nodes, now)
            && self.settled_at(now).is_ok()
    }
}
