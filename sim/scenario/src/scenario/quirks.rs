//! `quirks`: planted defects, by name.

use broker_core::config::Quirks;

use crate::nearest::did_you_mean;
use crate::toml_file::reader::Value;

/// Reads the `quirks` list.
pub(super) fn read(value: &Value<'_>) -> Option<Vec<String>> {
    Some(value.list()?.iter().filter_map(quirk).collect())
}

/// The core's flags for the named quirks.
pub fn quirk_set(names: &[String]) -> Quirks {
    let mut set = Quirks::default();
    for name in names {
        // An unknown name was already reported, with its location, when the list was read.
        let _ = set.enable(name);
    }
    set
}

fn quirk(value: &Value<'_>) -> Option<String> {
    let name = value.text()?;
    if let Err(error) = Quirks::default().enable(name) {
        return value.reject(error.to_string(), quirk_hint(name));
    }
    Some(name.to_owned())
}

pub fn quirk_hint(name: &str) -> String {
    let known = Quirks::ALL.iter().map(|(name, _)| *name);
    did_you_mean(name, known, "`trial list` lists the quirks")
}
