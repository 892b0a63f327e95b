//! The storage changes that must precede a cure. A rerun cannot show the need for them, since its logs are small and
//! survive a restart.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use sim_scenario::scenario::Scenario;

use crate::cure::{Cure, Step};
use crate::disks::{Disk, Forecast, NEARLY_FULL, TARGET_USAGE};
use crate::layout::Replicated;
use crate::operation::Operation;
use crate::placement::{self, real_replicas};

pub(crate) const PERSISTENT: &str = "persistent volumes";
pub(crate) const PERSISTENT_PRICE: &str = "a volume for each broker, and a copy of all replicas to it";

pub(crate) struct Prerequisites<'a> {
    scenario: &'a Scenario,
    /// The bytes on the fullest disk after replicas have moved, or `None` if every disk has enough space. Computed
    /// lazily.
    shortage: OnceCell<Option<f64>>,
}

impl Prerequisites<'_> {
    pub fn of(scenario: &Scenario) -> Prerequisites<'_> {
        Prerequisites {
            scenario,
            shortage: OnceCell::new(),
        }
    }

    /// Adds to a cure the volume changes that it needs first.
    pub fn complete(&self, mut cure: Cure) -> Cure {
        let has = |predicate: fn(&Operation) -> bool| cure.steps.iter().any(|step| predicate(&step.operation));
        let mut needed = Vec::new();
        if has(Operation::restarts) && self.scenario.described.disks.iter().any(|disk| disk.ephemeral) {
            needed.push((PERSISTENT.to_owned(), persistent_volumes()));
        }
        if has(|operation| matches!(operation, Operation::Reassign { .. }))
            && let Some(held) = *self.shortage.get_or_init(|| shortage(self.scenario))
        {
            needed.push(volumes_for(held));
        }
        for (change, step) in needed {
            cure.cause.cure = cure.cause.cure.map(|rest| format!("first {change}; {rest}"));
            cure.steps.push(step);
        }
        cure
    }
}

pub(crate) fn persistent_volumes() -> Step {
    Step::provision(PERSISTENT, |scenario| {
        for disk in &mut scenario.described.disks {
            disk.ephemeral = false;
        }
    })
}

/// The step that gives each broker enough disk for `bytes`, with its description.
pub(crate) fn volumes_for(bytes: f64) -> (String, Step) {
    const GIB: u64 = 1 << 30;
    let gibibytes = ((bytes / TARGET_USAGE) as u64).div_ceil(GIB);
    let change = format!("volumes of {gibibytes} GiB");
    let step = Step::provision(&change, move |scenario| {
        enlarge(scenario, gibibytes.saturating_mul(GIB))
    });
    (change, step)
}

fn enlarge(scenario: &mut Scenario, needed: u64) {
    for disk in &mut scenario.described.disks {
        if disk.size.is_some_and(|size| size < needed) {
            disk.smallest = None;
        }
    }
    let described = scenario.described.disks.iter_mut().map(|disk| &mut disk.size);
    for size in described.chain([&mut scenario.cluster.hardware.disk_size]).flatten() {
        *size = needed.max(*size);
    }
}

/// The bytes on the fullest disk after the moves, if some disk runs short. Cures are verified separately but applied
/// together, so this moves the replicas of every topic that any cure would.
fn shortage(scenario: &Scenario) -> Option<f64> {
    if Disk::all(scenario).is_empty() {
        return None;
    }
    let before = Forecast::of(scenario);
    let is_short = |(disk, held): &(Disk, f64)| *held > disk.size * NEARLY_FULL;
    if !held_after_moves(scenario, &before).iter().any(is_short) {
        return None;
    }
    // Also plan with larger disks: placement avoids crowded disks, so enlarging them changes the plan.
    let mut enlarged = scenario.clone();
    enlarge(&mut enlarged, u64::MAX);
    let mut held = held_after_moves(&enlarged, &before);
    held.extend(held_after_moves(scenario, &before));
    held.into_iter().map(|(_, held)| held).reduce(f64::max)
}

