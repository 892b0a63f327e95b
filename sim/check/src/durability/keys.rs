//! key-moved and wrong-partition: all records of a key are in the one partition that the partitioner chooses.

use broker_core::config::Partitioner;
use broker_core::sorted::SortedMap;
use broker_core::types::{NodeId, Offset};
use sim_scenario::scenario::lint::{different_hashes, ignored_keys};
use sim_scenario::toml_file::libraries::title;

use super::{RecordLocation, partitioners};
use crate::client_libraries::Behaviour;
use crate::model::indexes::Indexer;
use crate::model::locate::LocatedBatch;
use crate::model::{Context, Model, Partition, get_or_grow};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Classification, Clause, Count};

#[derive(Default)]
pub(crate) struct KeyPlacement {
    /// Gives each distinct key an index.
    keys: Indexer,
    /// The partitioner of each program, if it partitions by key.
    partitioners: Vec<Option<Partitioner>>,
    /// By topic, key and partitioner: the partition of the key's last record.
    key_partitions: Vec<Vec<[Option<u32>; 3]>>,
    /// By topic and partitioner: a producer that has used it.
    writers: Vec<[Option<NodeId>; 3]>,
    /// By topic and key: the partition of the key's first record from a library that ignores keys.
    unhashed: SortedMap<(u32, u32), u32>,
}

impl Rule for KeyPlacement {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    fn batch_located(&mut self, ctx: &mut Context<'_>, model: &Model, located: &LocatedBatch) {
        let partition = &model.partitions[located.partition];
        let sends = &model.sends;
        let here = located.partition as u32;
        let new_programs = sends.nodes[self.partitioners.len()..].iter();
        self.partitioners.extend(new_programs.map(|node| {
            let (_, config) = model.groups.workers.producer(*node)?;
            (!config.partitioner_ignore_keys).then_some(config.partitioner_class)
        }));
        self.key_partitions.resize(sends.topic_count(), Vec::new());
        for record in located.records.iter().filter(|record| record.earlier.is_none()) {
            let Some((index, send)) = record.send.map(|index| (index, sends.sends.at(index))) else {
                continue;
            };
            if !send.has_key {
                continue;
            }
            let Some(partitioner) = self.partitioners[send.program as usize] else {
                self.check_unhashed(ctx, model, located, record.offset, index);
                continue;
            };
            let key = self.keys.index(&sends.keys.get(index)) as u32;
            let key_partitions = &mut self.key_partitions[send.topic as usize];
            key_partitions.resize(self.keys.len(), [None; 3]);
            let key_partitions = &mut key_partitions[key as usize];
            let previous = key_partitions[partitioner as usize].replace(here);
            let node = || sends.nodes[send.program as usize];
            if previous.is_none() && !send.is_probe {
                get_or_grow(&mut self.writers, send.topic as usize)[partitioner as usize] = Some(node());
            }
            let report = |ctx: &mut Context<'_>, kind, why: &dyn Fn() -> String| {
                let location = RecordLocation::new(model, partition, record.offset, Some(send.uid));
                let at = partition.committed_log.commits.at(located.batch).at;
                let count = Count::id(u64::from(send.topic) << 32 | u64::from(key));
                location.report_counting(ctx, at, kind, count, || {
                    format!("the key of {} {}", sends.record(send), why())
                });
            };
            // A producer may use any partition count that the topic has ever had.
            let fits = |key_partition: &Partition| {
                let counts =
                    model.partition_counts(key_partition, partition.committed_log.commits.at(located.batch).at.time);
                let choice = |count: &u32| partitioners::partition(partitioner, sends.keys.get(index), *count) as i32;
                counts.iter().any(|count| choice(count) == key_partition.id.partition.0)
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
                    Classification::Violation,
                    "a key is not in the partition of its hash",
                );
                report(ctx, kind, &|| format!("belongs to partition {right} of {count}"));
            }
            let is_elsewhere = |key_partition: &u32| {
                *key_partition != here && model.partitions[*key_partition as usize].deleted.is_none()
            };
            let same_partitioner = previous.filter(is_elsewhere);
            if let Some(key_partition) =
                same_partitioner.or_else(|| key_partitions.iter().flatten().copied().find(is_elsewhere))
            {
                let class = match same_partitioner {
                    None => Clause::DifferentPartitioners.into(),
                    Some(_) if !fits(partition) || !fits(&model.partitions[key_partition as usize]) => {
                        Classification::Violation
                    }
                    Some(_) if model.predecessors(partition).next().is_some() => Clause::RecreatedTopic.into(),
                    Some(_) => Clause::PartitionsAdded.into(),
                };
                let kind = (Check::KeyMoved, class, "records of one key are in two partitions");
                let advice = || {
                    let slot = key_partitions
                        .iter()
                        .position(|other| *other == Some(key_partition))
                        .filter(|_| same_partitioner.is_none())?;
                    let other = self.writers.get(send.topic as usize)?[slot]?;
                    let workers = &model.groups.workers;
                    let (difference, hint) = different_hashes(workers.producer(other)?, workers.producer(node())?);
                    Some(format!(", because {difference}; {hint}"))
                };
                report(ctx, kind, &|| {
                    let label = &model.partitions[key_partition as usize].label;
                    format!("also has records in {label}{}", advice().unwrap_or_default())
                });
            }
        }
    }
}

impl KeyPlacement {
    /// Checks a record that was partitioned without hashing its key. Only libraries that ignore keys by default are
    /// reported, since that may surprise the user. A program that is configured to ignore keys is not reported.
    #[cold]
    fn check_unhashed(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        located: &LocatedBatch,
        offset: Offset,
        index: usize,
    ) {
        let (partition, sends) = (&model.partitions[located.partition], &model.sends);
        let send = sends.sends.at(index);
        let Some((name, config)) = model.groups.workers.producer(sends.nodes[send.program as usize]) else {
            return;
        };
        if send.is_probe || !Behaviour::IgnoresKeys.applies_to(config.trial_client) {
            return;
        }
        let key = self.keys.index(&sends.keys.get(index)) as u32;
        let key_partition = self
            .unhashed
            .entry((send.topic, key))
            .or_insert(located.partition as u32);
        if model.partitions[*key_partition as usize].deleted.is_some() {
            *key_partition = located.partition as u32;
        }
        let key_partition = &model.partitions[*key_partition as usize];
        if key_partition.index == located.partition {
            return;
        }
        let location = RecordLocation::new(model, partition, offset, Some(send.uid));
        let kind = (
            Check::KeyMoved,
            Clause::KeysIgnored.into(),
            "records of one key are in two partitions",
        );
        let count = Count::id(u64::from(send.topic) << 32 | u64::from(key));
        location.report_counting(
            ctx,
            partition.committed_log.commits.at(located.batch).at,
            kind,
            count,
            || {
                let (library, (_, hint)) = (title(config.trial_client), ignored_keys((name, config)));
                let (record, label) = (sends.record(send), &key_partition.label);
                format!("the key of {record}, from `{name}` ({library}), also has records in {label}; {hint}")
            },
        );
    }
}
