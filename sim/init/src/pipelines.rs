//! Turns each hop into a `[[pipelines]]` table.

use std::collections::BTreeSet;

use sim_databases::contents;
use sim_scenario::scenario::{self, Guarantee, Listed};
use sim_scenario::toml_file::writer::{list, quoted};

use super::draft::{Draft, Proposal};
use super::flow::{Carrier, End, Hop, Kind, Place, Selection};
use super::places::Survey;
use super::runs::Run;
use super::{load, names};

pub(super) fn propose(draft: &mut Draft, survey: &Survey, run: &Run) {
    for hop in &survey.flow.hops {
        let Some(proposal) = proposal(draft, survey, run, hop) else {
            continue;
        };
        let dead_letters = dead_letters(&survey.places[hop.from.place], run, hop);
        if dead_letters.is_empty() {
            draft.pipelines.push(proposal);
            continue;
        }
        let mut lenient = proposal.clone();
        lenient.lines.push(format!("dead_letters = {}", strings(dead_letters)));
        // An input may fail after it has had its effect, and its dead letter is then no duplicate.
        if proposal.outputs.is_empty() && proposal.guarantee == Guarantee::ExactlyOnce {
            lenient.guarantee = Guarantee::AtLeastOnce;
            let guarantee = Guarantee::AtMostOnce;
            draft.pipelines.extend([lenient, Proposal { guarantee, ..proposal }]);
        } else {
            draft.pipelines.push(lenient);
        }
    }
}

fn proposal(draft: &mut Draft, survey: &Survey, run: &Run, hop: &Hop) -> Option<Proposal> {
    let from = &survey.places[hop.from.place];
    let is_final = survey.places[hop.to[0].place].kind != Kind::Topic;
    let topics = hop.to.iter().filter(|_| !is_final);
    let outputs = Vec::from_iter(topics.map(|end| survey.places[end.place].name.clone()));
    let (destination, output_match) = if is_final {
        let (sink, output_match) = sink(survey, hop)?;
        (format!("sink = {}", sink.to_toml()), output_match)
    } else {
        let is_uniform = hop.to.iter().all(|end| end.id == hop.to[0].id);
        let output_match = if is_uniform {
            match_of(&hop.to[0].id)
        } else {
            "contains".to_owned()
        };
        (format!("outputs = {}", strings(&outputs)), Some(output_match))
    };
    let (origin, matches) = match draft.load.as_mut().filter(|_| from.kind == Kind::Load) {
        Some(load) => {
            let source = Listed::Requests {
                name: load::NAME.to_owned(),
                id: Some(load.source_id(&hop.from.id.field)),
            };
            let matches = output_match.clone().unwrap_or_else(|| "value".to_owned());
            (format!("source = {}", source.to_toml()), matches)
        }
        None => (format!("input = {}", quoted(&from.name)), match_of(&hop.from.id)),
    };
    let mut lines = vec![origin, destination, format!("match = {}", quoted(&matches))];
    // Without an `output_match`, the single column of a sink would be searched like the input.
    let output_match = output_match.or_else(|| (!hop.from.id.is_exact).then(|| "value".to_owned()));
    let output_match = output_match.filter(|output_match| *output_match != matches);
    lines.extend(output_match.map(|output_match| format!("output_match = {}", quoted(&output_match))));
    for (key, end) in [("only_inputs", &hop.from), ("only_outputs", &hop.to[0])] {
        lines.extend(end.only.as_ref().map(|only| format!("{key} = {}", filter(only))));
    }
    if from.kind == Kind::Topic {
        lines.extend(consumer_lines(from, run, hop));
        // A request that failed halfway may have left its row, but no record.
        lines.extend((hop.is_shared || is_final && !hop.is_first).then(|| "shared = true".to_owned()));
    } else if hop.is_shared {
        lines.push("shared = true".to_owned());
    }
    let transactional = run.programs(|client| !client.transactional_ids.is_empty());
    let is_transactional = from.kind == Kind::Topic && !hop.programs.is_disjoint(&transactional);
    let guarantee = if hop.is_once && (is_final || is_transactional) {
        Guarantee::ExactlyOnce
    } else {
        Guarantee::AtLeastOnce
    };
    Some(Proposal {
        title: title(survey, hop),
        lines,
        guarantee,
        searched_input: (!hop.from.id.is_exact).then(|| from.name.clone()),
        outputs,
        has_failed: false,
    })
}

/// The topics to which the programs of a hop may send the records that they give up on.
fn dead_letters<'a>(input: &Place, run: &'a Run, hop: &Hop) -> BTreeSet<&'a String> {
    let mut topics = BTreeSet::new();
    for (_, client) in run.clients().filter(|(name, _)| hop.programs.contains(*name)) {
        let written = client.writes.iter().map(|(topic, _)| topic);
        topics.extend(written.filter(|topic| names::is_for_dead_letters(topic)));
        // A `payment.failed` that it only knows of is probably another program's event.
        topics.extend(
            client
                .named
                .union(&client.created)
                .filter(|topic| names::is_dead_letter_queue(topic)),
        );
    }
    topics.retain(|topic| input.kind == Kind::Topic && **topic != input.name);
    topics
}

fn consumer_lines(input: &Place, run: &Run, hop: &Hop) -> Vec<String> {
    let clients = run.clients().filter(|(name, _)| hop.programs.contains(*name));
    let mut lines = Vec::new();
    let groups = Vec::from_iter(BTreeSet::from_iter(clients.flat_map(|(_, client)| &client.groups)));
    if let [group] = groups[..]
        && input.readers.len() > 1
        && hop.programs.is_subset(&input.readers)
    {
        lines.push(format!("group = {}", quoted(group)));
    }
    // The program before it may write a record twice.
    lines.extend((!hop.is_first).then(|| "merges = true".to_owned()));
    lines
}

/// The sink of some tables or of a stub, and where its rows have the id unless they are nothing else.
fn sink(survey: &Survey, hop: &Hop) -> Option<(Listed, Option<String>)> {
    let ends = &hop.to;
    let first = &ends[0];
    let place = &survey.places[first.place];
    let Kind::Table(server) = &place.kind else {
        return Some((Listed::Stub(place.name.clone()), Some(match_of(&first.id))));
    };
    let column = |end: &End| {
        let mut columns = survey.columns[&end.place].iter();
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
        return Some((sink, is_searched.then(|| "contains".to_owned())));
    }
    let table = survey.columns[&first.place][0].table_sink(server);
    (ends.len() == 1).then(|| (table, Some(match_of(&first.id))))
}

fn match_of(id: &Carrier) -> String {
    format!("{}{}", if id.is_exact { "" } else { "contains:" }, id.field)
}

fn filter(only: &Selection) -> String {
    let key = if only.is_negated { "drop" } else { "keep" };
    format!("{{ by = {}, {key} = {} }}", quoted(&only.field), strings(&only.values))
}

fn strings<'a>(items: impl IntoIterator<Item = &'a String>) -> String {
    list(items.into_iter().map(|item| quoted(item)))
}

/// `topic orders -> billing -> payments in postgres`.
fn title(survey: &Survey, hop: &Hop) -> String {
    let end = |end: &End| {
        let place = &survey.places[end.place];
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
