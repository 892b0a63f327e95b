//! The invented-output check: outputs without a corresponding input.

use sim_events::checks::{Check, Count};
use sim_events::describe;
use sim_scenario::scenario::RowSource;

use super::{Pipeline, read_at};
use crate::programs::{Classification, Evidence, PipelineState, Reporter};

/// A reason to blame unmatched rows on a mistake in the sink's command rather than on the service, if there is one.
pub(super) fn misread_sink(pipeline: &PipelineState) -> Option<String> {
    let rows = || pipeline.by_id.iter().filter(|(_, records)| !records.rows.is_empty());
    let (id, _) = rows().find(|(_, records)| records.rows[0] == 1 && !records.has_input())?;
    let first = format!("the first row of its sink, `{}`, matches no input", describe::key(id));
    if !rows().any(|(_, records)| records.has_input()) {
        return Some(format!(
            "{first}, and neither does any other; print the ids that `match` names"
        ));
    }
    let is_word = !id.iter().any(u8::is_ascii_digit);
    let may_have_header = matches!(
        pipeline.spec.sink,
        Some(RowSource::Command(_) | RowSource::InProgram { .. })
    );
    (is_word && may_have_header).then(|| format!("{first}; if that is a header, name it in `output_match`"))
}

/// Reports sink rows without an input, and outputs of filtered inputs. Unmatched records in topics are allowed, since
/// topics may have other writers. Pipelines with a source are skipped, since a request that the source omits may still
/// have been stored.
pub(super) fn check(reporter: &mut Reporter<'_>, service: &Pipeline<'_>) {
    let pipeline = service.pipeline;
    for (id, records) in pipeline.by_id.iter().filter(|_| pipeline.spec.source.is_none()) {
        let mut outputs = records
            .outputs
            .iter()
            .filter(|output| !output.is_discarded && service.model.is_committed(output));
        let row = records.rows.first().and(read_at(&pipeline.sink));
        let (at, category, text) = match (records.inputs.first(), row) {
            (None, Some(at)) => (
                at,
                "a row matches no input",
                format!(
                    "row {} of {} has id {}, which no input has",
                    records.rows[0],
                    service.sink_name(),
                    describe::key(id)
                ),
            ),
            (Some(input), _) if records.inputs.iter().all(|input| input.is_discarded) => {
                let Some(at) = outputs.next().map(|output| output.at).or(row) else {
                    continue;
                };
                let text = format!(
                    "the input at {} has an output, although `filter` drops it",
                    service.location(*input)
                );
                (at, "a filtered input has an output", text)
            }
            _ => continue,
        };
        reporter.report(
            at,
            Check::InventedOutput,
            Classification::Violation,
            category,
            Count::ONE,
            || Evidence::from(text).alone(),
        );
    }
}
