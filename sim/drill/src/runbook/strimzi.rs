//! The steps for a cluster that Strimzi manages. Its operators would revert what Kafka's tools change.

use std::collections::BTreeMap;

use reports::escape::{json_line, shell_word};
use serde_json::{Map, Value, json};

use super::changes::{Change, Changes, Cures, Placement};
use super::restarts::{Restart, check_of_default};
use super::settings::{NEW, OLD, Side};
use super::steps::{Step, Steps, throttle};
use super::text::{fenced, for_each, names};
use crate::operation::is_dynamic;
use crate::results::Strimzi;

const KUBECTL: &str = "kubectl \"${namespace[@]}\"";
const REBALANCE: &str = "trial-runbook";
/// The maximum number of resources that a step shows on the page. Longer lists go into a file.
const INLINE_RESOURCES: usize = 3;

/// The mechanism that moves a topic's replicas.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mover {
    Tools,
    /// The Topic Operator, which has Cruise Control carry out a change of `spec.replicas`.
    TopicOperator,
    /// A `KafkaRebalance`, which covers all topics.
    Rebalance,
}

/// A merge patch of the `spec` of some resources of one kind.
struct Patch<'a> {
    kind: &'a str,
    names: Vec<String>,
    spec: Value,
}

impl Steps<'_> {
    pub(super) fn has_resource(&self, topic: &str) -> bool {
        let strimzi = self.present.strimzi.as_ref();
        strimzi.is_some_and(|strimzi| strimzi.topics.contains_key(topic))
    }

    pub(super) fn mover(&self, topic: &str, placement: &Placement) -> Mover {
        let Some(strimzi) = &self.present.strimzi else {
            return Mover::Tools;
        };
        // Do not ask the user to deploy Cruise Control. That restarts the brokers, which takes topics with too few
        // replicas offline, or loses them on ephemeral storage.
        if !strimzi.cruise_control {
            Mover::Tools
        } else if placement.factor == placement.from_factor {
            Mover::Rebalance
        } else if self.has_resource(topic) {
            Mover::TopicOperator
        } else {
            Mover::Tools
        }
    }

    pub(super) fn change_replicas(&mut self, step: &mut Step, topics: &[&str], from_factor: u32, factor: u32) {
        step.say(
            "The Topic Operator has Cruise Control add the replicas, once that has enough metrics, which takes some \
             minutes after its start. Cruise Control's `default.replication.throttle` limits the traffic; it has no \
             limit by default. The brokers that receive replicas need the disk space.",
        );
        let patch = self.topics(topics, json!({ "replicas": factor }));
        self.patch(
            step,
            &patch,
            Some(json!({ "replicas": from_factor })),
            "This deletes the added replicas.",
        );
    }

    /// The commands that pause and resume reconciliation of these topics' resources, if needed. Without Cruise Control,
    /// the Topic Operator would delete a move's throttle from a topic within two minutes.
    pub(super) fn pause_topics(&mut self, topics: &[String]) -> Option<[Vec<String>; 2]> {
        let strimzi = self
            .present
            .strimzi
            .as_ref()
            .filter(|strimzi| !strimzi.cruise_control)?;
        let resources = topics.iter().filter_map(|topic| strimzi.topics.get(topic));
        let resources = Vec::from_iter(resources.map(|name| format!("kafkatopic/{name}")));
        if resources.is_empty() {
            return None;
        }
        let array = self.array("resources", &resources);
        let annotate = format!("{KUBECTL} annotate --overwrite \"${{resources[@]}}\" strimzi.io/pause-reconciliation");
        let wait = format!("{KUBECTL} wait \"${{resources[@]}}\" --for=condition=ReconciliationPaused --timeout=5m");
        Some([
            vec![array, format!("{annotate}=true"), wait],
            vec![format!("{annotate}-")],
        ])
    }

    /// Updates the `KafkaTopic` resources to match the replication factor set with Kafka's tools.
    pub(super) fn declare_replicas(&mut self, cures: &Cures, topics: &[&str], from_factor: u32, factor: u32) {
        let topics = Vec::from_iter(topics.iter().copied().filter(|topic| self.has_resource(topic)));
        if topics.is_empty() {
            return;
        }
        let title = format!("Declare the new replicas of {}", names(topics.iter().copied()));
        let mut step = self.begin(title, cures);
        step.say(
            "Without Cruise Control, the Topic Operator cannot change a replication factor. It reports these resources \
             as not ready until they agree with the topics.",
        );
        let patch = self.topics(&topics, json!({ "replicas": factor }));
        let undo = "Unlike the others, undo this step after the one before it.";
        self.patch(&mut step, &patch, Some(json!({ "replicas": from_factor })), undo);
        self.list.push(step);
    }

    pub(super) fn change_config(
        &mut self,
        step: &mut Step,
        topics: &[&str],
        settings: &BTreeMap<String, Change>,
        undo: &str,
    ) {
        let patch = self.topics(topics, json!({ "config": values(settings, NEW) }));
        self.patch(step, &patch, Some(json!({ "config": values(settings, OLD) })), undo);
    }

    /// `count` is the new number of partitions, in decimal.
    pub(super) fn change_partitions(&mut self, step: &mut Step, topic: &str, count: &str) {
        let patch = self.topics(&[topic], json!({ "partitions": value(count) }));
        self.patch(step, &patch, None, "");
    }

    pub(super) fn change_quotas(&mut self, step: &mut Step, user: &str, settings: &BTreeMap<String, Change>) {
        let spec = |side: Side| {
            let quotas = values(settings, side).into_iter();
            json!({ "quotas": Map::from_iter(quotas.map(|(name, rate)| (camel_case(&name), rate))) })
        };
        let patch = Patch {
            kind: "KafkaUser",
            // A user that logs in with a certificate has this prefix in Kafka.
            names: vec![user.strip_prefix("CN=").unwrap_or(user).to_owned()],
            spec: spec(NEW),
        };
        self.patch(step, &patch, Some(spec(OLD)), "");
    }

    pub(super) fn change_kafka(&mut self, step: &mut Step, restart: &Restart) {
        step.say(
            "The Cluster Operator restarts the nodes in turn, unless it can change the settings while they run. It does not \
             wait for a partition that has no replica to spare, so first check the cluster:",
        );
        let brokers = Vec::from_iter(self.present.brokers.iter().map(u32::to_string)).join(" ");
        let can_stop = for_each(&format!("broker in {brokers}"), &["can_stop \"$broker\"".to_owned()]);
        let mut checks = vec!["no_throttle".to_owned(), "wait_until all_in_sync".to_owned()];
        checks.extend(check_of_default(&restart.settings));
        // Skip `can_stop` for dynamic settings, which need no restart. It would also block the step that lowers a
        // `min.insync.replicas` so high that no broker can stop.
        if !restart.racks.is_empty() || !restart.settings.keys().all(|name| is_dynamic(name)) {
            checks.push(can_stop);
        }
        step.run_tools(&checks);
        let (mut new, mut old) = (Map::new(), Map::new());
        if !restart.settings.is_empty() {
            new.insert("config".to_owned(), values(&restart.settings, NEW).into());
            old.insert("config".to_owned(), values(&restart.settings, OLD).into());
        }
        if restart
            .settings
            .keys()
            .any(|name| name.starts_with("broker.") || name.starts_with("controller."))
        {
            step.say(
                "**Strimzi ignores most options that start with `broker.` or `controller.`,** and only logs a warning. \
                 Check that the API reference of your release lists these among the exceptions.",
            );
        }
        if !restart.racks.is_empty() {
            step.say("Each broker gets its rack from this label of its Kubernetes node, which every node must have.");
            new.insert(
                "rack".to_owned(),
                json!({ "topologyKey": "topology.kubernetes.io/zone" }),
            );
            old.insert("rack".to_owned(), Value::Null);
        }
        let patch = self.kafka(json!({ "kafka": new }));
        self.patch(
            step,
            &patch,
            Some(json!({ "kafka": old })),
            "This restarts the nodes again.",
        );
    }

    pub(super) fn rebalance(&mut self, changes: &Changes) {
        let mut cures = Cures::new();
        for (topic, placement) in &changes.placements {
            if self.mover(topic, placement) == Mover::Rebalance {
                cures.extend(&placement.cures);
            }
        }
        if cures.is_empty() {
            return;
        }
        let mut step = self.begin("Spread the replicas with Cruise Control".to_owned(), &cures);
        // If brokers may have been added, use the default goals, since only those move replicas to new brokers.
        let spec = if changes.provisions.is_empty() {
            // Cruise Control refuses `RackAwareGoal` if any topic has more replicas than there are racks.
            json!({ "goals": ["RackAwareDistributionGoal"], "skipHardGoalCheck": true })
        } else {
            json!({})
        };
        let mut resource = json!({ "spec": spec });
        resource["spec"]["replicationThrottle"] = throttle(self.present).into();
        let labels = json!({ "labels": { "strimzi.io/cluster": self.strimzi().cluster } });
        let text = self.header("KafkaRebalance", REBALANCE) + &yaml(&labels, 1) + &yaml(&resource, 0);
        step.say(
            "Cruise Control makes a plan of its own, for all topics, and removes its throttle at the end. Read its \
             proposal, which the first block prints, before you approve it with the second.",
        );
        step.blocks.push(fenced("yaml", &text));
        let file = self.file("rebalance.yaml", text);
        let rebalance = format!("kafkarebalance/{REBALANCE}");
        // kubectl treats a negative timeout as one week.
        let wait = |condition| format!("{KUBECTL} wait {rebalance} --for=condition={condition} --timeout=-1s");
        step.run(&[
            format!("{KUBECTL} create --filename {file}"),
            wait("ProposalReady"),
            format!("{KUBECTL} describe {rebalance}"),
        ]);
        step.run(&[
            format!("{KUBECTL} annotate {rebalance} strimzi.io/rebalance=approve"),
            wait("Ready"),
            format!("{KUBECTL} delete {rebalance}"),
        ]);
        step.undo("Replicas that have moved stay where they are. This stops the rest:");
        step.run(&[format!(
            "{KUBECTL} annotate --overwrite {rebalance} strimzi.io/rebalance=stop"
        )]);
        self.list.push(step);
    }

    fn strimzi(&self) -> &Strimzi {
        self.present.strimzi.as_ref().expect("only Strimzi has resources")
    }

    fn kafka(&self, spec: Value) -> Patch<'static> {
        Patch {
            kind: "Kafka",
            names: vec![self.strimzi().cluster.clone()],
            spec,
        }
    }

    /// A patch of these topics' resources. Every topic must have a `KafkaTopic`.
    fn topics(&self, topics: &[&str], spec: Value) -> Patch<'static> {
        Patch {
            kind: "KafkaTopic",
            names: Vec::from_iter(topics.iter().map(|topic| self.strimzi().topics[*topic].clone())),
            spec,
        }
    }

    /// Shows the changed fields of the resources, and the commands that patch them. `old` is the `spec` that undoes the
    /// patch.
    fn patch(&mut self, step: &mut Step, patch: &Patch<'_>, old: Option<Value>, undo: &str) {
        let spec = yaml(&json!({ "spec": patch.spec }), 0);
        let documents = Vec::from_iter(patch.names.iter().map(|name| self.header(patch.kind, name) + &spec));
        if documents.len() <= INLINE_RESOURCES {
            step.blocks.push(fenced("yaml", &documents.join("---\n")));
        } else {
            let file = self.file("resources.yaml", documents.join("---\n"));
            step.say(&format!(
                "`{file}` has all {} resources. This is the first:",
                documents.len()
            ));
            step.blocks.push(fenced("yaml", &documents[0]));
        }
        let kind = patch.kind.to_lowercase();
        let resources = Vec::from_iter(patch.names.iter().map(|name| format!("{kind}/{name}")));
        let resources = self.array("resources", &resources);
        let commands = |spec: &Value| {
            let patch = shell_word(&json!({ "spec": spec }).to_string());
            // Patch the resources one by one, so that Cruise Control moves one topic at a time.
            let loop_body = [
                format!("{KUBECTL} patch \"$resource\" --type merge --patch {patch}"),
                "wait_until is_reconciled \"$resource\"".to_owned(),
            ];
            [
                resources.clone(),
                for_each("resource in \"${resources[@]}\"", &loop_body),
            ]
        };
        step.run(&commands(&patch.spec));
        if let Some(old) = old {
            step.undo(undo);
            step.run(&commands(&old));
        }
    }

    /// The YAML of a resource up to the end of its `metadata`.
    fn header(&self, kind: &str, name: &str) -> String {
        let strimzi = self.strimzi();
        let mut resource = json!({ "apiVersion": strimzi.api_version, "kind": kind, "metadata": { "name": name } });
        if let Some(namespace) = &strimzi.namespace {
            resource["metadata"]["namespace"] = json!(namespace);
        }
        yaml(&resource, 0)
    }
}

