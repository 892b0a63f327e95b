//! `trial quirks`: plants each bug in its scenario, and measures which check finds it and how soon.

use core::cmp::Reverse;
use core::ops::ControlFlow;
use std::collections::BTreeSet;

use reports::numbers::counted;
use sim_events::checks::{CAUGHT, Caught, Check, Word};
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
use super::voice::Voice;

/// The most trials of one round.
const MOST: u64 = 200;

/// The width of the column of checks.
const CHECK: usize = 32;

/// How many of the checks that were violated with that of the quirk are named.
const NAMED: usize = 3;

/// What came of one round: trials with further and further seeds, until the check of the quirk was violated.
struct Round {
    /// How many trials that took; `None` if it never was.
    trials: Option<u64>,
    /// Other checks that were violated in an earlier trial.
    others: BTreeSet<Check>,
    /// In how many trials Trial itself panicked.
    errors: u64,
    /// Other checks that were violated in the same trial.
    also: Vec<Check>,
}

/// Plants the quirks that are named, or all, each in so many rounds with seeds of their own.
pub fn quirks(args: &QuirksArgs, host: &Host) -> Exit {
    let mut voice = Voice::new(false, false);
    let is_wanted = |caught: &&Caught| args.names.is_empty() || args.names.iter().any(|name| name == caught.quirk);
    let mut planted = Vec::new();
    for caught in CAUGHT.iter().filter(is_wanted) {
        let mut scenario = match load_one(&shipped::path(&caught.story())) {
            Ok(loaded) => loaded.scenario,
            Err(error) => {
                voice.report(error.render(voice.terminal));
                return voice.end(Exit::Internal);
            }
        };
        if let Err(error) = scenario.quirk_set.enable(caught.quirk) {
            voice.report(format!("error: {error}"));
            return voice.end(Exit::Internal);
        }
        planted.push((caught, scenario));
    }
    let widest = planted.iter().map(|(caught, _)| caught.quirk.len()).max().unwrap_or(0);
    voice.say(format!(
        "{:<widest$}  {:<CHECK$} median  most trials until it is found",
        "quirk", "check"
    ));
    voice.flush();
    let jobs = planted
        .iter()
        .flat_map(|planted| (0..args.rounds).map(move |round| (planted, round)));
    let work = |((caught, scenario), round): &(&(&Caught, Scenario), u64)| {
        one_round(&host.simulator, scenario, caught.by, *round * MOST)
    };
    let mut rounds = Vec::new();
    let mut missed = 0;
    let each = |((caught, _), round): (&(&Caught, Scenario), u64), came: Round| {
        rounds.push(came);
        if round + 1 == args.rounds {
            let (line, is_found) = row(caught, &core::mem::take(&mut rounds));
            voice.say(format!("{:<widest$}  {line}", caught.quirk));
            voice.flush();
            missed += u64::from(!is_found);
        }
        ControlFlow::Continue(())
    };
    in_order(threads(args.jobs), jobs, work, each);
    let exit = match missed {
        0 => Exit::AsExpected,
        _ => Exit::Violation,
    };
    voice.say(format!(
        "{} of {} found by the check that names the cause, in every round",
        planted.len() as u64 - missed,
        planted.len()
    ));
    voice.end(exit)
}

fn one_round(executor: &dyn Executor, scenario: &Scenario, by: Check, first: u64) -> Round {
    let (mut others, mut errors) = (BTreeSet::new(), 0);
    for seed in first..first + MOST {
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

/// What is said of a quirk beside its name, and whether its check found it in every round.
fn row(caught: &Caught, rounds: &[Round]) -> (String, bool) {
    let mut trials: Vec<u64> = rounds.iter().filter_map(|round| round.trials).collect();
    trials.sort_unstable();
    let survived = rounds.len() - trials.len();
    // The rounds that it survived are the longest.
    let count = |place: usize| trials.get(place).map_or(format!(">{MOST}"), u64::to_string);
    let (median, most) = (count(rounds.len() / 2), count(rounds.len() - 1));
    let others: BTreeSet<Check> = rounds.iter().flat_map(|round| round.others.iter().copied()).collect();
    let others: Vec<&str> = others.iter().map(|check| check.name()).collect();
    let mut remarks = Vec::new();
    if survived > 0 {
        remarks.push(format!(
            "SURVIVED {MOST} trials in {survived} of {} rounds",
            rounds.len()
        ));
    }
    let errors: u64 = rounds.iter().map(|round| round.errors).sum();
    if errors > 0 {
        remarks.push(format!("internal error in {}", counted(errors, "trial")));
    }
    if !others.is_empty() {
        remarks.push(format!("before it: {}", others.join(", ")));
    }
    remarks.extend(also(rounds));
    let line = format!(
        "{:<CHECK$} {median:>6} {most:>5}  {}",
        caught.by.title(),
        remarks.join("; ")
    );
    (line.trim_end().to_owned(), survived == 0)
}

/// The other checks of the trials that found a quirk, the most frequent first.
fn also(rounds: &[Round]) -> Option<String> {
    let count = |check: &Check| rounds.iter().filter(|round| round.also.contains(check)).count();
    let mut checks: Vec<Check> = Check::ALL.iter().copied().filter(|check| count(check) > 0).collect();
    checks.sort_by_key(|check| Reverse(count(check)));
    let named: Vec<&str> = checks.iter().take(NAMED).map(|check| check.id()).collect();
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
            others: BTreeSet::new(),
            errors: 0,
            also: Vec::new(),
        });
        let (line, is_found) = row(&CAUGHT[0], &rounds);
        assert!(!is_found && line.contains(">200  >200  SURVIVED"), "{line}");
    }

    #[test]
    fn a_row_names_the_most_frequent_of_the_other_checks() {
        let round = |also: &[Check]| Round {
            trials: Some(1),
            others: BTreeSet::new(),
            errors: 0,
            also: also.to_vec(),
        };
        let checks = [Check::R6, Check::R3, Check::R2, Check::R1];
        for (count, end) in [(0, " 1"), (1, "with it: R6"), (4, "with it: R6, R3, R2 +1")] {
            let rounds: Vec<Round> = (0..=count).map(|count| round(&checks[..count])).collect();
            let (line, _) = row(&CAUGHT[0], &rounds);
            assert!(line.ends_with(end), "{line}");
        }
    }
}
