//! Stalls of producers and consumers.

use core::time::Duration;

use broker_core::config::{AutoOffsetReset, millis};
use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, FetchServed};
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_events::history::SimTime;

use super::{Scan, Stall, StallDescription, scan};
use crate::deadline::{Obligations, Scope, slack};
use crate::liveness::outages::held_up_by;
use crate::model::reads::Stream;
use crate::model::sends::Outcome;
use crate::model::transactions::calls::Transaction;
use crate::model::{Context, Harm, Model, Partition};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Classification, Clause};

#[derive(Default)]
pub(crate) struct ClientStalls {
    expected: Obligations<Expected>,
    /// How far each `read_committed` consumer has been served aborted records, which it skips without returning them
    /// from a poll.
    skipped: SortedMap<(NodeId, TopicPartition), Offset>,
    /// The follower that each consumer was last redirected to, and when.
    redirects: SortedMap<(NodeId, TopicPartition), (NodeId, SimTime)>,
}

/// A step that a client is waiting for. The `usize` is the index of a send or of a partition.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Expected {
    Ack(NodeId, usize),
    /// The consumer, the partition, its next offset, the end of its skipped aborted records, and whether failing
    /// auto-commits are delaying a join. The deadline restarts whenever one of these changes.
    Records(NodeId, usize, Option<Offset>, Option<Offset>, bool),
    EndTxn(NodeId, SimTime),
}

