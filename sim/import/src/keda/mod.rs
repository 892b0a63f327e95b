//! Imports KEDA's `ScaledObject` as the `autoscale` setting of the workers in its trigger's consumer group.

mod validation;
mod workload;

use reports::numbers::counted;
use sim_scenario::faults::valid_topic_name;
use sim_scenario::nearest::nearest;
use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::writer::{inline, list, quoted};

use self::workload::Workload;
pub(crate) use self::workload::{is_related, may_be_related};
use crate::library::stated;
use crate::message::Message;
use crate::placeholders::is_unresolved;
use crate::source::{Autoscaler, ConfiguredBy, Found, Home, Settings};
use crate::yaml::Node;

const BEHAVIOR: &str = "spec.advanced.horizontalPodAutoscalerConfig.behavior";

/// The prefix of the annotations that pause or force scaling.
const OVERRIDE_PREFIX: &str = "autoscaling.keda.sh/";

/// Only the trigger keys in `THRESHOLDS`, `FLAGS` and `POLICY` are copied, since some others hold secrets.
const THRESHOLDS: [&str; 2] = ["lagThreshold", "activationLagThreshold"];
const POLICY: &str = "offsetResetPolicy";
const FLAGS: [&str; 5] = [
    "scaleToZeroOnInvalidOffset",
    "allowIdleConsumers",
    "excludePersistentLag",
    NEED_TOPIC[0],
    NEED_TOPIC[1],
];
const NEED_TOPIC: [&str; 2] = ["limitToPartitionsWithLag", "ensureEvenDistributionOfPartitions"];

/// Fields that change KEDA's decisions, but that Trial does not model.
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
        self.lines
            .push((format!("{key} = {}", write(text.trim())), node.location()));
    }
}

/// The topics of a trigger.
enum Topics<'a> {
    Named(&'a Node, Vec<&'a str>),
    /// The trigger names topics, but their names cannot be resolved from the files.
    Unknown,
    None,
}

pub(crate) fn is_resource(node: &Node) -> bool {
    node.text_at("kind") == Some("ScaledObject")
}

fn is_kafka(trigger: &Node) -> bool {
    matches!(trigger.text_at("type"), Some("kafka" | "apache-kafka"))
}

/// An entry of a trigger's metadata. As in KEDA, it is trimmed, and an empty value counts as absent.
fn parameter<'a>(trigger: &'a Node, key: &str) -> Option<(&'a Node, &'a str)> {
    let node = trigger.get("metadata")?.get(key)?;
    Some((node, node.text()?.trim())).filter(|(_, text)| !text.is_empty())
}

/// The trigger's parameter `key`, or else the workload's variable that `<key>FromEnv` names. `None` if the value is an
/// unresolved placeholder.
fn resolved<'a>(
    trigger: &'a Node,
    key: &str,
    workload: &Workload<'a>,
    found: &mut Found,
) -> Option<(&'a Node, &'a str)> {
    let value = parameter(trigger, key).or_else(|| {
        let (_, name) = parameter(trigger, &format!("{key}FromEnv"))?;
        let node = workload.variable(name, found)?;
        Some((node, node.text()?.trim()))
    });
    value.filter(|(_, text)| !is_unresolved(text))
}

/// Parses a boolean like Go's `strconv.ParseBool`.
fn boolean(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Some(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Some(false),
        _ => None,
    }
}

