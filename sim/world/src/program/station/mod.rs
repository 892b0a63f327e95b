//! The state that programs and the world share; only one side runs at a time.
//!
//! The world has the station to itself while it handles an event, without a lock. It lends it while programs run, which
//! reach it by a [`Shared`]: the lock is never contended, and is there because the futures of programs must be `Send`.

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
use sim_events::history::{At, Entry, SendPromise, SendUnknown, ShareStep, SimTime, Uid, What};
use sim_scenario::scenario::Scenario;

use self::consuming::Consuming;
pub(crate) use self::consuming::Wish;
pub(crate) use self::running::{RESTART_PAUSE, RETRY_PAUSE, Running, ServiceState};
use self::sends::Sends;
use self::shortfall::Shortfall;
pub(crate) use self::shortfall::Wait;
use self::timers::Unwatched;
use self::transactions::Transacting;
pub(crate) use self::transactions::{Call, CallId};
pub(crate) use self::unread::Unread;
pub(crate) use self::values::JsonText;
use super::client::{ClientMachine, NewClient};
use crate::panics::Panic;
use crate::{address, codec_time};

/// The programs' way to the [`Station`], which is there while they run.
#[derive(Clone)]
pub(crate) struct Shared(Arc<Mutex<Box<Station>>>);

impl Shared {
    pub(crate) fn new() -> Shared {
        Shared(Arc::new(Mutex::new(Box::default())))
    }

    /// Lends the world's station to the programs, or takes it back: what is here and what is there change places.
    #[inline]
    pub(crate) fn swap(&self, station: &mut Box<Station>) {
        mem::swap(&mut *self.as_it_is(), station);
    }

    /// The station. A panic inside it would be a defect of Trial's own, and of a program's own code none runs inside.
    #[inline]
    pub(crate) fn lock(&self) -> MutexGuard<'_, Box<Station>> {
        let mut station = self.as_it_is();
        if station.unwatched.is_some() {
            station.enter();
        }
        station
    }

    /// The time, for what must not change the trial by asking.
    pub(crate) fn time(&self) -> SimTime {
        self.as_it_is().time()
    }

    #[inline]
    fn as_it_is(&self) -> MutexGuard<'_, Box<Station>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The state that programs and the world share.
///
/// The default has no clients: it is what one side has while the other has the station.
#[derive(Default)]
pub(crate) struct Station {
    /// The world's clock and step.
    pub(crate) at: At,
    /// All clients, by the places of their endpoints in the cast.
    pub(crate) clients: Vec<Client>,
    /// All programs, by their places in the cast.
    pub(crate) programs: Vec<Running>,
    /// The end of the scenario's `duration`.
    pub(crate) end_of_duration: SimTime,
    /// When programs that only produce are asked to stop, so that the trial can settle.
    pub(crate) producers_stop_at: SimTime,
    /// What programs call besides the cluster.
    pub(crate) services: Vec<ServiceState>,
    /// Defects that clients are to have.
    pub(crate) quirks: Quirks,
    pub(crate) version: KafkaVersion,
    /// What records cost loads and plain readers.
    pub(crate) record_costs: RecordCosts,
    /// Whether a producer or a topic of the scenario compresses records.
    pub(crate) compresses: bool,
    /// The brokers that a client knows at first.
    pub(crate) brokers: Vec<u32>,
    /// Programs that finished, and whose processes the world has not ended yet.
    pub(crate) ended: Vec<usize>,
    /// Programs that panicked, whose processes the world has not ended yet.
    pub(crate) panicked: Vec<(usize, Panic)>,
    /// History that the world has not passed on yet.
    pub(crate) entries: Vec<Entry>,
    /// Records that a load sends late, with when they were due. The world passes them on with the history.
    pub(crate) overdue: Vec<(Uid, SimTime)>,
    /// Alarms that the world has not scheduled yet.
    pub(crate) new_timers: Vec<(SimTime, SleeperId)>,
    /// Clients whose machines were used and may have outputs.
    touched: VecDeque<usize>,
    /// Room for the values of records, so that not each of them is allocated.
    values: BytesMut,
    /// How many records were handed to producers; also the last uid.
    pub(crate) records: u64,
    /// How many transactions have begun.
    transactions: u32,
    topics_ready: bool,
    /// The names of the topics that replaced deleted ones.
    recreated: SortedMap<TopicId, TopicName>,
    /// How many partitions the latest of each name has. If a client caused its creation, that may be fewer than before.
    pub(crate) partition_counts: SortedMap<TopicName, usize>,
    /// The readers that still begin at the start of some logs.
    pub(crate) unread: Vec<Unread>,
    /// When the topics were created or the warm start ended, whichever was later.
    pub(crate) load_start: SimTime,
    /// When the trial began to end, perhaps before its duration. Producers that restart then send nothing more.
    pub(crate) load_end: Option<SimTime>,
    /// Producers wait for the consumers, as `warm_start` asks.
    pub(crate) is_load_held: bool,
    /// Why a load cannot go on. The trial then ends undecided.
    pub(crate) cut_off: Option<String>,
    /// What the times of producers count from. `None` while they wait for real programs to be ready.
    pub(crate) load_origin: Option<core::time::Duration>,
    awaiting_topics: Vec<Waker>,
    sleepers: Vec<Sleeper>,
    free_sleepers: Vec<u32>,
    woken: u32,
    /// While programs run by timers of the executor, and the world does not look.
    unwatched: Option<Unwatched>,
    #[cfg(test)]
    _living: Living,
}

