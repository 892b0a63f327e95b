//! A client's cache of brokers, topics and partition leaders, and the schedule for refreshing it.

use alloc::vec::Vec;
use core::time::Duration;

use crate::backoff::Backoff;
use crate::client::network::{Availability, Network};
use crate::config::rest_of_period;
use crate::machine::{Context, Instant, Outbox};
use crate::protocol::{ErrorCode, MetadataRequest, MetadataResponse, MetadataTopic};
use crate::sorted::{IndexedMap, SortedMap, SortedSet};
use crate::topic_pattern::TopicPattern;
use crate::types::{Endpoint, LeaderEpoch, LeaderIdAndEpoch, Listener, NodeId, TopicId, TopicName, TopicPartition};

/// Cluster metadata, merged from the responses of brokers that may lag behind one another. A partition's leader is
/// replaced only by one with the same or a later leader epoch (KIP-320). Topics have no such ordering: the latest
/// response decides whether a topic exists and which id it has, even if that broker is behind (Kafka
/// `Metadata.handleMetadataResponse`).
///
/// The metadata is refreshed when it is marked [stale](Metadata::request_update), when a topic is
/// [added](Metadata::add_topic), and when it is older than `metadata.max.age.ms`. Refreshes are at least
/// `retry.backoff.ms` apart, and back off further while responses change nothing (KIP-580).
pub(super) struct Metadata {
    bootstrap: Vec<NodeId>,
    brokers: Vec<NodeId>,
    topics: SortedMap<TopicName, TrackedTopic>,
    /// With a pattern, requests ask for all topics, and the matching ones are kept.
    pattern: Option<Pattern>,
    leaders: IndexedMap<TopicPartition, LeaderIdAndEpoch>,
    /// Leader epochs of committed offsets that were later than those in `leaders` (Kafka's `lastSeenLeaderEpochs`).
    committed_epochs: SortedMap<TopicPartition, LeaderEpoch>,
    /// Whether requests ask the broker to create missing topics.
    creates_topics: bool,

    max_age: Duration,
    backoff: Backoff,
    /// Whether to refresh only by polling, each time after a random fraction of `max_age`.
    pub is_polled: bool,
    /// Whether a topic that is recreated with a new id counts as missing from then on.
    pub hides_replaced: bool,
    /// Whether to stop retrying for a missing topic that once existed.
    pub forgets_deleted: bool,
    stale: bool,
    is_in_flight: bool,
    /// Whether the current or latest request asked for all topics.
    is_full_request: bool,
    expires: Instant,
    /// The earliest time for the next request.
    allowed_at: Instant,
    /// The number of consecutive failures and responses without changes. Determines the backoff.
    unchanged_attempts: u32,
    responses: u64,
    /// `Some` if the client uses only its bootstrap brokers, in order: the index of the current one.
    bootstrap_index: Option<usize>,
}

/// A pattern subscription.
struct Pattern {
    pattern: TopicPattern,
    /// Whether internal topics can match.
    has_internal: bool,
    /// Whether a response has listed all topics since the pattern was set.
    is_resolved: bool,
}

impl Pattern {
    fn matches(&self, topic: &TopicName) -> bool {
        (self.has_internal || !topic.is_internal()) && self.pattern.matches(topic)
    }
}

/// The state of a topic that the client requests metadata for.
#[derive(Clone, Copy, Default)]
struct TrackedTopic {
    topic: Option<Topic>,
    /// Whether a broker has described the topic, or reported that it does not exist.
    is_resolved: bool,
    /// The first id seen for the topic.
    first_id: Option<TopicId>,
    /// Whether a broker has since reported a different id.
    is_replaced: bool,
}

impl TrackedTopic {
    /// Whether the client keeps refreshing while the topic is missing.
    fn is_awaited(&self, forgets_deleted: bool) -> bool {
        !forgets_deleted || self.first_id.is_none()
    }
}

/// A topic that exists.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Topic {
    pub id: TopicId,
    /// The number of partitions.
    pub partitions: u32,
}

