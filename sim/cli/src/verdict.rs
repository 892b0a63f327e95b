//! Formats the closing lines of a single trial's output.

use reports::escape::terminal;
use reports::numbers::counted;
use reports::units::show_count;
use sim_events::checks::{Word, readable};
use sim_runner::trial::outcome::{Outcome, Signature};
use sim_scenario::scenario::{Expectation, Scenario};

/// Whether a trial is known, by its digest, to repeat an earlier one.
#[derive(Clone, Copy)]
pub enum RunKind {
    First,
    Replay,
}

pub fn verdict_text(scenario: &Scenario, outcome: &Outcome, run_kind: RunKind) -> String {
    let judgement = &outcome.judgement;
    let signature = terminal(&judgement.cause.as_ref().map(Signature::readable).unwrap_or_default());
    let evidence = terminal(&judgement.evidence);
    let (reproduced, not_reproduced) = match run_kind {
        RunKind::First => ("", ""),
        RunKind::Replay => (" reproduced", "no failure reproduced: "),
    };
    let records = reports::outcome::Outcome::new(judgement.word, &outcome.details).to_string();
    let judged = match judgement.word {
        Word::Violation | Word::Missed => format!("{}{reproduced}: {signature}\n  {evidence}", judgement.word),
        Word::Inconclusive if evidence.is_empty() => signature,
        Word::Inconclusive | Word::Error => format!("{signature}\n  {evidence}"),
        Word::Pass | Word::Allowed | Word::Found => match (&scenario.expect, judgement.word) {
            (_, Word::Found) => format!("{}\nfound as expected: {signature}\n  {evidence}", terminal(&records)),
            (Expectation::Finds(names), _) => {
                format!(
                    "{not_reproduced}this seed does not show the expected {}",
                    names.iter().map(|name| readable(name)).collect::<Vec<_>>().join(", ")
                )
            }
            (_, verdict) => format!("{}\n{not_reproduced}{verdict}", terminal(&records)),
        },
    };
    let checked = outcome.details.checked_line().map(|line| terminal(&line) + "\n");
    let checked = checked.unwrap_or_default();
    format!(
        "{judged}\n{checked}{}, {:.3} simulated s, {} acknowledged, {}{} consumed, digest {:016x}",
        counted(outcome.events, "event"),
        outcome.sim_seconds,
        counted(outcome.records_acked, "record"),
        not_acked(outcome),
        show_count(outcome.records_consumed),
        outcome.digest
    )
}

/// The records that were not acknowledged, with a trailing comma; nothing if there were none.
fn not_acked(outcome: &Outcome) -> String {
    let counts = [(outcome.records_failed, "failed"), (outcome.records_unknown, "unknown")];
    let counts = counts.into_iter().filter(|(count, _)| *count > 0);
    counts
        .map(|(count, how)| format!("{} {how}, ", show_count(count)))
        .collect()
}
