//! The state that programs and the world share; only one side runs at a time.
//!
//! The world owns the state while it handles an event, and needs no lock. While programs run, it lends the state to
//! them, and they reach it through a [`Shared`]. That lock is never contended, and only exists because programs'
//! futures must be `Send`.

mod consuming;
mod records;
mod running;
mod sends;
mod sharing;
mod shortfall;
mod timers;
mod transactions;
mod unread;
mod values;

use std::collections::VecDeque;
use std::mem;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;
use std::time::Duration;

use broker_core::config::{KafkaVersion, Library, Limit, Quirks};
use broker_core::machine::Now;
use broker_core::protocol::ErrorCode;
use broker_core::random::Random;
use broker_core::sorted::SortedMap;
use broker_core::types::{Endpoint, NodeId, TopicId, TopicName};
use bytes::BytesMut;
use sim_events::clocks::NodeClocks;
use sim_events::history::{At, Entry, SendGuarantees, SendUnknown, ShareStep, SimTime, Uid, What};
use sim_scenario::scenario::Scenario;

use self::consuming::ConsumerState;
pub(crate) use self::consuming::PartitionRequest;
pub(crate) use self::running::{ProgramState, RESTART_PAUSE, RETRY_PAUSE, ServiceState};
use self::sends::Sends;
use self::shortfall::Shortfall;
pub(crate) use self::shortfall::Wait;
use self::timers::TimerMode;
use self::transactions::TransactionState;
pub(crate) use self::transactions::{Call, CallId};
pub(crate) use self::unread::Unread;
pub(crate) use self::values::JsonText;
use super::client::{ClientMachine, NewClient};
use crate::panics::Panic;
use crate::{address, codec_time};

/// The programs' handle on the [`SharedState`], which holds the real state only while they run.
#[derive(Clone)]
pub(crate) struct Shared(Arc<Mutex<Box<SharedState>>>);

impl Shared {
    pub(crate) fn new() -> Shared {
        Shared(Arc::new(Mutex::new(Box::default())))
    }

    /// Lends the world's state to the programs, or takes it back, by swapping it with the placeholder.
    #[inline]
    pub(crate) fn swap(&self, state: &mut Box<SharedState>) {
        mem::swap(&mut *self.lock_raw(), state);
    }

    /// Locks the state. Poisoning is ignored: no program's code runs under the lock, so only a bug in Trial could cause
    /// it.
    #[inline]
    pub(crate) fn lock(&self) -> MutexGuard<'_, Box<SharedState>> {
        let mut state = self.lock_raw();
        if state.timer_mode.is_some() {
            state.enter();
        }
        state
    }

    /// The current time. Unlike [`Shared::lock`], this never wakes the world, so it cannot affect the trial.
    pub(crate) fn time(&self) -> SimTime {
        self.lock_raw().time()
    }

    #[inline]
    fn lock_raw(&self) -> MutexGuard<'_, Box<SharedState>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The state that programs and the world share.
