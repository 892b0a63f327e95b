//! Client libraries: their defaults, their names for settings, what they do differently, and what they refuse.

use core::fmt::Write as _;

use broker_core::config::{Behaviour, ErrorRow, Failure, Library};
use sim_events::describe::error_name;
use sim_scenario::scenario::CommitMode;
use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::libraries::names::{Row, owners, rows};
use sim_scenario::toml_file::libraries::{self, CLIENT_KEY, description, runs_java_client, title};
use sim_scenario::toml_file::settings;

use crate::columns::columns;

const CLIENTS: [Kind; 2] = [Kind::Producer, Kind::Consumer];
/// Kafka's largest INT, which stands for "never" and "no limit".
const UNLIMITED: &str = "2147483647";

/// Explains every client library and library setting called `name`.
pub fn named(name: &str) -> Vec<String> {
    let mut texts = Vec::from_iter(Library::named(name).map(library_text));
    if matches!(name, "libraries" | "library") {
        texts.push(overview());
    }
    for kind in CLIENTS
        .into_iter()
        .filter(|kind| settings::section(*kind).setting(name).is_none())
    {
        // Skip librdkafka, whose names the `settings` module explains.
        for library in owners(kind, name)
            .into_iter()
            .filter(|owner| *owner != Library::Librdkafka)
        {
            texts.push(setting_text(kind, library, name));
        }
    }
    texts
}

/// For each library that has an unmodelled option called `name`, explains why it is not modelled.
pub fn unmodelled(name: &str) -> Vec<String> {
    let mut texts = Vec::new();
    for kind in CLIENTS {
        for library in Library::ALL {
            let mut options = libraries::other_options(kind, *library);
            if let Some(option) = options.find(|option| option.name == name && option.value.is_none()) {
                let heading = heading(kind, *library, name);
                texts.push(format!("{heading}  It is not modelled: {}.\n", option.reason));
            }
        }
    }
    texts
}

/// The names of the libraries and of their settings.
pub fn names() -> impl Iterator<Item = &'static str> {
    let of_library = |library: &Library| CLIENTS.map(|kind| rows(kind, *library));
    let settings = Library::ALL
        .iter()
        .flat_map(of_library)
        .flatten()
        .filter_map(|row| row.name);
    Library::NAMES.iter().copied().chain(["libraries"]).chain(settings)
}

fn overview() -> String {
    let entries = Library::ALL
        .iter()
        .map(|library| (library.name(), description(*library)));
    let title =
        format!("libraries: the values of `{CLIENT_KEY}` in a client's settings; `trial explain sarama` shows one");
    columns(&title, &entries.collect::<Vec<_>>())
}

fn library_text(library: Library) -> String {
    let mut text = format!("{library} (client library)\n  {}\n", description(library));
    let _ = writeln!(text, "  example: config = {{ \"{CLIENT_KEY}\" = \"{library}\" }}");
    let commit = match CommitMode::default_of(library) {
        CommitMode::Auto => "auto",
        CommitMode::Before => "before",
        _ => "after",
    };
    let _ = writeln!(text, "  Its workers default to `commit = \"{commit}\"`.");
    if library == Library::Spring {
        text += "  They try a failing record 10 times without a pause, and then skip it (`program = \"blocking-retry\"`).\n";
    }
    if library == Library::KafkaJs {
        text += "  They try a failing record for ever, which blocks its partition (`program = \"blocking-retry\"`).\n";
    }
    if runs_java_client(library) {
        text += "  It takes Java's settings, which `trial explain config` lists.\n";
    }
    let behaviours = Behaviour::ALL
        .iter()
        .filter(|behaviour| library.has(**behaviour) && !behaviour.is_of_errors());
    text += &list(
        "Unlike Java's client",
        behaviours.map(|behaviour| behaviour.meaning().to_owned()),
    );
    let errors = ErrorRow::ALL.iter().filter(|row| row.libraries.contains(&library));
    text += &list("Failures that it handles unlike Java's client", errors.map(error_text));
    for kind in CLIENTS {
        text += &settings_text(kind, library);
    }
    let refused = libraries::sample_refusals(library).into_iter();
    text + &list(
        "Combinations that are refused",
        refused.map(|refusal| format!("{}: {}", refusal.message, refusal.hint)),
    )
}

