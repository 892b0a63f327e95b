//! Determines why a simulated producer's send failed.

use broker_core::config::Library;
use broker_core::protocol::ErrorCode;
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::BatchCompleted;
use broker_core::types::{NodeId, TopicPartition};
use reports::record_counts::Cause;
use sim_events::history::{At, Uid};

use crate::client_libraries::{Behaviour, gives_up_on_unknown_topic};
use crate::kafka::is_retriable;
use crate::model::Model;

#[derive(Default)]
pub(crate) struct Failures {
    /// The producers and partitions whose last failed batch had no retries left.
    exhausted: SortedSet<(NodeId, TopicPartition)>,
    causes: SortedMap<Uid, Cause>,
}

impl Failures {
    /// Records whether the batch ran out of retries. This is called before `send_failed` for the batch's sends.
    #[cold]
    pub fn batch_failed(&mut self, model: &Model, node: NodeId, batch: &BatchCompleted) {
        let config = model.wire.clients.producer(node);
        if config.is_some_and(|config| batch.attempts > config.retries) {
            self.exhausted.insert((node, batch.partition));
        } else {
            self.exhausted.remove(&(node, batch.partition));
        }
    }

    #[cold]
    pub fn send_failed(
        &mut self,
        model: &Model,
        (at, node): (At, NodeId),
        uid: Uid,
        partition: Option<TopicPartition>,
        error: ErrorCode,
    ) {
        let Some(send) = model.sends.find(uid).filter(|_| !model.contract.is_from_wire) else {
            return;
        };
        let library = model.sends.library_of(node);
        let keeps_topic_id = error == ErrorCode::UnknownTopicId && Behaviour::KeepsTopicIds.applies_to(library);
        let cause = match partition {
            None if error == ErrorCode::UnknownServerError => Cause::ProducerStopped,
            _ if !is_retriable(error) || keeps_topic_id => Cause::NotRetriable,
            // A send that fails at the instant it begins did not fit into the producer's buffer.
            None if error == ErrorCode::RequestTimedOut && send.invoked.time == at.time => Cause::QueueFull,
            Some(partition) if self.exhausted.contains(&(node, partition)) => Cause::OutOfRetries,
            _ if library == Library::Sarama => Cause::NoLeader,
            _ if Behaviour::HasNoDeliveryTimeout.applies_to(library) => Cause::OutOfRetries,
            _ if gives_up_on_unknown_topic(library, error) => Cause::OutOfRetries,
            _ => Cause::SendTimeout,
        };
        self.causes.entry(uid).or_insert(cause);
    }

    pub fn cause(&self, uid: Uid) -> Option<Cause> {
        self.causes.get(&uid).copied()
    }
}
