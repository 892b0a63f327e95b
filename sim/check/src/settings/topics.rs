//! Topic settings that an administrator has changed take effect, and only compacted topics are compacted.

use broker_core::config::{ConfigChange, TopicConfig};
use broker_core::protocol::{ConfigResource, Request, Response};
use broker_core::trace::{Event, SegmentCleaned};
use broker_core::types::{Offset, TopicId};

use crate::deadline::{Deadline, Excuses, Who, slack};
use crate::history::SimTime;
use crate::model::groups::sessions::GroupExchange;
use crate::model::{Model, ReplicaRef, Scene};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::Check;

/// wrong-answer: a successful IncrementalAlterConfigs request is in the committed metadata. All other rules take a
/// topic's settings from there.
#[derive(Default)]
pub(crate) struct AlteredConfigs(Vec<Committed>);

struct Committed {
    at: SimTime,
    offset: Offset,
    topic: TopicId,
    config: TopicConfig,
}

impl Rule for AlteredConfigs {
    const EVIDENCE: Tier = Tier::Brokers;

    #[inline]
    fn fact(&mut self, scene: &mut Scene<'_>, _: &Model, event: &Event) {
        let (offset, topic, config) = match event {
            Event::TopicCreated(fact) => (fact.offset, fact.topic, &*fact.config),
            Event::TopicConfigured(fact) => (fact.offset, fact.topic, &*fact.config),
            _ => return,
        };
        // Every node traces the record.
        if self.0.last().is_none_or(|last| last.offset < offset) {
            self.0.push(Committed {
                at: scene.at.time,
                offset,
                topic,
                config: config.clone(),
            });
        }
    }

    fn group_response_sent(
        &mut self,
        scene: &mut Scene<'_>,
        model: &Model,
        exchange: GroupExchange<'_>,
        response: &Response,
    ) {
        let (Request::IncrementalAlterConfigs(request), Response::IncrementalAlterConfigs(response)) =
            (exchange.request, response)
        else {
            return;
        };
        if request.resource != ConfigResource::Topic || request.validate_only || !response.error.is_ok() {
            return;
        }
        let is_named = |topic| {
            model
                .partitions_of(&request.topic.0)
                .any(|partition| partition.id.topic == topic)
        };
        let history: Vec<&Committed> = self.0.iter().filter(|committed| is_named(committed.topic)).collect();
        let replaced = history
            .partition_point(|committed| committed.at < exchange.sent)
            .saturating_sub(1);
        for (key, change) in &request.changes {
            let ConfigChange::Set(value) = change else { continue };
            let has_value = |committed: &&Committed| {
                let mut changed = committed.config.clone();
                changed.parse_setting(key, value);
                changed == committed.config
            };
            if !history[replaced..].iter().any(has_value) {
                let (server, topic) = (scene.nodes.named(exchange.server), &request.topic);
                violation!(scene, server, Check::WrongAnswer => "a topic setting was reported as changed but is not",
                    "confirmed {key}={value} for {topic}, which is not in the committed metadata");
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
        if !promise.is_declared || promise.cleanup_policy.compacts() {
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
