//! Turns each hop into a `[[pipelines]]` table.

use std::collections::BTreeSet;

use sim_check::programs::contents;
use sim_check::programs::names::{self, why_transient};
use sim_events::checks::Check;
use sim_scenario::scenario::{self, Filter, Guarantee, Listed, Match, Pipeline};

use super::draft::proposal::requests;
pub(super) use super::draft::proposal::{Proposal, listing};
use super::fields;
use super::flow::{Carrier, End, Flow, Hop, Kind, Place, Selection};
use super::load::Load;
use super::runs::Run;

/// The pipelines of a flow. `load` gets the captures that they need.
pub(super) fn propose(places: &[Place], flow: &Flow, run: &Run, mut load: Option<&mut Load>) -> Vec<Proposal> {
    let mut proposals = Vec::new();
    for hop in &flow.hops {
        let Some(mut pipeline) = pipeline(places, hop, run, load.as_deref_mut()) else {
            continue;
        };
        let mut duplicates = None;
        // An input may fail after it has had its effect, and its dead letter is then no duplicate.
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
            .map(|topic| places[*topic].name.clone())
            .collect();
        pipeline.declined = endings(places, hop);
        proposals.extend([pipeline].into_iter().chain(duplicates).map(|pipeline| Proposal {
            title: title(places, hop),
            pipeline,
            ends: hop.to.iter().map(|end| places[end.place].to_string()).collect(),
            has_failed: false,
        }));
    }
    proposals
}

