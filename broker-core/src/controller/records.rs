//! The records of the metadata log, and their encoding.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::convert::Infallible;

use bytes::Bytes;
use postcard::SerializerError;
use serde::{Deserialize, Serialize};

use crate::config::{ByteRates, GroupConfig, OptionalConfigs, Properties, QuotaEntity, TopicConfig, TopicSettings};
use crate::types::acl::Acl;
use crate::types::{
    BrokerEpoch, DirectoryId, GroupId, LeaderEpoch, Listeners, NodeId, PartitionEpoch, ProducerId, RackId,
    Reassignment, TopicId, TopicName, TopicPartition,
};

/// A change of the cluster's state (Kafka's `metadata/src/main/resources/common/metadata`).
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum MetadataRecord {
    /// A broker registered. It is fenced until it has caught up.
    RegisterBroker {
        broker: NodeId,
        /// Identifies one run of the broker's process.
        incarnation: u64,
        /// The offset of this record.
        broker_epoch: BrokerEpoch,
        listeners: Listeners,
    },
    /// A broker was fenced or unfenced.
    BrokerRegistrationChange {
        broker: NodeId,
        broker_epoch: BrokerEpoch,
        fenced: bool,
    },
    /// A topic was created.
    Topic {
        name: TopicName,
        id: TopicId,
        config: TopicConfig,
    },
    /// A partition was created or changed. Holds the full new state.
    Partition {
        partition: TopicPartition,
        /// The preferred leader comes first.
        replicas: Vec<NodeId>,
        isr: Vec<NodeId>,
        leader: Option<NodeId>,
        leader_epoch: LeaderEpoch,
        partition_epoch: PartitionEpoch,
        /// The eligible leader replicas (KIP-966).
        elr: Vec<NodeId>,
        /// The last leader, kept while the partition has none.
        last_known_leader: Option<NodeId>,
        /// The reassignment in progress. Like a tagged field, it is encoded after the record, and omitted when empty.
        #[serde(skip)]
        reassignment: Reassignment,
    },
    /// Producer ids below `next_producer_id` have been allocated.
    ProducerIds { next_producer_id: ProducerId },
    /// Changes nothing. Written to show that the log is advancing.
    NoOp,
    /// A topic was deleted, with its partitions.
    RemoveTopic { id: TopicId },
    /// A broker registered with a different log directory, so the replicas in the old one are gone.
    DirectoryReplaced { broker: NodeId, directory: DirectoryId },
    /// An administrator changed a topic's configs. Holds the full new state.
    TopicSettings { id: TopicId, settings: Box<TopicSettings> },
    /// A broker began a controlled shutdown (KIP-841).
    ControlledShutdown { broker: NodeId },
    /// An administrator changed a broker's dynamic configs. Holds the full new state.
    BrokerConfigs {
        /// `None` for the cluster default.
        broker: Option<NodeId>,
        configs: Properties,
        /// Whether to clear the ELR of every partition.
        clears_elr: bool,
    },
    /// An administrator set or removed client quotas. Holds the entity's full new state.
    ClientQuota { entity: Box<QuotaEntity>, rates: ByteRates },
    /// An administrator deleted a broker's registration.
    UnregisterBroker { broker: NodeId },
    /// The rack of the broker that has just registered.
    BrokerRack { broker: NodeId, rack: RackId },
    /// An administrator changed a group's configs. Holds the full new state.
    GroupConfig { group: GroupId, config: GroupConfig },
    /// An administrator changed group configs that are stored as text. Holds the full new state.
    GroupOverrides {
        group: GroupId,
        /// The group's configs, except those in [`GroupConfig`].
        overrides: Properties,
    },
    /// An administrator created or deleted an ACL.
    Acl {
        acl: Box<Acl>,
        /// `true` if the ACL was created, `false` if it was deleted.
        exists: bool,
    },
}

impl MetadataRecord {
    /// Encodes this record as the value of a log record.
    pub fn encode(&self) -> Bytes {
        let bytes = match self {
            MetadataRecord::Partition { reassignment, .. } if reassignment.is_in_progress() => {
                postcard::to_vec(&(self, reassignment))
            }
            MetadataRecord::Topic { config, .. } => self.encode_with(config),
            MetadataRecord::TopicSettings { settings, .. } => self.encode_with(&settings.config),
            _ => postcard::to_vec(self),
        };
        bytes.expect("a record is always serialisable into memory").into()
    }

