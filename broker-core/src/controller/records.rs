//! The records of the metadata log, and their bytes.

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
    /// A broker joined; fenced until it has caught up.
    RegisterBroker {
        /// The broker.
        broker: NodeId,
        /// The run of its process.
        incarnation: u64,
        /// The registration: the offset of this record.
        broker_epoch: BrokerEpoch,
        /// Where it listens.
        listeners: Listeners,
    },
    /// A broker was fenced or unfenced.
    BrokerRegistrationChange {
        /// The broker.
        broker: NodeId,
        /// Its registration.
        broker_epoch: BrokerEpoch,
        /// The new state.
        fenced: bool,
    },
    /// A topic was created.
    Topic {
        /// Its name.
        name: TopicName,
        /// Its id.
        id: TopicId,
        /// Its settings.
        config: TopicConfig,
    },
    /// A partition was created or changed; the whole new state.
    Partition {
        /// The partition.
        partition: TopicPartition,
        /// Its replicas, the preferred leader first.
        replicas: Vec<NodeId>,
        /// Those in sync.
        isr: Vec<NodeId>,
        /// Its leader.
        leader: Option<NodeId>,
        /// The leader's epoch.
        leader_epoch: LeaderEpoch,
        /// The state's epoch.
        partition_epoch: PartitionEpoch,
        /// Its eligible leader replicas.
        elr: Vec<NodeId>,
        /// Its last leader, while it has none.
        last_known_leader: Option<NodeId>,
        /// Its move, if there is one. Like a tagged field, it follows the record and is left out when empty.
        #[serde(skip)]
        reassignment: Reassignment,
    },
    /// Producer ids below `next_producer_id` are given away.
    ProducerIds {
        /// The next free id.
        next_producer_id: ProducerId,
    },
    /// Nothing changed; shows that the log moves.
    NoOp,
    /// A topic was deleted, with its partitions.
    RemoveTopic {
        /// Its id.
        id: TopicId,
    },
    /// A broker has registered with another data folder than before: the replicas in the former one are gone.
    DirectoryReplaced {
        /// The broker.
        broker: NodeId,
        /// Its new data folder.
        directory: DirectoryId,
    },
    /// An administrator set configs of a topic; the whole new state.
    TopicSettings {
        /// Its id.
        id: TopicId,
        /// Its configs.
        settings: Box<TopicSettings>,
    },
    /// A broker began a controlled shutdown (KIP-841).
    ControlledShutdown {
        /// The broker.
        broker: NodeId,
    },
    /// An administrator set dynamic configs of a broker; the whole new state.
    BrokerConfigs {
        /// The broker; `None` for the cluster default.
        broker: Option<NodeId>,
        /// Its configs.
        configs: Properties,
        /// Every partition loses its eligible leader replicas.
        clears_elr: bool,
    },
    /// An administrator set or removed client quotas; the whole new state.
    ClientQuota {
        /// Whose quotas.
        entity: Box<QuotaEntity>,
        /// Its quotas.
        rates: ByteRates,
    },
    /// An administrator deleted a broker's registration.
    UnregisterBroker {
        /// The broker.
        broker: NodeId,
    },
    /// The broker that has just registered is in this rack.
    BrokerRack {
        /// The broker.
        broker: NodeId,
        /// Its `broker.rack`.
        rack: RackId,
    },
    /// An administrator changed the configs of a group; the whole new state.
    GroupConfig {
        /// The group.
        group: GroupId,
        /// Its configs.
        config: GroupConfig,
    },
    /// An administrator changed group configs that are stored as text; the whole new state.
    GroupOverrides {
        /// The group.
        group: GroupId,
        /// Its configs, except those of [`GroupConfig`].
        overrides: Properties,
    },
    /// An administrator created or deleted an ACL.
    Acl {
        /// The ACL.
        acl: Box<Acl>,
        /// Whether it was created.
        exists: bool,
    },
}

impl MetadataRecord {
    /// The record as the value of a log record.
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

    /// The record in a value.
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