///
/// The default value has no clients. It is the placeholder that one side holds while the other has the real state.
#[derive(Default)]
pub(crate) struct SharedState {
    /// The world's clock and step.
    pub(crate) at: At,
    /// All clients, indexed by endpoint.
    pub(crate) clients: Vec<Client>,
    /// The state of each program, by program index.
    pub(crate) programs: Vec<ProgramState>,
    /// The end of the scenario's `duration`.
    pub(crate) end_of_duration: SimTime,
    /// When programs that only produce are asked to stop, so that the trial can settle.
    pub(crate) producers_stop_at: SimTime,
    /// The simulated external services that programs call.
    pub(crate) services: Vec<ServiceState>,
    /// The deliberate defects to enable in clients.
    pub(crate) quirks: Quirks,
    pub(crate) version: KafkaVersion,
    /// The CPU time per record for loads and plain readers.
    pub(crate) record_costs: RecordCosts,
    /// Whether a producer or a topic of the scenario compresses records.
    pub(crate) compresses: bool,
    /// The ids of the bootstrap brokers.
    pub(crate) brokers: Vec<u32>,
    /// Programs that finished, and whose processes the world has not ended yet.
    pub(crate) ended: Vec<usize>,
    /// Programs that panicked, whose processes the world has not ended yet.
    pub(crate) panicked: Vec<(usize, Panic)>,
    /// History entries that the world has not passed to the observer yet.
    pub(crate) entries: Vec<Entry>,
    /// Records that a load sent late, with the times at which they were due. The world passes them on with the history.
    pub(crate) overdue: Vec<(Uid, SimTime)>,
    /// Timers that the world has not scheduled yet.
    pub(crate) new_timers: Vec<(SimTime, SleeperId)>,
    /// Clients whose state machines were called, and so may have outputs.
    touched: VecDeque<usize>,
    /// A buffer from which record values are split, to avoid one allocation per record.
    values: BytesMut,
    /// How many records were handed to producers; also the last uid.
    pub(crate) records: u64,
    /// How many transactions have begun.
    transactions: u32,
    topics_ready: bool,
    /// The names of recreated topics, keyed by their new ids.
    recreated: SortedMap<TopicId, TopicName>,
    /// The partition count of each recreated topic. It may be lower than before, if a client auto-created the topic.
    pub(crate) partition_counts: SortedMap<TopicName, usize>,
    /// The readers that must still start from the beginning of some partitions.
    pub(crate) unread: Vec<Unread>,
    /// When the topics were created or the warm start ended, whichever was later.
    pub(crate) load_start: SimTime,
    /// When the trial began to shut down, possibly before the end of its `duration`. Producers that restart later send
    /// nothing.
    pub(crate) load_end: Option<SimTime>,
    /// Whether producers are waiting for the consumers, as `warm_start` requires.
    pub(crate) is_load_held: bool,
    /// Why a load cannot continue, which ends the trial as inconclusive.
    pub(crate) cut_off: Option<String>,
    /// The time that producers' schedules are relative to. `None` while they wait for real programs to be ready.
    pub(crate) load_origin: Option<core::time::Duration>,
    awaiting_topics: Vec<Waker>,
    sleepers: Vec<Sleeper>,
    free_sleepers: Vec<u32>,
    woken: u32,
    /// Set while the world's loop is suspended, and programs run on the executor's timers.
    timer_mode: Option<TimerMode>,
    #[cfg(test)]
    _live_counter: LiveCounter,
}

/// The time that a built-in client spends to send one record, and to read one.
#[derive(Clone, Copy, Default)]
pub(crate) struct RecordCosts {
    pub(crate) sent: Duration,
    pub(crate) read: Duration,
}

/// A socket's buffer sizes. The operating system auto-tunes a buffer that has no limit.
#[derive(Clone, Copy)]
pub(crate) struct SocketBuffers {
    pub(crate) send: Limit,
    pub(crate) receive: Limit,
}

impl SocketBuffers {
    /// The sizes in a client's config, taken from the history event that opened the client.
    fn of(opening: Option<&What>) -> SocketBuffers {
        let (send, receive) = match opening {
            Some(What::ProducerOpened(config)) => (config.send_buffer_bytes, config.receive_buffer_bytes),
            Some(What::ConsumerOpened(config)) => (config.send_buffer_bytes, config.receive_buffer_bytes),
            Some(What::Share(event)) => match &event.step {
                ShareStep::Opened(config) => (config.send_buffer_bytes, config.receive_buffer_bytes),
                _ => (Limit::NONE, Limit::NONE),
            },
            _ => (Limit::NONE, Limit::NONE),
        };
        SocketBuffers { send, receive }
    }
}

