//! The last line and the exit code of every command that has a verdict.

use clap::Args;
use reports::account::Count;
use reports::escape::terminal;
use reports::numbers::{counted, thousands};
use reports::requirements::{Kind, Listing, Requirement, Requirements, Status};
use reports::run::RunSummary;
use sim_drill::output;
use sim_drill::results::Results;
use sim_events::checks::Word;

use crate::exit::Exit;
use crate::voice::Voice;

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

/// What a command has found, before the requirements that were not checked are counted against it.
pub struct Conclusion {
    exit: Exit,
    pub requirements: Listing,
    /// Says more than the counts of requirements, and stands in for them while `exit` is as it was.
    statement: Option<(Exit, String)>,
    /// What else the verdict rests on.
    remarks: Vec<String>,
}

impl Conclusion {
    pub fn new(exit: Exit, requirements: Listing) -> Conclusion {
        Conclusion {
            exit,
            requirements,
            statement: None,
            remarks: Vec::new(),
        }
    }

    /// Of a run or a hunt, be it live, merged or stored.
    pub fn of_run(summary: &RunSummary) -> Conclusion {
        let exit = match summary.word() {
            Word::Error => Exit::Internal,
            _ if !summary.not_deterministic.is_empty() => Exit::NotDeterministic,
            word => Exit::of(word),
        };
        let mut conclusion = Conclusion::new(exit, summary.requirements());
        for verdict in summary.scenarios.iter().filter_map(|one| one.row.baseline.as_ref()) {
            if verdict.is_worse() {
                conclusion.worsen(Exit::Violation);
            }
            let gains = verdict.gains().filter(|_| conclusion.remarks.is_empty());
            conclusion
                .remarks
                .extend(gains.map(|gains| format!("worse than the baseline, but {gains}")));
        }
        conclusion.remarks.extend(harm(summary));
        if summary.is_single_shard() {
            conclusion
                .remarks
                .push("`trial merge` gives the verdict of all shards".to_owned());
        }
        let mut numbers = summary.build.split(['.', '+']).map(|number| number.parse::<u32>().ok());
        let version = numbers.next().flatten().zip(numbers.next().flatten());
        if version.is_some_and(|version| version < (0, 11)) {
            let reason = "runs before 0.11.0 did not record which requirements were checked; run it again";
            let mut unlisted = Requirements::default();
            unlisted.set(Requirement::open(Kind::Scenario, "").unknown(reason));
            conclusion.requirements.add("", unlisted);
            conclusion.remarks.push(reason.to_owned());
        }
        conclusion
    }

    pub fn of_drill(results: &Results) -> Conclusion {
        let exit = match (results.has_failed(), results.is_inconclusive()) {
            (true, _) => Exit::Violation,
            (false, true) => Exit::Inconclusive,
            (false, false) => Exit::AsExpected,
        };
        let mut conclusion = Conclusion::new(exit, results.listing()).stated(output::statement(results));
        conclusion.remarks.extend(output::caveats(results));
        conclusion
    }

    /// The folder of a single shard says nothing about the others.
    pub fn of_part(mut self, is_single_shard: bool) -> Conclusion {
        if is_single_shard {
            let mut others = Requirements::default();
            others.set(Requirement::open(Kind::Shards, "").unknown("this is one shard; `trial merge` combines them"));
            self.requirements.add("", others);
        }
        self
    }

    pub fn stated(mut self, statement: String) -> Conclusion {
        self.statement = Some((self.exit, statement));
        self
    }

    /// Adds something that the trials do not show, such as a file that could not be written.
    pub fn worsen(&mut self, exit: Exit) {
        self.exit = self.exit.or_worse(exit);
    }

    /// Whether it is a pass in which everything was checked.
    pub fn passes(self) -> bool {
        self.decide(true).0 == Exit::AsExpected
    }

    /// Prints the last line, and returns the exit code. Only the commands that repeat a failure may follow.
    pub fn finish(self, strict: StrictArgs, voice: &mut Voice) -> Exit {
        let (exit, line) = self.decide(strict.is_strict());
        if let Some(line) = line {
            voice.say(terminal(&line));
        }
        exit
    }

    /// A pass without any requirement or remark has no last line, since the table says it all.
    fn decide(mut self, is_strict: bool) -> (Exit, Option<String>) {
        let [missed, unchecked] = [Status::Missed, Status::NotChecked].map(|status| self.requirements.count(status));
        if is_strict && unchecked > 0 {
            self.worsen(Exit::Inconclusive);
        }
        let Conclusion {
            exit,
            requirements,
            statement,
            remarks,
        } = self;
        let word = match exit {
            Exit::AsExpected if missed > 0 => "passed with known failures",
            Exit::AsExpected => "passed",
            Exit::Inconclusive => "inconclusive",
            _ => "failed",
        };
        let verdict = match (statement, requirements.headline()) {
            (Some((stated, statement)), _) if stated == exit => statement + &requirements.caveat(),
            _ if exit == Exit::Violation && missed == 0 => {
                format!("{word}; a trial had a violation{}", requirements.caveat())
            }
            (_, Some(headline)) if exit == Exit::AsExpected || missed + unchecked > 0 => format!("{word}; {headline}"),
            _ => match exit {
                Exit::AsExpected if remarks.is_empty() => return (exit, None),
                Exit::AsExpected => word.to_owned(),
                Exit::Inconclusive => format!("{word}; not everything had a verdict"),
                _ => format!("{word}; see the error above"),
            },
        };
        (exit, Some([vec![verdict], remarks].concat().join("; ")))
    }
}

/// `37 records lost, 3 skipped`, in all trials of a run, whether or not a scenario forbids that.
fn harm(summary: &RunSummary) -> Option<String> {
    let mut parts = Vec::new();
    for count in [Count::Lost, Count::Skipped, Count::Duplicated] {
        let accounts = summary.scenarios.iter().map(|one| &one.row.details.account);
        match accounts.map(|account| account.sum(count).records).sum() {
            0 => {}
            records if parts.is_empty() => parts.push(format!("{} {}", counted(records, "record"), count.name())),
            records => parts.push(format!("{} {}", thousands(records), count.name())),
        }
    }
    (!parts.is_empty()).then(|| parts.join(", "))
}

/// Says why each of them was not checked.
pub fn say_not_checked(requirements: &Listing, voice: &mut Voice) {
    for line in requirements.not_checked_text() {
        voice.say(terminal(&line));
    }
}

#[cfg(test)]
mod tests;
