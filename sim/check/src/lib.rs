//! The checks of a trial: one model of the cluster, and many small rules that judge it.
//!
//! [`Checks`] is driven as an [`Observer`], and knows nothing in advance but a [`Contract`]. The model applies each event.
//! It has an outline of every replica's log and, per partition, a ledger of what was committed. The [`RULES`] then read
//! the model and what changed, and report violations and what the contract allows. Sends are judged when every
//! unknown outcome has been resolved: at the end, or in a long trial once retention has deleted their records.
//!
//! The cost of a fact does not depend on the length of any log, except at a truncation, a recovery or a role change.
//! The periodic checks of replication skip idle partitions.
#![forbid(unsafe_code)]

/// The scene of something that happened at a node. Unlike a method, it leaves the other fields free to be borrowed.
macro_rules! scene {
    ($checks:ident, $at:expr, $node:expr) => {
        $crate::model::Scene {
            at: $at,
            node: $node,
            reporter: $crate::rules::SETTLING,
            nodes: &$checks.nodes,
            policy: &$checks.policy,
            findings: &mut $checks.findings,
            drafts: &mut $checks.drafts,
            sightings: &mut $checks.sightings,
        }
    };
}

mod account;
mod authorization;
mod calm;
mod client;
mod client_libraries;
mod contract;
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
    self, At, Entry, Environment, Link, NOWHERE, Neglect, Observer, OfferedLoad, Printed, Traffic,
};
use sim_scenario::scenario::Scenario;

use crate::verdict::Findings;
use deadline::{Deadline, Excuses, Who, slack};
use liveness::settling::Settling;
use model::Model;
use model::nodes::Nodes;
use model::sightings::Sightings;
use model::witness::{Draft, Noted};
use policy::Policy;
use programs::{Comparison, Observed, Reported, Reporter};
use rules::Rules;

pub use crate::readers::id_set::IdSet;
pub use crate::readers::ids::{id_of, protobuf_fields};
pub use crate::readers::log_line::{error_line, log_message};
pub use account::{LostRecord, delays, records};
pub use contract::RecordsWanted;
pub use contract::{Contract, TopicContract};
pub use model::external::Derived;
pub use model::sightings::FailedStep;
pub use policy::MODEL_DEFECT;
pub use policy::{RuleInfo, RuleKind, Tier};
pub use programs::Distinct;
pub use programs::{Sequence, Step, StepKind};
pub use real_brokers::is_checked_on_kafka;
pub use rules::RULES;
pub use verdict::model_defect;

/// All checks of one trial.
///
/// Hand it every fact and every line of the history in the order in which they happened, ask [`Checks::settled`]
/// after the heal, and take the findings with [`Checks::finish`].
pub struct Checks {
    model: Model,
    nodes: Nodes,
    rules: Rules,
    counter: account::Counter,
    policy: Policy,
    periods: calm::Periods,
    findings: Findings,
    drafts: Vec<Draft>,
    sightings: Sightings,
    output: Vec<Printed>,
    now: At,
    /// The offset commit whose facts are arriving.
    commit: Option<model::groups::commit::Commit>,
    /// When the last silence of the programs began in which a certain loss was looked for.
    examined_silence: Option<At>,
    over_budget: Option<String>,
}

/// How the trial ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Finish<'a> {
    /// The healed cluster recovered and drained in time.
    pub settled: bool,
    /// A limit ended the trial before its time: this one. Nothing can be said of progress then.
    pub cut_off: Option<String>,
    /// Whose logs lie on which disks.
    pub logs: &'a SortedSet<(NodeId, TopicPartition)>,
}

