//! Parses numbers as exports write them: `1234.5`, `1.234,5`, `1 234`, `1.2 K req/s`.

use super::units::Unit;

/// The spellings of a missing value in exports, in lower case.
const GAPS: [&str; 12] = [
    "",
    "-",
    "–",
    "—",
    "nan",
    "null",
    "none",
    "undefined",
    "n/a",
    "#n/a",
    "na",
    "no data",
];

pub(super) fn is_gap(cell: &str) -> bool {
    GAPS.iter().any(|gap| cell.eq_ignore_ascii_case(gap))
}

/// Whether a cell is a number, with either decimal separator.
pub(super) fn is_number(cell: &str) -> bool {
    number(cell, '.').or_else(|| number(cell, ',')).is_some()
}

/// Parses the finite number in a cell, using `decimal` as the decimal separator.
pub(super) fn number(cell: &str, decimal: char) -> Option<f64> {
    let is_grouping = |c: char| c != decimal && (matches!(c, '.' | ',' | '\'' | '’') || c.is_whitespace());
    let (digits, unit) = split_unit(cell);
    let factor = Unit::parse(unit)?.factor;
    let (integer, fraction) = digits.split_once(decimal).unwrap_or((digits, ""));
    let mut groups = integer.split(is_grouping);
    let first = groups.next()?.trim_start_matches(['-', '+']);
    let is_grouped = (1..=3).contains(&first.len()) && !first.starts_with('0') && groups.all(|group| group.len() == 3);
    if integer.contains(is_grouping) && !is_grouped {
        return None;
    }
    let mut plain = integer.replace(is_grouping, "");
    if !fraction.is_empty() {
        plain.extend([".", fraction]);
    }
    Some(plain.parse::<f64>().ok()? * factor).filter(|number| number.is_finite())
}

/// Splits a cell after its last digit, into the number and the unit.
pub(super) fn split_unit(cell: &str) -> (&str, &str) {
    let digits = cell.trim_end_matches(|c: char| !c.is_ascii_digit());
    (digits, cell[digits.len()..].trim())
}
