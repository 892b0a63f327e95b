//! A producer backs off between attempts (KIP-580; L11), expires a batch after `delivery.timeout.ms` (KIP-91), and
//! gives up only for a valid reason (L5).

use core::time::Duration;

use broker_core::config::millis;
use broker_core::sorted::{IndexedMap, SortedMap};
use broker_core::trace::{BatchCompleted, BatchSent};
use broker_core::types::{NodeId, Sequence, TopicPartition};
use reports::units::show_seconds;
use sim_events::history::{At, Link, SimTime};

use crate::client_libraries::{
    Behaviour, longest_delivery, metadata_timeout, producer_setting, retry_window, stale_metadata,
};
use crate::deadline::{Deadline, Excuses, Scope, slack};
use crate::kafka::is_retriable;
use crate::model::names::error_text;
use crate::model::{Context, Evidence, Harm, Model, Notes, Partition};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::{Check, Classification};

/// The number of consecutive retries without backoff that is a violation. A single one may be legitimate, such as a
/// retry to the same leader in a new epoch.
const EARLY_RETRY_LIMIT: u32 = 4;

#[derive(Default)]
pub(crate) struct Retries {
    /// The batches with sequence numbers that were retried and have not completed.
    retried: SortedMap<(NodeId, TopicPartition), Vec<Retried>>,
    /// When each producer last sent any batch.
    last_sent: IndexedMap<NodeId, SimTime>,
    /// The last tick at which each client was still connecting to a broker that was down when the attempt began. TCP
    /// backs off, so the attempt can outlast the fault, up to the connection timeout.
    last_stale_connect: SortedMap<NodeId, SimTime>,
}

struct Retried {
    sequence: Sequence,
    attempts: u32,
    first_retry: At,
    /// When and to which broker the batch was last sent.
    last: (SimTime, NodeId),
    /// The number of consecutive retries that were sent too soon.
    early_retries: u32,
}

impl Rule for Retries {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    fn batch_sent(&mut self, ctx: &mut Context<'_>, model: &Model, event: &BatchSent) {
        self.last_sent.insert(ctx.node, ctx.at.time);
        if event.attempt > 1 && event.base_sequence != Sequence::NONE {
            self.retried(ctx, model, event);
        }
    }

    fn batch_completed(&mut self, ctx: &mut Context<'_>, model: &Model, event: &BatchCompleted) {
        self.completed(ctx, model, event);
    }

    /// Checks that sends expire even if they are never retried, once the metadata and delivery timeouts have passed.
    fn tick(&mut self, ctx: &mut Context<'_>, model: &Model, _awaited: &[NodeId], _hindered: &[NodeId]) {
        self.note_stale_connects(ctx, model);
        for (node, oldest) in model.sends.oldest_of_each() {
            let Some(config) = model.wire.clients.producer(node) else {
                continue;
            };
            let send = model.sends.sends.at(oldest);
            let timeout = metadata_timeout(config) + longest_delivery(config);
            check_expiry(ctx, model, node, send.invoked, timeout, || {
                model.sends.record(send).to_string()
            });
        }
    }
}

impl Retries {
    fn retried(&mut self, ctx: &mut Context<'_>, model: &Model, event: &BatchSent) {
        let (now, node, attempt) = (ctx.at.time, ctx.name(), event.attempt);
        let batches = self.retried.entry((ctx.node, event.partition)).or_default();
        batches.retain(|batch| batch.first_retry.time >= ctx.nodes.started_at(ctx.node).time);
        // Match on the attempt too, because a sequence number may be reused.
        let Some(batch) = batches
            .iter_mut()
            .rfind(|of| (of.sequence, of.attempts + 1) == (event.base_sequence, attempt))
        else {
            return batches.push(Retried {
                sequence: event.base_sequence,
                attempts: attempt,
                first_retry: ctx.at,
                last: (now, event.to),
                early_retries: 0,
            });
        };
        let (last, to) = core::mem::replace(&mut batch.last, (now, event.to));
        batch.attempts = attempt;
        let Some((guarantee, config)) = model
            .sends
            .guarantee_of(ctx.node)
            .zip(model.wire.clients.producer(ctx.node))
        else {
            return;
        };
        let pause = ctx.nodes.clocks.elapsed(ctx.node, last, now);
        // If the library reuses sequence numbers, the previous attempt may have been for another batch.
        let is_same_batch = !Behaviour::ReusesSequences.applies_to(config.trial_client);
        let is_early = is_same_batch && to == event.to && pause < guarantee.min_backoff(attempt - 1);
        batch.early_retries = if is_early { batch.early_retries + 1 } else { 0 };
        if batch.early_retries == EARLY_RETRY_LIMIT {
            let to = ctx.nodes.named(to);
            violation!(ctx, node, Check::L11 => "a producer retries a batch sooner than its back-off allows",
                "sent attempt {attempt} of a batch to {to} only {} after the previous one", show_seconds(pause));
        }
        check_expiry(
            ctx,
            model,
            ctx.node,
            batch.first_retry,
            longest_delivery(config),
            || "a retried batch".to_owned(),
        );
    }

