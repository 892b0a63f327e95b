//! `--regressions`: replays a project's committed findings, each of which becomes a row of the hunt's summary.

use std::io;
use std::path::Path;
use std::sync::Arc;

use reports::escape::terminal;
use reports::run::{FailureSummary, ScenarioSummary};
use reports::summary::SummaryRow;
use sim_events::checks::{Check, Word};
use sim_programs::executors::virtual_time::VirtualTime;
use sim_runner::load::files::{self, Found};
use sim_runner::sweep::accepting::Accepting;
use sim_runner::sweep::counters::Counters;
use sim_runner::sweep::executor::Executor as _;
use sim_runner::sweep::keep::Store;
use sim_runner::sweep::summary::{Notes, summarize};
use sim_runner::sweep::{describe, identity};
use sim_runner::trial::Wanted;
use sim_runner::trial::outcome::{Accepted, Signature};
use sim_scenario::toml_file::error::ScenarioError;

use crate::backend::Backend;
use crate::exit::Exit;
use crate::nearby::Nearby;
use crate::overrides::Overrides;
use crate::plan::{self, PlanError};
use crate::printer::Printer;
use crate::recorded;
use crate::summary::command;
use crate::trial_line::TrialLine;

/// A committed finding that was replayed.
pub struct Regression {
    pub summary: ScenarioSummary,
    /// The exit code that `trial replay` would return for the finding.
    pub exit: Exit,
}

/// Replays the findings below `folder`. A finding that cannot be run counts as a failure, but does not stop the others.
pub fn replay_all(
    folder: &Path,
    backend: &Backend<'_>,
    store: &Store,
    printer: &mut Printer,
) -> Result<Vec<Regression>, PlanError> {
    let scan = files::scan(&[folder.to_owned()]);
    for error in scan.errors {
        match error {
            // Only warn about a missing folder: Git does not track empty folders, so there is none before the first
            // finding.
            ScenarioError::Missing { .. } | ScenarioError::NothingThere { .. } if scan.found.is_empty() => {
                let warning = format!("warning: there are no committed findings in {}", folder.display());
                printer.report(terminal(&warning));
            }
            error => return Err(error.into()),
        }
    }
    let mut regressions = Vec::new();
    for mut finding in scan.found.into_iter().take_while(|_| !backend.is_stopped()) {
        finding.name.insert_str(0, "regressions/");
        let regression = replay(&finding, backend, store, printer).unwrap_or_else(|error| {
            printer.report(error.render(printer.terminal));
            let reason = "it could not be replayed; the command below says why";
            Regression {
                summary: without_verdict(&finding, reason),
                exit: error.exit(),
            }
        });
        regressions.push(regression);
        printer.flush();
    }
    Ok(regressions)
}

fn replay(
    finding: &Found,
    backend: &Backend<'_>,
    store: &Store,
    printer: &mut Printer,
) -> Result<Regression, PlanError> {
    let mut scenario = plan::load_to_exec(&finding.path, &[], &Overrides::default())?.scenario;
    scenario.name.clone_from(&finding.name);
    let failure = scenario.failure.as_ref().ok_or_else(|| {
        let file = terminal(&finding.path.to_string_lossy());
        let text = format!("{file} has no `[failure]`\n  hint: keep only the files of `findings/` in this folder");
        PlanError::Host(io::Error::other(text))
    })?;
    // Findings replay in virtual time, even if the hunt runs in real time.
    let mut executor = VirtualTime::new()?;
    executor.interrupted = Arc::clone(&backend.stop);
    // Other findings of the same trial may be accepted, but never the one that this regression test is about.
    let mut accepted = Accepted::from_iter(backend.known.values().flat_map(Accepted::clone));
    let recorded = Signature::from(failure.signature.clone());
    accepted.retain(|identity, _| match &failure.finding {
        Some(title) => identity.to_string() != *title,
        None => identity.check != recorded.check().map_or(recorded.verdict().as_str(), Check::name),
    });
    if !accepted.is_empty() {
        scenario.limits.after_violation = None;
    }
    let executor = Accepting {
        inner: Box::new(executor),
        known: &[(scenario.name.clone(), accepted)].into(),
    };

    let mut finished = executor.finished(&scenario, failure.seed, Wanted::files());
    let nearby = Nearby::is_needed(failure, &finished.outcome).then(|| {
        Nearby::run(failure, Nearby::SEEDS, backend.threads, |seed| {
            executor.outcome(&scenario, *seed, Wanted::default())
        })
    });
    let (comparison, exit) = recorded::compare(failure, &finished.outcome, nearby.as_ref());
    printer.say(format!("{}: {comparison}", terminal(&finding.name)));
    if !finished.outcome.reproduces(failure)
        && let Some(nearby) = &nearby
        && let Some(seed) = nearby.reproduced.first().or(nearby.failed_differently.first())
    {
        finished = executor.finished(&scenario, *seed, Wanted::files());
    }
    printer.json(&TrialLine::of(&scenario, &finished.outcome, finished.wall));
    if let Some(checked) = finished.outcome.details.checked_line() {
        printer.say(format!("    {}", terminal(&checked)));
    }
    if exit != Exit::AsExpected {
        store.keep_finished(&scenario, &finished, true)?;
    }

    let counters = Counters::of(&finished.outcome, finished.wall, describe::evidence);
    let digest = crate::summary::digest_flag(finished.outcome.digest);
    let replay = |seed| command("replay", &finding.path, &format!(" --seed {seed} --exec{digest}"), &[]);
    let mut summary = without_verdict(finding, &comparison);
    if exit == Exit::AsExpected || !counters.failures.is_empty() {
        let judged = summarize(&scenario, &Notes::default(), &counters, false, replay);
        summary.failures = judged.failures;
        summary.row = SummaryRow {
            detail: comparison,
            ..judged.row
        };
        // A committed finding only has to stop failing, so drop its requirements and coverage. After a fix, its faults
        // may have nothing to hit.
        summary.row.details.requirements = Default::default();
        summary.row.coverage = Default::default();
    }
    Ok(Regression { summary, exit })
}

/// The summary row for a finding whose replay gave no verdict, so that it is not known to be fixed.
fn without_verdict(finding: &Found, reason: &str) -> ScenarioSummary {
    let mut summary = ScenarioSummary {
        key: identity::hash([finding.name.as_str()]),
        file: finding.path.display().to_string(),
        seeds: Vec::new(),
        row: SummaryRow {
            trials: 1,
            ..SummaryRow::new(&finding.name)
        },
        failures: vec![FailureSummary {
            signature: "inconclusive: a committed finding has no verdict".to_owned(),
            title: None,
            verdict: Some(Word::Inconclusive),
            check: None,
            count: 1,
            seed: 0,
            evidence: reason.to_owned(),
            replay: command("replay", &finding.path, " --exec", &[]),
        }],
    };
    summary.conclude();
    summary
}
