//! `[[pipelines]]`: the guarantees of a consume-transform-produce service.

use core::fmt;

use super::aggregate::{AGGREGATE, Aggregate};
use super::filter::{FILTER, Filter, ONLY_INPUTS, ONLY_OUTPUTS, selection};
use super::matching::{MATCH, Match};
use super::row_source::{RowSource, SINK, SOURCE};
use crate::toml_file::keys::{Rule, Section};
use crate::toml_file::reader::{Table, Value};
use crate::toml_file::section::{Binding, optional, section, together, value};
use crate::toml_file::writer::{text, texts};

section! {
    /// A service that has a result for each of its inputs.
    pub struct Pipeline is PIPELINE {
        name: "pipelines",
        meaning: "a service that has a result for each of its inputs",
        rules: &[
            Rule::ExactlyOne(&["input", "source"]),
            Rule::AtLeastOne(&["outputs", "sink"]),
            Rule::Excludes("source", &["filter", "order", "aggregate"]),
            Rule::Excludes("aggregate", &["merges", "order"]),
        ],
    }

    /// The input topic. Empty if the pipeline has a `source`.
    input: String => together(read_input, |input: &String, written| {
        written.put_some("input", (!input.is_empty()).then(|| text(input)));
    }),
        key("input", String, Words("none: it or `source` must be given"), "the topic that it reads");
    source: Option<RowSource> => row_source(&SOURCE),
        key("source", Either(&[String, NonEmpty(&String), Table(&SOURCE)]), Words("none"),
            "instead of `input`, where to read the ids that the service has accepted: a load in `[[requests]]`, a \
             query of a built-in database, or a command that prints JSON, CSV, a table or one id per line. Each id \
             needs a result");
    outputs: Vec<String> => together(read_outputs, |outputs: &Vec<String>, written| {
        written.put_some("outputs", write_topics(outputs));
    }),
        key("outputs", NonEmpty(&String), Words("none: it or `sink` must be given"),
            "the topics that it writes; a result in any of them counts");
    sink: Option<RowSource> => row_source(&SINK),
        key("sink", Either(&[String, NonEmpty(&String), Table(&SINK)]), Words("none"),
            "what the service has stored or sent: a query of a built-in database, a stub, or a command that prints \
             JSON, CSV, a table or one id per line. Each row is a result");
    dead_letters: Vec<String> => value(read_topics, |topics| write_topics(topics)),
        key("dead_letters", NonEmpty(&String), Words("none"),
            "the topics for inputs that it gives up on. A dead letter counts as a result, and need not be in order");
    matches: Match => value(Match::read, |matches| Some(matches.write())),
        key("match", Form(&MATCH), Required,
            "what an input and its result have in common: the `key`, the whole `value`, a header (`header:order-id`), or \
             a field of a JSON value (`json:order.id`). `contains` searches for the known ids instead");
    output_match: Option<Match> => value(|value| Match::read(value).map(Some), |matches| matches.as_ref().map(Match::write)),
        key("output_match", Form(&MATCH), Words("as `match`"),
            "where the id is in a result, if that differs from `match`. `json:NAME` also names a column of the sink");
    guarantee: Guarantee => value(Guarantee::read, |guarantee| Some(text(&guarantee.to_string()))),
        key("guarantee", Word(&["at-least-once", "at-most-once", "exactly-once"]), Value("\"at-least-once\""),
            "how many results each input record must have");
    group: Option<String>,
        key("group", String, Words("none"), "the service's consumer group, if several groups read the input");
    merges: Option<bool>,
        key("merges", Boolean, Words("false"),
            "one result may stand for all input records with the same id, as in an aggregation or a deduplication");
    order: Option<OutputOrder> => value(|value| OutputOrder::read(value).map(Some), |order| order.map(OutputOrder::write)),
        key("order", Word(&["key", "partition"]), Words("any order"),
            "results must follow the order of their inputs within each `key` or `partition`. Duplicates from a replay \
             are ignored");
    filter: Option<Filter> => optional(Filter::read_checked, Filter::write),
        key("filter", Table(&FILTER), Words(
            "none: every input needs a result"),
            "selects the inputs that must have a result; the others must have none");
    only_inputs: Option<Filter> => selection(),
        key("only_inputs", Table(&ONLY_INPUTS), Words("all"),
            "which records or rows count as inputs, if there are several kinds; the others are ignored");
    only_outputs: Option<Filter> => selection(),
        key("only_outputs", Table(&ONLY_OUTPUTS), Words("all"),
            "which records or rows count as results; the others are ignored");
    shared: Option<bool>,
        key("shared", Boolean, Words("false; always true with `contains`"),
            "whether `outputs` and `sink` may also hold data that belongs to no input, such as rows that were there \
             before");
    declined: Option<Vec<String>> => value(
        |value| value.texts().map(Some),
        |names: &Option<Vec<String>>| names.as_deref().map(texts),
    ),
        key("declined", List(&String), Words("assumed from names such as `orders-dlq` and `CANCELLED`"),
            "the topics, tables and statuses which show that the service has declined an input on purpose. Such an \
             input needs no result");
    transient: Option<bool>,
        key("transient", Boolean, Words("assumed from the sink's command or query"),
            "whether rows may disappear from the `sink`, as they do from a cache, a queue or an outbox");
    aggregate: Option<Aggregate> => optional(Aggregate::read, Aggregate::write),
        key("aggregate", Table(&AGGREGATE), Words("none: only ids are compared"),
            "a count, a sum or the last value of the inputs that have the same `match`");
}

