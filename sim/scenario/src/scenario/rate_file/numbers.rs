//! Numbers as exports spell them: `1234.5`, `1.234,5`, `1 234`, `1.2 K req/s`.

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
/// The units that Grafana appends to a rate, besides those that end in `/s`.
const RATES: [&str; 5] = ["mps", "ops", "rps", "wps", "eps"];
const MULTIPLES: [(&str, f64); 4] = [("Mil", 1e6), ("M", 1e6), ("K", 1e3), ("k", 1e3)];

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
    let end = cell.rfind(|c: char| c.is_ascii_digit())? + 1;
    let (digits, factor) = (&cell[..end], factor(cell[end..].trim())?);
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

/// What the text after a number multiplies it by. Bytes and rates per minute are not records per second.
fn factor(unit: &str) -> Option<f64> {
    let is_rate = |unit: &str| {
        let is_records = |what: &str| what.chars().all(|c| c.is_ascii_lowercase()) && !what.starts_with('b');
        unit.is_empty() || RATES.contains(&unit) || unit.strip_suffix("/s").is_some_and(is_records)
    };
    let multiple = MULTIPLES.iter().find_map(|(prefix, factor)| {
        let rest = unit.strip_prefix(prefix)?;
        is_rate(rest.trim_start()).then_some(*factor)
    });
    multiple.or_else(|| is_rate(unit).then_some(1.0))
}