/// What came out.
#[derive(Clone, Debug)]
pub struct Judged {
    /// Violations, and what the contract allows.
    pub findings: Findings,
    /// Counts of records.
    pub totals: Totals,
    /// Records that somebody was promised to keep: their sends were answered ok with `acks=1` or `acks=all`.
    pub promised: u64,
    /// What happened to the records of each topic and group.
    pub account: reports::account::Account,
    /// The records that `account` counts as lost.
    pub lost: Vec<LostRecord>,
    /// When each record was due and done, as far as [`Checks::with_records`] asked for that.
    pub records: records::Records,
    /// What the scenario's producers were offered.
    pub load: OfferedLoad,
    /// What all consumer groups together did.
    pub groups: GroupTotals,
    /// The cluster did all that it could: what is still waited for is explained by findings about its clients,
    /// or by a weakness of Kafka.
    pub is_explained: bool,
    /// When and where more replicas had lost records than their topic is made for, if ever.
    pub over_budget: Option<String>,
    /// What could not be checked, in a trial that is judged from the wire.
    pub unchecked: Vec<String>,
    /// What a verdict on pipelines assumes, in sentences that are the same for every seed.
    pub warnings: Vec<String>,
    /// Why what was checked does not amount to a pass.
    pub undecided: Option<String>,
    /// The witnesses of findings about real programs, as values.
    pub sequences: Vec<Sequence>,
    /// With real programs, the earliest finding of each cause that may fail the trial.
    pub distinct: Vec<Distinct>,
    /// What was compared, for each pipeline.
    pub compared: Vec<reports::checked::Counts>,
    /// The same with names, and with the invariants. `None` without pipelines and real programs.
    pub checked: Option<reports::checked::Checked>,
    /// Whether each invariant that was run held, by its index. `None` if its command broke.
    pub invariants: std::collections::BTreeMap<usize, Option<bool>>,
}

impl Checks {
    /// The checks of a trial of `scenario`, whose nodes people call so. Which faults are planned makes no difference:
    /// only what affects somebody counts.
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
            rules.retain(&|rule| rule.evidence <= Tier::Brokers);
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
            counter: account::Counter::new(contract),
            policy,
            periods: calm::Periods::default(),
            findings: Findings::default(),
            drafts: Vec::new(),
            sightings: Sightings {
                forbidden: (!contract.real_clients.is_empty()).then(|| contract.forbidden.clone()),
                ..Sightings::default()
            },
            output: Vec::new(),
            now: At::default(),
            commit: None,
            examined_silence: None,
            over_budget: None,
        }
    }

    /// The same for a trial in which programs of a user may take part, which use their clients as they like.
    pub fn with_own_programs(mut self, has_any: bool) -> Checks {
        self.model.contract.has_user_programs = has_any;
        self.policy.has_programs |= has_any;
        self
    }

    /// Asks for [`Judged::records`]. Only the list of sends can still be asked for after the first event.
    pub fn with_records(mut self, change: impl FnOnce(&mut RecordsWanted)) -> Checks {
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

    /// Whether the cluster has recovered and drained: one controller, every partition led and wholly committed, every
    /// replica in sync, every send ended, every consumer at the end.
    pub fn settled(&self) -> Result<(), Vec<String>> {
        self.settled_at(self.now)
    }

    fn settled_at(&self, now: At) -> Result<(), Vec<String>> {
        let mut waits: Vec<String> = self.settling().waits().into_iter().map(|wait| wait.text).collect();
        waits.extend(external::backlog::waits(&self.model, &self.nodes, now));
        if waits.is_empty() { Ok(()) } else { Err(waits) }
    }

    /// How many records have been judged and forgotten, and the highest uid among them.
    #[inline]
    pub fn forgotten(&self) -> (usize, Option<history::Uid>) {
        let sends = &self.model.sends;
        (sends.sends.end() - sends.sends.count(), sends.last_forgotten)
    }

    /// Whether this record is one of them.
    pub fn has_forgotten(&self, uid: history::Uid) -> bool {
        self.model.sends.has_forgotten(uid)
    }

    /// The findings so far.
    pub fn findings(&self) -> &Findings {
        &self.findings
    }

    /// Says when the first fault took effect, since the history does not show every kind. No ruling depends on it.
    pub fn with_first_fault(mut self, time: Option<history::SimTime>) -> Checks {
        self.sightings.first_fault = time;
        self
    }

    /// The findings, once nothing more will happen.
    pub fn finish(mut self, end: Finish<'_>) -> Judged {
        self.model.assess_losses(u64::MAX);
        self.rules
            .route_share_commits(&mut scene!(self, self.now, NOWHERE), &mut self.model);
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
        let scene = &mut scene!(self, self.now, NOWHERE);
        let is_explained = (end.settled || !has_cluster_settled) && settling.judge(&end, scene);
        self.settle_groups(self.now);
        let is_drained =
            has_cluster_settled || is_explained && !self.model.partitions.iter().any(model::Partition::is_stranded);
        let is_drained = is_drained && end.cut_off.is_none();
        self.place_sends(is_drained);
        let (totals, promised) = self.model.totals();
        let scene = &mut scene!(self, self.now, NOWHERE);
        self.rules.finish(scene, &self.model, &end);
        let pipelines = self.check_pipelines(&end);
        let programs = self.rules.programs.take().unwrap_or_default();
        let invariants = self.rules.invariants.take().unwrap_or_default();
        let shares = self.rules.share_outcomes.take().unwrap_or_default();
        let load = self.counter.topics.load.clone();
        let (account, lost, records) =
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
                sightings: &self.sightings,
                drafts: &self.drafts,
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
            account,
            lost,
            records,
            groups: self.model.groups.totals(),
            warnings: pipelines.warnings,
            compared: pipelines.counts,
            invariants: invariants.held,
            findings: self.findings,
            totals,
            promised,
            over_budget: self.over_budget,
            is_explained,
        }
    }

    fn check_pipelines(&mut self, end: &Finish<'_>) -> Comparison {
        if self.model.contract.pipelines.is_empty() || self.rules.outputs.is_none() {
            return Comparison::default();
        }
        let mut scene = scene!(self, self.now, NOWHERE);
        scene.reporter = rules::OUTPUTS;
        let observed = Observed::new(&self.model, &self.nodes, self.now);
        programs::pipelines::check(&observed, &mut Reporter(scene), end)
    }

    /// Ends the wait for programs that have lost a record and then fallen silent. It looks once in each silence.
    fn look_for_certain_loss(&mut self, now: At) {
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

    /// The model for the rules of pipelines, if the scenario has any.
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

    /// Something affected a node, or ended.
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
            Environment::DiskFailed { .. } | Environment::DiskFull { .. } => Noted::WentOffline,
            _ => Noted::Crashed(loss),
        };
        self.model.note_crash(at, node, &crashed);
        let scene = scene!(self, at, node);
        self.model.member_stopped(&scene, event);
        self.model.wire_process_ended(&scene);
    }
}