/// What Trial's own clients take to hand a record to their library, and to get one from it.
#[derive(Clone, Copy, Default)]
pub(crate) struct RecordCosts {
    pub(crate) sent: Duration,
    pub(crate) read: Duration,
}

/// The buffers of a socket. The operating system tunes those without a limit.
#[derive(Clone, Copy)]
pub(crate) struct SocketBuffers {
    pub(crate) send: Limit,
    pub(crate) receive: Limit,
}

impl SocketBuffers {
    /// What a library asks for, if it says so when it is opened.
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

/// One client of the cluster: the machine of a library and what its program waits for.
pub(crate) struct Client {
    /// Its node.
    pub(crate) node: NodeId,
    /// The name of its endpoint.
    pub(crate) name: String,
    /// Which run of its process.
    pub(crate) incarnation: u32,
    /// The clocks of its node.
    pub(crate) clocks: NodeClocks,
    /// The machine; none while the process is dead, before the program asks for it, or while the world drives it.
    pub(crate) machine: Option<ClientMachine>,
    pub(crate) socket_buffers: SocketBuffers,
    /// The library of its producer.
    pub(crate) library: Library,
    sends: Sends,
    /// Present while it has a producer with a `transactional.id`.
    transacting: Option<Box<Transacting>>,
    pub(crate) consuming: Consuming,
    /// Its program wants a record in every partition before the trial ends ([`super::probe`]).
    pub(crate) is_probing: bool,
    /// What it has not sent, if it is the producer of a load.
    pub(crate) shortfall: Shortfall,
    /// Whether it is in [`Station::touched`].
    is_touched: bool,
    /// CPU time that its codecs have taken while its program used it, in nanoseconds.
    coding: u64,
}

/// Names a sleeper and, by its round, one use of its slot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct SleeperId {
    slot: u32,
    round: u32,
}

#[derive(Default)]
struct Sleeper {
    round: u32,
    rung: bool,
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
            consuming: Consuming::default(),
            is_probing: false,
            shortfall: Shortfall::default(),
            is_touched: false,
            coding: 0,
        }
    }

    /// How many sends have not ended.
    pub(crate) fn open_sends(&self) -> usize {
        self.sends.open
    }
}

impl Station {
    pub(crate) fn new(clients: Vec<Client>, programs: Vec<Running>, scenario: &Scenario) -> Station {
        let end_of_duration = SimTime::after(scenario.duration);
        let hardware = &scenario.cluster.hardware;
        Station {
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
            ..Station::default()
        }
    }

