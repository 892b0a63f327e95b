//! KEDA's `ScaledObject`, which becomes `autoscale` of the workers in its trigger's group.

use sim_scenario::faults::valid_topic_name;
use sim_scenario::nearest::nearest;
use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::writer::{inline, list, quoted};

use crate::library::stated;
use crate::message::Message;
use crate::placeholders::is_unresolved;
use crate::source::{Autoscaler, Found, Settings};
use crate::yaml::Node;

const BEHAVIOR: &str = "spec.advanced.horizontalPodAutoscalerConfig.behavior";

/// The annotations that pause scaling begin with this.
const PAUSED: &str = "autoscaling.keda.sh/paused";

/// The keys of a trigger that a scenario has too. No other is copied, since some hold secrets.
const OF_TRIGGER: [&str; 8] = [
    "lagThreshold",
    "activationLagThreshold",
    "offsetResetPolicy",
    "scaleToZeroOnInvalidOffset",
    "allowIdleConsumers",
    "excludePersistentLag",
    "limitToPartitionsWithLag",
    "ensureEvenDistributionOfPartitions",
];

/// They change KEDA's decisions, and Trial does not model them.
const NOT_MODELLED: [&str; 4] = [
    "spec.idleReplicaCount",
    "spec.initialCooldownPeriod",
    "spec.fallback",
    "spec.advanced.scalingModifiers",
];

impl Autoscaler {
    fn add(&mut self, key: &str, node: Option<&Node>, write: fn(&str) -> String, found: &mut Found) {
        let Some((node, text)) = node.zip(node.and_then(Node::text)) else {
            return;
        };
        if is_unresolved(text) {
            let why = "its value is a placeholder; put the real one into the scenario";
            return found.leave_out(&node.location(), &format!("`{key}`"), why);
        }
        self.lines.push((format!("{key} = {}", write(text)), node.location()));
    }
}

pub(crate) fn is_resource(node: &Node) -> bool {
    node.text_at("kind") == Some("ScaledObject")
}

/// Reads the `ScaledObject`s among Kubernetes resources. The consumers of all other files must have been found.
pub(crate) fn read(resources: &[Node], found: &mut Found) -> Result<(), Message> {
    for object in resources.iter().filter(|node| is_resource(node)) {
        let triggers = object.get("spec.triggers").map_or(&[][..], Node::items);
        let is_kafka = |trigger: &Node| matches!(trigger.text_at("type"), Some("kafka" | "apache-kafka"));
        let Some(first) = triggers.iter().position(is_kafka) else {
            let note = format!(
                "{}: skipped this ScaledObject, which has no Kafka trigger",
                object.location()
            );
            found.notes.push(note);
            continue;
        };
        for (_, other) in triggers.iter().enumerate().filter(|(index, _)| *index != first) {
            let what = format!("this `{}` trigger", other.text_at("type").unwrap_or_default());
            found.leave_out(&other.location(), &what, "workers scale by one Kafka trigger");
        }
        let trigger = &triggers[first];
        let mut autoscaler = autoscaler(object, trigger, found);
        let target = object.text_at("spec.scaleTargetRef.name");
        let is_target = |node: &&Node| node.get("spec.template").is_some() && node.text_at("metadata.name") == target;
        let pod = resources
            .iter()
            .find(is_target)
            .and_then(|node| node.get("spec.template.spec"));
        let grace = pod.and_then(|pod| pod.get("terminationGracePeriodSeconds"));
        autoscaler.add("terminationGracePeriodSeconds", grace, scalar, found);
        attach(trigger, autoscaler, pod.is_some(), found)?;
    }
    Ok(())
}

fn autoscaler(object: &Node, trigger: &Node, found: &mut Found) -> Autoscaler {
    let number = |path| object.text_at(path).and_then(|text| text.parse().ok());
    let mut autoscaler = Autoscaler {
        lines: Vec::new(),
        least: number("spec.minReplicaCount").unwrap_or(0),
        most: number("spec.maxReplicaCount").unwrap_or(100),
    };
    for key in OF_TRIGGER {
        autoscaler.add(key, trigger.get(&format!("metadata.{key}")), scalar, found);
    }
    for (key, node) in trigger.get("metadata").map_or(&[][..], Node::entries) {
        if let Some(meant) = nearest(key, OF_TRIGGER).filter(|meant| meant != key) {
            let why = format!("KEDA ignores it too; did you mean `{meant}`?");
            found.leave_out_harmless(&node.location(), &format!("`{key}`"), &why);
        }
    }
    for key in ["minReplicaCount", "maxReplicaCount"] {
        autoscaler.add(key, object.get(&format!("spec.{key}")), scalar, found);
    }
    for key in ["pollingInterval", "cooldownPeriod"] {
        let seconds = |text: &str| quoted(&format!("{text}s"));
        autoscaler.add(key, object.get(&format!("spec.{key}")), seconds, found);
    }
    for key in ["scaleUp", "scaleDown"] {
        if let Some(rules) = object.get(&format!("{BEHAVIOR}.{key}")) {
            autoscaler
                .lines
                .push((format!("{key} = {}", table(rules)), rules.location()));
        }
    }
    let is_stated = |node: &&Node| !matches!(node.text(), Some("AverageValue" | "false"));
    let of_object = NOT_MODELLED.map(|path| (path.to_owned(), object.get(path)));
    let of_trigger = ["metricType", "useCachedMetrics", "metadata.partitionLimitation"];
    let of_trigger = of_trigger.map(|path| (path.to_owned(), trigger.get(path).filter(is_stated)));
    let tolerances = ["scaleUp", "scaleDown"].map(|key| {
        let path = format!("{key}.tolerance");
        let node = object.get(&format!("{BEHAVIOR}.{path}"));
        (path, node)
    });
    let annotations = object.get("metadata.annotations").map_or(&[][..], Node::entries);
    let pauses = annotations
        .iter()
        .filter(|(key, node)| key.starts_with(PAUSED) && is_stated(&node));
    let pauses = pauses.map(|(key, node)| (key.clone(), Some(node)));
    for (path, node) in of_object.into_iter().chain(of_trigger).chain(tolerances).chain(pauses) {
        if let Some(node) = node {
            found.leave_out(&node.location(), &format!("`{path}`"), "Trial does not model it");
        }
    }
    autoscaler
}

