//! Names a pipeline's sources and sinks, for messages and for the identities of findings.

use super::{DatabaseQuery, Pipeline, RowSource, Selection};

/// Names the source of a pipeline's inputs.
pub fn input_name(pipeline: &Pipeline) -> String {
    match &pipeline.source {
        Some(RowSource::Requests { name, .. }) => format!("{name} requests"),
        Some(RowSource::Database(query)) => query_name(query),
        Some(_) => "accepted ids".to_owned(),
        None => pipeline.input.clone(),
    }
}

/// Names the output topics and the sink of the pipeline at `index`, as in `topic paid or topic declined`.
pub fn results(pipelines: &[Pipeline], index: usize) -> String {
    let topics = pipelines[index].outputs.iter().map(|topic| format!("topic {topic}"));
    Vec::from_iter(topics.chain(sink(pipelines, index))).join(" or ")
}

/// Names the sink of the pipeline at `index`, if it has one.
pub fn sink(pipelines: &[Pipeline], index: usize) -> Option<String> {
    let number = (pipelines.len() > 1).then_some(index + 1);
    Some(sink_name(pipelines[index].sink.as_ref()?, number))
}

/// Names a sink. `number` is the pipeline's number, given only if there are several pipelines.
pub fn sink_name(sink: &RowSource, number: Option<usize>) -> String {
    match sink {
        RowSource::Database(query) => query_name(query),
        RowSource::Stub(name) | RowSource::Requests { name, .. } => name.clone(),
        RowSource::Command(command) | RowSource::InProgram { command, .. } => {
            match (selected_column(&command.argv().join(" ")), number) {
                (Some(column), _) => column,
                (None, Some(number)) => format!("the sink of pipeline {number}"),
                (None, None) => "the sink".to_owned(),
            }
        }
    }
}

/// Names the data that a query reads, as in `payments.order_id in postgres`.
pub fn query_name(query: &DatabaseQuery) -> String {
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
