//! Builds the names of what a trial's pipelines and invariants compared. The same names are part of the identities of
//! findings.

use std::collections::BTreeMap;

use reports::checked::{Checked, Counts, Route, Subject};
use sim_scenario::scenario::{Match, Pipeline};

use crate::Contract;
use crate::programs::names::{self, input_name};

pub(crate) fn checked(contract: &Contract, counts: &[Counts], invariants: &BTreeMap<usize, Option<bool>>) -> Checked {
    let mut checked = Checked::default();
    for (index, (pipeline, counts)) in contract.pipelines.iter().zip(counts).enumerate() {
        let input = input_name(pipeline);
        let sink = names::sink(&contract.pipelines, index);
        let mut route = Route::default();
        route.from.clone_from(&input);
        route.to = pipeline.outputs.iter().chain(&sink).cloned().collect();
        route.guarantee = pipeline.guarantee.to_string();
        let mut output = output(pipeline, sink);
        // Give pipelines that differ only in their guarantee different names, or their counts would be added up.
        let is_twin = |other: &Pipeline| {
            (&other.input, &other.source) == (&pipeline.input, &pipeline.source)
                && (&other.outputs, &other.sink) == (&pipeline.outputs, &pipeline.sink)
                && other.guarantee != pipeline.guarantee
        };
        if contract.pipelines[..index].iter().any(is_twin) {
            output = format!("{output} ({})", pipeline.guarantee);
        }
        let subject = match pipeline.aggregate {
            Some(_) => Subject::Aggregate { input, output },
            None if pipeline.source.is_none() => Subject::Pipeline {
                input: format!("records of {input}"),
                output,
            },
            None => Subject::Pipeline { input, output },
        };
        checked.add(subject, *counts, Some(route));
    }
    for (index, invariant) in contract.invariants.iter().enumerate() {
        let mut counts = Counts::default();
        if let Some(Some(has_held)) = invariants.get(&index) {
            counts.total = 1;
            counts.matched = u64::from(*has_held);
        }
        let name = invariant.name.clone();
        checked.add(Subject::Invariant { name }, counts, None);
    }
    checked
}

/// Describes the topics and the sink in which a pipeline's results are expected.
fn output(pipeline: &Pipeline, sink: Option<String>) -> String {
    let compared = pipeline
        .aggregate
        .as_ref()
        .map_or(pipeline.result_match(), |aggregate| &aggregate.result);
    let topics = pipeline.outputs.iter().map(|topic| match compared.part() {
        _ if *compared == Match::Contains(None) => topic.clone(),
        Match::Json(path) => format!("{topic}.{}", path.join(".")),
        part => format!("{topic} ({part})"),
    });
    let locations = Vec::from_iter(topics.chain(sink)).join(" or ");
    match &pipeline.only_outputs {
        Some(filter) if !filter.keep.is_empty() => format!("{locations} as {}", filter.keep.join(" or ")),
        _ => locations,
    }
}
