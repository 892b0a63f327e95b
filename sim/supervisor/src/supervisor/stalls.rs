//! Stalls individual threads before some of their system calls.
//!
//! A race window normally lasts no virtual time, so nothing can happen within it. A stall widens the window.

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

/// Each thread is stalled about once per this interval for each kind of call, however often it makes that call. A fixed
/// probability per call would spend most stalls on polling loops.
const INTERVAL: Nanos = SECOND / 2;
/// The longest stall is this many times the shortest. Lengths are uniform on a logarithmic scale.
const SPREAD: f64 = 100.0;

/// A delay of one thread before a system call.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Stall {
    /// The host that the thread's program runs on.
    pub host: HostId,
    /// The thread's number within its program, and its name.
    pub thread: String,
    /// The system call and its target.
    pub call: String,
    /// The planned length. A signal, or another thread that spins, may end the stall earlier.
    pub length: Duration,
    /// Whether the call only waits or wakes another thread.
    pub is_wait: bool,
}

pub(super) struct Stalls {
    /// The host and the maximum stall length of each active fault.
    faults: Vec<(HostId, Duration)>,
    /// Calls on files in this folder may be stalled.
    state: PathBuf,
    /// A separate stream from the scheduler's, so that a trial is unchanged until its first stall.
    random: ChaCha8Rng,
}

/// When a thread last made each kind of call.
#[derive(Default)]
pub(super) struct LastCalls {
    /// The time of the last call of each kind, excluding time spent `stalled`. Otherwise each stall would make the next
    /// one more likely.
    times: BTreeMap<(&'static str, Object), Nanos>,
    stalled: Nanos,
    /// When the thread's latest stall ends.
    stalled_until: Nanos,
}

/// The kind of target that a system call acts on.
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

    /// Draws whether to stall, and for how long. `elapsed` is the time since the thread's last call of this kind.
    fn draw(&mut self, elapsed: Nanos, longest: Duration) -> Option<Duration> {
        (self.random.next_u64() % INTERVAL < elapsed).then(|| {
            let unit = f64::from(self.random.next_u32()) / f64::from(u32::MAX);
            longest.div_f64(libm::pow(SPREAD, unit))
        })
    }

    /// The kind of a call's target, with a description. `None` if the call is never stalled.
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
                // Stall only on files under `state`. Others may be caches, whose presence must not change a run.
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
    /// Starts stalling the threads of a host's programs. Calls on files are only stalled in volumes and under `state`,
    /// which is a path as programs see it.
    pub fn begin_stalls(&mut self, host: HostId, longest: Duration, state: &Path) {
        self.stalls.faults.push((host, longest));
        state.clone_into(&mut self.stalls.state);
    }

    /// Undoes one [`Supervisor::begin_stalls`]. Stalls that have already begun run to their end.
    pub fn end_stalls(&mut self, host: HostId, longest: Duration) {
        if let Some(index) = self.stalls.faults.iter().position(|fault| *fault == (host, longest)) {
            self.stalls.faults.remove(index);
        }
    }

    /// Returns a newly trapped call for handling, or `None` if its thread is stalled first.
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

    /// Ends the stalls in a process that has a spinning thread. That thread probably waits for a stalled one, as Go's
    /// sweeper does, and each iteration of its loop can cost a second of CPU time.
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
        let (object, description) = self.stalls.object(call, name, self.container(call.caller.program))?;
        // Never stall a signalled thread: runtimes stop their threads with signals, and spin until those respond.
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
            call: format!("`{name}`{description}"),
            length,
            is_wait: object == Object::Wait,
        })
    }
}
