//! `trial quirks`: plants each bug in its scenario, and measures which check finds it and how soon.

use core::cmp::Reverse;
use core::ops::ControlFlow;
use std::collections::BTreeSet;

use reports::numbers::counted;
use sim_events::checks::{Check, QUIRK_CHECKS, QuirkCheck, Word};
use sim_runner::load::files::load_one;
use sim_runner::load::shipped;
use sim_runner::sweep::executor::Executor;
use sim_runner::sweep::pool::in_order;
use sim_runner::trial::Wanted;
use sim_scenario::scenario::Scenario;

use super::Host;
use super::args::QuirksArgs;
use super::exit::Exit;
use super::plan::threads;
use super::printer::Printer;

/// The maximum number of trials in one round.
const MAX_TRIALS: u64 = 200;

/// The width of the column of checks.
const CHECK_WIDTH: usize = 32;

/// The maximum number of checks listed as violated along with the quirk's own check.
const MAX_NAMED: usize = 3;

/// The result of one round: trials with successive seeds, until the quirk's check is violated.
#[derive(Default)]
struct Round {
    /// The number of trials until the check was violated. `None` if it never was.
    trials: Option<u64>,
    /// Other checks that were violated in an earlier trial.
    others: BTreeSet<Check>,
    /// The number of trials in which Trial itself panicked.
    errors: u64,
    /// Other checks that were violated in the trial that caught the quirk.
    also: Vec<Check>,
}

/// Plants the named quirks, or all of them. Each runs for the requested number of rounds, and each round has its own
/// seeds.
pub fn quirks(args: &QuirksArgs, host: &Host) -> Exit {
    let mut printer = Printer::new(false, false);
    let is_requested =
        |caught: &&QuirkCheck| args.names.is_empty() || args.names.iter().any(|name| name == caught.quirk);
    let mut planted = Vec::new();
    for caught in QUIRK_CHECKS.iter().filter(is_requested) {
        let mut scenario = match load_one(&shipped::path(&caught.scenario())) {
            Ok(loaded) => loaded.scenario,
            Err(error) => {
                printer.report(error.render(printer.terminal));
                return printer.end(Exit::Internal);
            }
        };
        if let Err(error) = scenario.quirk_set.enable(caught.quirk) {
            printer.report(format!("error: {error}"));
            return printer.end(Exit::Internal);
        }
        planted.push((caught, scenario));
    }
    let widest = planted.iter().map(|(caught, _)| caught.quirk.len()).max().unwrap_or(0);
    printer.say(format!(
        "{:<widest$}  {:<CHECK_WIDTH$} median  most trials until it is found",
        "quirk", "check"
    ));
    printer.flush();
    let jobs = planted
        .iter()
        .flat_map(|planted| (0..args.rounds).map(move |round| (planted, round)));
    let work = |((caught, scenario), round): &(&(&QuirkCheck, Scenario), u64)| {
        one_round(&host.simulator, scenario, caught.by, *round * MAX_TRIALS)
    };
    let mut rounds = Vec::new();
    let mut missed = 0;
    let each = |((caught, _), round): (&(&QuirkCheck, Scenario), u64), result: Round| {
        rounds.push(result);
        if round + 1 == args.rounds {
            let (line, is_found) = row(caught, &core::mem::take(&mut rounds));
            printer.say(format!("{:<widest$}  {line}", caught.quirk));
            printer.flush();
            missed += u64::from(!is_found);
        }
        ControlFlow::Continue(())
    };
    in_order(threads(args.jobs), jobs, work, each);
    let exit = match missed {
        0 => Exit::AsExpected,
        _ => Exit::Violation,
    };
    printer.say(format!(
        "{} of {} found by the check that names the cause, in every round",
        planted.len() as u64 - missed,
        planted.len()
    ));
    printer.end(exit)
}

