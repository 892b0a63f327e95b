//! A program's environment.

use core::ops::Range;
use core::time::Duration;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use broker_core::config::{ConsumerConfig, Difference, ProducerConfig};
use broker_core::random::Random;
use broker_core::types::{GroupId, Timestamp};
use sim_events::history::What;
use sim_scenario::scaled::scaled;

use super::client::{ClientMachine, NewClient};
use super::clock::Clock;
use super::consumer::ConsumerClient;
use super::guard::Guarded;
use super::producer::ProducerClient;
use super::received::ConsumerRecord;
use super::service::ServiceClient;
use super::share_consumer::ShareConsumerClient;
use super::shared_state::Shared;
use super::work::Work;

/// A program's access to the simulation: its clock, its random numbers, and its Kafka clients.
///
/// Take time and randomness from here or from `std`, whose clocks and hash seeds are simulated too. Threads, sockets
/// and files are not available; [`crate::program`] lists the restrictions.
pub struct Env {
    /// The program's name: `<name>/<number from 1>`.
    pub name: Arc<str>,
    /// Simulated time.
    pub clock: Clock,
    /// Random numbers derived from the trial's seed. Each run of each program has its own stream.
    pub random: Random,
    shared: Shared,
    program: usize,
    /// The program's clients, as indexes into the shared state's `clients`.
    endpoints: Range<usize>,
    incarnation: u32,
    seed: u64,
}

impl Env {
    pub(super) fn new(shared: Shared, name: &str, program: usize, seed: u64, random: Random) -> Env {
        let state = shared.lock();
        let endpoints = state.programs[program].endpoints.clone();
        let incarnation = state.clients[endpoints.start].incarnation;
        drop(state);
        Env {
            name: name.into(),
            clock: Clock::new(shared.clone()),
            random,
            shared,
            program,
            endpoints,
            incarnation,
            seed,
        }
    }

    /// Creates a producer.
    ///
    /// # Panics
    /// If the program already has [`super::MOST_CLIENTS`] clients.
    #[must_use]
    pub fn producer(&self, config: ProducerConfig) -> ProducerClient {
        let client = self.open(|new| new.producer(&config));
        self.shared.lock().programs[self.program].has_produced = true;
        ProducerClient::new(self.shared.clone(), client, &config)
    }

    /// Creates a consumer. Call [`ConsumerClient::subscribe`] to join a group, or [`ConsumerClient::assign`] to read
    /// without one.
    ///
    /// # Panics
    /// If the program already has [`super::MOST_CLIENTS`] clients.
    #[must_use]
    pub fn consumer(&self, config: ConsumerConfig) -> ConsumerClient {
        let group = config.group_id.as_deref().map(Into::into);
        let client = self.open(|new| new.consumer(config));
        let mut state = self.shared.lock();
        state.clients[client].consuming.group = group;
        state.programs[self.program].has_consumed = true;
        drop(state);
        ConsumerClient::new(self.shared.clone(), client)
    }

    /// Creates a member of the share group `group.id`. The group's configs, such as `share.auto.offset.reset`, are in
    /// the scenario's `[[groups]]`.
    ///
    /// # Panics
    /// When the cluster has no share groups, or the program has [`super::MOST_CLIENTS`] clients. As in Java, also when
    /// `config` has no `group.id`, or changes `auto.offset.reset`, `isolation.level` or `group.instance.id`.
    #[must_use]
    pub fn share_consumer(&self, config: ConsumerConfig) -> ShareConsumerClient {
        let version = self.shared.lock().version;
        assert!(
            version.has(Difference::ShareGroups),
            "share groups need Kafka 4.4: set `version = \"4.4\"` in `[cluster]`"
        );
        let defaults = ConsumerConfig::default();
        assert!(
            config.auto_offset_reset == defaults.auto_offset_reset
                && config.isolation_level == defaults.isolation_level,
            "a share consumer has no auto.offset.reset or isolation.level: set share.auto.offset.reset or \
             share.isolation.level in the scenario's `[[groups]]`"
        );
        assert!(
            config.group_instance_id.is_none(),
            "a share group has no static members: remove group_instance_id"
        );
        let group = config.group_id.as_deref().filter(|id| !id.trim().is_empty());
        let group = GroupId::from(group.expect("a share consumer needs a group.id: set group_id in its config"));
        let max_poll_interval = Duration::from_millis(config.max_poll_interval_ms);
        let client = self.open(|new| new.share_consumer(group.clone(), config));
        let mut state = self.shared.lock();
        state.clients[client].consuming.group = Some(group);
        state.programs[self.program].has_consumed = true;
        ShareConsumerClient::new(self.shared.clone(), client, max_poll_interval)
    }

    /// Creates a client of the scenario's simulated service `name`.
    ///
    /// # Panics
    /// When the scenario has no such service.
    #[must_use]
    pub fn service(&self, name: &str) -> ServiceClient {
        let label = format!("service {name} for {} run {}", self.name, self.incarnation);
        let random = Random::new(self.seed, &label);
        ServiceClient::new(self.shared.clone(), self.head(), name, random)
    }

