//! Which of a scenario's faults a trial put to the test: those that took effect, and met load.

use core::ops::RangeInclusive;
use core::time::Duration;

use reports::requirements::{Kind, NEMESIS, Requirement};

use crate::faults::quota::SetQuota;
use crate::faults::slow_program::SlowProgram;
use crate::faults::{Fault, FaultPlan, PlannedFault, Target};
use crate::history::{OfferedLoad, SimTime};
use crate::nemesis;
use crate::observers::activity::{AFTER_EFFECT, Activity};
use crate::scenario::Scenario;
use crate::world::FiredFault;

/// A fault meets load if that goes on for this long after the fault has begun.
const ONSET: Duration = Duration::from_secs(1);

/// A fault of the plan that took effect.
pub(in crate::runner) struct Injected<'a> {
    pub fired: &'a FiredFault,
    /// Its index in the scenario's `faults`, unless the nemesis drew it.
    entry: Option<usize>,
    /// Whether it could change anything, given load.
    has_effect: bool,
    /// The topics whose load it met.
    pub topics: Vec<&'a str>,
}

/// The faults of a trial that took effect.
pub(in crate::runner) fn injected<'a>(
    scenario: &Scenario,
    plan: &FaultPlan,
    results: &'a [FiredFault],
    activity: &'a Activity,
    load: &'a OfferedLoad,
) -> Vec<Injected<'a>> {
    let mut injected = Vec::new();
    let surroundings = scenario.surroundings(&[]);
    // The plan has the fixed faults in this order, with the drawn ones between them.
    let mut fixed = nemesis::fixed(scenario).into_iter().peekable();
    for (planned, fired) in plan.iter().zip(results) {
        let entry = fixed.next_if(|(_, next)| next == planned).map(|(entry, _)| entry);
        if !fired.fired {
            continue;
        }
        // A trigger may aim at the last records of a load.
        let is_lasting = !planned.fault.is_over_at_once();
        let from = match planned.occasions.when {
            Some(_) => SimTime::after(fired.from.since(SimTime::after(ONSET))),
            None if is_lasting => fired.to.min(fired.from + ONSET),
            None => fired.from + ONSET,
        };
        // What an operation has changed stays so.
        let until = if is_lasting {
            (fired.to + ONSET).max(fired.from + AFTER_EFFECT)
        } else {
            SimTime(u64::MAX)
        };
        let mut topics = Vec::from_iter(activity.topics_during(from..=until));
        let unsent = load.unsent.iter().filter(|unsent| (from..=until).contains(&unsent.at));
        topics.extend(unsent.map(|unsent| unsent.topic.as_str()));
        topics.dedup();
        topics.retain(|topic| reaches(scenario, &planned.fault, topic, &(fired.from..=until)));
        let is_idle_quota = planned.fault.of_kind::<SetQuota>().is_some() && !activity.has_throttled;
        let has_effect = !is_idle_quota && planned.fault.never_fires(&surroundings).is_none();
        // The heal at `duration` ends a fault that has only just begun.
        let healed = SimTime::after(scenario.duration);
        let is_cut_short = is_lasting && fired.to >= healed && fired.to < fired.from + ONSET;
        if !has_effect || is_cut_short && planned.occasions.when.is_none() {
            topics.clear();
        }
        injected.push(Injected {
            fired,
            entry,
            has_effect,
            topics,
        });
    }
    injected
}