fn one_round(executor: &dyn Executor, scenario: &Scenario, by: Check, first: u64) -> Round {
    let (mut others, mut errors) = (BTreeSet::new(), 0);
    for seed in first..first + MAX_TRIALS {
        let outcome = executor.outcome(scenario, seed, Wanted::default());
        errors += u64::from(outcome.judgement.word == Word::Error);
        let checks = Check::ALL.iter().copied();
        let violated: Vec<Check> = checks.filter(|check| outcome.findings.violations(*check) > 0).collect();
        if violated.contains(&by) {
            return Round {
                trials: Some(seed - first + 1),
                others,
                errors,
                also: violated.into_iter().filter(|check| *check != by).collect(),
            };
        }
        others.extend(violated);
    }
    Round {
        trials: None,
        others,
        errors,
        also: Vec::new(),
    }
}

/// Returns the table row that follows a quirk's name, and whether its check caught it in every round.
fn row(caught: &QuirkCheck, rounds: &[Round]) -> (String, bool) {
    let mut trials: Vec<u64> = rounds.iter().filter_map(|round| round.trials).collect();
    trials.sort_unstable();
    let survived = rounds.len() - trials.len();
    // Rounds in which the quirk was never caught sort last, as the longest.
    let count = |index: usize| trials.get(index).map_or(format!(">{MAX_TRIALS}"), u64::to_string);
    let (median, max) = (count(rounds.len() / 2), count(rounds.len() - 1));
    let others: BTreeSet<Check> = rounds.iter().flat_map(|round| round.others.iter().copied()).collect();
    let others: Vec<&str> = others.iter().map(|check| check.name()).collect();
    let mut notes = Vec::new();
    if survived > 0 {
        notes.push(format!(
            "SURVIVED {MAX_TRIALS} trials in {survived} of {} rounds",
            rounds.len()
        ));
    }
    let errors: u64 = rounds.iter().map(|round| round.errors).sum();
    if errors > 0 {
        notes.push(format!("internal error in {}", counted(errors, "trial")));
    }
    if !others.is_empty() {
        notes.push(format!("before it: {}", others.join(", ")));
    }
    notes.extend(also(rounds));
    let line = format!(
        "{:<CHECK_WIDTH$} {median:>6} {max:>5}  {}",
        caught.by.title(),
        notes.join("; ")
    );
    (line.trim_end().to_owned(), survived == 0)
}

/// Lists the other checks that were violated in the trials that caught a quirk, most frequent first.
fn also(rounds: &[Round]) -> Option<String> {
    let count = |check: &Check| rounds.iter().filter(|round| round.also.contains(check)).count();
    let mut checks: Vec<Check> = Check::ALL.iter().copied().filter(|check| count(check) > 0).collect();
    checks.sort_by_key(|check| Reverse(count(check)));
    let named: Vec<&str> = checks.iter().take(MAX_NAMED).map(|check| check.id()).collect();
    let more = match checks.len() - named.len() {
        0 => String::new(),
        more => format!(" +{more}"),
    };
    (!named.is_empty()).then(|| format!("with it: {}{more}", named.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounds_that_a_quirk_survived_count_as_the_longest() {
        let rounds = [Some(2), None, None].map(|trials| Round {
            trials,
            ..Round::default()
        });
        let (line, is_found) = row(&QUIRK_CHECKS[0], &rounds);
        assert!(!is_found && line.contains(">200  >200  SURVIVED"), "{line}");
    }

    #[test]
    fn a_row_names_the_most_frequent_of_the_other_checks() {
        let round = |also: &[Check]| Round {
            trials: Some(1),
            also: also.to_vec(),
            ..Round::default()
        };
        let checks = [Check::R6, Check::R3, Check::R2, Check::R1];
        for (count, end) in [(0, " 1"), (1, "with it: R6"), (4, "with it: R6, R3, R2 +1")] {
            let rounds: Vec<Round> = (0..=count).map(|count| round(&checks[..count])).collect();
            let (line, _) = row(&QUIRK_CHECKS[0], &rounds);
            assert!(line.ends_with(end), "{line}");
        }
    }
}
