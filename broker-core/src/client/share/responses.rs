//! Handles the responses to a share consumer's requests.

use super::output::ShareNotice;
use super::session::SendMode;
use super::{PendingRequest, ShareConsumer};
use crate::client::network::{Lost, Reply};
use crate::machine::{Channel, Instant};
use crate::protocol::{ErrorCode, FindCoordinatorResponse, Response, ShareAcknowledgeResponse, ShareFetchResponse};
use crate::types::{LeaderIdAndEpoch, Listener, NodeId, TopicPartition};

impl ShareConsumer {
    pub(super) fn connection_lost(&mut self, now: Instant, lost: Lost<PendingRequest>) {
        self.metadata.request_update();
        for purpose in lost.requests {
            self.on_reply(now, purpose, Reply::Lost(lost.error));
        }
        let (node, channel) = lost.peer;
        if channel == Channel::Coordinator {
            self.membership.coordinator.take_if(|coordinator| *coordinator == node);
        } else if let Some(session) = self.sessions.get_mut(&node) {
            session.reset();
        }
    }

    pub(super) fn on_reply(&mut self, now: Instant, purpose: PendingRequest, reply: Reply) {
        match (purpose, reply) {
            (PendingRequest::Metadata, Reply::Response(Response::Metadata(response))) => {
                let mut errors = response.topics.iter().map(|topic| topic.error);
                self.poll_error = self.poll_error.or(errors.find(|error| fails_poll(*error)));
                self.metadata.update(&mut context!(self, now), response);
            }
            (PendingRequest::Metadata, _) => self.metadata.failed(&mut context!(self, now)),
            (PendingRequest::Membership, reply) => self.membership_replied(now, reply),
            (PendingRequest::Session(node), reply) => {
                self.fetching_from.take_if(|chosen| *chosen == node);
                match reply {
                    Reply::Response(Response::ShareFetch(response)) => self.fetched(now, node, response),
                    Reply::Response(Response::ShareAcknowledge(response)) => self.acknowledged(now, node, &response),
                    Reply::Response(_) => self.session_failed(node, ErrorCode::UnknownServerError),
                    Reply::Lost(error) => self.session_failed(node, error),
                }
            }
        }
    }

    fn membership_replied(&mut self, now: Instant, reply: Reply) {
        let error = match reply {
            Reply::Response(Response::ShareGroupHeartbeat(response)) if response.error.is_ok() => {
                return self.membership.succeeded(now, response);
            }
            Reply::Response(Response::FindCoordinator(FindCoordinatorResponse {
                error: ErrorCode::None,
                coordinator: Some((node, endpoint)),
            })) => {
                self.out.learn(node, Listener::Broker, endpoint);
                return self.membership.found(node);
            }
            Reply::Response(response) => response
                .errors()
                .first()
                .copied()
                .unwrap_or(ErrorCode::UnknownServerError),
            Reply::Lost(error) => error,
        };
        let retry_at = now + self.retry_backoff.after(self.membership.failures, &mut self.rng);
        self.membership.failed(error, retry_at);
        if self.membership.failure().is_some() {
            self.notices.push_back(ShareNotice::GroupFailed(error));
        } else if error == ErrorCode::TopicAuthorizationFailed {
            self.poll_error = Some(error);
        }
    }

    fn session_failed(&mut self, node: NodeId, error: ErrorCode) {
        for pending in self.sessions.entry(node).or_default().end_request(error) {
            self.complete(&pending, error);
        }
    }

