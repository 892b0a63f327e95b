//! Under `order = "key"`, the outputs of a key are in one partition of each topic: scattered-key.
//!
//! Kafka orders records only within a partition, so readers would get them in any order.

use std::collections::BTreeMap;

use broker_core::sorted::SortedSet;
use broker_core::types::TopicId;
use sim_events::checks::{Check, Clause, Count};
use sim_events::words;
use sim_scenario::scenario::OutputOrder;

use super::{Pipeline, sole_input};
use crate::programs::{Evidence, Observed, Reporter, Traced};

struct Written<'a> {
    id: &'a [u8],
    input: Traced,
    output: Traced,
}

pub(super) fn check(reporter: &mut Reporter<'_>, service: &Pipeline<'_>) {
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
            .filter(|output| !output.is_discarded && model.is_committed(output));
        for &output in results {
            let sequence = sequences.entry((input.partition, key, service.partition(output).topic));
            sequence.or_default().push(Written { id, input, output });
        }
    }
    for mut sequence in sequences.into_values() {
        sequence.sort_by_key(|written| written.output.at);
        let first = &sequence[0];
        let mut used = SortedSet::from([first.output.partition]);
        let stray = sequence.iter().find(|written| {
            used.insert(written.output.partition) && used.len() > partition_counts(model, written.output)
        });
        if let Some(stray) = stray {
            report(reporter, service, first, stray);
        }
    }
}

/// How many different numbers of partitions an output's topic has had by then. A key may hash to another partition with
/// each.
fn partition_counts(model: &Observed<'_>, output: Traced) -> usize {
    let (own, at) = (model.log(output.partition), output.at);
    let partitions = model.logs_of(own.topic).filter(|log| log.id.topic == own.id.topic);
    let creations = partitions.map(|partition| partition.created);
    SortedSet::from_iter(creations.filter(|created| *created <= Some(at.time))).len()
}

fn report(reporter: &mut Reporter<'_>, service: &Pipeline<'_>, first: &Written<'_>, stray: &Written<'_>) {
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
    reporter.report(
        at,
        Check::ScatteredKey,
        Clause::Suspected.into(),
        shape,
        Count::ONE,
        evidence,
    );
}
