//! Checks determinism by running one seed of a user's trial in two processes, and comparing their events.
//!
//! The second process is the same test binary, running only the current test. It reaches the same call of
//! [`Trial::verify`], writes its trial's events to a file, and exits.

use core::cell::Cell;
use std::fs::File;
use std::io::{BufRead, BufReader, Lines, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};

use super::Trial;
use super::run::assert_no_internal_error;
use super::trace_file::traced;
use crate::trial::{Outcome, Wanted};

/// The variable set in the second process, as `CALL:FILE`: which call of `verify` on the test's thread to run, and
/// where to write the events.
const SECOND: &str = "TRIAL_VERIFY_SECOND";

thread_local! {
    /// The number of calls of `verify` on this thread so far.
    static CALLS: Cell<u64> = const { Cell::new(0) };
}

impl Trial {
    /// Checks determinism: runs the trial in this process and in a second one, and compares their events. This finds
    /// inputs that the seed does not control, such as a static in your code, `select!` without `biased;`, or a memory
    /// address.
    ///
    /// The second process is this test binary, running only the current test. Outside a test (in a doctest or in
    /// `main`), the second trial runs in this process, and a note on standard error says so.
    ///
    /// # Panics
    /// If the two runs differ, with the first differing event in the message. Also if [`Trial::run`] panics, or if the
    /// second process fails to start or never reaches this call.
    pub fn verify(&self, seed: u64) -> Outcome {
        let call = CALLS.replace(CALLS.get() + 1);
        match second() {
            // This is the second process, at the call that it was started for.
            Some((number, file)) if number == call => {
                drop(self.write_trace(seed, &file));
                std::process::exit(0);
            }
            // This is the second process, at an earlier call in the same test.
            Some(_) => return self.run(seed).outcome,
            None => {}
        }
        let (here, there) = (TempTrace::new("here"), TempTrace::new("there"));
        let outcome = self.write_trace(seed, &here.path);
        match &self.test {
            Some(test) => in_second_process(test, call, &there.path),
            None => {
                eprintln!("trial: seed {seed} is verified in one process: no test by whose name to start a second one");
                drop(self.write_trace(seed, &there.path));
            }
        }
        if let Some(difference) = first_difference(&here.path, &there.path) {
            panic!("seed {seed} is not deterministic\n{difference}");
        }
        outcome
    }

    /// Runs the trial and writes its events to a file.
    fn write_trace(&self, seed: u64, path: &Path) -> Outcome {
        let (scenario, notes) = self.read();
        let options = Wanted {
            trace: true,
            ..Wanted::default()
        };
        let outcome = traced(path, || self.run_seed(&scenario, seed, options)).with_notes(&notes.all);
        assert_no_internal_error(&outcome);
        let end = format!("the end: {} events, digest {:016x}\n", outcome.events, outcome.digest);
        let file = File::options().append(true).open(path);
        file.and_then(|mut file| file.write_all(end.as_bytes()))
            .unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        outcome
    }
}

/// In the second process, the call number and file from [`SECOND`]. Otherwise `None`.
fn second() -> Option<(u64, PathBuf)> {
    let text = std::env::var(SECOND).ok()?;
    let (call, file) = text.split_once(':')?;
    Some((call.parse().ok()?, file.into()))
}

fn in_second_process(test: &str, call: u64, file: &Path) {
    let executable = std::env::current_exe().expect("a process has an executable");
    let output = Command::new(executable)
        .args(["--exact", test, "--include-ignored", "--nocapture", "--test-threads=1"])
        .env(SECOND, format!("{call}:{}", file.display()))
        .stdin(Stdio::null())
        .output();
    let output = output.unwrap_or_else(|error| panic!("the second process cannot be started: {error}"));
    assert!(
        output.status.success() && file.exists(),
        "the second process did not come to call {} of `Trial::verify` in the test `{test}`\n{}{}",
        call + 1,
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
}

/// Describes the first line at which two trace files differ. The files are large, so they are streamed.
fn first_difference(here: &Path, there: &Path) -> Option<String> {
    let lines = |path: &Path| -> Lines<BufReader<File>> {
        let file = File::open(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        BufReader::new(file).lines()
    };
    let text = |line: Option<std::io::Result<String>>| line.transpose().expect("a story is a file of text");
    let (mut here, mut there) = (lines(here), lines(there));
    for number in 1.. {
        let (one, other) = (text(here.next()), text(there.next()));
        if one != other {
            let or_nothing = |line: Option<String>| line.unwrap_or_else(|| "nothing more".to_owned());
            return Some(format!(
                "  line {number} of its story (step, time, node: what) is in this process\n    {}\n  and in the second run\n    {}",
                or_nothing(one),
                or_nothing(other)
            ));
        }
        one?;
    }
    None
}

/// A temporary trace file that is deleted on drop.
struct TempTrace {
    path: PathBuf,
}

impl TempTrace {
    fn new(which: &str) -> TempTrace {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        let name = format!("trial-verify-{}-{number}-{which}", std::process::id());
        TempTrace {
            path: std::env::temp_dir().join(name),
        }
    }
}

impl Drop for TempTrace {
    fn drop(&mut self) {
        // The file may never have been written.
        let _ = std::fs::remove_file(&self.path);
    }
}
