//! Topics that a broker has created when a client first needs them (Kafka's `AutoTopicCreationManager`).

use alloc::vec::Vec;
use core::time::Duration;

use crate::config::{BrokerConfig, CleanupPolicy, TopicConfig};
use crate::machine::{Channel, Context, Instant, RequestId};
use crate::protocol::{CreateTopicsRequest, NewTopic};
use crate::sorted::SortedSet;
use crate::types::{NodeId, TopicName};

/// How long the creation of a topic waits for its answer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct AutoTopics {
    /// `__consumer_offsets`, which the first FindCoordinator creates.
    offsets: NewTopic,
    /// Any other topic but for its name; `None` unless `auto.create.topics.enable`.
    others: Option<NewTopic>,
    /// The request to the controller, and when it is given up. Whether it fails or not, a client that still needs the topic
    /// asks again.
    in_flight: Option<(RequestId, NodeId, Instant)>,
}

impl AutoTopics {
    pub fn new(config: &BrokerConfig) -> AutoTopics {
        let offsets = TopicConfig {
            segment_bytes: config.offsets_topic_segment_bytes,
            // Positions are kept by their groups, not by their age.
            cleanup_policy: CleanupPolicy::Compact,
            ..config.topic_defaults()
        };
        let (partitions, replicas) = (config.num_partitions, config.default_replication_factor);
        let others = || NewTopic::new("".into(), partitions, replicas, config.topic_defaults());
        AutoTopics {
            offsets: NewTopic::new(
                TopicName::CONSUMER_OFFSETS.into(),
                config.offsets_topic_num_partitions,
                config.offsets_topic_replication_factor,
                offsets,
            ),
            others: config.auto_create_topics_enable.then(others),
            in_flight: None,
        }
    }

    /// The name of the offsets topic.
    pub fn offsets(&self) -> &TopicName {
        &self.offsets.name
    }

    pub fn create_offsets(&mut self, ctx: &mut Context<'_>, controller: Option<NodeId>) {
        self.request(ctx, controller, [self.offsets.clone()].into());
    }

    /// Creates the topics that a Metadata request names, if that is enabled.
    pub fn create<'a>(
        &mut self,
        ctx: &mut Context<'_>,
        controller: Option<NodeId>,
        names: impl Iterator<Item = &'a TopicName>,
    ) {
        let Some(others) = &self.others else { return };
        let new = |name: &TopicName| match *name == self.offsets.name {
            true => self.offsets.clone(),
            false => NewTopic {
                name: name.clone(),
                ..others.clone()
            },
        };
        let topics: Vec<NewTopic> = names.collect::<SortedSet<_>>().into_iter().map(new).collect();
        if !topics.is_empty() {
            self.request(ctx, controller, topics);
        }
    }

    /// Asks the controller, unless it was asked a moment ago.
    fn request(&mut self, ctx: &mut Context<'_>, controller: Option<NodeId>, topics: Vec<NewTopic>) {
        if let Some((_, late, _)) = self.in_flight.take_if(|(_, _, give_up_at)| *give_up_at <= ctx.now) {
            // The next client that asks finds the way over a new connection.
            return ctx.out.time_out(Channel::Forwarding, late);
        }
        let Some(controller) = controller.filter(|_| self.in_flight.is_none()) else {
            return;
        };
        let request = CreateTopicsRequest {
            topics,
            validate_only: false,
        };
        let id = ctx.request(Channel::Forwarding, controller, request.into());
        self.in_flight = Some((id, controller, ctx.now + REQUEST_TIMEOUT));
    }

    /// Takes the answer to a request of this broker's own; the topics come with the metadata.
    pub fn on_response(&mut self, id: RequestId) {
        self.in_flight.take_if(|(sent, ..)| *sent == id);
    }

    pub fn on_disconnected(&mut self, peer: NodeId) {
        self.in_flight.take_if(|(_, to, _)| *to == peer);
    }
}
