//! Validates workers that are members of a share group.

use core::time::Duration;

use broker_core::config::{AcknowledgementMode, Difference, Library};

use super::Validator;
use crate::faults::reset_offsets::ResetOffsets;
use crate::scenario::{CommitMode, OnFailure, ShareMember, WorkerGroup, WorkerProgram};
use crate::toml_file::libraries::title;

/// The settings that Java's share consumer rejects at startup, each with the group config that replaces it, if any.
const REFUSED_SETTINGS: &[(&str, Option<&str>)] = &[
    ("auto.offset.reset", Some("share.auto.offset.reset")),
    ("isolation.level", Some("share.isolation.level")),
    ("session.timeout.ms", Some("share.session.timeout.ms")),
    ("heartbeat.interval.ms", Some("share.heartbeat.interval.ms")),
    ("group.instance.id", None),
    ("group.protocol", None),
    ("group.remote.assignor", None),
    ("partition.assignment.strategy", None),
    ("interceptor.classes", None),
];

/// A shorter interval would flood a trial with lock renewals.
const SHORTEST_RENEWAL: Duration = Duration::from_millis(10);

impl Validator<'_> {
    pub(super) fn share_workers(&mut self) {
        let scenario = self.scenario;
        for (index, workers) in scenario.workers.iter().enumerate() {
            let Some(share) = &workers.share else { continue };
            let path = format!("workers.{index}");
            if !scenario.cluster.config.version.has(Difference::ShareGroups) {
                let hint = "set `version = \"4.4\"` in `[cluster]`";
                self.add(&format!("{path}.share"), "share groups need Kafka 4.4", hint);
            }
            let mut others = scenario.workers.iter();
            if let Some(other) = others.find(|other| other.group == workers.group && !other.is_share()) {
                let message = format!("`{}` is the consumer group of `{}`", workers.group, other.name);
                self.add(
                    &format!("{path}.share"),
                    message,
                    "a share group needs a `group` of its own",
                );
            }
            let library = workers.consumer.trial_client;
            if !matches!(
                library,
                Library::Java | Library::Spring | Library::Librdkafka | Library::FranzGo
            ) {
                let message = format!("{} has no share consumer", title(library));
                self.add(&format!("{path}.share"), message, "remove this, or use another library");
            }
            self.share_program(&path, workers);
            self.share_acknowledgements(&path, workers, share);
            for (key, replacement) in REFUSED_SETTINGS {
                let key_path = format!("{path}.consumer.{key}");
                if self.spans.contains_key(&key_path) {
                    let hint = match replacement {
                        Some(config) => format!("set `{config}` in `[[groups]]` instead"),
                        None => "remove it".to_owned(),
                    };
                    self.add(&key_path, format!("Kafka's share consumer refuses `{key}`"), hint);
                }
            }
        }
        let is_share_group = |group: &str| {
            let mut workers = scenario.workers.iter();
            workers.any(|workers| workers.is_share() && workers.group == group)
        };
        for (index, planned) in scenario.faults.iter().enumerate() {
            if let Some(reset) = planned.fault.of_kind::<ResetOffsets>()
                && is_share_group(&reset.group)
            {
                self.add(
                    &format!("faults.{index}.reset_offsets.group"),
                    "`reset_offsets` changes committed offsets, and a share group has none",
                    "name a consumer group",
                );
            }
        }
        for (index, producers) in scenario.producers.iter().enumerate() {
            let Some(backpressure) = &producers.backpressure else {
                continue;
            };
            if is_share_group(&backpressure.group) {
                self.add(
                    &format!("producers.{index}.backpressure.group"),
                    "`backpressure` watches committed offsets, and a share group has none",
                    "name a consumer group",
                );
            }
        }
    }

    fn share_program(&mut self, path: &str, workers: &WorkerGroup) {
        if workers.pattern.is_some() {
            let message = "a share consumer cannot subscribe by pattern";
            self.add(&format!("{path}.pattern"), message, "name the topics with `topics`");
        }
        if !matches!(workers.program, WorkerProgram::Plain | WorkerProgram::Transform { .. }) {
            self.add(
                &format!("{path}.program"),
                "members of a share group are `plain` or `transform`",
                "the broker retries for them: set `share.delivery.count.limit` and `errors.deadletterqueue.topic.name` \
                 in `[[groups]]`",
            );
        }
        if workers.commit_last_record {
            self.add(
                &format!("{path}.commit_last_record"),
                "a share consumer acknowledges records, and commits no offsets",
                "remove this, or `share`",
            );
        }
        if matches!(
            workers.commit,
            CommitMode::AsyncPool { .. } | CommitMode::Transaction | CommitMode::None
        ) {
            self.add(
                &format!("{path}.commit"),
                "a share consumer cannot acknowledge records in this way",
                "use `before`, `after`, `async` or `auto`",
            );
        }
    }

    fn share_acknowledgements(&mut self, path: &str, workers: &WorkerGroup, share: &ShareMember) {
        let renew = format!("{path}.share.renew");
        if share.renew.is_some_and(|interval| interval < SHORTEST_RENEWAL) {
            self.add(
                &renew,
                "`renew` is too short",
                "at least 10ms; a third of the lock duration is usual",
            );
        }
        let (message, hint) = if workers.consumer.share_acknowledgement_mode == AcknowledgementMode::Implicit {
            (
                "implicit acknowledgement can only accept records",
                "remove this, or `share.acknowledgement.mode`",
            )
        } else if workers.commit == CommitMode::Before {
            (
                "these workers accept each record before they process it",
                "remove this, or commit `after`",
            )
        } else {
            return;
        };
        if share.renew.is_some() {
            self.add(&renew, message, hint);
        }
        if share.on_failure == OnFailure::Reject {
            self.add(&format!("{path}.share.on_failure"), message, hint);
        }
    }
}
