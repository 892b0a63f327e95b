//! Racks: where new replicas go, and which of them consumers are sent to (KIP-392).

use core::time::Duration;

use broker_core::config::millis;
use broker_core::protocol::{Request, Response};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::{BrokerChanged, Event, FetchRedirected, FetchServed, PartitionChanged};
use broker_core::types::{BrokerEpoch, NodeId, Offset, PartitionEpoch, RackId, TopicName, TopicPartition};

use crate::contract::Contract;
use crate::deadline::{Deadline, Excuses, Who, slack};
use crate::history::{At, Link, SimTime};
use crate::model::wire::{Asked, Connection, Exchange};
use crate::model::{FollowerFetch, Model, Registration, ReplicaRef, Scene};
use crate::rule::{Rule, Tier, violation};
use crate::settings;
use crate::verdict::Check;

/// R8: the replicas of a new partition are in as many racks as possible, on a fenced broker only as a last resort, and
/// never on a broker in controlled shutdown. Within one rack, the brokers take turns as the leaders of a new topic. A
/// client may choose otherwise.
#[derive(Default)]
pub(crate) struct RackPlacement {
    racks: SortedMap<NodeId, RackId>,
    /// The topics for which some request has named replicas.
    assigned: SortedSet<TopicName>,
    /// The topics for which some request has asked for more partitions.
    resized: SortedSet<TopicName>,
    /// The preferred leaders of the newest topic's partitions.
    leaders: SortedSet<NodeId>,
    /// The registrations that have asked for a controlled shutdown.
    stopping: SortedSet<(NodeId, BrokerEpoch)>,
    /// The end of the metadata that has been judged. Every node applies it, and again after a restart.
    judged: Offset,
}

impl Rule for RackPlacement {
    const EVIDENCE: Tier = Tier::Brokers;

    fn control_request_sent(&mut self, _: &mut Scene<'_>, _: &Model, _: &Connection, request: &Request) {
        match request {
            Request::CreateTopics(body) => {
                let assigned = body.topics.iter().filter(|topic| !topic.assignments.is_empty());
                self.assigned.extend(assigned.map(|topic| topic.name.clone()));
            }
            Request::BrokerHeartbeat(body) if body.want_shut_down => {
                self.stopping.insert((body.broker, body.broker_epoch));
            }
            Request::CreatePartitions(body) if !body.assignments.is_empty() => {
                _ = self.assigned.insert(body.topic.clone())
            }
            Request::CreatePartitions(body) => _ = self.resized.insert(body.topic.clone()),
            _ => {}
        }
    }

    fn fact(&mut self, scene: &mut Scene<'_>, model: &Model, event: &Event) {
        let created = match event {
            Event::RackRegistered(fact) => {
                self.racks.insert(fact.broker, fact.rack.clone());
                return;
            }
            Event::PartitionChanged(fact)
                if fact.partition_epoch == PartitionEpoch(0) && fact.offset >= self.judged =>
            {
                fact
            }
            _ => return,
        };
        self.judged = created.offset.next();
        let Some(partition) = model.find(created.partition) else {
            return;
        };
        let racks_of = |brokers: &mut dyn Iterator<Item = &NodeId>| {
            brokers
                .map(|broker| self.racks.get(broker))
                .collect::<SortedSet<_>>()
                .len()
        };
        let is_its_topic = |topic: &TopicName| model.partitions_of(&topic.0).any(|other| other.id == partition.id);
        if self.assigned.iter().any(is_its_topic) {
            return;
        }
        // A broker in the first ISR was still active: the controller had not acted on its request yet.
        let is_stopping = |broker: &NodeId| {
            let unfenced = model.brokers.get(broker).filter(|registration| !registration.fenced);
            unfenced.is_some_and(|registration| self.stopping.contains(&(*broker, registration.epoch)))
                && !created.isr.contains(broker)
        };
        if let Some(broker) = created.replicas.iter().copied().find(is_stopping) {
            let broker = scene.nodes.named(broker);
            violation!(scene, partition, Check::R8 => "a broker in controlled shutdown got a new replica",
                "it was placed on {broker}, which is shutting down");
        }
        let used = racks_of(&mut created.replicas.iter());
        let available = racks_of(&mut model.brokers.keys().filter(|broker| !is_stopping(broker)));
        if used < available.min(created.replicas.len()) {
            violation!(scene, partition, Check::R8 => "the replicas of a new partition are not spread over racks",
                "its {} replicas are in {used} of {available} racks", created.replicas.len());
        }
        if let Some((fenced, active)) = self.passed_over(model, created) {
            let [fenced, active] = [fenced, active].map(|broker| scene.nodes.named(broker));
            violation!(scene, partition, Check::R8 => "a new partition prefers a fenced broker to an active one",
                "it was placed on {fenced}, which is fenced, ahead of {active}");
        }
        if !self.resized.iter().any(is_its_topic)
            && let Some(leader) = self.repeated_leader(model, created)
        {
            let leader = scene.nodes.named(leader);
            violation!(scene, partition, Check::R8 => "the leaders of a new topic are not spread over brokers",
                "{leader} got a second partition to lead before every active broker had one");
        }
    }
}

