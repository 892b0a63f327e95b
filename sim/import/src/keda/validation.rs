//! Rejects the `ScaledObject`s that KEDA 2.21 rejects: by its schema, in its admission webhook, or when it builds a
//! Kafka scaler.
//!
//! The keys that are copied into a scenario are checked by scenario validation instead.

use std::collections::BTreeSet;

use super::workload::{HPA, has_same_target};
use super::{FLAGS, THRESHOLDS, boolean, is_kafka, is_resource, parameter};
use crate::message::Message;
use crate::placeholders::is_unresolved;
use crate::yaml::Node;

/// The maximum length of a `ScaledObject`'s name, which becomes the value of a Kubernetes label.
const MAX_NAME_LEN: usize = 63;

const NUMBERS: [&str; 8] = [
    "pollingInterval",
    "cooldownPeriod",
    "initialCooldownPeriod",
    "idleReplicaCount",
    "minReplicaCount",
    "maxReplicaCount",
    "fallback.failureThreshold",
    "fallback.replicas",
];

/// The SASL mechanisms that need a user name or a key from a `TriggerAuthentication`.
const WITH_CREDENTIALS: [&str; 4] = ["plaintext", "scram_sha256", "scram_sha512", "gssapi"];

fn refusal(node: &Node, what: &str, hint: impl Into<String>) -> Result<(), Message> {
    Err(Message::new(node.location(), format!("KEDA refuses {what}"), hint))
}

pub(super) fn check(object: &Node, resources: &[Node]) -> Result<(), Message> {
    spec(object)?;
    check_conflicts(object, resources)?;
    let mut names = BTreeSet::new();
    for trigger in object.get("spec.triggers").map_or(&[][..], Node::items) {
        if trigger.text_at("name").is_some_and(|name| !names.insert(name)) {
            return refusal(trigger, "two triggers with one name", "rename one");
        }
        let metadata = trigger.get("metadata").map_or(&[][..], Node::entries);
        if let Some((_, node)) = metadata.iter().find(|(_, node)| node.is_number_or_boolean()) {
            return refusal(
                node,
                "a trigger's metadata that is no string",
                "put the value in quotes",
            );
        }
        if is_kafka(trigger) {
            values(trigger)?;
            kafka_trigger(trigger)?;
        }
    }
    Ok(())
}

fn spec(object: &Node) -> Result<(), Message> {
    if object.text_at("spec.scaleTargetRef.name").is_none() {
        let hint = "name its Deployment in `spec.scaleTargetRef.name`";
        return refusal(object, "a ScaledObject without a target", hint);
    }
    let name = object.text_at("metadata.name");
    if name.is_some_and(|name| name.len() > MAX_NAME_LEN && !is_unresolved(name)) {
        return refusal(
            object,
            &format!("a name of over {MAX_NAME_LEN} characters"),
            "shorten it",
        );
    }
    let number = |node: &Node| node.text()?.parse::<u32>().ok().filter(|_| node.is_number_or_boolean());
    for key in NUMBERS {
        let node = object.get(&format!("spec.{key}"));
        if let Some(node) = node.filter(|node| node.text().is_some_and(|text| !is_unresolved(text)))
            && number(node).is_none()
        {
            let hint = "write a whole number, without quotes or a unit";
            return refusal(node, &format!("this value of `{key}`"), hint);
        }
    }
    let min = object.get("spec.minReplicaCount").map_or(Some(0), number);
    if let Some(idle) = object.get("spec.idleReplicaCount")
        && number(idle).zip(min).is_some_and(|(idle, min)| idle >= min)
    {
        let what = "an `idleReplicaCount` that is not below `minReplicaCount`";
        return refusal(idle, what, "remove it, or raise `minReplicaCount`");
    }
    if let Some(fallback) = object.get("spec.fallback").filter(|node| !node.is_null())
        && (fallback.get("failureThreshold").is_none() || fallback.get("replicas").is_none())
    {
        return refusal(fallback, "this `fallback`", "give it `failureThreshold` and `replicas`");
    }
    Ok(())
}