/// One Kafka client: its state machine, and the operations that its program waits for.
pub(crate) struct Client {
    pub(crate) node: NodeId,
    /// The name of the client's endpoint.
    pub(crate) name: String,
    pub(crate) incarnation: u32,
    /// The clocks of the client's node.
    pub(crate) clocks: NodeClocks,
    /// `None` while the process is dead, before the program opens the client, and while the world is driving the state
    /// machine.
    pub(crate) machine: Option<ClientMachine>,
    pub(crate) socket_buffers: SocketBuffers,
    /// The client library that the producer imitates.
    pub(crate) library: Library,
    sends: Sends,
    /// Present if the client is a producer with a `transactional.id`.
    transacting: Option<Box<TransactionState>>,
    pub(crate) consuming: ConsumerState,
    /// Whether the trial must wait for this client to write a probe record to every partition.
    pub(crate) is_probing: bool,
    /// The scheduled records that this client did not send, if it is a load's producer.
    pub(crate) shortfall: Shortfall,
    /// Whether the client is in [`SharedState::touched`].
    is_touched: bool,
    /// The CPU time spent in compression codecs during the program's calls, in nanoseconds.
    codec_time: u64,
}

/// Identifies a sleeper by its slot, and by a generation that distinguishes reuses of the slot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct SleeperId {
    slot: u32,
    generation: u32,
}

#[derive(Default)]
struct Sleeper {
    generation: u32,
    has_fired: bool,
    waker: Option<Waker>,
}

impl Client {
    pub(crate) fn new(node: NodeId, name: String, clocks: NodeClocks) -> Client {
        Client {
            node,
            name,
            incarnation: 0,
            clocks,
            machine: None,
            socket_buffers: SocketBuffers::of(None),
            library: Library::Java,
            sends: Sends::default(),
            transacting: None,
            consuming: ConsumerState::default(),
            is_probing: false,
            shortfall: Shortfall::default(),
            is_touched: false,
            codec_time: 0,
        }
    }

    /// The number of sends in progress.
    pub(crate) fn open_sends(&self) -> usize {
        self.sends.open
    }
}

impl SharedState {
    pub(crate) fn new(clients: Vec<Client>, programs: Vec<ProgramState>, scenario: &Scenario) -> SharedState {
        let end_of_duration = SimTime::after(scenario.duration);
        let hardware = &scenario.cluster.hardware;
        SharedState {
            clients,
            programs,
            services: running::services(scenario),
            end_of_duration,
            producers_stop_at: end_of_duration + scenario.settle / 2,
            quirks: scenario.quirk_set,
            compresses: scenario.compresses(),
            version: scenario.cluster.config.version,
            brokers: scenario.cluster.initial_ids(),
            record_costs: RecordCosts {
                sent: hardware.cpu_per_sent_record,
                read: hardware.cpu_per_read_record,
            },
            ..SharedState::default()
        }
    }

    /// The current readings of the clocks of client `index`.
    pub(crate) fn local_time(&self, index: usize) -> Now {
        self.clients[index].clocks.at(self.at.time)
    }

    /// How many tasks were woken since the last call.
    #[inline]
    pub(crate) fn take_woken(&mut self) -> u32 {
        mem::take(&mut self.woken)
    }

    /// Notes that the state machine of client `index` was called, so that the world collects its outputs.
    pub(crate) fn touch(&mut self, index: usize) {
        let client = &mut self.clients[index];
        client.codec_time += codec_time::take();
        if !client.is_touched {
            client.is_touched = true;
            self.touched.push_back(index);
        }
    }

    /// Returns the nanoseconds that a client has spent in compression codecs since the last call.
    #[inline]
    pub(crate) fn take_codec_time(&mut self, index: usize) -> u64 {
        std::mem::take(&mut self.clients[index].codec_time)
    }

    /// Pops the next client that may have outputs.
    #[inline]
    pub(crate) fn next_touched(&mut self) -> Option<usize> {
        let touched = self.touched.pop_front()?;
        self.clients[touched].is_touched = false;
        Some(touched)
    }

    fn wake(&mut self, waker: Waker) {
        self.woken += 1;
        waker.wake();
    }

    // ---- client lifecycle

    /// Records that the process of client `index` has started a new incarnation.
    pub(crate) fn start(&mut self, index: usize, incarnation: u32) {
        self.clients[index].incarnation = incarnation;
    }

    pub(crate) fn bootstrap(&self) -> Vec<(NodeId, Endpoint)> {
        address::bootstrap(self.brokers.iter().copied().map(NodeId))
    }

