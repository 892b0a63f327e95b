//! Turns each hop of the inferred data flow into a `[[pipelines]]` table.

use std::collections::BTreeSet;

use sim_check::programs::contents;
use sim_check::programs::names::{self, why_transient};
use sim_events::checks::Check;
use sim_scenario::scenario::{self, Filter, Guarantee, Match, Pipeline, RowSource};

use super::draft::proposal::requests;
pub(super) use super::draft::proposal::{Proposal, listing};
use super::fields;
use super::flow::{Dataset, End, Flow, Hop, Kind, Selection, TracerField};
use super::load::Load;
use super::runs::Run;

/// Proposes the pipelines for a flow. Adds to `load` the response captures that they need.
pub(super) fn propose(datasets: &[Dataset], flow: &Flow, run: &Run, mut load: Option<&mut Load>) -> Vec<Proposal> {
    let mut proposals = Vec::new();
    for hop in &flow.hops {
        let Some(mut pipeline) = pipeline(datasets, hop, run, load.as_deref_mut()) else {
            continue;
        };
        let mut duplicates = None;
        // An input may fail after it has had its effect, and its dead letter is then not a duplicate. So check for
        // duplicates in a second pipeline, which ignores dead letters.
        if !hop.dead_letters.is_empty() && pipeline.sink.is_some() && pipeline.guarantee == Guarantee::ExactlyOnce {
            duplicates = Some(Pipeline {
                guarantee: Guarantee::AtMostOnce,
                ..pipeline.clone()
            });
            pipeline.guarantee = Guarantee::AtLeastOnce;
        }
        pipeline.dead_letters = hop
            .dead_letters
            .iter()
            .map(|topic| datasets[*topic].name.clone())
            .collect();
        pipeline.declined = declined_outputs(datasets, hop);
        proposals.extend([pipeline].into_iter().chain(duplicates).map(|pipeline| Proposal {
            title: title(datasets, hop),
            pipeline,
            ends: hop.to.iter().map(|end| datasets[end.dataset].to_string()).collect(),
            has_failed: false,
        }));
    }
    proposals
}

/// The indices of the proposals that a run refuted. A crash or a stall refutes none.
pub(super) fn refuted(proposals: &[Proposal], run: &Run) -> Vec<usize> {
    let has_found = |check| run.finished.outcome.findings.violations(check) > 0;
    let mut refuted = Vec::new();
    let mut outputs = BTreeSet::new();
    let held = (0..proposals.len()).filter(|index| !proposals[*index].has_failed);
    for (index, counts) in held.zip(&run.observation.compared) {
        let pipeline = &proposals[index].pipeline;
        // A pipeline that searches its input topic for ids needs another pipeline that writes that topic and supplies
        // the ids.
        let lacks_ids = pipeline.source.is_none() && pipeline.matches.is_search() && !outputs.contains(&pipeline.input);
        let has_lost = has_found(Check::MissingOutput) && counts.matched + counts.dead_letters < counts.total;
        let has_repeated = has_found(Check::DuplicateOutput) && counts.repeated > 0;
        if lacks_ids
            || has_lost && pipeline.guarantee != Guarantee::AtMostOnce
            || has_repeated && pipeline.guarantee != Guarantee::AtLeastOnce
        {
            refuted.push(index);
        } else {
            outputs.extend(&pipeline.outputs);
        }
    }
    refuted
}

fn pipeline(datasets: &[Dataset], hop: &Hop, run: &Run, load: Option<&mut Load>) -> Option<Pipeline> {
    let from = &datasets[hop.from.dataset];
    let first = &hop.to[0];
    let mut pipeline = Pipeline {
        guarantee: guarantee(datasets, hop, run),
        only_inputs: hop.from.only.as_ref().map(filter),
        only_outputs: first.only.as_ref().map(filter),
        ..Pipeline::blank()
    };
    if datasets[first.dataset].kind == Kind::Topic {
        let is_uniform = hop.to.iter().all(|end| end.id == first.id);
        // Do not count a retry topic that nobody reads as an output: an input that lands there never gets a result.
        let is_dead_end = |dataset: &&Dataset| dataset.readers.is_empty() && names::is_intermediate(&dataset.name);
        let mut ends = Vec::from_iter(hop.to.iter().map(|end| &datasets[end.dataset]));
        if !ends.iter().all(is_dead_end) {
            ends.retain(|dataset| !is_dead_end(dataset));
        }
        pipeline.outputs = ends.iter().map(|dataset| dataset.name.clone()).collect();
        pipeline.output_match = Some(if is_uniform {
            match_of(&first.id)
        } else {
            Match::Contains(None)
        });
    } else {
        let (sink, output_match) = sink(datasets, hop)?;
        pipeline.sink = Some(sink);
        // If the input is searched for the id, the sink would be too by default. Set `output_match`, so that the sink's
        // only column is compared exactly.
        pipeline.output_match = output_match.or((!hop.from.id.is_exact).then_some(Match::Value));
    }
    if let (Kind::Load, Some(load)) = (&from.kind, load) {
        pipeline.source = Some(requests(Some(load.source_id(&hop.from.id.field))));
        pipeline.matches = pipeline.output_match.clone().unwrap_or(Match::Value);
    } else {
        pipeline.input.clone_from(&from.name);
        pipeline.matches = match_of(&hop.from.id);
        pipeline.group = group(from, hop, run);
        // Merge inputs with the same id after the first hop, since the upstream program may write a record twice.
        pipeline.merges = (!hop.is_first).then_some(true);
    }
    pipeline
        .output_match
        .take_if(|output_match| *output_match == pipeline.matches);
    // A request that failed halfway may have left a row in the sink without a matching record.
    pipeline.shared = (hop.is_shared || pipeline.sink.is_some() && !hop.is_first).then_some(true);
    pipeline.transient = why_transient(&pipeline).map(|_| true);
    Some(pipeline)
}

