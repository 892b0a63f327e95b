//! Each library's names and values for the Java client's settings, parsed from the files in `kafka_keys/libraries/`.
//!
//! Each line has four columns: the kind of client (`client` for both), the library's name for the setting, the Java
//! key, and the default. `-` means "none": a line without a name fixes a value, and a line without a Java key is a
//! setting that has no effect in a trial. The default `=KEY` copies another setting's value. A later line replaces an
//! earlier one for the same key. These options may follow:
//!
//! - `NATIVE=JAVA`: maps a value of the library to a Java value. A non-numeric setting accepts only the listed values.
//! - `+KEY`: the Java value is the sum of this value and that of `KEY`.
//! - `attempts`: the value counts the first attempt as well as the retries.
//! - `MIN..MAX`: the range that the library accepts.

use core::ops::RangeInclusive;
use core::time::Duration;
use std::sync::LazyLock;

use broker_core::config::{Library, Setting, SettingType};
use reports::units;
use toml::Value;

use super::runs_java_client;
use crate::toml_file::kafka_keys::definitions::LIBRDKAFKA;
use crate::toml_file::kafka_keys::{Kind, libraries, librdkafka};
use crate::toml_file::keys::one_of;
use crate::toml_file::setting_value::value;
use crate::toml_file::settings::describe_type;

/// The mapping between one setting of a library and the Java setting that models it.
#[derive(Debug)]
pub struct Row {
    /// The library's name for the setting. `None` if its users cannot change it.
    pub name: Option<&'static str>,
    /// The Java setting. `None` if the library's setting has no effect in a trial.
    pub setting: Option<&'static Setting>,
    /// The default, as the library's users write it.
    pub default: Option<&'static str>,
    /// The Java key of another setting whose value is this setting's default.
    pub follows: Option<&'static str>,
    /// The Java key of another setting whose value is added to the library's value to get the Java value.
    pub plus: Option<&'static str>,
    library: Library,
    words: Vec<(&'static str, &'static str)>,
    counts_first_attempt: bool,
    range: Option<RangeInclusive<i64>>,
}

/// The rows of a library for a producer or a consumer.
pub fn rows(kind: Kind, library: Library) -> &'static [Row] {
    static ROWS: LazyLock<Vec<[Vec<Row>; 2]>> = LazyLock::new(|| {
        let of_library = |library: &Library| [Kind::Producer, Kind::Consumer].map(|kind| read(kind, *library));
        Library::ALL.iter().map(of_library).collect()
    });
    if library == Library::Java || !kind.is_client() {
        return &[];
    }
    &ROWS[library as usize][usize::from(kind == Kind::Consumer)]
}

/// The row for one of Java's keys.
pub(crate) fn row_of(kind: Kind, library: Library, key: &str) -> Option<&'static Row> {
    rows(kind, library).iter().find(|row| row.key() == Some(key))
}

/// The library's name for the setting with Java's `key`. `None` if its users cannot set it.
pub fn name_of(kind: Kind, library: Library, key: &str) -> Option<&'static str> {
    if runs_java_client(library) || !kind.is_client() {
        return kind.setting(key).map(|setting| setting.key);
    }
    row_of(kind, library, key)?.name
}

/// The libraries that have a setting of this name, apart from those that take Java's names.
pub fn owners(kind: Kind, name: &str) -> Vec<Library> {
    let has_name = |library: &Library| match library {
        Library::Librdkafka => LIBRDKAFKA.get(kind, name).is_some(),
        _ => rows(kind, *library).iter().any(|row| row.name == Some(name)),
    };
    Library::ALL.iter().copied().filter(has_name).collect()
}

