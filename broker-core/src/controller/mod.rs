//! The controller: decides about brokers, topics and partition leaders, by records in the metadata log.
//!
//! Decisions look at the state at the end of the log and return records with a reply; the records are appended as
//! one batch and replayed at once, and the reply leaves when they are committed. Whoever loses the quorum's
//! leadership drops all of it: the next active controller has the log.

mod acls;
mod alter_partition;
mod broker_configs;
mod brokers;
mod configs;
mod elections;
pub mod image;
mod partition_change;
mod placement;
mod quotas;
mod reassignments;
pub mod records;
mod sessions;
#[cfg(test)]
mod tests;
mod topics;
mod view;

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use self::image::ClusterImage;
use self::records::MetadataRecord;
use self::sessions::Sessions;
use self::view::View;
use crate::config::{BrokerConfig, Difference, KafkaVersion, Quirks, TopicConfig, millis};
use crate::machine::{Context, Instant, ReplyTo};
use crate::protocol::{ErrorCode, Request, Response};
use crate::quorum::{NotLeader, Quorum, QuorumFact};
use crate::replicated::Replies;
use crate::types::Offset;

/// The pause before the next stale broker is looked for, once one was found (`PeriodicTask`).
const FOLLOW_UP: Duration = Duration::from_millis(10);

/// The active controller's logic; idle on a node that does not lead the quorum.
pub struct Controller {
    session_timeout: Duration,
    /// The periodic tasks that are switched on, with their periods.
    periods: Vec<(Task, Duration)>,
    version: KafkaVersion,
    has_elr: bool,
    topic_defaults: TopicConfig,
    /// The node's file, which bounds the configs of groups.
    file: Box<BrokerConfig>,
    quirks: Quirks,
    state: State,
}

enum State {
    /// Another node leads the quorum, or none.
    Inactive,
    /// This node leads the quorum, but what its log has below its own first entry is not committed yet. Requests
    /// wait for that: brokers know the new leader at once, and would try again only after a heartbeat interval.
    Waiting(Vec<(ReplyTo, Request)>),
    Active(Box<Active>),
}

/// What an active controller has in memory.
struct Active {
    /// The cluster at the end of the log.
    image: ClusterImage,
    sessions: Sessions,
    replies: Replies<PendingReply>,
    /// When each of the controller's periodic tasks is due.
    due: Vec<Instant>,
}

/// What the active controller does periodically.
#[derive(Clone, Copy)]
enum Task {
    FenceStaleBroker,
    ElectPreferred,
    ElectUnclean,
    /// Shows followers that there is a leader.
    WriteNoOp,
}

struct PendingReply {
    reply_to: ReplyTo,
    response: Response,
    /// What is said instead if leadership is lost before.
    refusal: Response,
}

impl Controller {
    /// An idle controller.
    pub fn new(config: &BrokerConfig, quirks: Quirks) -> Controller {
        let session_timeout = millis(config.broker_session_timeout_ms);
        let balance = Duration::from_secs(config.leader_imbalance_check_interval_seconds.max(1));
        let mut periods = Vec::from([
            (Task::FenceStaleBroker, (session_timeout / 8).max(millis(1))),
            (
                Task::ElectUnclean,
                millis(config.unclean_leader_election_interval_ms.max(1)),
            ),
        ]);
        if config.auto_leader_rebalance_enable {
            periods.push((Task::ElectPreferred, balance));
        }
        if config.metadata_max_idle_interval_ms > 0 {
            periods.push((Task::WriteNoOp, millis(config.metadata_max_idle_interval_ms)));
        }
        Controller {
            session_timeout,
            periods,
            version: config.version,
            has_elr: config.eligible_leader_replicas_version > 0,
            topic_defaults: config.topic_defaults(),
            file: Box::new(config.clone()),
            quirks,
            state: State::Inactive,
        }
    }

