//! The trials of a search whose faults are drawn at random by the nemesis.
//!
//! Derived faults hit a program at one of its steps, and let it recover before the next fault. The nemesis also hits it
//! between steps, and while it is still recovering.

use core::time::Duration;

use broker_core::random::Random;
use sim_scenario::faults::{PlannedFault, Target};
use sim_scenario::nemesis::plan;
use sim_scenario::scenario::parse::parse;
use sim_scenario::scenario::{NemesisSpec, Scenario};

use super::{Derived, Search, with_restarts, with_second_instances};

/// A template with the nemesis's default weights for program faults. Cluster faults are left to the catalog, which
/// targets them precisely.
const NEMESIS: &str = r#"
programs = [{ name = "service", command = "service" }]
nemesis = { interval = "3s", duration = "4s" }
"#;
const SPAN: Duration = Duration::from_secs(30);

impl Search {
    /// Draws a nemesis trial. Returns `None` if no fault was drawn for a program that may be killed.
    pub(super) fn draw_nemesis(&self, random: &mut Random) -> Option<Derived> {
        let mut scenario = with_restarts(self.base.clone());
        if random.chance(0.5) {
            scenario = with_second_instances(scenario, |name| self.scalable.contains(name));
        }
        let start = self.subjects.begin;
        let stop = start + SPAN.min(self.budget.to_begin).min(self.budget.to_end);
        self.fit(&mut scenario, stop, Duration::ZERO);

        let template = parse("nemesis", "nemesis", NEMESIS)
            .expect("the text is valid")
            .scenario;
        let mut victims = Scenario {
            nemesis: template.nemesis.map(|spec| NemesisSpec { start, stop, ..spec }),
            ..scenario.clone()
        };
        victims.programs.retain(|group| {
            let subject = self.subjects.all.iter().find(|subject| subject.name == group.name);
            subject.is_some_and(|subject| subject.uses_kafka() && subject.spared.is_none())
        });
        let instances = Vec::from_iter(victims.programs.iter().flat_map(super::subjects::instances));
        let hits_victim = |planned: &PlannedFault| {
            let mut targets = planned.fault.targets().into_iter();
            targets.any(|(_, target)| matches!(target, Target::Client(name) if instances.contains(name)))
        };
        scenario.faults = plan(&victims, random.next_u64())
            .into_iter()
            .filter(hits_victim)
            .collect();
        (!scenario.faults.is_empty()).then_some(Derived {
            scenario,
            names: Vec::new(),
            owners: Vec::new(),
            groups: Vec::new(),
            recoveries: 0,
        })
    }
}
