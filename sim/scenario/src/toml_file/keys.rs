//! Declarations of keys and their value types. One [`Type`] gives the reader its bounds and subtables, `explain` its
//! text, and the JSON Schema its types.

use core::fmt::{self, Display};
use core::time::Duration;

use reports::units::{show_count, show_signed};

use crate::toml_file::kafka_keys::Kind;

/// The declaration of one key. A key without a type does not compile:
///
/// ```
/// use sim_scenario::toml_file::keys::{Default, Key, Type};
/// let key = Key { name: "count", takes: Type::Whole(1, 9), default: Default::Value("1"), meaning: "how many" };
/// ```
///
/// ```compile_fail,E0063
/// use sim_scenario::toml_file::keys::{Default, Key, Type};
/// let key = Key { name: "count", default: Default::Value("1"), meaning: "how many" };
/// ```
#[derive(Clone, Copy, Debug)]
pub struct Key {
    pub name: &'static str,
    /// The type of the key's value.
    pub takes: Type,
    pub default: Default,
    /// The help text.
    pub meaning: &'static str,
}

/// A table of a scenario file.
#[derive(Debug)]
pub struct Section {
    /// The table's path in the file, such as `cluster.hardware`. Empty for the top level.
    pub name: &'static str,
    /// The help text.
    pub meaning: &'static str,
    /// Constraints between the table's keys.
    pub rules: &'static [Rule],
    pub keys: &'static [Key],
}

impl Section {
    pub fn key(&self, name: &str) -> Option<&'static Key> {
        self.keys.iter().find(|key| key.name == name)
    }

    /// Like [`Section::key`], but for a name hard-coded in Trial. Panics if the key is not declared, since `explain`
    /// would not know it.
    pub(super) fn declared_key(&self, name: &str) -> &'static Key {
        let unlisted = || panic!("`{name}` is not listed in section `{}`", self.name);
        self.key(name).unwrap_or_else(unlisted)
    }
}

/// Shorthand constructor for key declarations.
pub const fn key(name: &'static str, takes: Type, default: Default, meaning: &'static str) -> Key {
    Key {
        name,
        takes,
        default,
        meaning,
    }
}

/// A key that may be left out, and has no default.
pub(crate) const fn optional(name: &'static str, takes: Type, meaning: &'static str) -> Key {
    key(name, takes, Default::Words("none"), meaning)
}