    fn note_stale_connects(&mut self, ctx: &Context<'_>, model: &Model) {
        for connection in model.wire.connections.open() {
            let Link { client, server, .. } = connection.link;
            if let Some(since) = connection.opening
                && let Some(library) = model.wire.clients.get(client)
                // The timeout has up to 20 % of jitter.
                && ctx.at.time.since(since) <= library.timing.setup_timeout * 6 / 5
                && ctx.is_excused(Scope::Node(server), Excuses::Downtime, since, since)
            {
                self.last_stale_connect.insert(client, ctx.at.time);
            }
        }
    }

    fn completed(&mut self, ctx: &mut Context<'_>, model: &Model, event: &BatchCompleted) {
        // A busy producer may expire batches that it never had a chance to send.
        let is_idle = || {
            ctx.at
                .time
                .since(self.last_sent.get(&ctx.node).copied().unwrap_or_default())
                > slack::RECOVERY
        };
        if is_retriable(event.error)
            && (event.attempts >= 2 || is_idle())
            && let Some(config) = model.wire.clients.producer(ctx.node)
        {
            let last_stale_connect = self.last_stale_connect.get(&ctx.node).copied();
            check_give_up(ctx, model, event, retry_window(config), last_stale_connect);
        }
        if let Some(batches) = self
            .retried
            .get_mut(&(ctx.node, event.partition))
            .filter(|_| event.attempts > 0)
        {
            // After a failure, later batches may reuse the failed batch's sequence numbers.
            batches.retain(|batch| event.error.is_ok() && batch.attempts != event.attempts);
        }
    }
}

/// Checks that a producer does not hold on to a record or a batch for longer than `timeout` after it was `sent`.
fn check_expiry(
    ctx: &mut Context<'_>,
    model: &Model,
    node: NodeId,
    sent: At,
    timeout: Duration,
    name: impl Fn() -> String,
) {
    let now = ctx.at;
    let deadline = Deadline::timer(node, sent.time, timeout + slack::PROGRESS);
    if ctx.is_overdue(deadline) && !model.wire.clients.may_be_held(node, now.time) {
        let producer = ctx.nodes.named(node);
        let category = "a producer does not expire a batch in time";
        ctx.bare_violation(Check::L5, category, || {
            let waits = format!(
                "{producer} was still waiting for {} to be acknowledged or to expire",
                name()
            );
            let library = model.sends.library_of(node);
            let setting = producer_setting(library, "delivery.timeout.ms", "the library's time for a delivery");
            Evidence::from(format!("{waits}, after {setting}"))
                .because(sent, format!("{producer} sent {}", name()))
                .because(now, waits)
        });
    }
}