/// Whether this topic's error is reported to the application, in which case the client does not retry by itself.
pub(super) fn is_refused(topic: &MetadataTopic) -> bool {
    matches!(
        topic.error,
        ErrorCode::InvalidTopic | ErrorCode::TopicAuthorizationFailed
    )
}

/// Records the brokers' endpoints in the outbox, and returns their ids.
fn learn_endpoints(out: &mut Outbox, brokers: Vec<(NodeId, Endpoint)>) -> Vec<NodeId> {
    let learned = brokers.into_iter().map(|(node, endpoint)| {
        out.learn(node, Listener::Broker, endpoint);
        node
    });
    learned.collect()
}

impl Metadata {
    pub fn new(
        out: &mut Outbox,
        bootstrap: Vec<(NodeId, Endpoint)>,
        max_age: Duration,
        backoff: Backoff,
        creates_topics: bool,
    ) -> Metadata {
        Metadata {
            bootstrap: learn_endpoints(out, bootstrap),
            brokers: Vec::new(),
            topics: SortedMap::new(),
            pattern: None,
            leaders: IndexedMap::new(),
            committed_epochs: SortedMap::new(),
            creates_topics,
            max_age,
            backoff,
            is_polled: false,
            hides_replaced: false,
            forgets_deleted: false,
            stale: false,
            is_in_flight: false,
            is_full_request: false,
            expires: Instant(0),
            allowed_at: Instant(0),
            unchanged_attempts: 0,
            responses: 0,
            bootstrap_index: None,
        }
    }

    /// Starts tracking a topic. A new topic triggers an immediate refresh.
    pub fn add_topic(&mut self, name: &TopicName) {
        if !self.topics.contains_key(name) {
            self.topics.insert(name.clone(), TrackedTopic::default());
            self.refresh_now();
        }
    }

    /// Tracks all current and future topics that match the pattern, replacing any earlier pattern. Internal topics
    /// match only if `has_internal`.
    pub fn set_pattern(&mut self, pattern: Option<TopicPattern>, has_internal: bool) {
        self.pattern = pattern.map(|pattern| Pattern {
            pattern,
            has_internal,
            is_resolved: false,
        });
        if self.pattern.is_some() {
            self.refresh_now();
        }
    }

    /// The topics that match the pattern, in order; `None` before a broker has listed them.
    pub fn matching(&self) -> Option<Vec<TopicName>> {
        let pattern = self.pattern.as_ref().filter(|pattern| pattern.is_resolved)?;
        let existing = self.topics.iter().filter(|(_, tracked)| tracked.topic.is_some());
        let names = existing.map(|(name, _)| name).filter(|name| pattern.matches(name));
        Some(names.cloned().collect())
    }

    /// Stops tracking topics that neither satisfy `keep` nor match the pattern.
    pub fn retain(&mut self, keep: impl Fn(&TopicName) -> bool) {
        let pattern = &self.pattern;
        let matches = |name: &TopicName| pattern.as_ref().is_some_and(|pattern| pattern.matches(name));
        self.topics.retain(|name, _| keep(name) || matches(name));
        let topics = &self.topics;
        self.leaders.retain(|partition, _| {
            topics
                .values()
                .any(|tracked| tracked.topic.is_some_and(|t| t.id == partition.topic))
        });
        self.forget_committed_epochs();
    }

    /// Marks the metadata as stale, for example after a response contradicted it or a connection was lost.
    pub fn request_update(&mut self) {
        self.stale = true;
    }

    /// Requests a refresh without backoff.
    pub fn refresh_now(&mut self) {
        self.stale = true;
        self.allowed_at = Instant(0);
    }

    /// Brings the next periodic refresh forward to that of a client which has been running for `uptime`.
    pub fn set_uptime(&mut self, now: Instant, uptime: Duration) {
        self.expires = self.expires.min(now + rest_of_period(self.max_age, uptime));
    }

    /// Delays the next refresh until `until`, unless the metadata is already stale.
    pub fn postpone(&mut self, until: Instant) {
        if !self.stale {
            self.allowed_at = self.allowed_at.max(until);
        }
    }

