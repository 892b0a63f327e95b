//! The texts that `trial explain` prints about verdicts, measures, targets and units.

use reports::units::EXAMPLES as EXAMPLES_OF_UNITS;
use reports::verdict::Word;
use sim_scenario::faults::target::TARGETS;
use sim_scenario::faults::trigger::TRIGGERS;
use sim_scenario::scenario::measures::{MetricKind, Quantity, SubjectKind};
use sim_scenario::toml_file::draws::EXAMPLES as EXAMPLES_OF_DRAWS;

use super::columns::columns;
use super::exit::Exit;

/// The topic names that this module explains, in addition to the names of verdicts and quantities.
pub const NAMES: [&str; 15] = [
    "draw",
    "draws",
    "choose",
    "sometimes",
    "verdict",
    "verdicts",
    "measure",
    "measures",
    "target",
    "targets",
    "trigger",
    "triggers",
    "unit",
    "units",
    "schema",
];

/// The table of verdicts, if `name` is a verdict or the word "verdict(s)".
pub fn verdict(name: &str) -> Option<String> {
    let is_verdict = Word::ALL.iter().any(|(verdict, _)| verdict.as_str() == name);
    (is_verdict || matches!(name, "verdict" | "verdicts")).then(verdicts)
}

/// The texts of the other topics that match `name`.
pub fn of(name: &str) -> Vec<String> {
    let mut texts = Vec::new();
    let is_quantity = Quantity::ALL.iter().any(|(_, quantity, ..)| *quantity == name);
    if is_quantity || matches!(name, "measure" | "measures") {
        texts.push(measures());
    }
    if matches!(name, "target" | "targets") || TARGETS.iter().any(|(target, _)| *target == name) {
        let title = "targets of faults; they are resolved when the fault begins, and articles are optional";
        texts.push(columns(title, &TARGETS));
    }
    if matches!(name, "trigger" | "triggers") {
        let title = "triggers: events that a fault can wait for with `when`, starting at `at`; it begins `delay` \
            after the event";
        texts.push(columns(title, &TRIGGERS));
    }
    if matches!(name, "unit" | "units") {
        let title = "times and sizes in a scenario file; Kafka's settings are plain numbers: milliseconds and bytes";
        texts.push(columns(title, &EXAMPLES_OF_UNITS));
    }
    if matches!(name, "draw" | "draws" | "choose" | "sometimes") {
        let title = "draws: values chosen per seed; an impossible combination is redrawn, and a trial's output has \
            its scenario with the chosen values";
        texts.push(columns(title, &EXAMPLES_OF_DRAWS));
    }
    if REAL_CLIENT_NAMES.contains(&name) {
        texts.push(REAL_CLIENTS.to_owned());
    }
    if SCHEMA_NAMES.iter().any(|known| known.eq_ignore_ascii_case(name)) {
        texts.push(SCHEMAS.to_owned());
    }
    if TRANSACTION_NAMES.iter().any(|known| known.eq_ignore_ascii_case(name)) {
        texts.push(TRANSACTIONS.to_owned());
    }
    if STREAMS_NAMES.iter().any(|known| known.eq_ignore_ascii_case(name)) {
        texts.push(STREAMS.to_owned());
    }
    if name == "schema" {
        texts.push(SCHEMA.to_owned());
    }
    texts
}

const REAL_CLIENT_NAMES: [&str; 7] = [
    "real clients",
    "serve",
    "exec",
    "bootstrap.servers",
    "wire protocol",
    "automatic topic creation",
    "auto-create",
];

const REAL_CLIENTS: &str = "\
real clients: any Kafka client can connect to a trial
  trial run FILE --exec [-- COMMAND]  runs the file's `programs`, or a command, with KAFKA_BOOTSTRAP_SERVERS set
  trial serve [FILE]                  prints `bootstrap.servers=…`, and judges the traffic after Ctrl-C
  trial fault 'kill broker 1'         injects a fault into either
  In virtual time, `run --exec` is faster and repeats from its seed. See docs/virtual-time.md.
  Real clients may use topics that the scenario does not declare. See docs/real-clients.md.
";

const STREAMS_NAMES: [&str; 5] = [
    "Kafka Streams",
    "kafka-streams",
    "kafka_streams",
    "KafkaStreams",
    "streams",
];

const STREAMS: &str = "\
Kafka Streams: a Streams application runs under `trial run --exec`, like any program with a real client
  Both `at_least_once` and `exactly_once_v2` work. `trial explain programs/streams` shows an example.
  `group.protocol=streams` (KIP-1071) is not supported.
";

const SCHEMA_NAMES: [&str; 4] = ["schema registry", "avro", "protobuf", "json schema"];

const SCHEMAS: &str = "\
schema registry: `serve` and `run --exec` have one, for Avro, Protobuf and JSON Schema
  Programs find it in SCHEMA_REGISTRY_URL. It does not check compatibility rules.
  `[[schemas]]` registers files, producers write them with `value_schema`, and `match = \"json:FIELD\"` reads them.
  See docs/schemas.md.
";

