//! The cluster's present state, as described by an import: partitions that are already failing, and brokers that can be
//! restarted.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use reports::numbers::counted;
use sim_scenario::faults::{Assignment, PlannedFault};
use sim_scenario::scenario::{Hardware, Scenario};

use crate::cure::Cure;
use crate::disks::Disk;
use crate::kind::Kind;
use crate::layout::{Domain, OFFSETS, Replicated, has_quorum, is_ephemeral};
use crate::placement::real_replicas;
use crate::results::{Cell, Harm, Load, Present, Row, Strimzi, Subject, Throttle};
use crate::{live, origins};

/// How long before the end of its warm-up a trial removes the out-of-sync replicas. The first fault makes `warm_start`
/// stop waiting for consumers, so groups must have formed by then.
const SHRINK_LEAD: Duration = Duration::from_secs(8);
/// A sentence lists at most this many partitions or topics.
const MAX_LISTED: usize = 8;

/// A partition of the real cluster.
#[derive(Clone)]
pub(crate) struct Partition<'a> {
    pub index: u32,
    pub replicas: &'a [u32],
    /// The in-sync replicas. Empty if the partition is offline.
    pub isr: Vec<u32>,
    /// `min.insync.replicas`, or the number of replicas if that is smaller.
    min_isr: usize,
}

impl Partition<'_> {
    fn out_of_sync(&self) -> impl Iterator<Item = &u32> {
        self.replicas.iter().filter(|replica| !self.isr.contains(replica))
    }

    fn is_failing(&self) -> bool {
        self.isr.len() < self.min_isr
    }

    /// Whether the partition would stop accepting writes without these brokers.
    pub fn needs(&self, brokers: &[u32]) -> bool {
        let left = self.isr.iter().filter(|replica| !brokers.contains(replica)).count();
        left < self.isr.len() && left < self.min_isr
    }
}

/// The partitions of a topic whose replicas are known.
fn partitions<'a>(scenario: &'a Scenario, name: &str) -> Vec<Partition<'a>> {
    let described = scenario.described.topics.iter().find(|topic| topic.name == name);
    let like = described.and_then(|topic| topic.like.as_deref());
    let declared = scenario.topics.iter().map(|topic| (&topic.name, &topic.config));
    let internal = scenario
        .internal_topics
        .iter()
        .map(|topic| (&topic.name, &topic.config));
    let mut configs = declared.chain(internal);
    let config = configs.find(|(other, _)| *other == name || Some(other.as_str()) == like);
    let min_isr = config.map_or(scenario.cluster.config.min_insync_replicas, |(_, config)| {
        config.min_insync_replicas
    });
    let mut partitions = Vec::new();
    for (index, replicas) in (0..).zip(real_replicas(scenario, name)) {
        let mut isr = replicas.clone();
        if let Some(described) = described {
            if described.offline.contains(&index) {
                isr.clear();
            } else if let Some(in_sync) = described.isr.get(index as usize) {
                isr.retain(|replica| in_sync.contains(replica));
            }
        }
        partitions.push(Partition {
            index,
            replicas,
            isr,
            min_isr: (min_isr as usize).min(replicas.len()).max(1),
        });
    }
    partitions
}

/// The partitions that have an out-of-sync replica, by topic.
fn degraded(scenario: &Scenario) -> BTreeMap<&str, Vec<Partition<'_>>> {
    let mut found = BTreeMap::new();
    for topic in &scenario.described.topics {
        if !topic.isr.is_empty() || !topic.offline.is_empty() {
            let mut partitions = partitions(scenario, &topic.name);
            partitions.retain(|partition| partition.isr.len() < partition.replicas.len());
            found.insert(topic.name.as_str(), partitions);
        }
    }
    found.retain(|_, partitions| !partitions.is_empty());
    found
}

pub(crate) fn is_degraded(scenario: &Scenario) -> bool {
    !degraded(scenario).is_empty() || !full_brokers(scenario).is_empty()
}

pub(crate) fn has_failing_partition(scenario: &Scenario) -> bool {
    degraded(scenario).values().flatten().any(Partition::is_failing)
}

fn full_brokers(scenario: &Scenario) -> Vec<u32> {
    let full = Disk::all(scenario).into_iter().filter(Disk::is_full);
    full.map(|disk| disk.broker).collect()
}

/// The degraded partitions that still accept writes, by topic.
pub(crate) fn shrunken(scenario: &Scenario) -> BTreeMap<&str, Vec<Partition<'_>>> {
    let mut found = degraded(scenario);
    found.retain(|_, partitions| {
        partitions.retain(|partition| !partition.is_failing());
        !partitions.is_empty()
    });
    found
}

