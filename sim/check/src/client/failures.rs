//! Clients that fail for good: thrown-out, dead-worker and failed-sends.

use broker_core::config::Library;
use broker_core::protocol::{ErrorCode, Request, Response};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::{AclChanged, Event};
use broker_core::types::acl::{Operation, Permission, ResourceType};
use broker_core::types::{GroupEpoch, NodeId, Offset};
use sim_events::history::{At, ConsumerFailure, Decision, SimTime};
use sim_events::words::error_name;

use crate::Finish;
use crate::authorization::covers;
use crate::client_libraries::{Habit, consumer_setting, gives_up_on_unknown_topic, is_java, producer_setting};
use crate::deadline::slack;
use crate::kafka::is_retriable;
use crate::model::names::error_text;
use crate::model::send_counts::Bad;
use crate::model::witness::{Evidence, Notes};
use crate::model::{Model, Nodes, Scene};
use crate::rule::{Rule, Tier};
use crate::verdict::{Check, Clause, Count, Ruling, Unit, way_out_of, with_way_out};

/// Every consumer can continue, or its application deals with the error.
#[derive(Default)]
pub(crate) struct FailedConsumers {
    /// The consumers whose last ConsumerGroupHeartbeat was that of a member, not a join.
    had_epoch: SortedSet<NodeId>,
}

impl Rule for FailedConsumers {
    const EVIDENCE: Tier = Tier::Clients;

    fn group_response_received(&mut self, scene: &mut Scene<'_>, _: &Model, request: &Request, _: &Response) {
        match request {
            Request::ConsumerGroupHeartbeat(heartbeat) if heartbeat.member_epoch == GroupEpoch::ZERO => {
                self.had_epoch.remove(&scene.node);
            }
            Request::ConsumerGroupHeartbeat(_) => _ = self.had_epoch.insert(scene.node),
            _ => {}
        }
    }

    fn finish(&mut self, scene: &mut Scene<'_>, model: &Model, end: &Finish<'_>) {
        let nodes = scene.nodes;
        for (&node, failed) in &model.clients.failed {
            if end.cut_off.is_some() || failed.is_early && (nodes.is_up(node) || nodes.was_stopped(node)) {
                continue;
            }
            let library = library_of_consumer(model, nodes, node);
            let thrown_out = |shape: &str, what: String| {
                let (policy, way_out) = if is_java(library) {
                    (
                        "with auto.offset.reset=none",
                        Check::ThrownOut.way_out().map(str::to_owned),
                    )
                } else {
                    let setting = consumer_setting(library, "auto.offset.reset", "the reset policy");
                    let way_out = format!("seek when poll returns an error, or let {setting} choose a position");
                    ("without a reset policy", Some(way_out))
                };
                let text = format!("{what}; {policy} poll returned an error, and the application did not seek");
                (Check::ThrownOut, shape.to_owned(), text, way_out)
            };
            let name = nodes.named(node);
            let (check, shape, text, way_out) = match &failed.failure {
                ConsumerFailure::NoPosition(partition) => thrown_out(
                    "a consumer has no valid position",
                    format!("{name} has no valid position in {}", model.label(*partition)),
                ),
                ConsumerFailure::LogCut(partition, position) => thrown_out(
                    "the log was truncated below a consumer's position",
                    format!(
                        "{} was truncated below offset {position}, the position of {name}",
                        model.label(*partition)
                    ),
                ),
                ConsumerFailure::NoPlace(group, error) => (
                    Check::DeadWorker,
                    format!("a consumer cannot rejoin its group ({})", error_name(*error)),
                    format!("{name} is out of group {group} for good: {}", error_text(*error)),
                    way_out_for(library, *error),
                ),
            };
            let ruling = match (failed.fenced_by, &failed.failure) {
                (Some(clause), _) => clause.into(),
                (None, ConsumerFailure::NoPlace(_, ErrorCode::GroupIdNotFound)) if self.had_epoch.contains(&node) => {
                    Clause::GroupNotFound.into()
                }
                (None, _) => Ruling::Violation,
            };
            scene
                .earlier(failed.at)
                .rule(check, ruling, &shape, &Notes::default(), || {
                    Evidence::from(with_way_out(text.clone(), way_out.as_deref())).because(failed.at, text)
                });
        }
    }
}

/// The consumer may have closed, so this goes by the contract. A user's program counts as Java's.
fn library_of_consumer(model: &Model, nodes: &Nodes, node: NodeId) -> Library {
    let of_worker = model.groups.workers.of(node).map(|workers| &workers.consumer);
    let mut readers = model.contract.consumers.iter();
    let of_reader = readers
        .find(|reader| nodes.is_of(node, &reader.name))
        .map(|reader| &reader.config);
    of_worker
        .or(of_reader)
        .map_or(Library::Java, |config| config.trial_client)
}