    fn encode_with(&self, config: &TopicConfig) -> Result<Vec<u8>, SerializerError<Infallible, Infallible>> {
        match OptionalConfigs::if_set(config) {
            Some(optional) => postcard::to_vec(&(self, optional)),
            None => postcard::to_vec(self),
        }
    }

    /// Decodes the value of a log record.
    pub fn decode(value: &Bytes) -> Result<MetadataRecord, String> {
        let malformed = |error| format!("malformed metadata record: {error}");
        let (mut record, mut rest) = postcard::take_from_bytes(value).map_err(malformed)?;
        if let MetadataRecord::Partition { reassignment, .. } = &mut record
            && !rest.is_empty()
        {
            (*reassignment, rest) = postcard::take_from_bytes(rest).map_err(malformed)?;
        }
        let config = match &mut record {
            MetadataRecord::Topic { config, .. } => Some(config),
            MetadataRecord::TopicSettings { settings, .. } => Some(&mut settings.config),
            _ => None,
        };
        if let Some(config) = config {
            let mut optional = OptionalConfigs::default();
            if !rest.is_empty() {
                (optional, rest) = postcard::take_from_bytes(rest).map_err(malformed)?;
            }
            optional.apply(config);
        }
        match rest.len() {
            0 => Ok(record),
            count => Err(format!("{count} bytes follow a metadata record")),
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::types::{Endpoint, Host, Listener};

    #[test]
    fn records_read_back() {
        let partition = TopicPartition::new(TopicId(100), 2);
        for record in [
            MetadataRecord::RegisterBroker {
                broker: NodeId(1),
                incarnation: u64::MAX,
                broker_epoch: BrokerEpoch(i64::MAX),
                listeners: Listeners(
                    [(
                        Listener::Broker,
                        Endpoint {
                            host: Host(3),
                            port: 9092,
                        },
                    )]
                    .into(),
                ),
            },
            MetadataRecord::BrokerRegistrationChange {
                broker: NodeId(1),
                broker_epoch: BrokerEpoch(0),
                fenced: false,
            },
            MetadataRecord::Topic {
                name: TopicName::from("orders"),
                id: TopicId(100),
                config: TopicConfig {
                    unclean_leader_election_enable: true,
                    ..TopicConfig::default()
                },
            },
            MetadataRecord::Partition {
                partition,
                replicas: vec![NodeId(3), NodeId(1)],
                isr: vec![NodeId(1)],
                leader: None,
                leader_epoch: LeaderEpoch(4),
                partition_epoch: PartitionEpoch(9),
                elr: vec![NodeId(3)],
                last_known_leader: Some(NodeId(1)),
                reassignment: Reassignment {
                    adding: vec![NodeId(3)],
                    removing: Vec::new(),
                },
            },
            MetadataRecord::UnregisterBroker { broker: NodeId(1) },
            MetadataRecord::ControlledShutdown { broker: NodeId(1) },
            MetadataRecord::ProducerIds {
                next_producer_id: ProducerId(1000),
            },
            MetadataRecord::TopicSettings {
                id: TopicId(100),
                settings: Box::new(TopicSettings::new(TopicConfig {
                    errors_deadletterqueue_group_enable: true,
                    ..TopicConfig::default()
                })),
            },
            MetadataRecord::NoOp,
            MetadataRecord::BrokerRack {
                broker: NodeId(1),
                rack: "a".into(),
            },
            MetadataRecord::RemoveTopic { id: TopicId(100) },
            MetadataRecord::DirectoryReplaced {
                broker: NodeId(1),
                directory: DirectoryId(2),
            },
        ] {
            let value = record.encode();
            assert_eq!(MetadataRecord::decode(&value), Ok(record));
            assert!(MetadataRecord::decode(&value.slice(..value.len() - 1)).is_err());
            let longer = [&value[..], &[0]].concat();
            assert!(MetadataRecord::decode(&longer.into()).is_err());
        }
    }
}
