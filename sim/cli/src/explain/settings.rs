//! Kafka's settings.

use core::fmt::Write as _;

use broker_core::config::{NEVER, Setting, SettingType, ShareGroupConfig};
use sim_scenario::scenario::keys::{VALUES, sections};
use sim_scenario::toml_file::kafka_keys::librdkafka;
use sim_scenario::toml_file::kafka_keys::{self, Accepted};
use sim_scenario::toml_file::libraries::CLIENT_KEY;
use sim_scenario::toml_file::settings::{self, SettingsSection, settings_sections};

use super::keys::{describe_value, is_called};
use crate::columns::columns;

/// Explains every setting and table of settings called `name`.
pub fn named(name: &str) -> Vec<String> {
    let mut texts = Vec::new();
    for section in settings_sections() {
        let places = locations(&section);
        if name == "config" || places.iter().any(|(location, _)| location == name) {
            texts.push(section_text(&section));
        }
        let is_match = |key: &str| {
            let is_at = |(location, _): &(String, _)| is_called(&format!("{location}.{key}"), name);
            key == name || name.ends_with(&format!(".{key}")) && places.iter().any(is_at)
        };
        let setting = section.settings.iter().find(|setting| is_match(setting.key));
        texts.extend(setting.map(|setting| setting_text(&section, setting)));
        let unmodelled = kafka_keys::names(section.kind).find(|key| is_match(key));
        texts.extend(unmodelled.and_then(|key| unmodelled_text(&section, key)));
        if let Some((alias, setting)) = librdkafka::native_names(section.kind).find(|(alias, _)| is_match(alias)) {
            let title = format!("\"{alias}\" (key of `{}`)", section.path);
            texts.push(format!(
                "{title}\n  librdkafka's name for `{}`; see `{CLIENT_KEY}`\n",
                setting.key
            ));
        }
    }
    texts.extend(share_group_configs(name));
    texts
}

/// Explains the share group config called `name`, or all of them if `name` is `groups.config`.
fn share_group_configs(name: &str) -> impl Iterator<Item = String> {
    let defaults = toml::Table::try_from(ShareGroupConfig::default()).expect("configs are plain values");
    let matching = ShareGroupConfig::SETTINGS
        .iter()
        .filter(move |setting| name == setting.key || name == "groups.config");
    matching.map(move |Setting { key, meaning, .. }| {
        format!(
            "\"{key}\" (key of `groups.config`)\n  {meaning}\n  Kafka's default: {}\n",
            defaults[*key]
        )
    })
}

/// The names of the settings that are modelled.
pub fn names() -> impl Iterator<Item = &'static str> {
    let settings = settings_sections().into_iter().flat_map(|section| section.settings);
    settings.chain(ShareGroupConfig::SETTINGS).map(|setting| setting.key)
}

/// The paths in a scenario file that hold a table of these settings, each with the settings that are derived from other
/// keys there.
fn locations(section: &SettingsSection) -> Vec<(String, &'static [(&'static str, &'static str)])> {
    let mut locations = Vec::new();
    for table in sections() {
        for key in table.keys {
            if let Some(settings) = key.takes.settings().filter(|settings| settings.kind == section.kind) {
                locations.push((format!("{}.{}", table.name, key.name), settings.derived));
            }
        }
    }
    locations
}

fn section_text(section: &SettingsSection) -> String {
    let row = |setting: &Setting| {
        let unit = settings::unit_of(setting).map_or_else(String::new, |unit| format!(" {unit}"));
        (setting.key, format!("{}{unit}", default_of(section, setting.key)))
    };
    let rows: Vec<(&str, String)> = section.settings.iter().map(row).collect();
    let rows: Vec<(&str, &str)> = rows.iter().map(|(key, default)| (*key, default.as_str())).collect();
    let title = format!(
        "{}: Kafka's settings of {}, with their defaults",
        section.path, section.owner
    );
    columns(&title, &rows)
}

/// A setting's default, as it would be written in a scenario file.
fn default_of(section: &SettingsSection, key: &str) -> String {
    let default = section.default_of(key).unwrap_or_else(|| "none".to_owned());
    match default == NEVER.to_string() {
        true => format!("{default} (never)"),
        false => default,
    }
}

fn setting_text(section: &SettingsSection, setting: &Setting) -> String {
    let key = setting.key;
    let mut text = format!("\"{key}\" (key of `{}`)\n  {}\n", section.path, setting.meaning);
    // `log.tail.cache.bytes` is Trial's own setting, although it lacks the `trial.` prefix.
    let is_trials = key.starts_with("trial.") || key == "log.tail.cache.bytes";
    let owner = if is_trials { "not in Kafka: Trial's" } else { "Kafka's" };
    let _ = writeln!(
        text,
        "  {owner} setting of {}{}",
        section.owner,
        other_tables(section, key)
    );
    if let Some(note) = settings::note_of(key) {
        let _ = writeln!(text, "  {note}");
    }
    let _ = writeln!(text, "  type: {}", settings::describe_type(setting));
    if let Some(unit) = settings::unit_of(setting) {
        let _ = writeln!(text, "  unit: {unit}, as a plain number");
    }
    let _ = writeln!(text, "  default: {}", default_of(section, key));
    let path = format!("{}.{key}", section.path);
    for value in VALUES.iter().filter(|value| value.key == path) {
        let _ = writeln!(text, "  {:?}: {}", value.word, describe_value(value));
    }
    let _ = writeln!(
        text,
        "  example: config = {{ \"{key}\" = {} }}",
        example_of(section, setting)
    );
    text
}

/// Names the other tables in which the setting is, or is not, accepted.
fn other_tables(section: &SettingsSection, key: &str) -> String {
    let mut text = String::new();
    for (location, derived) in locations(section)
        .iter()
        .filter(|(location, _)| location != section.path)
    {
        text += &match derived.iter().find(|(known, _)| *known == key) {
            Some((_, instead)) => format!("; not in `{location}`: {instead}"),
            None => format!(", also in `{location}`"),
        };
    }
    text
}

fn example_of(section: &SettingsSection, setting: &Setting) -> String {
    section.default_of(setting.key).unwrap_or_else(|| {
        match (setting.key, setting.takes) {
            ("group.remote.assignor", _) => "\"uniform\"",
            ("trial.metadata.backoff.ms", _) => "250",
            (_, SettingType::Word([word, ..])) => return format!("\"{word}\""),
            (_, SettingType::String) => "\"billing\"",
            (_, SettingType::Integer(_) | SettingType::Limit) => "3600000",
            _ => "0",
        }
        .to_owned()
    })
}

fn unmodelled_text(section: &SettingsSection, key: &str) -> Option<String> {
    let takes = match kafka_keys::unmodelled(section.kind, key)? {
        Accepted::Nothing => "it cannot be given: a trial does not do what it asks for".to_owned(),
        Accepted::Only(value) => format!("only as {value}, which is what a trial does"),
        Accepted::Anything => "with any value, which a trial ignores".to_owned(),
    };
    Some(format!(
        "\"{key}\" (key of `{}`)\n  A setting of {}, which is not modelled: {}\n  allowed: {takes}\n",
        section.path,
        section.owner,
        kafka_keys::reason(section.kind, key)?
    ))
}