/// The type of a key's value.
#[derive(Clone, Copy, Debug)]
pub enum Type {
    String,
    /// A string that matches a pattern.
    Form(&'static Form),
    /// One of these strings.
    Word(&'static [&'static str]),
    /// The name of a check.
    Check,
    /// The name of a record counter, such as `lost`.
    Count,
    /// The name of a quirk.
    Quirk,
    /// Kafka's name of an API.
    Api,
    /// The target of a fault, such as `leader of orders/0`, or a list of targets.
    Target,
    /// A measured quantity and its subject, such as `lag(billing)`.
    Measured,
    Boolean,
    /// An unsigned integer within an inclusive (min, max).
    Whole(u64, u64),
    /// A signed integer within an inclusive (min, max).
    Signed(i64, i64),
    /// A float within an inclusive (min, max).
    Number(f64, f64),
    /// A number from 0 to 1.
    Probability,
    /// A duration, such as `30s`.
    Duration,
    /// A duration greater than zero.
    PositiveDuration,
    /// A duration that may be negative, such as `-30s`.
    SignedDuration,
    /// A duration of at most one second, which may include fractions of a nanosecond.
    Nanoseconds,
    /// A size within an inclusive (min, max), written as a number of bytes or with a unit, such as `64KiB`.
    Bytes(u64, u64),
    /// A bandwidth: `125MB/s`.
    Bandwidth,
    List(&'static Type),
    NonEmpty(&'static Type),
    Table(&'static Section),
    Tables(&'static Section),
    NonEmptyTables(&'static Section),
    /// A table that maps the names of record counters or checks to integers. The value for a check is at least 1.
    Counts,
    /// A table of strings with arbitrary keys. Draws are disabled inside it, since a key may be called `from` or
    /// `choose`.
    Strings,
    /// A table of Kafka's settings.
    Settings(&'static Settings),
    /// One of several types. At most one of them may be a number, at most one a table, and at most one a list.
    Either(&'static [Type]),
    /// A table of Kafka's group configs, which are kept as text for the cluster to parse.
    GroupConfigs,
}

/// A pattern that a string must match.
#[derive(Debug)]
pub struct Form {
    /// A description of the pattern for users.
    pub words: &'static str,
    /// A regular expression (ECMA-262) that matches the entire string.
    pub pattern: &'static str,
}

/// A table of Kafka's settings.
#[derive(Debug)]
pub struct Settings {
    /// Whether these are broker, topic, producer or consumer settings.
    pub kind: Kind,
    /// The settings that are derived from other keys of the scenario, each with a hint on what to write instead.
    pub derived: &'static [(&'static str, &'static str)],
}

impl Settings {
    /// All settings of `kind`, with none derived from other keys.
    pub(crate) const fn of(kind: Kind) -> Settings {
        Settings { kind, derived: &[] }
    }
}

/// The default of a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Default {
    /// The key must be given.
    Required,
    /// A fixed default, as TOML text.
    Value(&'static str),
    /// No fixed default. The string describes what omitting the key means.
    Words(&'static str),
}

/// A constraint between the keys of a table.
#[derive(Clone, Copy, Debug)]
pub enum Rule {
    /// Exactly one of these keys must be given.
    ExactlyOne(&'static [&'static str]),
    /// At least one of these keys must be given.
    AtLeastOne(&'static [&'static str]),
    /// If the first key is given, none of the others may be.
    Excludes(&'static str, &'static [&'static str]),
    /// Keys that are recognized but not modelled yet, so they are not reported as typos.
    Planned(&'static [&'static str]),
    /// Keys that are rejected, as (key, error message, hint).
    Refused(&'static [(&'static str, &'static str, &'static str)]),
    /// `key` is only allowed when the key `to` has certain values.
    Belongs {
        key: &'static str,
        /// The key whose value decides.
        to: &'static str,
        /// The values of `to` that allow `key`.
        words: &'static [&'static str],
        /// The values of `to` that require `key`.
        required_by: &'static [&'static str],
    },
}

/// Shorthand constructor for [`Rule::Belongs`].
pub const fn belongs(
    key: &'static str,
    to: &'static str,
    words: &'static [&'static str],
    required_by: &'static [&'static str],
) -> Rule {
    Rule::Belongs {
        key,
        to,
        words,
        required_by,
    }
}

impl Rule {
    /// Whether the rule constrains the key `name`.
    pub fn concerns(&self, name: &str) -> bool {
        match self {
            Rule::ExactlyOne(keys) | Rule::AtLeastOne(keys) | Rule::Planned(keys) => keys.contains(&name),
            Rule::Excludes(key, others) => *key == name || others.contains(&name),
            Rule::Refused(keys) => keys.iter().any(|(key, ..)| *key == name),
            Rule::Belongs { key, .. } => *key == name,
        }
    }
}

impl Display for Rule {
    /// Formats the rule as a sentence without a full stop, such as "exactly one of `topic` or `topics`".
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let quoted = |words: &[&str]| one_of(words.iter().map(|word| format!("`{word}`")).collect());
        match self {
            Rule::ExactlyOne(keys) => write!(f, "exactly one of {}", quoted(keys)),
            Rule::AtLeastOne(keys) => write!(f, "at least one of {}", quoted(keys)),
            Rule::Excludes(key, others) => write!(f, "`{key}` not together with {}", quoted(others)),
            Rule::Planned(keys) => write!(f, "not modelled yet: {}", quoted(keys)),
            Rule::Refused(keys) => {
                for (index, (_, why, hint)) in keys.iter().enumerate() {
                    let before = if index == 0 { "" } else { "; " };
                    write!(f, "{before}{why}; {hint}")?;
                }
                Ok(())
            }
            Rule::Belongs {
                key,
                to,
                words,
                required_by,
            } => {
                write!(f, "`{key}` only with `{to}` {}", quoted(words))?;
                if !required_by.is_empty() {
                    write!(f, "; needed with {}", quoted(required_by))?;
                }
                Ok(())
            }
        }
    }
}

