//! Clients that fail permanently: thrown-out, dead-worker and failed-sends.

use broker_core::config::Library;
use broker_core::protocol::{ErrorCode, Request, Response};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::{AclChanged, Event};
use broker_core::types::acl::{Operation, Permission, ResourceType};
use broker_core::types::{GroupEpoch, NodeId, Offset};
use sim_events::describe::error_name;
use sim_events::history::{At, ConsumerFailure, Decision, SimTime};

use crate::Finish;
use crate::authorization::covers;
use crate::client_libraries::{Behaviour, consumer_setting, gives_up_on_unknown_topic, is_java, producer_setting};
use crate::deadline::slack;
use crate::kafka::is_retriable;
use crate::model::names::error_text;
use crate::model::send_counts::SendFailures;
use crate::model::witness::{Evidence, Notes};
use crate::model::{Context, Model, Nodes};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Classification, Clause, Count, Unit, advice_for_error, with_advice};

/// Every consumer can continue, or its application handles the error.
#[derive(Default)]
pub(crate) struct FailedConsumers {
    /// The consumers whose last ConsumerGroupHeartbeat had a member epoch, and so was not a join.
    had_epoch: SortedSet<NodeId>,
}

impl Rule for FailedConsumers {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    fn group_response_received(&mut self, ctx: &mut Context<'_>, _: &Model, request: &Request, _: &Response) {
        match request {
            Request::ConsumerGroupHeartbeat(heartbeat) if heartbeat.member_epoch == GroupEpoch::ZERO => {
                self.had_epoch.remove(&ctx.node);
            }
            Request::ConsumerGroupHeartbeat(_) => _ = self.had_epoch.insert(ctx.node),
            _ => {}
        }
    }

    fn finish(&mut self, ctx: &mut Context<'_>, model: &Model, end: &Finish<'_>) {
        let nodes = ctx.nodes;
        for (&node, failed) in &model.clients.failed {
            if end.cut_off.is_some() || failed.is_early && (nodes.is_up(node) || nodes.was_stopped(node)) {
                continue;
            }
            let library = library_of_consumer(model, nodes, node);
            let thrown_out = |category: &str, what: String| {
                let (policy, advice) = if is_java(library) {
                    (
                        "with auto.offset.reset=none",
                        Check::ThrownOut.way_out().map(str::to_owned),
                    )
                } else {
                    let setting = consumer_setting(library, "auto.offset.reset", "the reset policy");
                    let advice = format!("seek when poll returns an error, or let {setting} choose a position");
                    ("without a reset policy", Some(advice))
                };
                let text = format!("{what}; {policy} poll returned an error, and the application did not seek");
                (Check::ThrownOut, category.to_owned(), text, advice)
            };
            let name = nodes.named(node);
            let (check, category, text, advice) = match &failed.failure {
                ConsumerFailure::NoPosition(partition) => thrown_out(
                    "a consumer has no valid position",
                    format!("{name} has no valid position in {}", model.label(*partition)),
                ),
                ConsumerFailure::LogTruncated(partition, position) => thrown_out(
                    "the log was truncated below a consumer's position",
                    format!(
                        "{} was truncated below offset {position}, the position of {name}",
                        model.label(*partition)
                    ),
                ),
                ConsumerFailure::JoinRejected(group, error) => (
                    Check::DeadWorker,
                    format!("a consumer cannot rejoin its group ({})", error_name(*error)),
                    format!("{name} is out of group {group} for good: {}", error_text(*error)),
                    advice_for(library, *error),
                ),
            };
            let class = match (failed.fenced_by, &failed.failure) {
                (Some(clause), _) => clause.into(),
                (None, ConsumerFailure::JoinRejected(_, ErrorCode::GroupIdNotFound))
                    if self.had_epoch.contains(&node) =>
                {
                    Clause::GroupNotFound.into()
                }
                (None, _) => Classification::Violation,
            };
            ctx.earlier(failed.at)
                .finding(check, class, &category, &Notes::default(), || {
                    Evidence::from(with_advice(text.clone(), advice.as_deref())).because(failed.at, text)
                });
        }
    }
}