impl Stall for Expected {
    fn describe<'a>(&self, model: &'a Model, ctx: &Context<'_>) -> StallDescription<'a> {
        let label = |index: usize| &model.partitions[index].label;
        let (kind, node, partition, awaited) = match *self {
            Expected::Ack(node, send) => {
                let kind = (
                    Check::StalledProducer,
                    "a send waits although its topic has all of its leaders",
                );
                let send = model.sends.sends.at(send);
                let (record, topic) = (model.sends.record(send), model.sends.topic(send));
                (kind, node, None, format!("the acknowledgement of {record} by {topic}"))
            }
            Expected::Records(node, index, next, ..) => {
                let kind = (
                    Check::StalledConsumer,
                    "a consumer makes no progress although its leader is healthy",
                );
                let what = next.map_or("a position in".to_owned(), |next| {
                    format!("records from offset {next} of")
                });
                (kind, node, Some(index), format!("{what} {}", label(index)))
            }
            Expected::EndTxn(node, invoked) => (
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
        StallDescription {
            kind,
            client: Some(node),
            waiter: ctx.nodes.named(node).to_string(),
            awaited,
            notes: partition.map(|partition| &partition.notes),
            reads: partition.filter(|_| matches!(self, Expected::Records(..))),
        }
    }

    fn class(&self, model: &Model, ctx: &Context<'_>) -> Classification {
        if let Expected::Records(node, partition, ..) = *self
            && let Some(topic) = model.partitions[partition].topic
            && model.keeps_deleted_id(ctx.nodes, node, &model.topics[topic].name)
        {
            return Clause::KeptTopicId.into();
        }
        if let Expected::Records(node, partition, ..) = *self
            && let Some(stream) = model.reads.find(node, partition)
            && let Some(weakness) = held_up_by(model, stream)
        {
            return weakness.into();
        }
        Classification::Violation
    }
}

impl Rule for ClientStalls {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    #[inline]
    fn fetch_served(&mut self, _: &mut Context<'_>, _: &Model, event: &FetchServed) {
        if event.stable.as_ref().is_some_and(|read| !read.aborted.is_empty()) {
            self.skipped.insert((event.reader, event.partition), event.to);
        }
    }

    #[inline]
    fn event(&mut self, ctx: &mut Context<'_>, _: &Model, event: &Event) {
        if let Event::FetchRedirected(payload) = event {
            self.redirects
                .insert((payload.reader, payload.partition), (payload.to, ctx.at.time));
        }
    }

    fn tick(&mut self, ctx: &mut Context<'_>, model: &Model, awaited: &[NodeId], _hindered: &[NodeId]) {
        scan(&mut self.expected, (ctx, model), |scan| {
            // A client may request metadata from any broker, so all must be up to date.
            let (nodes, brokers) = (scan.ctx.nodes, || model.brokers.keys().copied());
            if brokers().any(|node| nodes.is_awake(node) && !scan.has_current_metadata(node))
                || !brokers().any(|node| scan.serves(node))
            {
                return;
            }
            for (node, oldest) in model.sends.oldest_of_each() {
                scan.producer(node, oldest);
            }
            // Skip user programs: one may leave a transaction open after a failed commit, which looks like a stall.
            if model.limits.has_quotas && !model.contract.has_user_programs {
                model
                    .transactions
                    .begun
                    .values()
                    .for_each(|transaction| scan.commit(transaction));
            }
            for stream in model.reads.streams() {
                if awaited.contains(&stream.node)
                    && stream.process_incarnation == nodes.incarnation(stream.node)
                    && scan.is_unhindered(stream.node)
                {
                    let key = (stream.node, model.partitions[stream.partition].id);
                    scan.consumer(
                        stream,
                        self.skipped.get(&key).copied(),
                        self.redirects.get(&key).copied(),
                    );
                }
            }
        });
    }
}

impl Scan<'_, '_, Expected> {
    fn producer(&mut self, node: NodeId, oldest: usize) {
        let (model, send) = (self.model, self.model.sends.sends.at(oldest));
        let (Some(config), Some(client)) = (model.wire.clients.producer(node), model.wire.clients.get(node)) else {
            return;
        };
        if self.ctx.at.time.since(send.invoked.time) < millis(config.linger_ms) + slack::TICK {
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
                        .since(self.ctx.ago(client.timing.backoffs))
                        .node(node),
                )
        };
        let can_complete = partitions.peek().is_some() && partitions.all(|of| self.works(of) && !is_refused(of));
        // A transaction also needs its coordinator, and the previous transaction needs all of its partitions.
        let mut all = model.partitions.iter().filter(|of| model.exists(of));
        if config.transactional_id.is_some()
            && (model.has_stuck_producer(self.ctx.nodes) || !all.all(|of| self.works(of)))
        {
            return;
        }
        // A producer keeps requesting a producer id from the same broker, which has none to give until it is
        // registered.
        if can_complete && client.denied_id_by.is_none_or(|broker| self.serves(broker)) && self.is_unhindered(node) {
            self.expect_progress(
                Expected::Ack(node, oldest),
                Scope::ServersAnd(node),
                client.timing.backoffs,
            );
        }
    }

    /// Expects a commit that was delayed only by throttling to reach the coordinator once the throttle time is over.
    fn commit(&mut self, transaction: &Transaction) {
        let (node, nodes, wire) = (transaction.node, self.ctx.nodes, &self.model.wire);
        if let Some(invoked) = transaction.commit_invoked.map(|at| at.time)
            && transaction.ended.is_none()
            && transaction.abort_invoked.is_none()
            && !nodes.has_ended_since(node, invoked)
            && let Some(client) = wire.clients.get(node).filter(|client| client.interrupted < invoked)
            && nodes.was_throttled(node, invoked, self.ctx.at.time)
            && wire.connections.of(node).all(|connection| connection.waits().is_none())
            && self.is_unhindered(node)
        {
            self.expect_progress(
                Expected::EndTxn(node, invoked),
                Scope::ServersAnd(node),
                client.timing.backoffs,
            );
        }
    }

    fn consumer(&mut self, stream: &Stream, skipped: Option<Offset>, redirect: Option<(NodeId, SimTime)>) {
        let (model, nodes, node, index) = (self.model, self.ctx.nodes, stream.node, stream.partition);
        let (Some(client), Some(consumer)) = (model.wire.clients.get(node), model.wire.clients.consumer(node)) else {
            return;
        };
        let (config, next, partition) = (&consumer.config, stream.next(), &model.partitions[index]);
        let membership = model.groups.of_member(node);
        // Another member that starts or stops causes a rebalance, after which the consumer looks up its position again.
        let scope = membership.map_or(Scope::ServersAnd(node), |_| Scope::Everyone);
        if let Some(group) = membership {
            if !group.owns(nodes, node, partition.id) || !self.has_coordinator(group) {
                return;
            }
            if model.sends.totals.failed > 0 && has_just_aborted(model, node) {
                return;
            }
            // While a transaction has a pending offset for the group, the consumer gets no committed offset, and may
            // fetch nothing.
            if model.pending_offsets(group.index).any(|write| {
                let stream = model
                    .index_of(write.partition)
                    .and_then(|of| model.reads.find(node, of));
                group.owns(nodes, node, write.partition) && stream.is_none_or(Stream::is_unread)
            }) {
                return;
            }
        } else if !model
            .contract
            .consumers
            .iter()
            .any(|reader| nodes.is_instance_of(node, &reader.name))
        {
            // A user's program may have moved on to other partitions.
            return;
        }
        // A consumer stays with its read replica until its lease expires, even if a throttle holds that replica back.
        if let Some((follower, since)) = redirect
            && self.ctx.at.time.since(since) < millis(config.metadata_max_age_ms)
            && model.limits.last_held(partition.id, follower) > Some(self.ctx.ago(model.throttle_gap()))
        {
            return;
        }
        let wants_more = !stream.is_paused
            && (stream.is_seeking() || next.is_none_or(|next| !partition.is_drained(next, stream.isolation)));
        let awaits_lookup =
            (client.found_no_offset).is_some_and(|at| self.ctx.at.time.since(at) < client.timing.request_timeout);
        if wants_more && !awaits_lookup && config.auto_offset_reset != AutoOffsetReset::None && self.works(partition) {
            // A follower learns the high watermark only from the response to its next fetch.
            let lag = match (&config.client_rack, model.config.replica_selector_class) {
                (Some(rack), Some(_)) if !rack.is_empty() => millis(model.config.replica_fetch_wait_max_ms),
                _ => Duration::ZERO,
            };
            // A member that is about to join fetches nothing while its auto-commit keeps failing.
            let delayed_join = match (membership, client.last_error) {
                (Some(group), Some((failed, ..))) if failed.time > self.ctx.ago(slack::RECOVERY) => {
                    group.futile_auto_commits(model, nodes).remove(&node)
                }
                _ => None,
            };
            self.expect_progress(
                Expected::Records(node, index, next, skipped, delayed_join.is_some()),
                scope,
                client.timing.backoffs + lag + delayed_join.unwrap_or_default(),
            );
        }
    }
}

/// Whether a worker's last transaction had a failed send. The worker then seeks back to offsets that it has already
/// received, which is not a stall. If it never gets past them, the L8 check reports that.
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