/// The topics and tables outside a hop whose names suggest rejected inputs. Under a fault, an input may end up there.
fn declined_outputs(datasets: &[Dataset], hop: &Hop) -> Option<Vec<String>> {
    let mut declined_outputs = BTreeSet::new();
    for (index, dataset) in datasets.iter().enumerate() {
        let is_of_hop = index == hop.from.dataset
            || hop.dead_letters.contains(&index)
            || hop.to.iter().any(|end| end.dataset == index);
        if is_of_hop || !matches!(dataset.kind, Kind::Topic | Kind::Table(_)) || names::is_intermediate(&dataset.name) {
            continue;
        }
        if names::is_refusal(&dataset.name) && !names::is_auxiliary(&dataset.name) && !names::is_log(&dataset.name) {
            declined_outputs.insert(dataset.name.clone());
        }
    }
    (!declined_outputs.is_empty()).then(|| Vec::from_iter(declined_outputs))
}

fn guarantee(datasets: &[Dataset], hop: &Hop, run: &Run) -> Guarantee {
    let to = &datasets[hop.to[0].dataset];
    let can_deduplicate = if to.kind == Kind::Topic {
        let transactional = run.programs(|client| !client.transactional_ids.is_empty());
        datasets[hop.from.dataset].kind == Kind::Topic && !hop.programs.is_disjoint(&transactional)
    } else {
        !to.counts_retries && !names::is_log(&to.name)
    };
    if hop.is_once && can_deduplicate {
        Guarantee::ExactlyOnce
    } else {
        Guarantee::AtLeastOnce
    }
}

/// The consumer group of a hop's programs, if it has to be named because others read the same input.
fn group(input: &Dataset, hop: &Hop, run: &Run) -> Option<String> {
    let clients = run.clients().filter(|(name, _)| hop.programs.contains(*name));
    let mut groups = BTreeSet::from_iter(clients.flat_map(|(_, client)| client.groups.clone()));
    if groups.len() == 1 && input.readers.len() > 1 && hop.programs.is_subset(&input.readers) {
        groups.pop_first()
    } else {
        None
    }
}

/// The sink for a hop that ends in tables or a stub, and where its rows hold the id. The match is `None` if a row is
/// just the id.
fn sink(datasets: &[Dataset], hop: &Hop) -> Option<(RowSource, Option<Match>)> {
    let ends = &hop.to;
    let first = &ends[0];
    let dataset = &datasets[first.dataset];
    let Kind::Table(server) = &dataset.kind else {
        return Some((RowSource::Stub(dataset.name.clone()), Some(match_of(&first.id))));
    };
    let column = |end: &End| {
        let mut columns = datasets[end.dataset].columns.iter();
        columns.find(|column| end.only.is_none() && end.id.field == format!("json:{}", column.column))
    };
    let columns: Option<Vec<_>> = ends.iter().map(column).collect();
    if let Some(mut sink) = columns.and_then(|columns| contents::sink(server, &columns)) {
        let is_searched = ends.iter().any(|end| !end.id.is_exact);
        // Several rows per input, such as the items of an order, are not duplicates.
        if let RowSource::Database(query) = &mut sink
            && let scenario::Selection::Sql(sql) = &mut query.selection
            && !hop.is_once
            && !is_searched
        {
            *sql = sql.replacen("SELECT", "SELECT DISTINCT", 1);
        }
        return Some((sink, is_searched.then_some(Match::Contains(None))));
    }
    let table = dataset.columns[0].table_sink(server);
    (ends.len() == 1).then(|| (table, Some(match_of(&first.id))))
}

fn match_of(id: &TracerField) -> Match {
    let part = fields::part(&id.field);
    if id.is_exact {
        part
    } else {
        Match::Contains(Some(Box::new(part)))
    }
}

fn filter(only: &Selection) -> Filter {
    let mut filter = Filter {
        by: fields::part(&only.field),
        ..Filter::blank()
    };
    let values = if only.is_negated {
        &mut filter.drop
    } else {
        &mut filter.keep
    };
    values.extend(only.values.iter().cloned());
    filter
}

/// A hop's title, such as `topic orders -> billing -> payments in postgres`.
fn title(datasets: &[Dataset], hop: &Hop) -> String {
    let end = |end: &End| {
        let dataset = &datasets[end.dataset];
        end.only
            .as_ref()
            .map_or_else(|| dataset.to_string(), |only| format!("{dataset} ({only})"))
    };
    let programs = Vec::from_iter(hop.programs.iter().cloned()).join(", ");
    let mut steps = vec![
        end(&hop.from),
        programs,
        Vec::from_iter(hop.to.iter().map(end)).join(" or "),
    ];
    steps.retain(|step| !step.is_empty());
    steps.join(" -> ")
}