impl Type {
    /// Applies `extract` to this type, or to each alternative of a [`Type::Either`], and returns the first `Some`.
    fn find<T>(self, extract: impl Fn(Type) -> Option<T>) -> Option<T> {
        match self {
            Type::Either(types) => types.iter().find_map(|one| extract(*one)),
            one => extract(one),
        }
    }

    /// The (min, max) of an unsigned integer, size or bandwidth type.
    pub fn unsigned(self) -> Option<(u64, u64)> {
        self.find(|one| match one {
            Type::Whole(min, max) | Type::Bytes(min, max) => Some((min, max)),
            Type::Bandwidth => Some((1, u64::MAX)),
            _ => None,
        })
    }

    /// The (min, max) of a signed integer type.
    pub fn signed(self) -> Option<(i64, i64)> {
        self.find(|one| match one {
            Type::Signed(min, max) => Some((min, max)),
            _ => None,
        })
    }

    /// The (min, max) of a float type.
    pub fn number(self) -> Option<(f64, f64)> {
        self.find(|one| match one {
            Type::Number(min, max) => Some((min, max)),
            Type::Probability => Some((0.0, 1.0)),
            _ => None,
        })
    }

    /// The minimum of a duration type.
    pub fn shortest(self) -> Option<Duration> {
        self.find(|one| match one {
            Type::Duration => Some(Duration::ZERO),
            Type::PositiveDuration => Some(Duration::from_nanos(1)),
            _ => None,
        })
    }

    /// The allowed strings of a [`Type::Word`].
    pub fn words(self) -> Option<&'static [&'static str]> {
        self.find(|one| match one {
            Type::Word(words) => Some(words),
            _ => None,
        })
    }

    /// The item type of a list type.
    pub fn items(self) -> Option<Type> {
        self.find(|one| match one {
            Type::List(item) | Type::NonEmpty(item) => Some(*item),
            Type::Target => Some(Type::Target),
            Type::Tables(section) | Type::NonEmptyTables(section) => Some(Type::Table(section)),
            _ => None,
        })
    }

    /// The section that describes a table, or the tables of a list.
    pub fn section(self) -> Option<&'static Section> {
        self.find(|one| match one {
            Type::Table(section) | Type::Tables(section) | Type::NonEmptyTables(section) => Some(section),
            Type::List(item) => item.section(),
            _ => None,
        })
    }

    /// Whether this is a scalar type, rather than a list or a table.
    pub fn is_scalar(self) -> bool {
        self.items().is_none()
            && self.section().is_none()
            && self.settings().is_none()
            && !matches!(self, Type::Strings | Type::GroupConfigs)
    }

    /// The declaration of a [`Type::Settings`] table.
    pub fn settings(self) -> Option<&'static Settings> {
        self.find(|one| match one {
            Type::Settings(settings) => Some(settings),
            _ => None,
        })
    }

    /// Describes each alternative of this type for users.
    pub fn choices(self) -> Vec<String> {
        match self {
            Type::Word(words) => words.iter().map(|word| format!("`{word}`")).collect(),
            Type::Either(types) => types.iter().flat_map(|one| one.choices()).collect(),
            other => vec![other.to_string()],
        }
    }

    /// The plural description of this type, such as `strings`.
    fn plural(self) -> String {
        match self {
            Type::String => "strings".to_owned(),
            Type::Check => "checks".to_owned(),
            Type::Either([Type::Count, Type::Check]) => "counts and checks".to_owned(),
            Type::Quirk => "quirks".to_owned(),
            Type::Target => "targets".to_owned(),
            Type::List(item) | Type::NonEmpty(item) => format!("lists of {}", item.plural()),
            other => format!("values, each {other}"),
        }
    }
}

