//! Settings and quotas that an administrator has changed take effect, and only compacted topics are compacted.

use broker_core::config::{ByteRates, CleanupPolicy, ConfigChange, Properties, QuotaEntity, TopicConfig};
use broker_core::protocol::{ConfigResource, IncrementalAlterConfigsRequest, Request, Response};
use broker_core::trace::{Event, SegmentCleaned};
use broker_core::types::{NodeId, Offset, TopicId};

use crate::deadline::{Deadline, Excuses, Who, slack};
use crate::model::versions::Versions;
use crate::model::wire::Exchange;
use crate::model::{Model, ReplicaRef, Scene};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::Check;

/// wrong-answer: a confirmed change of configs or quotas is in the committed metadata. All other rules take them from
/// there, so none of those would notice a change that the controller has dropped.
#[derive(Default)]
pub(crate) struct AlteredConfigs {
    topics: Versions<TopicId, (TopicConfig, Properties)>,
    brokers: Versions<Option<NodeId>, Properties>,
    quotas: Versions<QuotaEntity, ByteRates>,
}

impl Rule for AlteredConfigs {
    const EVIDENCE: Tier = Tier::Brokers;

    #[inline]
    fn fact(&mut self, scene: &mut Scene<'_>, _: &Model, event: &Event) {
        let now = scene.at.time;
        match event {
            Event::TopicCreated(fact) => {
                let settings = ((*fact.config).clone(), Vec::new());
                self.topics.add(fact.topic, fact.offset, now, settings);
            }
            Event::TopicConfigured(fact) => {
                let settings = ((*fact.config).clone(), fact.overrides.clone());
                self.topics.add(fact.topic, fact.offset, now, settings);
            }
            Event::BrokerConfigured(fact) => self.brokers.add(fact.broker, fact.offset, now, fact.configs.clone()),
            Event::QuotaChanged(fact) => self.quotas.add((*fact.entity).clone(), fact.offset, now, fact.rates),
            _ => {}
        }
    }

    fn control_response_sent(
        &mut self,
        scene: &mut Scene<'_>,
        model: &Model,
        exchange: &Exchange,
        response: &Response,
    ) {
        match (exchange.request(), response) {
            (Some(Request::IncrementalAlterConfigs(request)), Response::IncrementalAlterConfigs(response))
                if response.error.is_ok() && !request.validate_only =>
            {
                self.check_configs(scene, model, exchange, request)
            }
            (Some(Request::AlterClientQuotas(request)), Response::AlterClientQuotas(response))
                if response.error.is_ok() && !request.validate_only =>
            {
                for (kind, rate) in &request.changes {
                    let mut versions = self.quotas.since(&request.entity, exchange.sent);
                    if !versions.any(|rates| rates.and_then(|rates| rates.get(*kind)) == *rate) {
                        violation!(scene, exchange, Check::WrongAnswer => "a quota was reported as changed but is not",
                            "the new {} of {} is not in the committed metadata", kind.key(), request.entity);
                    }
                }
            }
            _ => {}
        }
    }
}

impl AlteredConfigs {
    fn check_configs(
        &self,
        scene: &mut Scene<'_>,
        model: &Model,
        exchange: &Exchange,
        request: &IncrementalAlterConfigsRequest,
    ) {
        for (key, change) in &request.changes {
            let value = match change {
                ConfigChange::Set(value) => Some(value.trim()),
                ConfigChange::Delete => None,
                ConfigChange::Append(_) | ConfigChange::Subtract(_) => continue,
            };
            let has_text = |properties: Option<&Properties>| {
                let entry = properties.into_iter().flatten().find(|(name, _)| name == key);
                entry.map(|(_, text)| text.trim()) == value
            };
            let has_value = |(config, overrides): &(TopicConfig, Properties)| {
                let mut changed = config.clone();
                match value.and_then(|value| changed.parse_setting(key, value)) {
                    Some(()) => changed == *config,
                    None => has_text(Some(overrides)),
                }
            };
            let (is_committed, shape) = match request.resource {
                ConfigResource::Topic => {
                    let topics = model
                        .partitions_of(&request.topic.0)
                        .map(|partition| &partition.id.topic);
                    let mut versions = topics.flat_map(|id| self.topics.since(id, exchange.sent)).flatten();
                    (
                        versions.any(has_value),
                        "a topic setting was reported as changed but is not",
                    )
                }
                ConfigResource::Broker(broker) => {
                    let mut versions = self.brokers.since(&broker, exchange.sent);
                    (
                        versions.any(has_text),
                        "a broker setting was reported as changed but is not",
                    )
                }
                ConfigResource::Group => return,
            };
            if !is_committed {
                violation!(scene, exchange, Check::WrongAnswer => shape,
                    "it confirmed {key}={}, which is not in the committed metadata", value.unwrap_or("null"));
            }
        }
    }
}

/// C2: the cleaner leaves a topic alone unless its `cleanup.policy` has `compact`.
#[derive(Default)]
pub(crate) struct CleanupPolicies;

impl Rule for CleanupPolicies {
    const EVIDENCE: Tier = Tier::Brokers;

    fn segment_cleaned(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, _: &SegmentCleaned, _: &[Offset]) {
        let promise = &replica.partition.promise;
        if !promise.is_declared || promise.cleanup_policy != CleanupPolicy::Delete {
            return;
        }
        // A pass that began under an earlier policy may finish.
        if scene.is_overdue(Deadline::new(
            Who::Node(replica.node),
            Excuses::Io,
            promise.since,
            slack::PROGRESS,
        )) {
            violation!(scene, replica, Check::C2 => "a topic was compacted against its cleanup.policy",
                "compacted a segment, although cleanup.policy is delete");
        }
    }
}