impl RackPlacement {
    fn is_active(&self, broker: NodeId, registration: &Registration) -> bool {
        !registration.fenced && !self.stopping.contains(&(broker, registration.epoch))
    }

    /// Notes the preferred leader of a new topic's partition, and returns it if it is not that broker's turn. With
    /// several racks, Kafka spreads leaders over racks first, so a broker may lead more than its share.
    fn repeated_leader(&mut self, model: &Model, created: &PartitionChanged) -> Option<NodeId> {
        if created.partition.partition.0 == 0 {
            self.leaders = SortedSet::new();
        }
        let leader = *created.replicas.first()?;
        let is_repeated = !self.leaders.insert(leader);
        let has_one_rack = model
            .brokers
            .keys()
            .all(|broker| self.racks.get(broker) == self.racks.get(&leader));
        let has_unused_broker = model
            .brokers
            .iter()
            .any(|(broker, registration)| self.is_active(*broker, registration) && !self.leaders.contains(broker));
        (is_repeated && has_one_rack && has_unused_broker).then_some(leader)
    }

    /// A fenced replica, and an active broker that should have come before it. Kafka's `StripedReplicaPlacer` starts
    /// with an active broker, and uses all active brokers of a rack before its fenced ones.
    fn passed_over(&self, model: &Model, created: &PartitionChanged) -> Option<(NodeId, NodeId)> {
        for (index, replica) in created.replicas.iter().enumerate() {
            if !model.is_fenced(*replica) {
                continue;
            }
            for (broker, registration) in model.brokers.iter() {
                let is_active = self.is_active(*broker, registration);
                let is_candidate = index == 0 || self.racks.get(broker) == self.racks.get(replica);
                if is_active && is_candidate && !created.replicas[..index].contains(broker) {
                    return Some((*replica, *broker));
                }
            }
        }
        None
    }
}

/// Only a leader sends a consumer to another replica, only to a member of its ISR in the consumer's rack, and at once.
/// It does so whenever it can, and the consumer comes back after `metadata.max.age.ms`.
#[derive(Default)]
pub(crate) struct Redirects {
    has_selector: bool,
    racks: SortedMap<NodeId, RackId>,
    /// By partition and follower: when it first fetched from the latest leader. Until then the leader cannot choose it.
    first_fetches: SortedMap<(TopicPartition, NodeId), SimTime>,
    /// The offset of each redirect since the last tick, by consumer, partition and time.
    offsets: SortedMap<(NodeId, TopicPartition, SimTime), Offset>,
    /// When each consumer was last redirected in each partition.
    redirected: SortedMap<(NodeId, TopicPartition), SimTime>,
    /// They are checked at the next tick, since the checks may see a response before the facts that preceded it.
    timed_out: Vec<TimedOut>,
}

