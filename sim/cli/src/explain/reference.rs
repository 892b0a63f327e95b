//! Generates the reference parts of `docs/` from the same tables as `trial explain`, and tests that they are current.
//! The pages name everything, and leave examples, clauses and the checks of Trial's internals to `explain`.
//!
//! `TRIAL_UPDATE_DOCS=1 cargo test -p sim-cli reference` rewrites them.

use core::fmt::Write as _;
use std::path::Path;
use std::{env, fs};

use reports::units::show_count;
use sim_events::checks::{Check, Clause};
use sim_scenario::faults::registry::{NAMES, REGISTRY};
use sim_scenario::faults::target::TARGETS;
use sim_scenario::faults::trigger::TRIGGERS;
use sim_scenario::scenario::keys::sections;
use sim_scenario::toml_file::keys::{Default, Key, Section, Type};

use super::absent::ABSENT;
use super::results;

/// Everything below this line of a page is generated.
const MARKER: &str = "<!-- Generated from here on: TRIAL_UPDATE_DOCS=1 cargo test -p sim-cli reference -->\n";

#[test]
fn the_generated_docs_are_current() {
    let pages = [
        ("scenarios", scenario_keys(false)),
        ("written-keys", scenario_keys(true)),
        ("faults", faults()),
        ("checks", checks()),
        ("limits", absent_features()),
    ];
    for (name, generated) in pages {
        assert_is_current(name, |page| {
            let (written, _) = page.split_once(MARKER).expect("the page has the marker");
            format!("{written}{MARKER}{generated}")
        });
    }
    for table in results::tables() {
        let head = format!("| {} |\n", table.headings.join(" | "));
        let mut generated = format!("{head}{}|\n", "|---".repeat(table.headings.len()));
        for row in &table.rows {
            let _ = writeln!(
                generated,
                "| `{}` | {} |",
                row[0].replace(", ", "`, `"),
                row[1..].join(" | ")
            );
        }
        assert_is_current(table.command, |page| {
            let (before, rest) = page.split_once(&head).expect("the page has the table");
            let after = rest.split_inclusive('\n').skip_while(|line| line.starts_with('|'));
            format!("{before}{generated}{}", String::from_iter(after))
        });
    }
}

/// Compares a page of the manual with what `generate` makes of it, or rewrites the page if asked to.
fn assert_is_current(name: &str, generate: impl Fn(&str) -> String) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../docs/{name}.md"));
    let page = fs::read_to_string(&path).unwrap();
    if env::var_os("TRIAL_UPDATE_DOCS").is_some() {
        fs::write(path, generate(&page)).unwrap();
    } else {
        assert!(page == generate(&page), "docs/{name}.md is out of date. {MARKER}");
    }
}

/// The tables that only Trial writes, or all others.
fn scenario_keys(written_by_trial: bool) -> String {
    let mut text = String::new();
    for section in sections() {
        let is_written = section.name == "failure" || section.name.starts_with("described");
        if section.name.starts_with("faults.") || is_written != written_by_trial {
            continue;
        }
        text += &heading(section);
        if section.name == "nemesis.weights" {
            text += &weights(section);
        } else {
            text += &keys(section);
        }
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
        let _ = writeln!(text, "\n### `{name}`\n{}\n", sentence(entry.key.meaning));
        let example = entry.examples[0];
        let _ = writeln!(text, "`{name} = {example}`");
        let Some(section) = entry.key.takes.section() else {
            continue;
        };
        let mut names = Vec::new();
        for key in section.keys {
            let is_bounded = matches!(key.takes, Type::Number(..) | Type::Signed(..) | Type::Whole(..));
            if is_bounded || key.takes.words().is_some() {
                names.push(format!("`{}` ({})", key.name, key.takes));
            } else {
                names.push(format!("`{}`", key.name));
            }
        }
        let _ = writeln!(text, "\nKeys: {}.", names.join(", "));
    }
    text
}

fn checks() -> String {
    let mut text = "\n## Catalogue\n".to_owned();
    let mut internal = Vec::new();
    for check in Check::ALL {
        // Only the checks of the cluster's internals and of its progress have both an id and a name.
        if check.words().is_some() {
            internal.push(check.name());
        } else {
            let _ = writeln!(text, "- `{}`: {}", check.name(), check.meaning());
        }
    }
    let _ = writeln!(
        text,
        "\nThese check the cluster's internals and its progress: {}.",
        quoted(&internal)
    );
    let clauses = Clause::ALL.iter().filter(|clause| !clause.excuses().is_empty());
    let clauses: Vec<&str> = clauses.map(|clause| clause.name()).collect();
    let _ = writeln!(
        text,
        "\n## Clauses\nAn allowed finding quotes its clause. `trial explain NAME` says when each applies: {}.",
        quoted(&clauses)
    );
    text
}

