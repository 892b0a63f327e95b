//! Holds single threads before some of their calls.
//!
//! The window of a race lasts no virtual time, so nothing can arrive in it. A stall makes it last.

use core::time::Duration;
use std::collections::BTreeMap;
use std::os::fd::RawFd;
use std::path::{Path, PathBuf};

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use super::arguments::Argument;
use super::call::Call;
use super::{Event, Supervisor, calls};
use crate::clock::{Nanos, SECOND};
use crate::containers::Container;
use crate::kernel::procfs::{self, Status};
use crate::network::HostId;
use crate::scheduler::ThreadId;

/// Each thread is stalled about this often for each kind of call, however often it makes it. A fixed chance for each
/// call would spend the stalls on polling loops.
const INTERVAL: Nanos = SECOND / 2;
/// The longest stall is this many times the shortest. Lengths are uniform on a logarithmic scale.
const SPREAD: f64 = 100.0;

/// A thread is held before a call.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Stall {
    /// Where its program runs.
    pub host: HostId,
    /// Its number within the program, and its name.
    pub thread: String,
    /// The call, and what it acts on.
    pub call: String,
    /// A signal, or another thread that spins, may end the stall earlier.
    pub length: Duration,
    /// Whether the call only waits or wakes another thread.
    pub is_wait: bool,
}

pub(super) struct Stalls {
    /// The host and the longest stall of each fault.
    faults: Vec<(HostId, Duration)>,
    /// The folder whose files may be stalled.
    state: PathBuf,
    /// The scheduler's stream is left alone, so a trial is the same until its first stall.
    random: ChaCha8Rng,
}

/// When a thread last made each kind of call.
#[derive(Default)]
pub(super) struct LastCalls {
    /// These leave out `stalled`, or each stall would make the next one likelier.
    times: BTreeMap<(&'static str, Object), Nanos>,
    stalled: Nanos,
    /// When its latest stall ends.
    stalled_until: Nanos,
}

/// What a call acts on.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Object {
    /// Locks, timers, and the pipes with which threads wake each other.
    Wait,
    Output,
    Socket,
    File,
}

impl Stalls {
    pub fn new(seed: u64) -> Stalls {
        Stalls {
            faults: Vec::new(),
            state: PathBuf::new(),
            random: stream(seed),
        }
    }

    pub fn reseed(&mut self, seed: u64) {
        self.random = stream(seed);
    }

    fn longest(&self, host: HostId) -> Option<Duration> {
        let of_host = self.faults.iter().filter(|(stalled, _)| *stalled == host);
        of_host.map(|(_, longest)| *longest).max()
    }

    /// `elapsed` is the time since the thread's last call of this kind.
    fn draw(&mut self, elapsed: Nanos, longest: Duration) -> Option<Duration> {
        (self.random.next_u64() % INTERVAL < elapsed).then(|| {
            let unit = f64::from(self.random.next_u32()) / f64::from(u32::MAX);
            longest.div_f64(libm::pow(SPREAD, unit))
        })
    }

    /// What a call acts on, with its name. `None` if the call is never stalled.
    fn object(&self, call: &Call, name: &str, container: Option<&Container>) -> Option<(Object, String)> {
        let tracee = call.tracee();
        let fd = RawFd::decode(&call.args, 0);
        let named = |directory, index| {
            let path = tracee.read_path(Argument::decode(&call.args, index)).ok()?;
            procfs::absolute(tracee, directory, &path)
        };
        let path = match name {
            "futex" | "poll" | "ppoll" | "select" | "pselect6" | "epoll_wait" | "epoll_pwait" | "epoll_pwait2"
            | "nanosleep" | "clock_nanosleep" => return Some((Object::Wait, String::new())),
            "read" | "readv" | "recvfrom" | "recvmsg" | "write" | "writev" | "sendto" | "sendmsg" | "pwrite64"
            | "pwritev" | "ftruncate" | "fsync" | "fdatasync" => procfs::descriptor_path(tracee, fd)?,
            "open" | "rename" | "unlink" => named(libc::AT_FDCWD, 0)?,
            "openat" | "renameat" | "renameat2" | "unlinkat" => named(fd, 1)?,
            _ => return None,
        };
        Some(
            if container.is_some_and(|container| container.volume_path(&path).is_some()) {
                (Object::File, format!(" on {}", path.display()))
            } else if path.is_absolute() {
                // Other files may be caches, which must not change a run.
                let file = path.strip_prefix(&self.state).ok()?;
                (Object::File, format!(" on $TRIAL_STATE/{}", file.display()))
            } else if matches!(fd, libc::STDOUT_FILENO | libc::STDERR_FILENO) {
                (Object::Output, " on its output".to_owned())
            } else if path.to_string_lossy().starts_with("socket:") {
                (Object::Socket, " on a socket".to_owned())
            } else {
                (Object::Wait, String::new())
            },
        )
    }
}

