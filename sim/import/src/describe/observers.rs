//! Confluent's observers: replicas that stay out of the ISR. A scenario has only the other replicas.

use serde_json::Value;

use super::description::Description;
use crate::message::some_of;
use crate::source::Found;

const PLACEMENT: &str = "confluent.placement.constraints";

/// Removes `confluent.placement.constraints` from the topics whose replica lists already show its effect.
pub(super) fn adapt(description: &mut Description<'_>, found: &mut Found) {
    let (mut observed, mut promoting) = (Vec::new(), Vec::new());
    for (&name, topic) in &mut description.topics {
        // Apache Kafka's tool does not tell observers from other replicas.
        let has_column = topic
            .state
            .iter()
            .any(|partition| partition.line.text.contains("Observers:"));
        let is_plain = topic
            .config
            .text(PLACEMENT)
            .is_some_and(|json| !json.contains("\"observers\":[{"));
        if topic.state.is_empty() || !has_column && !is_plain {
            continue;
        }
        let placement = topic.config.remove(PLACEMENT);
        if topic.state.iter().all(|partition| partition.observers.is_empty()) {
            continue;
        }
        observed.push(name);
        if let Some(placement) = placement.filter(|placement| promotes(&placement.value)) {
            promoting.push((name, placement.location()));
        }
    }
    if let Some(names) = some_of(&observed) {
        found.notes.push(format!(
            "the observers of {names} stay out of the ISR, so a trial has only the other replicas"
        ));
    }
    if let Some(names) = some_of(&Vec::from_iter(promoting.iter().map(|(name, _)| *name))) {
        let why = "Confluent may end an outage of these topics that a drill reports";
        found.leave_out(
            &promoting[0].1,
            &format!("the automatic promotion of the observers of {names}"),
            why,
        );
    }
}

/// Whether observers are promoted into an ISR that has become too small. This is the default since version 2 of the
/// placement JSON.
fn promotes(placement: &str) -> bool {
    let placement: Value = serde_json::from_str(placement).unwrap_or_default();
    placement["version"] != 1 && placement["observerPromotionPolicy"] != "leader-is-observer"
}