impl Row {
    pub fn key(&self) -> Option<&'static str> {
        self.setting.map(|setting| setting.key)
    }

    /// The library's named values for this setting, without duplicates.
    pub fn native_words(&self) -> Vec<&'static str> {
        let mut words: Vec<&str> = self.words.iter().map(|(native, _)| *native).collect();
        words.dedup();
        words
    }

    /// Whether the library takes this setting as one of Go's durations.
    fn is_duration(&self) -> bool {
        matches!(self.library, Library::Sarama | Library::FranzGo | Library::KafkaGo)
            && self.key().is_some_and(|key| key.ends_with(".ms"))
    }

    fn is_number(&self) -> bool {
        let takes = self.setting.map(|setting| setting.takes);
        matches!(takes, Some(SettingType::Integer(_) | SettingType::Limit))
    }

    /// Converts the library's value `text` to the Java value, before [`Row::plus`] is added.
    pub(crate) fn read(&self, text: &str) -> Option<Value> {
        let setting = self.setting?;
        if self.name.is_none() {
            return value(setting, text);
        }
        if self.library == Library::Librdkafka {
            return value(setting, &librdkafka::java_text(setting, text));
        }
        if self.is_number() {
            let number = self.number(text)?;
            if let Some(java) = self.java_word(&number.to_string()) {
                return value(setting, java);
            }
            let is_in_range = self.range.as_ref().is_none_or(|range| range.contains(&number));
            let mut number = number.checked_sub(self.counts_first_attempt.into())?;
            // Libraries with wider integers use their maximum to mean "unlimited".
            if setting.key == "retries" {
                number = number.min(i32::MAX.into());
            }
            return value(setting, &number.to_string()).filter(|_| is_in_range);
        }
        let words: Vec<&str> = text
            .split(',')
            .map(|word| self.java_word(word.trim()).unwrap_or(word))
            .collect();
        match self.words.is_empty() {
            true => value(setting, text),
            false => self.read_java(&words.join(",")),
        }
    }

    /// Parses `text` as a Java value. `None` if the library cannot express that value.
    pub(crate) fn read_java(&self, text: &str) -> Option<Value> {
        value(self.setting?, text).filter(|value| self.is_number() || self.to_native(value).is_some())
    }

    /// Converts a Java value, with [`Row::plus`] already subtracted, to the library's value.
    pub(crate) fn to_native(&self, java: &Value) -> Option<Value> {
        let setting = self.setting?;
        if self.library == Library::Librdkafka {
            return librdkafka::native_value(setting, java);
        }
        if let Some(number) = java.as_integer() {
            let number = match self.native_word(&number.to_string()) {
                Some(native) => native.parse().ok()?,
                None => number + i64::from(self.counts_first_attempt),
            };
            return Some(match u64::try_from(number) {
                Ok(millis) if self.is_duration() => units::show_duration(Duration::from_millis(millis)).into(),
                _ => number.into(),
            });
        }
        if self.words.is_empty() {
            return Some(java.clone());
        }
        match java {
            Value::Array(items) => {
                let words: Option<Vec<&str>> = items.iter().map(|item| self.native_word(item.as_str()?)).collect();
                Some(words?.into())
            }
            single => {
                let word = self.native_word(&text_of(single))?;
                Some(word.parse().unwrap_or_else(|_| word.into()))
            }
        }
    }

    /// Describes the values that the setting accepts.
    pub fn takes(&self) -> String {
        let bounds = match &self.range {
            Some(range) if *range.end() == i64::MAX => format!(", at least {}", range.start()),
            Some(range) => format!(", from {} to {}", range.start(), range.end()),
            None => String::new(),
        };
        match self.setting {
            _ if self.is_duration() => format!("a duration such as \"5s\", or milliseconds{bounds}"),
            _ if self.is_number() => format!("a whole number{bounds}"),
            Some(setting) if self.words.is_empty() => describe_type(setting),
            _ => one_of(self.native_words().iter().map(|word| format!("`{word}`")).collect()),
        }
    }

    fn number(&self, text: &str) -> Option<i64> {
        if let Ok(number) = text.parse() {
            return Some(number);
        }
        let duration = units::duration(text).ok().filter(|_| self.is_duration())?;
        duration.as_nanos().div_ceil(1_000_000).try_into().ok()
    }

    fn java_word(&self, native: &str) -> Option<&'static str> {
        // Go constants are often written with their package name as a prefix.
        let native = native.rsplit('.').next().unwrap_or(native).trim_end_matches("()");
        let pair = self.words.iter().find(|(word, _)| word.eq_ignore_ascii_case(native));
        pair.map(|(_, java)| *java)
    }

    fn native_word(&self, java: &str) -> Option<&'static str> {
        let pair = self.words.iter().find(|(_, word)| *word == java);
        pair.map(|(native, _)| *native)
    }
}

/// Formats a value as it would appear in a properties file.
pub(crate) fn text_of(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(text_of).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

fn read(kind: Kind, library: Library) -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    let mut add = |row: Row| match rows
        .iter()
        .position(|old| old.setting.is_some() && old.key() == row.key())
    {
        Some(index) if rows[index].name.is_some() && row.name.is_none() => {}
        Some(index) => rows[index] = row,
        None => rows.push(row),
    };
    if library == Library::Librdkafka {
        for (name, setting, default) in librdkafka::modelled(kind) {
            let default = Some(default).filter(|default| !default.is_empty());
            add(Row::new(library, Some(name), Some(setting), default));
        }
    }
    for cells in libraries::lines(kind, library) {
        add(Row::parse(kind, library, cells));
    }
    rows
}

impl Row {
    fn new(
        library: Library,
        name: Option<&'static str>,
        setting: Option<&'static Setting>,
        default: Option<&'static str>,
    ) -> Row {
        let follows = default.and_then(|default| default.strip_prefix('='));
        Row {
            name,
            setting,
            default: default.filter(|_| follows.is_none()),
            follows,
            plus: None,
            library,
            words: Vec::new(),
            counts_first_attempt: false,
            range: None,
        }
    }

    fn parse(kind: Kind, library: Library, mut cells: impl Iterator<Item = &'static str>) -> Row {
        let [name, key, default] = [(); 3].map(|()| cells.next().filter(|cell| *cell != "-"));
        let setting = key.map(|key| kind.setting(key).expect("the table names a modelled setting"));
        let mut row = Row::new(library, name, setting, default);
        for option in cells {
            if let Some(pair) = option.split_once('=') {
                row.words.push(pair);
            } else if let Some(key) = option.strip_prefix('+') {
                row.plus = Some(key);
            } else if let Some((min, max)) = option.split_once("..") {
                row.range = Some(min.parse().unwrap_or(0)..=max.parse().unwrap_or(i64::MAX));
            } else {
                assert_eq!(option, "attempts", "the table has an unknown option");
                row.counts_first_attempt = true;
            }
        }
        row
    }
}
