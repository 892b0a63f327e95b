//! Decides which of a scenario's faults a trial really tested: they must take effect, overlap with load, and hit a node
//! that has work.

use core::ops::RangeInclusive;
use core::time::Duration;

use broker_core::sorted::SortedMap;
use broker_core::types::NodeId;
use reports::record_counts::Cause;
use reports::requirements::{Kind, NEMESIS, Requirement, Status};
use sim_events::history::{OfferedLoad, SimTime};
use sim_scenario::faults::alter_config::AlterConfig;
use sim_scenario::faults::create_partitions::CreatePartitions;
use sim_scenario::faults::delete_records::DeleteRecords;
use sim_scenario::faults::delete_topic::DeleteTopic;
use sim_scenario::faults::http_error::HttpError;
use sim_scenario::faults::omit_topic::OmitTopic;
use sim_scenario::faults::quota::SetQuota;
use sim_scenario::faults::reassign::{Plan, Reassign};
use sim_scenario::faults::slow_program::SlowProgram;
use sim_scenario::faults::throttle_replication::ThrottleReplication;
use sim_scenario::faults::{ExchangeFault, Fault, FaultPlan, PlannedFault, Target};
use sim_scenario::nemesis;
use sim_scenario::scenario::{Request, Scenario};
use sim_world::world::FiredFault;

use crate::observers::activity::{AFTER_EFFECT, Activity, TAIL};

/// A fault that is healed sooner than this has barely begun. Clients also need this long to resume after a fault.
const ONSET: Duration = Duration::from_secs(1);

/// The faults that affect connections. They test something only if both ends have traffic.
pub(super) const BETWEEN_NODES: [&str; 6] = ["partition", "link", "one_way", "drop", "hold", "load_balancer"];

/// A fault of the plan that took effect.
pub(in crate::trial) struct InjectedFault<'a> {
    pub fired: &'a FiredFault,
    /// The fault's key in a scenario file, such as `kill`.
    pub kind: &'static str,
    /// The index in the scenario's `faults`, or `None` if the nemesis drew the fault.
    entry: Option<usize>,
    /// Why the fault tested nothing regardless of load, and how to fix the scenario.
    why_idle: Option<&'static str>,
    /// The programs whose instances the fault targeted.
    pub programs: Vec<&'a str>,
    /// The topics that had load which the fault could affect.
    pub topics: Vec<&'a str>,
    /// Whether the fault hit a real program that was under HTTP load. That counts as load even if no record results.
    meets_requests: bool,
}