    /// Takes a fact of the quorum. After `BecameLeader` it waits until its epoch's first entry is committed: then
    /// `committed` (the image with everything that facts up to this one reported) is all that the log has, and it acts on
    /// a copy of it. On `LostLeadership` it answers everybody NOT_CONTROLLER and drops its state. On `Committed` it
    /// releases replies.
    pub fn on_quorum(
        &mut self,
        ctx: &mut Context<'_>,
        quorum: &mut Quorum,
        committed: &ClusterImage,
        fact: &QuorumFact,
    ) {
        match fact {
            QuorumFact::BecameLeader { .. } => self.state = State::Waiting(Vec::new()),
            QuorumFact::Unreadable { .. } | QuorumFact::LostLeadership => self.refuse_all(ctx),
            QuorumFact::Committed { end, .. } => match &mut self.state {
                State::Inactive => {}
                State::Waiting(requests) => {
                    if quorum.epoch_start_offset().is_some_and(|start| *end > start) {
                        let requests = core::mem::take(requests);
                        // Only the cluster's first controller was active before the trial began.
                        let is_first = committed.brokers.is_empty();
                        let rest = |period| if is_first { self.file.rest_of(period) } else { period };
                        self.state = State::Active(Box::new(Active {
                            image: committed.clone(),
                            sessions: Sessions::new(ctx.now, self.session_timeout, committed),
                            replies: Replies::new(*end),
                            due: self.periods.iter().map(|(_, period)| ctx.now + rest(*period)).collect(),
                        }));
                        for (reply_to, request) in requests {
                            self.on_request(ctx, quorum, reply_to, request);
                        }
                    }
                }
                State::Active(active) => active.release_replies(ctx, *end),
            },
        }
    }

    /// Takes a request of a broker, or one of an administrator about topics. Answers NOT_CONTROLLER unless this node leads
    /// the quorum; otherwise answers when the decision is committed.
    pub fn on_request(&mut self, ctx: &mut Context<'_>, quorum: &mut Quorum, reply_to: ReplyTo, request: Request) {
        let refusal = request.error_response(ErrorCode::NotController);
        let active = match &mut self.state {
            State::Inactive => return ctx.out.respond(reply_to, refusal),
            State::Waiting(requests) => return requests.push((reply_to, request)),
            State::Active(active) => active,
        };
        let next_offset = quorum.next_offset();
        let view = View {
            image: &active.image,
            version: self.version,
            has_elr: self.has_elr,
            topic_defaults: &self.topic_defaults,
            quirks: self.quirks,
        };
        let decision = match &request {
            Request::BrokerRegistration(body) => {
                let is_fenced = view.image.brokers.get(&body.broker).is_none_or(|broker| broker.fenced);
                let is_in_session = active.sessions.is_valid(body.broker, ctx.now)
                    && (!is_fenced || self.version.has(Difference::SessionsOfFencedBrokers));
                brokers::register(&view, self.quirks, body, is_in_session, next_offset)
            }
            Request::BrokerHeartbeat(body) => active.sessions.heartbeat(ctx.now, &view, body, next_offset),
            Request::AlterPartition(body) => alter_partition::alter_partitions(&view, self.quirks, body),
            Request::CreateTopics(body) => topics::create_topics(&view, ctx.rng, body),
            Request::DeleteTopics(body) => topics::delete_topics(&view, body),
            Request::CreatePartitions(body) => topics::create_partitions(&view, ctx.rng, body),
            Request::IncrementalAlterConfigs(body) => configs::alter(&view, &self.file, body),
            Request::AlterClientQuotas(body) => quotas::alter(&view, body),
            Request::CreateAcls(body) => acls::create(&view, body),
            Request::DeleteAcls(body) => acls::delete(&view, body),
            Request::ElectLeaders(body) => elections::on_request(&view, body),
            Request::AlterPartitionReassignments(body) => reassignments::alter(&view, body),
            Request::ListPartitionReassignments(body) => reassignments::list(&view, body),
            Request::UnregisterBroker(body) => brokers::unregister(&view, body.broker),
            // It reads no metadata, so it does not wait for a commit.
            Request::DescribeQuorum(_) => return ctx.out.respond(reply_to, quorum.describe(ctx.wall).into()),
            Request::AllocateProducerIds(body) => brokers::allocate_producer_ids(&view, body),
            other => return ctx.out.refuse(reply_to, other, ErrorCode::InvalidRequest),
        };
        match active.commit(ctx, quorum, &decision.records) {
            // Leadership is gone, and the fact that says so is on its way.
            Err(NotLeader) => ctx.out.respond(reply_to, refusal),
            Ok(()) => {
                let reply = PendingReply {
                    reply_to,
                    response: decision.response,
                    refusal,
                };
                // Not the quorum's next offset: a leader that resigns during the append drops the records again.
                let end = next_offset.plus(decision.records.len() as i64);
                if let Some(reply) = active.replies.hold(end, None, reply) {
                    ctx.out.respond(reply.reply_to, reply.response);
                }
            }
        }
    }

