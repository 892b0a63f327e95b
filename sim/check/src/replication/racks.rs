//! Racks: which replica consumers are sent to (KIP-392).

use broker_core::protocol::Response;
use broker_core::sorted::SortedMap;
use broker_core::trace::{BrokerChanged, Event, FetchRedirected};
use broker_core::types::{NodeId, Offset, RackId, TopicPartition};
use sim_events::history::{At, Link, SimTime};

use crate::contract::Contract;
use crate::deadline::slack;
use crate::model::wire::{Asked, Exchange};
use crate::model::{FollowerFetch, Model, Registration, ReplicaRef, Scene};
use crate::rule::{Calm, Rule, Tier, violation};
use crate::settings;
use crate::verdict::Check;

/// Only a leader sends a consumer to another replica, and only to a member of its ISR in the consumer's rack.
#[derive(Default)]
pub(crate) struct Redirects {
    racks: SortedMap<NodeId, RackId>,
}

impl Rule for Redirects {
    const EVIDENCE: Tier = Tier::Brokers;

    fn fact(&mut self, scene: &mut Scene<'_>, model: &Model, event: &Event) {
        match event {
            Event::RackRegistered(fact) => _ = self.racks.insert(fact.broker, fact.rack.clone()),
            Event::FetchRedirected(fact) => _ = self.check_choice(scene, model, fact),
            _ => {}
        }
    }

    fn broker_changed(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &BrokerChanged, _: Option<Registration>) {
        if let Some(rack) = model.contract.racks.get(&fact.broker).filter(|_| !fact.fenced) {
            let registered = self.racks.get(&fact.broker).map_or("", |rack| rack.as_str());
            scene.observe(settings::BROKER_RACK, registered, rack, fact.broker);
        }
    }
}

impl Redirects {
    fn check_choice(&self, scene: &mut Scene<'_>, model: &Model, fact: &FetchRedirected) -> Option<()> {
        // The leader of a deleted topic continues until it hears of the deletion.
        let partition = model
            .find(fact.partition)
            .filter(|partition| partition.deleted.is_none())?;
        let replica = partition.replica_on(scene.node)?;
        let is_near = |broker| self.racks.get(&broker) == Some(&fact.rack);
        let shape = match &replica.leading {
            None => "a follower sent a consumer to another replica",
            Some(leading) if !leading.isr.iter().any(|slot| partition.replicas[slot].node == fact.to) => {
                "a leader sent a consumer to a replica outside the ISR"
            }
            Some(_) if model.config.replica_selector_class.is_none() || !is_near(fact.to) || is_near(scene.node) => {
                "a leader sent a consumer to a replica that replica.selector.class does not choose"
            }
            Some(_) => return None,
        };
        let (consumer, to) = (scene.nodes.named(fact.reader), scene.nodes.named(fact.to));
        violation!(scene, replica, Check::WrongAnswer => shape, "told {consumer} in rack {} to fetch from {to}", fact.rack);
        Some(())
    }
}

/// A leader names the preferred read replica at once.
#[derive(Default)]
pub(crate) struct RedirectDelays {
    has_selector: bool,
    /// By partition and follower: when it first fetched from the latest leader. Until then the leader cannot choose it.
    first_fetches: SortedMap<(TopicPartition, NodeId), SimTime>,
    /// The offset of each redirect since the last tick, by consumer, partition and time.
    offsets: SortedMap<(NodeId, TopicPartition, SimTime), Offset>,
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

impl Rule for RedirectDelays {
    const EVIDENCE: Tier = Tier::Brokers;

    fn new(contract: &Contract) -> RedirectDelays {
        RedirectDelays {
            has_selector: contract.config.replica_selector_class.is_some(),
            ..RedirectDelays::default()
        }
    }

    #[inline]
    fn follower_fetched(&mut self, scene: &mut Scene<'_>, _: ReplicaRef<'_>, fetch: &FollowerFetch<'_>) {
        if self.has_selector && fetch.before.is_none() {
            self.first_fetches
                .insert((fetch.fact.partition, fetch.fact.follower), scene.at.time);
        }
    }

    fn fact(&mut self, scene: &mut Scene<'_>, _: &Model, event: &Event) {
        if let Event::FetchRedirected(fact) = event {
            self.offsets
                .insert((fact.reader, fact.partition, scene.at.time), fact.fetch_offset);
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

    fn calm_tick(&mut self, scene: &mut Scene<'_>, model: &Model, calm: Calm) {
        for redirect in self.timed_out.iter().filter(|redirect| redirect.turn >= calm.since) {
            self.check_delay(&mut scene.earlier(redirect.sent), model, redirect);
        }
    }

    fn tick(&mut self, _: &mut Scene<'_>, _: &Model, _: &[NodeId], _: &[NodeId]) {
        self.timed_out.clear();
        self.offsets.clear();
    }
}

impl RedirectDelays {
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
        if could_choose && sent.time.since(turn) >= slack::TIMER {
            let [consumer, server, to] = [link.client, link.server, to].map(|node| scene.nodes.named(node));
            violation!(scene, partition, Check::LateResponse => "a leader held back the name of the preferred read replica",
                "{server} read a fetch of {consumer} at {turn}, and named {to} only after fetch.max.wait.ms");
        }
        Some(())
    }
}
