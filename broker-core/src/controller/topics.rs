//! Creating topics and partitions, placing their replicas, and deleting topics.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::image::PartitionImage;
use super::placement::{Rack, place};
use super::records::MetadataRecord;
use super::view::{Decision, View};
use crate::config::TopicSettings;
use crate::protocol::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest, CreateTopicsResponse, DeleteTopicsRequest,
    DeleteTopicsResponse, ErrorCode, NewTopic, TopicReference,
};
use crate::random::Random;
use crate::sorted::{SortedMap, SortedSet};
use crate::types::{LeaderEpoch, NodeId, PartitionEpoch, RackId, Reassignment, TopicId, TopicName, TopicPartition};

/// The maximum number of partitions that one decision creates (`ReplicationControlManager.MAX_PARTITIONS_PER_BATCH`).
const MAX_PARTITIONS: u32 = 10_000;

/// The maximum number of partitions over all topics of one request. Kafka applies the single-topic limit here too, but
/// a scenario creates all its topics in one request.
const MAX_BATCH: u64 = 100_000;

/// Validates each topic separately. The valid ones are created in one batch.
pub(super) fn create_topics(view: &View<'_>, rng: &mut Random, request: &CreateTopicsRequest) -> Decision {
    let mut records = Vec::new();
    let mut topics = Vec::new();
    let mut seen = SortedSet::new();
    let total: u64 = request.topics.iter().map(|topic| u64::from(topic.partitions)).sum();
    for topic in &request.topics {
        let placed = match seen.insert(&topic.name) {
            true if request.topics.len() > 1 && total > MAX_BATCH => Err(ErrorCode::PolicyViolation),
            true => place_topic(view, rng, topic),
            false => Err(ErrorCode::InvalidRequest),
        };
        let placed = match placed {
            Ok(placed) => placed,
            Err(error) => {
                topics.push((topic.name.clone(), error, None));
                continue;
            }
        };
        if request.validate_only {
            topics.push((topic.name.clone(), ErrorCode::None, None));
            continue;
        }
        let id = TopicId::random(rng);
        records.push(MetadataRecord::Topic {
            name: topic.name.clone(),
            id,
            config: topic.config.clone(),
        });
        if !topic.overrides.is_empty() {
            let (config, overrides) = (topic.config.clone(), topic.overrides.clone());
            let settings = Box::new(TopicSettings { config, overrides });
            records.push(MetadataRecord::TopicSettings { id, settings });
        }
        for (index, replicas) in placed.into_iter().enumerate() {
            let state = new_partition(view, replicas);
            records.push(state.to_record(TopicPartition::new(id, index as i32)));
        }
        topics.push((topic.name.clone(), ErrorCode::None, Some(id)));
    }
    Decision::new(records, CreateTopicsResponse { topics })
}

/// Validates a new topic, and returns the replicas of each partition.
fn place_topic(view: &View<'_>, rng: &mut Random, topic: &NewTopic) -> Result<Vec<Vec<NodeId>>, ErrorCode> {
    if !topic.name.is_legal() {
        return Err(ErrorCode::InvalidTopic);
    }
    if view.image.topic_ids.contains_key(&topic.name) {
        return Err(ErrorCode::TopicAlreadyExists);
    }
    // `.` and `_` collide in metric names. As in Kafka, names within one request are not compared with each other.
    let unified = |byte: u8| if byte == b'.' { b'_' } else { byte };
    let collides = |other: &TopicName| other.0.bytes().map(unified).eq(topic.name.0.bytes().map(unified));
    if topic.name.0.contains(['.', '_']) && view.image.topic_ids.keys().any(collides) {
        return Err(ErrorCode::InvalidTopic);
    }
    if topic.replication_factor == 0 && topic.assignments.is_empty() {
        return Err(ErrorCode::InvalidReplicationFactor);
    }
    if topic.partitions == 0 || topic.partitions > MAX_PARTITIONS {
        return Err(ErrorCode::InvalidPartitions);
    }
    let size = (topic.partitions, usize::from(topic.replication_factor));
    place_partitions(view, rng, size, &topic.assignments)
}