impl Pipeline {
    /// The part of a result that holds the id of its input.
    pub fn result_match(&self) -> &Match {
        self.output_match.as_ref().unwrap_or(&self.matches)
    }

    /// Whether records and rows that belong to no input are ignored.
    pub fn is_shared(&self) -> bool {
        self.shared == Some(true) || self.result_match().is_search()
    }

    /// Names the pipeline's input for messages: the topic, the load, or `its source`.
    pub fn origin(&self) -> &str {
        match &self.source {
            Some(RowSource::Requests { name, .. }) => name,
            Some(_) => "its source",
            None => &self.input,
        }
    }
}

/// The index of the pipeline whose inputs define the ids for the pipeline at `index`. That is `index` itself, unless
/// that pipeline searches its input topic for an earlier pipeline's ids. `None` if no earlier one writes the topic.
pub fn origin_of_ids(pipelines: &[Pipeline], mut index: usize) -> Option<usize> {
    while pipelines[index].source.is_none() && pipelines[index].matches.is_search() {
        let input = &pipelines[index].input;
        index = pipelines[..index]
            .iter()
            .position(|earlier| earlier.outputs.contains(input))?;
    }
    Some(index)
}

fn read_input(table: &Table<'_>) -> Option<String> {
    let Some(source) = table.get("source") else {
        return Some(table.required("input")?.text()?.to_owned());
    };
    for (other, _) in table.given(&["input", "filter", "order", "aggregate"]) {
        let hint = format!("remove one; `{other}` is for a service that reads a topic");
        source.problem(format!("`source` and `{other}` exclude each other"), hint);
    }
    None
}

fn read_outputs(table: &Table<'_>) -> Option<Vec<String>> {
    match table.get("sink") {
        Some(_) => read_topics(&table.get("outputs")?),
        None => read_topics(&table.required("outputs")?),
    }
}

fn row_source<'a>(section: &'static Section) -> Binding<'a, Option<RowSource>> {
    value(
        move |value| RowSource::read(value, section).map(Some),
        |row_source: &Option<RowSource>| row_source.as_ref().map(RowSource::to_toml),
    )
}

pub(super) fn write_topics(topics: &[String]) -> Option<String> {
    (!topics.is_empty()).then(|| texts(topics))
}

pub(super) fn read_topics(value: &Value<'_>) -> Option<Vec<String>> {
    let row_source = value.list()?;
    if row_source.is_empty() {
        let key = value.name();
        return value.reject(
            format!("`{key}` names no topic"),
            format!("write at least one: `{key} = [\"invoices\"]`"),
        );
    }
    row_source.iter().map(|topic| Some(topic.text()?.to_owned())).collect()
}

/// The scope within which results must keep the order of their inputs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OutputOrder {
    /// Inputs with the same key in one partition.
    Key,
    /// All inputs in one partition.
    Partition,
}

impl OutputOrder {
    fn read(value: &Value<'_>) -> Option<OutputOrder> {
        Some(match value.word()? {
            "key" => OutputOrder::Key,
            _ => OutputOrder::Partition,
        })
    }

    fn write(self) -> String {
        text(match self {
            OutputOrder::Key => "key",
            OutputOrder::Partition => "partition",
        })
    }
}

/// How many results each input record must have.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Guarantee {
    #[default]
    AtLeastOnce,
    AtMostOnce,
    ExactlyOnce,
}

impl Guarantee {
    fn read(value: &Value<'_>) -> Option<Guarantee> {
        Some(match value.word()? {
            "at-least-once" => Guarantee::AtLeastOnce,
            "at-most-once" => Guarantee::AtMostOnce,
            _ => Guarantee::ExactlyOnce,
        })
    }
}

impl fmt::Display for Guarantee {
    /// As in a scenario file: `at-least-once`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Guarantee::AtLeastOnce => "at-least-once",
            Guarantee::AtMostOnce => "at-most-once",
            Guarantee::ExactlyOnce => "exactly-once",
        })
    }
}