/// A redirect in the response to a fetch that has waited for all of `fetch.max.wait.ms`.
struct TimedOut {
    link: Link,
    turn: SimTime,
    sent: At,
    partition: TopicPartition,
    to: NodeId,
}

impl Rule for Redirects {
    const EVIDENCE: Tier = Tier::Brokers;

    fn new(contract: &Contract) -> Redirects {
        Redirects {
            has_selector: contract.config.replica_selector_class.is_some(),
            ..Redirects::default()
        }
    }

    #[inline]
    fn follower_fetched(&mut self, scene: &mut Scene<'_>, _: ReplicaRef<'_>, fetch: &FollowerFetch<'_>) {
        if self.has_selector && fetch.before.is_none() {
            self.first_fetches
                .insert((fetch.fact.partition, fetch.fact.follower), scene.at.time);
        }
    }

    fn fact(&mut self, scene: &mut Scene<'_>, model: &Model, event: &Event) {
        match event {
            Event::RackRegistered(fact) => _ = self.racks.insert(fact.broker, fact.rack.clone()),
            Event::FetchRedirected(fact) => {
                self.offsets
                    .insert((fact.reader, fact.partition, scene.at.time), fact.fetch_offset);
                self.redirected.insert((fact.reader, fact.partition), scene.at.time);
                self.check_choice(scene, model, fact);
            }
            _ => {}
        }
    }

    fn broker_changed(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &BrokerChanged, _: Option<Registration>) {
        if let Some(rack) = model.contract.racks.get(&fact.broker).filter(|_| !fact.fenced) {
            let registered = self.racks.get(&fact.broker).map_or("", |rack| rack.as_str());
            scene.observe(settings::BROKER_RACK, registered, rack, fact.broker);
        }
    }

    #[inline]
    fn fetch_served(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &FetchServed) {
        if self.has_selector && fact.from < fact.to {
            self.check_server(scene, model, fact);
        }
    }

    #[inline]
    fn response_sent(&mut self, scene: &mut Scene<'_>, _: &Model, exchange: &Exchange, response: &Response) {
        if let (true, Asked::Fetch(fetch), Response::Fetch(body)) = (self.has_selector, &exchange.asked, response)
            && scene.at.time.since(exchange.turn) >= fetch.max_wait
            // Records may have had to wait for the disk.
            && body.partitions.iter().all(|answer| answer.records.is_empty())
        {
            self.timed_out.extend(body.partitions.iter().filter_map(|answer| {
                Some(TimedOut {
                    link: exchange.link,
                    turn: exchange.turn,
                    sent: scene.at,
                    partition: answer.partition,
                    to: answer.preferred_read_replica?,
                })
            }));
        }
    }

    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, _awaited: &[NodeId], _hindered: &[NodeId]) {
        for redirect in core::mem::take(&mut self.timed_out) {
            self.check_delay(&mut scene.earlier(redirect.sent), model, &redirect);
        }
        self.offsets.clear();
    }
}