    /// Another node is the controller, or will be: nothing that waits here has an answer from this one.
    fn refuse_all(&mut self, ctx: &mut Context<'_>) {
        match core::mem::replace(&mut self.state, State::Inactive) {
            State::Inactive => {}
            State::Waiting(requests) => {
                for (reply_to, request) in requests {
                    ctx.out.refuse(reply_to, &request, ErrorCode::NotController);
                }
            }
            State::Active(mut active) => {
                for reply in active.replies.drain() {
                    ctx.out.respond(reply.reply_to, reply.refusal);
                }
            }
        }
    }

    /// Runs the periodic tasks that are due.
    pub fn on_wake(&mut self, ctx: &mut Context<'_>, quorum: &mut Quorum) {
        let State::Active(active) = &mut self.state else {
            return;
        };
        for (index, (task, period)) in self.periods.iter().enumerate() {
            if ctx.now < active.due[index] {
                continue;
            }
            active.due[index] = ctx.now + *period;
            let view = View {
                image: &active.image,
                version: self.version,
                has_elr: self.has_elr,
                topic_defaults: &self.topic_defaults,
                quirks: self.quirks,
            };
            let records = match task {
                Task::FenceStaleBroker => {
                    let Some(broker) = active.sessions.remove_expired(ctx.now) else {
                        if !self.version.has(Difference::PeriodicFencing) {
                            active.due[index] = active.due[index].min(active.sessions.next_expiry());
                        }
                        continue;
                    };
                    active.due[index] = ctx.now + FOLLOW_UP;
                    match view.image.brokers[&broker].fenced {
                        true => continue,
                        false => brokers::fence(&view, broker),
                    }
                }
                Task::ElectPreferred => elections::to_preferred(&view),
                Task::ElectUnclean => elections::for_leaderless(&view, None),
                Task::WriteNoOp => Vec::from([MetadataRecord::NoOp]),
            };
            // Without leadership there is nothing to decide, and the fact that says so is on its way.
            let _ = active.commit(ctx, quorum, &records);
        }
    }

    /// Whether it decides now. Its node has then applied all that earlier controllers have committed.
    pub(crate) fn is_active(&self) -> bool {
        matches!(self.state, State::Active(_))
    }

    /// When something is due next.
    #[inline]
    pub fn deadline(&self) -> Option<Instant> {
        match &self.state {
            State::Active(active) => active.due.iter().copied().min(),
            State::Inactive | State::Waiting(_) => None,
        }
    }
}

impl Active {
    /// Appends the records as one batch and applies them at once.
    fn commit(
        &mut self,
        ctx: &mut Context<'_>,
        quorum: &mut Quorum,
        records: &[MetadataRecord],
    ) -> Result<(), NotLeader> {
        if records.is_empty() {
            return Ok(());
        }
        let values: Vec<Bytes> = records.iter().map(MetadataRecord::encode).collect();
        let offsets = quorum.append(ctx, &values)?;
        for (offset, record) in offsets.into_iter().zip(records) {
            self.image
                .replay(offset, record)
                .expect("a decision fits the image that it was made on");
            self.sessions.replay(record);
        }
        Ok(())
    }

    fn release_replies(&mut self, ctx: &mut Context<'_>, committed_end: Offset) {
        self.replies.commit(committed_end);
        while let Some(reply) = self.replies.next_committed() {
            ctx.out.respond(reply.reply_to, reply.response);
        }
    }
}
