//! The executor of programs: madsim.
//!
//! The world's loop is the main future of a madsim runtime, and every program is a task on its own madsim node. madsim
//! provides the randomized task order, the killing of a task at any await point, and simulated clocks and entropy for
//! this thread. Its network and file system are not used. Trial's own programs do not use its timers either, but those
//! that a user's program sets ([`Host::run_timers`]) fire at their proper times.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use broker_core::random::Random;
use madsim::runtime::{Handle, Runtime};
use madsim::task::NodeId as HostId;
use madsim::time::{Sleep, TimeHandle};
use sim_events::history::SimTime;

use super::idle::Idle;
use crate::program::shared_state::{Shared, SharedState};
use crate::program::{Programs, run_program};
use crate::running;

/// How far ahead the idle-detection timer is set, per woken task.
const STEP: Duration = Duration::from_micros(1);
/// madsim adds this to every timer's deadline. Deadlines are set this much earlier, so that madsim's clock does not run
/// ahead of the world's.
const ROUNDING: Duration = Duration::from_nanos(50);
/// Programs that are still running after this long on madsim's clock count as a busy loop. One poll of a task takes 50
/// to 100 ns, so this is more than a million polls at one instant.
const BUSY_LIMIT: Duration = Duration::from_millis(100);

/// The madsim executor and the programs that run on it.
pub(super) struct Host {
    runtime: Handle,
    time: TimeHandle,
    timer: Pin<Box<Sleep>>,
    idle: Idle,
    /// Each program's madsim node, once the program has been started.
    nodes: Vec<Option<HostId>>,
    shared: Shared,
    programs: Arc<Programs>,
    seed: u64,
}

/// Runs `main` as the main future of a fresh madsim runtime.
pub(super) fn block_on<F: Future>(seed: u64, main: F) -> F::Output {
    let seed = Random::new(seed, "madsim").next_u64();
    let mut runtime = Runtime::with_seed_and_config(seed, madsim::Config::default());
    // Do not let madsim refuse threads. The trial's guard refuses them too, with a better error message.
    runtime.set_allow_system_thread(true);
    runtime.block_on(main)
}

impl Host {
    /// Must be called inside [`block_on`].
    pub(super) fn new(shared: Shared, programs: Arc<Programs>, seed: u64) -> Host {
        running::reset();
        let time = TimeHandle::current();
        Host {
            runtime: Handle::current(),
            timer: Box::pin(time.sleep(STEP)),
            idle: Idle::new(time.clone()),
            time,
            nodes: vec![None; programs.members.len()],
            shared,
            programs,
            seed,
        }
    }

    /// Starts or restarts a program. It first runs in the next [`Host::run_programs`].
    pub(super) fn start(&mut self, program: usize) {
        if let Some(node) = self.nodes[program] {
            self.runtime.restart(node);
            return;
        }
        let name = self.programs.members[program].name.clone();
        let (shared, programs, seed) = (self.shared.clone(), Arc::clone(&self.programs), self.seed);
        let main = move || run_program(shared.clone(), Arc::clone(&programs), program, seed);
        let node = self.runtime.create_node().name(&name).init(main).build();
        running::set_name(node.id(), name);
        self.nodes[program] = Some(node.id());
    }

    /// Whether a program has ever been started on this executor.
    pub(super) fn has_started(&self, program: usize) -> bool {
        self.nodes[program].is_some()
    }

    /// Kills a program at its current await point. Its future is dropped in the next [`Host::run_programs`].
    pub(super) fn kill(&self, program: usize) {
        if let Some(node) = self.nodes[program] {
            self.runtime.kill(node);
        }
    }

    pub(super) fn pause(&self, program: usize) {
        if let Some(node) = self.nodes[program] {
            self.runtime.pause(node);
        }
    }

    pub(super) fn resume(&self, program: usize) {
        if let Some(node) = self.nodes[program] {
            self.runtime.resume(node);
        }
    }

    /// Advances madsim's clock to `now`, and runs all programs until each is blocked. `woken` is roughly the number of
    /// ready tasks. Returns false if the programs never block.
    pub(super) async fn run_programs(&mut self, state: &mut Box<SharedState>, now: SimTime, woken: u32) -> bool {
        let behind = Duration::from_nanos(now.0).saturating_sub(self.time.elapsed());
        if !behind.is_zero() {
            self.time.advance(behind);
        }
        running::set_time(Some(now));
        self.shared.swap(state);
        let mut ahead = STEP * (woken + 1);
        let mut all_wait = false;
        while ahead < BUSY_LIMIT && !all_wait {
            all_wait = self.idle.is_idle_within(ahead).await;
            ahead *= 2;
        }
        self.shared.swap(state);
        running::set_time(None);
        all_wait
    }

    /// Fires the programs' executor timers, each at its own time, up to `until`. Returns true if a woken program
    /// accessed the shared state. That state's clock then shows the program's time, which may be before `until`.
    ///
    /// madsim advances from timer to timer while the main future sleeps until `until`. A program that accesses the
    /// shared state meanwhile wakes the main future, so that the world never learns of an operation late.
    pub(super) async fn run_timers(&mut self, state: &mut Box<SharedState>, until: SimTime) -> bool {
        let ahead = Duration::from_nanos(until.0).saturating_sub(self.time.elapsed());
        if ahead <= STEP {
            // Not worth a timer: the world is about to advance madsim's clock by this small amount anyway.
            return false;
        }
        self.timer.as_mut().reset(self.time.now_instant() + ahead - ROUNDING);
        self.shared.swap(state);
        self.shared.enter_timer_mode(self.time.clone(), until);
        running::set_time(Some(until));
        let timer = &mut self.timer;
        let shared = &self.shared;
        poll_fn(|context| match shared.was_entered(context.waker()) {
            true => Poll::Ready(()),
            false => timer.as_mut().poll(context),
        })
        .await;
        running::set_time(None);
        let was_entered = self.shared.take_back();
        self.shared.swap(state);
        was_entered
    }

    /// Kills all programs and waits until their futures are dropped, because a madsim runtime leaks any remaining
    /// tasks.
    pub(super) async fn end(&mut self, state: &mut Box<SharedState>) {
        self.shared.swap(state);
        for program in 0..self.nodes.len() {
            self.kill(program);
        }
        self.time.sleep(Duration::from_millis(1)).await;
        self.shared.swap(state);
    }
}
