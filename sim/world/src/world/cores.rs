//! The cores and threads of a server, and the order of its requests.

use std::collections::VecDeque;

use broker_core::config::BrokerConfig;
use broker_core::machine::{ConnectionId, Input, RequestId};
use broker_core::sorted::SortedMap;

use super::network::Connection;
use super::usage::Usage;

/// The cap on the size of a thread pool. More threads make no difference.
const MAX_THREADS: u32 = 1_024;

/// The cores and thread pools of a multi-core server.
///
/// The requests of one connection are handled one at a time: the next starts once the previous response has left
/// (Kafka's `SocketServer` mutes the channel meanwhile). A request without a response ends when the CPU has processed
/// it. A network thread reads a request, and then an I/O thread handles it. Responses from other nodes have dedicated
/// threads (Kafka's `ReplicaFetcherThread`), and only need a core. All times are in nanoseconds.
pub(super) struct Cores {
    /// When each core becomes free, except for the earliest one, which is the node's own `busy_until`.
    others: Vec<u64>,
    /// When each network thread becomes free. Each connection belongs to one of them (Kafka `Processor`).
    network_threads: Vec<u64>,
    /// When each I/O thread becomes free (Kafka `KafkaRequestHandler`).
    io_threads: Vec<u64>,
    /// The CPU time that an I/O thread spends on a request. The rest of a request's cost is for reading it.
    per_request: u64,
    /// The request queue of each connection that has sent requests.
    in_progress: SortedMap<ConnectionId, Queue>,
}

/// When a core may take an input.
pub(super) enum Admission {
    /// As soon as a core is free.
    Now(Input),
    /// At the given time, with the given CPU cost.
    At(u64, Input, u64),
    /// Once the connection's earlier requests have completed.
    Later,
}

/// The requests of a connection.
#[derive(Default)]
struct Queue {
    /// When the latest response has been sent. `None` while a request is in progress or scheduled.
    done_at: Option<u64>,
    /// The next request, which is already scheduled for a thread.
    scheduled: Option<RequestId>,
    /// The requests queued behind the current one, with their CPU costs.
    waiting: VecDeque<(Input, u64)>,
}

impl Cores {
    /// `per_request` is the CPU cost of a request, excluding the cost of its bytes.
    pub(super) fn new(count: u32, config: &BrokerConfig, per_request: u64) -> Cores {
        let threads = |count: u32| vec![0; count.clamp(1, MAX_THREADS) as usize];
        Cores {
            others: vec![0; count as usize - 1],
            network_threads: threads(config.num_network_threads),
            io_threads: threads(config.num_io_threads),
            per_request,
            in_progress: SortedMap::new(),
        }
    }

    pub(super) fn count(&self) -> u64 {
        self.others.len() as u64 + 1
    }

    /// The number of network threads, and of I/O threads.
    pub(super) fn threads(&self) -> [u64; 2] {
        [&self.network_threads, &self.io_threads].map(|threads| threads.len() as u64)
    }

    /// Resets all cores, threads and queues when the process ends.
    pub(super) fn clear(&mut self, now: u64) {
        for free_at in [&mut self.others, &mut self.network_threads, &mut self.io_threads] {
            free_at.fill(now);
        }
        self.in_progress = SortedMap::new();
    }

