//! The last line and the exit code of every command that has a verdict.

use clap::Args;
use reports::escape::terminal;
use reports::numbers::{counted, thousands};
use reports::record_counts::Count;
use reports::requirements::{Kind, Listing, Requirement, Requirements, Status};
use reports::run::RunSummary;
use sim_drill::output;
use sim_drill::results::Results;
use sim_events::checks::Word;

use crate::exit::Exit;
use crate::printer::Printer;

#[derive(Args, Clone, Copy, Debug, Default)]
pub struct StrictArgs {
    /// Exit with 2 if a requirement was not checked. This is the default
    #[arg(long, overrides_with_all = ["strict", "no_strict"])]
    strict: bool,
    /// Pass although a requirement was not checked, such as a `forbid` that had nothing to judge, a fault that touched no
    /// work, or a scenario that was skipped
    #[arg(long, overrides_with_all = ["strict", "no_strict"])]
    no_strict: bool,
}

impl StrictArgs {
    pub fn is_strict(self) -> bool {
        !self.no_strict
    }
}

/// A command's result, before unchecked requirements are taken into account.
pub struct Conclusion {
    exit: Exit,
    pub requirements: Listing,
    /// A more specific text that replaces the requirement counts in the last line, as long as `exit` still equals the
    /// stored code.
    statement: Option<(Exit, String)>,
    /// Extra notes to append to the last line.
    notes: Vec<String>,
}

impl Conclusion {
    pub fn new(exit: Exit, requirements: Listing) -> Conclusion {
        Conclusion {
            exit,
            requirements,
            statement: None,
            notes: Vec::new(),
        }
    }

    /// The conclusion of a run or hunt, whether it has just finished, was merged from shards, or was loaded from disk.
    pub fn of_run(summary: &RunSummary) -> Conclusion {
        let exit = match summary.verdict() {
            Word::Error => Exit::Internal,
            _ if !summary.not_deterministic.is_empty() => Exit::NotDeterministic,
            label => Exit::of(label),
        };
        let mut conclusion = Conclusion::new(exit, summary.requirements());
        for verdict in summary.scenarios.iter().filter_map(|one| one.row.baseline.as_ref()) {
            if verdict.is_worse() {
                conclusion.worsen(Exit::Violation);
            }
            let gains = verdict.gains().filter(|_| conclusion.notes.is_empty());
            conclusion
                .notes
                .extend(gains.map(|gains| format!("worse than the baseline, but {gains}")));
        }
        conclusion.notes.extend(harm(summary));
        if summary.is_single_shard() {
            conclusion
                .notes
                .push("`trial merge` gives the verdict of all shards".to_owned());
        }
        let mut numbers = summary.build.split(['.', '+']).map(|number| number.parse::<u32>().ok());
        let version = numbers.next().flatten().zip(numbers.next().flatten());
        if version.is_some_and(|version| version < (0, 11)) {
            let reason = "runs before 0.11.0 did not record which requirements were checked; run it again";
            let mut unlisted = Requirements::default();
            unlisted.set(Requirement::open(Kind::Scenario, "").unknown(reason));
            conclusion.requirements.add("", unlisted);
            conclusion.notes.push(reason.to_owned());
        }
        conclusion
    }

    pub fn of_drill(results: &Results) -> Conclusion {
        let exit = match (results.has_failed(), results.is_inconclusive()) {
            (true, _) => Exit::Violation,
            (false, true) => Exit::Inconclusive,
            (false, false) => Exit::AsExpected,
        };
        let mut conclusion = Conclusion::new(exit, results.listing()).with_statement(output::statement(results));
        conclusion.notes.extend(output::caveats(results));
        conclusion
    }

    /// For the folder of a single shard, adds an unchecked requirement, since the other shards' results are unknown.
    pub fn of_part(mut self, is_single_shard: bool) -> Conclusion {
        if is_single_shard {
            let mut others = Requirements::default();
            others.set(Requirement::open(Kind::Shards, "").unknown("this is one shard; `trial merge` combines them"));
            self.requirements.add("", others);
        }
        self
    }

    pub fn with_statement(mut self, statement: String) -> Conclusion {
        self.statement = Some((self.exit, statement));
        self
    }

    /// Worsens the exit code for a problem outside the trials, such as a file that could not be written.
    pub fn worsen(&mut self, exit: Exit) {
        self.exit = self.exit.or_worse(exit);
    }

    /// Whether the command passed with every requirement checked.
    pub fn passes(self) -> bool {
        self.decide(true).0 == Exit::AsExpected
    }

    /// Prints the last line, and returns the exit code. Afterwards, callers may only print the commands that repeat a
    /// failure.
    pub fn finish(self, strict: StrictArgs, printer: &mut Printer) -> Exit {
        let (exit, line) = self.decide(strict.is_strict());
        if let Some(line) = line {
            printer.say(terminal(&line));
        }
        exit
    }

    /// Returns the exit code and the last line. A pass without requirements or notes has no last line, since the table
    /// says it all.
    fn decide(mut self, is_strict: bool) -> (Exit, Option<String>) {
        let [missed, unchecked] = [Status::Missed, Status::NotChecked].map(|status| self.requirements.count(status));
        if is_strict && unchecked > 0 {
            self.worsen(Exit::Inconclusive);
        }
        let Conclusion {
            exit,
            requirements,
            statement,
            notes,
        } = self;
        let label = match exit {
            Exit::AsExpected if missed > 0 => "passed with known failures",
            Exit::AsExpected => "passed",
            Exit::Inconclusive => "inconclusive",
            _ => "failed",
        };
        let verdict = match (statement, requirements.headline()) {
            (Some((with_statement, statement)), _) if with_statement == exit => statement + &requirements.caveat(),
            _ if exit == Exit::Violation && missed == 0 => {
                format!("{label}; a trial had a violation{}", requirements.caveat())
            }
            (_, Some(headline)) if exit == Exit::AsExpected || missed + unchecked > 0 => format!("{label}; {headline}"),
            _ => match exit {
                Exit::AsExpected if notes.is_empty() => return (exit, None),
                Exit::AsExpected => label.to_owned(),
                Exit::Inconclusive => format!("{label}; not everything had a verdict"),
                _ => format!("{label}; see the error above"),
            },
        };
        (exit, Some([vec![verdict], notes].concat().join("; ")))
    }
}

/// Summarizes the harmed records in all trials of a run, forbidden or not. For example, `37 records lost, 3 skipped`.
fn harm(summary: &RunSummary) -> Option<String> {
    let mut parts = Vec::new();
    for count in [Count::Lost, Count::Skipped, Count::Duplicated] {
        let all_counts = summary.scenarios.iter().map(|one| &one.row.details.account);
        match all_counts.map(|counts| counts.sum(count).records).sum() {
            0 => {}
            records if parts.is_empty() => parts.push(format!("{} {}", counted(records, "record"), count.name())),
            records => parts.push(format!("{} {}", thousands(records), count.name())),
        }
    }
    (!parts.is_empty()).then(|| parts.join(", "))
}

/// Prints the reason for each requirement that was not checked.
pub fn print_not_checked(requirements: &Listing, printer: &mut Printer) {
    for line in requirements.not_checked_text() {
        printer.say(terminal(&line));
    }
}

#[cfg(test)]
mod tests;