/// What to do about a client that keeps getting this error, in its library's names.
fn way_out_for(library: Library, error: ErrorCode) -> Option<String> {
    Some(match error {
        _ if is_java(library) => way_out_of(error)?.to_owned(),
        ErrorCode::FencedInstanceId | ErrorCode::UnreleasedInstanceId => {
            let setting = consumer_setting(library, "group.instance.id", "instance id");
            format!("give each member its own {setting}")
        }
        ErrorCode::InvalidSessionTimeout => {
            let setting = consumer_setting(library, "session.timeout.ms", "the session timeout");
            format!("keep {setting} within group.min.session.timeout.ms and group.max.session.timeout.ms")
        }
        ErrorCode::OutOfOrderSequenceNumber if Habit::StopsAtGap.is_of(library) => {
            "the library does not recover from this error: create a new producer".to_owned()
        }
        ErrorCode::UnknownTopicId if Habit::KeepsTopicIds.is_of(library) => {
            "the library keeps the id of a deleted topic: purge the topic from the client, or create a new one"
                .to_owned()
        }
        ErrorCode::MessageTooLarge => {
            let setting = producer_setting(library, "max.request.size", "any limit of the producer");
            format!("raise {setting} and the topic's max.message.bytes, or send smaller records")
        }
        ErrorCode::RecordListTooLarge => {
            let setting = producer_setting(library, "batch.size", "each batch");
            format!("keep {setting} and each record below the topic's segment.bytes")
        }
        ErrorCode::InvalidTransactionTimeout => {
            let setting = producer_setting(library, "transaction.timeout.ms", "the transaction timeout");
            format!("keep {setting} within the brokers' transaction.max.timeout.ms")
        }
        _ => way_out_of(error)?.to_owned(),
    })
}

/// Some send of every producer succeeds, also after the faults have ended.
#[derive(Default)]
pub(crate) struct FailedSends {
    /// The changes of ACLs by their offsets, each with the time when the first node applied it.
    acl_changes: SortedMap<Offset, (SimTime, AclChanged)>,
    /// The resources to which each user was denied access.
    denied: SortedMap<String, SortedSet<(ResourceType, String)>>,
}

impl FailedSends {
    /// Whether a broker may then have lacked a deleted Write ACL for a resource that this client's user was denied.
    fn was_revoked(&self, client: &str, time: SimTime) -> bool {
        let user = client.rsplit_once('/').map_or(client, |(name, _)| name);
        let mut revoked = SortedSet::new();
        for (applied, change) in self.acl_changes.values().filter(|(applied, _)| *applied <= time) {
            if !change.exists {
                revoked.insert(&change.acl);
            } else if time.since(*applied) > slack::PROGRESS {
                revoked.remove(&&change.acl);
            }
        }
        revoked.iter().any(|acl| {
            let mut denied = self.denied.get(user).into_iter().flatten();
            acl.permission == Permission::Allow
                && denied.any(|(resource_type, name)| *resource_type == acl.resource_type && covers(acl, name))
                && matches!(acl.operation, Operation::Write | Operation::All)
                && acl
                    .principal
                    .strip_prefix("User:")
                    .is_some_and(|name| name == user || name == "*")
        })
    }
}

impl Rule for FailedSends {
    const EVIDENCE: Tier = Tier::Clients;

    fn fact(&mut self, scene: &mut Scene<'_>, _: &Model, event: &Event) {
        match event {
            Event::AclChanged(change) => {
                self.acl_changes
                    .entry(change.offset)
                    .or_insert_with(|| (scene.at.time, AclChanged::clone(change)));
            }
            Event::AccessDecided(decision) if !decision.is_allowed => {
                let denied = self.denied.entry(decision.user.clone()).or_default();
                denied.insert((decision.resource_type, decision.name.clone()));
            }
            _ => {}
        }
    }

