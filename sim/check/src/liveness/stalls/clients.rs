//! Stalls of producers and consumers.

use core::time::Duration;

use broker_core::config::{AutoOffsetReset, millis};
use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, FetchServed};
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_events::history::SimTime;

use super::{Stall, Stalled, Survey, survey};
use crate::deadline::{Obligations, Who, slack};
use crate::liveness::outages::held_up_by;
use crate::model::reads::Stream;
use crate::model::sends::Outcome;
use crate::model::transactions::calls::Transaction;
use crate::model::{Harm, Model, Partition, Scene};
use crate::rule::{Rule, Tier};
use crate::verdict::{Check, Clause, Ruling};

#[derive(Default)]
pub(crate) struct ClientStalls {
    owed: Obligations<Owed>,
    /// How far each `read_committed` consumer has been served aborted records, which it gets through without a poll.
    skipped: SortedMap<(NodeId, TopicPartition), Offset>,
    /// The follower that each consumer was last sent to, and when.
    redirects: SortedMap<(NodeId, TopicPartition), (NodeId, SimTime)>,
}

/// The numbers are indexes of sends and of partitions.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Owed {
    Ack(NodeId, usize),
    /// The flag is set while futile auto-commits delay a join. The time for the records starts again when they end.
    Records(NodeId, usize, Option<Offset>, Option<Offset>, bool),
    EndTxn(NodeId, SimTime),
}

impl Stall for Owed {
    fn describe<'a>(&self, model: &'a Model, scene: &Scene<'_>) -> Stalled<'a> {
        let label = |index: usize| &model.partitions[index].label;
        let (kind, node, partition, awaited) = match *self {
            Owed::Ack(node, send) => {
                let kind = (
                    Check::StalledProducer,
                    "a send waits although its topic has all of its leaders",
                );
                let send = model.sends.sends.at(send);
                let (record, topic) = (model.sends.record(send), model.sends.topic(send));
                (kind, node, None, format!("the acknowledgement of {record} by {topic}"))
            }
            Owed::Records(node, index, next, ..) => {
                let kind = (
                    Check::StalledConsumer,
                    "a consumer makes no progress although its leader is healthy",
                );
                let what = next.map_or("a position in".to_owned(), |next| {
                    format!("records from offset {next} of")
                });
                (kind, node, Some(index), format!("{what} {}", label(index)))
            }
            Owed::EndTxn(node, invoked) => (
                (
                    Check::StalledProducer,
                    "a producer does not go on after its throttle time",
                ),
                node,
                None,
                format!("the commit that it began at {invoked}"),
            ),
        };
        let partition = partition.map(|index| &model.partitions[index]);
        Stalled {
            kind,
            client: Some(node),
            waiter: scene.nodes.named(node).to_string(),
            awaited,
            notes: partition.map(|partition| &partition.notes),
            reads: partition.filter(|_| matches!(self, Owed::Records(..))),
        }
    }

    fn ruling(&self, model: &Model, scene: &Scene<'_>) -> Ruling {
        if let Owed::Records(node, partition, ..) = *self
            && let Some(topic) = model.partitions[partition].topic
            && model.keeps_deleted_id(scene.nodes, node, &model.topics[topic].name)
        {
            return Clause::KeptTopicId.into();
        }
        if let Owed::Records(node, partition, ..) = *self
            && let Some(stream) = model.reads.find(node, partition)
            && let Some(weakness) = held_up_by(model, stream)
        {
            return weakness.into();
        }
        Ruling::Violation
    }
}

impl Rule for ClientStalls {
    const EVIDENCE: Tier = Tier::Clients;

    #[inline]
    fn fetch_served(&mut self, _: &mut Scene<'_>, _: &Model, fact: &FetchServed) {
        if fact.stable.as_ref().is_some_and(|read| !read.aborted.is_empty()) {
            self.skipped.insert((fact.reader, fact.partition), fact.to);
        }
    }

