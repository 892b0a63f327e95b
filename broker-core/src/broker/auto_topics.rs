//! Topics that a broker creates when a client first needs them (Kafka's `AutoTopicCreationManager`).

use alloc::vec::Vec;
use core::time::Duration;

use crate::config::{BrokerConfig, CleanupPolicy, Limit, TopicCompression, TopicConfig};
use crate::machine::{Channel, Context, Instant, RequestId};
use crate::protocol::{CoordinatorType, CreateTopicsRequest, NewTopic};
use crate::sorted::SortedSet;
use crate::types::{NodeId, TopicName};

/// How long to wait for a CreateTopics response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum number of partitions waiting to be created, which is Kafka's limit for one CreateTopics request.
const MAX_WAITING_PARTITIONS: u32 = 10_000;

pub(super) struct AutoTopics {
    /// `__consumer_offsets`, which the first FindCoordinator for a group creates.
    offsets: NewTopic,
    /// `__transaction_state`, which the first FindCoordinator for a transactional id creates.
    transactions: NewTopic,
    /// `__share_group_state`, which the first FindCoordinator for a share partition creates.
    share_state: NewTopic,
    /// The template for all other topics, without a name. `None` unless `auto.create.topics.enable` is set.
    default_topic: Option<NewTopic>,
    /// Topics that clients named while a request was in flight or no controller was known.
    waiting: SortedSet<TopicName>,
    /// The pending request to the controller, with its deadline. It is never retried, because a client that still needs
    /// the topic asks again.
    in_flight: Option<(RequestId, NodeId, Instant)>,
}

impl AutoTopics {
    pub fn new(config: &BrokerConfig) -> AutoTopics {
        let (partitions, replicas) = (config.num_partitions, config.default_replication_factor);
        let default_topic = || NewTopic::new("".into(), partitions, replicas, config.topic_defaults());
        AutoTopics {
            offsets: NewTopic::internal(CoordinatorType::Group, config),
            transactions: NewTopic::internal(CoordinatorType::Transaction, config),
            share_state: NewTopic::internal(CoordinatorType::Share, config),
            default_topic: config.auto_create_topics_enable.then(default_topic),
            waiting: SortedSet::new(),
            in_flight: None,
        }
    }

    /// The name of the topic in which coordinators of this type keep their state.
    pub fn internal(&self, of: CoordinatorType) -> &TopicName {
        &self.template(of).name
    }

    fn template(&self, of: CoordinatorType) -> &NewTopic {
        match of {
            CoordinatorType::Group => &self.offsets,
            CoordinatorType::Transaction => &self.transactions,
            CoordinatorType::Share => &self.share_state,
        }
    }

    pub fn create_internal(&mut self, ctx: &mut Context<'_>, controller: Option<NodeId>, of: CoordinatorType) {
        if let Some(controller) = self.available_controller(ctx, controller) {
            self.request(ctx, controller, [self.template(of).clone()].into());
        }
    }