/// The faults of a trial that took effect.
pub(in crate::trial) fn injected<'a>(
    scenario: &Scenario,
    plan: &FaultPlan,
    results: &'a [FiredFault],
    activity: &'a Activity,
    load: &'a OfferedLoad,
    clients: &'a SortedMap<NodeId, String>,
) -> Vec<InjectedFault<'a>> {
    let mut injected = Vec::new();
    let fault_context = scenario.surroundings(&[]);
    // The plan lists the fixed faults in this order, interleaved with the nemesis's random faults.
    let mut fixed = nemesis::fixed(scenario).into_iter().peekable();
    for (planned, fired) in plan.iter().zip(results) {
        let entry = fixed.next_if(|(_, next)| next == planned).map(|(entry, _)| entry);
        if !fired.fired {
            continue;
        }
        // A triggered fault may target the last records of the load, so its window starts slightly early.
        let is_lasting = !planned.fault.is_transient();
        let from = match planned.timing.when {
            Some(_) => SimTime::after(fired.from.since(SimTime::after(ONSET))),
            None if is_lasting => fired.to.min(fired.from + TAIL),
            None => fired.from + TAIL,
        };
        // The effect of a one-off operation is permanent, so its window never ends.
        let until = if !is_lasting {
            SimTime(u64::MAX)
        } else if scenario.is_judged_from_wire() {
            // The wire shows the sends that a fault held up only once their client has reconnected.
            fired.to + AFTER_EFFECT
        } else {
            (fired.to + ONSET).max(fired.from + AFTER_EFFECT)
        };
        let mut topics = Vec::from_iter(activity.topics_during(from..=until));
        let unsent = load.unsent.iter().filter(|unsent| (from..=until).contains(&unsent.at));
        // Records left unsent because a producer was down count only for faults that target a client.
        let hits_client = targets(&planned.fault).any(|target| matches!(target, Target::Client(_)));
        let unsent = unsent.filter(|unsent| hits_client || unsent.cause == Cause::Backpressure);
        topics.extend(unsent.map(|unsent| unsent.topic.as_str()));
        topics.dedup();
        topics.retain(|topic| reaches(scenario, activity, &planned.fault, topic, &(fired.from..=until)));
        let programs = Vec::from_iter(
            fired
                .targets
                .iter()
                .filter_map(|node| Some(clients.get(node)?.as_str())),
        );
        let is_idle_quota = planned.fault.of_kind::<SetQuota>().is_some() && !activity.has_throttled;
        let why_idle = if is_idle_quota {
            Some("no client was throttled; lower the quota, or correct its client id or user")
        } else if planned.fault.never_fires(&fault_context).is_some() {
            Some("it can have no effect; `trial lint` says what to change")
        } else if slows_no_work(scenario, &planned.fault, &programs) {
            Some("it multiplies a `processing` of 0; give the workers a `processing` time")
        } else if fired.is_partial {
            Some("its command succeeded only in part; leave out what the cluster refused")
        } else if !topics.is_empty() && hits_only_idle_nodes(scenario, activity, &planned.fault, fired, clients) {
            Some("its target had no work; aim it at a member that has partitions, or at a partition's leader")
        } else {
            None
        };
        // All faults are healed at `duration`, which may end one that has only just begun.
        let healed = SimTime::after(scenario.duration);
        let is_cut_short = is_lasting && fired.to >= healed && fired.to < fired.from + ONSET;
        let is_idle = why_idle.is_some() || is_cut_short && planned.timing.when.is_none();
        if is_idle {
            topics.clear();
        }
        let is_real = |name: &&str| *name == Request::HOST || scenario.programs.iter().any(|one| one.name == *name);
        let [from, until] = [from, until].map(|time| time.since(SimTime::after(load.origin)).min(scenario.duration));
        let has_requests = (scenario.requests.iter()).any(|request| request.count_between(from, until) > 0.0);
        // These faults fire only when they match a request, so having fired proves that there was load.
        let hits_request =
            planned.fault.of_kind::<ExchangeFault>().is_some() || planned.fault.of_kind::<HttpError>().is_some();
        let meets_requests = !is_idle && (hits_request || has_requests && programs.iter().any(is_real));
        injected.push(InjectedFault {
            fired,
            kind: planned.fault.entry().key.name,
            entry,
            why_idle,
            programs,
            topics,
            meets_requests,
        });
    }
    injected
}

fn targets(fault: &Fault) -> impl Iterator<Item = &Target> {
    fault.targets().into_iter().flat_map(|(_, target)| target.each())
}

fn slows_no_work(scenario: &Scenario, fault: &Fault, programs: &[&str]) -> bool {
    let takes_no_time =
        |name: &&str| (scenario.workers.iter()).any(|one| one.name == *name && one.processing.is_zero());
    fault.of_kind::<SlowProgram>().is_some() && programs.iter().all(takes_no_time)
}

