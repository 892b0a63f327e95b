//! Settings and quotas that an administrator has changed take effect, and only compacted topics are compacted.

use broker_core::config::{ByteRates, CleanupPolicy, ConfigChange, Properties, QuotaEntity, TopicConfig};
use broker_core::protocol::{ConfigResource, IncrementalAlterConfigsRequest, Request, Response};
use broker_core::trace::{Event, SegmentCleaned};
use broker_core::types::{NodeId, Offset, TopicId};

use crate::deadline::{Deadline, Excuses, Scope, slack};
use crate::model::versions::Versions;
use crate::model::wire::Exchange;
use crate::model::{Context, Model, ReplicaRef};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::Check;

/// wrong-answer: a confirmed change of configs or quotas is in the committed metadata. All other rules read their
/// settings from that metadata, so they would not notice a change that the controller dropped.
#[derive(Default)]
pub(crate) struct AlteredConfigs {
    topics: Versions<TopicId, (TopicConfig, Properties)>,
    brokers: Versions<Option<NodeId>, Properties>,
    quotas: Versions<QuotaEntity, ByteRates>,
}

impl Rule for AlteredConfigs {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn event(&mut self, ctx: &mut Context<'_>, _: &Model, event: &Event) {
        let now = ctx.at.time;
        match event {
            Event::TopicCreated(event) => {
                let settings = ((*event.config).clone(), Vec::new());
                self.topics.add(event.topic, event.offset, now, settings);
            }
            Event::TopicConfigured(event) => {
                let settings = ((*event.config).clone(), event.overrides.clone());
                self.topics.add(event.topic, event.offset, now, settings);
            }
            Event::BrokerConfigured(event) => self.brokers.add(event.broker, event.offset, now, event.configs.clone()),
            Event::QuotaChanged(event) => self.quotas.add((*event.entity).clone(), event.offset, now, event.rates),
            _ => {}
        }
    }

    fn control_response_sent(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        exchange: &Exchange,
        response: &Response,
    ) {
        match (exchange.request(), response) {
            (Some(Request::IncrementalAlterConfigs(request)), Response::IncrementalAlterConfigs(response))
                if response.error.is_ok() && !request.validate_only =>
            {
                self.check_configs(ctx, model, exchange, request)
            }
            (Some(Request::AlterClientQuotas(request)), Response::AlterClientQuotas(response))
                if response.error.is_ok() && !request.validate_only =>
            {
                for (kind, rate) in &request.changes {
                    let mut versions = self.quotas.since(&request.entity, exchange.sent);
                    if !versions.any(|rates| rates.and_then(|rates| rates.get(*kind)) == *rate) {
                        violation!(ctx, exchange, Check::WrongResponse => "a quota was reported as changed but is not",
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
        ctx: &mut Context<'_>,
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
            let (is_committed, category) = match request.resource {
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
                violation!(ctx, exchange, Check::WrongResponse => category,
                    "it confirmed {key}={}, which is not in the committed metadata", value.unwrap_or("null"));
            }
        }
    }
}

/// C2: the cleaner leaves a topic alone unless its `cleanup.policy` has `compact`.
#[derive(Default)]
pub(crate) struct CleanupPolicies;

impl Rule for CleanupPolicies {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn segment_cleaned(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>, _: &SegmentCleaned, _: &[Offset]) {
        let guarantee = &replica.partition.guarantee;
        if !guarantee.is_declared || guarantee.cleanup_policy != CleanupPolicy::Delete {
            return;
        }
        // A cleaner pass that began under an earlier policy may finish.
        if ctx.is_overdue(Deadline::new(
            Scope::Node(replica.node),
            Excuses::Io,
            guarantee.since,
            slack::PROGRESS,
        )) {
            violation!(ctx, replica, Check::C2 => "a topic was compacted against its cleanup.policy",
                "compacted a segment, although cleanup.policy is delete");
        }
    }
}