    /// The arguments for constructing a client.
    pub(crate) fn new_client(&self, random: Random) -> NewClient {
        NewClient {
            bootstrap: self.bootstrap(),
            quirks: self.quirks,
            version: self.version,
            random,
        }
    }

    /// Installs the state machine of client `index`, and writes `opening`, if any, to the history.
    pub(crate) fn open(&mut self, index: usize, machine: ClientMachine, opening: Option<What>) {
        let client = &mut self.clients[index];
        client.machine = Some(machine);
        client.socket_buffers = SocketBuffers::of(opening.as_ref());
        client.sends.acks = match &opening {
            Some(What::ProducerOpened(config)) => Some(SendGuarantees::of(config).acks),
            _ => None,
        };
        if let Some(What::ProducerOpened(config)) = &opening {
            client.library = config.trial_client;
            let id = config.transactional_id.as_deref();
            client.transacting = id.map(|id| Box::new(TransactionState::new(id.into())));
        }
        self.show_unread(index);
        self.touch(index);
        if let Some(opening) = opening {
            self.write(index, opening);
        }
    }

    /// Drops the state of client `index`, whose process has died. Its open sends are recorded with an unknown outcome.
    pub(crate) fn die(&mut self, index: usize) {
        let client = &mut self.clients[index];
        client.machine = None;
        client.shortfall.die(self.at.time.0);
        client.is_probing = false;
        client.transacting = None;
        client.consuming = ConsumerState::default();
        let sends = mem::take(&mut client.sends);
        let (partition, error) = (None, ErrorCode::UnknownServerError);
        for uid in sends.open_uids() {
            self.write(index, What::SendUnknown(SendUnknown { uid, partition, error }));
        }
    }

    /// Stops all loads.
    pub(crate) fn end_load(&mut self, now: SimTime) {
        self.load_end.get_or_insert(now);
        for client in &mut self.clients {
            client.shortfall.end(now.0);
        }
    }

    /// Appends an event of client `index` to the history.
    #[inline]
    pub(crate) fn write(&mut self, index: usize, what: What) {
        let client = &self.clients[index];
        self.entries.push(Entry {
            at: self.at,
            process: client.node,
            incarnation: client.incarnation,
            what,
        });
    }

    // ---- topics

    /// Records the name and the partition count of a recreated topic.
    pub(crate) fn recreate(&mut self, id: TopicId, (name, partitions): (TopicName, usize)) {
        self.recreated.insert(id, name.clone());
        self.partition_counts.insert(name, partitions);
    }

    /// Records that the topics exist, and wakes the programs that wait for them.
    pub(crate) fn announce_topics(&mut self) {
        self.topics_ready = true;
        self.load_start = self.at.time;
        for waker in mem::take(&mut self.awaiting_topics) {
            self.wake(waker);
        }
    }

    /// Whether the topics exist; if not, `waker` is woken when they do.
    pub(crate) fn topics_ready(&mut self, waker: &Waker) -> bool {
        if !self.topics_ready {
            self.awaiting_topics.push(waker.clone());
        }
        self.topics_ready
    }

    /// Whether the admin client is about to place more replicas on brokers.
    pub(crate) fn is_placing_replicas(&self) -> bool {
        let mut machines = self.clients.iter().map(|client| &client.machine);
        machines.any(|machine| matches!(machine, Some(ClientMachine::Admin(admin)) if admin.is_placing_replicas()))
    }

    /// Whether the admin client still has to delete or recreate a topic, or to finish a command.
    pub(crate) fn is_restoring(&self) -> bool {
        let mut machines = self.clients.iter().map(|client| &client.machine);
        machines.any(|machine| matches!(machine, Some(ClientMachine::Admin(admin)) if admin.is_restoring()))
    }

    #[inline]
    pub(crate) fn has_topics(&self) -> bool {
        self.topics_ready
    }

    // ---- results of state machines