impl Display for Type {
    /// Describes the type as `explain` shows it: `list of strings`, `whole number, 1 to 100`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Type::String => f.write_str("string"),
            Type::Form(form) => f.write_str(form.words),
            Type::Word(_) => f.write_str(&one_of(self.choices())),
            Type::Check => f.write_str("check"),
            Type::Count => f.write_str("count"),
            Type::Quirk => f.write_str("quirk"),
            Type::Api => f.write_str("API by Kafka's name"),
            Type::Target => f.write_str("target"),
            Type::Measured => f.write_str("string such as `lag(billing)`"),
            Type::Boolean => f.write_str("true or false"),
            Type::Whole(min, u64::MAX) => write!(f, "whole number of at least {}", show_count(min)),
            Type::Whole(min, max) => {
                let (min, max) = (show_count(min), show_count(max));
                write!(f, "whole number, {min} to {max}")
            }
            Type::Signed(min, max) => {
                let [min, max] = [min, max].map(show_signed);
                write!(f, "whole number, {min} to {max}")
            }
            Type::Number(min, f64::MAX) => write!(f, "number of at least {min}"),
            Type::Number(min, max) => write!(f, "number, {min} to {}", show_count(max as u64)),
            Type::Probability => f.write_str("probability, 0 to 1"),
            Type::Duration => f.write_str("duration"),
            Type::PositiveDuration => f.write_str("duration above zero"),
            Type::SignedDuration => f.write_str("duration, with `-` before it if it goes back"),
            Type::Nanoseconds => f.write_str("duration of at most a second"),
            Type::Bytes(min, u64::MAX) => write!(f, "bytes, at least {}", show_count(min)),
            Type::Bytes(min, max) => write!(f, "bytes, {} to {}", show_count(min), show_count(max)),
            Type::Bandwidth => f.write_str("bytes a second"),
            Type::List(item) => write!(f, "list of {}", item.plural()),
            Type::NonEmpty(item) => write!(f, "list of {}, at least one", item.plural()),
            Type::Table(_) => f.write_str("table"),
            Type::Tables(_) => f.write_str("list of tables"),
            Type::NonEmptyTables(_) => f.write_str("list of tables, at least one"),
            Type::Counts => f.write_str("table of counts or checks, and whole numbers"),
            Type::Strings => f.write_str("table of strings"),
            Type::Settings(_) | Type::GroupConfigs => f.write_str("table of Kafka's settings"),
            Type::Either(_) => f.write_str(&one_of(self.choices())),
        }
    }
}

/// Joins alternatives as `a, b or c`.
pub fn one_of(mut words: Vec<String>) -> String {
    let last = words.pop().unwrap_or_default();
    if words.is_empty() {
        return last;
    }
    format!("{} or {last}", words.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_in_words() {
        for (of, words) in [
            (Type::Whole(1, u64::MAX), "whole number of at least 1"),
            (Type::Whole(1, 10_000), "whole number, 1 to 10,000"),
            (Type::Signed(-5_000, 10_000), "whole number, -5,000 to 10,000"),
            (Type::Number(0.0, f64::MAX), "number of at least 0"),
            (Type::Bytes(8, 1_024), "bytes, 8 to 1,024"),
            (Type::List(&Type::Check), "list of checks"),
            (
                Type::NonEmpty(&Type::NonEmpty(&Type::Target)),
                "list of lists of targets, at least one",
            ),
            (Type::Word(&["max", "min", "mean"]), "`max`, `min` or `mean`"),
            (
                Type::Either(&[Type::Word(&["pass"]), Type::List(&Type::Check)]),
                "`pass` or list of checks",
            ),
            (
                Type::Either(&[Type::Word(&["beginning", "end"]), Type::Whole(0, u64::MAX)]),
                "`beginning`, `end` or whole number of at least 0",
            ),
        ] {
            assert_eq!(of.to_string(), words);
        }
    }
}
