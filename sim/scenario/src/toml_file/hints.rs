//! Hints for unknown keys and TOML syntax errors.

use core::ops::Range;

use toml::de::DeValue;

use super::error::Problem;
use super::keys::{Key, Rule, Section, one_of};
use crate::nearest::nearest;

/// A hint that would offer more alternatives than this is no better than the list of known keys.
const MAX_ALTERNATIVES: usize = 3;

/// Key names that users know from Kafka or other tools but that Trial spells differently, as (tables, key names, hint).
const SYNONYMS: &[(&[&str], &[&str], &str)] = &[
    (
        &[""],
        &["name", "title", "description"],
        "a scenario is named after its file; `teaches` describes it",
    ),
    (
        &["", "consumers"],
        &["group", "group_id", "consumer_group", "consumer_groups"],
        "a consumer group is a `[[workers]]` table; `[[consumers]]` read without a group",
    ),
    (
        &["producers", "consumers", "workers"],
        &["instances", "replicas", "members", "consumers", "workers"],
        "`count` sets how many there are",
    ),
    (
        &["topics"],
        &["rf", "replication"],
        "did you mean `replication_factor`?",
    ),
    (&["cluster"], &["latency"], "write `latency_mean` in `cluster.network`"),
    (&["cluster"], &["nodes", "size"], "`brokers` sets how many there are"),
    (
        &["producers"],
        &["size", "message_size", "payload_size"],
        "did you mean `record_size`?",
    ),
    (
        &["faults"],
        &["type", "kind", "action", "target", "broker"],
        "the kind of fault is the key, and its target the value: `kill = \"broker 1\"` (`trial list faults`)",
    ),
    (&["faults"], &["crash", "down"], "did you mean `kill`?"),
    (&["faults"], &["freeze", "hang"], "did you mean `pause`?"),
    (
        &["faults"],
        &["start", "time", "duration", "until", "end"],
        "`at` says when a fault begins, and `for` how long it lasts",
    ),
];

/// Builds the problem for a key that `section` does not declare. `top` is the file's top-level section.
pub(super) fn unknown_key(
    name: &str,
    value: &DeValue<'_>,
    span: Range<usize>,
    section: &'static Section,
    top: &'static Section,
) -> Problem {
    let location = match section.name {
        "" => "a scenario".to_owned(),
        name => format!("`{name}`"),
    };
    let known = Vec::from_iter(section.keys.iter().map(|key| key.name));
    for rule in section.rules {
        match rule {
            Rule::Refused(keys) => {
                if let Some((_, message, hint)) = keys.iter().find(|(key, ..)| *key == name) {
                    return Problem::new(span, *message).hint(*hint);
                }
            }
            Rule::Planned(keys) if keys.contains(&name) => {
                let message = format!("`{name}` in {location} is planned, Trial does not model it yet");
                return Problem::new(span, message).hint(format!("what there is: {}", known.join(", ")));
            }
            _ => {}
        }
    }
    let dotted = dotted_name(name, value);
    let is_meant = |setting: &str| setting == dotted.replace(['_', '-'], ".");
    if let Some((config, setting)) = settings(section).find(|(_, setting)| is_meant(setting)) {
        let message = format!("`{setting}` is one of Kafka's settings, not a key of {location}");
        return Problem::new(span, message).hint(format!("write `{} = {{ \"{setting}\" = … }}`", config.name));
    }

    let typo = |near: &str| format!("did you mean `{near}`?");
    let near = nearest(name, known.iter().copied());
    // A singular/plural mix-up (`topic` for `topics`) counts as a typo even if another table has that key. Any other
    // similar name (`brokers` for `workers`) counts as a typo only if the key does not belong in another table.
    let plural = near.filter(|near| near.trim_end_matches('s') == name.trim_end_matches('s'));
    let hint = synonym(name, section)
        .or_else(|| plural.map(typo))
        .or_else(|| misplaced_key(name, section, top))
        .or_else(|| misplaced_setting(is_meant, top))
        .or_else(|| near.map(typo))
        .or_else(|| settings_about(name, section))
        .unwrap_or_else(|| format!("known keys: {}", known.join(", ")));
    Problem::new(span, format!("unknown key `{name}` in {location}")).hint(hint)
}

