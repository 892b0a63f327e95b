//! Applies an [assignment](super::assignment) to a document.

use core::ops::Range;

use toml::Spanned;
use toml::de::{DeString, DeTable, DeValue};

use super::draws::is_draw;
use super::error::Problem;
use super::keys::{Section, Type};

type Name<'i> = Spanned<DeString<'i>>;
type Value<'i> = Spanned<DeValue<'i>>;

/// A parsed assignment, with source spans.
pub(crate) struct Edit<'i> {
    pub path: Vec<Name<'i>>,
    value: Value<'i>,
    line: &'i str,
}

impl<'i> Edit<'i> {
    /// Parses an assignment's line of TOML, borrowed from the sources.
    pub fn of(line: &'i str) -> Edit<'i> {
        let equals = line.find('=').expect("it is an assignment");
        let document = DeTable::parse(line).expect("it was parsed when it was given");
        let mut value = Spanned::new(document.span(), DeValue::Table(document.into_inner()));
        let mut path = Vec::new();
        while let Some((name, inner)) = value.get_ref().as_table().and_then(|table| table.iter().next())
            && name.span().start < equals
        {
            path.push(name.clone());
            value = inner.clone();
        }
        Edit { path, value, line }
    }

    /// Replaces or adds the value. Unknown keys are left for the reader to report, since it can suggest similar ones.
    pub fn apply(&self, document: &mut DeTable<'i>, top: &'static Section) -> Result<(), Problem> {
        self.set_in_table(document, &self.path, Some(Type::Table(top)))
    }

    fn set_in_table(&self, table: &mut DeTable<'i>, path: &[Name<'i>], takes: Option<Type>) -> Result<(), Problem> {
        let has_strings = matches!(takes, Some(Type::Strings));
        let has_settings = takes.is_some_and(|takes| takes.settings().is_some() || matches!(takes, Type::GroupConfigs));
        let (names, rest) = path.split_at(if has_strings || has_settings { path.len() } else { 1 });
        let name: Name<'i> = Spanned::new(span(names), joined(names).into());
        let key = takes
            .and_then(Type::section)
            .and_then(|section| section.key(name.get_ref()));
        let takes = key.map(|key| key.takes).or(has_strings.then_some(Type::String));
        let empty = match takes {
            Some(Type::Tables(_) | Type::NonEmptyTables(_)) => DeValue::Array(toml::de::DeArray::new()),
            _ => DeValue::Table(DeTable::new()),
        };
        if rest.is_empty() {
            // Remove the old entry, so that the key also gets the assignment's span.
            table.remove(&name);
        }
        let empty = Spanned::new(name.span(), empty);
        self.set(table.entry(name).or_insert(empty), rest, takes)
    }

    fn set(&self, value: &mut Value<'i>, path: &[Name<'i>], takes: Option<Type>) -> Result<(), Problem> {
        if path.is_empty() {
            *value = self.value_as(takes);
            return Ok(());
        }
        let parent = joined(&self.path[..self.path.len() - path.len()]);
        match value.get_mut() {
            DeValue::Table(table) if !is_draw(table, takes) => self.set_in_table(table, path, takes),
            DeValue::Array(entries) => {
                let (index, length) = find_entry(entries, path, &parent)?;
                self.set(
                    &mut entries.as_mut()[index],
                    &path[length..],
                    takes.and_then(Type::items),
                )
            }
            _ => {
                let message = format!("`{parent}` is a single or a drawn value, so it has no keys");
                Err(Problem::new(span(path), message).hint(format!("set `{parent}` as a whole")))
            }
        }
    }

    /// The value to assign. For a key that only takes strings, unquoted values such as `4.4` and `true` become strings.
    fn value_as(&self, takes: Option<Type>) -> Value<'i> {
        let span = self.value.span();
        match (takes, self.value.get_ref()) {
            (_, DeValue::String(_) | DeValue::Array(_) | DeValue::Table(_)) => self.value.clone(),
            (Some(Type::String | Type::Form(_) | Type::Word(_)), _) => {
                Spanned::new(span.clone(), DeValue::String(self.line[span].into()))
            }
            _ => self.value.clone(),
        }
    }
}

/// Finds the list entry that `path` starts with. Returns its index and the number of path parts used, since a name may
/// contain dots.
fn find_entry(entries: &[Value<'_>], path: &[Name<'_>], list: &str) -> Result<(usize, usize), Problem> {
    let names = Vec::from_iter(
        entries
            .iter()
            .map(|entry| entry.get_ref().get("name")?.get_ref().as_str()),
    );
    for length in (1..=path.len()).rev() {
        let requested = joined(&path[..length]);
        if let Some(index) = names.iter().position(|name| *name == Some(requested.as_str())) {
            return Ok((index, length));
        }
    }
    let first = path[0].get_ref();
    if let Some(index) = first.parse().ok().filter(|index| *index < entries.len()) {
        return Ok((index, 1));
    }
    let known = Vec::from_iter(names.iter().enumerate().map(|(index, name)| match name {
        Some(name) => format!("`{name}`"),
        None => format!("`{index}`"),
    }));
    let hint = if known.is_empty() {
        format!("the list is empty; set it as a whole, as in `{list}=[{{ … }}]`")
    } else {
        format!(
            "an entry goes by its name, or by its index from 0: {}",
            known.join(", ")
        )
    };
    Err(Problem::new(path[0].span(), format!("`{list}` has no entry `{first}`")).hint(hint))
}

fn joined(path: &[Name<'_>]) -> String {
    Vec::from_iter(path.iter().map(|name| &**name.get_ref())).join(".")
}

fn span(path: &[Name<'_>]) -> Range<usize> {
    path[0].span().start..path[path.len() - 1].span().end
}
