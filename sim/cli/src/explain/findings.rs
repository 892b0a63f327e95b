//! Explains record counts, checks, and the planted defects (quirks) that the checks find.

use core::fmt::Write as _;

use broker_core::config::Quirks;
use reports::record_counts::{Cause, Count};
use sim_events::checks::{Check, Clause, QUIRK_CHECKS, Weakness};
use sim_scenario::scenario::keys::TOP;
use sim_scenario::toml_file::keys::Default;

use crate::columns::columns;

pub fn counts() -> String {
    let rows = Vec::from_iter(Count::ALL.iter().map(|count| (count.key(), count.meaning())));
    columns(
        "counts, for `forbid`, `at_most`, `at_least` and `expect`: the records that",
        &rows,
    )
}

pub fn count(count: Count) -> String {
    let key = count.key();
    let owners = if count.is_of_groups() { "groups" } else { "topics" };
    let mut text = format!("{key} (count)\n  Records that {}.\n", count.meaning());
    let _ = writeln!(
        text,
        "  In a scenario, summed over all {owners}, whatever Kafka allows:"
    );
    let examples = [
        (format!("forbid = [\"{key}\"]"), "it must be 0 in every trial"),
        (format!("at_most = {{ {key} = 20 }}"), "the most in one trial"),
        (format!("at_least = {{ {key} = 1 }}"), "the least in every trial"),
        (format!("expect = [\"{key}\"]"), "it must be above 0 in some trial"),
    ];
    let widest = examples.iter().map(|(line, _)| line.len()).max().unwrap_or(0);
    for (line, meaning) in examples {
        let _ = writeln!(text, "    {line:<widest$}  # {meaning}");
    }
    if !count.checks().is_empty() {
        let _ = writeln!(text, "  Checks that explain it: {}.", count.checks().join(", "));
    }
    text + "  See docs/records.md.\n"
}

pub fn check(check: Check) -> String {
    let mut text = format!("{} (check)\n  A violation means: {}.\n", check.title(), check.meaning());
    text += match check.clauses().next() {
        Some(_) => "  Allowed when:\n",
        None => "  Allowed when: never.\n",
    };
    for clause in check.clauses() {
        let _ = writeln!(text, "    - {}", clause.sentence());
    }
    let _ = writeln!(text, "  Counted in: {}.", check.unit().name());
    if let Some(way_out) = check.way_out() {
        let _ = writeln!(text, "  Remedy: {way_out}.");
    }
    let name = check.name();
    let id = match check.words() {
        Some(_) => format!(", by its name or its id {}", check.id()),
        None => String::new(),
    };
    let _ = writeln!(text, "  In a scenario{id}:");
    let examples = [
        ("expect", format!("[\"{name}\"]"), "some trial must find it"),
        (
            "forbid",
            format!("[\"{name}\"]"),
            "no trial may find it, allowed or not",
        ),
        ("allow", format!("[\"{name}\"]"), "report it, but do not fail"),
        ("at_most", format!("{{ {name} = 20 }}"), "the most in one trial"),
        ("at_least", format!("{{ {name} = 1 }}"), "the least in every trial"),
    ];
    let rows = examples.map(|(key, example, meaning)| (format!("{key} = {example}"), meaning, default_of(key)));
    let widest = rows.iter().map(|(line, ..)| line.len()).max().unwrap_or(0);
    for (line, meaning, default) in rows {
        let _ = writeln!(text, "    {line:<widest$}  # {meaning}; default: {default}");
    }
    let _ = writeln!(text, "  Scenarios that name it: trial list -E check:{name}");
    let quirks = QUIRK_CHECKS
        .iter()
        .filter(|caught| caught.by == check)
        .map(|caught| caught.quirk);
    let quirks: Vec<&str> = quirks.collect();
    if !quirks.is_empty() {
        let _ = writeln!(text, "  Planted defects that it finds: {}", quirks.join(", "));
    }
    text
}

/// Explains the clause of this name, and lists the checks whose findings it can allow.
pub fn clause(name: &str) -> Option<String> {
    let clause = Clause::ALL.iter().find(|clause| clause.name() == name)?;
    let checks: Vec<&str> = clause.excuses().iter().map(|check| check.name()).collect();
    Some(format!(
        "{name} (clause)\n  {}.\n  It can allow findings of: {}.\n",
        clause.sentence(),
        if checks.is_empty() {
            "no check of this version".to_owned()
        } else {
            checks.join(", ")
        }
    ))
}