/// TOML reads an unquoted `min.insync.replicas = 2` as nested tables. This joins their names again.
fn dotted_name(name: &str, value: &DeValue<'_>) -> String {
    let only_entry = value.as_table().filter(|table| table.len() == 1);
    match only_entry.and_then(|table| table.iter().next()) {
        Some((key, value)) => format!("{name}.{}", dotted_name(key.get_ref(), value.get_ref())),
        None => name.to_owned(),
    }
}

/// The Kafka settings that `section` accepts, each with the key of the table that holds it.
fn settings(section: &'static Section) -> impl Iterator<Item = (&'static Key, &'static str)> {
    let tables = section.keys.iter();
    let tables = tables.filter_map(|key| Some((key, key.takes.settings()?.kind.modelled())));
    tables.flat_map(|(key, settings)| settings.iter().map(move |setting| (key, setting.key)))
}

fn subsections(section: &'static Section) -> impl Iterator<Item = &'static Section> {
    section.keys.iter().filter_map(|key| key.takes.section())
}

fn synonym(name: &str, section: &Section) -> Option<String> {
    let mut synonyms = SYNONYMS.iter();
    let (.., hint) = synonyms.find(|(tables, words, _)| tables.contains(&section.name) && words.contains(&name))?;
    Some((*hint).to_owned())
}

/// Builds a hint that says where the key belongs. Searches the top level, then the subsections of `section`, then its
/// siblings.
fn misplaced_key(name: &str, section: &'static Section, top: &'static Section) -> Option<String> {
    // Only top-level tables get hints about other tables. A nested table has few keys, so listing them helps more.
    let is_main_table = subsections(top).any(|table| table.name == section.name);
    if is_main_table && top.name.is_empty() && top.key(name).is_some_and(|key| key.takes.section().is_none()) {
        return Some(format!(
            "`{name}` is a top-level key: move it above the first table's header"
        ));
    }
    let owners_in = |parent| Vec::from_iter(subsections(parent).filter(|table| table.key(name).is_some()));
    let mut owners = owners_in(section);
    if owners.is_empty() && is_main_table {
        owners = owners_in(top);
    }
    let first = owners.first().filter(|_| owners.len() <= MAX_ALTERNATIVES)?;
    let tables = one_of(owners.iter().map(|table| format!("`{}`", table.name)).collect());
    Some(format!(
        "`{name}` is a key of {tables}: move it there (`trial explain {}.{name}`)",
        first.name
    ))
}

/// Builds a hint for a Kafka setting that belongs in another table of the scenario.
fn misplaced_setting(is_meant: impl Fn(&str) -> bool, top: &'static Section) -> Option<String> {
    subsections(top).find_map(|table| {
        let (config, setting) = settings(table).find(|(_, setting)| is_meant(setting))?;
        Some(format!(
            "it is one of Kafka's settings: in `{}`, write `{} = {{ \"{setting}\" = … }}`",
            table.name, config.name
        ))
    })
}

/// Suggests the settings that have `word` in their names, such as `retention.ms` for `retention`.
fn settings_about(word: &str, section: &'static Section) -> Option<String> {
    let mut found =
        Vec::from_iter(settings(section).filter(|(_, setting)| setting.split('.').any(|part| part == word)));
    if found.iter().any(|(_, setting)| setting.starts_with(word)) {
        found.retain(|(_, setting)| setting.starts_with(word));
    }
    let forms = found
        .iter()
        .map(|(config, setting)| format!("`{} = {{ \"{setting}\" = … }}`", config.name));
    (1..=MAX_ALTERNATIVES)
        .contains(&found.len())
        .then(|| format!("did you mean Kafka's {}?", one_of(forms.collect())))
}

/// Converts a TOML parse error in `text` into a problem.
pub(crate) fn syntax_error(error: &toml::de::Error, text: &str) -> Problem {
    let span = error.span().unwrap_or(0..0);
    let message = error.message().trim().replace('\n', ", ");
    let line_start = text.get(..span.start).and_then(|before| before.rfind('\n'));
    let line = text[line_start.map_or(0, |index| index + 1)..].lines().next();
    let hint = match (text.get(span.clone()), line) {
        (Some(value), _) if message.contains("must be quoted") && !value.is_empty() => {
            Some(format!("write `\"{value}\"`"))
        }
        (_, Some(line)) if message.contains("expected `=`") && line.contains(':') && !line.contains('=') => Some(
            "a scenario is TOML, which has `key = value`; `trial init --from FILE` converts Compose, Spring and \
             Strimzi files"
                .to_owned(),
        ),
        _ => None,
    };
    Problem { message, span, hint }
}