    /// Collects the results from the state machine of client `index`, writes them to the history, and wakes the waiting
    /// tasks. Returns whether there is anything new for the program.
    pub(crate) fn collect_results(&mut self, index: usize) -> bool {
        let mut ended = false;
        match &mut self.clients[index].machine {
            Some(ClientMachine::Producer(_)) => {
                while let Some(ClientMachine::Producer(producer)) = &mut self.clients[index].machine
                    && let Some(completion) = producer.next_completion()
                {
                    ended = true;
                    // Report buffer memory that is still in use although no send is. Ask the producer too, because it
                    // may keep the record of a refused send, which `open_sends` does not count.
                    let (held, is_idle) = (producer.buffered_bytes(), producer.pending() == 0);
                    self.end_sends(index, completion);
                    if held > 0 && is_idle && self.clients[index].open_sends() == 0 {
                        self.write(index, What::BufferHeld(held));
                    }
                }
                ended |= self.clients[index].transacting.is_some() && self.collect_transaction_results(index);
            }
            Some(ClientMachine::Consumer(_)) => return self.collect_consumer_results(index),
            Some(ClientMachine::Share(_)) => return self.collect_share_results(index),
            Some(ClientMachine::Admin(admin)) => {
                if admin.is_done() && !self.topics_ready {
                    self.announce_topics();
                }
            }
            // Nothing to collect: the lag is read on demand.
            Some(ClientMachine::Lag(_) | ClientMachine::Real(_)) | None => {}
        }
        if ended {
            for waker in mem::take(&mut self.clients[index].sends.waiting) {
                self.wake(waker);
            }
        }
        ended
    }

    // ---- sleeping

    /// Registers a sleeper that is woken at `time`.
    pub(crate) fn sleeper(&mut self, time: SimTime) -> SleeperId {
        let slot = self.free_sleepers.pop().unwrap_or_else(|| {
            self.sleepers.push(Sleeper::default());
            (self.sleepers.len() - 1) as u32
        });
        let sleeper = &mut self.sleepers[slot as usize];
        sleeper.has_fired = false;
        let id = SleeperId {
            slot,
            generation: sleeper.generation,
        };
        self.new_timers.push((time, id));
        id
    }

    /// Whether the timer of `id` has fired. If not, `waker` is woken when it does.
    #[inline]
    pub(crate) fn has_fired(&mut self, id: SleeperId, waker: &Waker) -> bool {
        let sleeper = &mut self.sleepers[id.slot as usize];
        if !sleeper.has_fired {
            sleeper.waker = Some(waker.clone());
        }
        sleeper.has_fired
    }

    /// Fires the timer of `id`. Returns false if the sleep was cancelled.
    pub(crate) fn fire(&mut self, id: SleeperId) -> bool {
        let sleeper = &mut self.sleepers[id.slot as usize];
        if sleeper.generation != id.generation {
            return false;
        }
        sleeper.has_fired = true;
        if let Some(waker) = sleeper.waker.take() {
            self.wake(waker);
        }
        true
    }

    /// Cancels the sleep `id` and frees its slot. After a panic, this may be called on the empty placeholder state.
    pub(crate) fn cancel_sleep(&mut self, id: SleeperId) {
        let Some(sleeper) = self.sleepers.get_mut(id.slot as usize) else {
            return;
        };
        sleeper.generation = sleeper.generation.wrapping_add(1);
        sleeper.waker = None;
        self.free_sleepers.push(id.slot);
    }
}

#[cfg(test)]
thread_local! {
    static LIVE_COUNT: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// The number of [`SharedState`] values alive on this thread, for detecting leaks.
#[cfg(test)]
pub(crate) fn live_count() -> usize {
    LIVE_COUNT.get()
}

/// Counts its [`SharedState`] in [`live_count`].
#[cfg(test)]
struct LiveCounter;

#[cfg(test)]
impl Default for LiveCounter {
    fn default() -> LiveCounter {
        LIVE_COUNT.set(LIVE_COUNT.get() + 1);
        LiveCounter
    }
}

#[cfg(test)]
impl Drop for LiveCounter {
    fn drop(&mut self) {
        LIVE_COUNT.set(LIVE_COUNT.get() - 1);
    }
}
