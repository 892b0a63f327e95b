//! Compares a replay with the failure that its file records, or with the record of its kept trial.

use reports::escape::terminal;
use reports::record::RunRecord;
use sim_events::checks::{Word, readable};
use sim_runner::trial::Outcome;
use sim_runner::trial::outcome::ProgramFiles;
use sim_scenario::scenario::Failure;

use super::exit::Exit;
use super::nearby::Nearby;

/// The number of passing seeds needed to report a probable fix. With fewer, the change may only have altered the
/// timing, so that other seeds now hit the failure.
const PASSES_FOR_A_FIX: usize = 4;

pub fn is_same_trial(failure: &Failure, outcome: &Outcome) -> bool {
    failure.digest == format!("{:016x}", outcome.digest)
}

/// The warning for a replay whose digest differs from that of the kept trial.
pub fn another_trial(stored: &RunRecord, outcome: &Outcome) -> String {
    let version = terminal(&stored.build);
    let hint = if stored.build != env!("CARGO_PKG_VERSION") {
        format!("a seed repeats a trial only in one version, so replay it with Trial {version}")
    } else if outcome.observation.is_some() {
        "the programs, the scenario or the host differ; without `--exec`, the recording is replayed".to_owned()
    } else {
        "the scenario, the quirks or the build differ, or the kept trial ran on real Kafka".to_owned()
    };
    format!(
        "warning: this is not the kept trial: its digest differs. Trial {version} stored {} ({}), and the replay has \
         {:016x} ({})\n  hint: {hint}",
        terminal(&stored.digest),
        stored.verdict,
        outcome.digest,
        outcome.judgement.word
    )
}

/// The last line of the replay, and its exit code. Only a reproduction of the recorded failure exits with
/// `Exit::Violation`.
pub fn compare(failure: &Failure, outcome: &Outcome, nearby: Option<&Nearby>) -> (String, Exit) {
    let (text, exit) = match outcome.programs.as_ref().zip(nearby) {
        Some((files, nearby)) => compare_programs(failure, outcome, files, nearby),
        None => compare_one(failure, outcome),
    };
    match outcome.judgement.word {
        Word::Error => (terminal(&text), Exit::Internal),
        _ => (terminal(&text), exit),
    }
}

fn compare_one(failure: &Failure, outcome: &Outcome) -> (String, Exit) {
    let recorded = readable(failure.finding.as_ref().unwrap_or(&failure.signature));
    let version = &failure.version;
    let is_same_version = version == env!("CARGO_PKG_VERSION");
    if outcome.reproduces(failure) {
        let how = if is_same_trial(failure, outcome) {
            "reproduced: the same signature and digest".to_owned()
        } else if is_same_version {
            "another trial: it has the same signature, but the file or the quirks have changed".to_owned()
        } else {
            format!("another trial: it has the same signature, but Trial {version} wrote the file")
        };
        (how, Exit::of(outcome.judgement.word))
    } else if !is_same_version {
        let text = format!(
            "written by another version: Trial {version} found `{recorded}` with this seed. Try other seeds with `trial run \
             FILE --seeds 0..1000`"
        );
        (text, Exit::Inconclusive)
    } else if outcome.judgement.word.is_as_expected() {
        let text = format!("not reproduced: the file records `{recorded}`");
        (text, Exit::AsExpected)
    } else {
        let text = format!("fails differently: the file records `{recorded}`");
        (text, Exit::Inconclusive)
    }
}

/// Compares the results when real programs have produced a different trial from the recorded one.
fn compare_programs(failure: &Failure, outcome: &Outcome, files: &ProgramFiles, nearby: &Nearby) -> (String, Exit) {
    let recorded = readable(failure.finding.as_ref().unwrap_or(&failure.signature));
    let verdict = outcome.judgement.word;
    let has_changed = !nearby.has_same_project
        && failure
            .project
            .as_ref()
            .is_some_and(|project| *project != files.project);
    let rebuilt = files.images.iter().find(|image| !failure.images.contains(image));
    let cause = if let Some((program, _)) = rebuilt.filter(|_| has_changed) {
        format!("the image of `{program}` has changed")
    } else if has_changed {
        let newest = files
            .newest
            .as_ref()
            .map(|path| format!(" (most recently {})", path.display()));
        format!("the programs have changed{}", newest.unwrap_or_default())
    } else if failure.version != env!("CARGO_PKG_VERSION") || failure.project.is_none() {
        format!("Trial {} wrote the file", failure.version)
    } else if failure.programs.as_ref() == Some(&files.digest) {
        "the programs have not changed, so the scenario, the variables or the host differ".to_owned()
    } else {
        "the project's files have not changed, but packages, caches or system files differ".to_owned()
    };
    if outcome.reproduces(failure) {
        let text = format!("another trial: it has the same signature, and {nearby}; {cause}");
        (text, Exit::of(verdict))
    } else if let Some((seed, exit)) = nearby.reproduced.first().zip(nearby.exit) {
        let text = format!("found with other seeds: {nearby}; {cause}. Add `--seed {seed}` to see `{recorded}`");
        (text, exit)
    } else if failure.project.is_none() && failure.version != env!("CARGO_PKG_VERSION") {
        // The file has no hash of the project and comes from another version, so a fix cannot be told apart from a
        // change in Trial.
        (
            format!(
                "written by another version: Trial {} found `{recorded}` with this seed, and {nearby}",
                failure.version
            ),
            Exit::Inconclusive,
        )
    } else if !verdict.is_as_expected() || !nearby.failed_differently.is_empty() {
        let text = format!("fails differently: the file records `{recorded}`, and {nearby}; {cause}");
        (text, Exit::Inconclusive)
    } else if has_changed && nearby.passed.len() >= PASSES_FOR_A_FIX {
        let text = format!(
            "probably fixed: {cause}, `{recorded}` is gone, and {nearby}. A rare failure needs a higher `--nearby`, or \
             `trial hunt --exec`"
        );
        (text, Exit::AsExpected)
    } else {
        let text = format!("not reproduced: the file records `{recorded}`, and {nearby}; {cause}");
        (text, Exit::AsExpected)
    }
}