/// Rejects a second autoscaler for the same workload.
fn check_conflicts(object: &Node, resources: &[Node]) -> Result<(), Message> {
    let takes_over = annotation(object, "scaledobject.keda.sh/transfer-hpa-ownership") == Some("true");
    let is_conflicting = |other: &&Node| {
        if is_resource(other) {
            return other.text_at("metadata.name") != object.text_at("metadata.name");
        }
        // `kubectl get` also lists the HPA that KEDA itself created, which has an owner reference.
        other.text_at("kind") == Some(HPA)
            && other.get("metadata.ownerReferences").is_none()
            && annotation(other, "validations.keda.sh/hpa-ownership") != Some("false")
            && !takes_over
    };
    match resources
        .iter()
        .filter(is_conflicting)
        .find(|other| has_same_target(object, other))
    {
        Some(other) => {
            let what = format!("a second autoscaler for the workload that {} scales", other.location());
            refusal(object, &what, "remove one of the two")
        }
        None => Ok(()),
    }
}

fn annotation<'a>(resource: &'a Node, name: &str) -> Option<&'a str> {
    let mut annotations = resource.get("metadata.annotations")?.entries().iter();
    annotations.find(|(key, _)| key == name)?.1.text()
}

/// Rejects values that a Kafka trigger cannot parse.
fn values(trigger: &Node) -> Result<(), Message> {
    let check = |key: &str, expected: &str, is_valid: &dyn Fn(&str) -> bool| match parameter(trigger, key) {
        Some((node, text)) if !is_unresolved(text) && !is_valid(text) => {
            refusal(node, &format!("this value of `{key}`"), format!("write {expected}"))
        }
        _ => Ok(()),
    };
    let one_of = |key, words: &str| {
        let expected = format!("one of {words}");
        check(key, &expected, &|text| words.split(", ").any(|word| word == text))
    };
    let flag = |key| check(key, "\"true\" or \"false\"", &|text| boolean(text).is_some());
    let is_number = |text: &str| text.trim().parse::<u32>().is_ok();
    for key in THRESHOLDS {
        // KEDA parses thresholds as JSON, so `01` and `+1` are invalid.
        let is_integer = |text: &str| text.parse::<u64>().is_ok_and(|number| number.to_string() == text);
        check(key, "a whole number", &is_integer)?;
    }
    FLAGS.into_iter().try_for_each(flag)?;
    one_of("offsetResetPolicy", "latest, earliest")?;
    one_of("tls", "enable, disable")?;
    if trigger.text_at("type") != Some("kafka") {
        return one_of("sasl", "none, plaintext, scram_sha256, scram_sha512, aws_msk_iam");
    }
    ["fullMetadata", "unsafeSsl"].into_iter().try_for_each(flag)?;
    one_of(
        "sasl",
        "none, plaintext, scram_sha256, scram_sha512, oauthbearer, gssapi",
    )?;
    one_of("saslTokenProvider", "bearer, aws_msk_iam")?;
    check("partitionLimitation", "partitions such as \"0,2-5\"", &|text| {
        text.split(',').all(|range| range.splitn(2, '-').all(is_number))
    })?;
    check("version", "a version such as \"3.9.0\"", &|text| {
        let parts = if text.starts_with("0.") { 4 } else { 3 };
        text.split('.').all(is_number) && text.split('.').count() == parts
    })
}

/// Rejects a Kafka trigger that lacks a required key or uses an unsupported option.
fn kafka_trigger(trigger: &Node) -> Result<(), Message> {
    let text = |key| parameter(trigger, key).map(|(_, text)| text);
    let has = |key: &str| {
        parameter(trigger, key)
            .or(parameter(trigger, &format!("{key}FromEnv")))
            .is_some()
    };
    for key in ["bootstrapServers", "consumerGroup"] {
        if !has(key) {
            return refusal(trigger, &format!("a trigger without `{key}`"), "add it to `metadata`");
        }
    }
    if trigger.text_at("type") == Some("kafka")
        && text("fullMetadata").and_then(boolean) == Some(false)
        && !has("topic")
    {
        return refusal(
            trigger,
            "`fullMetadata: \"false\"` without a `topic`",
            "give the trigger a `topic`",
        );
    }
    if text("sasl").is_some_and(|login| WITH_CREDENTIALS.contains(&login)) && trigger.get("authenticationRef").is_none()
    {
        return refusal(trigger, "`sasl` without credentials", "add an `authenticationRef`");
    }
    match trigger.get("metricType") {
        Some(node) if node.text() == Some("Utilization") => refusal(node, "this `metricType` for Kafka", "remove it"),
        _ => Ok(()),
    }
}
