//! Reads TOML with source locations, for each value and each error.
//!
//! A [`Table`] refuses keys that its [`Section`] does not list, and a [`Value`] has the bounds, words and tables of its
//! key's [`Type`]. Reading a value returns `None` after a mistake, with the mistake kept, so that one look at a file
//! finds all of them.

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

/// Where each key of a file stands, by its path: `topics.0.config`.
pub type Marks = BTreeMap<String, Range<usize>>;

/// The longest duration that a file may name.
pub const LONGEST: Duration = Duration::from_secs(365 * 24 * 3600);

/// What reading a file has found so far.
#[derive(Default)]
pub struct Notes {
    problems: RefCell<Vec<Problem>>,
    marks: RefCell<Marks>,
    /// The section of the first table that was read. Hints search it for the place of a misplaced key.
    top: OnceCell<&'static Section>,
}

impl Notes {
    /// Keeps a mistake.
    pub fn problem(&self, problem: Problem) {
        self.problems.borrow_mut().push(problem);
    }

    /// The mistakes in the order of the file, and where everything stands.
    pub fn finish(self) -> (Vec<Problem>, Marks) {
        let mut problems = self.problems.into_inner();
        problems.sort_by_key(|problem| (problem.span.start, problem.span.end));
        problems.dedup();
        (problems, self.marks.into_inner())
    }
}

/// A table whose keys are known.
pub struct Table<'a> {
    notes: &'a Notes,
    entries: &'a DeTable<'a>,
    section: &'static Section,
    path: String,
    span: Range<usize>,
    /// True when it has a key that its section does not list, which was noted.
    pub has_unknown_key: bool,
}

/// A value and where it stands.
#[derive(Clone)]
pub struct Value<'a> {
    notes: &'a Notes,
    value: &'a DeValue<'a>,
    takes: Type,
    path: String,
    /// Of the value, in bytes.
    pub span: Range<usize>,
}

/// An entry of a table whose keys are names of something.
pub struct Named<'a> {
    /// The name.
    pub name: &'a str,
    /// What stands behind it.
    pub value: Value<'a>,
    /// Where the name stands.
    at: Range<usize>,
}

impl Named<'_> {
    /// Keeps a mistake at the name.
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

    /// Whether the file has given the key at this path, in this table or in one that was read before it.
    pub(crate) fn has_read(&self, path: &str) -> bool {
        self.notes.marks.borrow().contains_key(path)
    }

    /// The key of this name.
    pub(super) fn key(&self, name: &str) -> &'static Key {
        self.section.listed(name)
    }

    /// The value of `name`, if the file gives one.
    ///
    /// # Panics
    /// When the section does not list `name`: then `explain` would not know it either.
    pub fn get(&self, name: &str) -> Option<Value<'a>> {
        let takes = self.key(name).takes;
        let (key, value) = self.entries.get_key_value(name)?;
        let path = join(&self.path, name);
        self.notes.marks.borrow_mut().insert(path.clone(), value.span());
        self.notes.marks.borrow_mut().insert(format!("{path}#key"), key.span());
        Some(Value {
            notes: self.notes,
            value: value.get_ref(),
            takes,
            path,
            span: value.span(),
        })
    }

    /// Reads the value of `name`, or its key's default if the file gives none. `None` after a mistake.
    pub fn read<T>(&self, name: &str, read: impl Fn(Value<'_>) -> Option<T>) -> Option<T> {
        match self.get(name) {
            Some(value) => read(value),
            None => Some(self.section.default_of(name, read)),
        }
    }

    /// As [`Table::read`], but the default also stands in after a mistake.
    pub fn or_default<T>(&self, name: &str, read: impl Fn(Value<'_>) -> Option<T>) -> T {
        self.get(name)
            .and_then(&read)
            .unwrap_or_else(|| self.section.default_of(name, read))
    }

    /// The value of `name`, which must be given.
    pub fn required(&self, name: &str) -> Option<Value<'a>> {
        let value = self.get(name);
        if value.is_none() {
            let problem = Problem::new(self.span.clone(), format!("`{name}` is missing{}", self.place()));
            let meaning = self.section.key(name).map_or("", |key| key.meaning);
            self.notes.problem(problem.hint(format!("add `{name} = …`: {meaning}")));
        }
        value
    }

    /// The names of the given keys that are among `names`, with their places, in the order of the file.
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

    /// Keeps a mistake of each key that belongs to other words of `to` than `word`.
    pub fn refuse_keys_of_others(&self, to: &str, word: &str) {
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

    /// True when no key is given.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Keeps a mistake of the table as a whole.
    pub fn problem(&self, message: impl Into<String>, hint: impl Into<String>) {
        self.notes.problem(Problem::new(self.span.clone(), message).hint(hint));
    }

    /// Notes a problem that leaves nothing to read.
    pub(crate) fn reject<T>(&self, message: impl Into<String>, hint: impl Into<String>) -> Option<T> {
        self.problem(message, hint);
        None
    }

    /// Where the table stands.
    pub fn span(&self) -> Range<usize> {
        self.span.clone()
    }

    fn place(&self) -> String {
        if self.path.is_empty() {
            String::new()
        } else {
            format!(" in `{}`", self.section.name)
        }
    }
}

impl Section {
    /// Reads a table that gives no key.
    pub fn defaults<T>(&'static self, read: impl FnOnce(&Table<'_>) -> T) -> T {
        read(&Table::top(&Notes::default(), &DeTable::new(), self))
    }

    /// Reads the default of the key `name` as if a file gave it.
    ///
    /// # Panics
    /// When the key has no default value, or `read` does not take it.
    pub fn default_of<T>(&self, name: &str, read: impl Fn(Value<'_>) -> Option<T>) -> T {
        let mut result = None;
        self.with_default(name, &mut |value| result = read(value));
        result.expect("a default is of its key's type")
    }

    /// Passes the default of the key `name` to `read`. It is not generic, because each key would get a copy.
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
