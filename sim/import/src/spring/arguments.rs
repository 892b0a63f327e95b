//! The Spring properties on a service's command line, which override its environment variables.

use super::environment::{is_spring, relaxed};
use crate::compose::Application;
use crate::properties::Property;

/// Adds a service's `-Dspring.*` options and then its `--spring.*` arguments to its variables, replacing any with the
/// same relaxed name.
pub(super) fn apply(service: &mut Application) {
    let all = &mut service.variables;
    let is_options = |name: &str| name.ends_with("_OPTS") || name.ends_with("_OPTIONS") || name.ends_with("_ARGS");
    let options = all.values().filter(|variable| is_options(&variable.name));
    let mut words = Vec::from_iter(options.flat_map(|it| it.value.split_whitespace().map(str::to_owned)));
    words.extend(service.arguments.iter().cloned());
    for prefix in ["-D", "--"] {
        for (written, value) in words.iter().filter_map(|word| word.split_once('=')) {
            let Some(name) = written.strip_prefix(prefix).filter(|name| is_spring(name)) else {
                continue;
            };
            all.retain(|other, _| relaxed(other) != relaxed(name));
            let property = Property {
                line: None,
                written: written.to_owned(),
                ..Property::stated(&service.title, 0, name, value)
            };
            all.insert(name.to_owned(), property);
        }
    }
}
