//! Interprets one Kafka setting given as text, whether it comes from a scenario file or a properties file.

use broker_core::config::{Library, Setting, SettingType};
use toml::Value;

use super::kafka_keys::definitions::ADDED;
use super::kafka_keys::groups::Effect;
use super::kafka_keys::libraries::{HARMLESS, other_options};
use super::kafka_keys::librdkafka;
use super::kafka_keys::{Kind, classify};
use super::setting_note::SettingNote;
use super::setting_value::{is_adaptive_linger, value, word};
use super::settings::describe_type;
use super::translation::names::{self, Row};
use super::translation::resolve::default_table;
use super::translation::runs_java_client;

/// The effect of a setting in a trial.
#[derive(Clone, PartialEq, Debug)]
pub enum Meaning {
    /// Sets a modelled setting to a value. The note, if any, says why the real client or broker would reject it.
    Sets(&'static Setting, Value, Option<SettingNote>),
    /// The setting is modelled, but the value is invalid. The string describes the accepted values.
    Invalid(&'static Setting, String),
    /// The setting is not modelled. The string gives the reason.
    Unmodelled(Effect, &'static str),
    /// Only other client libraries have this setting.
    OtherLibrary,
    /// A setting of the Java client that this library has no equivalent for.
    NoEquivalent,
    /// No client or broker has this setting.
    Unknown,
}

/// Interprets the setting `name` with the value `text`.
pub fn interpret(kind: Kind, library: Library, name: &str, text: &str) -> Meaning {
    let text = text.trim();
    let is_given = |word: &str| text.contains(word);
    let mut others = other_options(kind, library).filter(|option| option.includes(name));
    if let Some(option) = others.find(|option| option.value.is_none_or(is_given)) {
        return Meaning::Unmodelled(option.effect, option.reason);
    }
    let is_librdkafka = library == Library::Librdkafka;
    if !is_librdkafka
        && !runs_java_client(library)
        && let Some(meaning) = interpret_native(kind, library, name, text)
    {
        return meaning;
    }
    if !is_librdkafka && librdkafka::is_librdkafka_only(kind, name) {
        return Meaning::OtherLibrary;
    }
    let read = |setting: &'static Setting, text: &str, note: Option<SettingNote>| match value(setting, text) {
        Some(value) => Meaning::Sets(setting, value, note),
        None => Meaning::Invalid(setting, describe_type(setting)),
    };
    if is_librdkafka
        && (name, text) == ("partitioner", "random")
        && let Some(setting) = kind.setting("partitioner.ignore.keys")
    {
        return read(setting, "true", None);
    }
    if let Some(setting) = librdkafka::java_setting(kind, name).filter(|_| is_librdkafka) {
        let range = librdkafka::definition(kind, name).and_then(|definition| definition.range.as_ref());
        let is_outside = range.is_some_and(|range| text.parse().is_ok_and(|number| !range.contains(&number)));
        let is_java_value = matches!((name, text), ("partitioner", "crc32") | ("auto.offset.reset", "none"));
        let note = (is_outside || is_java_value).then_some(SettingNote::OutOfRange);
        return match read(setting, &librdkafka::java_text(setting, text), note) {
            Meaning::Invalid(..) if name == "partitioner" => {
                Meaning::Invalid(setting, librdkafka::PARTITIONERS.to_owned())
            }
            meaning => meaning,
        };
    }
    if is_librdkafka && kind == Kind::Consumer && name == "request.timeout.ms" {
        return Meaning::Unmodelled(Effect::None, "librdkafka's consumers use `socket.timeout.ms` instead");
    }
    if let Some(setting) = kind.setting(name) {
        let note = match is_librdkafka {
            true => librdkafka::is_java_only(kind, name).then_some(SettingNote::JavaOnly),
            false => has_wrong_case(setting, text).then_some(SettingNote::WrongCase),
        };
        return read(setting, text, note);
    }
    if is_for_other_client(kind, library, name) || library == Library::Spring && is_for_spring_serializer(name) {
        return Meaning::Unmodelled(Effect::None, HARMLESS);
    }
    match classify(kind, name) {
        Some((definition, group)) if group.effect != Effect::None && definition.is_default(text) => {
            Meaning::Unmodelled(Effect::None, "it has its default value")
        }
        Some((_, group)) => Meaning::Unmodelled(group.effect, group.reason),
        None if names::owners(kind, name).is_empty() => Meaning::Unknown,
        None => Meaning::OtherLibrary,
    }
}

/// Interprets a setting through the table of a library that has its own setting names. `None` means that the generic
/// rules apply.
fn interpret_native(kind: Kind, library: Library, name: &str, text: &str) -> Option<Meaning> {
    let rows = names::rows(kind, library);
    let invalid = |setting, native_name| {
        let same_name = rows.iter().filter(|row| row.name == native_name);
        Meaning::Invalid(setting, same_name.map(Row::takes).collect::<Vec<_>>().join(", or "))
    };
    let mut named = rows.iter().filter(|row| row.name == Some(name));
    if let Some(first) = named.clone().next() {
        let Some(setting) = first.setting else {
            return Some(Meaning::Unmodelled(Effect::None, HARMLESS));
        };
        let sets = named.find_map(|row| Some(Meaning::Sets(row.setting?, row.read(text)?, None)));
        return Some(sets.unwrap_or_else(|| invalid(setting, first.name)));
    }
    let Some(setting) = kind.setting(name) else {
        return is_for_other_client(kind, library, name).then_some(Meaning::Unmodelled(Effect::None, HARMLESS));
    };
    if let Some(row) = rows.iter().find(|row| row.name.is_some() && row.key() == Some(name)) {
        let value = row.read_java(text);
        return Some(value.map_or_else(
            || invalid(setting, row.name),
            |value| Meaning::Sets(setting, value, None),
        ));
    }
    let is_for_all = name.starts_with("trial.") || matches!(name, "group.id" | "enable.auto.commit");
    let is_as_fixed = || value(setting, text).as_ref() == default_table(kind, library).get(name);
    (!is_for_all && !is_as_fixed()).then_some(Meaning::NoEquivalent)
}

/// Whether the library shares one config between producers and consumers, and `name` belongs to the other kind of
/// client.
fn is_for_other_client(kind: Kind, library: Library, name: &str) -> bool {
    let other = if kind == Kind::Producer {
        Kind::Consumer
    } else {
        Kind::Producer
    };
    let is_option = || other_options(other, library).any(|option| option.name == name);
    match library {
        Library::Librdkafka => {
            librdkafka::definition(other, name).is_some() && librdkafka::definition(kind, name).is_none() || is_option()
        }
        Library::Sarama | Library::FranzGo => names::owners(other, name).contains(&library) || is_option(),
        _ => false,
    }
}

/// Whether `name` configures a Spring serializer. These read their settings from the client's config.
fn is_for_spring_serializer(name: &str) -> bool {
    ["spring.json.", "spring.deserializer.", "spring.message."]
        .iter()
        .any(|prefix| name.starts_with(prefix))
}

/// Whether a Kafka 4.1 cluster lacks this modelled setting, or this value of it. Always false for client settings,
/// since clients may be newer than the cluster.
pub(crate) fn is_newer(kind: Kind, key: &str, text: &str) -> bool {
    !kind.is_client() && (ADDED.get(kind, key).is_some() || is_adaptive_linger(key, text.trim()))
}

/// Whether Kafka would reject an enum value because of its letter case. Only a few settings are case-insensitive.
fn has_wrong_case(setting: &Setting, text: &str) -> bool {
    let (SettingType::Word(words) | SettingType::WordOr(words, _)) = setting.takes else {
        return false;
    };
    let ignores_case = matches!(
        setting.key,
        "group.protocol" | "group.consumer.migration.policy" | "share.acquire.mode"
    );
    !ignores_case && word(words, text).is_some_and(|word| word != text.replace(' ', ""))
}
