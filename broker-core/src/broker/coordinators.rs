//! Topic lookups for the coordinators, and FindCoordinator handling.

use alloc::string::String;
use alloc::vec::Vec;

use super::authorization::Authorization;
use crate::config::GroupConfig;
use crate::controller::image::ClusterImage;
use crate::coordinator::Topics;
use crate::protocol::{ErrorCode, FindCoordinatorResponse};
use crate::topic_pattern::TopicPattern;
use crate::types::{GroupId, Listener, NodeId, TopicId, TopicName, TopicPartition};

impl Topics for ClusterImage {
    fn group_config(&self, group: &GroupId) -> GroupConfig {
        self.group_configs.get(group).copied().unwrap_or_default()
    }

    fn group_overrides(&self, group: &GroupId) -> &[(String, String)] {
        self.group_overrides.get(group).map_or(&[], Vec::as_slice)
    }

    fn topic(&self, name: &TopicName) -> Option<(TopicId, u32)> {
        let id = self.topic_ids.get(name)?;
        Some((*id, self.topics.get(id)?.partitions.len() as u32))
    }

    fn name(&self, id: TopicId) -> Option<TopicName> {
        Some(self.topics.get(&id)?.name.clone())
    }

    fn matching(&self, pattern: &TopicPattern) -> Vec<TopicName> {
        let names = self.topic_ids.keys();
        names.filter(|name| pattern.matches(name)).cloned().collect()
    }

    fn created(&self) -> u64 {
        (self.topics.len() + self.deleted_topics.len()) as u64
    }

    fn deleted_name(&self, id: TopicId) -> Option<TopicName> {
        self.deleted_topics.get(&id).cloned()
    }
}

/// The topics of an image, some of which an authorizer may hide from a group's patterns.
pub(super) struct VisibleTopics<'a> {
    pub image: &'a ClusterImage,
    pub authorization: Option<&'a Authorization>,
}

#[deny(clippy::missing_trait_methods, reason = "a default would hide what the image knows")]
impl Topics for VisibleTopics<'_> {
    fn is_visible_to(&self, group: &GroupId, topic: &TopicName) -> bool {
        self.authorization
            .is_none_or(|authorization| authorization.is_topic_visible(self.image, group, topic))
    }

    fn topic(&self, name: &TopicName) -> Option<(TopicId, u32)> {
        self.image.topic(name)
    }

    fn name(&self, id: TopicId) -> Option<TopicName> {
        self.image.name(id)
    }

    fn matching(&self, pattern: &TopicPattern) -> Vec<TopicName> {
        self.image.matching(pattern)
    }

    fn created(&self) -> u64 {
        self.image.created()
    }

    fn deleted_name(&self, id: TopicId) -> Option<TopicName> {
        self.image.deleted_name(id)
    }

    fn group_overrides(&self, group: &GroupId) -> &[(String, String)] {
        self.image.group_overrides(group)
    }

    fn group_config(&self, group: &GroupId) -> GroupConfig {
        self.image.group_config(group)
    }
}

/// Builds a FindCoordinator response from the leader of an internal topic's partition, according to committed metadata.
pub(super) fn find_coordinator(
    image: &ClusterImage,
    partition: Option<TopicPartition>,
    listener: Listener,
) -> FindCoordinatorResponse {
    let state = partition.and_then(|at| image.partition(at));
    let endpoint = |node: &NodeId| image.brokers.get(node)?.listeners.endpoint(listener);
    let coordinator = state.and_then(|state| state.leader);
    let coordinator = coordinator.and_then(|node| Some((node, endpoint(&node)?)));
    let error = match coordinator {
        Some(_) => ErrorCode::None,
        None => ErrorCode::CoordinatorNotAvailable,
    };
    FindCoordinatorResponse { error, coordinator }
}