/// The indices of the proposals that a run has refuted. A crash or a stall refutes none.
pub(super) fn refuted(proposals: &[Proposal], run: &Run) -> Vec<usize> {
    let has_found = |check| run.finished.outcome.findings.violations(check) > 0;
    let mut refuted = Vec::new();
    let mut outputs = BTreeSet::new();
    let held = (0..proposals.len()).filter(|index| !proposals[*index].has_failed);
    for (index, counts) in held.zip(&run.observation.compared) {
        let pipeline = &proposals[index].pipeline;
        // An input topic is searched for the ids of the pipeline that writes it.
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

fn pipeline(places: &[Place], hop: &Hop, run: &Run, load: Option<&mut Load>) -> Option<Pipeline> {
    let from = &places[hop.from.place];
    let first = &hop.to[0];
    let mut pipeline = Pipeline {
        guarantee: guarantee(places, hop, run),
        only_inputs: hop.from.only.as_ref().map(filter),
        only_outputs: first.only.as_ref().map(filter),
        ..Pipeline::blank()
    };
    if places[first.place].kind == Kind::Topic {
        let is_uniform = hop.to.iter().all(|end| end.id == first.id);
        // An input that waits for a retry has no result, and never gets one if nobody reads that topic.
        let is_dead_end = |place: &&Place| place.readers.is_empty() && names::is_detour(&place.name);
        let mut ends = Vec::from_iter(hop.to.iter().map(|end| &places[end.place]));
        if !ends.iter().all(is_dead_end) {
            ends.retain(|place| !is_dead_end(place));
        }
        pipeline.outputs = ends.iter().map(|place| place.name.clone()).collect();
        pipeline.output_match = Some(if is_uniform {
            match_of(&first.id)
        } else {
            Match::Contains(None)
        });
    } else {
        let (sink, output_match) = sink(places, hop)?;
        pipeline.sink = Some(sink);
        // Without an `output_match`, the single column of a sink would be searched like the input.
        pipeline.output_match = output_match.or((!hop.from.id.is_exact).then_some(Match::Value));
    }
    if let (Kind::Load, Some(load)) = (&from.kind, load) {
        pipeline.source = Some(requests(Some(load.source_id(&hop.from.id.field))));
        pipeline.matches = pipeline.output_match.clone().unwrap_or(Match::Value);
    } else {
        pipeline.input.clone_from(&from.name);
        pipeline.matches = match_of(&hop.from.id);
        pipeline.group = group(from, hop, run);
        // The program before it may write a record twice.
        pipeline.merges = (!hop.is_first).then_some(true);
    }
    pipeline
        .output_match
        .take_if(|output_match| *output_match == pipeline.matches);
    // A request that failed halfway may have left its row, but no record.
    pipeline.shared = (hop.is_shared || pipeline.sink.is_some() && !hop.is_first).then_some(true);
    pipeline.transient = why_transient(&pipeline).map(|_| true);
    Some(pipeline)
}

/// The topics and tables beside a hop that sound like refusals. Under a fault, an input may end there.
fn endings(places: &[Place], hop: &Hop) -> Option<Vec<String>> {
    let mut endings = BTreeSet::new();
    for (index, place) in places.iter().enumerate() {
        let is_of_hop =
            index == hop.from.place || hop.dead_letters.contains(&index) || hop.to.iter().any(|end| end.place == index);
        if is_of_hop || !matches!(place.kind, Kind::Topic | Kind::Table(_)) || names::is_detour(&place.name) {
            continue;
        }
        if names::is_refusal(&place.name) && !names::is_auxiliary(&place.name) && !names::is_log(&place.name) {
            endings.insert(place.name.clone());
        }
    }
    (!endings.is_empty()).then(|| Vec::from_iter(endings))
}

fn guarantee(places: &[Place], hop: &Hop, run: &Run) -> Guarantee {
    let to = &places[hop.to[0].place];
    let can_deduplicate = if to.kind == Kind::Topic {
        let transactional = run.programs(|client| !client.transactional_ids.is_empty());
        places[hop.from.place].kind == Kind::Topic && !hop.programs.is_disjoint(&transactional)
    } else {
        !to.counts_retries && !names::is_log(&to.name)
    };
    if hop.is_once && can_deduplicate {
        Guarantee::ExactlyOnce
    } else {
        Guarantee::AtLeastOnce
    }
}

/// The group of a hop's programs, if others read its input too.
fn group(input: &Place, hop: &Hop, run: &Run) -> Option<String> {
    let clients = run.clients().filter(|(name, _)| hop.programs.contains(*name));
    let mut groups = BTreeSet::from_iter(clients.flat_map(|(_, client)| client.groups.clone()));
    if groups.len() == 1 && input.readers.len() > 1 && hop.programs.is_subset(&input.readers) {
        groups.pop_first()
    } else {
        None
    }
}

/// The sink of some tables or of a stub, and where its rows have the id unless they are nothing else.
fn sink(places: &[Place], hop: &Hop) -> Option<(Listed, Option<Match>)> {
    let ends = &hop.to;
    let first = &ends[0];
    let place = &places[first.place];
    let Kind::Table(server) = &place.kind else {
        return Some((Listed::Stub(place.name.clone()), Some(match_of(&first.id))));
    };
    let column = |end: &End| {
        let mut columns = places[end.place].columns.iter();
        columns.find(|column| end.only.is_none() && end.id.field == format!("json:{}", column.column))
    };
    let columns: Option<Vec<_>> = ends.iter().map(column).collect();
    if let Some(mut sink) = columns.and_then(|columns| contents::sink(server, &columns)) {
        let is_searched = ends.iter().any(|end| !end.id.is_exact);
        // The items of an order are no duplicates of it.
        if let Listed::Database(query) = &mut sink
            && let scenario::Selection::Sql(sql) = &mut query.selection
            && !hop.is_once
            && !is_searched
        {
            *sql = sql.replacen("SELECT", "SELECT DISTINCT", 1);
        }
        return Some((sink, is_searched.then_some(Match::Contains(None))));
    }
    let table = place.columns[0].table_sink(server);
    (ends.len() == 1).then(|| (table, Some(match_of(&first.id))))
}

fn match_of(id: &Carrier) -> Match {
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

/// `topic orders -> billing -> payments in postgres`.
fn title(places: &[Place], hop: &Hop) -> String {
    let end = |end: &End| {
        let place = &places[end.place];
        end.only
            .as_ref()
            .map_or_else(|| place.to_string(), |only| format!("{place} ({only})"))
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
