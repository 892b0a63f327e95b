//! Names what a trial's pipelines and invariants have compared.

use reports::checked::{Checked, Counts, Subject};
use sim_check::Judged;

use crate::scenario::{Match, Pipeline, Scenario};

pub(super) fn checked(scenario: &Scenario, judged: &Judged) -> Checked {
    let mut checked = Checked::default();
    for (index, (pipeline, counts)) in scenario.pipelines.iter().zip(&judged.compared).enumerate() {
        let input = if pipeline.source.is_some() {
            "accepted ids"
        } else {
            &pipeline.input
        };
        let input = input.to_owned();
        let output = output(pipeline, (scenario.pipelines.len() > 1).then_some(index + 1));
        let subject = match pipeline.aggregate {
            Some(_) => Subject::Aggregate { input, output },
            None => Subject::Pipeline { input, output },
        };
        checked.add(subject, *counts);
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

/// Where a pipeline's results are looked for. It has a `number` if there are several.
fn output(pipeline: &Pipeline, number: Option<usize>) -> String {
    let compared = pipeline
        .aggregate
        .as_ref()
        .map_or(pipeline.result_match(), |aggregate| &aggregate.result);
    let topics = pipeline.outputs.iter().map(|topic| match compared {
        Match::Json(path) => format!("{topic}.{}", path.join(".")),
        part => format!("{topic} ({part})"),
    });
    let sink = pipeline
        .sink
        .as_ref()
        .map(|command| match (selected_column(&command.argv().join(" ")), number) {
            (Some(column), _) => column,
            (None, Some(number)) => format!("the sink of pipeline {number}"),
            (None, None) => "the sink".to_owned(),
        });
    Vec::from_iter(topics.chain(sink)).join(" or ")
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