fn stream(seed: u64) -> ChaCha8Rng {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    random.set_stream(1);
    random
}

impl Supervisor {
    /// Stalls the threads of a host's programs from now on. Calls on files are stalled only below `state`, which is a
    /// path as programs see it, and in volumes.
    pub fn begin_stalls(&mut self, host: HostId, longest: Duration, state: &Path) {
        self.stalls.faults.push((host, longest));
        state.clone_into(&mut self.stalls.state);
    }

    /// Undoes one [`Supervisor::begin_stalls`]. The stalls that have begun take their time.
    pub fn end_stalls(&mut self, host: HostId, longest: Duration) {
        if let Some(index) = self.stalls.faults.iter().position(|fault| *fault == (host, longest)) {
            self.stalls.faults.remove(index);
        }
    }

    /// Gives back a call that has just been trapped, unless its thread has to wait before it is handled.
    pub(super) fn unless_stalled(&mut self, call: Box<Call>) -> Option<Box<Call>> {
        let Some(stall) = self.draw_stall(&call) else {
            return Some(call);
        };
        let id = call.caller.thread;
        let length = stall.length.as_nanos() as Nanos;
        self.scheduler.wait(id, self.now, self.now.saturating_add(length));
        let until = self.now.saturating_add(length);
        let thread = self.thread(id);
        thread.last_calls.stalled_until = until;
        thread.last_calls.stalled = thread.last_calls.stalled.saturating_add(length);
        thread.call = Some(call);
        self.events.push_back(Event::Stalled(stall));
        None
    }

    /// Ends the stalls in a process, one of whose threads spins. It probably waits for a stalled one, as Go's sweeper
    /// does, and each turn of its loop can cost a second of CPU time.
    pub(super) fn release_stalled(&mut self, process: ThreadId) {
        for (id, thread) in &mut self.threads {
            if thread.caller.process == process && thread.last_calls.stalled_until > self.now {
                thread.last_calls.stalled_until = self.now;
                self.scheduler.wake(*id);
            }
        }
    }

    fn draw_stall(&mut self, call: &Call) -> Option<Stall> {
        let id = call.caller.thread;
        let host = self.programs[call.caller.program.0].host;
        let longest = self.stalls.longest(host)?;
        let name = *calls::name(call.number);
        let (object, words) = self.stalls.object(call, name, self.container(call.caller.program))?;
        // Runtimes stop their threads with signals, and spin until those have answered.
        if self.scheduler.runs_urgently() || self.is_interrupted(call) {
            return None;
        }
        let time = self.now.saturating_sub(self.threads[&id].last_calls.stalled);
        let previous = self.thread(id).last_calls.times.insert((name, object), time);
        let elapsed = previous.map_or(INTERVAL, |previous| time.saturating_sub(previous));
        let length = self.stalls.draw(elapsed, longest)?;
        Some(Stall {
            host,
            thread: format!(
                "{} ({})",
                self.journal.number(id),
                Status::of(call.tracee()).field("Name")
            ),
            call: format!("`{name}`{words}"),
            length,
            is_wait: object == Object::Wait,
        })
    }
}
