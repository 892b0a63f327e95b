//! The controller: manages brokers, topics and partition leaders by writing records to the metadata log.
//!
//! Each decision reads the state at the end of the log and returns records and a response. The records are appended as
//! one batch and replayed at once, and the response is sent when they are committed. A controller that loses quorum
//! leadership drops its in-memory state, since the next active controller has the log.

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
use crate::quorum::{NotLeader, Quorum, QuorumEvent};
use crate::replicated::Replies;
use crate::types::Offset;

/// After a stale broker was found, the delay before looking for the next one (Kafka's `PeriodicTask`).
const FOLLOW_UP: Duration = Duration::from_millis(10);

/// The active controller's logic; idle on a node that does not lead the quorum.
pub struct Controller {
    session_timeout: Duration,
    /// The periodic tasks that are switched on, with their periods.
    periods: Vec<(Task, Duration)>,
    version: KafkaVersion,
    has_elr: bool,
    topic_defaults: TopicConfig,
    /// The node's static config, which sets the bounds for group configs.
    file: Box<BrokerConfig>,
    quirks: Quirks,
    state: State,
}

enum State {
    /// Another node leads the quorum, or there is no leader.
    Inactive,
    /// This node leads the quorum, but the entries of earlier epochs are not committed yet. Requests are queued rather
    /// than refused: brokers find the new leader at once, and after a refusal would wait a whole heartbeat interval.
    Waiting(Vec<(ReplyTo, Request)>),
    Active(Box<Active>),
}

/// The in-memory state of the active controller.
struct Active {
    /// The cluster state at the end of the log, including uncommitted records.
    image: ClusterImage,
    sessions: Sessions,
    replies: Replies<PendingReply>,
    /// When each periodic task is next due, indexed like `Controller::periods`.
    due: Vec<Instant>,
}

/// The periodic tasks of the active controller.
#[derive(Clone, Copy)]
enum Task {
    FenceStaleBroker,
    ElectPreferred,
    ElectUnclean,
    /// Appends a no-op record, so that followers see that the leader is alive.
    WriteNoOp,
}

struct PendingReply {
    reply_to: ReplyTo,
    response: Response,
    /// The response to send instead if leadership is lost before the commit.
    refusal: Response,
}

impl Controller {
    /// Creates an inactive controller.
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

    /// Handles a quorum event. `committed` is the image of everything committed up to and including this event.
    /// - `BecameLeader`: waits until the first entry of the new epoch is committed. `committed` then covers the whole
    ///   log, and the controller becomes active with a copy of it.
    /// - `LostLeadership`: fails all pending requests with NOT_CONTROLLER and drops the state.
    /// - `Committed`: sends the responses whose records are now committed.
    pub fn on_quorum(
        &mut self,
        ctx: &mut Context<'_>,
        quorum: &mut Quorum,
        committed: &ClusterImage,
        event: &QuorumEvent,
    ) {
        match event {
            QuorumEvent::BecameLeader { .. } => self.state = State::Waiting(Vec::new()),
            QuorumEvent::Unreadable { .. } | QuorumEvent::LostLeadership => self.refuse_all(ctx),
            QuorumEvent::Committed { end, .. } => match &mut self.state {
                State::Inactive => {}
                State::Waiting(requests) => {
                    if quorum.epoch_start_offset().is_some_and(|start| *end > start) {
                        let requests = core::mem::take(requests);
                        // The cluster's first controller counts as having run since before the trial, so only its
                        // timers start partway through their periods.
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

    /// Handles a broker's request or an admin request. Responds NOT_CONTROLLER unless this node leads the quorum, and
    /// otherwise responds once the decision is committed.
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
            // DescribeQuorum reads no metadata, so it does not wait for a commit.
            Request::DescribeQuorum(_) => return ctx.out.respond(reply_to, quorum.describe(ctx.wall).into()),
            Request::AllocateProducerIds(body) => brokers::allocate_producer_ids(&view, body),
            other => return ctx.out.refuse(reply_to, other, ErrorCode::InvalidRequest),
        };
        match active.commit(ctx, quorum, &decision.records) {
            // Leadership is lost, but the `LostLeadership` event has not arrived yet.
            Err(NotLeader) => ctx.out.respond(reply_to, refusal),
            Ok(()) => {
                let reply = PendingReply {
                    reply_to,
                    response: decision.response,
                    refusal,
                };
                // Compute the end from the offset before the append: a leader that resigns during the append drops the
                // records, so the quorum's next offset would not include them.
                let end = next_offset.plus(decision.records.len() as i64);
                if let Some(reply) = active.replies.hold(end, None, reply) {
                    ctx.out.respond(reply.reply_to, reply.response);
                }
            }
        }
    }

    /// Becomes inactive, and fails all queued and pending requests with NOT_CONTROLLER.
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
            // An error means that leadership is lost, which the coming `LostLeadership` event handles.
            let _ = active.commit(ctx, quorum, &records);
        }
    }

    /// Whether this is the active controller. If so, its node has applied everything that earlier controllers
    /// committed.
    pub(crate) fn is_active(&self) -> bool {
        matches!(self.state, State::Active(_))
    }

    /// When the next periodic task is due.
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
