//! `aggregate`: the value that a pipeline keeps for each key.

use super::matching::{MATCH, Match};
use crate::toml_file::keys::belongs;
use crate::toml_file::reader::{Table, Value};
use crate::toml_file::section::{section, together, value};
use crate::toml_file::writer::text;

section! {
    /// A value that is computed from all inputs with one key.
    pub struct Aggregate is AGGREGATE {
        name: "pipelines.aggregate",
        meaning: "a value that the service computes for each key, where `match` gives the key. The key's last output \
         record, or its row in the sink, must hold the right value",
        rules: &[belongs("of", "function", &["sum", "last"], &["sum", "last"])],
    }

    function: Aggregation => value(Aggregation::read, |function| Some(text(function.name()))),
        key("function", Word(&["count", "sum", "last"]), Required, "what is computed from the inputs of a key");
    operand: Option<Match> => together(|table| read_operand(table, function).map(Some), |operand: &Option<Match>, written| {
        written.put_some("of", operand.as_ref().map(Match::write));
    }),
        key("of", Form(&MATCH), Words("none"), "the part of an input that is summed or kept, written like `match`");
    result: Match => value(Match::read, |result| Some(result.write())),
        key("result", Form(&MATCH), Value("\"value\""),
            "the part of a result that holds the aggregate. `json:NAME` also names a column of the sink");
}

/// The function that is computed over the inputs of a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Aggregation {
    /// The number of inputs.
    #[default]
    Count,
    /// The sum of the inputs' operands.
    Sum,
    /// The operand of the last input.
    Last,
}

impl Aggregation {
    /// The function's name in a scenario file.
    pub fn name(self) -> &'static str {
        match self {
            Aggregation::Count => "count",
            Aggregation::Sum => "sum",
            Aggregation::Last => "last",
        }
    }

    fn read(value: &Value<'_>) -> Option<Aggregation> {
        Some(match value.word()? {
            "count" => Aggregation::Count,
            "sum" => Aggregation::Sum,
            _ => Aggregation::Last,
        })
    }
}

fn read_operand(table: &Table<'_>, function: Aggregation) -> Option<Match> {
    if function == Aggregation::Count {
        table.reject_inapplicable_keys("function", function.name());
        return None;
    }
    Match::read(&table.required("of")?)
}
