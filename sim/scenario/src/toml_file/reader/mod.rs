//! Reads TOML, keeping the source span of each value and each error.
//!
//! A [`Table`] rejects keys that its [`Section`] does not declare, and a [`Value`] is checked against its key's
//! [`Type`]. Reading an invalid value records a problem and returns `None`, so that one pass finds all problems in a
//! file.

mod settings;
mod value;

use core::cell::{OnceCell, RefCell};
use core::ops::Range;
use core::time::Duration;
use std::collections::BTreeMap;

use toml::de::{DeTable, DeValue};

use super::error::Problem;
use super::hints::unknown_key;
use super::keys::{self, Key, Rule, Section, Type};

/// The source span of each key's value, by key path such as `topics.0.config`.
pub type Spans = BTreeMap<String, Range<usize>>;

/// The longest duration that a file may specify.
pub const MAX_DURATION: Duration = Duration::from_secs(365 * 24 * 3600);

/// The problems and spans collected while reading a file.
#[derive(Default)]
pub struct Notes {
    problems: RefCell<Vec<Problem>>,
    spans: RefCell<Spans>,
    /// The section of the first table that was read. Hints search it to find where a misplaced key belongs.
    top: OnceCell<&'static Section>,
}

impl Notes {
    pub fn problem(&self, problem: Problem) {
        self.problems.borrow_mut().push(problem);
    }

    /// Returns the problems in file order, and the spans.
    pub fn finish(self) -> (Vec<Problem>, Spans) {
        let mut problems = self.problems.into_inner();
        problems.sort_by_key(|problem| (problem.span.start, problem.span.end));
        problems.dedup();
        (problems, self.spans.into_inner())
    }
}

/// A TOML table together with the section that declares its keys.
pub struct Table<'a> {
    notes: &'a Notes,
    entries: &'a DeTable<'a>,
    section: &'static Section,
    path: String,
    span: Range<usize>,
    /// Whether the table has an undeclared key. That problem has already been recorded.
    pub has_unknown_key: bool,
}

/// A TOML value with its expected type, key path and span.
#[derive(Clone)]
pub struct Value<'a> {
    notes: &'a Notes,
    value: &'a DeValue<'a>,
    takes: Type,
    path: String,
    /// The byte range of the value.
    pub span: Range<usize>,
}

/// An entry of a table whose keys are arbitrary names.
pub struct NamedValue<'a> {
    pub name: &'a str,
    pub value: Value<'a>,
    /// The byte range of the name.
    at: Range<usize>,
}

impl NamedValue<'_> {
    /// Records a problem at the name's span.
    pub fn problem(&self, message: impl Into<String>, hint: impl Into<String>) {
        let problem = Problem::new(self.at.clone(), message);
        self.value.notes.problem(problem.hint(hint));
    }
}