/// The brokers whose failure would make a degraded partition stop accepting writes.
pub(crate) fn critical_brokers(scenario: &Scenario) -> BTreeSet<u32> {
    let mut brokers = BTreeSet::new();
    for partition in shrunken(scenario).values().flatten() {
        brokers.extend(partition.isr.iter().filter(|broker| partition.needs(&[**broker])));
    }
    brokers
}

/// Makes a trial start without the replicas that are out of sync in `base`.
pub(crate) fn shrink(case: &mut Scenario, base: &Scenario) {
    let shrunken = shrunken(base);
    let declared = case.topics.iter().map(|topic| (&topic.name, &topic.replicas));
    let internal = case.internal_topics.iter().map(|topic| (&topic.name, &topic.replicas));
    let mut moves = Vec::new();
    for (name, simulated) in declared.chain(internal) {
        let Some(partitions) = shrunken.get(name.as_str()) else {
            continue;
        };
        let is_complete = real_replicas(base, name).len() == simulated.len();
        let mut partitions = partitions.clone();
        // A sampled topic has too few partitions to mirror them all, so give it each distinct ISR once, smallest first.
        if !is_complete {
            let mut seen = BTreeSet::new();
            partitions.retain(|partition| seen.insert(partition.isr.clone()));
            partitions.sort_by_key(|partition| partition.isr.len());
        }
        for (position, partition) in (0..simulated.len() as u32).zip(partitions) {
            moves.push(Assignment {
                topic: name.clone(),
                partition: if is_complete { partition.index } else { position },
                replicas: partition.isr,
            });
        }
    }
    if let Some(fault) = live::reassign(moves) {
        case.faults.insert(
            0,
            PlannedFault::once(base.warm_up.saturating_sub(SHRINK_LEAD), None, fault),
        );
    }
}

/// The cause to report if a topic was harmed because these brokers held its last in-sync replicas.
pub(crate) fn shrunken_cause(scenario: &Scenario, topic: &str, brokers: &[u32]) -> Option<Cure> {
    let mut described = scenario.described.topics.iter();
    described.find(|described| !described.isr.is_empty() && described.name == topic)?;
    let mut partitions = partitions(scenario, topic);
    partitions.retain(|partition| partition.isr.len() < partition.replicas.len() && partition.needs(brokers));
    let text = format!(
        "replicas of {} are out of sync, so none is left to spare",
        listed(topic, &partitions)?
    );
    Some(Cure::cause(&format!("{topic}: out-of-sync"), text).advise(repair(&partitions)))
}

/// The `present-state` row, which reports the partitions that already refuse writes.
pub(crate) fn row(scenario: &Scenario) -> Row {
    let mut row = Row::new(Kind::PresentState, "the cluster".into(), Load::Full, String::new());
    for (topic, partitions) in degraded(scenario) {
        let (offline, mut below): (Vec<_>, Vec<_>) = partitions.into_iter().partition(|one| one.isr.is_empty());
        below.retain(Partition::is_failing);
        let mut cures = Vec::new();
        for (setting, state, partitions) in [
            ("offline", "no leader for", offline),
            (
                "under-min-isr",
                "too few in-sync replicas for writes with acks=all to",
                below,
            ),
        ] {
            if let Some(names) = listed(topic, &partitions) {
                let cause = Cure::cause(setting, format!("{state} {names}"));
                cures.push(cause.graded(partitions.len() as u64).advise(repair(&partitions)));
            }
        }
        if !cures.is_empty() {
            let mut cell = Cell::new(Subject::Topic(topic.to_owned()));
            cell.harms.insert(Harm::Outage);
            cell.inferred_from = Some("its described state".to_owned());
            cell.set_weaknesses(&cures);
            cell.causes = cures.into_iter().map(|cure| cure.cause).collect();
            row.cells.push(cell);
        }
    }
    let mut cluster = Cell::new(Subject::Cluster);
    let mut cures = Vec::from_iter(absent_voters_cause(scenario));
    let full = full_brokers(scenario);
    for broker in &full {
        let text = format!("the disk of broker {broker} is full, and a broker stops when it cannot write");
        let cause = Cure::cause("full-disk", text).graded(full.len() as u64);
        cures.push(cause.advise("Enlarge its volume, or lower the retention, before any other change."));
    }
    if !cures.is_empty() {
        cluster.harms.insert(Harm::Outage);
        cluster.set_weaknesses(&cures);
        cluster.causes = cures.into_iter().map(|cure| cure.cause).collect();
    }
    if row.cells.is_empty() || cluster.harm().is_some() {
        row.cells.push(cluster);
    }
    row
}

