//! Applies dynamic configs to a broker's replicas, and describes them.

use alloc::borrow::Cow;
use alloc::boxed::Box;

use super::BrokerRole;
use crate::config::{ConfiguredTopic, GroupConfig, ThrottleSide, ThrottledReplicas, TopicConfig, TopicSettings};
use crate::controller::image::{ClusterImage, TopicImage};
use crate::controller::records::MetadataRecord;
use crate::coordinator::Topics;
use crate::machine::Context;
use crate::protocol::{ConfigResource, DescribeConfigsRequest, DescribeConfigsResponse, ErrorCode};
use crate::types::{GroupId, TopicId};

impl BrokerRole {
    /// The configs of a topic that are in effect on this broker.
    pub(super) fn topic_config<'a>(&self, image: &ClusterImage, topic: ConfiguredTopic<'a>) -> Cow<'a, TopicConfig> {
        let (id, configs) = (self.lifecycle.id(), &image.broker_configs);
        let mut config = configs.topic_config(Some(id), topic, &self.topic_defaults);
        if self.forgets_retention_synonyms
            && configs.has_topic_defaults(id)
            && config.retention_ms == self.topic_defaults.retention_ms
        {
            config.to_mut().retention_ms = TopicConfig::default().retention_ms;
        }
        config
    }

    /// Applies a topic's changed configs to its replicas.
    pub(super) fn configure_topic(
        &mut self,
        ctx: &mut Context<'_>,
        image: &ClusterImage,
        id: TopicId,
        settings: &TopicSettings,
    ) {
        if let Some(topic) = image.topics.get(&id) {
            let topic = ConfiguredTopic {
                name: &topic.name,
                config: &settings.config,
                overrides: &settings.overrides,
            };
            let config = self.topic_config(image, topic);
            self.replicas.configure(ctx, id, &config);
        }
    }

    /// Applies a change to this broker's dynamic configs, or to the cluster default, to all topics.
    pub(super) fn configure_broker(&mut self, ctx: &mut Context<'_>, image: &ClusterImage) {
        for (id, topic) in &image.topics {
            let config = self.topic_config(image, topic.configured());
            if !self.replicas.is_configured(*id, &config) {
                self.replicas.configure(ctx, *id, &config);
            }
        }
    }

    /// Applies the throttle, quota or group config that a record changed. Call this for a whole batch of records before
    /// anything else acts on them, so that a limit lifted by the batch is not enforced.
    pub(super) fn apply_limit(&mut self, image: &ClusterImage, record: &MetadataRecord) {
        match record {
            MetadataRecord::TopicSettings { id, settings } => {
                let throttled = ThrottledReplicas::of(&settings.overrides);
                self.replicas.set_throttled_replicas(*id, throttled);
            }
            MetadataRecord::RemoveTopic { id } => {
                self.replicas.set_throttled_replicas(*id, ThrottledReplicas::default())
            }
            MetadataRecord::BrokerConfigs { .. } => {
                for side in ThrottleSide::ALL {
                    let rate = image.broker_configs.throttled_rate(self.lifecycle.id(), side);
                    self.replicas.set_throttled_rate(side, rate);
                }
            }
            MetadataRecord::GroupOverrides { group, .. } => {
                if let Some(leader) = &mut self.share_leader {
                    leader.configure(image, group);
                }
            }
            MetadataRecord::ClientQuota { .. } => self.replicas.set_client_quotas(&image.client_quotas),
            _ => {}
        }
    }

    pub(super) fn describe_configs(
        &self,
        image: &ClusterImage,
        request: &DescribeConfigsRequest,
    ) -> DescribeConfigsResponse {
        let settings = match request.resource {
            ConfigResource::Topic => {
                let topic = image.topic_ids.get(&request.topic).and_then(|id| image.topics.get(id));
                topic.map(TopicImage::settings)
            }
            ConfigResource::Group => Some(TopicSettings {
                config: self.topic_defaults.clone(),
                overrides: image.group_overrides(&GroupId::from(&*request.topic.0)).into(),
            }),
            ConfigResource::Broker(_) => Some(TopicSettings::new(self.topic_defaults.clone())),
        };
        DescribeConfigsResponse {
            settings: settings.map(Box::new).ok_or(ErrorCode::UnknownTopicOrPartition),
            broker_configs: image.broker_configs.seen_by(self.lifecycle.id()),
            group_config: match request.resource {
                ConfigResource::Group => image.group_config(&GroupId::from(&*request.topic.0)),
                _ => GroupConfig::default(),
            },
        }
    }
}