fn values(settings: &BTreeMap<String, Change>, side: Side) -> Map<String, Value> {
    Map::from_iter(
        settings
            .iter()
            .map(|(name, change)| (name.clone(), value(side(change)))),
    )
}

/// Converts a setting's value to JSON. An empty value becomes null, which removes the field in a merge patch.
fn value(text: &str) -> Value {
    match (text, text.parse::<i64>()) {
        ("", _) => Value::Null,
        ("true" | "false", _) => (text == "true").into(),
        // Keep larger numbers as strings, since tools that parse numbers as floats would round them.
        (_, Ok(number)) if number.unsigned_abs() < 1 << 53 => number.into(),
        _ => text.into(),
    }
}

/// `producer_byte_rate` becomes `producerByteRate`.
fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let mut camel = words.next().unwrap_or_default().to_owned();
    for word in words {
        let mut letters = word.chars();
        camel.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        camel.extend(letters);
    }
    camel
}

/// The fields of an object as YAML. Anything but a nested object is written as JSON, which YAML includes.
fn yaml(object: &Value, depth: usize) -> String {
    let mut text = String::new();
    for (key, value) in object.as_object().into_iter().flatten() {
        text += &format!("{}{}:", "  ".repeat(depth), scalar(&json!(key)));
        match value {
            Value::Object(fields) if !fields.is_empty() => text += &format!("\n{}", yaml(value, depth + 1)),
            _ => text += &format!(" {}\n", scalar(value)),
        }
    }
    text
}

fn scalar(value: &Value) -> String {
    const KEYWORDS: [&str; 9] = ["y", "n", "yes", "no", "on", "off", "true", "false", "null"];
    let is_plain = |text: &&str| {
        text.starts_with(|c: char| c.is_ascii_alphabetic())
            && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-/".contains(c))
            && !KEYWORDS.contains(&text.to_lowercase().as_str())
    };
    match value.as_str().filter(is_plain) {
        Some(text) => text.to_owned(),
        None => json_line(&value.to_string()),
    }
}
