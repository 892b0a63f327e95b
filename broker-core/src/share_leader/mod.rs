//! The partition leader's side of share groups (KIP-932; Kafka's `SharePartitionManager`).
//!
//! | file | contents |
//! |---|---|
//! | `partition` | the states, locks and delivery counts of one partition's records for one group |
//! | `sessions` | the partitions that each member fetches |
//! | `requests` | ShareFetch and ShareAcknowledge, from validation to response; the end of a session |
//! | `fetch` | waiting for records, and reading them |
//! | `cache` | loading, storing and unloading share partitions |
//! | `dead_letters` | producing rejected and exhausted records to the group's dead-letter topic |

mod cache;
mod dead_letters;
mod fetch;
mod partition;
mod requests;
mod sessions;
mod state;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::config::{BrokerConfig, ShareGroupConfig};
use crate::controller::image::ClusterImage;
use crate::coordinator::Topics as _;
use crate::machine::{ConnectionId, Context, Instant, earliest};
use crate::replica::{ReadId, Replicas, ShareNotice};
use crate::share_state::{CallId, Persister};
use crate::sorted::{SortedMap, SortedSet};
use crate::types::{GroupId, NodeId, TopicId, TopicPartition};

use cache::{Call, Reset};
use dead_letters::DeadLetters;
use fetch::Reading;
use sessions::Sessions;
use state::{CachedPartition, LoadId, Pending, PendingId};

/// The share partitions and share sessions of one broker.
///
/// Pass it requests and closed connections, and call [`ShareLeader::drive`] after every input that the broker handles.
pub(crate) struct ShareLeader {
    config: BrokerConfig,
    sessions: Sessions,
    /// The share partitions that are loading or loaded.
    current: SortedMap<TopicPartition, SortedMap<GroupId, LoadId>>,
    cache: SortedMap<LoadId, CachedPartition>,
    pending: SortedMap<PendingId, Pending>,
    last_id: u64,
    /// The time at which each share partition's earliest lock expires.
    lock_timers: SortedSet<(Instant, LoadId)>,
    /// The deadline of each waiting fetch.
    fetch_timers: SortedSet<(Instant, PendingId)>,
    /// The waiting fetches that may find records now.
    woken: SortedSet<PendingId>,
    /// The connections that have closed, and have no request in progress.
    closed: Vec<ConnectionId>,
    /// The calls to the share coordinator in progress. There may be as many as there are in-flight records.
    calls: BTreeMap<CallId, Call>,
    resets: SortedMap<ReadId, Reset>,
    readings: SortedMap<ReadId, Reading>,
    pub dead_letters: DeadLetters,
}

/// The other parts of the broker that the share leader works with.
pub(crate) struct Env<'a, 'b> {
    pub ctx: &'a mut Context<'b>,
    pub replicas: &'a mut Replicas,
    pub persister: &'a mut Persister,
    pub image: &'a ClusterImage,
    /// The topics that the current request's user may not read, sorted.
    pub denied: &'a [TopicId],
}

impl ShareLeader {
    pub fn new(broker: NodeId, config: &BrokerConfig) -> ShareLeader {
        ShareLeader {
            config: config.clone(),
            sessions: Sessions::new(config.group_share_max_share_sessions as usize),
            current: SortedMap::new(),
            cache: SortedMap::new(),
            pending: SortedMap::new(),
            last_id: 0,
            lock_timers: SortedSet::new(),
            fetch_timers: SortedSet::new(),
            woken: SortedSet::new(),
            closed: Vec::new(),
            calls: BTreeMap::new(),
            resets: SortedMap::new(),
            readings: SortedMap::new(),
            dead_letters: DeadLetters::new(broker, config),
        }
    }

    /// Kafka does not read a connection while a request is in progress, so it notices the disconnect only afterwards.
    /// Until then, a waiting fetch can still acquire records, and use up one of their delivery attempts.
    pub fn on_closed(&mut self, connection: ConnectionId) {
        let mut requests = self.pending.values_mut();
        match requests.find(|pending| pending.reply_to.connection == connection) {
            Some(pending) => pending.is_disconnected = true,
            None => self.closed.push(connection),
        }
    }

    /// Applies a group's changed configs.
    pub fn configure(&mut self, image: &ClusterImage, group: &GroupId) {
        let config = self.group_config(image, group);
        for cached in self.cache.values_mut().filter(|cached| cached.group == *group) {
            cached.config.clone_from(&config);
        }
    }

    /// Handles notices from the replicas, results from the persister, and expired timers.
    pub fn drive(&mut self, env: &mut Env<'_, '_>) {
        let now = env.ctx.now;
        // Handle notices first, so that a read from memory completes before the next fetch looks at its partition.
        loop {
            if let Some(notice) = env.replicas.next_share_notice() {
                self.on_notice(env, notice);
            } else if let Some((call, result)) = env.persister.next_for_leader() {
                self.on_call_ended(env, call, result);
            } else if let Some(&(_, load)) = self.lock_timers.first().filter(|(at, _)| *at <= now) {
                self.expire_locks(env, load);
            } else if let Some(connection) = self.closed.pop() {
                self.on_connection_lost(env, connection);
            } else if let Some(id) = self.woken.pop_first() {
                self.retry_fetch(env, id);
            } else if let Some(&(_, id)) = self.fetch_timers.first().filter(|(at, _)| *at <= now) {
                self.stop_waiting(env, id);
            } else if let Some(outcome) = self.dead_letters.next_outcome() {
                self.archive(env, outcome);
            } else if !self.dead_letters.prepare_next(env) {
                break;
            }
        }
        self.dead_letters.send(env.ctx);
    }

    pub fn deadline(&self) -> Option<Instant> {
        earliest([
            self.lock_timers.first().map(|(at, _)| *at),
            self.fetch_timers.first().map(|(at, _)| *at),
            self.dead_letters.deadline(),
        ])
    }

    fn on_notice(&mut self, env: &mut Env<'_, '_>, notice: ShareNotice) {
        match notice {
            ShareNotice::Advanced(partition) => self.loads_of(partition).into_iter().for_each(|load| self.wake(load)),
            ShareNotice::NotLed(partition) => {
                for load in self.loads_of(partition) {
                    self.unload(env, load);
                }
            }
            ShareNotice::Read(read, batches) => match self.readings.remove(&read) {
                Some(reading) => self.on_read(env, &reading, batches),
                None => self.dead_letters.on_read(env, read, &batches.unwrap_or_default()),
            },
            ShareNotice::Found(read, offset) => self.on_reset(env, read, offset),
        }
    }

    fn loads_of(&self, partition: TopicPartition) -> Vec<LoadId> {
        let groups = self.current.get(&partition);
        groups.into_iter().flat_map(SortedMap::values).copied().collect()
    }

    fn group_config(&self, image: &ClusterImage, group: &GroupId) -> ShareGroupConfig {
        ShareGroupConfig::of(&self.config, image.group_overrides(group))
    }

    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }
}
