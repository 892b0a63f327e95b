//! Each library's names and values for Java's settings, read from the files in `settings/`.
//!
//! A line has the kind of client (`client` for both), the library's name, Java's key and the default. A `-` stands for "none":
//! a line without a name fixes a value, and one without a key is a setting that has no effect in a trial. The default
//! `=KEY` follows another setting. A later line replaces an earlier one for the same key. Options may follow:
//!
//! - `OWN=JAVA`: one of the library's words, and Java's. A setting that is not a number takes only the listed words.
//! - `+KEY`: Java's value is the sum of this one and that of `KEY`.
//! - `attempts`: the value counts the first attempt as well as the retries.
//! - `LEAST..MOST`: the numbers that the library accepts.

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
use crate::toml_file::settings::type_in_words;

/// What a library has for one of Java's settings.
#[derive(Debug)]
pub struct Row {
    /// The library's name for it; `None` if its users cannot change it.
    pub name: Option<&'static str>,
    /// Java's setting; `None` if it has no effect in a trial.
    pub setting: Option<&'static Setting>,
    /// The default, as the library's users write it.
    pub default: Option<&'static str>,
    /// The key of the setting whose value it has by default.
    pub follows: Option<&'static str>,
    /// The key of the setting whose value is added to the library's to give Java's.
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
    /// Java's key.
    pub fn key(&self) -> Option<&'static str> {
        self.setting.map(|setting| setting.key)
    }

    /// The library's words for values, each once.
    pub fn own_words(&self) -> Vec<&'static str> {
        let mut words: Vec<&str> = self.words.iter().map(|(own, _)| *own).collect();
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
        matches!(takes, Some(SettingType::Whole(_) | SettingType::Limit))
    }

    /// Java's value for the library's `text`, without what [`Row::plus`] adds.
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
            // Libraries with wider integers use their largest for "without limit".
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

    /// The value of `text` in Java's terms, if the library has that value.
    pub(crate) fn read_java(&self, text: &str) -> Option<Value> {
        value(self.setting?, text).filter(|value| self.is_number() || self.spell(value).is_some())
    }

    /// The library's value for Java's, without what [`Row::plus`] adds.
    pub(crate) fn spell(&self, java: &Value) -> Option<Value> {
        let setting = self.setting?;
        if self.library == Library::Librdkafka {
            return librdkafka::own_value(setting, java);
        }
        if let Some(number) = java.as_integer() {
            let number = match self.own_word(&number.to_string()) {
                Some(own) => own.parse().ok()?,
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
                let words: Option<Vec<&str>> = items.iter().map(|item| self.own_word(item.as_str()?)).collect();
                Some(words?.into())
            }
            single => {
                let word = self.own_word(&text_of(single))?;
                Some(word.parse().unwrap_or_else(|_| word.into()))
            }
        }
    }

    /// What it takes, in words.
    pub fn takes(&self) -> String {
        let bounds = match &self.range {
            Some(range) if *range.end() == i64::MAX => format!(", at least {}", range.start()),
            Some(range) => format!(", from {} to {}", range.start(), range.end()),
            None => String::new(),
        };
        match self.setting {
            _ if self.is_duration() => format!("a duration such as \"5s\", or milliseconds{bounds}"),
            _ if self.is_number() => format!("a whole number{bounds}"),
            Some(setting) if self.words.is_empty() => type_in_words(setting),
            _ => one_of(self.own_words().iter().map(|word| format!("`{word}`")).collect()),
        }
    }

    fn number(&self, text: &str) -> Option<i64> {
        if let Ok(number) = text.parse() {
            return Some(number);
        }
        let duration = units::duration(text).ok().filter(|_| self.is_duration())?;
        duration.as_nanos().div_ceil(1_000_000).try_into().ok()
    }

    fn java_word(&self, own: &str) -> Option<&'static str> {
        // Go's constants are often written with their package.
        let own = own.rsplit('.').next().unwrap_or(own).trim_end_matches("()");
        let pair = self.words.iter().find(|(word, _)| word.eq_ignore_ascii_case(own));
        pair.map(|(_, java)| *java)
    }

    fn own_word(&self, java: &str) -> Option<&'static str> {
        let pair = self.words.iter().find(|(_, word)| *word == java);
        pair.map(|(own, _)| *own)
    }
}

/// A value as a properties file would have it.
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
            } else if let Some((least, most)) = option.split_once("..") {
                row.range = Some(least.parse().unwrap_or(0)..=most.parse().unwrap_or(i64::MAX));
            } else {
                assert_eq!(option, "attempts", "the table has an unknown option");
                row.counts_first_attempt = true;
            }
        }
        row
    }
}