    /// What the clocks of client `index` show.
    pub(crate) fn local_time(&self, index: usize) -> Now {
        self.clients[index].clocks.at(self.at.time)
    }

    /// How many tasks were woken since the last call.
    #[inline]
    pub(crate) fn take_woken(&mut self) -> u32 {
        mem::take(&mut self.woken)
    }

    /// The machine of client `index` was used and may have outputs.
    pub(crate) fn touch(&mut self, index: usize) {
        let client = &mut self.clients[index];
        client.coding += codec_time::take();
        if !client.is_touched {
            client.is_touched = true;
            self.touched.push_back(index);
        }
    }

    /// The CPU time that a client's codecs have taken since this was asked for last, in nanoseconds.
    #[inline]
    pub(crate) fn take_coding(&mut self, index: usize) -> u64 {
        std::mem::take(&mut self.clients[index].coding)
    }

    /// The next client that was touched.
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

    // ---- life and death

    /// A new run of the process of client `index` begins.
    pub(crate) fn start(&mut self, index: usize, incarnation: u32) {
        self.clients[index].incarnation = incarnation;
    }

    /// What a client knows of the cluster at first.
    pub(crate) fn bootstrap(&self) -> Vec<(NodeId, Endpoint)> {
        address::bootstrap(self.brokers.iter().copied().map(NodeId))
    }

    /// What a new library is made with.
    pub(crate) fn new_client(&self, random: Random) -> NewClient {
        NewClient {
            bootstrap: self.bootstrap(),
            quirks: self.quirks,
            version: self.version,
            random,
        }
    }

    /// The process of client `index` has a library now; with its line in the history if that is a producer or a consumer.
    pub(crate) fn open(&mut self, index: usize, machine: ClientMachine, opening: Option<What>) {
        let client = &mut self.clients[index];
        client.machine = Some(machine);
        client.socket_buffers = SocketBuffers::of(opening.as_ref());
        client.sends.acks = match &opening {
            Some(What::ProducerOpened(config)) => Some(SendPromise::of(config).acks),
            _ => None,
        };
        if let Some(What::ProducerOpened(config)) = &opening {
            client.library = config.trial_client;
            let id = config.transactional_id.as_deref();
            client.transacting = id.map(|id| Box::new(Transacting::new(id.into())));
        }
        self.show_unread(index);
        self.touch(index);
        if let Some(opening) = opening {
            self.write(index, opening);
        }
    }

    /// The process of client `index` died: its machine is gone, and what it was sending is anybody's guess.
    pub(crate) fn die(&mut self, index: usize) {
        let client = &mut self.clients[index];
        client.machine = None;
        client.shortfall.die(self.at.time.0);
        client.is_probing = false;
        client.transacting = None;
        client.consuming = Consuming::default();
        let sends = mem::take(&mut client.sends);
        let (partition, error) = (None, ErrorCode::UnknownServerError);
        for uid in sends.open_uids() {
            self.write(index, What::SendUnknown(SendUnknown { uid, partition, error }));
        }
    }

    /// No load offers any more records.
    pub(crate) fn end_load(&mut self, now: SimTime) {
        self.load_end.get_or_insert(now);
        for client in &mut self.clients {
            client.shortfall.end(now.0);
        }
    }

    /// Adds a line to the history of client `index`.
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

    /// A topic with this name and partition count has replaced a deleted one.
    pub(crate) fn recreate(&mut self, id: TopicId, (name, partitions): (TopicName, usize)) {
        self.recreated.insert(id, name.clone());
        self.partition_counts.insert(name, partitions);
    }

    /// The topics exist: programs may begin.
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

    /// Whether the administrator is about to give brokers more replicas.
    pub(crate) fn is_placing_replicas(&self) -> bool {
        let mut machines = self.clients.iter().map(|client| &client.machine);
        machines.any(|machine| matches!(machine, Some(ClientMachine::Admin(admin)) if admin.is_placing_replicas()))
    }

