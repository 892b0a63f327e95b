//! A producer backs off between attempts (KIP-580; L11), expires a batch after `delivery.timeout.ms` (KIP-91), and gives
//! up only for a cause (L5).

use core::time::Duration;

use broker_core::config::millis;
use broker_core::sorted::{IndexedMap, SortedMap};
use broker_core::trace::{BatchCompleted, BatchSent};
use broker_core::types::{NodeId, Sequence, TopicPartition};
use reports::units::show_seconds;
use sim_events::history::{At, Link, SimTime};

use crate::client_libraries::{Habit, longest_delivery, metadata_timeout, patience, producer_setting, stale_metadata};
use crate::deadline::{Deadline, Excuses, Who, slack};
use crate::kafka::is_retriable;
use crate::model::names::error_text;
use crate::model::{Evidence, Harm, Model, Notes, Partition, Scene};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::{Check, Ruling};

/// A single retry without a back-off may have a cause, such as the same leader in a new epoch. This many in a row have none.
const HASTY: u32 = 4;

#[derive(Default)]
pub(crate) struct Retries {
    /// The batches with sequence numbers that were retried and have not completed.
    retried: SortedMap<(NodeId, TopicPartition), Vec<Retried>>,
    /// When each producer last sent any batch.
    last_sent: IndexedMap<NodeId, SimTime>,
    /// The last tick at which each client was still connecting to a broker that was down when it began. TCP backs
    /// off, so the attempt can outlast the fault until its timeout.
    last_stale_connect: SortedMap<NodeId, SimTime>,
}

struct Retried {
    sequence: Sequence,
    attempts: u32,
    first_retry: At,
    /// When it was last sent, and to whom.
    last: (SimTime, NodeId),
    /// How often in a row it was sent too soon.
    hasty: u32,
}

impl Rule for Retries {
    const EVIDENCE: Tier = Tier::Clients;

    fn batch_sent(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &BatchSent) {
        self.last_sent.insert(scene.node, scene.at.time);
        if fact.attempt > 1 && fact.base_sequence != Sequence::NONE {
            self.retried(scene, model, fact);
        }
    }

    fn batch_completed(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &BatchCompleted) {
        self.completed(scene, model, fact);
    }

    /// A send that is never retried expires too, once it has waited for metadata and for its delivery.
    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, _awaited: &[NodeId], _hindered: &[NodeId]) {
        self.note_stale_connects(scene, model);
        for (node, oldest) in model.sends.oldest_of_each() {
            let Some(config) = model.wire.clients.producer(node) else {
                continue;
            };
            let send = model.sends.sends.at(oldest);
            let timeout = metadata_timeout(config) + longest_delivery(config);
            check_expiry(scene, model, node, send.invoked, timeout, || {
                model.sends.record(send).to_string()
            });
        }
    }
}

impl Retries {
    fn retried(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &BatchSent) {
        let (now, node, attempt) = (scene.at.time, scene.name(), fact.attempt);
        let batches = self.retried.entry((scene.node, fact.partition)).or_default();
        batches.retain(|batch| batch.first_retry.time >= scene.nodes.started_at(scene.node).time);
        // A sequence number may be assigned again.
        let Some(batch) = batches
            .iter_mut()
            .rfind(|of| (of.sequence, of.attempts + 1) == (fact.base_sequence, attempt))
        else {
            return batches.push(Retried {
                sequence: fact.base_sequence,
                attempts: attempt,
                first_retry: scene.at,
                last: (now, fact.to),
                hasty: 0,
            });
        };
        let (last, to) = core::mem::replace(&mut batch.last, (now, fact.to));
        batch.attempts = attempt;
        let Some((promise, config)) = model
            .sends
            .promise_of(scene.node)
            .zip(model.wire.clients.producer(scene.node))
        else {
            return;
        };
        let pause = scene.nodes.clocks.elapsed(scene.node, last, now);
        // Where batches take over each other's sequence numbers, the last attempt may have been another's.
        let is_same_batch = !Habit::ReturnsSequences.is_of(config.trial_client);
        let is_hasty = is_same_batch && to == fact.to && pause < promise.least_pause(attempt - 1);
        batch.hasty = if is_hasty { batch.hasty + 1 } else { 0 };
        if batch.hasty == HASTY {
            let to = scene.nodes.named(to);
            violation!(scene, node, Check::L11 => "a producer retries a batch sooner than its back-off allows",
                "sent attempt {attempt} of a batch to {to} only {} after the previous one", show_seconds(pause));
        }
        check_expiry(
            scene,
            model,
            scene.node,
            batch.first_retry,
            longest_delivery(config),
            || "a retried batch".to_owned(),
        );
    }

    fn note_stale_connects(&mut self, scene: &Scene<'_>, model: &Model) {
        for connection in model.wire.connections.open() {
            let Link { client, server, .. } = connection.link;
            if let Some(since) = connection.opening
                && let Some(library) = model.wire.clients.get(client)
                // The timeout has up to 20 % of jitter.
                && scene.at.time.since(since) <= library.timing.setup_timeout * 6 / 5
                && scene.is_excused(Who::Node(server), Excuses::Downtime, since, since)
            {
                self.last_stale_connect.insert(client, scene.at.time);
            }
        }
    }

