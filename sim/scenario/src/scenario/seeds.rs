//! `seeds`: the seeds that `trial run` uses by default.

use core::ops::Range;

use crate::toml_file::keys::Form;
use crate::toml_file::reader::Value;
use crate::toml_file::writer::text;

/// The syntax of a seed range.
pub(super) const SEEDS: Form = Form {
    words: "first seed and one past the last: `0..3`",
    pattern: r"^\s*\+?[0-9]+\s*\.\.\s*\+?[0-9]+\s*$",
};

pub(super) fn read(value: &Value<'_>) -> Option<Range<u64>> {
    let text = value.text_such_as("first and one past the last seed, in quotes: `\"0..3\"`")?;
    let parsed = text
        .split_once("..")
        .and_then(|(from, to)| Some(from.trim().parse().ok()?..to.trim().parse().ok()?));
    match parsed {
        Some(range) if !Range::is_empty(&range) => Some(range),
        Some(_) => value.reject(
            format!("`seeds` names no seed: {text}"),
            "the range ends before its second number: `\"0..3\"` is 0, 1, 2",
        ),
        None => value.reject(
            format!("`seeds` cannot be `{text}`"),
            "write first and one past the last seed: `\"0..3\"`",
        ),
    }
}

pub(super) fn write(seeds: &Range<u64>) -> String {
    text(&format!("{}..{}", seeds.start, seeds.end))
}