    /// From now on, sends metadata requests only to the first bootstrap broker that accepts a connection.
    pub fn use_bootstrap_in_order(&mut self) {
        self.bootstrap_index = (!self.bootstrap.is_empty()).then_some(0);
    }

    /// Moves on to the next bootstrap broker if `node`, whose connection failed, is the current one.
    pub fn skip_broker(&mut self, node: NodeId) {
        if let Some(index) = self.bootstrap_index.filter(|index| self.bootstrap[*index] == node) {
            self.bootstrap_index = Some((index + 1) % self.bootstrap.len());
        }
    }

    /// The preferred brokers for a request, and the fallbacks if none of them is ready.
    fn candidates(&self) -> (&[NodeId], &[NodeId]) {
        match self.bootstrap_index {
            Some(index) => (&self.bootstrap[index..=index], &[]),
            None => (&self.brokers, &self.bootstrap),
        }
    }

    pub fn is_in_flight(&self) -> bool {
        self.is_in_flight
    }

    /// The number of responses applied so far.
    pub fn responses(&self) -> u64 {
        self.responses
    }

    /// The topic, once a broker has described it.
    pub fn topic(&self, name: &TopicName) -> Option<Topic> {
        self.topics.get(name)?.topic
    }

    /// The topic's original id, if it has been recreated with a new one.
    pub fn replaced_id(&self, name: &TopicName) -> Option<TopicId> {
        self.topics.get(name).filter(|tracked| tracked.is_replaced)?.first_id
    }

    /// Whether a response has described the topic, or reported that it does not exist.
    pub fn is_resolved(&self, name: &TopicName) -> bool {
        self.topics.get(name).is_some_and(|tracked| tracked.is_resolved)
    }

    /// The name of a tracked topic.
    pub fn name(&self, id: TopicId) -> Option<&TopicName> {
        let mut known = self.topics.iter();
        let (name, _) = known.find(|(_, tracked)| tracked.topic.is_some_and(|topic| topic.id == id))?;
        Some(name)
    }

    /// The partition's leader and leader epoch, if known.
    pub fn leader(&self, partition: TopicPartition) -> Option<(NodeId, LeaderEpoch)> {
        let known = self.leaders.get(&partition)?;
        let leader = known.leader.filter(|_| !self.is_outdated(partition))?;
        Some((leader, known.leader_epoch))
    }

    /// Whether a committed offset has a later leader epoch than any broker has reported for the partition.
    pub fn is_outdated(&self, partition: TopicPartition) -> bool {
        self.committed_epochs.get(&partition).is_some_and(|committed| {
            let known = self.leaders.get(&partition);
            known.is_some_and(|known| known.leader_epoch < *committed)
        })
    }

    /// Whether the latest response lists this broker: it is registered and not fenced.
    pub fn is_online(&self, broker: NodeId) -> bool {
        self.brokers.contains(&broker)
    }

    /// The brokers that the latest response lists.
    pub fn brokers(&self) -> &[NodeId] {
        &self.brokers
    }

    /// Whether a response has described the partition, with or without a leader.
    pub fn knows(&self, partition: TopicPartition) -> bool {
        self.leaders.contains_key(&partition)
    }

    /// When the next refresh is due. `None` while a request is in flight, or if no topics are tracked.
    #[inline]
    pub fn refresh_at(&self) -> Option<Instant> {
        if self.is_in_flight || self.topics.is_empty() && self.pattern.is_none() {
            return None;
        }
        Some(if self.stale {
            self.allowed_at
        } else {
            self.expires.max(self.allowed_at)
        })
    }

