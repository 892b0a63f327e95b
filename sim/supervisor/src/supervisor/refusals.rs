//! Tells the user which operations the supervisor refused: in warnings, and next to a failure that a refusal may have
//! caused.

use super::call::{Call, Caller, Step};
use super::{ProgramId, Supervisor};
use crate::clock::{MILLISECOND, Nanos, SECOND};
use crate::scheduler::ThreadId;

/// Further warnings are dropped.
const MAX_WARNINGS: usize = 20;
/// A program that keeps running for this long after a refusal is assumed to have coped with it.
const COPED_WITH_CALL: Nanos = 5 * SECOND;
const COPED_WITH_PROBE: Nanos = 50 * MILLISECOND;
/// The system calls that a thread makes while it reports an error and exits.
const GIVING_UP: [i64; 5] = [
    libc::SYS_write,
    libc::SYS_writev,
    libc::SYS_futex,
    libc::SYS_tgkill,
    libc::SYS_exit,
];

/// The messages for ENETUNREACH in glibc, musl, Go and Node.js.
pub(super) const UNREACHABLE: &[&str] = &[
    "Network is unreachable",
    "network is unreachable",
    "Network unreachable",
    "ENETUNREACH",
];

#[derive(Clone, PartialEq, Eq)]
pub(super) struct Warning {
    text: String,
    /// The operation would succeed if the trial ran in real time.
    suggests_real_time: bool,
}

/// The most recent refusals of a program's operations.
#[derive(Default)]
pub(super) struct LastRefused {
    call: Option<Refused>,
    /// A refused optional feature that most programs can do without. Cleared once its thread waits or does other work.
    probe: Option<Refused>,
    /// A copy of `probe`, with the phrases that an error message about it would contain. It is not cleared when the
    /// thread does other work, because that work may be printing the traceback.
    quotable: Option<(Refused, Vec<String>)>,
}

#[derive(Clone)]
struct Refused {
    /// The text that follows "Trial had refused it".
    what: String,
    caller: Caller,
    expires: Nanos,
}

impl Refused {
    fn clause(&self) -> String {
        format!("Trial had refused it {}", self.what)
    }
}

impl LastRefused {
    /// Called for each system call that takes time. Clears the refused probe if its thread has moved on.
    pub fn note_call(&mut self, call: &Call, step: Step) {
        if !call.is_refused && (step == Step::Wait || !GIVING_UP.contains(&call.number)) {
            self.probe.take_if(|probe| probe.caller.thread == call.caller.thread);
        }
    }

    /// Clears the refusals of a process that has exited with 0, since it has coped with them.
    pub fn note_success(&mut self, process: ThreadId) {
        for refused in [&mut self.call, &mut self.probe] {
            refused.take_if(|refused| refused.caller.process == process);
        }
    }

    /// Clears the refused probe on `execve`, since a script is moving on to its next command.
    pub fn note_execution(&mut self) {
        self.probe = None;
    }
}

impl Supervisor {
    /// For a program that has just failed, describes the operation that was refused shortly before.
    pub fn last_refusal(&self, program: ProgramId) -> Option<String> {
        self.refusal_before(program, self.now)
    }

    pub(super) fn refusal_before(&self, program: ProgramId, failure: Nanos) -> Option<String> {
        let LastRefused { call, probe, .. } = &self.programs[program.0].last_refused;
        let refused = probe.iter().chain(call).find(|refused| failure < refused.expires)?;
        Some(refused.clause())
    }

    pub(super) fn note_refused_call(&mut self, call: &Call, what: String) {
        let refused = Refused {
            what,
            caller: call.caller,
            expires: self.now + COPED_WITH_CALL,
        };
        self.programs[call.caller.program.0].last_refused = LastRefused {
            call: Some(refused),
            ..LastRefused::default()
        };
    }

    /// Like [`Self::last_refusal`], for a refused optional feature. Also returns phrases which, if they appear in the
    /// program's output, show that the refusal caused the failure.
    pub fn last_probe(&self, program: ProgramId) -> Option<(String, Vec<String>)> {
        let (refused, phrases) = self.programs[program.0].last_refused.quotable.as_ref()?;
        (self.now < refused.expires).then(|| (refused.clause(), phrases.clone()))
    }

    /// Records a refused optional feature. An error message about it would contain one of the `phrases`.
    pub(super) fn note_refused_probe(&mut self, call: &mut Call, what: String, phrases: &[&str]) {
        call.is_refused = true;
        let refused = Refused {
            what,
            caller: call.caller,
            expires: self.now + COPED_WITH_PROBE,
        };
        let quoted = Refused {
            expires: self.now + COPED_WITH_CALL,
            ..refused.clone()
        };
        let last = &mut self.programs[call.caller.program.0].last_refused;
        last.probe = Some(refused);
        last.quotable = Some((quoted, phrases.iter().map(|phrase| (*phrase).to_owned()).collect()));
    }

    pub(super) fn warn(&mut self, text: String) {
        self.add_warning(Warning {
            text,
            suggests_real_time: false,
        });
    }

    /// Warns about a limitation of virtual time. `text` must end with a remedy, because real time may be appended as an
    /// alternative.
    pub(super) fn warn_of_limit(&mut self, text: String) {
        self.add_warning(Warning {
            text,
            suggests_real_time: true,
        });
    }

    pub(super) fn add_warning(&mut self, warning: Warning) {
        if self.warnings.len() < MAX_WARNINGS && !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    pub(super) fn take_warnings(&mut self) -> Vec<String> {
        let mut sentences = Vec::new();
        for Warning {
            mut text,
            suggests_real_time,
        } in self.warnings.drain(..)
        {
            // Container images only run in virtual time.
            if suggests_real_time && self.containers.is_empty() {
                text += ", or run the trial in real time";
            }
            sentences.push(text);
        }
        sentences
    }
}