/// Explains a weakness of Kafka, and what it means for a trial.
pub fn weakness(weakness: Weakness) -> String {
    let name = weakness.name();
    let mut text = format!("{name} (weakness of Kafka)\n  {}.\n", weakness.cause());
    let _ = writeln!(text, "  It explains findings about: {}.", weakness.extent());
    if let Some(way_out) = weakness.way_out() {
        let _ = writeln!(text, "  Way out: {way_out}.");
    }
    let allowed = Check::ALL.iter().filter(|check| weakness.clause(**check).is_some());
    let allowed: Vec<&str> = allowed.map(|check| check.name()).collect();
    if !allowed.is_empty() {
        let _ = writeln!(
            text,
            "  Allowed unless the scenario forbids the check: {}.",
            allowed.join(", ")
        );
    }
    let _ = writeln!(
        text,
        "  To allow all that it explains: allow = [\"{name}\"], or --allow {name}"
    );
    let _ = writeln!(text, "  Shown by: trial run shipped:{}", weakness.scenario());
    let _ = writeln!(text, "  See {}.", weakness.link());
    text
}

/// Explains the quirk called `name`, if there is one.
pub fn quirk(name: &str) -> Option<String> {
    let (quirk, mechanism) = Quirks::ALL.iter().find(|(quirk, _)| *quirk == name)?;
    let mut text = format!("{quirk} (quirk)\n  A planted defect: {mechanism}.\n");
    if let Some(caught) = QUIRK_CHECKS.iter().find(|caught| caught.quirk == *quirk) {
        let _ = writeln!(
            text,
            "  Found by: {}, as in `trial run --shipped {} --quirk {quirk}`; how soon: trial quirks {quirk}",
            caught.by.title(),
            caught.scenario()
        );
    }
    text += "  Allowed when: never: the contract makes no exception for a defect.\n";
    let _ = writeln!(
        text,
        "  In a scenario: quirks = [\"{quirk}\"] (default: {}); on the command line: --quirk {quirk}",
        default_of("quirks"),
    );
    Some(text)
}

/// The default of a top-level key of the scenario file.
fn default_of(key: &str) -> &'static str {
    match TOP.key(key).map(|key| key.default) {
        Some(Default::Value(default) | Default::Words(default)) => default,
        Some(Default::Required) | None => "none",
    }
}

/// Named properties from Jepsen's Kafka workload and from Kafka's TLA+ models, as (name, meaning, checks that cover
/// it).
const COVERED: [(&str, &str, &[Check]); 7] = [
    (
        "unseen",
        "every committed record reaches every consumer that should receive it",
        &[Check::PollSkip, Check::StalledConsumer, Check::L8],
    ),
    (
        "realtime-order",
        "a record follows all records that were acknowledged before it was sent",
        &[Check::FalseAckOffset, Check::LostWrite, Check::R2],
    ),
    (
        "R4",
        "every record that a leader considers committed is on every member of the committed ISR",
        &[Check::R1, Check::R3, Check::R6],
    ),
    (
        "R14",
        "consumers get what is committed, and nothing else",
        &[Check::UncommittedRead],
    ),
    (
        "R15",
        "a broker that has started again is in sync only once it has caught up",
        &[Check::R7, Check::R8],
    ),
    (
        "R17",
        "what a broker has of the metadata log is a prefix of the committed one",
        &[Check::Q3, Check::Q5],
    ),
    ("Q9", "no metadata log is cut below its high watermark", &[Check::R11]),
];

/// Explains a property from `COVERED`, which has no check of its own.
pub fn covered(name: &str) -> Option<String> {
    let (name, meaning, checks) = COVERED.iter().find(|(known, ..)| *known == name)?;
    let checks: Vec<String> = checks.iter().map(|check| check.title()).collect();
    Some(format!(
        "{name} (property)\n  It means: {meaning}.\n  What breaks it is found by: {}.\n",
        checks.join(", ")
    ))
}

/// Explains a cause, given the text that is printed for it next to a record count.
pub fn cause(text: &str) -> Option<String> {
    let (_, meaning) = Cause::ALL.iter().find(|(cause, _)| cause.text() == text)?;
    Some(format!(
        "{text} (cause of a count of records)\n  {meaning}\n  See docs/records.md.\n"
    ))
}