/// Whether a fault targeted only idle nodes: consumers without records, and brokers that have no records and are not
/// KRaft voters.
fn hits_only_idle_nodes(
    scenario: &Scenario,
    activity: &Activity,
    fault: &Fault,
    fired: &FiredFault,
    clients: &SortedMap<NodeId, String>,
) -> bool {
    let kind = fault.entry().key.name;
    // An operation, such as adding a broker, gives its target work.
    if fault.is_transient() && kind != "restart" {
        return false;
    }
    let is_idle = |node: &NodeId| {
        let is_judged = match clients.get(node) {
            Some(name) => {
                scenario.workers.iter().any(|workers| workers.name == *name)
                    || scenario.consumers.iter().any(|consumers| consumers.name == *name)
            }
            None => !scenario.admits_real_clients() && !scenario.cluster.voter_ids().contains(&node.0),
        };
        is_judged && activity.is_idle(*node, fired.from)
    };
    let mut nodes = fired.targets.clone();
    if BETWEEN_NODES.contains(&kind) && targets(fault).any(|target| matches!(target, Target::Client(_))) {
        nodes.retain(|node| clients.contains_key(node));
    }
    !nodes.is_empty() && nodes.iter().all(is_idle)
}

/// The topic that an operation changes, if it is about a single one.
fn operated_topic(fault: &Fault) -> Option<&String> {
    let moved = fault.of_kind::<Reassign>().and_then(|reassign| match &reassign.plan {
        Plan::Spread { topic, .. } => Some(topic),
        Plan::Explicit(moves) if moves.iter().all(|one| one.topic == moves[0].topic) => Some(&moves.first()?.topic),
        _ => None,
    });
    moved
        .or(fault.of_kind::<AlterConfig>().map(|one| &one.topic))
        .or(fault.of_kind::<CreatePartitions>().map(|one| &one.topic))
        .or(fault.of_kind::<DeleteRecords>().map(|one| &one.topic))
        .or(fault.of_kind::<DeleteTopic>().map(|one| &one.topic))
        .or(fault.of_kind::<OmitTopic>().map(|one| &one.topic))
        .or(fault.of_kind::<ThrottleReplication>().map(|one| &one.topic))
}

/// Whether a fault can affect the records of a topic. A fault that targets a topic or a client affects only that
/// topic's or client's records.
fn reaches(
    scenario: &Scenario,
    activity: &Activity,
    fault: &Fault,
    topic: &str,
    period: &RangeInclusive<SimTime>,
) -> bool {
    let is_affected = |target: &str| target == topic || target.starts_with("__");
    if let Some(target) = operated_topic(fault) {
        return is_affected(target);
    }
    targets(fault).next().is_none()
        || targets(fault).any(|target| match target {
            Target::LeaderOf(target, index)
            | Target::FollowerOf(target, index)
            | Target::AnotherFollowerOf(target, index) => {
                is_affected(target) && !activity.is_left_empty(target, *index)
            }
            Target::Client(instance) => {
                let name = instance.split('/').next().unwrap_or(instance);
                if let Some(workers) = scenario.workers.iter().find(|workers| workers.name == name) {
                    let uses_topic = workers
                        .subscription()
                        .chain(workers.outputs())
                        .any(|target| target == topic);
                    (uses_topic || workers.pattern.is_some()) && runs_during(workers.start, workers.stop, period)
                } else if let Some(producers) = scenario.producers.iter().find(|producers| producers.name == name) {
                    // The producer's last sends may still be in flight.
                    let from = period.start().since(SimTime::after(ONSET));
                    let until = period.end().since(SimTime(0)).min(scenario.duration);
                    producers.topics.iter().any(|target| target == topic)
                        && from < until
                        && producers.records(from, until) > 0.0
                } else if let Some(consumers) = scenario.consumers.iter().find(|consumers| consumers.name == name) {
                    consumers.topic == topic && runs_during(consumers.start, None, period)
                } else {
                    true
                }
            }
            _ => true,
        })
}

fn runs_during(start: Duration, stop: Option<Duration>, period: &RangeInclusive<SimTime>) -> bool {
    SimTime::after(start) <= *period.end() && stop.is_none_or(|stop| *period.start() <= SimTime::after(stop))
}

