//! Supports Kafka's keys without quotes. TOML parses `min.insync.replicas = 2` as nested tables.

use toml::Spanned;
use toml::de::{DeString, DeTable, DeValue};

use super::draws::{CHOOSE, is_draw};
use super::error::Problem;
use super::keys::{Section, Type};

/// Flattens the nested tables in every table of Kafka settings, as if the dotted keys had been quoted.
pub(crate) fn join_keys(table: &mut DeTable<'_>, section: &'static Section, problems: &mut Vec<Problem>) {
    for (key, value) in table.iter_mut() {
        if let Some(key) = section.key(key.get_ref()) {
            visit(value.get_mut(), key.takes, problems);
        }
    }
}

fn visit(value: &mut DeValue<'_>, takes: Type, problems: &mut Vec<Problem>) {
    match value {
        DeValue::Array(items) => items.iter_mut().for_each(|item| visit(item.get_mut(), takes, problems)),
        DeValue::Table(table) => {
            if let Some(choices) = table.get_mut(CHOOSE) {
                visit(choices.get_mut(), takes, problems);
            } else if let Some(section) = takes.section() {
                join_keys(table, section, problems);
            } else if takes.settings().is_some() || matches!(takes, Type::GroupConfigs) {
                for (key, value) in core::mem::take(table) {
                    insert(table, key, value, problems);
                }
            }
        }
        _ => {}
    }
}

fn insert<'i>(
    settings: &mut DeTable<'i>,
    key: Spanned<DeString<'i>>,
    value: Spanned<DeValue<'i>>,
    problems: &mut Vec<Problem>,
) {
    match value.get_ref() {
        DeValue::Table(inner) if !inner.is_empty() && !is_draw(inner, None) => {
            for (part, value) in inner.clone() {
                let joined = format!("{}.{}", key.get_ref(), part.get_ref());
                insert(settings, Spanned::new(part.span(), joined.into()), value, problems);
            }
        }
        _ if settings.contains_key(key.get_ref().as_ref()) => {
            let message = format!("`{}` is set twice, with and without quotes", key.get_ref());
            problems.push(Problem::new(key.span(), message).hint("remove one"));
        }
        _ => drop(settings.insert(key, value)),
    }
}