/// Looks up a consumer's library in the contract, since the consumer may have closed. User programs count as Java
/// clients.
fn library_of_consumer(model: &Model, nodes: &Nodes, node: NodeId) -> Library {
    let of_worker = model.groups.workers.of(node).map(|workers| &workers.consumer);
    let mut readers = model.contract.consumers.iter();
    let of_reader = readers
        .find(|reader| nodes.is_instance_of(node, &reader.name))
        .map(|reader| &reader.config);
    of_worker
        .or(of_reader)
        .map_or(Library::Java, |config| config.trial_client)
}

/// Advice for a client that keeps getting this error, using its library's setting names.
fn advice_for(library: Library, error: ErrorCode) -> Option<String> {
    Some(match error {
        _ if is_java(library) => advice_for_error(error)?.to_owned(),
        ErrorCode::FencedInstanceId | ErrorCode::UnreleasedInstanceId => {
            let setting = consumer_setting(library, "group.instance.id", "instance id");
            format!("give each member its own {setting}")
        }
        ErrorCode::InvalidSessionTimeout => {
            let setting = consumer_setting(library, "session.timeout.ms", "the session timeout");
            format!("keep {setting} within group.min.session.timeout.ms and group.max.session.timeout.ms")
        }
        ErrorCode::OutOfOrderSequenceNumber if Behaviour::StopsAtGap.applies_to(library) => {
            "the library does not recover from this error: create a new producer".to_owned()
        }
        ErrorCode::UnknownTopicId if Behaviour::KeepsTopicIds.applies_to(library) => {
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
        _ => advice_for_error(error)?.to_owned(),
    })
}

/// Every producer has at least one successful send, both overall and after the faults have ended.
#[derive(Default)]
pub(crate) struct FailedSends {
    /// The ACL changes by metadata offset, each with the time at which it was first applied.
    acl_changes: SortedMap<Offset, (SimTime, AclChanged)>,
    /// The resources to which each user was denied access.
    denied: SortedMap<String, SortedSet<(ResourceType, String)>>,
}

impl FailedSends {
    /// Whether, at `time`, a Write ACL had been revoked (or restored too recently to reach every broker) for a resource
    /// that this client's user was denied.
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
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    fn event(&mut self, ctx: &mut Context<'_>, _: &Model, event: &Event) {
        match event {
            Event::AclChanged(change) => {
                self.acl_changes
                    .entry(change.offset)
                    .or_insert_with(|| (ctx.at.time, AclChanged::clone(change)));
            }
            Event::AccessDecided(decision) if !decision.is_allowed => {
                let denied = self.denied.entry(decision.user.clone()).or_default();
                denied.insert((decision.resource_type, decision.name.clone()));
            }
            _ => {}
        }
    }

    fn finish(&mut self, ctx: &mut Context<'_>, model: &Model, end: &Finish<'_>) {
        /// The minimum number of sends for a finding, if their outcome is unknown or they came after the faults. Fewer
        /// could be chance.
        const MANY: u64 = 5;
        let nodes = ctx.nodes;
        // Whether both the first and the last failed send timed out during an outage, which may be several crashes in a
        // row.
        let is_outage = |ctx: &Context<'_>, node, failures: SendFailures| {
            let was_down = |sent: At, ended: At| ctx.was_outage(model, node, sent.time, ended.time);
            // A batch for a partition that the recreated topic lacks waits until it expires.
            let has_lost_partition =
                |topic| model.has_lost_partition(&model.sends.topic_at(topic).0, node, failures.last_sent.time);
            let library = model.sends.library_of(node);
            let is_out_of_retries = is_retriable(failures.error) && Behaviour::RetriesWithoutLeader.applies_to(library)
                || gives_up_on_unknown_topic(library, failures.error);
            (failures.error == ErrorCode::RequestTimedOut || is_out_of_retries)
                && (failures.topic.is_some_and(has_lost_partition)
                    || was_down(failures.first_sent, failures.first) && was_down(failures.last_sent, failures.last))
        };
        let is_revocation = |node, failures: SendFailures| {
            let client = nodes.named(node).to_string();
            failures.error.is_denial()
                && self.was_revoked(&client, failures.first.time)
                && self.was_revoked(&client, failures.last.time)
        };
        for (node, (ever, since_heal)) in model.sends.counts().iter().filter(|_| end.cut_off.is_none()) {
            // A few aborted transactions are not a finding: a single one may occupy its producer for as long as the
            // faults last, and its abort also fails every record that was not sent yet.
            let transactions = || {
                let all = model.transactions.begun.values();
                all.filter(|of| of.node == *node && !of.sends.is_empty())
            };
            let has_committed =
                || transactions().any(|of| of.ended.is_some_and(|(_, decision)| decision == Decision::Commit));
            let is_few_aborts = |failures: SendFailures| {
                use ErrorCode::{IllegalGeneration, InvalidProducerEpoch, TransactionAbortable, UnknownMemberId};
                let since = transactions().filter(|of| of.ended.is_none_or(|(ended, _)| ended >= failures.first));
                matches!(
                    failures.error,
                    TransactionAbortable | InvalidProducerEpoch | UnknownMemberId | IllegalGeneration
                ) && (since.count() as u64) < MANY
            };
            let (counts, when) = if ever.ok == 0
                && (ever.failed > 0 || ever.unknown >= MANY)
                && !ever
                    .failures
                    .is_some_and(|failures| is_outage(ctx, *node, failures) || is_revocation(*node, failures))
                && !has_committed()
            {
                (ever, "")
            } else if since_heal.ok == 0 && since_heal.failed + since_heal.unknown >= MANY {
                (since_heal, " after the faults ended")
            } else {
                continue;
            };
            // Transactional producers that were fenced, or that reuse sequence numbers, are judged by another rule.
            let is_judged_elsewhere =
                model.transactions.fenced.contains(node) || model.refused_transactions().any(|of| of.node == *node);
            let is_transient = |failures| is_few_aborts(failures) || is_first_after_recreation(model, *node, failures);
            let Some(failures) = counts
                .failures
                .filter(|failures| !is_judged_elsewhere && !is_transient(*failures))
            else {
                continue;
            };
            let (name, count) = (nodes.named(*node), counts.failed + counts.unknown);
            let category = format!("no send of a producer succeeds ({})", error_name(failures.error));
            let is_stranded = |topic| model.is_topic_stranded(&model.sends.topic_at(topic).0);
            let class = if failures.error == ErrorCode::RequestTimedOut && failures.topic.is_some_and(is_stranded) {
                model.excuse_stranded()
            } else {
                Classification::Violation
            };
            let ctx = &mut ctx.earlier(failures.first);
            ctx.counted_finding(
                Check::FailedSends,
                class,
                &category,
                &Notes::default(),
                Count::Plus(count),
                || {
                    let to = failures
                        .topic
                        .map_or_else(String::new, |topic| format!(" to {}", model.sends.topic_at(topic)));
                    let (sends, error) = (Unit::Sends.show(count), error_text(failures.error));
                    let mut text =
                        format!("no send from {name}{to} succeeded{when}: {sends} failed, the last with {error}");
                    if counts.unknown > 0 {
                        text += &format!(
                            "; {} may have been stored nonetheless",
                            Unit::Records.show(counts.unknown)
                        );
                    }
                    let library = model.sends.library_of(*node);
                    Evidence::from(with_advice(text, advice_for(library, failures.error).as_deref()))
                        .because(failures.first, format!("the first of these sends from {name} failed"))
                },
            );
        }
    }
}

/// Whether the sends got OUT_OF_ORDER_SEQUENCE_NUMBER in the producer's first transaction since the topic was
/// recreated.
///
/// The previous transaction's marker goes to the new log, whose leader then expects sequence number 0. The producer
/// recovers by aborting and bumping its epoch, so a second transaction must not fail in the same way.
fn is_first_after_recreation(model: &Model, node: NodeId, failures: SendFailures) -> bool {
    let Some(topic) = failures
        .topic
        .filter(|_| failures.error == ErrorCode::OutOfOrderSequenceNumber)
    else {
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
        let markers = log.committed_log.markers_of(transaction.producer.0);
        markers
            .first()
            .is_some_and(|marker| log.appended_at(marker.offset) < failures.last)
    })
}
