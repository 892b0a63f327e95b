//! key-moved and wrong-partition: the records of a key are in one partition, the one that the partitioner chooses.

use broker_core::config::Partitioner;
use broker_core::sorted::SortedMap;
use broker_core::types::{NodeId, Offset};
use sim_scenario::scenario::lint::{different_hashes, ignored_keys};
use sim_scenario::toml_file::libraries::title;

use super::{Site, partitioners};
use crate::client_libraries::Habit;
use crate::model::placement::PlacedBatch;
use crate::model::places::Places;
use crate::model::{Model, Partition, Scene, grown};
use crate::rule::{Rule, Tier};
use crate::verdict::{Check, Clause, Count, Ruling};

#[derive(Default)]
pub(crate) struct KeyPlacement {
    /// Gives each distinct key an index.
    keys: Places,
    /// The partitioner of each program, if it partitions by key.
    partitioners: Vec<Option<Partitioner>>,
    /// By topic, key and partitioner: the partition of the key's last record.
    homes: Vec<Vec<[Option<u32>; 3]>>,
    /// By topic and partitioner: a producer that has used it.
    writers: Vec<[Option<NodeId>; 3]>,
    /// By topic and key: the partition of its first record from a library that ignores keys.
    dealt: SortedMap<(u32, u32), u32>,
}

impl Rule for KeyPlacement {
    const EVIDENCE: Tier = Tier::Clients;

    fn batch_placed(&mut self, scene: &mut Scene<'_>, model: &Model, placed: &PlacedBatch) {
        let partition = &model.partitions[placed.partition];
        let sends = &model.sends;
        let here = placed.partition as u32;
        let new_programs = sends.nodes[self.partitioners.len()..].iter();
        self.partitioners.extend(new_programs.map(|node| {
            let (_, config) = model.groups.workers.producer(*node)?;
            (!config.partitioner_ignore_keys).then_some(config.partitioner_class)
        }));
        self.homes.resize(sends.topic_count(), Vec::new());
        for record in placed.records.iter().filter(|record| record.earlier.is_none()) {
            let Some((index, send)) = record.send.map(|index| (index, sends.sends.at(index))) else {
                continue;
            };
            if !send.has_key {
                continue;
            }
            let Some(partitioner) = self.partitioners[send.program as usize] else {
                self.placed_without_hash(scene, model, placed, record.offset, index);
                continue;
            };
            let key = self.keys.place(&sends.keys.get(index)) as u32;
            let homes = &mut self.homes[send.topic as usize];
            homes.resize(self.keys.len(), [None; 3]);
            let homes = &mut homes[key as usize];
            let previous = homes[partitioner as usize].replace(here);
            let node = || sends.nodes[send.program as usize];
            if previous.is_none() && !send.is_probe {
                grown(&mut self.writers, send.topic as usize)[partitioner as usize] = Some(node());
            }
            let report = |scene: &mut Scene<'_>, kind, why: &dyn Fn() -> String| {
                let site = Site::new(model, partition, record.offset, Some(send.uid));
                let at = partition.ledger.commits.at(placed.batch).at;
                let count = Count::id(u64::from(send.topic) << 32 | u64::from(key));
                site.report_counting(scene, at, kind, count, || {
                    format!("the key of {} {}", sends.record(send), why())
                });
            };
            // A producer may go by any number of partitions that the topic has had.
            let fits = |home: &Partition| {
                let counts = model.partition_counts(home, partition.ledger.commits.at(placed.batch).at.time);
                let choice = |count: &u32| partitioners::partition(partitioner, sends.keys.get(index), *count) as i32;
                counts.iter().any(|count| choice(count) == home.id.partition.0)
            };
            if previous.is_none()
                && !send.is_probe
                && sends.is_of_load(send)
                && let Some(count) = partition.topic.and_then(|topic| model.topics[topic].partitions)
                && let right = partitioners::partition(partitioner, sends.keys.get(index), count)
                && right as i32 != partition.id.partition.0
                && !fits(partition)
            {
                let kind = (
                    Check::WrongPartition,
                    Ruling::Violation,
                    "a key is not in the partition of its hash",
                );
                report(scene, kind, &|| format!("belongs to partition {right} of {count}"));
            }
            let is_elsewhere = |home: &u32| *home != here && model.partitions[*home as usize].deleted.is_none();
            let own = previous.filter(is_elsewhere);
            if let Some(home) = own.or_else(|| homes.iter().flatten().copied().find(is_elsewhere)) {
                let ruling = match own {
                    None => Clause::DifferentPartitioners.into(),
                    Some(_) if !fits(partition) || !fits(&model.partitions[home as usize]) => Ruling::Violation,
                    Some(_) if model.predecessors(partition).next().is_some() => Clause::RecreatedTopic.into(),
                    Some(_) => Clause::PartitionsAdded.into(),
                };
                let kind = (Check::KeyMoved, ruling, "records of one key are in two partitions");
                let advice = || {
                    let slot = homes
                        .iter()
                        .position(|other| *other == Some(home))
                        .filter(|_| own.is_none())?;
                    let other = self.writers.get(send.topic as usize)?[slot]?;
                    let workers = &model.groups.workers;
                    let (difference, hint) = different_hashes(workers.producer(other)?, workers.producer(node())?);
                    Some(format!(", because {difference}; {hint}"))
                };
                report(scene, kind, &|| {
                    let label = &model.partitions[home as usize].label;
                    format!("also has records in {label}{}", advice().unwrap_or_default())
                });
            }
        }
    }
}

impl KeyPlacement {
    /// A program that tells its producer to ignore keys has asked for this. One that keeps its library's default may not
    /// know of it.
    #[cold]
    fn placed_without_hash(
        &mut self,
        scene: &mut Scene<'_>,
        model: &Model,
        placed: &PlacedBatch,
        offset: Offset,
        index: usize,
    ) {
        let (partition, sends) = (&model.partitions[placed.partition], &model.sends);
        let send = sends.sends.at(index);
        let Some((name, config)) = model.groups.workers.producer(sends.nodes[send.program as usize]) else {
            return;
        };
        if send.is_probe || !Habit::IgnoresKeys.is_of(config.trial_client) {
            return;
        }
        let key = self.keys.place(&sends.keys.get(index)) as u32;
        let home = self.dealt.entry((send.topic, key)).or_insert(placed.partition as u32);
        if model.partitions[*home as usize].deleted.is_some() {
            *home = placed.partition as u32;
        }
        let home = &model.partitions[*home as usize];
        if home.index == placed.partition {
            return;
        }
        let site = Site::new(model, partition, offset, Some(send.uid));
        let kind = (
            Check::KeyMoved,
            Clause::KeysIgnored.into(),
            "records of one key are in two partitions",
        );
        let count = Count::id(u64::from(send.topic) << 32 | u64::from(key));
        site.report_counting(scene, partition.ledger.commits.at(placed.batch).at, kind, count, || {
            let (library, (_, hint)) = (title(config.trial_client), ignored_keys((name, config)));
            let (record, label) = (sends.record(send), &home.label);
            format!("the key of {record}, from `{name}` ({library}), also has records in {label}; {hint}")
        });
    }
}
