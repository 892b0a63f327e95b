//! Merges a document with one that it includes, so that the including file only needs to state the differences.

use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue};

use super::draws::is_draw;
use super::keys::{Section, Type};

/// Merges `above` over the included document `below`, key by key. In a list, tables with the same name are merged and
/// the others are appended. An empty list in `above` clears the list in `below`.
pub fn overlay<'i>(mut below: DeTable<'i>, above: DeTable<'i>, section: Option<&'static Section>) -> DeTable<'i> {
    for (key, value) in above {
        let takes = section.and_then(|section| Some(section.key(key.get_ref())?.takes));
        let value = match below.remove(&key) {
            Some(old) => over(old, value, takes),
            None => value,
        };
        below.insert(key, value);
    }
    below
}

fn over<'i>(below: Spanned<DeValue<'i>>, above: Spanned<DeValue<'i>>, takes: Option<Type>) -> Spanned<DeValue<'i>> {
    let span = above.span();
    let value = match (below.into_inner(), above.into_inner()) {
        (DeValue::Table(below), DeValue::Table(above)) if !is_draw(&below, takes) && !is_draw(&above, takes) => {
            DeValue::Table(overlay(below, above, takes.and_then(Type::section)))
        }
        (DeValue::Array(below), DeValue::Array(above)) if !above.is_empty() && above.iter().all(is_table) => {
            DeValue::Array(join(below, &above, takes.and_then(Type::items)))
        }
        (_, above) => above,
    };
    Spanned::new(span, value)
}

fn is_table(value: &Spanned<DeValue<'_>>) -> bool {
    value.get_ref().is_table()
}

/// Merges two lists of tables by name.
fn join<'i>(mut below: DeArray<'i>, above: &DeArray<'i>, takes: Option<Type>) -> DeArray<'i> {
    let name = |table: &Spanned<DeValue<'i>>| Some(table.get_ref().get("name")?.get_ref().as_str()?.to_owned());
    for table in above.iter() {
        let has_same_name = |old: &&mut Spanned<DeValue<'i>>| name(old).is_some() && name(old) == name(table);
        match below.iter_mut().find(has_same_name) {
            Some(old) => *old = over(old.clone(), table.clone(), takes),
            None => below.push(table.clone()),
        }
    }
    below
}