/// KEDA's metadata has numbers and truth values as strings.
fn scalar(text: &str) -> String {
    let lower = text.to_lowercase();
    match (text.parse::<u64>(), lower.parse::<bool>()) {
        (Ok(number), _) => number.to_string(),
        (_, Ok(_)) => lower,
        _ => quoted(text),
    }
}

/// Scaling rules, or one of their policies, as an inline table.
fn table(node: &Node) -> String {
    let entries = node.entries().iter().filter_map(|(key, value)| match key.as_str() {
        "policies" if !value.items().is_empty() => Some(format!("{key} = {}", list(value.items().iter().map(table)))),
        "stabilizationWindowSeconds" | "selectPolicy" | "type" | "value" | "periodSeconds" => {
            Some(format!("{key} = {}", scalar(value.text()?)))
        }
        _ => None,
    });
    inline(entries)
}

/// Gives the autoscaler to the consumer of the trigger's group. Adds that consumer and its topic if no file has them.
fn attach(trigger: &Node, mut autoscaler: Autoscaler, shows_pod: bool, found: &mut Found) -> Result<(), Message> {
    let location = trigger.location();
    let is_known = |node: &&Node| node.text().is_some_and(|text| !is_unresolved(text));
    let Some(group) = trigger.get("metadata.consumerGroup").filter(is_known) else {
        let hint = "write the group's id as `consumerGroup`";
        return Err(Message::new(location, "this trigger does not name its group", hint));
    };
    let property = group.property("group.id");
    let name = property.value.clone();
    let is_member = |settings: &Settings| {
        settings.kinds.contains(&Kind::Consumer)
            && stated(settings, Kind::Consumer, "group.id").is_some_and(|id| id.value == name)
    };
    let members = Vec::from_iter(found.settings.iter().filter(|settings| is_member(settings)));
    if members.len() > 1 || members.iter().any(|settings| settings.autoscaler.is_some()) {
        let why = "its group has several kinds of consumer, or another autoscaler";
        found.leave_out(&location, "this trigger", why);
        return Ok(());
    }
    let topic = trigger
        .text_at("metadata.topic")
        .filter(|topic| valid_topic_name(topic).is_ok());
    if members.is_empty() {
        found.settings.push(Settings {
            title: location.clone(),
            name: name.clone(),
            kinds: vec![Kind::Consumer],
            properties: vec![property],
            topics: Vec::from_iter(topic.map(str::to_owned)),
            ..Settings::default()
        });
    }
    if let Some(topic) = topic {
        let is_topic = |settings: &Settings| settings.kinds == [Kind::Topic] && settings.name == topic;
        if !found.settings.iter().any(is_topic) {
            let sentence = format!("{topic} has the default number of partitions, which caps the workers of {name}");
            found.assumed.push(sentence);
            found.settings.push(Settings {
                title: location.clone(),
                name: topic.to_owned(),
                kinds: vec![Kind::Topic],
                ..Settings::default()
            });
        }
        autoscaler
            .lines
            .insert(0, (format!("topic = {}", quoted(topic)), location.clone()));
    } else if trigger.get("metadata.topic").is_some() {
        found.leave_out(
            &location,
            "`topic`",
            "it is no topic's name, so the lag of all topics counts",
        );
    }
    let grace = if shows_pod { "" } else { ", and gets 30 s to stop" };
    found
        .assumed
        .push(format!("a worker of {name} takes 10 s to start{grace}"));
    found
        .notes
        .push(format!("{location}: read as `autoscale` of group {name}"));
    let consumer = found.settings.iter_mut().find(|settings| is_member(settings));
    let consumer = consumer.expect("one was found or added");
    if let Some(topic) =
        topic.filter(|topic| !consumer.topics.is_empty() && !consumer.topics.iter().any(|own| own == topic))
    {
        consumer.topics.push(topic.to_owned());
    }
    consumer.autoscaler = Some(autoscaler);
    Ok(())
}