fn error_text(row: &ErrorRow) -> String {
    let failure = |failure: &Failure| match failure {
        Failure::Error(error) => error_name(*error),
        Failure::Disconnected => "a lost connection".to_owned(),
        Failure::TimedOut => "a timeout".to_owned(),
        Failure::Idle => "an idle connection".to_owned(),
        Failure::Unused => "the loss of an unused connection".to_owned(),
        Failure::Unlisted => "a coordinator that the metadata lacks".to_owned(),
        Failure::NoLeader => "no leader".to_owned(),
        Failure::NoBroker => "no reachable broker".to_owned(),
        _ => "a session without a response".to_owned(),
    };
    let failures = Vec::from_iter(row.failures.iter().map(failure)).join(", ");
    format!("{} ({failures}): {}", row.exchange, row.reaction.meaning())
}

fn list(title: &str, items: impl Iterator<Item = String>) -> String {
    let lines: String = items.map(|item| format!("  - {item}\n")).collect();
    if lines.is_empty() {
        lines
    } else {
        format!("\n{title}\n{lines}")
    }
}

/// Lists the library's settings with their defaults, followed by its fixed values for the Java settings that it does
/// not expose.
fn settings_text(kind: Kind, library: Library) -> String {
    let (mut settable, mut fixed): (Vec<(&str, String)>, Vec<_>) = Default::default();
    for row in rows(kind, library) {
        match (row.name, row.key()) {
            (Some(name), Some(key)) if !settable.iter().any(|(listed, _)| *listed == name) => {
                let java = if name == key {
                    String::new()
                } else {
                    format!(" (`{key}`)")
                };
                settable.push((name, format!("{}{java}", default_of(kind, library, name))));
            }
            (None, Some(key)) => fixed.push((key, default_text(kind, library, row))),
            _ => {}
        }
    }
    let others = if runs_java_client(library) {
        "defaults that differ from Java's"
    } else {
        "values for Java's other settings"
    };
    let mut text = String::new();
    for (what, entries) in [
        ("settings, with their defaults and Java's names", settable),
        (others, fixed),
    ] {
        let entries: Vec<(&str, &str)> = entries.iter().map(|(name, value)| (*name, value.as_str())).collect();
        if !entries.is_empty() {
            let _ = write!(text, "\n{}", columns(&format!("A {}'s {what}", kind.name()), &entries));
        }
    }
    text
}

/// The default of a library's setting. If two rows have the same name, the later one wins.
fn default_of(kind: Kind, library: Library, name: &str) -> String {
    let mut namesakes = rows(kind, library).iter().filter(|row| row.name == Some(name));
    let row = namesakes.rfind(|row| row.default.or(row.follows).is_some());
    row.map_or_else(|| "none".to_owned(), |row| default_text(kind, library, row))
}

fn default_text(kind: Kind, library: Library, row: &Row) -> String {
    let name = |key| libraries::name_of(kind, library, key).unwrap_or(key);
    let default = match (row.follows, row.default) {
        (Some(followed), _) => format!("the same as `{}`", name(followed)),
        (None, Some(UNLIMITED)) => "no limit".to_owned(),
        (None, default) => default.unwrap_or("none").to_owned(),
    };
    match row.plus {
        Some(added) => format!("{default} beyond `{}`", name(added)),
        None => default,
    }
}

fn heading(kind: Kind, library: Library, name: &str) -> String {
    let location = settings::section(kind).path;
    format!("\"{name}\" (key of `{location}`, with `\"{CLIENT_KEY}\" = \"{library}\"`)\n")
}

fn setting_text(kind: Kind, library: Library, name: &str) -> String {
    let mut text = heading(kind, library, name);
    for row in rows(kind, library).iter().filter(|row| row.name == Some(name)) {
        let Some(setting) = row.setting else {
            return text + "  It has no effect in a trial.\n";
        };
        let _ = writeln!(
            text,
            "  {} sets `{}` with it. {}",
            title(library),
            setting.key,
            setting.meaning
        );
        let _ = writeln!(text, "  type: {}", row.takes());
    }
    let _ = writeln!(text, "  default: {}", default_of(kind, library, name));
    text
}