/// The replicas of each new partition: `assignments` if given, after validation, and otherwise an automatic placement.
fn place_partitions(
    view: &View<'_>,
    rng: &mut Random,
    (partitions, replication_factor): (u32, usize),
    assignments: &[Vec<NodeId>],
) -> Result<Vec<Vec<NodeId>>, ErrorCode> {
    if !assignments.is_empty() {
        let fits = |replicas: &Vec<NodeId>| {
            let known = replicas.iter().filter(|node| view.image.brokers.contains_key(node));
            known.collect::<SortedSet<_>>().len() == replication_factor
                && replicas.len() == replication_factor
                && replicas.iter().any(|node| view.is_active(*node))
        };
        return match assignments.len() == partitions as usize && assignments.iter().all(fits) {
            true => Ok(assignments.to_vec()),
            false => Err(ErrorCode::InvalidReplicaAssignment),
        };
    }
    let has_leader = view.image.brokers.keys().any(|broker| view.is_active(*broker));
    // Kafka's `UsableBrokerIterator` skips a broker in controlled shutdown until it is fenced.
    let usable = || {
        view.image
            .brokers
            .iter()
            .filter(|(_, broker)| broker.fenced || !broker.in_controlled_shutdown)
    };
    if replication_factor == 0 || !has_leader || replication_factor > usable().count() {
        return Err(ErrorCode::InvalidReplicationFactor);
    }
    let mut racks: SortedMap<Option<&RackId>, Rack> = SortedMap::new();
    for (id, broker) in usable() {
        let rack = racks.entry(broker.rack.as_ref()).or_default();
        match view.is_active(*id) {
            true => rack.active.push(*id),
            false => rack.inactive.push(*id),
        }
    }
    Ok(place(
        rng,
        racks.into_values().collect(),
        partitions,
        replication_factor,
    ))
}

/// Validates each topic separately, and deletes the valid ones in one batch. A topic that is listed twice, even once by
/// name and once by id, is not deleted (`ControllerApis.deleteTopics`). As in Kafka, internal topics can be deleted.
pub(super) fn delete_topics(view: &View<'_>, request: &DeleteTopicsRequest) -> Decision {
    let find = |topic: &TopicReference| match topic {
        TopicReference::Name(name) => {
            let id = view.image.topic_ids.get(name).copied();
            id.ok_or(ErrorCode::UnknownTopicOrPartition)
        }
        TopicReference::Id(id) if view.image.topics.contains_key(id) => Ok(*id),
        TopicReference::Id(_) => Err(ErrorCode::UnknownTopicId),
    };
    let mut named: SortedMap<TopicId, usize> = SortedMap::new();
    for id in request.topics.iter().filter_map(|topic| find(topic).ok()) {
        *named.entry(id).or_default() += 1;
    }
    let error = |topic: &TopicReference| match find(topic) {
        Ok(id) if named[&id] > 1 => ErrorCode::InvalidRequest,
        Ok(_) => ErrorCode::None,
        Err(error) => error,
    };
    let result = |topic: &TopicReference| (topic.clone(), error(topic));
    let topics = request.topics.iter().map(result).collect();
    let once = named.iter().filter(|(_, times)| **times == 1);
    let records = once.map(|(id, _)| MetadataRecord::RemoveTopic { id: *id }).collect();
    Decision::new(records, DeleteTopicsResponse { topics })
}

/// Adds partitions to a topic, with the replication factor of its first partition (KIP-195).
pub(super) fn create_partitions(view: &View<'_>, rng: &mut Random, request: &CreatePartitionsRequest) -> Decision {
    let (records, error) = match added_partitions(view, rng, request) {
        Ok(_) if request.validate_only => (Vec::new(), ErrorCode::None),
        Ok(records) => (records, ErrorCode::None),
        Err(error) => (Vec::new(), error),
    };
    Decision::new(records, CreatePartitionsResponse { error })
}

fn added_partitions(
    view: &View<'_>,
    rng: &mut Random,
    request: &CreatePartitionsRequest,
) -> Result<Vec<MetadataRecord>, ErrorCode> {
    let id = view.image.topic_ids.get(&request.topic);
    let topic = id.and_then(|id| Some((*id, view.image.topics.get(id)?)));
    let (id, topic) = topic.ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let before = topic.partitions.len();
    let added = (request.count as usize).saturating_sub(before);
    if added == 0 || added > MAX_PARTITIONS as usize {
        return Err(ErrorCode::InvalidPartitions);
    }
    let replication_factor = topic.partitions.first().map_or(0, |first| first.replicas.len());
    let placed = place_partitions(view, rng, (added as u32, replication_factor), &request.assignments)?;
    let record = |(index, replicas)| {
        let partition = TopicPartition::new(id, (before + index) as i32);
        new_partition(view, replicas).to_record(partition)
    };
    Ok(placed.into_iter().enumerate().map(record).collect())
}

/// The initial state of a partition: the ISR is the active replicas, and the first of them leads.
fn new_partition(view: &View<'_>, replicas: Vec<NodeId>) -> PartitionImage {
    let isr: Vec<NodeId> = replicas.iter().copied().filter(|node| view.is_active(*node)).collect();
    PartitionImage {
        leader: isr.first().copied(),
        isr,
        left_isr: Vec::new(),
        elr: Vec::new(),
        last_known_leader: None,
        reassignment: Reassignment::default(),
        replicas,
        leader_epoch: LeaderEpoch(0),
        partition_epoch: PartitionEpoch(0),
    }
}
