//! The scattered-key check: with `order = "key"`, all outputs of a key must be in one partition of each topic.
//!
//! Kafka orders records only within a partition, so scattered outputs can be read in any order.

use std::collections::BTreeMap;

use broker_core::sorted::SortedSet;
use broker_core::types::TopicId;
use sim_events::checks::{Check, Clause, Count};
use sim_events::describe;
use sim_scenario::scenario::OutputOrder;

use super::{Pipeline, sole_input};
use crate::programs::{AppendedRecord, Evidence, Observed, Reporter};

struct Written<'a> {
    id: &'a [u8],
    input: AppendedRecord,
    output: AppendedRecord,
}

pub(super) fn check(reporter: &mut Reporter<'_>, service: &Pipeline<'_>) {
    let model = service.model;
    if service.pipeline.spec.order != Some(OutputOrder::Key) {
        return;
    }
    // Group by input partition too, since inputs in different partitions have no order to preserve.
    let mut sequences: BTreeMap<(usize, u64, TopicId), Vec<Written<'_>>> = BTreeMap::new();
    for (id, records) in &service.pipeline.by_id {
        let Some(input @ AppendedRecord { key: Some(key), .. }) = sole_input(records) else {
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

/// The number of distinct partition counts that the output's topic had up to the output's append. A key may hash to a
/// different partition under each.
fn partition_counts(model: &Observed<'_>, output: AppendedRecord) -> usize {
    let (output_log, at) = (model.log(output.partition), output.at);
    let partitions = model
        .logs_of(output_log.topic)
        .filter(|log| log.id.topic == output_log.id.topic);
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
            describe::key(first.id),
            service.location(first.output),
            describe::key(stray.id),
            service.location(stray.output)
        );
        Evidence::from(text).about(service.subject_of(&[(first.id, first.input), (stray.id, stray.input)], at))
    };
    let category = "the outputs of one key are in several partitions";
    reporter.report(
        at,
        Check::ScatteredKey,
        Clause::Suspected.into(),
        category,
        Count::ONE,
        evidence,
    );
}
