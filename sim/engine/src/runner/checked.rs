//! Names what a trial's pipelines and invariants have compared.

use reports::checked::{Checked, Counts, Route, Subject};
use sim_check::Judged;

use crate::scenario::{DatabaseQuery, Listed, Match, Pipeline, Scenario, Selection};

pub(super) fn checked(scenario: &Scenario, judged: &Judged) -> Checked {
    let mut checked = Checked::default();
    for (index, (pipeline, counts)) in scenario.pipelines.iter().zip(&judged.compared).enumerate() {
        let input = match &pipeline.source {
            Some(Listed::Requests { name, .. }) => format!("{name} requests"),
            Some(Listed::Database(query)) => place(query),
            Some(_) => "accepted ids".to_owned(),
            None => pipeline.input.clone(),
        };
        let number = (scenario.pipelines.len() > 1).then_some(index + 1);
        let sink = pipeline.sink.as_ref().map(|sink| sink_name(sink, number));
        let mut route = Route::default();
        route.from.clone_from(&input);
        route.to = pipeline.outputs.iter().chain(&sink).cloned().collect();
        route.guarantee = pipeline.guarantee.to_string();
        let mut output = output(pipeline, sink);
        // Two promises about one hop would otherwise be added up.
        let is_twin = |other: &Pipeline| {
            (&other.input, &other.source) == (&pipeline.input, &pipeline.source)
                && (&other.outputs, &other.sink) == (&pipeline.outputs, &pipeline.sink)
                && other.guarantee != pipeline.guarantee
        };
        if scenario.pipelines[..index].iter().any(is_twin) {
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
        checked.add_with_route(subject, *counts, Some(route));
    }
    for (index, invariant) in scenario.invariants.iter().enumerate() {
        let mut counts = Counts::default();
        if let Some(Some(has_held)) = judged.invariants.get(&index) {
            counts.total = 1;
            counts.matched = u64::from(*has_held);
        }
        let name = invariant.name.clone();
        checked.add(Subject::Invariant { name }, counts);
    }
    checked
}

/// Where a pipeline's results are looked for.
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
    let places = Vec::from_iter(topics.chain(sink)).join(" or ");
    match &pipeline.only_outputs {
        Some(filter) if !filter.keep.is_empty() => format!("{places} as {}", filter.keep.join(" or ")),
        _ => places,
    }
}

/// The pipeline has a `number` if there are several.
fn sink_name(sink: &Listed, number: Option<usize>) -> String {
    match sink {
        Listed::Database(query) => place(query),
        Listed::Stub(name) | Listed::Requests { name, .. } => name.clone(),
        Listed::Command(command) | Listed::InProgram { command, .. } => {
            match (selected_column(&command.argv().join(" ")), number) {
                (Some(column), _) => column,
                (None, Some(number)) => format!("the sink of pipeline {number}"),
                (None, None) => "the sink".to_owned(),
            }
        }
    }
}

/// `payments.order_id in postgres`.
fn place(query: &DatabaseQuery) -> String {
    let names = match (&query.selection, &query.field) {
        (Selection::Everything, _) => return query.program.clone(),
        (Selection::Sql(sql), _) => {
            let plain = sql.replace(['`', '"'], "").replace("::text", "");
            let columns: Option<Vec<_>> = plain.split(" UNION ALL ").map(selected_column).collect();
            columns.unwrap_or_else(|| vec![format!("`{:.60}`", Vec::from_iter(plain.split_whitespace()).join(" "))])
        }
        (Selection::Collections(names), Some(field)) => names.iter().map(|name| format!("{name}.{field}")).collect(),
        (Selection::Collections(names) | Selection::Keys(names), _) => names.clone(),
    };
    format!("{} in {}", names.join(" or "), query.program)
}

/// `TABLE.COLUMN`, if a command's only query begins with `SELECT COLUMN FROM TABLE`.
fn selected_column(command: &str) -> Option<String> {
    let words = command.split(|letter: char| letter.is_whitespace() || "'\";".contains(letter));
    let words = Vec::from_iter(words.filter(|word| !word.is_empty()));
    let parts = Vec::from_iter(words.split(|word| word.eq_ignore_ascii_case("select")));
    let [_, [column, from, table, rest @ ..]] = parts[..] else {
        return None;
    };
    let is_name = |word: &str| word.chars().all(|letter| letter.is_alphanumeric() || letter == '_');
    let has_join = rest.iter().any(|word| word.eq_ignore_ascii_case("join"));
    let is_plain = from.eq_ignore_ascii_case("from") && is_name(column) && table.split('.').all(is_name);
    (is_plain && !has_join).then(|| format!("{table}.{column}"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_a_plain_query_names_its_column() {
        for (command, column) in [
            ("psql -Atc 'SELECT order_id FROM payments'", Some("payments.order_id")),
            ("mysql -e \"select id from shop.paid where ok;\"", Some("shop.paid.id")),
            ("psql -c 'SELECT * FROM payments'", None),
            ("psql -c 'SELECT id FROM paid UNION SELECT id FROM declined'", None),
            ("psql -c 'SELECT id FROM paid JOIN orders USING (number)'", None),
            ("cat rows", None),
        ] {
            assert_eq!(super::selected_column(command).as_deref(), column, "{command}");
        }
    }
}
