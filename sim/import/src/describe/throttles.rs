//! Replication throttles, which a reassignment sets and which may never have been removed.

use reports::numbers::thousands;
use sim_scenario::scenario::described::Throttle;

use super::description::Description;
use crate::source::Found;

const SETTINGS: [&str; 4] = [
    "follower.replication.throttled.rate",
    "follower.replication.throttled.replicas",
    "leader.replication.throttled.rate",
    "leader.replication.throttled.replicas",
];

/// Moves the throttles from the description's settings to `described.throttles`.
pub(super) fn take(description: &mut Description<'_>, found: &mut Found) {
    let mut owners = vec![(None, None, &mut description.defaults)];
    owners.extend(
        description
            .brokers
            .iter_mut()
            .map(|(id, broker)| (Some(*id), None, &mut broker.config)),
    );
    owners.extend(
        description
            .topics
            .iter_mut()
            .map(|(name, topic)| (None, Some(*name), &mut topic.config)),
    );
    let throttles = &mut found.described.throttles;
    for (broker, topic, config) in owners {
        for property in SETTINGS.iter().filter_map(|name| config.remove(name)) {
            if !property.value.is_empty() && property.value != i64::MAX.to_string() {
                let throttle = Throttle {
                    broker,
                    topic: topic.map(str::to_owned),
                    setting: property.name,
                    value: property.value,
                };
                throttles.push(throttle);
            }
        }
    }
    let limit = match throttles
        .iter()
        .filter_map(|throttle| throttle.value.parse().ok())
        .min()
    {
        Some(rate) => format!("of {} B/s", thousands(rate)),
        None if throttles.is_empty() => return,
        None => "whose rate no file shows".to_owned(),
    };
    let why = "unless a reassignment is running, delete its settings with kafka-configs.sh";
    found.leave_out("", &format!("a replication throttle {limit}"), why);
    let risk = format!("a replication throttle {limit} is set, so a restarted broker may stay out of sync for long");
    found.described.risks.push(risk);
}
