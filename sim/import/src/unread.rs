//! Recognizes Kafka settings in places that no reader interprets, so that they can be reported as not checked.

use crate::message::some_of;
use crate::properties::Property;
use crate::source::Found;
use crate::yaml::Node;

/// A text probably configures Kafka if it contains one of these, ignoring case and separators.
const KEYWORDS: [&str; 9] = [
    "replicationfactor",
    "insyncreplicas",
    "uncleanleaderelection",
    "enableidempotence",
    "enableautocommit",
    "autooffsetreset",
    "requiredacks",
    "topicbuilder",
    "newtopic(",
];
/// A single setting counts as Kafka's only if it also mentions one of these words. Cassandra has replication factors
/// too.
const OWNERS: [&str; 6] = ["kafka", "topic", "producer", "consumer", "connect", "ksql"];

/// Whether a file probably configures Kafka.
pub(crate) fn is_kafka_config(text: &str) -> bool {
    has_setting(text, &["kafka"])
}

/// Whether the text mentions a Kafka setting. `acks` counts only if one of `owners` is mentioned too.
fn has_setting(text: &str, owners: &[&str]) -> bool {
    let text = text.to_lowercase();
    let letters = text.replace(['.', '_', '-'], "");
    let mut words = text.split(|letter: char| !letter.is_ascii_alphanumeric());
    KEYWORDS.iter().any(|word| letters.contains(word))
        || owners.iter().any(|owner| text.contains(owner)) && words.any(|word| word == "acks")
}

/// Whether a variable or a property of an application probably configures Kafka.
pub(crate) fn is_setting(text: &str) -> bool {
    let lowercase = text.to_lowercase();
    OWNERS.iter().any(|owner| lowercase.contains(owner)) && has_setting(text, &OWNERS)
}

/// Whether a Kubernetes resource probably configures Kafka.
pub(crate) fn is_in_resource(resource: &Node) -> bool {
    fn append(node: &Node, text: &mut String) {
        if let Some(value) = node.text() {
            return text.extend([value, "\n"]);
        }
        for (key, value) in node.entries() {
            text.extend([key, " "]);
            append(value, text);
        }
        for item in node.items() {
            append(item, text);
        }
    }
    let mut text = String::new();
    append(resource, &mut text);
    resource.text_at("kind") != Some("CustomResourceDefinition") && is_setting(&text)
}

/// Reports settings whose meaning only their application knows.
pub(crate) fn report(settings: &[&Property], found: &mut Found) {
    let names = Vec::from_iter(settings.iter().map(|setting| setting.written.as_str()));
    if let Some(names) = some_of(&names) {
        let what = format!("{names}, which only the application interprets");
        let why = "set the same in the scenario, or run the application with `trial run --exec`";
        found.leave_out(&settings[0].location(), &what, why);
    }
}
