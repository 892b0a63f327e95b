//! A client's view of the cluster: brokers, topics, leaders; and when it must be asked for again.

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

/// What is known of the cluster, merged from answers of brokers that may be behind one another: a partition's leader
/// is replaced only by one of the same or a later leader epoch (KIP-320). Topics have no such order: the latest response says
/// whether a topic exists and which id it has, even if the broker is behind (Kafka `Metadata.handleMetadataResponse`).
///
/// It is asked for again when it is said to be [stale](Metadata::request_update), when a topic is
/// [new](Metadata::want), and when it is older than `metadata.max.age.ms`; never sooner than `retry.backoff.ms` after
/// the last answer, and ever more slowly while answers bring no news (KIP-580).
pub(super) struct Metadata {
    bootstrap: Vec<NodeId>,
    brokers: Vec<NodeId>,
    topics: SortedMap<TopicName, Wanted>,
    /// All topics are asked for, and those that match are kept.
    pattern: Option<Pattern>,
    leaders: IndexedMap<TopicPartition, LeaderIdAndEpoch>,
    /// Leader epochs of committed offsets that were later than those in `leaders` (Kafka's `lastSeenLeaderEpochs`).
    committed_epochs: SortedMap<TopicPartition, LeaderEpoch>,
    /// Brokers are asked to create the topics that do not exist.
    creates_topics: bool,

    max_age: Duration,
    backoff: Backoff,
    /// It is asked for after a random part of `max_age`, and never sooner.
    pub is_polled: bool,
    /// A topic that returns with another id counts as missing from then on.
    pub hides_replaced: bool,
    /// A topic that has existed and is missing is no reason to ask again.
    pub forgets_deleted: bool,
    stale: bool,
    is_asked: bool,
    /// The request that is out, or was the latest, is about all topics.
    is_of_all: bool,
    expires: Instant,
    /// Nothing is asked before.
    allowed_at: Instant,
    /// Answers and failures in a row that brought nothing new.
    fruitless: u32,
    responses: u64,
    /// The index of the only bootstrap broker that is asked, if they are asked in their order.
    in_turn: Option<usize>,
}

/// The topics of a subscription by pattern.
struct Pattern {
    pattern: TopicPattern,
    /// Whether those of the cluster itself are among them.
    has_internal: bool,
    /// An answer has listed the topics that there are.
    is_answered: bool,
}

impl Pattern {
    fn matches(&self, topic: &TopicName) -> bool {
        (self.has_internal || !topic.is_internal()) && self.pattern.matches(topic)
    }
}

/// A topic that is asked for.
#[derive(Clone, Copy, Default)]
struct Wanted {
    topic: Option<Topic>,
    /// Some broker has described it, or that it does not exist.
    is_answered: bool,
    /// The id that it had first.
    first_id: Option<TopicId>,
    /// A broker has described it with another id.
    is_replaced: bool,
}

impl Wanted {
    /// Whether the client keeps asking for it while it is missing.
    fn is_awaited(&self, forgets_deleted: bool) -> bool {
        !forgets_deleted || self.first_id.is_none()
    }
}

/// A topic that exists.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Topic {
    pub id: TopicId,
    /// How many partitions it has.
    pub partitions: u32,
}

/// Whether the application is told of this topic's error. The client does not ask again by itself then.
pub(super) fn is_refused(topic: &MetadataTopic) -> bool {
    matches!(
        topic.error,
        ErrorCode::InvalidTopic | ErrorCode::TopicAuthorizationFailed
    )
}