/// The brokers that have replicas, and are in no ISR.
fn absent_brokers(scenario: &Scenario) -> Vec<u32> {
    let mut absent = BTreeSet::new();
    for partition in degraded(scenario).values().flatten() {
        absent.extend(partition.out_of_sync());
    }
    for name in topic_names(scenario) {
        if absent.is_empty() {
            break;
        }
        for partition in partitions(scenario, name) {
            absent.retain(|broker: &u32| !partition.isr.contains(broker));
        }
    }
    absent.into_iter().collect()
}

fn topic_names(scenario: &Scenario) -> BTreeSet<&String> {
    let mut names = BTreeSet::from_iter(scenario.topics.iter().map(|topic| &topic.name));
    names.extend(scenario.described.topics.iter().map(|topic| &topic.name));
    let placed = scenario
        .internal_topics
        .iter()
        .filter(|topic| !topic.replicas.is_empty());
    names.extend(placed.map(|topic| &topic.name));
    names
}

/// The cause to report if voters may be down and the quorum cannot spare another. Trials start with all voters, so none
/// would show this.
fn absent_voters_cause(scenario: &Scenario) -> Option<Cure> {
    let mut absent = absent_brokers(scenario);
    absent.retain(|broker| Domain::of(&[*broker]).voters(scenario) > 0);
    if absent.is_empty() || has_quorum(&scenario.cluster, absent.len() as u32 + 1) {
        return None;
    }
    let brokers = Vec::from_iter(absent.iter().map(|broker| format!("broker {broker}"))).join(", ");
    let text = format!("{brokers} is in no ISR and may be down, so the metadata quorum stops with the next voter");
    let advice =
        "Bring it back before any other change. `kafka-metadata-quorum describe --replication` shows its state.";
    Some(Cure::cause("absent-voter", text).advise(advice))
}

