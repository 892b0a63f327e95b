//! What a broker says about partitions matches its logs and the metadata, and each error has a reason.

use core::time::Duration;

use broker_core::protocol::{ErrorCode, OffsetSpec, Request, Response};
use broker_core::types::{EpochEndOffset, LeaderEpoch, Timestamp, TopicPartition};

use crate::deadline::{Excuses, Who, slack};
use crate::history::Link;
use crate::model::wire::{Asked, Exchange, is_routine};
use crate::model::{Leading, Model, Partition, Replica, Scene};
use crate::rule::{Rule, Tier};
use crate::verdict::Check;
use crate::words::error_name;

/// A response that is being sent.
struct Answer<'a, 'b> {
    scene: &'a mut Scene<'b>,
    model: &'a Model,
    link: Link,
    exchange: &'a Exchange,
}

/// Some errors are only caused by a defect in a client or a broker.
#[derive(Default)]
pub(crate) struct UnexpectedErrors;

impl Rule for UnexpectedErrors {
    const EVIDENCE: Tier = Tier::Requests;

    fn response_sent(
        &mut self,
        scene: &mut Scene<'_>,
        model: &Model,
        link: Link,
        exchange: &Exchange,
        response: &Response,
    ) {
        /// A fetch that a fault delayed may start a session in place of a newer one.
        const DELAYED: Duration = slack::PROGRESS.saturating_add(slack::TICK);
        if is_routine(response) {
            return;
        }
        let is_unexpected = |error: &ErrorCode| match error {
            // A voter with a new disk is no voter any more, and the others do not know that.
            ErrorCode::InvalidRequest | ErrorCode::UnknownServerError => {
                !scene.nodes.has_new_disk_since(link.server, 0)
            }
            ErrorCode::InvalidFetchSessionEpoch => {
                scene.undisturbed_for(Who::ServersAnd(link.client), Excuses::AnyFault) >= Some(DELAYED)
            }
            _ => false,
        };
        if let Some(error) = response.errors().into_iter().find(is_unexpected) {
            let mut answer = Answer {
                scene,
                model,
                link,
                exchange,
            };
            answer.is_wrong(
                Check::WrongAnswer,
                "a request was rejected as malformed",
                &error_name(error),
            );
        }
    }
}

/// A leader's errors and offsets are those that its role and its log call for.
#[derive(Default)]
pub(crate) struct LeaderResponses;

impl Rule for LeaderResponses {
    const EVIDENCE: Tier = Tier::Brokers;

    fn response_sent(
        &mut self,
        scene: &mut Scene<'_>,
        model: &Model,
        link: Link,
        exchange: &Exchange,
        response: &Response,
    ) {
        let mut answer = Answer {
            scene,
            model,
            link,
            exchange,
        };
        match (exchange.request(), response) {
            _ if is_routine(response) => {}
            (_, Response::Produce(body)) => body
                .partitions
                .iter()
                .for_each(|of| answer.check_error(of.partition, None, of.error)),
            (_, Response::Fetch(body)) => body
                .partitions
                .iter()
                .for_each(|of| answer.check_error(of.partition, None, of.error)),
            (Some(Request::ListOffsets(request)), Response::ListOffsets(body)) => {
                for ((partition, epoch, spec), of) in request.partitions.iter().zip(&body.partitions) {
                    if let (OffsetSpec::AtTimestamp(time), ErrorCode::None, None) = (spec, of.error, of.offset) {
                        answer.check_none_since(*partition, *time);
                    }
                    answer.check_error(*partition, *epoch, of.error);
                }
            }
            (Some(Request::OffsetForLeaderEpoch(request)), Response::OffsetForLeaderEpoch(body)) => {
                for ((partition, epoch, wanted), (_, error, end)) in request.partitions.iter().zip(&body.partitions) {
                    answer.check_error(*partition, *epoch, *error);
                    if error.is_ok() {
                        answer.check_epoch_end(*partition, *wanted, *end);
                    }
                }
            }
            _ => {}
        }
    }
}

/// A broker that has applied the whole metadata log serves what the controller has committed.
#[derive(Default)]
pub(crate) struct MetadataResponses;

impl Rule for MetadataResponses {
    const EVIDENCE: Tier = Tier::Brokers;

    fn response_sent(
        &mut self,
        scene: &mut Scene<'_>,
        model: &Model,
        link: Link,
        exchange: &Exchange,
        response: &Response,
    ) {
        let Response::Metadata(body) = response else { return };
        if !model.wire.applied.is_current(scene, link.server) {
            return;
        }
        let mut answer = Answer {
            scene,
            model,
            link,
            exchange,
        };
        let shape = "metadata differs from what the controller has committed";
        for (broker, registration) in &model.brokers {
            if body.brokers.iter().any(|(listed, _)| listed == broker) == registration.fenced {
                let how = if registration.fenced {
                    "lists fenced"
                } else {
                    "omits unfenced"
                };
                answer.is_wrong(Check::WrongAnswer, shape, &format!("it {how} broker {broker}"));
            }
        }
        let state_of = |topic, index| {
            let partition = model.find(TopicPartition::new(topic, index))?;
            Some((partition, partition.state.as_ref()?))
        };
        for (topic, listed) in body
            .topics
            .iter()
            .flat_map(|topic| topic.partitions.iter().map(|of| (topic.id, of)))
        {
            let Some((partition, state)) = topic.and_then(|topic| state_of(topic, listed.index.0)) else {
                continue;
            };
            let (label, replicas) = (&partition.label, state.replicas.len());
            if state_of(partition.id.topic, 0).is_some_and(|(_, first)| replicas < first.replicas.len()) {
                let shape = "a partition was added with too few replicas";
                answer.is_wrong(Check::R8, shape, &format!("{label} has {replicas} replicas"));
            }
            let committed = (
                state.leader.map(|slot| partition.replicas[slot].node),
                state.leader_epoch,
                state.isr.len() as usize,
            );
            if (listed.leader, listed.leader_epoch, listed.isr.len()) != committed || partition.deleted.is_some() {
                let leader = listed.leader.map_or("none".to_owned(), |leader| leader.to_string());
                let (epoch, in_sync) = (listed.leader_epoch, listed.isr.len());
                answer.is_wrong(
                    Check::WrongAnswer,
                    shape,
                    &format!("{label} has leader {leader} in epoch {epoch} and an ISR of {in_sync}"),
                );
            }
        }
    }
}

