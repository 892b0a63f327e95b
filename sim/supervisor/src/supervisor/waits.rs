//! Decides when a wait is over: a descriptor is ready, a signal is pending, or the deadline has passed.
//!
//! Descriptors are polled through the supervisor's duplicates of them. Signals stay in the kernel, which delivers them
//! when their thread is resumed. For that, the waiting call is passed to the kernel, and fails or restarts as it would
//! without a supervisor.

use std::os::fd::BorrowedFd;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::retry_on_intr;

use super::Supervisor;
use super::call::{Call, Caller, Wait};
use crate::clock::{Clocks, Deadline, Nanos};
use crate::kernel::procfs::{self, Status};
use crate::scheduler::ThreadId;

/// Stop signals count as ignored: there is no job control.
const IGNORED_BY_DEFAULT: u64 = signal_set(&[
    libc::SIGCHLD,
    libc::SIGCONT,
    libc::SIGURG,
    libc::SIGWINCH,
    libc::SIGSTOP,
    libc::SIGTSTP,
    libc::SIGTTIN,
    libc::SIGTTOU,
]);

const fn signal_set(signals: &[i32]) -> u64 {
    match signals {
        [] => 0,
        [first, rest @ ..] => 1 << (*first - 1) | signal_set(rest),
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Wake {
    Ready,
    Interrupted,
    TimedOut,
}

impl Wait {
    fn poll_fds(&self) -> impl Iterator<Item = PollFd<'_>> {
        self.descriptors
            .iter()
            .map(|descriptor| PollFd::new(&descriptor.copy, descriptor.events))
    }
}

fn poll_now(fds: &mut [PollFd<'_>]) -> usize {
    retry_on_intr(|| poll(fds, Some(&Timespec::default()))).expect("the descriptors are open")
}

impl Supervisor {
    pub(super) fn clocks(&self, call: &Call) -> &Clocks {
        &self.programs[call.caller.program.0].clocks
    }

    pub(super) fn deadline_after(&self, call: &Call, timeout: Option<Nanos>) -> Option<Deadline> {
        timeout.map(|timeout| self.clocks(call).after(self.now, timeout))
    }

    /// The time left until the deadline of a call's wait.
    pub(super) fn remaining(&self, call: &Call) -> Option<Nanos> {
        Some(self.clocks(call).remaining(call.wait.as_ref()?.deadline?, self.now))
    }

    /// Why the wait of a call is over, if it is.
    pub(super) fn wake_reason(&mut self, call: &mut Call) -> Option<Wake> {
        let has_signal = self.is_interrupted(call);
        call.wait.as_mut()?.has_signal = has_signal;
        if has_signal {
            return Some(Wake::Interrupted);
        }
        let wait = call.wait.as_ref()?;
        let is_over = self.remaining(call) == Some(0);
        let is_ready = match wait.was_ready {
            _ if wait.descriptors.is_empty() => false,
            Some(was_ready) if self.unpolled == 0 => was_ready,
            // Skip the poll: a new wait is polled together with all the others before time advances.
            None if !is_over => false,
            _ => poll_now(&mut wait.poll_fds().collect::<Vec<_>>()) > 0,
        };
        is_ready.then_some(Wake::Ready).or(is_over.then_some(Wake::TimedOut))
    }

    /// Wakes the threads whose descriptors are ready, and returns whether `watched` is readable.
    pub(super) fn poll(&mut self, watched: BorrowedFd<'_>) -> bool {
        self.unpolled = 0;
        let mut fds = vec![PollFd::new(&watched, PollFlags::IN)];
        let waits = self
            .threads
            .values()
            .filter_map(|thread| thread.call.as_ref()?.wait.as_ref());
        // Skip waits with a pending signal: polling from here would remove a ready signalfd from its epoll instance's
        // ready list.
        let is_polled = |wait: &Wait| !wait.descriptors.is_empty() && !wait.has_signal;
        fds.extend(waits.filter(|wait| is_polled(wait)).flat_map(Wait::poll_fds));
        poll_now(&mut fds);
        let ready: Vec<bool> = fds.iter().map(|fd| !fd.revents().is_empty()).collect();
        let mut next = 1;
        for thread in self.threads.values_mut() {
            let Some(wait) = thread.call.as_mut().and_then(|call| call.wait.as_mut()) else {
                continue;
            };
            if is_polled(wait) {
                let is_ready = ready[next..][..wait.descriptors.len()].contains(&true);
                next += wait.descriptors.len();
                wait.was_ready = Some(is_ready);
                if is_ready {
                    self.scheduler.wake(thread.caller.thread);
                }
            }
        }
        ready[0]
    }

    /// Wakes the threads with matching waits, so that they check again whether their wait is over.
    pub(super) fn recheck_waits(&mut self, matches: impl Fn(Caller, &Wait) -> bool) {
        for thread in self.threads.values() {
            let wait = thread.call.as_ref().and_then(|call| call.wait.as_ref());
            if wait.is_some_and(|wait| matches(thread.caller, wait)) {
                self.scheduler.wake(thread.caller.thread);
            }
        }
    }

    /// Whether a pending signal would end the call if the kernel made it.
    pub(super) fn is_interrupted(&mut self, call: &Call) -> bool {
        let thread = self.thread(call.caller.thread);
        if !thread.may_have_signal {
            return false;
        }
        let status = Status::of(call.tracee());
        let pending = status.signals("SigPnd") | status.signals("ShdPnd");
        thread.may_have_signal = pending != 0;
        accepted(call.caller, call.wait.as_ref(), &status, pending) != 0
    }

    /// Wakes the threads that accept the signals sent to a process. As on Linux, the main thread is preferred.
    pub(super) fn notice_signals(&mut self, process: ThreadId) {
        let callers = self.threads_of(process);
        let mut unclaimed = callers
            .first()
            .map_or(0, |first| Status::of(first.tracee).signals("ShdPnd"));
        if unclaimed == 0 {
            return;
        }
        for caller in callers {
            self.thread(caller.thread).may_have_signal = true;
            if unclaimed != 0 {
                unclaimed &= !self.offer_signals(caller, &Status::of(caller.tracee), unclaimed);
            }
        }
    }

    /// Wakes a thread if it accepts a signal that was sent to it specifically.
    pub(super) fn notice_thread_signals(&mut self, id: ThreadId) {
        let thread = self.thread(id);
        thread.may_have_signal = true;
        let caller = thread.caller;
        let status = Status::of(caller.tracee);
        self.offer_signals(caller, &status, status.signals("SigPnd"));
    }

    /// Returns the `pending` signals that the thread accepts. If there are any, it runs next, since a signal goes to
    /// whichever thread is resumed first.
    fn offer_signals(&mut self, caller: Caller, status: &Status, pending: u64) -> u64 {
        let thread = self.thread(caller.thread);
        let wait = thread.call.as_mut().and_then(|call| call.wait.as_mut());
        let taken = accepted(caller, wait.as_deref(), status, pending);
        if taken == 0 || thread.vfork_child.is_some() {
            return 0;
        }
        if let Some(wait) = wait {
            (wait.has_signal, wait.was_ready) = (true, None);
        }
        self.scheduler.wake_first(caller.thread);
        taken
    }
}

/// The `pending` signals that the thread handles, is killed by, or waits for.
fn accepted(caller: Caller, wait: Option<&Wait>, status: &Status, pending: u64) -> u64 {
    let blocked = wait
        .and_then(|wait| wait.mask)
        .unwrap_or_else(|| status.signals("SigBlk"));
    let ignored = status.signals("SigIgn") | (IGNORED_BY_DEFAULT & !status.signals("SigCgt"));
    let mut acceptable = !(blocked | ignored);
    if let Some(wait) = wait {
        acceptable |= wait.signals;
        // A signalfd is only ready for the thread that has the signal, so polling the supervisor's duplicate would not
        // show it.
        for descriptor in wait.descriptors.iter().filter(|_| pending & blocked != 0) {
            acceptable |= procfs::awaited_signals(caller.tracee, descriptor.number);
        }
    }
    pending & acceptable
}