    #[inline]
    fn fact(&mut self, scene: &mut Scene<'_>, _: &Model, event: &Event) {
        if let Event::FetchRedirected(fact) = event {
            self.redirects
                .insert((fact.reader, fact.partition), (fact.to, scene.at.time));
        }
    }

    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, awaited: &[NodeId], _hindered: &[NodeId]) {
        survey(&mut self.owed, (scene, model), |survey| {
            // A client may ask any broker for metadata.
            let (nodes, brokers) = (survey.scene.nodes, || model.brokers.keys().copied());
            if brokers().any(|node| nodes.is_awake(node) && !survey.has_current_metadata(node))
                || !brokers().any(|node| survey.serves(node))
            {
                return;
            }
            for (node, oldest) in model.sends.oldest_of_each() {
                survey.producer(node, oldest);
            }
            // A user's program need not abort a transaction whose commit has failed.
            if model.limits.has_quotas && !model.contract.has_user_programs {
                model
                    .transactions
                    .begun
                    .values()
                    .for_each(|transaction| survey.commit(transaction));
            }
            for stream in model.reads.streams() {
                if awaited.contains(&stream.node)
                    && stream.life == nodes.life(stream.node)
                    && survey.is_free(stream.node)
                {
                    let key = (stream.node, model.partitions[stream.partition].id);
                    survey.consumer(
                        stream,
                        self.skipped.get(&key).copied(),
                        self.redirects.get(&key).copied(),
                    );
                }
            }
        });
    }
}

impl Survey<'_, '_, Owed> {
    fn producer(&mut self, node: NodeId, oldest: usize) {
        let (model, send) = (self.model, self.model.sends.sends.at(oldest));
        let (Some(config), Some(client)) = (model.wire.clients.producer(node), model.wire.clients.get(node)) else {
            return;
        };
        if self.scene.at.time.since(send.invoked.time) < millis(config.linger_ms) + slack::TICK {
            return;
        }
        // A batch for a partition that the recreated topic lacks waits until it expires.
        let topic = &model.sends.topic(send).0;
        if model.has_lost_partition(topic, node, send.invoked.time) {
            return;
        }
        // A producer sends no batches while it retries TxnOffsetCommit, which it does as long as a partition is unknown.
        let exists = |id| model.find(id).is_some_and(|partition| model.exists(partition));
        let mut offsets = model
            .transaction_of(send.uid)
            .into_iter()
            .flat_map(|transaction| &transaction.offsets);
        if offsets.any(|sent| !model.namesakes(sent.partition).any(exists)) {
            return;
        }
        let mut partitions = model.partitions_of(topic).filter(|of| model.exists(of)).peekable();
        // A batch that is too large, or whose sequence numbers are refused, may be retried until it expires.
        let is_refused = |partition: &Partition| {
            partition.is_damaged(Harm::SplitBatch.since(send.invoked.time))
                || partition.is_damaged(
                    Harm::RefusedSequence
                        .since(self.scene.ago(client.timing.backoffs))
                        .node(node),
                )
        };
        let can_complete = partitions.peek().is_some() && partitions.all(|of| self.works(of) && !is_refused(of));
        // A transaction also needs its coordinator, and the previous one all of its partitions.
        let mut all = model.partitions.iter().filter(|of| model.exists(of));
        if config.transactional_id.is_some()
            && (model.has_stuck_producer(self.scene.nodes) || !all.all(|of| self.works(of)))
        {
            return;
        }
        // A producer keeps asking the broker that it is connected to, which has no ids until it is registered.
        if can_complete && client.denied_id_by.is_none_or(|broker| self.serves(broker)) && self.is_free(node) {
            self.owe(Owed::Ack(node, oldest), Who::ServersAnd(node), client.timing.backoffs);
        }
    }

    /// A commit that has waited only for a throttle time goes to the coordinator when that is over.
    fn commit(&mut self, transaction: &Transaction) {
        let (node, nodes, wire) = (transaction.node, self.scene.nodes, &self.model.wire);
        if let Some(invoked) = transaction.commit_invoked.map(|at| at.time)
            && transaction.ended.is_none()
            && transaction.abort_invoked.is_none()
            && !nodes.has_ended_since(node, invoked)
            && let Some(client) = wire.clients.get(node).filter(|client| client.interrupted < invoked)
            && nodes.was_throttled(node, invoked, self.scene.at.time)
            && wire.connections.of(node).all(|connection| connection.waits().is_none())
            && self.is_free(node)
        {
            self.owe(
                Owed::EndTxn(node, invoked),
                Who::ServersAnd(node),
                client.timing.backoffs,
            );
        }
    }