/// Learns where brokers listen.
fn learn(out: &mut Outbox, brokers: Vec<(NodeId, Endpoint)>) -> Vec<NodeId> {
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
            bootstrap: learn(out, bootstrap),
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
            is_asked: false,
            is_of_all: false,
            expires: Instant(0),
            allowed_at: Instant(0),
            fruitless: 0,
            responses: 0,
            in_turn: None,
        }
    }

    /// Adds a topic to those that are asked for; a new one is asked for at once.
    pub fn want(&mut self, name: &TopicName) {
        if !self.topics.contains_key(name) {
            self.topics.insert(name.clone(), Wanted::default());
            self.refresh_now();
        }
    }

    /// Adds all topics that match the pattern, now and later, or no longer those of an earlier one. The cluster's own topics
    /// are among them only if `has_internal`.
    pub fn want_matching(&mut self, pattern: Option<TopicPattern>, has_internal: bool) {
        self.pattern = pattern.map(|pattern| Pattern {
            pattern,
            has_internal,
            is_answered: false,
        });
        if self.pattern.is_some() {
            self.refresh_now();
        }
    }

    /// The topics that match the pattern, in order; `None` before a broker has listed them.
    pub fn matching(&self) -> Option<Vec<TopicName>> {
        let pattern = self.pattern.as_ref().filter(|pattern| pattern.is_answered)?;
        let existing = self.topics.iter().filter(|(_, wanted)| wanted.topic.is_some());
        let names = existing.map(|(name, _)| name).filter(|name| pattern.matches(name));
        Some(names.cloned().collect())
    }

    /// Forgets all topics but those that `keep` names and those that match the pattern.
    pub fn retain(&mut self, keep: impl Fn(&TopicName) -> bool) {
        let pattern = &self.pattern;
        let matches = |name: &TopicName| pattern.as_ref().is_some_and(|pattern| pattern.matches(name));
        self.topics.retain(|name, _| keep(name) || matches(name));
        let topics = &self.topics;
        self.leaders.retain(|partition, _| {
            topics
                .values()
                .any(|wanted| wanted.topic.is_some_and(|t| t.id == partition.topic))
        });
        self.forget_committed_epochs();
    }

    /// An answer of some broker contradicted the metadata, or a connection was lost.
    pub fn request_update(&mut self) {
        self.stale = true;
    }

    /// Asks again without a backoff.
    pub fn refresh_now(&mut self) {
        self.stale = true;
        self.allowed_at = Instant(0);
    }

    /// Brings the next periodic refresh forward to that of a client which has been running for `uptime`.
    pub fn set_uptime(&mut self, now: Instant, uptime: Duration) {
        self.expires = self.expires.min(now + rest_of_period(self.max_age, uptime));
    }

    /// Asks nothing before `until`.
    pub fn postpone(&mut self, until: Instant) {
        if !self.stale {
            self.allowed_at = self.allowed_at.max(until);
        }
    }

    /// From now on, asks only the first bootstrap broker that accepts a connection.
    pub fn ask_in_order(&mut self) {
        self.in_turn = (!self.bootstrap.is_empty()).then_some(0);
    }

    /// The connection to this broker has failed, so it is the next one's turn.
    pub fn skip_broker(&mut self, node: NodeId) {
        if let Some(index) = self.in_turn.filter(|index| self.bootstrap[*index] == node) {
            self.in_turn = Some((index + 1) % self.bootstrap.len());
        }
    }

    /// The brokers to ask, and those to ask if none of them is ready.
    fn candidates(&self) -> (&[NodeId], &[NodeId]) {
        match self.in_turn {
            Some(index) => (&self.bootstrap[index..=index], &[]),
            None => (&self.brokers, &self.bootstrap),
        }
    }

    /// Whether a request awaits its response.
    pub fn is_asked(&self) -> bool {
        self.is_asked
    }

    /// How many responses it has taken over.
    pub fn responses(&self) -> u64 {
        self.responses
    }

    /// The topic, once a broker has described it.
    pub fn topic(&self, name: &TopicName) -> Option<Topic> {
        self.topics.get(name)?.topic
    }

    /// The id that a topic had first, if it has been recreated with another.
    pub fn replaced_id(&self, name: &TopicName) -> Option<TopicId> {
        self.topics.get(name).filter(|wanted| wanted.is_replaced)?.first_id
    }

    /// Whether an answer has described the topic, or said that it does not exist.
    pub fn is_answered(&self, name: &TopicName) -> bool {
        self.topics.get(name).is_some_and(|wanted| wanted.is_answered)
    }

    /// The name of a topic that is asked for.
    pub fn name(&self, id: TopicId) -> Option<&TopicName> {
        let mut known = self.topics.iter();
        let (name, _) = known.find(|(_, wanted)| wanted.topic.is_some_and(|topic| topic.id == id))?;
        Some(name)
    }

    /// Who leads, if anybody is known to.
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

    /// Whether an answer has described the partition, with a leader or without.
    pub fn knows(&self, partition: TopicPartition) -> bool {
        self.leaders.contains_key(&partition)
    }

    /// When a request is due; `None` while one is out or there is nothing to ask.
    #[inline]
    pub fn refresh_at(&self) -> Option<Instant> {
        if self.is_asked || self.topics.is_empty() && self.pattern.is_none() {
            return None;
        }
        Some(if self.stale {
            self.allowed_at
        } else {
            self.expires.max(self.allowed_at)
        })
    }

    /// When some broker will be asked what is `due`, if that is before the `next` thing to happen anyway. `None` also
    /// while that waits for a broker.
    #[inline]
    pub fn asks_at<K>(&self, network: &Network<K>, due: Option<Instant>, next: Option<Instant>) -> Option<Instant> {
        // This is asked for all the time, and metadata is good for minutes: the brokers are hardly ever looked at.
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

    /// A broker for what any broker can answer, if one can be asked now; the bootstrap brokers when no known one is ready
    /// (KIP-899). Connects to one if none is connected.
    pub fn any_broker<K>(&self, cx: &mut Context<'_>, network: &mut Network<K>) -> Option<NodeId> {
        let (known, bootstrap) = self.candidates();
        let node = network
            .least_loaded(cx, known)
            .or_else(|| network.least_loaded(cx, bootstrap))?;
        network.ready(cx, (node, network.lookups)).then_some(node)
    }

    /// The request, which is out from now on.
    pub fn request(&mut self) -> MetadataRequest {
        if !self.stale {
            self.fruitless = 0;
        }
        self.stale = false;
        self.is_asked = true;
        let topics = match self.pattern {
            Some(_) => None,
            None => Some(self.topics.keys().cloned().collect()),
        };
        self.is_of_all = topics.is_none();
        MetadataRequest {
            topics,
            allow_auto_topic_creation: self.creates_topics,
        }
    }

    /// The request was lost.
    pub fn failed(&mut self, cx: &mut Context<'_>) {
        self.is_asked = false;
        self.stale = true;
        self.pause(cx, false);
    }

    /// Takes an answer over; true if anything changed.
    pub fn update(&mut self, cx: &mut Context<'_>, answer: MetadataResponse) -> bool {
        // A broker that knows no brokers is starting, and knows no topics either.
        if answer.brokers.is_empty() {
            self.failed(cx);
            return false;
        }
        self.is_asked = false;
        self.responses += 1;
        self.in_turn = self.in_turn.map(|_| 0);
        self.expires = cx.now + self.max_age;
        self.brokers = learn(cx.out, answer.brokers);
        let mut changed = false;
        if let Some(pattern) = self.pattern.as_mut().filter(|_| self.is_of_all) {
            changed |= !core::mem::replace(&mut pattern.is_answered, true);
            for topic in answer.topics.iter().filter(|topic| topic.id.is_some()) {
                if pattern.matches(&topic.name) {
                    self.topics.entry(topic.name.clone()).or_default();
                }
            }
        }
        let listed: SortedSet<&TopicName> = answer.topics.iter().map(|topic| &topic.name).collect();
        // The others were added after the request was sent.
        let was_asked = |wanted: &Wanted| self.is_of_all || wanted.is_answered;
        let omitted = self.topics.iter();
        let omitted = omitted.filter(|(name, wanted)| was_asked(wanted) && !listed.contains(name));
        for name in omitted.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            changed |= self.set_topic(&name, None);
        }
        let invalid = answer.topics.iter().filter(|topic| is_refused(topic));
        let invalid: SortedSet<TopicName> = invalid.map(|of| of.name.clone()).collect();
        for topic in answer.topics {
            changed |= self.update_topic(topic);
        }
        let is_awaited = |(name, wanted): (&TopicName, &Wanted)| {
            wanted.topic.is_none() && wanted.is_awaited(self.forgets_deleted) && !invalid.contains(name)
        };
        self.stale |= !self.is_of_all && self.topics.iter().any(is_awaited);
        self.pause(cx, changed);
        changed
    }

    /// A broker said who leads now (KIP-951); true if that was news.
    pub fn learn_leader(&mut self, partition: TopicPartition, news: LeaderIdAndEpoch) -> bool {
        let known = self.leaders.get(&partition).map(|known| known.leader_epoch);
        let is_news = news.leader.is_some() && known.is_some_and(|known| known < news.leader_epoch);
        if is_news {
            self.leaders.insert(partition, news);
        }
        is_news
    }

    /// A committed offset has this leader epoch. If that is news, the metadata is refreshed once, and the partition has
    /// no leader until a broker reports that epoch (Kafka `Metadata.updateLastSeenEpochIfNewer`). True if it was news.
    pub fn learn_committed_epoch(&mut self, partition: TopicPartition, epoch: LeaderEpoch) -> bool {
        let known = self.leaders.get(&partition).map(|known| known.leader_epoch);
        let last_seen = known.max(self.committed_epochs.get(&partition).copied());
        let is_news = last_seen.is_some_and(|last_seen| last_seen < epoch);
        if is_news {
            self.committed_epochs.insert(partition, epoch);
            self.stale = true;
        }
        is_news
    }

    /// Forgets the epochs of partitions that are no longer known, so that a topic which returns starts afresh.
    fn forget_committed_epochs(&mut self) {
        self.committed_epochs
            .retain(|partition, _| self.leaders.contains_key(partition));
    }

    /// A broker has described a topic, or does not know it; true if that is news.
    fn set_topic(&mut self, name: &TopicName, topic: Option<Topic>) -> bool {
        let Some(wanted) = self.topics.get_mut(name) else {
            return false;
        };
        let was_answered = core::mem::replace(&mut wanted.is_answered, true);
        let old = core::mem::replace(&mut wanted.topic, topic);
        if let Some(old) = old.filter(|old| topic.is_none_or(|topic| topic.id != old.id)) {
            self.leaders.retain(|partition, _| partition.topic != old.id);
            self.forget_committed_epochs();
        }
        old != topic || !was_answered
    }

    fn update_topic(&mut self, answer: MetadataTopic) -> bool {
        // It was dropped while the request was out, or does not match the pattern.
        let Some(wanted) = self.topics.get_mut(&answer.name) else {
            return false;
        };
        let (Some(id), ErrorCode::None) = (answer.id, answer.error) else {
            self.stale |= !is_refused(&answer) && wanted.is_awaited(self.forgets_deleted);
            return self.set_topic(&answer.name, None);
        };
        wanted.is_replaced |= *wanted.first_id.get_or_insert(id) != id;
        if wanted.is_replaced && self.hides_replaced {
            return self.set_topic(&answer.name, None);
        }
        let partitions = answer.partitions.len() as u32;
        let mut changed = self.set_topic(&answer.name, Some(Topic { id, partitions }));
        for partition in answer.partitions {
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
            // An older answer may name a leader of which a newer one said that it is none any more.
            let has_leader = self.leaders.get(&key).is_some_and(|known| known.leader.is_some());
            self.stale |= !partition.error.is_ok() || !has_leader;
        }
        changed
    }

    fn pause(&mut self, cx: &mut Context<'_>, news: bool) {
        if self.is_polled {
            self.allowed_at = cx.now + cx.rng.duration(Duration::ZERO, self.max_age);
            self.stale = true;
            return;
        }
        self.fruitless = if news { 0 } else { self.fruitless.saturating_add(1) };
        self.allowed_at = cx.now + self.backoff.after(self.fruitless.saturating_sub(1), cx.rng);
    }
}