    fn completed(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &BatchCompleted) {
        // A busy producer may expire batches that it never got round to.
        let is_idle = || {
            scene
                .at
                .time
                .since(self.last_sent.get(&scene.node).copied().unwrap_or_default())
                > slack::RECOVERY
        };
        if is_retriable(fact.error)
            && (fact.attempts >= 2 || is_idle())
            && let Some(config) = model.wire.clients.producer(scene.node)
        {
            let last_stale_connect = self.last_stale_connect.get(&scene.node).copied();
            gave_up(scene, model, fact, patience(config), last_stale_connect);
        }
        if let Some(batches) = self
            .retried
            .get_mut(&(scene.node, fact.partition))
            .filter(|_| fact.attempts > 0)
        {
            // After a failure, later batches may get its sequence numbers.
            batches.retain(|batch| fact.error.is_ok() && batch.attempts != fact.attempts);
        }
    }
}

/// Checks that a producer does not hold on to a record or a batch for longer than `timeout` after it was `sent`.
fn check_expiry(
    scene: &mut Scene<'_>,
    model: &Model,
    node: NodeId,
    sent: At,
    timeout: Duration,
    name: impl Fn() -> String,
) {
    let now = scene.at;
    let deadline = Deadline::timer(node, sent.time, timeout + slack::PROGRESS);
    if scene.is_overdue(deadline) && !model.wire.clients.may_be_held(node, now.time) {
        let producer = scene.nodes.named(node);
        let shape = "a producer does not expire a batch in time";
        scene.finds(Check::L5, shape, || {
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

/// A producer gave up on a batch for which it had `timeout`.
fn gave_up(
    scene: &mut Scene<'_>,
    model: &Model,
    fact: &BatchCompleted,
    timeout: Duration,
    last_stale_connect: Option<SimTime>,
) {
    let (producer, node, config) = (scene.node, scene.name(), &model.config);
    let text = |why: String| {
        format!(
            "{node} gave up on a batch for {} with {}, although {why}",
            model.label(fact.partition),
            error_text(fact.error)
        )
    };
    let client = model.wire.clients.get(producer);
    let refused = Harm::RefusedSequence.since(scene.ago(timeout)).node(producer);
    if let Some(ruling @ Ruling::Allowed(..)) = model.find(fact.partition).map(|partition| partition.excuse(refused)) {
        let shape = "a batch expired while sequence numbers were refused";
        return scene.rule(Check::L5, ruling, shape, &Notes::default(), || {
            text("its leader was up: the leader expected another batch first, and refused every retry".to_owned())
        });
    }
    // A recreated topic may lack the partition.
    let Some(partition) = model.find(fact.partition).filter(|of| model.exists(of)) else {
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
    // A restarted broker waits for its old session to expire, and again after each change of controller.
    let session = millis(config.broker_session_timeout_ms + 2 * config.broker_heartbeat_interval_ms);
    let recovery = slack::RECOVERY.max(session + slack::PROGRESS);
    let (who, now) = (Who::ServersAnd(producer), scene.at.time);
    if !scene.is_excused(who, Excuses::AnyFault, now, now) {
        let budget = recovery.max(timeout / 2);
        let since = model.quorum.led_since().max(partition.promise.since.min(now));
        // A throttle may have kept the ISR below its minimum.
        let held = partition
            .replicas
            .iter()
            .filter_map(|replica| model.limits.last_held(partition.id, replica.node));
        let since = held
            .filter(|time| partition.had_small_isr_since(*time))
            // A client asks no other broker for metadata while it is connecting to one.
            .chain(last_stale_connect)
            .fold(since, SimTime::max);
        if scene.is_overdue(Deadline::new(who, Excuses::AnyFault, since, budget).without_slack()) {
            // A transaction cannot go on while one of its partitions has no leader.
            let last = model
                .transactions
                .begun
                .values()
                .rfind(|transaction| transaction.node == producer);
            let ruling =
                if partition.is_stranded() || last.is_some_and(|transaction| model.sends_to_stranded(transaction)) {
                    model.excuse_stranded()
                } else {
                    let id = last.and_then(|transaction| model.transactions.ids.get(&transaction.id));
                    Ruling::any(id.map(|id| model.ruling_of_refused_markers(id)))
                };
            let shape = "a producer gave up on a batch without a cause";
            scene.rule(Check::L5, ruling, shape, &Notes::default(), || {
                text(format!("there had been no fault for {}", show_seconds(budget)))
            });
        }
        return;
    }
    // Some brokers are down. Without a controller a broker cannot get producer ids.
    if client.is_some_and(|client| client.denied_id_by.is_some()) && !model.quorum.works(scene.nodes, now) {
        return;
    }
    // A transactional batch also waits for its coordinator, and for the markers of the transaction before.
    if model.wire.clients.is_transactional(producer) {
        return;
    }
    // Requests wait behind those for other partitions of the same leader.
    let stale = model
        .wire
        .clients
        .producer(producer)
        .map(|config| stale_metadata(config, fact.error));
    let found = Deadline::recovery(
        who,
        Excuses::Impairment,
        timeout * 2 + recovery + stale.unwrap_or_default(),
    );
    let leader = |of: &Partition| Some(of.replicas[of.state.as_ref()?.leader?].node);
    let mut neighbours = model
        .partitions
        .iter()
        .filter(|of| of.deleted.is_none() && leader(of) == leader(partition));
    if neighbours.all(|of| scene.is_overdue(found.needing(scene, of))) {
        scene.violation(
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
