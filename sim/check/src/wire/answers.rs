//! wrong-answer and R12: what a broker says of partitions is what its logs and the metadata have, and each error has its reason.

use broker_core::protocol::{ErrorCode, MetadataResponse, OffsetSpec, Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::types::{EpochEndOffset, LeaderEpoch, NodeId, Offset, Timestamp, TopicPartition};

use super::connections::{Asked, Exchange};
use crate::deadline::{Excuses, Who};
use crate::history::Link;
use crate::model::{Leading, Model, Partition, Replica, Scene};
use crate::verdict::Check;

/// What is said only to a client with a defect, or by a node with one.
const NEVER: [ErrorCode; 2] = [ErrorCode::InvalidRequest, ErrorCode::UnknownServerError];

/// How far the nodes have applied the metadata log, each in which of its runs.
#[derive(Default)]
pub(crate) struct Applied {
    /// The digest of what each knows.
    nodes: SortedMap<NodeId, (usize, u64)>,
    newest: (Offset, u64),
}

impl Applied {
    pub fn note(&mut self, scene: &Scene<'_>, end: Offset, digest: u64) {
        self.nodes.insert(scene.node, (scene.nodes.life(scene.node), digest));
        self.newest = self.newest.max((end, digest));
    }

    /// Whether some node knows more than this one.
    pub fn is_behind(&self, scene: &Scene<'_>, node: NodeId) -> bool {
        !self.nodes.is_empty() && !self.is_current(scene, node)
    }

    /// Whether a node knows all that any node does.
    pub fn is_current(&self, scene: &Scene<'_>, node: NodeId) -> bool {
        self.nodes.get(&node) == Some(&(scene.nodes.life(node), self.newest.1))
    }
}

/// A server sends an answer.
pub(super) fn check(
    scene: &mut Scene<'_>,
    model: &Model,
    applied: &Applied,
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
    // A voter that has a new disk is none any more, and the others do not know that.
    let was_voter = answer.scene.nodes.has_new_disk_since(link.server, 0);
    // A fetch that was held back may begin a session in the place of a newer one.
    let is_out_of_step = |error| {
        error == ErrorCode::InvalidFetchSessionEpoch
            && answer
                .scene
                .undisturbed_for(Who::ServersAnd(link.client), Excuses::AnyFault)
                .is_some_and(|calm| calm.as_secs() >= 3)
    };
    if let Some(error) = response
        .errors()
        .into_iter()
        .find(|error| NEVER.contains(error) && !was_voter || is_out_of_step(*error))
    {
        answer.is_wrong(
            Check::WrongAnswer,
            "a request was refused as malformed",
            format!("{error:?}"),
        );
    }
    let request = match &exchange.asked {
        Asked::Other(request) => Some(&**request),
        Asked::Produce(_) | Asked::Fetch(_) => None,
    };
    match (request, response) {
        (_, Response::Produce(body)) => body
            .partitions
            .iter()
            .for_each(|of| answer.check_error(of.partition, None, of.error)),
        (_, Response::Fetch(body)) => body
            .partitions
            .iter()
            .for_each(|of| answer.check_error(of.partition, None, of.error)),
        (Some(Request::ListOffsets(asked)), Response::ListOffsets(body)) => {
            for ((partition, epoch, spec), of) in asked.partitions.iter().zip(&body.partitions) {
                if let (OffsetSpec::AtTimestamp(time), ErrorCode::None, None) = (spec, of.error, of.offset) {
                    answer.check_none_since(*partition, *time);
                }
                answer.check_error(*partition, *epoch, of.error);
            }
        }
        (Some(Request::OffsetForLeaderEpoch(asked)), Response::OffsetForLeaderEpoch(body)) => {
            for ((partition, epoch, wanted), (_, error, end)) in asked.partitions.iter().zip(&body.partitions) {
                answer.check_error(*partition, *epoch, *error);
                if error.is_ok() {
                    answer.check_epoch_end(*partition, *wanted, *end);
                }
            }
        }
        (_, Response::Metadata(body)) if applied.is_current(answer.scene, link.server) => answer.check_metadata(body),
        _ => {}
    }
}

struct Answer<'a, 'b> {
    scene: &'a mut Scene<'b>,
    model: &'a Model,
    link: Link,
    exchange: &'a Exchange,
}

impl<'a> Answer<'a, '_> {
    fn is_wrong(&mut self, check: Check, shape: &str, what: String) {
        let (client, server, api) = (
            self.scene.name(),
            self.scene.nodes.named(self.link.server),
            self.exchange.api(),
        );
        self.scene.finds(check, shape, || {
            format!("{server} answered a {api:?} request of {client}: {what}")
        });
    }

    /// The partition, if the server has led it in one epoch since before it was asked.
    fn led(&self, id: TopicPartition) -> Option<(&'a Partition, &'a Replica, &'a Leading)> {
        let partition = self.model.find(id).filter(|partition| partition.deleted.is_none())?;
        let (replica, leading) = partition.led_by(self.link.server, self.exchange.sent, self.scene.nodes)?;
        Some((partition, replica, leading))
    }

    /// What it said of a partition to a client that may have named a leader epoch (KIP-320).
    fn check_error(&mut self, id: TopicPartition, epoch: Option<LeaderEpoch>, error: ErrorCode) {
        use ErrorCode as E;
        let Some((partition, replica, leading)) = self.led(id) else {
            return;
        };
        let has_enough = leading.isr.len() >= partition.effective_min_isr() && leading.isr_since < self.exchange.sent;
        let fits = matches!(self.exchange.asked, Asked::Produce(size) if size <= partition.promise.max_batch_bytes);
        let (check, shape) = match error {
            E::None if epoch.is_some_and(|epoch| epoch != replica.epoch) => {
                (Check::R12, "a leader answered a client that knows another leader epoch")
            }
            E::FencedLeaderEpoch if epoch.is_some_and(|epoch| epoch >= replica.epoch) => {
                (Check::WrongAnswer, "a leader epoch was wrongly refused as too old")
            }
            E::UnknownLeaderEpoch if epoch.is_some_and(|epoch| epoch <= replica.epoch) => {
                (Check::WrongAnswer, "a leader epoch was wrongly refused as too new")
            }
            E::NotLeaderOrFollower | E::UnknownTopicOrPartition | E::UnknownTopicId => {
                (Check::WrongAnswer, "a leader denied that it leads")
            }
            E::NotEnoughReplicas | E::NotEnoughReplicasAfterAppend if has_enough => (
                Check::WrongAnswer,
                "records were refused although enough replicas are in sync",
            ),
            E::MessageTooLarge if fits && partition.promise.codec.is_none() => (
                Check::WrongAnswer,
                "a batch within the size limit was refused as too large",
            ),
            _ => return,
        };
        self.is_wrong(
            check,
            shape,
            format!(
                "{error:?} for {}, which it leads in epoch {}",
                partition.label, replica.epoch
            ),
        );
    }

    /// It said that no record is as new as this.
    fn check_none_since(&mut self, id: TopicPartition, time: Timestamp) {
        let Some((partition, replica, _)) = self.led(id).filter(|(partition, ..)| !partition.is_cleaned) else {
            return;
        };
        let (log, committed) = (&replica.mirror, replica.high_watermark_at(self.exchange.sent));
        if let Some(batch) = log
            .kept()
            .iter()
            .find(|batch| batch.timestamp >= time && log.start <= batch.base && batch.next <= committed)
        {
            let what = format!(
                "{} has no record from {} on; there is one in {}..{}",
                partition.label, time.0, batch.base, batch.next
            );
            self.is_wrong(
                Check::OffsetsForTimes,
                "a lookup by time missed a record that the leader has",
                what,
            );
        }
    }

    /// An epoch ends where the first later one begins (KIP-279).
    fn check_epoch_end(&mut self, id: TopicPartition, wanted: LeaderEpoch, said: Option<EpochEndOffset>) {
        let Some((partition, replica, _)) = self.led(id) else {
            return;
        };
        let log = replica.mirror.batches();
        let later = log.get(log.partition_point(|batch| batch.epoch <= wanted));
        let end = later.map_or(replica.mirror.end(), |batch| batch.base);
        let said = said.map(|said| said.end_offset);
        if wanted <= replica.epoch && end > replica.mirror.start && said != Some(end) {
            let what = format!(
                "epoch {wanted} of {} ends at {said:?}; in its log it ends at {end}",
                partition.label
            );
            self.is_wrong(
                Check::WrongAnswer,
                "a leader reported a wrong end offset for an epoch",
                what,
            );
        }
    }

    fn check_metadata(&mut self, answer: &MetadataResponse) {
        let shape = "metadata differs from what the controller has committed";
        for (broker, registration) in &self.model.brokers {
            if answer.brokers.iter().any(|(listed, _)| listed == broker) == registration.fenced {
                let how = if registration.fenced { "with" } else { "without" };
                self.is_wrong(
                    Check::WrongAnswer,
                    shape,
                    format!("the brokers that are not fenced, {how} broker {broker}"),
                );
            }
        }
        for (topic, said) in answer
            .topics
            .iter()
            .flat_map(|topic| topic.partitions.iter().map(|said| (topic.id, said)))
        {
            let partition = topic.and_then(|topic| self.model.find(TopicPartition::new(topic, said.index.0)));
            let Some((partition, state)) = partition.and_then(|of| Some((of, of.state.as_ref()?))) else {
                continue;
            };
            let first = self
                .model
                .find(TopicPartition::new(partition.id.topic, 0))
                .and_then(|first| first.state.as_ref());
            if first.is_some_and(|first| state.replicas.len() < first.replicas.len()) {
                let what = format!("{} has {} replicas", partition.label, state.replicas.len());
                self.is_wrong(Check::R8, "a partition was added with too few replicas", what);
            }
            let leader = state.leader.map(|slot| partition.replicas[slot].node);
            if (said.leader, said.leader_epoch, said.isr.len())
                != (leader, state.leader_epoch, state.isr.len() as usize)
                || partition.deleted.is_some()
            {
                let what = format!(
                    "{} has leader {:?} in epoch {} and in-sync replicas {:?}",
                    partition.label, said.leader, said.leader_epoch, said.isr
                );
                self.is_wrong(Check::WrongAnswer, shape, what);
            }
        }
    }
}