    /// Decides when a core may take a new input. `busy_until` is the time at which the node's first core becomes free.
    pub(super) fn admit(
        &mut self,
        now: u64,
        input: Input,
        cost: u64,
        busy_until: &mut u64,
        usage: &mut Usage,
    ) -> Admission {
        let (connection, id) = match &input {
            Input::Request { reply_to, .. } => (reply_to.connection, reply_to.id),
            Input::Closed { connection, .. } => {
                self.in_progress.remove(connection);
                return Admission::Now(input);
            }
            _ => return Admission::Now(input),
        };
        let is_first = !self.in_progress.contains_key(&connection);
        let queue = self.in_progress.entry(connection).or_default();
        let is_scheduled = queue.scheduled.take_if(|scheduled| *scheduled == id).is_some();
        if !is_first && !is_scheduled {
            match queue.done_at.take() {
                Some(done_at) if done_at <= now => {}
                Some(done_at) => {
                    queue.scheduled = Some(id);
                    return Admission::At(done_at, input, cost);
                }
                None => {
                    queue.waiting.push_back((input, cost));
                    return Admission::Later;
                }
            }
        }
        let (at, cost) = if cost > self.per_request {
            let reading = cost - self.per_request;
            usage.cpu += reading;
            usage.network_threads += reading;
            (self.read(now, connection, reading, busy_until), self.per_request)
        } else {
            (self.io_threads.iter().copied().min().unwrap_or(0), cost)
        };
        if at <= now {
            return Admission::Now(input);
        }
        if let Some(queue) = self.in_progress.get_mut(&connection) {
            queue.scheduled = Some(id);
        }
        Admission::At(at, input, cost)
    }

    /// Reads a request on its network thread, which takes `time` once that thread and a core are free. Returns the end
    /// time.
    fn read(&mut self, now: u64, connection: ConnectionId, time: u64, busy_until: &mut u64) -> u64 {
        let (ConnectionId::Inbound(number) | ConnectionId::Outbound(number)) = connection;
        let begin = now.max(*busy_until);
        // The core is only busy for `time`. It serves other threads while the request waits for its network thread.
        *busy_until = begin + time;
        self.swap_earliest(busy_until);
        self.queue_on_network_thread(number, begin, time)
    }

    /// Writes a response on its network thread, using a different core from the one that builds it. The response is
    /// complete at `ready`. Returns the end time.
    pub(super) fn write(&mut self, now: u64, connection: Connection, time: u64, ready: u64, usage: &mut Usage) -> u64 {
        usage.cpu += time;
        usage.network_threads += time;
        if let Some(core) = self.others.iter_mut().min() {
            *core = now.max(*core) + time;
        }
        // Queue the write from `now`, not `ready`, so that a response that waits for the page cache delays no other
        // connection.
        self.queue_on_network_thread(connection.into(), now, time)
            .max(ready + time)
    }

    fn queue_on_network_thread(&mut self, connection: u64, begin: u64, time: u64) -> u64 {
        let threads = self.network_threads.len() as u64;
        let thread = &mut self.network_threads[(connection % threads) as usize];
        *thread = begin.max(*thread) + time;
        *thread
    }

    /// Occupies an I/O thread from `now` until `end`, and returns that duration.
    pub(super) fn end_request(&mut self, now: u64, end: u64) -> u64 {
        if let Some(free) = self.io_threads.iter_mut().min() {
            *free = end.max(*free);
        }
        end.saturating_sub(now)
    }

    /// Completes a connection's current request at `time`. Returns the next queued request, with its CPU cost.
    pub(super) fn finish(&mut self, connection: ConnectionId, time: u64) -> Option<(Input, u64)> {
        let queue = self.in_progress.get_mut(&connection)?;
        let next = queue.waiting.pop_front();
        match &next {
            Some((Input::Request { reply_to, .. }, _)) => queue.scheduled = Some(reply_to.id),
            _ => queue.done_at = Some(time),
        }
        next
    }

    /// Swaps `busy_until` with the core that becomes free first, so that it stays the earliest.
    pub(super) fn swap_earliest(&mut self, busy_until: &mut u64) {
        if let Some(first) = self.others.iter_mut().min()
            && *first < *busy_until
        {
            std::mem::swap(first, busy_until);
        }
    }

    /// Stalls the cores in `others` for `time`. The caller stalls the node's own `busy_until`.
    pub(super) fn stall(&mut self, now: u64, time: u64) {
        for core in &mut self.others {
            *core = now.max(*core) + time;
        }
    }
}
