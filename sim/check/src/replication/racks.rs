//! Rules about the preferred read replica that a consumer is redirected to (KIP-392).

use broker_core::protocol::Response;
use broker_core::sorted::SortedMap;
use broker_core::trace::{BrokerChanged, Event, FetchRedirected};
use broker_core::types::{NodeId, Offset, RackId, TopicPartition};
use sim_events::history::{At, Link, SimTime};

use crate::contract::Contract;
use crate::deadline::slack;
use crate::model::wire::{Exchange, RequestSummary};
use crate::model::{Context, FollowerFetch, Model, Registration, ReplicaRef};
use crate::rule::{Calm, EvidenceLevel, Rule, violation};
use crate::settings;
use crate::verdict::Check;

/// Only a leader redirects a consumer, and only to a member of its ISR in the consumer's rack.
#[derive(Default)]
pub(crate) struct Redirects {
    racks: SortedMap<NodeId, RackId>,
}

impl Rule for Redirects {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn event(&mut self, ctx: &mut Context<'_>, model: &Model, event: &Event) {
        match event {
            Event::RackRegistered(event) => _ = self.racks.insert(event.broker, event.rack.clone()),
            Event::FetchRedirected(event) => _ = self.check_choice(ctx, model, event),
            _ => {}
        }
    }

    fn broker_changed(&mut self, ctx: &mut Context<'_>, model: &Model, event: &BrokerChanged, _: Option<Registration>) {
        if let Some(rack) = model.contract.racks.get(&event.broker).filter(|_| !event.fenced) {
            let registered = self.racks.get(&event.broker).map_or("", |rack| rack.as_str());
            ctx.observe(settings::BROKER_RACK, registered, rack, event.broker);
        }
    }
}

impl Redirects {
    fn check_choice(&self, ctx: &mut Context<'_>, model: &Model, event: &FetchRedirected) -> Option<()> {
        // The leader of a deleted topic continues until it hears of the deletion.
        let partition = model
            .find(event.partition)
            .filter(|partition| partition.deleted.is_none())?;
        let replica = partition.replica_on(ctx.node)?;
        let is_near = |broker| self.racks.get(&broker) == Some(&event.rack);
        let category = match &replica.leading {
            None => "a follower sent a consumer to another replica",
            Some(leading) if !leading.isr.iter().any(|slot| partition.replicas[slot].node == event.to) => {
                "a leader sent a consumer to a replica outside the ISR"
            }
            Some(_) if model.config.replica_selector_class.is_none() || !is_near(event.to) || is_near(ctx.node) => {
                "a leader sent a consumer to a replica that replica.selector.class does not choose"
            }
            Some(_) => return None,
        };
        let (consumer, to) = (ctx.nodes.named(event.reader), ctx.nodes.named(event.to));
        violation!(ctx, replica, Check::WrongResponse => category, "told {consumer} in rack {} to fetch from {to}", event.rack);
        Some(())
    }
}

/// A leader returns the preferred read replica immediately, without parking the fetch.
#[derive(Default)]
pub(crate) struct RedirectDelays {
    has_selector: bool,
    /// When each follower first fetched from the current leader, by partition and follower. The leader cannot choose it
    /// before then.
    first_fetches: SortedMap<(TopicPartition, NodeId), SimTime>,
    /// The offset of each redirect since the last tick, by consumer, partition and time.
    offsets: SortedMap<(NodeId, TopicPartition, SimTime), Offset>,
    /// Redirects to check at the next tick. The check is deferred because a rule may see a response before the events
    /// that preceded it.
    timed_out: Vec<TimedOut>,
}

/// A redirect in the response to a fetch that has waited for all of `fetch.max.wait.ms`.
struct TimedOut {
    link: Link,
    ready_at: SimTime,
    sent: At,
    partition: TopicPartition,
    to: NodeId,
}

impl Rule for RedirectDelays {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn new(contract: &Contract) -> RedirectDelays {
        RedirectDelays {
            has_selector: contract.config.replica_selector_class.is_some(),
            ..RedirectDelays::default()
        }
    }

    #[inline]
    fn follower_fetched(&mut self, ctx: &mut Context<'_>, _: ReplicaRef<'_>, fetch: &FollowerFetch<'_>) {
        if self.has_selector && fetch.before.is_none() {
            self.first_fetches
                .insert((fetch.event.partition, fetch.event.follower), ctx.at.time);
        }
    }

    fn event(&mut self, ctx: &mut Context<'_>, _: &Model, event: &Event) {
        if let Event::FetchRedirected(payload) = event {
            self.offsets
                .insert((payload.reader, payload.partition, ctx.at.time), payload.fetch_offset);
        }
    }

    #[inline]
    fn response_sent(&mut self, ctx: &mut Context<'_>, _: &Model, exchange: &Exchange, response: &Response) {
        if let (true, RequestSummary::Fetch(fetch), Response::Fetch(body)) = (self.has_selector, &exchange.requested, response)
            && ctx.at.time.since(exchange.ready_at) >= fetch.max_wait
            // A response with records may have been waiting for the disk instead.
            && body.partitions.iter().all(|data| data.records.is_empty())
        {
            self.timed_out.extend(body.partitions.iter().filter_map(|data| {
                Some(TimedOut {
                    link: exchange.link,
                    ready_at: exchange.ready_at,
                    sent: ctx.at,
                    partition: data.partition,
                    to: data.preferred_read_replica?,
                })
            }));
        }
    }

    fn calm_tick(&mut self, ctx: &mut Context<'_>, model: &Model, calm: Calm) {
        for redirect in self.timed_out.iter().filter(|redirect| redirect.ready_at >= calm.since) {
            self.check_delay(&mut ctx.earlier(redirect.sent), model, redirect);
        }
    }

    fn tick(&mut self, _: &mut Context<'_>, _: &Model, _: &[NodeId], _: &[NodeId]) {
        self.timed_out.clear();
        self.offsets.clear();
    }
}

impl RedirectDelays {
    /// Reports a late redirect only if the leader could have chosen the follower from the start. A fetch may be parked
    /// while no follower is eligible, and be redirected when its wait ends.
    fn check_delay(&self, ctx: &mut Context<'_>, model: &Model, redirect: &TimedOut) -> Option<()> {
        let TimedOut {
            link,
            ready_at,
            sent,
            to,
            ..
        } = *redirect;
        let partition = model.find(redirect.partition)?;
        let (leader, leading) = partition.led_by(link.server, ready_at, ctx.nodes)?;
        let could_choose = leading.isr_since < ready_at
            && *self.first_fetches.get(&(partition.id, to))? < ready_at
            && *self.offsets.get(&(link.client, partition.id, sent.time))? <= leader.high_watermark_at(ready_at);
        if could_choose && sent.time.since(ready_at) >= slack::TIMER {
            let [consumer, server, to] = [link.client, link.server, to].map(|node| ctx.nodes.named(node));
            violation!(ctx, partition, Check::LateResponse => "a leader held back the name of the preferred read replica",
                "{server} read a fetch of {consumer} at {ready_at}, and named {to} only after fetch.max.wait.ms");
        }
        Some(())
    }
}
