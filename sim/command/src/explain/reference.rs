//! Generates the reference parts of `docs/` from the same tables as `trial explain`, and tests that they are current.
//!
//! `TRIAL_UPDATE_DOCS=1 cargo test -p sim-command reference` rewrites them.

use core::fmt::Write as _;
use std::path::Path;
use std::{env, fs};

use sim_history::verdict::{CAUGHT, Check, Clause};
use sim_scenario::faults::registry::{NAMES, REGISTRY};
use sim_scenario::faults::target::TARGETS;
use sim_scenario::faults::trigger::TRIGGERS;
use sim_scenario::scenario::keys::sections;
use sim_scenario::toml_file::keys::{Default, Key, Section};

use super::absent::ABSENT;
use super::keys::default_text;

/// Everything below this line of a page is generated.
const MARKER: &str = "<!-- Generated from here on: TRIAL_UPDATE_DOCS=1 cargo test -p sim-command reference -->\n";

#[test]
fn the_generated_docs_are_current() {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs");
    let pages = [
        ("scenarios.md", scenario_keys()),
        ("faults.md", faults()),
        ("checks.md", checks()),
        ("limits.md", absent_features()),
    ];
    for (name, generated) in pages {
        let page = fs::read_to_string(docs.join(name)).unwrap();
        let (written, old) = page.split_once(MARKER).expect("the page has the marker");
        if env::var_os("TRIAL_UPDATE_DOCS").is_some() {
            fs::write(docs.join(name), format!("{written}{MARKER}{generated}")).unwrap();
        } else {
            assert!(old == generated, "docs/{name} is out of date. {MARKER}");
        }
    }
}

fn scenario_keys() -> String {
    let mut text = String::new();
    for section in sections() {
        if section.name.starts_with("faults.") {
            continue;
        }
        let title = match section.name {
            "" => "Top level".to_owned(),
            name => format!("`{name}`"),
        };
        let _ = writeln!(text, "\n### {title}\n{}", sentence(section.meaning));
        text += &keys(section);
    }
    text
}

fn faults() -> String {
    let pair = |(form, meaning): &(&str, &str)| [format!("`{form}`"), (*meaning).to_owned()];
    let mut text = "\n## Targets\nA target is resolved when its fault begins.\n".to_owned();
    text += &table(["target", "meaning"], TARGETS.iter().map(pair));
    text += "\n## Triggers\n";
    text += &table(["`when`", "meaning"], TRIGGERS.iter().map(pair));
    text += "\n## Kinds of faults\n";
    for entry in REGISTRY {
        let name = entry.key.name;
        let _ = writeln!(text, "\n### `{name}`\n{}\n\n```toml", sentence(entry.key.meaning));
        for example in entry.examples {
            let _ = writeln!(text, "{name} = {example}");
        }
        text += "```\n";
        if let Some(section) = entry.key.takes.section() {
            text += &keys(section);
        }
        let _ = writeln!(text, "\nAllowed: {}.", entry.allows);
    }
    text
}

fn checks() -> String {
    let check = |check: &Check| {
        let clauses: Vec<&str> = check.clauses().map(|clause| clause.name()).collect();
        let quirks = CAUGHT.iter().filter(|caught| caught.by == *check);
        let quirks: Vec<&str> = quirks.map(|caught| caught.quirk).collect();
        [
            format!("`{}`", check.title()),
            check.meaning().to_owned(),
            check.unit().name().to_owned(),
            clauses.join(", "),
            quirks.join(", "),
        ]
    };
    let clause = |clause: &Clause| [format!("`{}`", clause.name()), clause.sentence().to_owned()];
    let header = ["check", "finds that", "unit", "allowed by", "quirks that it catches"];
    format!(
        "\n## Catalogue\n{}\n## Clauses\n{}",
        table(header, Check::ALL.iter().map(check)),
        table(
            ["clause", "when it applies"],
            Clause::ALL
                .iter()
                .filter(|clause| !clause.excuses().is_empty())
                .map(clause)
        )
    )
}

fn absent_features() -> String {
    let rows = ABSENT
        .iter()
        .map(|absent| [absent.names[0].to_owned(), absent.consequence.to_owned()]);
    table(["feature", "in Trial"], rows)
}

/// A section's keys. What it shares with an earlier section is a link, and a type that all keys share is stated once.
fn keys(section: &Section) -> String {
    /// Fewer keys are quicker to read in place.
    const MANY: usize = 4;
    let mut rows = key_rows(section);
    let mut text = String::new();
    let earlier = sections().into_iter().take_while(|other| other.name != section.name);
    for other in earlier.filter(|other| !other.name.starts_with("faults")) {
        let shared = key_rows(other);
        if shared.len() >= MANY && shared.iter().all(|row| rows.contains(row)) {
            rows.retain(|row| !shared.contains(row));
            let anchor = other.name.replace('.', "");
            let more = if rows.is_empty() { "." } else { ", and:" };
            let _ = writeln!(
                text,
                "\nIt has the keys of [`{}`](scenarios.md#{anchor}){more}",
                other.name
            );
        }
    }
    let Some([_, _, first_type, _]) = rows.first() else {
        return text;
    };
    if rows.len() >= MANY && rows.iter().all(|[_, _, takes, _]| takes == first_type) {
        let _ = writeln!(text, "\nType of each key: {first_type}.");
        let rows = rows
            .into_iter()
            .map(|[key, meaning, _, default]| [key, meaning, default]);
        return text + &table(["key", "meaning", "default"], rows);
    }
    text + &table(["key", "meaning", "type", "default"], rows.into_iter())
}

fn key_rows(section: &Section) -> Vec<[String; 4]> {
    let is_fault = |key: &Key| section.name == "faults" && NAMES.contains(&key.name);
    let row = |key: &Key| {
        let default = match key.default {
            Default::Value(value) => format!("`{value}`"),
            Default::Required => "required".to_owned(),
            default => default_text(default).to_owned(),
        };
        [
            format!("`{}`", key.name),
            key.meaning.to_owned(),
            key.takes.to_string(),
            default,
        ]
    };
    section.keys.iter().filter(|key| !is_fault(key)).map(row).collect()
}

fn table<const N: usize>(header: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let mut text = format!("\n| {} |\n{}|\n", header.join(" | "), "|---".repeat(N));
    for row in rows {
        let _ = writeln!(text, "| {} |", row.map(|cell| cell.replace('|', "\\|")).join(" | "));
    }
    text
}

fn sentence(phrase: &str) -> String {
    let mut chars = phrase.chars();
    let first = chars.next().into_iter().flat_map(char::to_uppercase);
    first.chain(chars).chain(['.']).collect()
}
