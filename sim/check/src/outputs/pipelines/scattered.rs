//! Under `order = "key"`, the outputs of a key are in one partition of each topic: scattered-key.
//!
//! Kafka orders records only within a partition, so readers would get them in any order.

use std::collections::BTreeMap;

use broker_core::sorted::SortedSet;
use broker_core::types::TopicId;

use super::{Pipeline, sole_input};
use crate::history::At;
use crate::model::external::Traced;
use crate::model::{Evidence, Model, Notes, Scene};
use crate::scenario::OutputOrder;
use crate::verdict::{Check, Clause};
use crate::words;

struct Written<'a> {
    id: &'a [u8],
    input: Traced,
    output: Traced,
}

pub(super) fn check(scene: &mut Scene<'_>, service: &Pipeline<'_>) {
    let model = service.model;
    if service.pipeline.spec.order != Some(OutputOrder::Key) {
        return;
    }
    // Inputs in different partitions had no order to keep.
    let mut sequences: BTreeMap<(usize, u64, TopicId), Vec<Written<'_>>> = BTreeMap::new();
    for (id, records) in &service.pipeline.by_id {
        let Some(input @ Traced { key: Some(key), .. }) = sole_input(records) else {
            continue;
        };
        let results = records
            .outputs
            .iter()
            .filter(|output| !output.is_discarded && output.is_committed(model));
        for &output in results {
            let sequence = sequences.entry((input.partition, key, service.partition(output).topic));
            sequence.or_default().push(Written { id, input, output });
        }
    }
    for ((.., topic), mut sequence) in sequences {
        sequence.sort_by_key(|written| written.output.at);
        let first = &sequence[0];
        let mut used = SortedSet::from([first.output.partition]);
        let stray = sequence.iter().find(|written| {
            used.insert(written.output.partition) && used.len() > partition_counts(model, topic, written.output.at)
        });
        if let Some(stray) = stray {
            report(scene, service, first, stray);
        }
    }
}

/// How many different numbers of partitions a topic has had by then. A key may hash to another partition with each.
fn partition_counts(model: &Model, topic: TopicId, at: At) -> usize {
    let partitions = model.partitions.iter().filter(|partition| partition.id.topic == topic);
    let creations = partitions.map(|partition| partition.created);
    SortedSet::from_iter(creations.filter(|created| *created <= Some(at.time))).len()
}

fn report(scene: &mut Scene<'_>, service: &Pipeline<'_>, first: &Written<'_>, stray: &Written<'_>) {
    let at = stray.output.at;
    let evidence = || {
        let keys = match (first.output.key, stray.output.key) {
            (None, None) => "have no key, and",
            (one, other) if one == other => "share a key too, but",
            _ => "have different keys, and",
        };
        let text = format!(
            "the outputs of two inputs with one key {keys} are in different partitions, so readers get them in any \
             order: id {} is at {}, and id {} at {}",
            words::key(first.id),
            service.location(first.output),
            words::key(stray.id),
            service.location(stray.output)
        );
        Evidence::from(text).about(service.subject_of(&[(first.id, first.input), (stray.id, stray.input)], at))
    };
    let shape = "the outputs of one key are in several partitions";
    scene.earlier(at).rule(
        Check::ScatteredKey,
        Clause::Suspected.into(),
        shape,
        &Notes::default(),
        evidence,
    );
}