/// Reads the `ScaledObject`s among Kubernetes resources. Must run after the consumers of all other files have been
/// added to `found`.
pub(crate) fn read(resources: &[Node], found: &mut Found) -> Result<(), Message> {
    for object in resources.iter().filter(|node| is_resource(node)) {
        let triggers = object.get("spec.triggers").map_or(&[][..], Node::items);
        let Some(first) = triggers.iter().position(is_kafka) else {
            let note = format!(
                "{}: skipped this ScaledObject, which has no Kafka trigger",
                object.location()
            );
            found.notes.push(note);
            continue;
        };
        validation::check(object, resources)?;
        for (_, other) in triggers.iter().enumerate().filter(|(index, _)| *index != first) {
            let what = format!("this `{}` trigger", other.text_at("type").unwrap_or_default());
            found.leave_out(&other.location(), &what, "workers scale by one Kafka trigger");
        }
        let (trigger, workload) = (&triggers[first], Workload::of(object, resources));
        let topics = topics(trigger, &workload, found)?;
        let Some(index) = consumer(trigger, &topics, &workload, found)? else {
            continue;
        };
        let mut autoscaler = autoscaler(object, trigger, &topics, found);
        let grace = workload.get("spec.template.spec.terminationGracePeriodSeconds", found);
        autoscaler.add("terminationGracePeriodSeconds", grace, scalar, found);
        found.settings[index].autoscaler = Some(autoscaler);
        set_count(index, object, &workload, found);

        let name = &found.settings[index].name;
        let grace = if workload.is_known() {
            ""
        } else {
            ", and gets 30 s to stop"
        };
        let sentence = format!("a worker of {name} takes 10 s to start{grace}");
        let note = format!("{}: read as `autoscale` of {name}", trigger.location());
        found.assumed.push(sentence);
        found.notes.push(note);
    }
    Ok(())
}

fn topics<'a>(trigger: &'a Node, workload: &Workload<'a>, found: &mut Found) -> Result<Topics<'a>, Message> {
    if let Some((node, text)) = resolved(trigger, "topic", workload, found) {
        let names = Vec::from_iter(text.split(',').map(str::trim));
        let takes_list = trigger.text_at("type") != Some("kafka");
        if names.len() > 1 && !takes_list || names.iter().any(|name| valid_topic_name(name).is_err()) {
            let hint = "name one topic; only an `apache-kafka` trigger takes a list";
            return Err(Message::new(node.location(), "KEDA finds no topic of this name", hint));
        }
        return Ok(Topics::Named(node, names));
    }
    for key in ["topic", "topicFromEnv"] {
        if let Some((node, _)) = parameter(trigger, key) {
            let why = "the files do not show the topic, so the lag of all the group's topics counts; set `topic` in \
                       `[workers.autoscale]`";
            found.leave_out(&node.location(), &format!("`{key}`"), why);
            return Ok(Topics::Unknown);
        }
    }
    Ok(Topics::None)
}

