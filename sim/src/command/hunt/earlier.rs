//! What becomes of a resumed hunt's findings when its build, quirks or scenario have changed.

use core::time::Duration;

use crate::hunt::corpus::{Earlier, Finding, Hunted};
use crate::runner::{Outcome, Wanted};
use crate::scenario::Scenario;
use crate::scenario::parse::parse;
use crate::sweep::executor::Executor;
use crate::sweep::story;
use crate::sweep::tally::Tally;

/// Runs an earlier finding again. If it still fails in the same way, it becomes a finding of this hunt.
///
/// # Errors
/// Why it does not.
pub fn recheck(
    earlier: &Earlier,
    current: &Scenario,
    hunted: &mut Hunted,
    executor: &dyn Executor,
) -> Result<(), &'static str> {
    let rerun = |text: &str| -> Result<Outcome, &'static str> {
        const UNREADABLE: &str = "this build cannot read its scenario";
        let mut scenario = parse(&current.name, &current.name, text)
            .map_err(|_| UNREADABLE)?
            .scenario;
        let failure = scenario.failure.clone().ok_or(UNREADABLE)?;
        if scenario.quirks.iter().any(|quirk| !current.quirks.contains(quirk)) {
            return Err("it was found with other quirks");
        }
        // A user who edits a scenario may have fixed it. Shipped ones also change with the release.
        if earlier.source != hunted.source && failure.version == env!("CARGO_PKG_VERSION") {
            return Err("the scenario has changed since");
        }
        scenario.allow.extend_from_slice(&current.allow);
        let outcome = executor.outcome(&scenario, failure.seed, Wanted::default());
        match outcome.judgement.failure() {
            Some(signature) if signature.to_string() == earlier.signature => Ok(outcome),
            Some(_) => Err("its trial now fails differently"),
            None => Err("its seed no longer reproduces it"),
        }
    };
    let shrunk = earlier
        .finding
        .shrunk
        .as_ref()
        .and_then(|text| Some((text, rerun(text).ok()?)));
    let (text, outcome) = match rerun(&earlier.finding.scenario) {
        Ok(outcome) => (&earlier.finding.scenario, outcome),
        Err(why) => shrunk.clone().ok_or(why)?,
    };
    hunted.findings.entry(earlier.signature.clone()).or_insert_with(|| {
        hunted.tally.merge(Tally::of(&outcome, Duration::ZERO, story::evidence));
        Finding {
            seed: outcome.seed,
            evidence: story::evidence(&outcome),
            scenario: text.clone(),
            shrunk: shrunk.map(|(text, _)| text.clone()),
        }
    });
    Ok(())
}
