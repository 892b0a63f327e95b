//! The text of a scenario that includes a user's file, and adds a standard failure after that file's own faults.

use core::time::Duration;
use std::collections::BTreeMap;

use sim_scenario::faults::slow_program::SlowProgram;
use sim_scenario::faults::{PlannedFault, Target};
use sim_scenario::scenario::{self, Keys, Scenario, Topic};
use sim_scenario::toml_file::writer::{duration, text, texts};

use super::event::{Event, STALE_METADATA};
use crate::timing::has_short_retention;

/// The time that the cluster gets to recover after the file's faults, and again after the added ones.
const RECOVERY_TIME: Duration = Duration::from_secs(20);
/// Enough keys that hardly any partition is left without one.
const KEYS_PER_PARTITION: u32 = 10;
/// The minimum producer rate during the failure, in records per second.
const MIN_RATE: f64 = 1.0;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Variant {
    pub event: Event,
    /// A phrase for the added failure, such as `the leader of orders/0 crashes`.
    pub title: String,
    /// Replaces the file's `forbid` list if even the unweakened file cannot satisfy it under this failure.
    pub forbid: Option<Vec<String>>,
    pub drops_measures: bool,
    pub body: String,
}

impl Variant {
    /// Returns `None` if the event does not apply. The faults are timed to outlast the timeouts and commit intervals of
    /// `weakened`.
    pub fn new(original: &Scenario, weakened: &Scenario, event: Event, target: &Target) -> Option<Variant> {
        let faults_end = original
            .faults
            .iter()
            .map(|fault| fault.until.unwrap_or(fault.at))
            .max();
        let start = faults_end.unwrap_or(original.warm_up) + RECOVERY_TIME;
        let start = Duration::from_secs(start.as_secs());
        let (script, title) = event.script(weakened, target, start);
        if script.faults.is_empty() {
            return None;
        }
        let end = Duration::from_secs((script.end + RECOVERY_TIME).as_secs()).max(original.duration);
        let mut body = String::new();
        if end > original.duration {
            body += &format!("duration = {}\n", duration(end));
        }
        // Check retention often, since a real outage can begin at any point between two of the broker's checks.
        if event == Event::ReadersDown && weakened.topics.iter().any(has_short_retention) {
            body += "cluster.config.\"log.retention.check.interval.ms\" = 10000\n";
        }
        // Simulated clients start together and so refresh their metadata together. Real ones do not, so give them
        // different values of `metadata.max.age.ms`.
        let metadata_age = |table: &str, age: Duration| {
            let line = format!("{table} = {{ \"metadata.max.age.ms\" = {} }}\n", age.as_millis());
            if event == Event::AddedPartitions {
                line
            } else {
                String::new()
            }
        };
        let partitions_of = |topic: &Topic| {
            let needed = if event.hits_a_member() {
                max_members(original, &topic.name)
            } else {
                0
            };
            topic.partitions.max(needed)
        };
        for topic in original
            .topics
            .iter()
            .filter(|topic| partitions_of(topic) > topic.partitions)
        {
            let keys = format!(
                "partitions = {}    # so that the failing member has one\n",
                partitions_of(topic)
            );
            body += &entry("topics", &topic.name, &keys);
        }
        for producers in &original.producers {
            let mut keys = metadata_age("config", Duration::from_secs(1));
            let topics = original
                .topics
                .iter()
                .filter(|topic| producers.topics.contains(&topic.name));
            let partitions = topics.map(partitions_of).max().unwrap_or(1);
            let enough = KEYS_PER_PARTITION * partitions;
            let has_few_keys = match producers.keys.distribution {
                Keys::None => true,
                Keys::Uniform { count } => count < enough.into(),
                _ => false,
            };
            // Without keys, a slow producer sticks to one partition for minutes.
            if (event.is_targeted() || event.hits_a_member()) && partitions > 1 && has_few_keys {
                keys += &format!(
                    "keys = {{ distribution = \"uniform\", count = {enough} }}    # so that every partition gets records\n"
                );
            }
            let mut unstopped = producers.clone();
            unstopped.stop = None;
            if unstopped.records(start, start + RECOVERY_TIME) < MIN_RATE * RECOVERY_TIME.as_secs_f64() {
                keys += &format!("rate = {MIN_RATE}    # so that the failure meets records\n");
                if !producers.schedule.is_empty() {
                    keys += "schedule = []\n";
                }
            }
            if producers.stop.is_some_and(|stop| stop < end) {
                keys += &format!("stop = {}\n", duration(end));
            }
            body += &entry("producers", &producers.name, &keys);
        }
        for workers in &original.workers {
            let mut keys = metadata_age("consumer", STALE_METADATA);
            if workers.outputs().next().is_some() {
                keys += &metadata_age("producer", Duration::from_secs(1));
            }
            let is_slowed = |planned: &PlannedFault| {
                let slowed = planned.fault.of_kind::<SlowProgram>().map(|slow| &slow.0);
                matches!(slowed, Some(Target::Client(member)) if member.split('/').next() == Some(&workers.name))
            };
            // A handler that takes no time would never have a record in progress.
            if workers.processing.is_zero() && script.faults.iter().any(is_slowed) {
                keys += "processing = \"1ms\"\n";
            }
            body += &entry("workers", &workers.name, &keys);
        }
        for planned in &script.faults {
            body += &format!("\n{}", scenario::write_fault(planned).concise_item());
        }
        Some(Variant {
            event,
            title,
            forbid: None,
            drops_measures: false,
            body,
        })
    }

    pub fn text(&self, included: &str) -> String {
        let teaches = text(&format!("What happens when {}.", self.title));
        let mut head = format!("include = {}\nteaches = {teaches}\n", text(included));
        if let Some(forbid) = &self.forbid {
            head += &format!(
                "forbid = {}    # the others cannot hold in this failure\n",
                texts(forbid)
            );
        }
        if self.drops_measures {
            head += "measures = []    # bounds in the included file are for its own faults\n";
        }
        head + &self.body
    }
}

/// The size of the largest consumer group that reads a topic.
fn max_members(scenario: &Scenario, topic: &str) -> u32 {
    let mut members: BTreeMap<&str, u32> = BTreeMap::new();
    for workers in scenario.workers.iter().filter(|workers| !workers.is_share()) {
        if workers.subscription().any(|name| name == topic) {
            *members.entry(&workers.group).or_default() += workers.count;
        }
    }
    members.into_values().max().unwrap_or(0)
}

/// TOML that overrides some keys of an entry in the included file.
fn entry(list: &str, name: &str, keys: &str) -> String {
    if keys.is_empty() {
        return String::new();
    }
    format!("\n[[{list}]]\nname = {}\n{keys}", text(name))
}