/// Checks that a producer had a valid reason to give up on a batch, which it could retry for `timeout`.
fn check_give_up(
    ctx: &mut Context<'_>,
    model: &Model,
    event: &BatchCompleted,
    timeout: Duration,
    last_stale_connect: Option<SimTime>,
) {
    let (producer, node, config) = (ctx.node, ctx.name(), &model.config);
    let text = |why: String| {
        format!(
            "{node} gave up on a batch for {} with {}, although {why}",
            model.label(event.partition),
            error_text(event.error)
        )
    };
    let client = model.wire.clients.get(producer);
    let refused = Harm::RefusedSequence.since(ctx.ago(timeout)).node(producer);
    if let Some(class @ Classification::Allowed(..)) =
        model.find(event.partition).map(|partition| partition.excuse(refused))
    {
        let category = "a batch expired while sequence numbers were refused";
        return ctx.finding(Check::L5, class, category, &Notes::default(), || {
            text("its leader was up: the leader expected another batch first, and refused every retry".to_owned())
        });
    }
    // A recreated topic may lack the partition.
    let Some(partition) = model.find(event.partition).filter(|of| model.exists(of)) else {
        return;
    };
    // A change of `min.insync.replicas` clears the ELR. If the ISR is empty too, only an unclean election helps.
    if partition
        .state
        .as_ref()
        .is_some_and(|state| state.electable().len() == 0)
    {
        return;
    }
    // Allow time for a restarted broker's old session to expire. That wait starts over with each new controller.
    let session = millis(config.broker_session_timeout_ms + 2 * config.broker_heartbeat_interval_ms);
    let recovery = slack::RECOVERY.max(session + slack::PROGRESS);
    let (scope, now) = (Scope::ServersAnd(producer), ctx.at.time);
    if !ctx.is_excused(scope, Excuses::AnyFault, now, now) {
        let budget = recovery.max(timeout / 2);
        let since = model.quorum.led_since().max(partition.guarantee.since.min(now));
        // A replication throttle may have kept the ISR below its minimum, so count from when it last held a replica.
        let held = partition
            .replicas
            .iter()
            .filter_map(|replica| model.limits.last_held(partition.id, replica.node));
        let since = held
            .filter(|time| partition.had_small_isr_since(*time))
            // Also count from the last hanging connection attempt, during which the client requests no metadata.
            .chain(last_stale_connect)
            .fold(since, SimTime::max);
        if ctx.is_overdue(Deadline::new(scope, Excuses::AnyFault, since, budget).without_slack()) {
            // A transaction cannot proceed while one of its partitions has no leader.
            let last = model
                .transactions
                .begun
                .values()
                .rfind(|transaction| transaction.node == producer);
            let class =
                if partition.is_stranded() || last.is_some_and(|transaction| model.sends_to_stranded(transaction)) {
                    model.excuse_stranded()
                } else {
                    let id = last.and_then(|transaction| model.transactions.ids.get(&transaction.id));
                    Classification::any(id.map(|id| model.classify_refused_markers(id)))
                };
            let category = "a producer gave up on a batch without a cause";
            ctx.finding(Check::L5, class, category, &Notes::default(), || {
                text(format!("there had been no fault for {}", show_seconds(budget)))
            });
        }
        return;
    }
    // From here on, a fault is active. Without a controller, a broker cannot allocate the id that a producer needs.
    if client.is_some_and(|client| client.denied_id_by.is_some()) && !model.quorum.works(ctx.nodes, now) {
        return;
    }
    // Do not judge a transactional batch: it also waits for its coordinator and the previous transaction's markers.
    if model.wire.clients.is_transactional(producer) {
        return;
    }
    // Requests queue behind those for the leader's other partitions, so all of those must have been available too.
    let stale = model
        .wire
        .clients
        .producer(producer)
        .map(|config| stale_metadata(config, event.error));
    let found = Deadline::recovery(
        scope,
        Excuses::Impairment,
        timeout * 2 + recovery + stale.unwrap_or_default(),
    );
    let leader = |of: &Partition| Some(of.replicas[of.state.as_ref()?.leader?].node);
    let mut neighbours = model
        .partitions
        .iter()
        .filter(|of| of.deleted.is_none() && leader(of) == leader(partition));
    if neighbours.all(|of| ctx.is_overdue(found.requiring_leader(ctx, of))) {
        ctx.violation(
            Check::L5,
            "a producer does not find the leader of a partition",
            &partition.notes,
            || {
                text(format!(
                    "the partition had had a leader for {}",
                    show_seconds(found.budget)
                ))
            },
        );
    }
}
