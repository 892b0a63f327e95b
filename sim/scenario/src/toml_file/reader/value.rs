//! Reads a single value and checks it against its key's type.

use core::time::Duration;

use reports::units;
use toml::Spanned;
use toml::de::{DeString, DeValue};

use super::{MAX_DURATION, NamedValue, Table, Value, join};
use crate::nearest::did_you_mean;
use crate::toml_file::error::Problem;
use crate::toml_file::keys::Type;

impl<'a> Value<'a> {
    /// Records a problem at this value's span.
    pub fn problem(&self, message: impl Into<String>, hint: impl Into<String>) {
        self.notes.problem(Problem::new(self.span.clone(), message).hint(hint));
    }

    /// Records a problem and returns `None`.
    pub(crate) fn reject<T>(&self, message: impl Into<String>, hint: impl Into<String>) -> Option<T> {
        self.problem(message, hint);
        None
    }

    /// The declared type of this value's key.
    pub fn takes(&self) -> Type {
        self.takes
    }

    /// The name of this value's key: the last part of the path that is not a list index.
    pub fn name(&self) -> &str {
        let mut parts = self.path.rsplit('.');
        parts.find(|part| part.parse::<usize>().is_err()).unwrap_or("")
    }

    /// Reads a table whose keys are declared by a section.
    ///
    /// # Panics
    /// If the key's declared type is not a table. The other readers likewise panic on a type that they do not fit.
    pub fn table(&self) -> Option<Table<'a>> {
        let section = self.of_type(Type::section);
        match self.value {
            DeValue::Table(entries) => Some(Table::new(
                self.notes,
                entries,
                section,
                self.path.clone(),
                self.span.clone(),
            )),
            DeValue::String(name) if section.key("name").is_some() => {
                self.wrong_type("a table", &format!("write `{{ name = {name:?} }}`"))
            }
            _ if self.path.ends_with(self.name()) => {
                self.wrong_type("a table", &format!("`{{ … }}` or `[{}]`", section.name))
            }
            _ => self.wrong_type("a table", &format!("`{{ … }}` or `[[{}]]`", section.name)),
        }
    }

    /// Reads the entries of a table that maps arbitrary names to positive integers. `example` is an entry to show in
    /// the hint.
    pub fn named(&self, example: &str) -> Option<Vec<NamedValue<'a>>> {
        let DeValue::Table(entries) = self.value else {
            return self.wrong_type("a table", &format!("`{{ {example} }}`"));
        };
        let entry = |(key, value): (&'a Spanned<_>, &'a Spanned<DeValue<'a>>)| {
            let name: &'a DeString<'a> = key.get_ref();
            let path = join(&self.path, name);
            self.notes.spans.borrow_mut().insert(path.clone(), value.span());
            NamedValue {
                name,
                at: key.span(),
                value: Value {
                    notes: self.notes,
                    value: value.get_ref(),
                    takes: Type::Whole(1, u64::MAX),
                    path,
                    span: value.span(),
                },
            }
        };
        Some(entries.iter().map(entry).collect())
    }

    pub fn list(&self) -> Option<Vec<Value<'a>>> {
        let DeValue::Array(items) = self.value else {
            return match self.takes.items() {
                Some(Type::List(_) | Type::NonEmpty(_)) => {
                    self.wrong_type("a list", "it takes a list of lists: `[[…], […]]`")
                }
                _ => self.wrong_type("a list", "put it into brackets: `[…]`"),
            };
        };
        let takes = self.of_type(Type::items);
        let item = |(index, item): (usize, &'a Spanned<DeValue<'a>>)| {
            let path = format!("{}.{index}", self.path);
            self.notes.spans.borrow_mut().insert(path.clone(), item.span());
            Value {
                notes: self.notes,
                value: item.get_ref(),
                takes,
                path,
                span: item.span(),
            }
        };
        Some(items.iter().enumerate().map(item).collect())
    }

    /// Reads an array of tables (`[[name]]`).
    pub fn tables(&self) -> Vec<Table<'a>> {
        match self.value {
            DeValue::Array(_) => self
                .list()
                .unwrap_or_default()
                .iter()
                .filter_map(Value::table)
                .collect(),
            DeValue::Table(_) => {
                let name = self.name();
                self.problem(
                    format!("`{name}` is a list of tables"),
                    format!("write `[[{name}]]` with two brackets"),
                );
                Vec::new()
            }
            _ => {
                let hint = format!("`[[{}]]`", self.name());
                self.wrong_type::<()>("a list of tables", &hint);
                Vec::new()
            }
        }
    }

    pub fn text(&self) -> Option<&'a str> {
        self.text_such_as("put it into quotes")
    }

    pub(crate) fn texts(&self) -> Option<Vec<String>> {
        self.list()?.iter().map(|item| item.text().map(str::to_owned)).collect()
    }

    /// Reads a string, and uses `hint` in the error if the value has another type.
    pub fn text_such_as(&self, hint: &str) -> Option<&'a str> {
        match self.value {
            DeValue::String(text) => Some(text.as_ref()),
            _ => self.wrong_type("a string", hint),
        }
    }

    /// Reads one of the strings that the key's [`Type::Word`] allows.
    pub fn word(&self) -> Option<&'static str> {
        let words = self.of_type(Type::words);
        let text = self.text()?;
        let found = words.iter().find(|word| **word == text).copied();
        if found.is_none() {
            let hint = did_you_mean(text, words.iter().copied(), &format!("one of {}", words.join(", ")));
            self.problem(format!("`{}` cannot be `{text}`", self.name()), hint);
        }
        found
    }

    pub fn boolean(&self) -> Option<bool> {
        match self.value {
            DeValue::Boolean(value) => Some(*value),
            _ => self.wrong_type("true or false", "`true` or `false` without quotes"),
        }
    }

    /// Reads an unsigned integer within the bounds of the key's type.
    pub fn count<N: TryFrom<u64>>(&self) -> Option<N> {
        self.count_from(0)
    }

    /// Like [`Self::count`], with the additional lower bound `min`.
    pub fn count_from<N: TryFrom<u64>>(&self, min: u64) -> Option<N> {
        let (lower, max) = self.of_type(Type::unsigned);
        let min = min.max(lower);
        let DeValue::Integer(integer) = self.value else {
            return self.wrong_type("a whole number", "digits without quotes");
        };
        let parsed = i128::from_str_radix(integer.as_str(), integer.radix()).ok();
        let number = parsed
            .and_then(|number| u64::try_from(number).ok())
            .filter(|number| (min..=max).contains(number));
        let converted = number.and_then(|number| N::try_from(number).ok());
        if converted.is_none() {
            let hint = match max {
                u64::MAX => format!("at least {}", units::show_count(min)),
                _ => format!("{} to {}", units::show_count(min), units::show_count(max)),
            };
            self.problem(format!("`{}` cannot be {integer}", self.name()), hint);
        }
        converted
    }

    /// Reads a signed integer within the bounds of the key's type.
    pub fn signed(&self) -> Option<i64> {
        let (min, max) = self.of_type(Type::signed);
        let DeValue::Integer(integer) = self.value else {
            return self.wrong_type("a whole number", "digits without quotes");
        };
        let parsed = i64::from_str_radix(integer.as_str(), integer.radix()).ok();
        let number = parsed.filter(|number| (min..=max).contains(number));
        if number.is_none() {
            let hint = format!("{} to {}", units::show_signed(min), units::show_signed(max));
            self.problem(format!("`{}` cannot be {integer}", self.name()), hint);
        }
        number
    }

    /// Reads a float or an integer within the bounds of the key's type. Rejects NaN.
    pub fn number(&self) -> Option<f64> {
        let (min, max) = self.of_type(Type::number);
        let (number, shown) = match self.value {
            DeValue::Integer(integer) => {
                let number = i128::from_str_radix(integer.as_str(), integer.radix())
                    .ok()
                    .map(|number| number as f64);
                (number, integer.to_string())
            }
            DeValue::Float(float) => (float.as_str().parse::<f64>().ok(), float.to_string()),
            _ => return self.wrong_type("a number", "digits without quotes"),
        };
        let inside = number.filter(|number| (min..=max).contains(number));
        if inside.is_none() {
            let hint = match max {
                f64::MAX => format!("a number of at least {min}"),
                max if max > 1_000.0 => format!("a number from {min} to {}", units::show_count(max as u64)),
                max => format!("a number from {min} to {max}"),
            };
            self.problem(format!("`{}` cannot be {shown}", self.name()), hint);
        }
        inside
    }

    /// Reads a duration such as `"30s"`. Rejects zero if the key's type requires a positive duration.
    pub fn duration(&self) -> Option<Duration> {
        let min = self.of_type(Type::shortest);
        let text = self.unit_text("s")?;
        self.duration_of(text, min)
    }

    /// Reads a duration that may be negative, such as `"-30s"`, in nanoseconds.
    pub fn signed_duration(&self) -> Option<i64> {
        let text = self.unit_text("s")?;
        let length = text.trim_start().strip_prefix('-');
        let duration = self.duration_of(length.unwrap_or(text), Duration::ZERO)?;
        let nanos = i64::try_from(duration.as_nanos()).ok()?;
        Some(if length.is_some() { -nanos } else { nanos })
    }

    fn duration_of(&self, text: &str, min: Duration) -> Option<Duration> {
        match units::duration(text) {
            Ok(duration) if duration > MAX_DURATION => self.reject(
                format!("`{}` cannot be {text}", self.name()),
                "at most 365 days (`\"365d\"`)",
            ),
            Ok(duration) if duration < min => {
                self.reject(format!("`{}` cannot be zero", self.name()), "give a time above zero")
            }
            Ok(duration) => Some(duration),
            Err(why) => self.reject(
                format!("`{}` is not a duration: {why}", self.name()),
                format!("write `\"30s\"`, `\"1m30s\"` or `\"5 min\"`; {}", units::TIMES),
            ),
        }
    }

    /// Reads a duration that may include fractions of a nanosecond, in nanoseconds.
    pub fn nanoseconds(&self) -> Option<f64> {
        let text = self.unit_text("ns")?;
        match units::nanoseconds(text) {
            Ok(nanos) if nanos > 1e9 => self.reject(format!("`{}` cannot be {text}", self.name()), "at most `\"1s\"`"),
            Ok(nanos) => Some(nanos),
            Err(why) => self.reject(
                format!("`{}` is not a duration: {why}", self.name()),
                "write `\"1ns\"` or `\"0.5ns\"`",
            ),
        }
    }

    /// Reads a size in bytes: an integer, or a string such as `"1MiB"`.
    pub fn bytes(&self) -> Option<u64> {
        let (min, max) = self.of_type(Type::unsigned);
        let DeValue::String(text) = self.value else {
            return match self.value {
                DeValue::Integer(_) => self.count(),
                _ => self.wrong_type(
                    "a size",
                    "a number of bytes, or a string such as `\"64KiB\"` or `\"125MB/s\"`",
                ),
            };
        };
        match units::bytes(text) {
            Ok(size) if (min..=max).contains(&size) => Some(size),
            Ok(_) => {
                let (min, max) = (units::show_count(min), units::show_count(max));
                self.reject(
                    format!("`{}` cannot be {text}", self.name()),
                    format!("{min} to {max} bytes"),
                )
            }
            Err(why) => self.reject(
                format!("`{}` is not a size: {why}", self.name()),
                format!("write `512`, `\"64KiB\"` or `\"125MB/s\"`; {}", units::SIZES),
            ),
        }
    }

    pub fn is_zero(&self) -> bool {
        matches!(self.value, DeValue::Integer(number) if number.as_str().parse() == Ok(0))
    }

    pub fn is_table(&self) -> bool {
        self.value.is_table()
    }

    pub fn is_text(&self) -> bool {
        self.value.is_str()
    }

    pub fn is_list(&self) -> bool {
        self.value.is_array()
    }

    /// Extracts a property, such as the bounds, from the key's declared type. Panics if the type has no such property.
    pub(super) fn of_type<T>(&self, extract: impl Fn(Type) -> Option<T>) -> T {
        match extract(self.takes) {
            Some(property) => property,
            None => panic!("`{}` is read as something else than `{}`", self.path, self.takes),
        }
    }

    /// Reads the string of a duration. `unit` is the unit to suggest in hints.
    fn unit_text(&self, unit: &str) -> Option<&'a str> {
        match self.value {
            DeValue::String(text) => Some(text.as_ref()),
            DeValue::Integer(number) => self.wrong_type("a duration", &format!("say the unit: `\"{number}{unit}\"`")),
            _ => self.wrong_type("a duration", &format!("a string such as `\"30{unit}\"`")),
        }
    }

    /// Records a type mismatch and returns `None`.
    pub(super) fn wrong_type<T>(&self, expected: &str, hint: &str) -> Option<T> {
        let found = match self.value {
            DeValue::String(_) => "a string",
            DeValue::Integer(_) => "an integer",
            DeValue::Float(_) => "a float",
            DeValue::Boolean(_) => "a truth value",
            DeValue::Datetime(_) => "a date",
            DeValue::Array(_) => "a list",
            DeValue::Table(_) => "a table",
        };
        self.reject(format!("`{}` must be {expected}, not {found}", self.name()), hint)
    }
}
