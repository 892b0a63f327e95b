//! Records a search's faults and trials in a [`FaultTable`].

use std::collections::BTreeSet;

use reports::faults::FaultTable;
use sim_events::checks::{Check, Clause, Ruling};
use sim_runner::trial::Outcome;

use super::kinds::Action;
use super::{Derived, Search};

const COLUMNS: [(Action, &str); 7] = [
    (Action::Kill, "kill"),
    (Action::Stop, "stop"),
    (Action::Pause, "pause"),
    (Action::Lose, "lose"),
    (Action::Delay, "delay"),
    (Action::LoseAndKill, "lose+kill"),
    (Action::Other, "other"),
];

impl Search {
    /// Replaces the faults in `table` with those of this search, keeping existing counts. Returns whether the set of
    /// faults is unchanged.
    pub fn list_in(&self, table: &mut FaultTable) -> bool {
        let known = core::mem::take(&mut table.faults);
        for attempt in &self.attempts {
            let column = COLUMNS.iter().find(|(action, _)| *action == attempt.kind.action());
            let mut fault = known.get(&attempt.name()).cloned().unwrap_or_default();
            fault.kind = attempt.kind.name().to_owned();
            fault.step.clone_from(&attempt.target);
            fault.action = column.expect("each action has a column").1.to_owned();
            table.faults.insert(attempt.name(), fault);
        }
        table.columns = COLUMNS.map(|(_, name)| name.to_owned()).into();
        table.left_out = self.left_out.iter().cloned().collect();
        known.keys().eq(table.faults.keys())
    }
}

impl Derived {
    /// Adds this trial to the counts in `table`.
    pub fn count_in(&self, table: &mut FaultTable, outcome: &Outcome) {
        table.nemesis.now += u64::from(self.groups.is_empty());
        table.combinations.now += self.recoveries;
        for (group, name) in self.groups.iter().zip(&self.names) {
            let Some(fault) = table.faults.get_mut(name) else {
                table.combinations.now += 1;
                continue;
            };
            let mut group_faults = self
                .owners
                .iter()
                .zip(&outcome.fired)
                .filter(|(owner, _)| group.contains(owner))
                .peekable();
            // Only odd-record attempts have no faults by design. Any other attempt without faults was scheduled after
            // the command had ended.
            let has_begun = group_faults.peek().is_some() || self.scenario.command.is_none();
            fault.took_effect.now += u64::from(has_begun && group_faults.all(|(_, fired)| *fired));
            fault.tried.now += 1;
        }
        let allowed = outcome
            .findings
            .kept()
            .iter()
            .filter_map(|finding| match (finding.check, &finding.ruling) {
                // Ignore inputs that the derived fault itself deleted, since no setting could have saved them.
                _ if finding.clause == Some(Clause::DeletionIgnoresConsumers) => None,
                (Check::MissingOutput | Check::DuplicateOutput | Check::LostWrite, Ruling::Allowed(why)) => {
                    Some(format!("{} ({why})", finding.check.id()))
                }
                _ => None,
            });
        for what in allowed.collect::<BTreeSet<_>>() {
            *table.allowed.entry(what).or_default() += 1;
        }
    }
}