    /// The current time on this node's wall clock, which also stamps records. Faults can make that clock drift, or jump
    /// in either direction, so measure durations with [`Clock::now`].
    #[must_use]
    pub fn timestamp(&self) -> Timestamp {
        self.shared.lock().local_time(self.head()).wall
    }

    /// Tells the checks that the program starts to process `record`. Report the result with [`Work::done`] or
    /// [`Work::end`]. If the program dies before that, the record does not count as processed.
    #[must_use = "say how the work ended"]
    pub fn process(&self, record: &ConsumerRecord) -> Work {
        self.process_again(record, 1)
    }

    /// Like [`Env::process`], but for an in-place retry of a record that failed. `attempt` counts from 1.
    #[must_use = "say how the work ended"]
    pub fn process_again(&self, record: &ConsumerRecord, attempt: u32) -> Work {
        Work::begin(&self.shared, self.endpoints.clone(), record, attempt)
    }

    /// Simulates processing that takes `duration`, or longer while a fault slows the program.
    pub async fn work(&self, duration: Duration) {
        if duration.is_zero() {
            return;
        }
        let slowed = self.shared.lock().programs[self.program].slowdown();
        let duration = match slowed {
            1.0 => duration,
            factor => scaled(duration, factor),
        };
        self.clock.sleep(duration).await;
    }

    /// Whether the scenario's `duration` is over. Faults end then and the scenario's producers stop. A program that
    /// generates load should stop too, because the trial ends only when everything sent has been consumed.
    #[must_use]
    pub fn is_past_duration(&self) -> bool {
        let state = self.shared.lock();
        state.at.time >= state.end_of_duration
    }

    /// Waits until the scenario's `duration` is over.
    pub async fn past_duration(&self) {
        let end = self.shared.lock().end_of_duration;
        self.clock.sleep_until(end).await;
    }

    /// Whether the program was asked to shut down gracefully, as by SIGTERM. It ends when its function returns.
    ///
    /// A `stop` fault requests a shutdown, and restarts the program when the fault ends. A trial that has not settled
    /// halfway through its `settle` time also requests one, but only of programs that have opened a producer and never
    /// a consumer, and it does not restart them. That ends a load generator, but first gives an outbox relay time to
    /// catch up. To stop at the end of `duration`, use [`Env::is_past_duration`].
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.shared.lock().should_stop(self.program)
    }

    /// Waits until [`Env::is_stopping`] is true.
    pub async fn stopping(&self) {
        let (shared, program) = (&self.shared, self.program);
        let deadline = shared.lock().producers_stop_at;
        let mut deadline = pin!(self.clock.sleep_until(deadline));
        poll_fn(|context| {
            if shared.lock().is_stopping(program, context.waker()) {
                return Poll::Ready(());
            }
            if !shared.lock().programs[program].has_consumed {
                // Poll the timer only to be woken at the deadline. `is_stopping` then decides whether to stop.
                _ = deadline.as_mut().poll(context);
            }
            Poll::Pending
        })
        .await;
    }

    /// Spawns `task` in the program's process. The task dies with the process, and a panic in it kills the process. The
    /// returned future may be awaited or dropped. Unlike with the executor's own `spawn`, the task's `tracing` events
    /// carry the program's name and the time.
    pub fn spawn<F: Future + 'static>(&self, task: F) -> impl Future<Output = F::Output> + use<F>
    where
        F::Output: 'static,
    {
        let program = (self.program, Arc::clone(&self.name));
        let handle = madsim::task::spawn_local(Guarded::new(self.shared.clone(), program, task));
        async move { handle.await.expect("a task ends only with its process") }
    }

    /// The environment for one of the program's tasks, with its own random number stream.
    pub(super) fn for_task(&self, number: u32) -> Env {
        let label = format!("program {} run {} task {number}", self.name, self.incarnation);
        Env {
            name: Arc::clone(&self.name),
            clock: self.clock.clone(),
            random: Random::new(self.seed, &label),
            shared: self.shared.clone(),
            program: self.program,
            endpoints: self.endpoints.clone(),
            incarnation: self.incarnation,
            seed: self.seed,
        }
    }

    /// The trial's seed.
    pub(super) fn seed(&self) -> u64 {
        self.seed
    }

    fn head(&self) -> usize {
        self.endpoints.start
    }

    /// Starts a client on the program's next free endpoint.
    fn open(&self, machine: impl FnOnce(NewClient) -> (ClientMachine, Option<What>)) -> usize {
        let mut state = self.shared.lock();
        let running = &mut state.programs[self.program];
        let client = running.endpoints.start + running.opened;
        assert!(
            client < running.endpoints.end,
            "the program {} has {} clients, and may have no more",
            self.name,
            running.opened
        );
        running.opened += 1;
        let label = format!("client {} run {}", state.clients[client].name, self.incarnation);
        let (machine, opening) = machine(state.new_client(Random::new(self.seed, &label)));
        state.open(client, machine, opening);
        client
    }
}