fn autoscaler(object: &Node, trigger: &Node, topics: &Topics<'_>, found: &mut Found) -> Autoscaler {
    let mut autoscaler = Autoscaler::default();
    let is_topic_unknown = matches!(topics, Topics::Unknown);
    // The `kafka` and `apache-kafka` trigger types differ only in how they interpret `topic`.
    let kind = trigger
        .get("type")
        .filter(|node| node.text() != Some("kafka") && !is_topic_unknown);
    autoscaler.add("type", kind, quoted, found);
    if let Topics::Named(node, _) = topics {
        autoscaler.add("topic", Some(node), quoted, found);
    }
    for key in THRESHOLDS.into_iter().chain([POLICY]) {
        autoscaler.add(key, parameter(trigger, key).map(|(node, _)| node), scalar, found);
    }
    for key in FLAGS {
        let Some((node, text)) = parameter(trigger, key) else {
            continue;
        };
        if is_topic_unknown && NEED_TOPIC.contains(&key) && boolean(text) == Some(true) {
            found.leave_out(&node.location(), &format!("`{key}`"), "it needs the `topic`");
        } else {
            autoscaler.add(key, Some(node), |text| (boolean(text) == Some(true)).to_string(), found);
        }
    }
    for (key, node) in trigger.get("metadata").map_or(&[][..], Node::entries) {
        let copied = THRESHOLDS.into_iter().chain([POLICY]).chain(FLAGS);
        if let Some(meant) = nearest(key, copied).filter(|meant| meant != key) {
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
    let overrides = annotations
        .iter()
        .filter(|(key, node)| key.starts_with(OVERRIDE_PREFIX) && is_stated(&node));
    let overrides = overrides.map(|(key, node)| (key.clone(), Some(node)));
    for (path, node) in of_object
        .into_iter()
        .chain(of_trigger)
        .chain(tolerances)
        .chain(overrides)
    {
        if let Some(node) = node {
            found.leave_out(&node.location(), &format!("`{path}`"), "Trial does not model it");
        }
    }
    autoscaler
}

/// Formats `text` as a TOML integer if possible, or else as a string.
fn scalar(text: &str) -> String {
    text.parse::<u64>()
        .map_or_else(|_| quoted(text), |number| number.to_string())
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

/// The index in `found.settings` of the consumer for the trigger's group, or `None` if that is ambiguous. Adds the
/// consumer and its topics if no file has them.
fn consumer<'a>(
    trigger: &'a Node,
    topics: &Topics<'_>,
    workload: &Workload<'a>,
    found: &mut Found,
) -> Result<Option<usize>, Message> {
    let location = trigger.location();
    let Some((group, name)) = resolved(trigger, "consumerGroup", workload, found) else {
        let hint = "write the group's id as `consumerGroup`";
        return Err(Message::new(
            location,
            "the files do not show this trigger's group",
            hint,
        ));
    };
    let is_member = |settings: &Settings| {
        settings.kinds.contains(&Kind::Consumer)
            && stated(settings, Kind::Consumer, "group.id").is_some_and(|id| id.value == name)
    };
    let members = Vec::from_iter((0..found.settings.len()).filter(|index| is_member(&found.settings[*index])));
    let topics = match topics {
        Topics::Named(_, names) => &names[..],
        _ => &[],
    };
    let index = match members[..] {
        [] => {
            found.settings.push(Settings {
                title: location.clone(),
                name: name.to_owned(),
                kinds: vec![Kind::Consumer],
                properties: vec![group.property("group.id")],
                configured_by: ConfiguredBy::Unknown,
                ..Settings::default()
            });
            found.settings.len() - 1
        }
        [index] if found.settings[index].autoscaler.is_none() => index,
        _ => {
            let why = "its group has several kinds of consumer, or another autoscaler";
            found.leave_out(&location, "this trigger", why);
            return Ok(None);
        }
    };
    // A consumer whose own file names no topics already reads every topic, so leave its list empty.
    let has_list = members.is_empty() || !found.settings[index].topics.is_empty();
    for &topic in topics {
        let read = &mut found.settings[index].topics;
        if has_list && !read.iter().any(|listed| listed == topic) {
            read.push(topic.to_owned());
        }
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
    }
    Ok(Some(index))
}

/// Sets a scaled group's initial worker count: its described members, or else its workload's replicas, clamped to the
/// autoscaler's bounds.
fn set_count(index: usize, object: &Node, workload: &Workload<'_>, found: &mut Found) {
    let number = |node: &Node| node.text()?.parse::<u32>().ok();
    let bound = |path, default| object.get(path).and_then(number).unwrap_or(default);
    let consumer = &found.settings[index];
    let described = consumer.size.instances.zip(consumer.count_at.clone());
    let is_spring = matches!(consumer.home, Some(Home::SpringFile(_) | Home::SpringService(_)));
    if is_spring && described.is_none() && consumer.size.instances > Some(1) {
        let why = "each scaled worker is one consumer, and each of your pods has several";
        found.leave_out(&consumer.title.clone(), "`listener.concurrency`", why);
    }
    let stated = described.or_else(|| {
        let replicas = workload.get("spec.replicas", found)?;
        Some((number(replicas)?, replicas.location()))
    });
    let count = stated.as_ref().map_or(1, |(count, _)| *count);
    let count = (count.min(bound("spec.maxReplicaCount", 100))).max(bound("spec.minReplicaCount", 0).max(1));
    let consumer = &mut found.settings[index];
    consumer.size.instances = Some(count);
    consumer.count_at = stated.filter(|(stated, _)| *stated == count).map(|(_, at)| at);
    if consumer.count_at.is_none() {
        let sentence = format!("{} starts with {}", consumer.name, counted(count.into(), "worker"));
        found.assumed.push(sentence);
    }
}
