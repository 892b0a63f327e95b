//! Names a pipeline by its input and outputs, so that adding or reordering other pipelines does not change the name.

use sim_check::programs::names::{input_name, sink_name};
use sim_scenario::scenario::{DatabaseQuery, Filter, Pipeline, RowSource, Selection};
use xxhash_rust::xxh3::xxh3_64;

/// Name fragments of stores in which a service tracks the work that it has done or has yet to do.
const BOOKKEEPING: [&str; 8] = [
    "processedevent",
    "processedmessage",
    "processedid",
    "consumedmessage",
    "dedup",
    "idempoten",
    "inbox",
    "outbox",
];

/// A name such as `orders -> invoices`. Pipelines with the same input and outputs also get a hash of what they compare.
pub(super) fn name(all: &[Pipeline], index: usize) -> String {
    let pipeline = &all[index];
    let name = ends(pipeline);
    if all.iter().filter(|other| ends(other) == name).count() == 1 {
        return name;
    }
    let mut parts = vec![pipeline.matches.to_string(), pipeline.result_match().to_string()];
    parts.extend(pipeline.group.clone());
    for listed in pipeline.source.iter().chain(&pipeline.sink) {
        match listed {
            RowSource::Command(command) | RowSource::InProgram { command, .. } => {
                let line = command.argv().join(" ");
                // Keep only the file name of absolute paths, which differ between machines.
                parts.extend(line.split_whitespace().map(|word| match word.rsplit_once('/') {
                    Some((_, file)) if word.starts_with('/') => file.to_owned(),
                    _ => word.to_owned(),
                }));
            }
            RowSource::Database(DatabaseQuery {
                selection: Selection::Sql(sql),
                ..
            }) => parts.push(sql.clone()),
            _ => {}
        }
    }
    format!("{name} ({:04x})", xxh3_64(parts.join(" ").as_bytes()) >> 48)
}

fn ends(pipeline: &Pipeline) -> String {
    let selection = |filter: &Option<Filter>| match filter {
        Some(filter) if !filter.keep.is_empty() => format!(" as {}", alternatives(filter.keep.clone())),
        _ => String::new(),
    };
    let mut targets = pipeline.outputs.clone();
    targets.extend(pipeline.sink.as_ref().map(|sink| sink_name(sink, None)));
    let from = input_name(pipeline) + &selection(&pipeline.only_inputs);
    let to = alternatives(targets) + &selection(&pipeline.only_outputs);
    format!("{from} -> {to}")
}

fn alternatives(mut names: Vec<String>) -> String {
    names.sort();
    names.join(" or ")
}

/// Whether the pipeline's sink is named like a bookkeeping store, and another pipeline has the real result of the same
/// input. This only affects the ranking of findings.
pub(super) fn is_bookkeeping(all: &[Pipeline], index: usize) -> bool {
    let is_named_so = |pipeline: &Pipeline| {
        pipeline.sink.as_ref().is_some_and(|sink| {
            let name = sink_name(sink, None).to_lowercase().replace(['_', '-', ':'], "");
            // Ignore the column name, since any table may have a column such as `idempotency_key`.
            let store = name.rsplit_once('.').map_or(&*name, |(table, _)| table);
            BOOKKEEPING.iter().any(|part| store.contains(part))
        })
    };
    let is_result = |other: &Pipeline| input_name(other) == input_name(&all[index]) && !is_named_so(other);
    is_named_so(&all[index]) && all.iter().any(is_result)
}

#[cfg(test)]
mod tests {
    use sim_runner::load::files::text_for_real_clients;

    use super::*;

    fn pipelines(sinks: &[&str]) -> Vec<Pipeline> {
        let mut text = "topics = [{ name = 'orders' }]\ncommand = { run = 'true' }\n".to_owned();
        for sink in sinks {
            text += &format!("[[pipelines]]\ninput = 'orders'\nmatch = 'key'\nsink = '{sink}'\n");
        }
        text_for_real_clients("test", &text).unwrap().scenario.pipelines
    }

    #[test]
    fn a_name_does_not_depend_on_the_order_of_pipelines() {
        let all = pipelines(&["sql SELECT id FROM paid", "cat rows", "cat mails"]);
        assert_eq!(name(&all, 0), "orders -> paid.id");
        assert_eq!(name(&all, 1), name(&pipelines(&["cat mails", "cat rows"]), 1));
        assert_ne!(name(&all, 1), name(&all, 2));
    }

    #[test]
    fn processed_ids_are_bookkeeping_only_beside_another_result() {
        let all = pipelines(&[
            "sql SELECT id FROM processed_events",
            "sql SELECT idempotency_key FROM paid",
        ]);
        assert!(is_bookkeeping(&all, 0));
        assert!(!is_bookkeeping(&all, 1));
        assert!(!is_bookkeeping(&all[..1], 0));
    }
}