impl InjectedFault<'_> {
    /// Whether the fault overlapped with the load of a group that still runs when the fault ends. Any topic counts for
    /// a group of real programs, because the scenario does not say what they read.
    pub fn meets(&self, scenario: &Scenario, group: &str) -> bool {
        let workers = Vec::from_iter(scenario.workers.iter().filter(|workers| workers.group == group));
        let consumers = Vec::from_iter(scenario.consumers.iter().filter(|one| one.name == group));
        let afterwards = self.fired.to.min(self.fired.from + AFTER_EFFECT)..=SimTime(u64::MAX);
        self.topics.iter().any(|topic| {
            let mut running = workers
                .iter()
                .filter(|one| runs_during(one.start, one.stop, &afterwards));
            workers.is_empty() && consumers.is_empty()
                || running.any(|one| one.pattern.is_some() || one.subscription().any(|target| target == *topic))
                || consumers.iter().any(|one| one.topic == *topic)
        })
    }

    /// A name for the fault's `[[faults]]` entry that is stable across seeds, changes of timing, and most edits to
    /// other entries.
    pub fn entry_name(&self, scenario: &Scenario) -> Option<String> {
        let name_of = |PlannedFault { fault, .. }: &PlannedFault| {
            let targets = Vec::from_iter(fault.targets().iter().map(|(_, target)| target.to_string()));
            if targets.is_empty() {
                fault.text(&Target::to_string)
            } else {
                format!("{} {}", fault.entry().key.name, targets.join(", "))
            }
        };
        let (earlier, target) = scenario.faults.split_at(self.entry?);
        let name = name_of(&target[0]);
        Some(match earlier.iter().filter(|other| name_of(other) == name).count() {
            0 => name,
            duplicates => format!("{name} ({})", duplicates + 1),
        })
    }
}

/// The requirements on faults: each `[[faults]]` entry, and at least one fault of the nemesis, must overlap with load
/// in some trial.
pub(super) fn requirements(scenario: &Scenario, injected: &[InjectedFault<'_>]) -> Vec<Requirement> {
    let result = |name: String, entry: Option<usize>, why_idle: &str| {
        let requirement = Requirement::open(Kind::Fault, name);
        let mut target = injected.iter().filter(|fault| fault.entry == entry);
        if target
            .clone()
            .any(|fault| !fault.topics.is_empty() || fault.meets_requests)
        {
            return requirement.met();
        }
        let without_load =
            "it met no load, since no record that it could affect was sent or read; move it to a time with load";
        requirement.idle(
            target
                .next()
                .map_or(why_idle, |fault| fault.why_idle.unwrap_or(without_load)),
        )
    };
    let undrawn = &scenario.undrawn_faults;
    let mut requirements = Vec::from_iter(undrawn.iter().map(|(index, kind)| {
        let name = index.map_or(NEMESIS.to_owned(), |index| format!("{} ({kind})", index + 1));
        Requirement::open(Kind::Fault, name).idle("no seed drew it; run more seeds, or raise `sometimes`")
    }));
    let in_file = (0..).filter(|index| undrawn.iter().all(|(other, _)| *other != Some(*index)));
    for ((entry, planned), index) in scenario.faults.iter().enumerate().zip(in_file) {
        let why_idle = match planned.timing.when {
            Some(_) => "its trigger never fired, or it had no effect; change its `when`, or run more seeds",
            None => "it never took effect; change its target or its time",
        };
        let name = format!("{} ({})", index + 1, planned.fault.entry().key.name);
        requirements.push(result(name, Some(entry), why_idle));
    }
    if scenario.nemesis.is_some() {
        let why_idle = "no drawn fault took effect; shorten its `interval`, or run more seeds";
        requirements.push(result(NEMESIS.to_owned(), None, why_idle));
    }
    for requirement in requirements.iter_mut().filter(|one| scenario.self_test && one.is_idle) {
        requirement.status = Status::Accepted;
        requirement.reason = "the faults of a self-test need not touch any work".to_owned();
    }
    requirements
}
