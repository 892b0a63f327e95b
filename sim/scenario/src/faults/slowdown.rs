//! Logic shared by `slow_disk` and `slow_program`, which both take a target and a factor.

use super::{Entry, Target, target};
use crate::toml_file::keys::{Default::*, Key, Type, key};
use crate::toml_file::reader::Value;
use crate::toml_file::writer::float;

/// The keys of a slowdown fault. `target_help` is the help text of `target`.
pub(super) const fn keys(target_help: &'static str) -> [Key; 2] {
    [
        key("target", Type::Target, Required, target_help),
        key(
            "factor",
            Type::Number(1.0, 1e6),
            Required,
            "how many times slower it becomes",
        ),
    ]
}

/// Reads target and factor.
pub(super) fn read(value: &Value<'_>) -> Option<(Target, f64)> {
    let table = value.table()?;
    let target = table.required("target").and_then(|value| target::read(&value));
    let factor = table.required("factor").and_then(|value| value.number());
    Some((target?, factor?))
}

/// The fault as an inline TOML table.
pub(super) fn write(target: &Target, factor: f64) -> String {
    format!("{{ target = {}, factor = {} }}", target::write(target), float(factor))
}

/// The key path of the fault's target.
pub(super) fn path(entry: &Entry) -> String {
    format!("{}.target", entry.key.name)
}

/// Why a factor has no effect, or `None` if it has one.
pub(super) fn never_fires(factor: f64) -> Option<String> {
    (factor == 1.0).then(|| "a factor of 1 changes nothing".to_owned())
}
