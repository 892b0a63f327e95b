//! The settings that Kafka and librdkafka define, as `tests/kafka/settings/dump.py` reads them from the real libraries.

use core::ops::RangeInclusive;
use std::collections::BTreeMap;
use std::sync::LazyLock;

use super::Kind;

/// Those of Kafka's broker and its Java clients, in any version.
pub static KAFKA: Definitions = Definitions(LazyLock::new(|| {
    parse(concat!(include_str!("kafka.tsv"), include_str!("kafka-4.4.tsv")))
}));
/// Those of them that Kafka 4.1 lacks.
pub(crate) static ADDED: Definitions = Definitions(LazyLock::new(|| parse(include_str!("kafka-4.4.tsv"))));
pub(crate) static LIBRDKAFKA: Definitions = Definitions(LazyLock::new(|| parse(include_str!("librdkafka.tsv"))));
/// Names that real files have although neither library defines them.
pub(crate) static OTHERS: Definitions = Definitions(LazyLock::new(|| parse(include_str!("others.tsv"))));

/// The definitions of each [`Kind`], by name. Every trial with draws reads its file again, so lookups must be fast.
pub struct Definitions(LazyLock<[BTreeMap<&'static str, Definition>; 4]>);

impl Definitions {
    pub(crate) fn of(&'static self, kind: Kind) -> impl Iterator<Item = &'static Definition> {
        self.0[kind as usize].values()
    }

    /// The definition with this name.
    pub fn get(&'static self, kind: Kind, name: &str) -> Option<&'static Definition> {
        self.0[kind as usize].get(name)
    }

    pub(crate) fn is_of_clients(&'static self, name: &str) -> bool {
        self.get(Kind::Producer, name)
            .or(self.get(Kind::Consumer, name))
            .is_some()
    }
}

/// A setting as its library defines it.
#[derive(Debug)]
pub struct Definition {
    /// Its name.
    pub name: &'static str,
    /// Kafka's name of the type in lower case, or `alias`.
    pub type_name: &'static str,
    /// Empty if there is none. An alias has the name that it stands for.
    pub default: &'static str,
    /// The valid values of a whole number.
    pub range: Option<RangeInclusive<i64>>,
}

impl Definition {
    /// Whether `text` is the default, in any spelling.
    pub fn is_default(&self, text: &str) -> bool {
        let is_same_number = || text.parse::<f64>().is_ok_and(|value| self.default.parse() == Ok(value));
        text.replace(' ', "").eq_ignore_ascii_case(self.default) || is_same_number()
    }
}

/// Whether `name` is `pattern`, in which one `*` stands for any text.
pub fn matches(pattern: &str, name: &str) -> bool {
    match pattern.split_once('*') {
        Some((start, end)) => name.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
        None => pattern == name,
    }
}

fn parse(table: &'static str) -> [BTreeMap<&'static str, Definition>; 4] {
    let definition = |row: &'static str| {
        let mut cells = row.split('\t');
        let [_, name, type_name, default, least, most] = [(); 6].map(|()| cells.next().unwrap_or(""));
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
            range: limit.map(|limit: i64| least.parse().unwrap_or(-limit - 1)..=most.parse().unwrap_or(limit)),
        }
    };
    Kind::ALL.map(|kind| {
        let is_owner = |owner| owner == kind.name() || owner == "client" && kind.is_client();
        let rows = table.lines().filter(|row| row.split('\t').next().is_some_and(is_owner));
        rows.map(definition).map(|it| (it.name, it)).collect()
    })
}
