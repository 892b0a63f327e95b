//! The output-order check: outputs must be in the order of their inputs.
//!
//! After a restart or a rebalance a service repeats outputs, and a former owner may add late ones. The check therefore
//! passes if one output can be chosen per input such that the chosen outputs are in order.

use std::collections::BTreeMap;

use broker_core::sorted::SortedMap;
use sim_events::checks::{Check, Count};
use sim_events::describe;
use sim_events::history::At;
use sim_scenario::scenario::OutputOrder;

use super::{Pipeline, read_at, sole_input};
use crate::programs::{AppendedRecord, Classification, Evidence, Reporter};

/// A destination in which outputs are ordered: a partition's index in the model, or `None` for the sink.
type Destination = Option<usize>;

/// An input, and the offsets or rows of its outputs in one destination, with their times.
struct OutputPositions<'a> {
    id: &'a [u8],
    input: AppendedRecord,
    positions: Vec<(i64, At)>,
}

pub(super) fn check(reporter: &mut Reporter<'_>, service: &Pipeline<'_>) {
    let (model, pipeline) = (service.model, service.pipeline);
    let Some(order) = pipeline.spec.order else { return };
    let mut sequences: BTreeMap<(usize, Option<u64>, Destination), Vec<OutputPositions<'_>>> = BTreeMap::new();
    for (id, records) in &pipeline.by_id {
        let Some(input) = sole_input(records) else { continue };
        if !model.is_committed(&input) || order == OutputOrder::Key && input.key.is_none() {
            continue;
        }
        let mut positions: SortedMap<Destination, Vec<(i64, At)>> = SortedMap::new();
        for output in records
            .outputs
            .iter()
            .filter(|output| !output.is_discarded && model.is_committed(output))
        {
            positions
                .entry(Some(output.partition))
                .or_default()
                .push((output.offset.0, output.at));
        }
        for row in &records.rows {
            positions
                .entry(None)
                .or_default()
                .push((*row as i64, read_at(&pipeline.sink).unwrap_or_default()));
        }
        let key = input.key.filter(|_| order == OutputOrder::Key);
        for (destination, positions) in positions {
            sequences
                .entry((input.partition, key, destination))
                .or_default()
                .push(OutputPositions { id, input, positions });
        }
    }
    for ((.., destination), mut sequence) in sequences {
        sequence.sort_by_key(|entry| entry.input.offset);
        let mut previous: Option<(&OutputPositions<'_>, (i64, At))> = None;
        for entry in &sequence {
            let later = entry
                .positions
                .iter()
                .filter(|position| previous.is_none_or(|(_, chosen)| position.0 > chosen.0));
            match (later.min(), previous) {
                (Some(position), _) => previous = Some((entry, *position)),
                (None, Some(earlier)) => report(reporter, service, destination, earlier, entry),
                (None, None) => {}
            }
        }
    }
}

fn report(
    reporter: &mut Reporter<'_>,
    service: &Pipeline<'_>,
    destination: Destination,
    (earlier, (position, at)): (&OutputPositions<'_>, (i64, At)),
    later: &OutputPositions<'_>,
) {
    let location = |position: i64| match destination {
        Some(partition) => format!("at offset {position} of {}", service.model.log(partition).label),
        None => format!("in row {position} of the sink"),
    };
    let input =
        |entry: &OutputPositions<'_>| format!("{} (id {})", service.location(entry.input), describe::key(entry.id));
    let (category, &(overtaking, written)) = (
        "an output overtook that of an earlier input",
        later.positions.last().expect("it has an output"),
    );
    reporter.report(
        at,
        Check::OutputOrder,
        Classification::Violation,
        category,
        Count::ONE,
        || {
            let (first, second) = (location(overtaking), location(position));
            let text = format!(
                "the output for {} is {first}, before the output for {}, which is {second}",
                input(later),
                input(earlier)
            );
            Evidence::from(text)
                .about(service.subject_of(&[(earlier.id, earlier.input), (later.id, later.input)], at))
                .because(written, format!("the later input's output is {first}"))
                .because(at, format!("the earlier input's output is {second}"))
        },
    );
}
