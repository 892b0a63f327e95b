//! The state that the controller bases its decisions on.

use alloc::borrow::Cow;
use alloc::vec::Vec;

use super::image::{BrokerImage, ClusterImage};
use super::records::MetadataRecord;
use crate::config::{KafkaVersion, Quirks, TopicConfig};
use crate::protocol::{ErrorCode, Response};
use crate::types::{BrokerEpoch, NodeId, TopicId};

/// The state of the cluster at the end of the active controller's log, committed or not.
pub(super) struct View<'a> {
    pub image: &'a ClusterImage,
    /// Whether partitions have eligible leader replicas (KIP-966).
    pub has_elr: bool,
    /// The topic defaults from the controller's static config.
    pub topic_defaults: &'a TopicConfig,
    pub version: KafkaVersion,
    pub quirks: Quirks,
}

/// The records to append atomically, and the response to send once they are committed.
pub(super) struct Decision {
    pub records: Vec<MetadataRecord>,
    pub response: Response,
}

impl Decision {
    pub fn new(records: Vec<MetadataRecord>, response: impl Into<Response>) -> Decision {
        let response = response.into();
        Decision { records, response }
    }
}

impl View<'_> {
    /// The effective configs of `topic`, which must exist.
    pub fn topic_config(&self, topic: TopicId) -> Cow<'_, TopicConfig> {
        let topic = self.image.topics[&topic].configured();
        self.image.broker_configs.topic_config(None, topic, self.topic_defaults)
    }

    /// Whether the broker may lead and join ISRs.
    pub fn is_active(&self, broker: NodeId) -> bool {
        self.image.brokers.get(&broker).is_some_and(BrokerImage::is_active)
    }

    /// The broker's registration, or STALE_BROKER_EPOCH unless `broker_epoch` matches it.
    pub fn registration(&self, broker: NodeId, broker_epoch: BrokerEpoch) -> Result<&BrokerImage, ErrorCode> {
        let registered = self.image.brokers.get(&broker);
        registered
            .filter(|registered| registered.broker_epoch == broker_epoch)
            .ok_or(ErrorCode::StaleBrokerEpoch)
    }
}
