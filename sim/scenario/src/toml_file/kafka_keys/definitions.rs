//! The settings that Kafka and librdkafka define, as `tests/kafka/settings/dump.py` reads them from the real libraries.

use core::ops::RangeInclusive;
use std::collections::BTreeMap;
use std::sync::LazyLock;

use super::Kind;

/// The settings of Kafka's broker and Java clients, in any version.
pub static KAFKA: Definitions = Definitions(LazyLock::new(|| {
    parse(concat!(include_str!("kafka.tsv"), include_str!("kafka-4.4.tsv")))
}));
/// The settings added after Kafka 4.1.
pub(crate) static ADDED: Definitions = Definitions(LazyLock::new(|| parse(include_str!("kafka-4.4.tsv"))));
pub(crate) static LIBRDKAFKA: Definitions = Definitions(LazyLock::new(|| parse(include_str!("librdkafka.tsv"))));
/// Names that occur in real config files although neither Kafka nor librdkafka defines them.
pub(crate) static OTHERS: Definitions = Definitions(LazyLock::new(|| parse(include_str!("others.tsv"))));

/// The definitions of each [`Kind`], by name. Every trial with draws reads its file again, so lookups must be fast.
pub struct Definitions(LazyLock<[BTreeMap<&'static str, Definition>; 4]>);

impl Definitions {
    pub(crate) fn of(&'static self, kind: Kind) -> impl Iterator<Item = &'static Definition> {
        self.0[kind as usize].values()
    }

    pub fn get(&'static self, kind: Kind, name: &str) -> Option<&'static Definition> {
        self.0[kind as usize].get(name)
    }

    pub(crate) fn is_client_setting(&'static self, name: &str) -> bool {
        self.get(Kind::Producer, name)
            .or(self.get(Kind::Consumer, name))
            .is_some()
    }
}

/// A setting as its library defines it.
#[derive(Debug)]
pub struct Definition {
    pub name: &'static str,
    /// Kafka's name of the type in lower case, or `alias`.
    pub type_name: &'static str,
    /// The default value, or empty if there is none. For an alias, the name of the setting that it refers to.
    pub default: &'static str,
    /// The valid range of an integer setting.
    pub range: Option<RangeInclusive<i64>>,
}

impl Definition {
    /// Whether `text` is the default, in any spelling.
    pub fn is_default(&self, text: &str) -> bool {
        let is_same_number = || text.parse::<f64>().is_ok_and(|value| self.default.parse() == Ok(value));
        text.replace(' ', "").eq_ignore_ascii_case(self.default) || is_same_number()
    }
}

/// Whether `name` matches `pattern`, which may contain one `*` wildcard.
pub fn matches(pattern: &str, name: &str) -> bool {
    match pattern.split_once('*') {
        Some((start, end)) => name.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
        None => pattern == name,
    }
}

fn parse(table: &'static str) -> [BTreeMap<&'static str, Definition>; 4] {
    let definition = |row: &'static str| {
        let mut cells = row.split('\t');
        let [_, name, type_name, default, min, max] = [(); 6].map(|()| cells.next().unwrap_or(""));
        let limit = match type_name {
            "short" => Some(i16::MAX.into()),
            "int" => Some(i32::MAX.into()),
            "long" => Some(i64::MAX),
            _ => None,
        };
        Definition {
            name,
            type_name,
            default,
            range: limit.map(|limit: i64| min.parse().unwrap_or(-limit - 1)..=max.parse().unwrap_or(limit)),
        }
    };
    Kind::ALL.map(|kind| {
        let is_owner = |owner| owner == kind.name() || owner == "client" && kind.is_client();
        let rows = table.lines().filter(|row| row.split('\t').next().is_some_and(is_owner));
        rows.map(definition).map(|it| (it.name, it)).collect()
    })
}