    /// Whether the administrator has yet to delete or recreate a topic, or to finish a command.
    pub(crate) fn is_restoring(&self) -> bool {
        let mut machines = self.clients.iter().map(|client| &client.machine);
        machines.any(|machine| matches!(machine, Some(ClientMachine::Admin(admin)) if admin.is_restoring()))
    }

    /// Whether the topics exist.
    #[inline]
    pub(crate) fn has_topics(&self) -> bool {
        self.topics_ready
    }

    // ---- turns

    /// Looks what the machine of client `index` has got for its program, writes the history and wakes the tasks that wait.
    /// True if there is something.
    pub(crate) fn after_turn(&mut self, index: usize) -> bool {
        let mut ended = false;
        match &mut self.clients[index].machine {
            Some(ClientMachine::Producer(_)) => {
                while let Some(ClientMachine::Producer(producer)) = &mut self.clients[index].machine
                    && let Some(completion) = producer.next_completion()
                {
                    ended = true;
                    // The record of a refused send may still be pending.
                    let (held, is_idle) = (producer.buffered_bytes(), producer.pending() == 0);
                    self.end_sends(index, completion);
                    if held > 0 && is_idle && self.clients[index].open_sends() == 0 {
                        self.write(index, What::BufferHeld(held));
                    }
                }
                ended |= self.clients[index].transacting.is_some() && self.after_transactional_turn(index);
            }
            Some(ClientMachine::Consumer(_)) => return self.after_consumer_turn(index),
            Some(ClientMachine::Share(_)) => return self.after_share_turn(index),
            Some(ClientMachine::Admin(admin)) => {
                if admin.is_done() && !self.topics_ready {
                    self.announce_topics();
                }
            }
            // The lag is read when it is asked for.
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

    /// A new sleeper that is woken at `time`.
    pub(crate) fn sleeper(&mut self, time: SimTime) -> SleeperId {
        let slot = self.free_sleepers.pop().unwrap_or_else(|| {
            self.sleepers.push(Sleeper::default());
            (self.sleepers.len() - 1) as u32
        });
        let sleeper = &mut self.sleepers[slot as usize];
        sleeper.rung = false;
        let id = SleeperId {
            slot,
            round: sleeper.round,
        };
        self.new_timers.push((time, id));
        id
    }

    /// Whether the time of `id` has come; if not, `waker` is woken when it does.
    #[inline]
    pub(crate) fn has_rung(&mut self, id: SleeperId, waker: &Waker) -> bool {
        let sleeper = &mut self.sleepers[id.slot as usize];
        if !sleeper.rung {
            sleeper.waker = Some(waker.clone());
        }
        sleeper.rung
    }

    /// The time of `id` has come. Returns false if nobody sleeps there any more.
    pub(crate) fn ring(&mut self, id: SleeperId) -> bool {
        let sleeper = &mut self.sleepers[id.slot as usize];
        if sleeper.round != id.round {
            return false;
        }
        sleeper.rung = true;
        if let Some(waker) = sleeper.waker.take() {
            self.wake(waker);
        }
        true
    }

    /// Nobody sleeps on `id` any more. After a panic the station may be gone already.
    pub(crate) fn forget(&mut self, id: SleeperId) {
        let Some(sleeper) = self.sleepers.get_mut(id.slot as usize) else {
            return;
        };
        sleeper.round = sleeper.round.wrapping_add(1);
        sleeper.waker = None;
        self.free_sleepers.push(id.slot);
    }
}

#[cfg(test)]
thread_local! {
    static LIVING: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// How many stations of this thread are still held by somebody.
#[cfg(test)]
pub(crate) fn living() -> usize {
    LIVING.get()
}

/// Counts its station in [`living`].
#[cfg(test)]
struct Living;

#[cfg(test)]
impl Default for Living {
    fn default() -> Living {
        LIVING.set(LIVING.get() + 1);
        Living
    }
}

#[cfg(test)]
impl Drop for Living {
    fn drop(&mut self) {
        LIVING.set(LIVING.get() - 1);
    }
}