/// Whether a fault can affect the records of a topic. One that is aimed at a partition or a client tests only their topics.
fn reaches(scenario: &Scenario, fault: &Fault, topic: &str, period: &RangeInclusive<SimTime>) -> bool {
    let targets = fault.targets();
    let mut each = targets.iter().flat_map(|(_, target)| target.each());
    targets.is_empty()
        || each.any(|target| match target {
            Target::LeaderOf(own, _) | Target::FollowerOf(own, _) | Target::AnotherFollowerOf(own, _) => {
                own == topic || own.starts_with("__")
            }
            Target::Client(instance) => {
                let name = instance.split('/').next().unwrap_or(instance);
                if let Some(workers) = scenario.workers.iter().find(|workers| workers.name == name) {
                    let takes_time = !workers.processing.is_zero() || workers.service.is_some();
                    let uses_topic = workers.subscription().chain(workers.outputs()).any(|own| own == topic);
                    (uses_topic || workers.pattern.is_some())
                        && runs_during(workers.start, workers.stop, period)
                        && (takes_time || fault.of_kind::<SlowProgram>().is_none())
                } else if let Some(producers) = scenario.producers.iter().find(|producers| producers.name == name) {
                    producers.topics.iter().any(|own| own == topic) && runs_during(producers.start, None, period)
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

impl Injected<'_> {
    /// Whether it met the load of a group that is still there when it ends. The scenario does not say what real programs read.
    pub fn meets(&self, scenario: &Scenario, group: &str) -> bool {
        let workers = Vec::from_iter(scenario.workers.iter().filter(|workers| workers.group == group));
        let consumers = Vec::from_iter(scenario.consumers.iter().filter(|one| one.name == group));
        let afterwards = self.fired.to.min(self.fired.from + AFTER_EFFECT)..=SimTime(u64::MAX);
        self.topics.iter().any(|topic| {
            let mut running = workers
                .iter()
                .filter(|one| runs_during(one.start, one.stop, &afterwards));
            workers.is_empty() && consumers.is_empty()
                || running.any(|one| one.pattern.is_some() || one.subscription().any(|own| own == *topic))
                || consumers.iter().any(|one| one.topic == *topic)
        })
    }

    /// A name for its entry that survives other seeds, other times, and most edits of the other entries.
    pub fn entry_name(&self, scenario: &Scenario) -> Option<String> {
        let name_of = |PlannedFault { fault, .. }: &PlannedFault| {
            let targets = Vec::from_iter(fault.targets().iter().map(|(_, target)| target.to_string()));
            if targets.is_empty() {
                fault.text(&Target::to_string)
            } else {
                format!("{} {}", fault.entry().key.name, targets.join(", "))
            }
        };
        let (earlier, own) = scenario.faults.split_at(self.entry?);
        let name = name_of(&own[0]);
        Some(match earlier.iter().filter(|other| name_of(other) == name).count() {
            0 => name,
            namesakes => format!("{name} ({})", namesakes + 1),
        })
    }
}

/// Each entry of `[[faults]]` must meet load in some trial, and so must some fault of the nemesis.
pub(super) fn requirements(scenario: &Scenario, injected: &[Injected<'_>]) -> Vec<Requirement> {
    let result = |name: String, entry: Option<usize>, why_idle: &str| {
        let requirement = Requirement::open(Kind::Fault, name);
        let own = injected.iter().filter(|fault| fault.entry == entry && fault.has_effect);
        match own.map(|fault| !fault.topics.is_empty()).max() {
            Some(true) => requirement.met(),
            Some(false) => {
                requirement.idle("it met no load: no record that it could affect was sent or read while it held")
            }
            None => requirement.idle(why_idle),
        }
    };
    let undrawn = &scenario.undrawn_faults;
    let mut requirements = Vec::from_iter(undrawn.iter().map(|(index, kind)| {
        let name = index.map_or(NEMESIS.to_owned(), |index| format!("{} ({kind})", index + 1));
        Requirement::open(Kind::Fault, name).idle("no seed drew it")
    }));
    let in_file = (0..).filter(|index| undrawn.iter().all(|(other, _)| *other != Some(*index)));
    for ((entry, planned), index) in scenario.faults.iter().enumerate().zip(in_file) {
        let why_idle = match planned.occasions.when {
            Some(_) => "its trigger never fired, or it had no effect",
            None => "it never took effect",
        };
        let name = format!("{} ({})", index + 1, planned.fault.entry().key.name);
        requirements.push(result(name, Some(entry), why_idle));
    }
    if let Some(nemesis) = &scenario.nemesis {
        let mut drawn = result(NEMESIS.to_owned(), None, "no drawn fault took effect");
        let weighted = nemesis.weights.iter().filter(|(_, weight)| *weight > 0);
        drawn.fault_kinds = weighted.map(|(kind, _)| kind.weight.name.to_owned()).collect();
        requirements.push(drawn);
    }
    requirements
}
