//! Outputs are in the order of their inputs: output-order.
//!
//! After a restart or a rebalance a service repeats outputs, and a former owner may add late ones. So it is enough that
//! one output of each input can be chosen such that those are in order.

use std::collections::BTreeMap;

use broker_core::sorted::SortedMap;
use sim_events::checks::{Check, Count};
use sim_events::history::At;
use sim_events::words;
use sim_scenario::scenario::OutputOrder;

use super::{Pipeline, read_at, sole_input};
use crate::programs::{Evidence, Reporter, Ruling, Traced};

/// Where outputs have an order: a partition by its index in the model, or the sink.
type Destination = Option<usize>;

/// An input, and the offsets or rows of its outputs in one destination, with their times.
struct Placed<'a> {
    id: &'a [u8],
    input: Traced,
    positions: Vec<(i64, At)>,
}

pub(super) fn check(reporter: &mut Reporter<'_>, service: &Pipeline<'_>) {
    let (model, pipeline) = (service.model, service.pipeline);
    let Some(order) = pipeline.spec.order else { return };
    let mut sequences: BTreeMap<(usize, Option<u64>, Destination), Vec<Placed<'_>>> = BTreeMap::new();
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
                .push(Placed { id, input, positions });
        }
    }
    for ((.., destination), mut sequence) in sequences {
        sequence.sort_by_key(|placed| placed.input.offset);
        let mut previous: Option<(&Placed<'_>, (i64, At))> = None;
        for placed in &sequence {
            let later = placed
                .positions
                .iter()
                .filter(|position| previous.is_none_or(|(_, chosen)| position.0 > chosen.0));
            match (later.min(), previous) {
                (Some(position), _) => previous = Some((placed, *position)),
                (None, Some(earlier)) => report(reporter, service, destination, earlier, placed),
                (None, None) => {}
            }
        }
    }
}

fn report(
    reporter: &mut Reporter<'_>,
    service: &Pipeline<'_>,
    destination: Destination,
    (earlier, (position, at)): (&Placed<'_>, (i64, At)),
    later: &Placed<'_>,
) {
    let place = |position: i64| match destination {
        Some(partition) => format!("at offset {position} of {}", service.model.log(partition).label),
        None => format!("in row {position} of the sink"),
    };
    let input = |placed: &Placed<'_>| format!("{} (id {})", service.location(placed.input), words::key(placed.id));
    let (shape, &(overtaking, written)) = (
        "an output overtook that of an earlier input",
        later.positions.last().expect("it has an output"),
    );
    reporter.report(at, Check::OutputOrder, Ruling::Violation, shape, Count::ONE, || {
        let (first, second) = (place(overtaking), place(position));
        let text = format!(
            "the output for {} is {first}, before the output for {}, which is {second}",
            input(later),
            input(earlier)
        );
        Evidence::from(text)
            .about(service.subject_of(&[(earlier.id, earlier.input), (later.id, later.input)], at))
            .because(written, format!("the later input's output is {first}"))
            .because(at, format!("the earlier input's output is {second}"))
    });
}
