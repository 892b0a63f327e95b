//! Reruns a trial in a second process, to expose state that leaks between trials.

use core::fmt;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, ChildStderr, Command, Stdio};

use reports::units::show_count;

use super::overrides::Overrides;
use super::trial_line::TrialLine;

/// Identifies the trial to rerun.
pub struct SecondRun<'a> {
    pub file: &'a Path,
    pub seed: u64,
    pub overrides: &'a Overrides,
}

/// How two processes differ in one trial.
pub struct Difference {
    here: TrialLine,
    there: TrialLine,
    first: FirstDifference,
}

/// The first event that differs between two new processes.
enum FirstDifference {
    /// The event as each of the two processes traced it.
    Event(String, String),
    /// The two new processes agree with each other.
    None,
}

impl SecondRun<'_> {
    /// Runs the trial in a second process. Returns `None` if the result is the same.
    pub fn compare(&self, here: &TrialLine) -> Result<Option<Difference>, String> {
        let there = self.line()?;
        if here.same_run(&there) {
            return Ok(None);
        }
        Ok(Some(Difference {
            here: here.clone(),
            there,
            first: self.first_difference()?,
        }))
    }

    fn command(&self) -> Result<Command, String> {
        let executable = std::env::current_exe().map_err(|error| error.to_string())?;
        let mut command = Command::new(executable);
        command
            .args(["replay", "--json", "--quiet", "--seed"])
            .arg(self.seed.to_string());
        command.args(self.overrides.arguments());
        Ok(command)
    }

    fn line(&self) -> Result<TrialLine, String> {
        let output = self.command()?.arg("--").arg(self.file).output();
        let output = output.map_err(|error| error.to_string())?;
        let line = output.stdout.split(|byte| *byte == b'\n').next().unwrap_or_default();
        serde_json::from_slice(line)
            .map_err(|error| format!("{error}: {}", String::from_utf8_lossy(&output.stderr).trim()))
    }

    /// Traces the trial in two new processes side by side, until their events differ. Full traces are long, so neither
    /// is stored.
    fn first_difference(&self) -> Result<FirstDifference, String> {
        let (mut one, mut other) = (ChildTrace::begin(self)?, ChildTrace::begin(self)?);
        loop {
            let (here, there) = (one.line(), other.line());
            if here != there {
                let or_end = |line: Option<String>| line.unwrap_or_else(|| "the end".to_owned());
                return Ok(FirstDifference::Event(or_end(here), or_end(there)));
            }
            if here.is_none() {
                return Ok(FirstDifference::None);
            }
        }
    }
}

/// The events of a trial in another process, one line each.
struct ChildTrace {
    child: Child,
    lines: BufReader<ChildStderr>,
}

impl ChildTrace {
    fn begin(second_run: &SecondRun<'_>) -> Result<ChildTrace, String> {
        let mut command = second_run.command()?;
        command.arg("--trace").arg("--").arg(second_run.file);
        let child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn();
        let mut child = child.map_err(|error| error.to_string())?;
        let lines = BufReader::new(child.stderr.take().expect("it is piped"));
        Ok(ChildTrace { child, lines })
    }

    fn line(&mut self) -> Option<String> {
        let mut line = Vec::new();
        match self.lines.read_until(b'\n', &mut line) {
            Ok(0) | Err(_) => None,
            Ok(_) => Some(String::from_utf8_lossy(&line).trim().to_owned()),
        }
    }
}

impl Drop for ChildTrace {
    fn drop(&mut self) {
        // The child may already have exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Difference { here, there, first } = self;
        write!(
            f,
            "digest {} after {} events ({}) here, {} after {} ({}) in a second process",
            here.digest,
            show_count(here.events),
            here.verdict,
            there.digest,
            show_count(there.events),
            there.verdict
        )?;
        match first {
            FirstDifference::Event(one, other) => write!(
                f,
                "\n  first difference (step, time, node: what)\n    {one}\n  in another process\n    {other}"
            ),
            FirstDifference::None => f.write_str(
                "\n  two new processes agree: what this one keeps from earlier trials (a static, a counter) decides too",
            ),
        }
    }
}