impl<'a> Table<'a> {
    /// The top level of a file.
    pub fn top(notes: &'a Notes, entries: &'a DeTable<'a>, section: &'static Section) -> Table<'a> {
        Table::new(notes, entries, section, String::new(), 0..0)
    }

    fn new(
        notes: &'a Notes,
        entries: &'a DeTable<'a>,
        section: &'static Section,
        path: String,
        span: Range<usize>,
    ) -> Table<'a> {
        let mut has_unknown_key = false;
        let top = notes.top.get_or_init(|| section);
        for (name, value) in entries.iter().filter(|(name, _)| section.key(name.get_ref()).is_none()) {
            notes.problem(unknown_key(name.get_ref(), value.get_ref(), name.span(), section, top));
            has_unknown_key = true;
        }
        Table {
            notes,
            entries,
            section,
            path,
            span,
            has_unknown_key,
        }
    }

    /// Whether a key at `path` has been read from the file so far, in this table or an earlier one.
    pub(crate) fn has_read(&self, path: &str) -> bool {
        self.notes.spans.borrow().contains_key(path)
    }

    pub(super) fn key(&self, name: &str) -> &'static Key {
        self.section.declared_key(name)
    }

    /// The value of `name`, if the file gives one.
    ///
    /// # Panics
    /// If the section does not declare `name`, since `explain` would not know the key either.
    pub fn get(&self, name: &str) -> Option<Value<'a>> {
        let takes = self.key(name).takes;
        let (key, value) = self.entries.get_key_value(name)?;
        let path = join(&self.path, name);
        self.notes.spans.borrow_mut().insert(path.clone(), value.span());
        self.notes.spans.borrow_mut().insert(format!("{path}#key"), key.span());
        Some(Value {
            notes: self.notes,
            value: value.get_ref(),
            takes,
            path,
            span: value.span(),
        })
    }

    /// Reads the value of `name`, or the key's default if the file omits it. Returns `None` if the value is invalid.
    pub fn read<T>(&self, name: &str, read: impl Fn(Value<'_>) -> Option<T>) -> Option<T> {
        match self.get(name) {
            Some(value) => read(value),
            None => Some(self.section.default_of(name, read)),
        }
    }

    /// Like [`Table::read`], but also falls back to the default if the value is invalid.
    pub fn or_default<T>(&self, name: &str, read: impl Fn(Value<'_>) -> Option<T>) -> T {
        self.get(name)
            .and_then(&read)
            .unwrap_or_else(|| self.section.default_of(name, read))
    }

    /// The value of `name`. Records a problem if it is missing.
    pub fn required(&self, name: &str) -> Option<Value<'a>> {
        let value = self.get(name);
        if value.is_none() {
            let problem = Problem::new(self.span.clone(), format!("`{name}` is missing{}", self.location()));
            let meaning = self.section.key(name).map_or("", |key| key.meaning);
            self.notes.problem(problem.hint(format!("add `{name} = …`: {meaning}")));
        }
        value
    }

    /// The keys among `names` that the table has, with their spans, in file order.
    pub fn given(&self, names: &[&'static str]) -> Vec<(&'static str, Range<usize>)> {
        let keys = self.entries.keys();
        let mut given: Vec<_> = keys
            .filter_map(|key| {
                names
                    .iter()
                    .find(|name| **name == key.get_ref().as_ref())
                    .map(|name| (*name, key.span()))
            })
            .collect();
        given.sort_by_key(|(_, span)| span.start);
        given
    }

    /// Records a problem for each given key that a [`Rule::Belongs`] does not allow when the key `to` has the value
    /// `word`.
    pub fn reject_inapplicable_keys(&self, to: &str, word: &str) {
        for rule in self.section.rules {
            let Rule::Belongs { key, to: of, words, .. } = rule else {
                continue;
            };
            if *of == to
                && !words.contains(&word)
                && let Some(value) = self.get(key)
            {
                let words: Vec<String> = words.iter().map(|word| format!("`{to} = \"{word}\"`")).collect();
                value.problem(
                    format!("`{key}` belongs to {}, not to `{word}`", words.join(" and ")),
                    format!("remove it, or change `{to}`"),
                );
            }
        }
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Records a problem at the span of the whole table.
    pub fn problem(&self, message: impl Into<String>, hint: impl Into<String>) {
        self.notes.problem(Problem::new(self.span.clone(), message).hint(hint));
    }

    /// Records a problem and returns `None`.
    pub(crate) fn reject<T>(&self, message: impl Into<String>, hint: impl Into<String>) -> Option<T> {
        self.problem(message, hint);
        None
    }

    pub fn span(&self) -> Range<usize> {
        self.span.clone()
    }

    fn location(&self) -> String {
        if self.path.is_empty() {
            String::new()
        } else {
            format!(" in `{}`", self.section.name)
        }
    }
}

impl Section {
    /// Calls `read` on an empty table, to get the section's defaults.
    pub fn defaults<T>(&'static self, read: impl FnOnce(&Table<'_>) -> T) -> T {
        read(&Table::top(&Notes::default(), &DeTable::new(), self))
    }

    /// Reads the default of the key `name` as if a file gave it.
    ///
    /// # Panics
    /// If the key has no default value, or `read` rejects it.
    pub fn default_of<T>(&self, name: &str, read: impl Fn(Value<'_>) -> Option<T>) -> T {
        let mut result = None;
        self.with_default(name, &mut |value| result = read(value));
        result.expect("a default is of its key's type")
    }

    /// Passes the default of the key `name` to `read`. Not generic, to avoid a copy of this code for every key.
    fn with_default(&self, name: &str, read: &mut dyn FnMut(Value<'_>)) {
        let Some(&Key {
            takes,
            default: keys::Default::Value(text),
            ..
        }) = self.key(name)
        else {
            panic!("`{name}` in section `{}` has no default value", self.name)
        };
        let parsed = DeValue::parse(text).expect("a default is TOML");
        let notes = Notes::default();
        let value = Value {
            notes: &notes,
            value: parsed.get_ref(),
            takes,
            path: join(self.name, name),
            span: 0..0,
        };
        read(value);
    }
}

fn join(path: &str, name: &str) -> String {
    if path.is_empty() {
        name.to_owned()
    } else {
        format!("{path}.{name}")
    }
}
