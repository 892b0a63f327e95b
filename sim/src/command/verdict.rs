//! The last lines about a single trial.

use reports::escape::terminal;
use reports::numbers::counted;

use super::exit::Exit;
use crate::scenario::{Expectation, Scenario};
use crate::sweep::{Came, Ruled};
use crate::units::show_count;
use crate::verdict::{Word, readable};

/// Whether a trial is run for the first time.
#[derive(Clone, Copy)]
pub enum Occasion {
    First,
    Replay,
}

pub fn exit_of(came: Came) -> Exit {
    match came {
        Came::AsExpected => Exit::AsExpected,
        Came::Violated => Exit::Violation,
        Came::Inconclusive => Exit::Inconclusive,
        Came::Broke => Exit::Internal,
    }
}

pub fn verdict_text(scenario: &Scenario, ruled: &Ruled, occasion: Occasion) -> String {
    let signature = terminal(&readable(ruled.signature.as_deref().unwrap_or_default()));
    let evidence = terminal(&ruled.evidence);
    let (reproduced, not_reproduced) = match occasion {
        Occasion::First => ("", ""),
        Occasion::Replay => (" reproduced", "no failure reproduced: "),
    };
    let judged = match ruled.came {
        Came::Violated => format!("{}{reproduced}: {signature}\n  {evidence}", ruled.verdict),
        Came::Inconclusive => signature,
        Came::Broke => format!("{signature}\n  {evidence}"),
        Came::AsExpected => match (&scenario.expect, ruled.verdict) {
            (_, Word::Found) => format!("found as expected: {signature}\n  {evidence}"),
            (Expectation::Finds(names), _) => {
                format!(
                    "{not_reproduced}this seed does not show the expected {}",
                    names.iter().map(|name| readable(name)).collect::<Vec<_>>().join(", ")
                )
            }
            (_, verdict) => format!("{not_reproduced}{verdict}"),
        },
    };
    format!(
        "{judged}\n{}, {:.3} simulated s, {} acknowledged, {}{} consumed, digest {:016x}",
        counted(ruled.events, "event"),
        ruled.sim_time.as_secs_f64(),
        counted(ruled.records_acked, "record"),
        not_acked(ruled),
        show_count(ruled.records_consumed),
        ruled.digest
    )
}

/// The records that were not acknowledged, with a trailing comma; nothing if there were none.
fn not_acked(ruled: &Ruled) -> String {
    let counts = [(ruled.records_failed, "failed"), (ruled.records_unknown, "unknown")];
    let counts = counts.into_iter().filter(|(count, _)| *count > 0);
    counts
        .map(|(count, how)| format!("{} {how}, ", show_count(count)))
        .collect()
}