/// The disks that get new replicas, each with its peak usage afterwards, in bytes.
fn held_after_moves(scenario: &Scenario, before: &Forecast) -> Vec<(Disk, f64)> {
    let mut moved = scenario.clone();
    moved.cluster.brokers = moved.cluster.brokers.max(3);
    let mut copied: BTreeMap<u32, f64> = BTreeMap::new();
    let average = average_replica(scenario, before);
    for topic in &scenario.topics {
        let replicated = Replicated::of(topic);
        let min_factor = if replicated.tolerates(1) { 1 } else { 3 };
        placement::assign_replicas(
            &mut moved,
            &topic.name,
            replicated.factor.max(min_factor),
            placement::fit,
        );
        let partitions = real_replicas(scenario, &topic.name);
        let described = scenario.described.topics.iter().find(|one| one.name == topic.name);
        let size = described.and_then(|described| described.size);
        let size = size.map_or(average, |size| size as f64 / partitions.len().max(1) as f64);
        for (from, to) in partitions.iter().zip(real_replicas(&moved, &topic.name)) {
            for broker in to.iter().filter(|broker| !from.contains(broker)) {
                *copied.entry(*broker).or_default() += size;
            }
        }
    }
    let after = Forecast::of(&moved);
    let mut held = Vec::new();
    for disk in &after.disks {
        let now = copied.get(&disk.broker).map(|copied| disk.used.unwrap_or(0.0) + copied);
        // Ignore future growth on a disk that retention overfills anyway, since that has its own cure.
        let old = before.disks.iter().find(|old| old.broker == disk.broker);
        let has_fitted = old.is_none_or(|old| before.allowed(old) <= old.size);
        let later = after.allowed(disk);
        let later = (has_fitted && later.is_finite() && later > before.allowed(disk)).then_some(later);
        held.extend(now.into_iter().chain(later).reduce(f64::max).map(|peak| (*disk, peak)));
    }
    held
}

/// The average size of a replica in bytes, used where a topic's size is unknown.
fn average_replica(scenario: &Scenario, forecast: &Forecast) -> f64 {
    let known = Vec::from_iter(forecast.disks.iter().filter(|disk| disk.used.is_some()));
    let partitions = scenario
        .topics
        .iter()
        .flat_map(|topic| real_replicas(scenario, &topic.name));
    let replicas = partitions
        .flatten()
        .filter(|broker| known.iter().any(|disk| disk.broker == **broker));
    known.iter().filter_map(|disk| disk.used).sum::<f64>() / replicas.count().max(1) as f64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::scenario;

    fn completed(scenario: &Scenario, step: Step) -> String {
        let cure = Prerequisites::of(scenario).complete(Cure::cause("", "").with("cure", [step]));
        cure.cause.cure.unwrap()
    }

    #[test]
    fn added_replicas_need_room_for_what_the_topic_holds_now() {
        for (size, expected) in [("30GiB", "cure"), ("90GiB", "first volumes of 120 GiB; cure")] {
            let used = if size == "30GiB" { "10GiB" } else { "30GiB" };
            let disks = [1, 2, 3].map(|id| format!("{{ broker = {id}, size = '100GiB', used = '{used}' }}"));
            let scenario = scenario(&format!(
                "topics = [{{ name = 'logs', replicas = [[1], [2], [3]] }}]
                described = {{ topics = [{{ name = 'logs', size = '{size}' }}], disks = [{}] }}",
                disks.join(", ")
            ));
            assert_eq!(completed(&scenario, Step::reassign("logs", 3, false)), expected);
            assert_eq!(
                completed(&scenario, Step::alter_topic("logs", &[("retention.ms", 1)])),
                "cure"
            );
        }
    }

    #[test]
    fn added_replicas_need_room_for_their_retention() {
        for (disk, is_short) in [("100GiB", false), ("40GiB", true)] {
            let scenario = scenario(&format!(
                "cluster.hardware.disk_size = '{disk}'
                topics = [{{ name = 'logs', replicas = [[1], [2], [3]] }}]
                producers = [{{ name = 'app', topic = 'logs', rate = 90, record_size = 1000 }}]"
            ));
            let cure = completed(&scenario, Step::reassign("logs", 3, false));
            assert_eq!(cure.starts_with("first volumes"), is_short, "{cure}");
        }
    }

    #[test]
    fn a_restart_needs_persistent_volumes() {
        for (ephemeral, expected) in [(false, "cure"), (true, "first persistent volumes; cure")] {
            let scenario = scenario(&format!(
                "topics = [{{ name = 'logs' }}]\ndescribed.disks = [{{ broker = 1, ephemeral = {ephemeral} }}]"
            ));
            let restart = Step::new(Operation::SetRacks { racks: Vec::new() }, |_| {});
            assert_eq!(completed(&scenario, restart), expected);
        }
    }
}