impl Observer for Checks {
    fn fact(&mut self, at: At, node: NodeId, event: &Event) {
        self.now = at;
        self.model.assess_losses(at.step);
        self.route_fact(at, node, event);
    }

    fn entry(&mut self, entry: &Entry) {
        self.now = entry.at;
        self.model.assess_losses(entry.at.step);
        self.route_entry(entry);
    }

    fn traffic(&mut self, at: At, link: Link, traffic: Traffic<'_>) {
        self.route_traffic(at, link, traffic);
    }

    fn look(&mut self, at: At, awaited: &[NodeId], hindered: &[NodeId]) {
        self.settle_groups(at);
        self.model.partitions.mark_idle(model::Partition::is_idle);
        let scene = &mut scene!(self, at, NOWHERE);
        self.model.wire.tick(scene, &self.model.config);
        self.model.adopt_configs(scene);
        self.model.assess_losses(u64::MAX);
        let delivery = |sent| Deadline::new(Who::Everyone, Excuses::Impairment, sent, slack::TICK);
        self.model
            .end_recreations(scene, |sent| scene.is_overdue(delivery(sent)));
        self.rules.route_share_commits(scene, &mut self.model);
        if self.policy.needs_timers() {
            self.periods.tick(scene, &self.model);
        }
        if let Some(period) = self.periods.fault_free {
            self.rules.fault_free_tick(scene, &self.model, period);
        }
        if let Some(period) = self.periods.calm {
            self.rules.calm_tick(scene, &self.model, period);
        }
        self.rules.tick(scene, &self.model, awaited, hindered);
        self.look_for_certain_loss(at);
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
        self.rules.spins(&mut scene!(self, at, node), &self.model, wakes);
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
        let scene = &mut scene!(self, at, node);
        self.rules.not_durable(scene, &self.model, partition, &offsets);
    }

    fn neglected(&mut self, at: At, node: NodeId, client: NodeId, how: Neglect) {
        let scene = &mut scene!(self, at, node);
        self.rules.neglected(scene, &self.model, client, how);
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
            && !external::backlog::has_unanswered_input(&self.model, &self.nodes, now)
            && self.settled_at(now).is_ok()
    }
}
