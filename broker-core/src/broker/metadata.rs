//! Reports a node's metadata image to clients and to the trace.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::controller::image::{ClusterImage, PartitionImage, TopicImage};
use crate::controller::records::MetadataRecord;
use crate::machine::Context;
use crate::protocol::{ErrorCode, MetadataPartition, MetadataRequest, MetadataResponse, MetadataTopic};
use crate::trace::{self, Event};
use crate::types::{LeaderEpoch, Listener, Offset, PartitionIndex, TopicId, TopicName};

/// Builds a Metadata response from this broker's image, which may be stale.
pub(super) fn describe(image: &ClusterImage, request: &MetadataRequest, listener: Listener) -> MetadataResponse {
    let live = image.brokers.iter().filter(|(_, broker)| !broker.fenced);
    let live = live.filter_map(|(id, broker)| Some((*id, broker.listeners.endpoint(listener)?)));
    let topics: Vec<MetadataTopic> = match &request.topics {
        Some(names) => names.iter().map(|name| by_name(image, name)).collect(),
        None => image
            .topics
            .iter()
            .map(|(id, topic)| describe_topic(*id, topic))
            .collect(),
    };
    MetadataResponse {
        brokers: live.collect(),
        topics,
    }
}

/// The quirk `reassignment-hides-epoch`: reports leader epoch 0 for partitions that are being reassigned.
pub(super) fn hide_reassignment_epochs(image: &ClusterImage, response: &mut MetadataResponse) {
    for topic in &mut response.topics {
        let states = topic.id.iter().flat_map(|id| &image.topics[id].partitions);
        for (partition, state) in topic.partitions.iter_mut().zip(states) {
            if state.reassignment.is_in_progress() {
                partition.leader_epoch = LeaderEpoch(0);
            }
        }
    }
}

fn by_name(image: &ClusterImage, name: &TopicName) -> MetadataTopic {
    let id = image.topic_ids.get(name);
    match id.and_then(|id| Some((*id, image.topics.get(id)?))) {
        Some((id, topic)) => describe_topic(id, topic),
        None => MetadataTopic {
            name: name.clone(),
            id: None,
            error: ErrorCode::UnknownTopicOrPartition,
            partitions: Vec::new(),
        },
    }
}

fn describe_topic(id: TopicId, topic: &TopicImage) -> MetadataTopic {
    let describe = |(index, partition): (usize, &PartitionImage)| MetadataPartition {
        index: PartitionIndex(index as i32),
        error: match partition.leader {
            Some(_) => ErrorCode::None,
            None => ErrorCode::LeaderNotAvailable,
        },
        leader: partition.leader,
        leader_epoch: partition.leader_epoch,
        replicas: partition.replicas.clone(),
        isr: partition.isr.clone(),
        elr: partition.elr.clone(),
        last_known_leader: partition.last_known_leader,
    };
    MetadataTopic {
        name: topic.name.clone(),
        id: Some(id),
        error: ErrorCode::None,
        partitions: topic.partitions.iter().enumerate().map(describe).collect(),
    }
}

/// Records a broker's endpoints from its committed registration.
pub(super) fn learn_endpoints(ctx: &mut Context<'_>, record: &MetadataRecord) {
    if let MetadataRecord::RegisterBroker { broker, listeners, .. } = record {
        for (listener, endpoint) in &listeners.0 {
            ctx.out.learn(*broker, *listener, *endpoint);
        }
    }
}

/// Emits trace events for a committed record, which the image has already replayed.
pub(super) fn trace(ctx: &mut Context<'_>, image: &ClusterImage, offset: Offset, record: &MetadataRecord) {
    if let MetadataRecord::Partition {
        partition,
        reassignment,
        ..
    } = record
        && reassignment.is_in_progress()
    {
        ctx.out.trace(Event::PartitionReassigning(trace::PartitionReassigning {
            offset,
            partition: *partition,
            reassignment: reassignment.clone(),
        }));
    }
    match record {
        &MetadataRecord::UnregisterBroker { broker } => {
            let event = trace::BrokerUnregistered { offset, broker };
            ctx.out.trace(Event::BrokerUnregistered(event));
        }
        MetadataRecord::RegisterBroker { broker, .. } | MetadataRecord::BrokerRegistrationChange { broker, .. } => {
            let state = image.brokers.get(broker).expect("the record was replayed");
            ctx.out.trace(Event::BrokerChanged(trace::BrokerChanged {
                offset,
                broker: *broker,
                broker_epoch: state.broker_epoch,
                fenced: state.fenced,
            }));
        }
        MetadataRecord::Topic { name, id, config } => ctx.out.trace(Event::TopicCreated(trace::TopicCreated {
            offset,
            name: name.clone(),
            topic: *id,
            config: Box::new(config.clone()),
        })),
        MetadataRecord::TopicSettings { id, settings } => {
            ctx.out.trace(Event::TopicConfigured(trace::TopicConfigured {
                offset,
                topic: *id,
                config: Box::new(settings.config.clone()),
                min_isr_override: settings.min_isr_override().map(Box::from),
                overrides: settings.overrides.clone(),
            }))
        }
        MetadataRecord::BrokerConfigs {
            broker,
            configs,
            clears_elr,
        } => ctx.out.trace(Event::BrokerConfigured(trace::BrokerConfigured {
            offset,
            broker: *broker,
            configs: configs.clone(),
            clears_elr: *clears_elr,
        })),
        MetadataRecord::Acl { acl, exists } => ctx.out.trace(Event::AclChanged(Box::new(trace::AclChanged {
            offset,
            acl: (**acl).clone(),
            exists: *exists,
        }))),
        MetadataRecord::ClientQuota { entity, rates } => ctx.out.trace(Event::QuotaChanged(trace::QuotaChanged {
            offset,
            entity: entity.clone(),
            rates: *rates,
        })),
        MetadataRecord::BrokerRack { broker, rack } => ctx.out.trace(Event::RackRegistered(trace::RackRegistered {
            offset,
            broker: *broker,
            rack: rack.clone(),
        })),
        MetadataRecord::GroupConfig { group, config } => {
            ctx.out.trace(Event::GroupConfigured(trace::GroupConfigured {
                offset,
                group: group.clone(),
                config: Box::new(*config),
            }))
        }
        MetadataRecord::GroupOverrides { group, overrides } => {
            ctx.out
                .trace(Event::GroupOverridesChanged(trace::GroupOverridesChanged {
                    offset,
                    group: group.clone(),
                    overrides: overrides.clone(),
                }))
        }
        MetadataRecord::RemoveTopic { id } => {
            let topic = *id;
            ctx.out
                .trace(Event::TopicDeleted(trace::TopicDeleted { offset, topic }));
        }
        MetadataRecord::Partition {
            partition,
            replicas,
            isr,
            leader,
            leader_epoch,
            partition_epoch,
            elr,
            ..
        } => ctx.out.trace(Event::PartitionChanged(trace::PartitionChanged {
            offset,
            partition: *partition,
            replicas: replicas.clone(),
            isr: isr.clone(),
            leader: *leader,
            leader_epoch: *leader_epoch,
            partition_epoch: *partition_epoch,
            elr: elr[..].into(),
        })),
        MetadataRecord::ProducerIds { .. }
        | MetadataRecord::NoOp
        | MetadataRecord::DirectoryReplaced { .. }
        | MetadataRecord::ControlledShutdown { .. } => {}
    }
}