const TRANSACTION_NAMES: [&str; 14] = [
    "transaction",
    "transactions",
    "transactional",
    "transactional producer",
    "transaction coordinator",
    "__transaction_state",
    "exactly-once",
    "exactly-once semantics",
    "exactly_once_v2",
    "eos",
    "last stable offset",
    "lso",
    "KIP-447",
    "KIP-890",
];

const TRANSACTIONS: &str = "\
transactions: records and offsets that are committed or aborted together
  [[producers]]      config = { \"transactional.id\" = \"job\" }, and `transactions` for size, duration and abort rate
  [[workers]]        program = \"transform\" with commit = \"transaction\" processes each record exactly once
  [[consumers]]      config = { \"isolation.level\" = \"read_committed\" } stops at the last stable offset
  [cluster.config]   \"transaction.version\" = 1 selects the protocol before KIP-890
  `trial run shipped:transactions` shows what can go wrong. See docs/transactions.md.
";

const SCHEMA: &str = "\
schema: `trial schema` prints a JSON Schema (draft 2020-12) of scenario files
  Editors complete and check a scenario with it, and show what a key means. For those with Taplo (VS Code's Even Better TOML,
  Helix, Neovim and others) write it to a file, and name that in the first line of a scenario, from the scenario's folder:
    trial schema > trial.schema.json
    #:schema ./trial.schema.json
  Only `trial lint` checks that names, times and numbers fit together.
";

/// The table of verdicts from best to worst, with their exit codes.
fn verdicts() -> String {
    let meaning = |(verdict, meaning): &(Word, &str)| {
        let exit = Exit::of(*verdict);
        (verdict.as_str(), format!("exit {:<2}  {meaning}", exit as u8))
    };
    let rows: Vec<(&str, String)> = Word::ALL.iter().map(meaning).collect();
    let rows: Vec<(&str, &str)> = rows.iter().map(|(verdict, meaning)| (*verdict, &**meaning)).collect();
    let title = "verdicts: how a trial came out, from good to bad; the worst trial sets the scenario's verdict, and \
        the worst scenario the exit code";
    columns(title, &rows)
}

/// The table of measurable quantities, with their syntax.
fn measures() -> String {
    let row = |(_, name, whose, reading, unit, meaning): &(Quantity, &str, SubjectKind, MetricKind, &str, &str)| {
        let of = match whose {
            SubjectKind::Readers => "GROUP or CONSUMERS",
            SubjectKind::Programs => "PROGRAMS",
            SubjectKind::ProgramsOrTopic => "PROGRAMS or TOPIC",
            SubjectKind::Topic => "TOPIC",
            SubjectKind::Group => "GROUP",
            SubjectKind::Broker => "BROKER",
        };
        let how = match reading {
            MetricKind::Level => format!("{unit}, at the end of each 0.5 s"),
            MetricKind::Rate => format!("{unit}, in each 0.5 s"),
            MetricKind::Count if *unit == "%" => String::from("%, of the whole period"),
            MetricKind::Count => format!("{unit}, in total"),
            MetricKind::Time => format!("{unit}, each time"),
        };
        (format!("{name}({of})"), format!("{meaning} ({how})"))
    };
    let rows: Vec<(String, String)> = Quantity::ALL.iter().map(row).collect();
    let rows: Vec<(&str, &str)> = rows.iter().map(|(name, meaning)| (&**name, &**meaning)).collect();
    let mut text = columns(
        "what can be measured, and of what; empty parentheses mean all, except for lags, recovery and on_time",
        &rows,
    );
    text += "examples\n";
    for example in EXAMPLES {
        text += "  ";
        text += example;
        text.push('\n');
    }
    text
}

/// Example measures, as written in a scenario file.
const EXAMPLES: [&str; 6] = [
    "measures = [{ that = \"on_time(billing)\", within = \"5s\", above = 99.9 }]",
    "measures = [{ that = \"publish_latency(orders).p99\", below = \"20ms\", from = \"10s\" }]",
    "measures = [{ that = \"lag(billing)\", below = 100, from = \"50s\" }]",
    "measures = [{ that = \"acked(checkout)\", above = 50, from = \"10s\", aggregate = \"mean\" }]",
    "measures = [{ that = \"failed()\", below = 1 }, { that = \"rebalances(billing)\", below = 5, until = \"30s\" }]",
    "measures = [{ that = \"lag(reader)\", below = 1, at = \"60s\" }]",
];

#[cfg(test)]
mod tests {
    use sim_scenario::scenario::parse::parse;

    use super::*;

    #[test]
    fn examples_are_read() {
        for example in EXAMPLES {
            let text = format!(
                "{example}\ntopics = [{{ name = \"orders\" }}]\n\
                 producers = [{{ name = \"checkout\", topic = \"orders\", rate = 1 }}]\n\
                 consumers = [{{ name = \"reader\", topic = \"orders\" }}]\n\
                 workers = [{{ name = \"billing\", topics = [\"orders\"] }}]"
            );
            if let Err(error) = parse("s", "s.toml", &text) {
                panic!("{}", error.render(false));
            }
        }
    }
}