fn absent_features() -> String {
    let rows = ABSENT
        .iter()
        .map(|absent| [absent.names[0].to_owned(), absent.consequence.to_owned()]);
    table(["feature", "in Trial"], rows)
}

/// The heading and description of a section. A table takes the description of the key that holds it, since the parent's
/// list omits that key.
fn heading(section: &Section) -> String {
    let name = section.name;
    if name.is_empty() {
        return "\n### Top level\n".to_owned();
    }
    for key in sections().into_iter().flat_map(|parent| parent.keys) {
        let title = match key.takes {
            Type::Table(table) if table.name == name => format!("[{name}]"),
            Type::Tables(table) if table.name == name => format!("[[{name}]]"),
            _ => continue,
        };
        return format!("\n### `{title}`\n{}\n\n", sentence(key.meaning));
    }
    format!("\n### `{name}`\n{}\n\n", sentence(section.meaning))
}

/// Summarizes the nemesis weights without describing each: they are named after faults, which have their own page.
fn weights(section: &Section) -> String {
    let mut drawn = Vec::new();
    let mut others = Vec::new();
    for key in section.keys {
        match key.default {
            Default::Value(weight) if weight != "0" => drawn.push(format!("{} = {weight}", key.name)),
            _ => others.push(key.name),
        }
    }
    format!(
        "Each is a {}. The default is `{{ {} }}`; once one is given, the others are 0. \
         `trial explain nemesis.weights` also describes {}.\n",
        section.keys[0].takes,
        drawn.join(", "),
        quoted(&others)
    )
}

/// Lists a section's keys. Keys shared with an earlier section are replaced by a link to that section.
fn keys(section: &Section) -> String {
    /// The minimum number of shared keys that is worth a link.
    const MIN_SHARED: usize = 3;
    let mut lines = key_lines(section);
    let mut text = String::new();
    let earlier = sections().into_iter().take_while(|other| other.name != section.name);
    for other in earlier.filter(|other| !other.name.starts_with("faults")) {
        let shared = key_lines(other);
        if shared.len() >= MIN_SHARED && shared.iter().all(|line| lines.contains(line)) {
            lines.retain(|line| !shared.contains(line));
            let anchor = other.name.replace('.', "").to_lowercase();
            let more = if lines.is_empty() { "." } else { ", and:\n" };
            let _ = writeln!(text, "It has the keys of [`{}`](#{anchor}){more}", other.name);
        }
    }
    text + &lines.concat()
}

fn key_lines(section: &Section) -> Vec<String> {
    let mut lines = Vec::new();
    for key in section.keys {
        let is_fault = section.name == "faults" && NAMES.contains(&key.name);
        if is_fault || matches!(key.takes, Type::Table(_) | Type::Tables(_)) {
            continue;
        }
        let mut notes = Vec::from_iter(values(key));
        match key.default {
            Default::Required => notes.push("required".to_owned()),
            Default::Value("[]" | "{}" | "\"\"") | Default::Words("none") => {}
            Default::Value(value) => notes.push(format!("default: `{value}`")),
            Default::Words(words) => match words.strip_prefix("none: ") {
                Some(effect) => notes.push(format!("if unset: {effect}")),
                None => notes.push(format!("default: {words}")),
            },
        }
        if notes.is_empty() {
            lines.push(format!("- `{}`: {}\n", key.name, key.meaning));
        } else {
            lines.push(format!("- `{}`: {} ({})\n", key.name, key.meaning, notes.join("; ")));
        }
    }
    lines
}

/// Describes the values that a key accepts, unless its meaning or its default makes that obvious.
fn values(key: &Key) -> Option<String> {
    match key.takes {
        Type::String | Type::Boolean | Type::Probability | Type::Duration | Type::PositiveDuration => None,
        Type::Word(words) if words.iter().all(|word| key.meaning.contains(&format!("`{word}`"))) => None,
        Type::List(Type::String) | Type::NonEmpty(Type::String) => Some("list".to_owned()),
        Type::Whole(min, max) if max <= u64::from(u32::MAX) => {
            Some(format!("{} to {}", show_count(min), show_count(max)))
        }
        takes => Some(takes.to_string()),
    }
}

fn quoted(names: &[&str]) -> String {
    format!("`{}`", names.join("`, `"))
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