/// Lists partitions as `orders/0, orders/3`, or returns `None` if there are none.
fn listed(topic: &str, partitions: &[Partition<'_>]) -> Option<String> {
    let names = partitions
        .iter()
        .map(|partition| format!("{topic}/{}", partition.index));
    (!partitions.is_empty()).then(|| abridged(names.collect()))
}

pub(crate) fn abridged(mut names: Vec<String>) -> String {
    let more = names.len().saturating_sub(MAX_LISTED);
    names.truncate(MAX_LISTED);
    match more {
        0 => names.join(", "),
        _ => format!("{} and {more} more", names.join(", ")),
    }
}

fn repair(partitions: &[Partition<'_>]) -> String {
    let mut brokers = BTreeSet::new();
    for partition in partitions {
        brokers.extend(partition.out_of_sync());
    }
    let noun = if brokers.len() == 1 { "broker" } else { "brokers" };
    let ids = Vec::from_iter(brokers.iter().map(|id: &u32| id.to_string())).join(", ");
    format!("Bring the replicas on {noun} {ids} back in sync before any other change, and describe the cluster again.")
}

/// Summarizes the present state. `file` must be the user's scenario, without replicas that the seed placed.
pub(crate) fn of(file: &Scenario) -> Present {
    let cluster = &file.cluster;
    let nic = cluster.hardware.nic_bytes_per_sec;
    let examples = file
        .topics
        .iter()
        .filter(|topic| origins::is_made_up(file, &topic.name));
    let mut present = Present {
        brokers: cluster.initial_ids(),
        version: cluster.config.version.to_string(),
        nic: (nic != Hardware::default().nic_bytes_per_sec).then_some(nic),
        is_degraded: is_degraded(file),
        is_partial: !file.described.not_checked.is_empty(),
        backlog: file.described.backlog(),
        strimzi: file.described.strimzi.clone().map(|strimzi| Strimzi {
            cluster: strimzi.cluster,
            namespace: strimzi.namespace,
            api_version: strimzi.api_version,
            pools: strimzi.pools,
            cruise_control: strimzi.cruise_control,
            topics: strimzi.topics,
        }),
        is_ephemeral: file.described.disks.iter().any(|disk| disk.ephemeral),
        examples: BTreeSet::from_iter(examples.map(|topic| topic.name.clone())),
        throttles: Vec::from_iter(file.described.throttles.iter().map(|throttle| Throttle {
            broker: throttle.broker,
            topic: throttle.topic.clone(),
            setting: throttle.setting.clone(),
            value: throttle.value.clone(),
        })),
        imported: origins::files(file),
        ..Present::default()
    };
    let names = topic_names(file);
    let topics = Vec::from_iter(names.into_iter().map(|name| (name, partitions(file, name))));
    present.is_placed = topics.iter().all(|(_, partitions)| !partitions.is_empty());
    if !present.is_placed {
        return present;
    }
    let all = || topics.iter().flat_map(|(_, partitions)| partitions);
    let down = absent_brokers(file);
    let full = full_brokers(file);
    // If the file does not place the offsets topic, any broker may host one of its partitions.
    let offsets = Replicated::internal(file, OFFSETS);
    let has_fragile_offsets = offsets.partitions.is_empty() && !offsets.tolerates(1) && !file.workers.is_empty();
    for broker in cluster.initial_ids() {
        let needs = |partitions: &[Partition<'_>]| partitions.iter().any(|partition| partition.needs(&[broker]));
        let needing = topics.iter().filter(|(_, partitions)| needs(partitions));
        let needing = Vec::from_iter(needing.map(|(name, _)| (*name).clone()));
        let voters = Domain::of(&[&down[..], &[broker]].concat()).voters(file);
        let reason = if down.contains(&broker) {
            "it is in no ISR, and may be down".to_owned()
        } else if let Some(full) = full.first() {
            format!("the disk of broker {full} is full, so that broker may stop, or not start again")
        } else if !needing.is_empty() {
            format!(
                "{} would stop: {}",
                counted(needing.len() as u64, "topic"),
                abridged(needing)
            )
        } else if has_fragile_offsets {
            format!("{OFFSETS} has no replica to spare")
        } else if !has_quorum(cluster, voters) {
            "the metadata quorum would lose its majority".to_owned()
        } else if is_ephemeral(file, broker) && all().any(|one| one.replicas.contains(&broker) && one.min_isr < 2) {
            "its storage is ephemeral, and it may have the only copy of a record".to_owned()
        } else {
            present.restartable.push(broker);
            continue;
        };
        present.blocked.push((broker, reason));
    }
    present
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::scenario;

    fn cluster(state: &str) -> Scenario {
        scenario(&format!(
            "cluster = {{ brokers = 4, dedicated_controllers = 3, config = {{ 'min.insync.replicas' = 2 }} }}
            topics = [{{ name = 'orders', replicas = [[1, 2, 3], [2, 3, 4]] }}]
            described.topics = [{{ name = 'orders', {state} }}]"
        ))
    }

    fn causes(scenario: &Scenario) -> Vec<String> {
        let cells = row(scenario).cells.into_iter();
        cells.flat_map(|cell| cell.causes).map(|cause| cause.text).collect()
    }

    #[test]
    fn a_partition_at_its_minimum_blocks_its_brokers_and_is_not_failing_yet() {
        let scenario = cluster("isr = '1,2 2,3,4'");
        assert_eq!(of(&scenario).restartable, [3, 4]);
        assert_eq!(critical_brokers(&scenario), BTreeSet::from([1, 2]));
        assert!(causes(&scenario).is_empty());
    }

    #[test]
    fn offline_and_below_the_minimum_are_outages() {
        assert_eq!(
            causes(&cluster("isr = '1 4', offline = [1]")),
            [
                "no leader for orders/1",
                "too few in-sync replicas for writes with acks=all to orders/0"
            ]
        );
    }

    #[test]
    fn a_voter_cannot_restart_while_another_is_down() {
        let scenario = scenario(
            "topics = [{ name = 'orders', replicas = [[1, 2, 3]] }]
            described.topics = [{ name = 'orders', isr = '1,2' }]",
        );
        let present = of(&scenario);
        assert!(present.restartable.is_empty() && present.blocked[0].1.contains("quorum"));
        assert!(causes(&scenario)[0].starts_with("broker 3 is in no ISR"));
    }

    #[test]
    fn an_offsets_topic_with_one_replica_blocks_every_broker() {
        for (factor, restartable) in [(1, 0), (3, 3)] {
            let scenario = scenario(&format!(
                "cluster.config = {{ 'offsets.topic.replication.factor' = {factor} }}
                topics = [{{ name = 'orders', replicas = [[1, 2, 3]] }}]
                workers = [{{ name = 'billing', topics = ['orders'] }}]"
            ));
            assert_eq!(of(&scenario).restartable.len(), restartable);
        }
    }

    #[test]
    fn a_trial_starts_without_the_replicas_that_are_out_of_sync() {
        let base = cluster("isr = '1,2,3 4,2'");
        let mut case = base.clone();
        shrink(&mut case, &base);
        assert_eq!(
            case.faults[0].fault.text(&ToString::to_string),
            "move orders/1 to brokers [2, 4]"
        );
    }

    #[test]
    fn a_full_disk_is_an_outage_and_a_nearly_full_one_is_not() {
        for (used, is_full) in [(90, false), (100, true)] {
            let scenario = scenario(&format!(
                "topics = [{{ name = 'orders', replicas = [[1, 2, 3]] }}]
                described.disks = [{{ broker = 2, size = 100, used = {used} }}]"
            ));
            assert_eq!(is_degraded(&scenario), is_full);
            assert_eq!(causes(&scenario).len(), usize::from(is_full));
            assert_eq!(of(&scenario).restartable.is_empty(), is_full);
        }
    }
}