    fn consumer(&mut self, stream: &Stream, skipped: Option<Offset>, redirect: Option<(NodeId, SimTime)>) {
        let (model, nodes, node, index) = (self.model, self.scene.nodes, stream.node, stream.partition);
        let (Some(client), Some(consumer)) = (model.wire.clients.get(node), model.wire.clients.consumer(node)) else {
            return;
        };
        let (config, next, partition) = (&consumer.config, stream.next(), &model.partitions[index]);
        let membership = model.groups.of_member(node);
        // Another member that starts or stops causes a rebalance, after which the consumer looks up its position again.
        let who = membership.map_or(Who::ServersAnd(node), |_| Who::Everyone);
        if let Some(group) = membership {
            if !group.owns(nodes, node, partition.id) || !self.has_coordinator(group) {
                return;
            }
            if model.sends.totals.failed > 0 && has_just_aborted(model, node) {
                return;
            }
            // It gets no committed offset, and may fetch nothing, while a transaction has a pending one.
            if model.pending_offsets(group.index).any(|write| {
                let stream = model
                    .place_of(write.partition)
                    .and_then(|of| model.reads.find(node, of));
                group.owns(nodes, node, write.partition) && stream.is_none_or(Stream::is_unread)
            }) {
                return;
            }
        } else if !model
            .contract
            .consumers
            .iter()
            .any(|reader| nodes.is_of(node, &reader.name))
        {
            // A user's program may have moved on to other partitions.
            return;
        }
        // A consumer stays with its read replica until its lease expires, even if a throttle holds that replica back.
        if let Some((follower, since)) = redirect
            && self.scene.at.time.since(since) < millis(config.metadata_max_age_ms)
            && model.limits.last_held(partition.id, follower) > Some(self.scene.ago(model.throttle_gap()))
        {
            return;
        }
        let wants_more = !stream.is_paused
            && (stream.is_seeking() || next.is_none_or(|next| !partition.is_drained(next, stream.isolation)));
        let awaits_lookup =
            (client.found_no_offset).is_some_and(|at| self.scene.at.time.since(at) < client.timing.request_timeout);
        if wants_more && !awaits_lookup && config.auto_offset_reset != AutoOffsetReset::None && self.works(partition) {
            // A follower learns the high watermark with the response to its next fetch.
            let lag = match (&config.client_rack, model.config.replica_selector_class) {
                (Some(rack), Some(_)) if !rack.is_empty() => millis(model.config.replica_fetch_wait_max_ms),
                _ => Duration::ZERO,
            };
            // A member that is about to join fetches nothing while its auto-commit keeps failing.
            let delayed_join = match (membership, client.last_error) {
                (Some(group), Some((failed, ..))) if failed.time > self.scene.ago(slack::RECOVERY) => {
                    group.futile_auto_commits(model, nodes).remove(&node)
                }
                _ => None,
            };
            self.owe(
                Owed::Records(node, index, next, skipped, delayed_join.is_some()),
                who,
                client.timing.backoffs + lag + delayed_join.unwrap_or_default(),
            );
        }
    }
}

/// Whether a worker's last transaction had a send that failed. It then returns to offsets that it has received, and L8
/// reports it if that goes on.
fn has_just_aborted(model: &Model, consumer: NodeId) -> bool {
    let workers = &model.groups.workers;
    if workers
        .of(consumer)
        .is_none_or(|workers| workers.transactions.is_none())
    {
        return false;
    }
    let mut transactions = model.transactions.begun.values();
    let last = transactions
        .rfind(|transaction| transaction.ended.is_some() && workers.is_one_program(consumer, transaction.node));
    let mut sends = last.into_iter().flat_map(|transaction| &transaction.sends);
    sends.any(|index| {
        model
            .sends
            .sends
            .get(*index)
            .is_some_and(|send| matches!(send.outcome, Outcome::Failed(_)))
    })
}