impl Redirects {
    /// Checks that a consumer with a rack got its records from the right replica.
    fn check_server(&self, scene: &mut Scene<'_>, model: &Model, fact: &FetchServed) -> Option<()> {
        let config = &model.wire.clients.consumer(fact.reader)?.config;
        let rack = config.client_rack.as_deref()?;
        let partition = model
            .find(fact.partition)
            .filter(|partition| partition.deleted.is_none())?;
        let replica = partition.replica(partition.slot_of(scene.node)?);
        let consumer = scene.nodes.named(fact.reader);
        let deadline = |since, budget| Deadline::new(Who::ServersAnd(fact.reader), Excuses::AnyFault, since, budget);
        if *partition.leaders.get(&fact.leader_epoch)? != replica.slot {
            let since = *self.redirected.get(&(fact.reader, partition.id))?;
            let budget = millis(config.metadata_max_age_ms) + millis(config.fetch_max_wait_ms) + slack::PROGRESS;
            if scene.is_overdue(deadline(since, budget)) {
                violation!(scene, replica, Check::SettingNotKept => "metadata.max.age.ms",
                    "still serves {consumer}, which has not asked the leader for a read replica since {since}");
            }
            return Some(());
        }
        let is_near = |broker| self.racks.get(&broker).is_some_and(|own| own.as_str() == rack);
        // A follower's log may start later than its leader's.
        if is_near(scene.node) || fact.from < partition.deleted_below {
            return None;
        }
        let leading = replica.leading.as_ref()?;
        let has_offset = |slot: &usize| {
            leading
                .fetched_by(*slot)
                .is_some_and(|fetched| fetched.end >= fact.from)
        };
        let mut followers = leading
            .isr
            .iter()
            .filter(has_offset)
            .map(|slot| partition.replicas[slot].node);
        let follower = followers.find(|follower| is_near(*follower) && !model.is_fenced(*follower))?;
        let since = leading
            .isr_since
            .max(*self.first_fetches.get(&(partition.id, follower))?);
        if scene.is_overdue(deadline(since, slack::PROGRESS)) && model.wire.applied.is_current(scene, scene.node) {
            let follower = scene.nodes.named(follower);
            violation!(scene, replica, Check::WrongAnswer => "a leader did not send a consumer to the replica in its rack",
                "served {consumer} itself, although {follower} is in sync and in rack {rack}");
        }
        Some(())
    }

    fn check_choice(&self, scene: &mut Scene<'_>, model: &Model, fact: &FetchRedirected) -> Option<()> {
        // The leader of a deleted topic continues until it hears of the deletion.
        let partition = model
            .find(fact.partition)
            .filter(|partition| partition.deleted.is_none())?;
        let replica = partition.replica(partition.slot_of(scene.node)?);
        let is_near = |broker| self.racks.get(&broker) == Some(&fact.rack);
        let shape = match &replica.leading {
            None => "a follower sent a consumer to another replica",
            Some(leading) if !leading.isr.iter().any(|slot| partition.replicas[slot].node == fact.to) => {
                "a leader sent a consumer to a replica outside the ISR"
            }
            Some(_) if !self.has_selector || !is_near(fact.to) || is_near(scene.node) => {
                "a leader sent a consumer to a replica that replica.selector.class does not choose"
            }
            Some(_) => return None,
        };
        let (consumer, to) = (scene.nodes.named(fact.reader), scene.nodes.named(fact.to));
        violation!(scene, replica, Check::WrongAnswer => shape, "told {consumer} in rack {} to fetch from {to}", fact.rack);
        Some(())
    }

    /// A fetch may be parked while no follower can be chosen, and be redirected when it ends.
    fn check_delay(&self, scene: &mut Scene<'_>, model: &Model, redirect: &TimedOut) -> Option<()> {
        let TimedOut {
            link, turn, sent, to, ..
        } = *redirect;
        let partition = model.find(redirect.partition)?;
        let (leader, leading) = partition.led_by(link.server, turn, scene.nodes)?;
        let could_choose = leading.isr_since < turn
            && *self.first_fetches.get(&(partition.id, to))? < turn
            && *self.offsets.get(&(link.client, partition.id, sent.time))? <= leader.high_watermark_at(turn);
        if could_choose && scene.is_overdue(Deadline::timer(link.server, turn, Duration::ZERO)) {
            let [consumer, server, to] = [link.client, link.server, to].map(|node| scene.nodes.named(node));
            violation!(scene, partition, Check::LateResponse => "a leader held back the name of the preferred read replica",
                "{server} read a fetch of {consumer} at {turn}, and named {to} only after fetch.max.wait.ms");
        }
        Some(())
    }
}
