//! A Spring application's properties, keyed by their relaxed-binding names.

use std::collections::BTreeMap;

use crate::placeholders::{Syntax, resolve};
use crate::properties::Property;
use crate::variables::Variables;

pub(super) struct Environment(BTreeMap<String, Property>);

impl Environment {
    /// Later properties override earlier ones, and variables override all.
    pub fn of<'a>(properties: impl IntoIterator<Item = &'a Property>, variables: &Variables) -> Environment {
        let dotted = |it: &Property| Property {
            name: it.name.to_lowercase().replace('_', "."),
            ..it.clone()
        };
        let all = properties.into_iter().cloned().chain(variables.values().map(dotted));
        Environment(all.map(|it| (relaxed(&it.name), it)).collect())
    }

    /// A property with its placeholders resolved.
    pub fn get(&self, name: &str) -> Option<Property> {
        self.0.get(&relaxed(name)).map(|it| self.resolved(it))
    }

    /// All properties at or below `prefix`, with placeholders resolved, each with the rest of its name.
    pub fn below(&self, prefix: &str) -> Vec<(String, Property)> {
        let start = relaxed(prefix);
        let near = self
            .0
            .range(start.clone()..)
            .take_while(|(key, _)| key.starts_with(&start));
        near.filter_map(|(_, it)| Some((after(&it.name, prefix)?, self.resolved(it))))
            .collect()
    }

    /// The items of a list, which may be comma-separated or indexed.
    pub fn list(&self, name: &str) -> Vec<String> {
        let mut parts = self.below(name);
        parts.retain(|(rest, _)| rest.bytes().all(|byte| byte.is_ascii_digit()));
        let items = parts.iter().flat_map(|(_, it)| it.value.split(',')).map(str::trim);
        items.filter(|item| !item.is_empty()).map(str::to_owned).collect()
    }

    fn resolved(&self, property: &Property) -> Property {
        let value = resolve(Syntax::Spring, &property.value, &|name| {
            Some(&self.0.get(&relaxed(name))?.value)
        });
        Property {
            value: value.trim().to_owned(),
            ..property.clone()
        }
    }
}

pub(crate) fn is_spring(name: &str) -> bool {
    name.split(['.', '_'])
        .next()
        .is_some_and(|first| first.eq_ignore_ascii_case("spring"))
}

/// Normalizes a name for Spring's relaxed binding, so that `group-id`, `groupId` and `GROUP_ID` are equal.
pub(super) fn relaxed(name: &str) -> String {
    name.chars()
        .filter(|c| c.is_alphanumeric())
        .flat_map(char::to_lowercase)
        .collect()
}

/// Strips the segments of `prefix` from `name`, and turns brackets into dots. `None` if the prefix does not match.
pub(super) fn after(name: &str, prefix: &str) -> Option<String> {
    let mut segments = name.split(['.', '[', ']']).filter(|segment| !segment.is_empty());
    let starts = prefix.split('.').all(|expected| {
        segments
            .next()
            .is_some_and(|segment| relaxed(segment) == relaxed(expected))
    });
    starts.then(|| Vec::from_iter(segments).join("."))
}