    fn finish(&mut self, scene: &mut Scene<'_>, model: &Model, end: &Finish<'_>) {
        /// Fewer sends with an unknown outcome, or after the faults, may be chance.
        const MANY: u64 = 5;
        let nodes = scene.nodes;
        // From the first to the last, the sends timed out in an outage, which may be several crashes in a row.
        let is_outage = |scene: &Scene<'_>, node, bad: Bad| {
            let was_down = |sent: At, ended: At| scene.was_outage(model, node, sent.time, ended.time);
            // A batch for a partition that the recreated topic lacks waits until it expires.
            let has_lost_partition =
                |topic| model.has_lost_partition(&model.sends.topic_at(topic).0, node, bad.last_sent.time);
            let library = model.sends.library_of(node);
            let is_out_of_retries = is_retriable(bad.error) && Habit::RetriesWithoutLeader.is_of(library)
                || gives_up_on_unknown_topic(library, bad.error);
            (bad.error == ErrorCode::RequestTimedOut || is_out_of_retries)
                && (bad.topic.is_some_and(has_lost_partition)
                    || was_down(bad.first_sent, bad.first) && was_down(bad.last_sent, bad.last))
        };
        let is_revocation = |node, bad: Bad| {
            let client = nodes.named(node).to_string();
            bad.error.is_denial()
                && self.was_revoked(&client, bad.first.time)
                && self.was_revoked(&client, bad.last.time)
        };
        for (node, (ever, since_heal)) in model.sends.counts().iter().filter(|_| end.cut_off.is_none()) {
            // One transaction that fails may keep its producer busy for as long as the faults last. An abort also fails the
            // records that were not sent yet.
            let transactions = || {
                let all = model.transactions.begun.values();
                all.filter(|of| of.node == *node && !of.sends.is_empty())
            };
            let has_committed =
                || transactions().any(|of| of.ended.is_some_and(|(_, decision)| decision == Decision::Commit));
            let is_few_aborts = |bad: Bad| {
                use ErrorCode::{IllegalGeneration, InvalidProducerEpoch, TransactionAbortable, UnknownMemberId};
                let since = transactions().filter(|of| of.ended.is_none_or(|(ended, _)| ended >= bad.first));
                matches!(
                    bad.error,
                    TransactionAbortable | InvalidProducerEpoch | UnknownMemberId | IllegalGeneration
                ) && (since.count() as u64) < MANY
            };
            let (counts, when) = if ever.ok == 0
                && (ever.failed > 0 || ever.unknown >= MANY)
                && !ever
                    .bad
                    .is_some_and(|bad| is_outage(scene, *node, bad) || is_revocation(*node, bad))
                && !has_committed()
            {
                (ever, "")
            } else if since_heal.ok == 0 && since_heal.failed + since_heal.unknown >= MANY {
                (since_heal, " after the faults ended")
            } else {
                continue;
            };
            // Transactional producers that were fenced, or that reuse sequence numbers, have a rule of their own.
            let is_judged_elsewhere =
                model.transactions.fenced.contains(node) || model.refused_transactions().any(|of| of.node == *node);
            let is_transient = |bad| is_few_aborts(bad) || is_first_after_recreation(model, *node, bad);
            let Some(bad) = counts.bad.filter(|bad| !is_judged_elsewhere && !is_transient(*bad)) else {
                continue;
            };
            let (name, count) = (nodes.named(*node), counts.failed + counts.unknown);
            let shape = format!("no send of a producer succeeds ({})", error_name(bad.error));
            let is_stranded = |topic| model.is_topic_stranded(&model.sends.topic_at(topic).0);
            let ruling = if bad.error == ErrorCode::RequestTimedOut && bad.topic.is_some_and(is_stranded) {
                model.excuse_stranded()
            } else {
                Ruling::Violation
            };
            let scene = &mut scene.earlier(bad.first);
            scene.rule_counting(
                Check::FailedSends,
                ruling,
                &shape,
                &Notes::default(),
                Count::Plus(count),
                || {
                    let to = bad
                        .topic
                        .map_or_else(String::new, |topic| format!(" to {}", model.sends.topic_at(topic)));
                    let (sends, error) = (Unit::Sends.show(count), error_text(bad.error));
                    let mut text =
                        format!("no send from {name}{to} succeeded{when}: {sends} failed, the last with {error}");
                    if counts.unknown > 0 {
                        text += &format!(
                            "; {} may have been stored nonetheless",
                            Unit::Records.show(counts.unknown)
                        );
                    }
                    let library = model.sends.library_of(*node);
                    Evidence::from(with_way_out(text, way_out_for(library, bad.error).as_deref()))
                        .because(bad.first, format!("the first of these sends from {name} failed"))
                },
            );
        }
    }
}

/// Whether the sends were out of sequence in their producer's first transaction since their topic was recreated.
///
/// The previous transaction's marker goes to the new log, whose leader then expects sequence number 0. The producer
/// recovers by aborting and bumping its epoch, so a second transaction must not fail in that way.
fn is_first_after_recreation(model: &Model, node: NodeId, bad: Bad) -> bool {
    let Some(topic) = bad.topic.filter(|_| bad.error == ErrorCode::OutOfOrderSequenceNumber) else {
        return false;
    };
    let partitions = || model.partitions_of(&model.sends.topic_at(topic).0);
    let recreated = partitions()
        .filter(|partition| partition.id.partition.0 == 0 && model.predecessors(partition).next().is_some())
        .filter_map(|partition| partition.created)
        .max();
    let Some(recreated) = recreated else {
        return false;
    };
    let mut transactions = model.transactions.begun.values().filter(|transaction| {
        transaction.node == node && !transaction.sends.is_empty() && transaction.begun.time >= recreated
    });
    let (Some(transaction), None) = (transactions.next(), transactions.next()) else {
        return false;
    };
    partitions().filter(|log| log.created >= Some(recreated)).any(|log| {
        let markers = log.ledger.markers_of(transaction.producer.0);
        markers
            .first()
            .is_some_and(|marker| log.appended_at(marker.offset) < bad.last)
    })
}
