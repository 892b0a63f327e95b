//! The command's exit codes.

use std::io;
use std::process::ExitCode;

use sim_events::checks::Word;

/// How the command ended. A run with a failed trial never ends with [`Exit::AsExpected`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Exit {
    /// 0: every trial came out as its scenario expects.
    AsExpected = 0,
    /// 1: a check was violated, a bound or a measure was missed, or an anomaly that the scenario expects was found in
    /// none of its trials. For `replay`: the failure was reproduced.
    Violation = 1,
    /// 2: a requirement was not checked, a trial could not be judged, a hunt or a merge is incomplete, or a rerun failed
    /// differently.
    Inconclusive = 2,
    /// 3: one seed gave two different runs.
    NotDeterministic = 3,
    /// 4: nothing was selected: a folder without scenarios, filters that match none, or an empty range of seeds.
    NothingSelected = 4,
    /// 64: the command line or a scenario file is wrong.
    Usage = 64,
    /// 70: Trial itself failed: a panic inside a trial, a file that could not be written.
    Internal = 70,
}

impl Exit {
    /// The list of exit codes for the help text.
    pub const MEANINGS: &'static str = "\
Exit codes:
   0  every scenario had its expected outcome
   1  a violation, a missed bound or measure, or an expected anomaly that was never found
   2  inconclusive: a requirement that was not checked, no verdict, an interrupted hunt,
      a missing shard, or a different failure
   3  not deterministic: one seed gave two different runs
   4  no scenario or seed was selected
  64  usage or scenario error
  70  internal error, or a failed write";

    pub(crate) fn of(verdict: Word) -> Exit {
        match verdict {
            Word::Pass | Word::Allowed | Word::Found => Exit::AsExpected,
            Word::Missed | Word::Violation => Exit::Violation,
            Word::Inconclusive => Exit::Inconclusive,
            Word::Error => Exit::Internal,
        }
    }

    /// The exit code for a failed write: a usage error if the command line named an unsuitable path, otherwise an
    /// internal error.
    pub(crate) fn of_write(error: &io::Error) -> Exit {
        use io::ErrorKind::{AlreadyExists, IsADirectory, NotADirectory, ResourceBusy};
        match error.kind() {
            AlreadyExists | IsADirectory | NotADirectory | ResourceBusy => Exit::Usage,
            _ => Exit::Internal,
        }
    }

    /// The more severe of two exit codes. An outcome that casts doubt on the other results outranks them.
    pub fn or_worse(self, other: Exit) -> Exit {
        let severity = |exit: Exit| match exit {
            Exit::AsExpected => 0,
            Exit::NothingSelected => 1,
            Exit::Inconclusive => 2,
            Exit::Violation => 3,
            Exit::NotDeterministic => 4,
            Exit::Usage => 5,
            Exit::Internal => 6,
        };
        if severity(other) > severity(self) { other } else { self }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> ExitCode {
        ExitCode::from(exit as u8)
    }
}
