//! Turns the results of the scenario's `[[invariants]]` into findings.

use std::collections::BTreeMap;

use sim_events::history::{At, Entry, Environment, What};

use super::backlog;
use crate::Finish;
use crate::model::witness::{Line, Subject};
use crate::model::{Context, Evidence, Model};
use crate::readers::log_line::error_line;
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::Check;

#[derive(Default)]
pub(crate) struct Invariants {
    /// Whether each invariant that was run held, by its index. `None` if its command failed to give an answer.
    pub held: BTreeMap<usize, Option<bool>>,
    /// Why an invariant could not be judged, if any could not.
    pub undecided: Option<String>,
}

impl Rule for Invariants {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn entry(&mut self, ctx: &mut Context<'_>, model: &Model, entry: &Entry) {
        let What::Environment(Environment::InvariantChecked { invariant, violation }) = &entry.what else {
            return;
        };
        self.held
            .insert(*invariant, violation.as_ref().ok().map(Option::is_none));
        let name = &model.contract.invariants[*invariant].name;
        let why = match violation {
            Ok(None) => return,
            Ok(Some(message)) => match unfinished_work(ctx, model) {
                Some(work) => format!("it failed with `{}`, but {work}; raise `settle`", headline(message)),
                None => return report(ctx, name, message),
            },
            Err(failure) => {
                let mut lines = failure.lines();
                let how = lines.next().unwrap_or_default();
                let printed = error_line(lines).map(|line| format!(" after printing `{line}`"));
                format!("its command {how}{}", printed.unwrap_or_default())
            }
        };
        self.leave_undecided(name, &why);
    }

    fn finish(&mut self, _: &mut Context<'_>, model: &Model, _: &Finish<'_>) {
        for (index, invariant) in model.contract.invariants.iter().enumerate() {
            if !self.held.contains_key(&index) {
                self.leave_undecided(
                    &invariant.name,
                    "only `trial run --exec` runs it, once the programs have caught up",
                );
            }
        }
    }
}

impl Invariants {
    fn leave_undecided(&mut self, name: &str, why: &str) {
        self.undecided
            .get_or_insert(format!("the invariant `{name}` could not be judged: {why}"));
    }
}

/// Describes work that was left undone because `settle` ran out. An invariant may depend on that work.
fn unfinished_work(ctx: &Context<'_>, model: &Model) -> Option<String> {
    let mut partitions = model.partitions.iter();
    if let Some(partition) =
        partitions.find(|partition| !partition.committed_log.batches.is_empty() && model.is_undiscovered(partition))
    {
        return Some(format!(
            "the service had not found the new partition {}",
            partition.label
        ));
    }
    let uncommitted = backlog::uncommitted(model, ctx.nodes, |node| ctx.nodes.is_up(node));
    let is_late = model
        .external
        .healed
        .is_some_and(|healed| ctx.at.time >= healed.time + model.contract.settle);
    uncommitted.into_iter().next().filter(|_| is_late).map(|task| task.text)
}

fn headline(message: &str) -> &str {
    error_line(message.lines()).unwrap_or_default()
}

fn report(ctx: &mut Context<'_>, name: &str, message: &str) {
    let at = ctx.at;
    let printed = message
        .lines()
        .map(|line| Line::new(at, format!("the invariant printed: {line}")));
    ctx.bare_violation(Check::Own, name, || {
        Evidence::from(format!("the invariant `{name}` is violated: {}", headline(message)))
            .and(printed)
            .about(Subject::during(At::default()..at))
    });
}