impl<'a> Answer<'a, '_> {
    fn is_wrong(&mut self, check: Check, shape: &str, what: &str) {
        let (client, server, api) = (
            self.scene.name(),
            self.scene.nodes.named(self.link.server),
            self.exchange.api(),
        );
        self.scene.finds(check, shape, || {
            format!("{api:?} response of {server} to {client}: {what}")
        });
    }

    /// The partition, if the server has led it in one epoch since before the request was sent.
    fn led(&self, id: TopicPartition) -> Option<(&'a Partition, &'a Replica, &'a Leading)> {
        let partition = self.model.find(id).filter(|partition| partition.deleted.is_none())?;
        let (replica, leading) = partition.led_by(self.link.server, self.exchange.sent, self.scene.nodes)?;
        Some((partition, replica, leading))
    }

    /// Checks the error for a partition. The request may have named a leader epoch (KIP-320).
    fn check_error(&mut self, id: TopicPartition, epoch: Option<LeaderEpoch>, error: ErrorCode) {
        use ErrorCode as E;
        let Some((partition, replica, leading)) = self.led(id) else {
            return;
        };
        let has_enough = leading.isr.len() >= partition.effective_min_isr() && leading.isr_since < self.exchange.sent;
        let (promise, asked) = (&partition.promise, &self.exchange.asked);
        let fits = matches!(asked, Asked::Produce { largest_batch, .. } if *largest_batch <= u64::from(promise.max_message_bytes));
        let shape = match error {
            E::None if epoch.is_some_and(|epoch| epoch != replica.epoch) => {
                "a leader served a request with another leader epoch"
            }
            E::FencedLeaderEpoch if epoch >= Some(replica.epoch) => "a leader epoch was wrongly rejected as too old",
            E::UnknownLeaderEpoch if epoch.is_some_and(|epoch| epoch <= replica.epoch) => {
                "a leader epoch was wrongly rejected as too new"
            }
            E::NotLeaderOrFollower | E::UnknownTopicOrPartition | E::UnknownTopicId => "a leader denied that it leads",
            E::NotEnoughReplicas | E::NotEnoughReplicasAfterAppend if has_enough => {
                "records were rejected although the ISR is large enough"
            }
            E::MessageTooLarge if fits && promise.compression_type.codec().is_none() => {
                "a batch within max.message.bytes was rejected as too large"
            }
            _ => return,
        };
        let what = format!(
            "{} for {}, which it leads in epoch {}",
            error_name(error),
            partition.label,
            replica.epoch
        );
        self.is_wrong(
            if error.is_ok() { Check::R12 } else { Check::WrongAnswer },
            shape,
            &what,
        );
    }

    /// The response says that no record has this timestamp or a later one.
    fn check_none_since(&mut self, id: TopicPartition, time: Timestamp) {
        let Some((partition, replica, _)) = self.led(id).filter(|(partition, ..)| !partition.is_cleaned) else {
            return;
        };
        let (log, committed) = (&replica.mirror, replica.high_watermark_at(self.exchange.sent));
        let mut batches = log.kept().iter();
        if let Some(batch) =
            batches.find(|batch| batch.timestamp >= time && log.start <= batch.base && batch.next <= committed)
        {
            let (label, time, base) = (&partition.label, time.0, batch.base);
            let what =
                format!("{label} has no record from timestamp {time} on, but the batch at offset {base} has one");
            self.is_wrong(
                Check::OffsetsForTimes,
                "a lookup by timestamp missed a record that the leader has",
                &what,
            );
        }
    }

    /// An epoch ends where the first later one starts (KIP-279).
    fn check_epoch_end(&mut self, id: TopicPartition, wanted: LeaderEpoch, reported: Option<EpochEndOffset>) {
        let Some((partition, replica, _)) = self.led(id) else {
            return;
        };
        let log = replica.mirror.batches();
        let later = log.get(log.partition_point(|batch| batch.epoch <= wanted));
        let (end, reported) = (
            later.map_or(replica.mirror.end(), |batch| batch.base),
            reported.map(|of| of.end_offset),
        );
        if wanted <= replica.epoch && end > replica.mirror.start && reported != Some(end) {
            let (label, reported) = (&partition.label, reported.map_or(-1, |offset| offset.0));
            let what = format!("epoch {wanted} of {label} ends at offset {reported}, but in its log it ends at {end}");
            self.is_wrong(
                Check::WrongAnswer,
                "a leader reported a wrong end offset for an epoch",
                &what,
            );
        }
    }
}