    /// Queues the topics of a Metadata request for creation, if that is enabled. Topics over the limit are dropped, and
    /// the client asks again.
    pub fn enqueue<'a>(&mut self, names: impl Iterator<Item = &'a TopicName>) {
        let Some(default_topic) = &self.default_topic else {
            return;
        };
        let max_topics = (MAX_WAITING_PARTITIONS / default_topic.partitions.max(1)).max(1) as usize;
        for name in names.take(max_topics.saturating_sub(self.waiting.len())) {
            self.waiting.insert(name.clone());
        }
    }

    /// Requests the creation of the queued topics, once a controller is available.
    #[inline]
    pub fn drive(&mut self, ctx: &mut Context<'_>, controller: Option<NodeId>) {
        if !self.waiting.is_empty() {
            self.create_waiting(ctx, controller);
        }
    }

    #[cold]
    fn create_waiting(&mut self, ctx: &mut Context<'_>, controller: Option<NodeId>) {
        if let Some(controller) = self.available_controller(ctx, controller)
            && let Some(default_topic) = &self.default_topic
        {
            let new = |name: TopicName| match &*name.0 {
                TopicName::CONSUMER_OFFSETS => self.offsets.clone(),
                TopicName::TRANSACTION_STATE => self.transactions.clone(),
                TopicName::SHARE_GROUP_STATE => self.share_state.clone(),
                _ => NewTopic {
                    name,
                    ..default_topic.clone()
                },
            };
            let topics = core::mem::take(&mut self.waiting).into_iter().map(new).collect();
            self.request(ctx, controller, topics);
        }
    }

    /// The controller, unless a request to it is in flight or has just timed out.
    fn available_controller(&mut self, ctx: &mut Context<'_>, controller: Option<NodeId>) -> Option<NodeId> {
        if let Some((_, late, _)) = self.in_flight.take_if(|(_, _, give_up_at)| *give_up_at <= ctx.now) {
            // Close the connection, so that the next request uses a new one.
            ctx.out.time_out(Channel::Forwarding, late);
            return None;
        }
        controller.filter(|_| self.in_flight.is_none())
    }

    fn request(&mut self, ctx: &mut Context<'_>, controller: NodeId, topics: Vec<NewTopic>) {
        let request = CreateTopicsRequest {
            topics,
            validate_only: false,
        };
        let id = ctx.request(Channel::Forwarding, controller, request.into());
        self.in_flight = Some((id, controller, ctx.now + REQUEST_TIMEOUT));
    }

    /// Clears the pending request. The response is ignored, since the new topics arrive through the metadata log.
    pub fn on_response(&mut self, id: RequestId) {
        self.in_flight.take_if(|(sent, ..)| *sent == id);
    }

    pub fn on_disconnected(&mut self, peer: NodeId) {
        self.in_flight.take_if(|(_, to, _)| *to == peer);
    }
}

impl NewTopic {
    /// The topic in which coordinators of this type keep their state, as a broker with this config creates it.
    pub fn internal(coordinator: CoordinatorType, config: &BrokerConfig) -> NewTopic {
        match coordinator {
            CoordinatorType::Group => NewTopic::new(
                TopicName::CONSUMER_OFFSETS.into(),
                config.offsets_topic_num_partitions,
                config.offsets_topic_replication_factor,
                TopicConfig {
                    segment_bytes: config.offsets_topic_segment_bytes,
                    // Committed offsets expire with their groups, not by the age of the records.
                    cleanup_policy: CleanupPolicy::Compact,
                    ..config.topic_defaults()
                },
            ),
            CoordinatorType::Transaction => NewTopic::new(
                TopicName::TRANSACTION_STATE.into(),
                config.transaction_state_log_num_partitions,
                config.transaction_state_log_replication_factor,
                TopicConfig {
                    segment_bytes: config.transaction_state_log_segment_bytes,
                    cleanup_policy: CleanupPolicy::Compact,
                    min_insync_replicas: config.transaction_state_log_min_isr,
                    compression_type: TopicCompression::Uncompressed,
                    unclean_leader_election_enable: false,
                    ..config.topic_defaults()
                },
            ),
            CoordinatorType::Share => NewTopic::new(
                TopicName::SHARE_GROUP_STATE.into(),
                config.share_coordinator_state_topic_num_partitions,
                config.share_coordinator_state_topic_replication_factor,
                TopicConfig {
                    segment_bytes: config.share_coordinator_state_topic_segment_bytes,
                    // Updates are deltas, so compaction would lose state. The coordinator deletes old records itself.
                    cleanup_policy: CleanupPolicy::Delete,
                    retention_ms: Limit::NONE,
                    min_insync_replicas: config.share_coordinator_state_topic_min_isr.into(),
                    compression_type: TopicCompression::Producer,
                    ..config.topic_defaults()
                },
            ),
        }
    }
}