    /// When a request that is `due`, and that any broker can serve, can be sent. `None` if it is not due before the
    /// client's `next` deadline anyway, or while it waits for a broker.
    #[inline]
    pub fn next_request_at<K>(
        &self,
        network: &Network<K>,
        due: Option<Instant>,
        next: Option<Instant>,
    ) -> Option<Instant> {
        // Fast path: this is called constantly and metadata lasts for minutes, so the brokers rarely need to be
        // checked.
        let due = due.filter(|due| next.is_none_or(|next| *due < next))?;
        let (known, bootstrap) = self.candidates();
        let at = match network.availability(known) {
            Availability::Ready => Instant(0),
            Availability::Connecting => return None,
            Availability::From(at) => match network.availability(bootstrap) {
                Availability::Ready => Instant(0),
                Availability::Connecting => at,
                Availability::From(other) => at.min(other),
            },
        };
        (at < Instant::NEVER).then(|| at.max(due))
    }

    /// A ready broker for a request that any broker can serve. Falls back to the bootstrap brokers if no known one is
    /// available (KIP-899), and starts connecting if none is connected.
    pub fn any_broker<K>(&self, cx: &mut Context<'_>, network: &mut Network<K>) -> Option<NodeId> {
        let (known, bootstrap) = self.candidates();
        let node = network
            .min_loaded(cx, known)
            .or_else(|| network.min_loaded(cx, bootstrap))?;
        network.ready(cx, (node, network.lookup_channel)).then_some(node)
    }

    /// Builds the next Metadata request, and marks it as in flight.
    pub fn request(&mut self) -> MetadataRequest {
        if !self.stale {
            self.unchanged_attempts = 0;
        }
        self.stale = false;
        self.is_in_flight = true;
        let topics = match self.pattern {
            Some(_) => None,
            None => Some(self.topics.keys().cloned().collect()),
        };
        self.is_full_request = topics.is_none();
        MetadataRequest {
            topics,
            allow_auto_topic_creation: self.creates_topics,
        }
    }

    /// Handles a lost Metadata request.
    pub fn failed(&mut self, cx: &mut Context<'_>) {
        self.is_in_flight = false;
        self.stale = true;
        self.back_off(cx, false);
    }