    fn fetched(&mut self, now: Instant, node: NodeId, response: ShareFetchResponse) {
        for pending in self.sessions.entry(node).or_default().end_request(response.error) {
            let result = response
                .partitions
                .iter()
                .find(|result| result.partition == pending.partition);
            self.complete(
                &pending,
                outcome(response.error, result.map(|result| result.acknowledge_error)),
            );
        }
        let mut has_failed = !response.error.is_ok();
        for result in response.partitions {
            if !result.error.is_ok() {
                has_failed = true;
                self.follow_leader(result.partition, result.current_leader);
                if fails_poll(result.error) {
                    self.poll_error = Some(result.error);
                }
            } else if !result.acquired.is_empty() && self.names.contains_key(&result.partition.topic) {
                self.wants_records = false;
                if !self.held.add(node, result, self.codecs) {
                    self.poll_error = Some(ErrorCode::CorruptMessage);
                }
            }
        }
        // Back off after a failure. Java fetches again at once, but copying that would only fill a trial with errors.
        if has_failed && self.wants_records {
            self.sessions.entry(node).or_default().retry_at = now + self.retry_backoff.initial;
        }
    }

    fn acknowledged(&mut self, now: Instant, node: NodeId, response: &ShareAcknowledgeResponse) {
        for mut pending in self.sessions.entry(node).or_default().end_request(response.error) {
            let result = response
                .partitions
                .iter()
                .find(|result| result.partition == pending.partition);
            let error = outcome(response.error, result.map(|result| result.error));
            if has_moved(error) {
                self.follow_leader(pending.partition, result.and_then(|result| result.current_leader));
                self.complete(&pending, error);
            } else if !error.is_retriable() || pending.mode == SendMode::Piggyback {
                self.complete(&pending, error);
            } else if now >= pending.deadline {
                self.complete(&pending, ErrorCode::RequestTimedOut);
            } else {
                let session = self.sessions.entry(node).or_default();
                session.retry_at = now + self.retry_backoff.after(pending.failures, &mut self.rng);
                pending.failures = pending.failures.saturating_add(1);
                session.waiting.insert(0, pending);
            }
        }
    }

    fn follow_leader(&mut self, partition: TopicPartition, leader: Option<LeaderIdAndEpoch>) {
        if let Some(leader) = leader {
            self.metadata.learn_leader(partition, leader);
        }
        self.metadata.request_update();
    }
}

/// The result of a partition's acknowledgements, given the response's top-level error and the partition's error.
fn outcome(response: ErrorCode, partition: Option<ErrorCode>) -> ErrorCode {
    if response.is_ok() {
        partition.unwrap_or(ErrorCode::InvalidRecordState)
    } else {
        response
    }
}

/// Whether the broker no longer has the partition's locks, so that a retry cannot help.
fn has_moved(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::NotLeaderOrFollower
            | ErrorCode::FencedLeaderEpoch
            | ErrorCode::UnknownTopicOrPartition
            | ErrorCode::UnknownTopicId
    )
}

/// Whether Java's `poll` throws for this error of a topic or a partition.
fn fails_poll(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::TopicAuthorizationFailed | ErrorCode::InvalidTopic | ErrorCode::CorruptMessage
    )
}

#[cfg(test)]
mod tests {
    use super::super::acknowledgements::Acknowledgements;
    use super::super::session::PendingAcks;
    use super::*;
    use crate::config::ConsumerConfig;
    use crate::random::Random;
    use crate::types::TopicId;

    #[test]
    fn a_commit_is_retried_until_its_deadline() {
        let broker = NodeId(1);
        let rng = Random::new(1, "consumer");
        let mut consumer = ShareConsumer::new("crew".into(), ConsumerConfig::default(), [].into(), rng);
        consumer.sessions.entry(broker).or_default().enqueue(PendingAcks {
            partition: TopicPartition::new(TopicId(100), 0),
            acknowledgements: Acknowledgements::default(),
            mode: SendMode::Sync,
            deadline: Instant(10),
            failures: 0,
        });
        let response = ShareAcknowledgeResponse {
            error: ErrorCode::CoordinatorNotAvailable,
            acquisition_lock_timeout_ms: 0,
            partitions: [].into(),
        };
        for (now, result) in [(9, None), (10, Some(ErrorCode::RequestTimedOut))] {
            consumer
                .sessions
                .entry(broker)
                .or_default()
                .begin_request(SendMode::Sync);
            consumer.acknowledged(Instant(now), broker, &response);
            assert_eq!(consumer.commit_result(), result);
        }
    }
}
