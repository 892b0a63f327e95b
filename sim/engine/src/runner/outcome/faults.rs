//! Which of a scenario's faults a trial put to the test: those that took effect, and met load.

use core::time::Duration;

use reports::requirements::{Kind, NEMESIS, Requirement};

use crate::faults::{FaultPlan, PlannedFault, Target};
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
            fired.to + AFTER_EFFECT
        } else {
            SimTime(u64::MAX)
        };
        let mut topics = Vec::from_iter(activity.topics_during(from..=until));
        let unsent = load.unsent.iter().filter(|unsent| (from..=until).contains(&unsent.at));
        topics.extend(unsent.map(|unsent| unsent.topic.as_str()));
        topics.dedup();
        // The heal at `duration` ends a fault that has only just begun.
        let healed = SimTime::after(scenario.duration);
        if is_lasting && fired.to >= healed && fired.to < fired.from + ONSET && planned.occasions.when.is_none() {
            topics.clear();
        }
        injected.push(Injected { fired, entry, topics });
    }
    injected
}

impl Injected<'_> {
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
        let own = injected.iter().filter(|fault| fault.entry == entry);
        match own.map(|fault| !fault.topics.is_empty()).max() {
            Some(true) => requirement.met(),
            Some(false) => requirement.idle("it met no load: no record was sent or read while it held"),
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
    if scenario.nemesis.is_some() {
        requirements.push(result(NEMESIS.to_owned(), None, "no drawn fault took effect"));
    }
    requirements
}