    /// Applies a Metadata response. Returns true if anything changed.
    pub fn update(&mut self, cx: &mut Context<'_>, response: MetadataResponse) -> bool {
        // A broker that knows no brokers is starting, and knows no topics either.
        if response.brokers.is_empty() {
            self.failed(cx);
            return false;
        }
        self.is_in_flight = false;
        self.responses += 1;
        self.bootstrap_index = self.bootstrap_index.map(|_| 0);
        self.expires = cx.now + self.max_age;
        self.brokers = learn_endpoints(cx.out, response.brokers);
        let mut changed = false;
        if let Some(pattern) = self.pattern.as_mut().filter(|_| self.is_full_request) {
            changed |= !core::mem::replace(&mut pattern.is_resolved, true);
            for topic in response.topics.iter().filter(|topic| topic.id.is_some()) {
                if pattern.matches(&topic.name) {
                    self.topics.entry(topic.name.clone()).or_default();
                }
            }
        }
        let listed: SortedSet<&TopicName> = response.topics.iter().map(|topic| &topic.name).collect();
        // Topics added after the request was sent are not expected in the response.
        let was_requested = |tracked: &TrackedTopic| self.is_full_request || tracked.is_resolved;
        let omitted = self.topics.iter();
        let omitted = omitted.filter(|(name, tracked)| was_requested(tracked) && !listed.contains(name));
        for name in omitted.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            changed |= self.set_topic(&name, None);
        }
        let invalid = response.topics.iter().filter(|topic| is_refused(topic));
        let invalid: SortedSet<TopicName> = invalid.map(|of| of.name.clone()).collect();
        for topic in response.topics {
            changed |= self.update_topic(topic);
        }
        let is_awaited = |(name, tracked): (&TopicName, &TrackedTopic)| {
            tracked.topic.is_none() && tracked.is_awaited(self.forgets_deleted) && !invalid.contains(name)
        };
        self.stale |= !self.is_full_request && self.topics.iter().any(is_awaited);
        self.back_off(cx, changed);
        changed
    }

    /// Applies a leader hint from a broker's response (KIP-951). Returns true if it is newer than the known leader.
    pub fn learn_leader(&mut self, partition: TopicPartition, news: LeaderIdAndEpoch) -> bool {
        let known = self.leaders.get(&partition).map(|known| known.leader_epoch);
        let is_newer = news.leader.is_some() && known.is_some_and(|known| known < news.leader_epoch);
        if is_newer {
            self.leaders.insert(partition, news);
        }
        is_newer
    }

    /// Records the leader epoch of a committed offset. If it is newer than any seen, returns true and triggers one
    /// refresh, and the partition has no leader until a broker reports that epoch (Kafka
    /// `Metadata.updateLastSeenEpochIfNewer`).
    pub fn learn_committed_epoch(&mut self, partition: TopicPartition, epoch: LeaderEpoch) -> bool {
        let known = self.leaders.get(&partition).map(|known| known.leader_epoch);
        let last_seen = known.max(self.committed_epochs.get(&partition).copied());
        let is_newer = last_seen.is_some_and(|last_seen| last_seen < epoch);
        if is_newer {
            self.committed_epochs.insert(partition, epoch);
            self.stale = true;
        }
        is_newer
    }

    /// Drops the committed epochs of partitions that left the metadata, so they do not apply if the topic reappears.
    fn forget_committed_epochs(&mut self) {
        self.committed_epochs
            .retain(|partition, _| self.leaders.contains_key(partition));
    }

    /// Records a topic's description, or `None` if the broker does not know it. Returns true if that is a change.
    fn set_topic(&mut self, name: &TopicName, topic: Option<Topic>) -> bool {
        let Some(tracked) = self.topics.get_mut(name) else {
            return false;
        };
        let was_resolved = core::mem::replace(&mut tracked.is_resolved, true);
        let old = core::mem::replace(&mut tracked.topic, topic);
        if let Some(old) = old.filter(|old| topic.is_none_or(|topic| topic.id != old.id)) {
            self.leaders.retain(|partition, _| partition.topic != old.id);
            self.forget_committed_epochs();
        }
        old != topic || !was_resolved
    }

    fn update_topic(&mut self, response: MetadataTopic) -> bool {
        // The topic was dropped while the request was in flight, or does not match the pattern.
        let Some(tracked) = self.topics.get_mut(&response.name) else {
            return false;
        };
        let (Some(id), ErrorCode::None) = (response.id, response.error) else {
            self.stale |= !is_refused(&response) && tracked.is_awaited(self.forgets_deleted);
            return self.set_topic(&response.name, None);
        };
        tracked.is_replaced |= *tracked.first_id.get_or_insert(id) != id;
        if tracked.is_replaced && self.hides_replaced {
            return self.set_topic(&response.name, None);
        }
        let partitions = response.partitions.len() as u32;
        let mut changed = self.set_topic(&response.name, Some(Topic { id, partitions }));
        for partition in response.partitions {
            let key = TopicPartition {
                topic: id,
                partition: partition.index,
            };
            let news = LeaderIdAndEpoch {
                leader: partition.leader,
                leader_epoch: partition.leader_epoch,
            };
            let known = self.leaders.get(&key);
            if known.is_none_or(|known| known.leader_epoch <= news.leader_epoch && *known != news) {
                self.leaders.insert(key, news);
                changed = true;
            }
            // Check the merged state: a stale response may name a leader that a newer one has removed.
            let has_leader = self.leaders.get(&key).is_some_and(|known| known.leader.is_some());
            self.stale |= !partition.error.is_ok() || !has_leader;
        }
        changed
    }

    fn back_off(&mut self, cx: &mut Context<'_>, news: bool) {
        if self.is_polled {
            self.allowed_at = cx.now + cx.rng.duration(Duration::ZERO, self.max_age);
            self.stale = true;
            return;
        }
        self.unchanged_attempts = if news {
            0
        } else {
            self.unchanged_attempts.saturating_add(1)
        };
        self.allowed_at = cx.now + self.backoff.after(self.unchanged_attempts.saturating_sub(1), cx.rng);
    }
}
