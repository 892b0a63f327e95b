//! Numbers as exports spell them: `1234.5`, `1.234,5`, `1 234`, `1.2 K req/s`.

use super::units::Unit;

/// What exports write for a missing value, in lower case.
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

/// Whether it is a number with either decimal separator.
pub(super) fn is_number(cell: &str) -> bool {
    number(cell, '.').or_else(|| number(cell, ',')).is_some()
}

/// The finite number in a cell, if this is the decimal separator.
pub(super) fn number(cell: &str, decimal: char) -> Option<f64> {
    let is_grouping = |c: char| c != decimal && (matches!(c, '.' | ',' | '\'' | '’') || c.is_whitespace());
    let (digits, unit) = split_unit(cell);
    let factor = Unit::parse(unit)?.factor;
    let (whole, fraction) = digits.split_once(decimal).unwrap_or((digits, ""));
    let mut groups = whole.split(is_grouping);
    let first = groups.next()?.trim_start_matches(['-', '+']);
    let is_grouped = (1..=3).contains(&first.len()) && !first.starts_with('0') && groups.all(|group| group.len() == 3);
    if whole.contains(is_grouping) && !is_grouped {
        return None;
    }
    let mut plain = whole.replace(is_grouping, "");
    if !fraction.is_empty() {
        plain.extend([".", fraction]);
    }
    Some(plain.parse::<f64>().ok()? * factor).filter(|number| number.is_finite())
}

/// A cell up to its last digit, and the text after that.
pub(super) fn split_unit(cell: &str) -> (&str, &str) {
    let digits = cell.trim_end_matches(|c: char| !c.is_ascii_digit());
    (digits, cell[digits.len()..].trim())
}
