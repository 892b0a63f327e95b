//! The units that Grafana and other tools append to a value: `K req/s`, `ops/min`, `MiB/s`, `kbps`.

/// The magnitude prefixes and their factors. `B` is Grafana's billion, and `Mil`, `Bil` and `Tri` are from its `short`
/// format.
const PREFIXES: [(&[&str], f64); 11] = [
    (&[""], 1.0),
    (&["µ", "μ"], 1e-6),
    (&["m"], 1e-3),
    (&["k", "K"], 1e3),
    (&["M", "Mil"], 1e6),
    (&["G", "B", "Bil"], 1e9),
    (&["T", "Tri"], 1e12),
    (&["Ki", "ki"], (1_u64 << 10) as f64),
    (&["Mi"], (1_u64 << 20) as f64),
    (&["Gi"], (1_u64 << 30) as f64),
    (&["Ti"], (1_u64 << 40) as f64),
];
const PERIODS: [(&[&str], f64); 3] = [
    (&["/s", "/sec", "/second", "/Second", "ps"], 1.0),
    (&["/m", "/min", "/minute", "pm"], 60.0),
    (&["/h", "/hr", "/hour"], 3_600.0),
];
const RECORDS: [&str; 12] = [
    "count", "event", "evt", "io", "key", "message", "msg", "op", "rec", "record", "req", "request",
];
/// Abbreviations that count as records only when a period follows, as in `c/s` and `mps`.
const SHORT_RECORDS: [&str; 10] = ["c", "e", "m", "o", "p", "q", "r", "rd", "t", "w"];

/// The kind of thing that the values count.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Measure<'a> {
    Records,
    Bytes,
    /// Records under a user-defined name, as in `orders/s`.
    Named(&'a str),
}

#[derive(Clone, Copy)]
pub(super) struct Unit<'a> {
    /// The factor that converts a value to single records or bytes.
    pub factor: f64,
    /// The period in seconds, which is 1 if the unit names none.
    pub seconds: f64,
    pub measure: Measure<'a>,
}

impl<'a> Unit<'a> {
    pub fn parse(text: &'a str) -> Option<Unit<'a>> {
        let period = spellings(&PERIODS).find_map(|(suffix, seconds)| Some((text.strip_suffix(suffix)?, seconds)));
        let (quantity, seconds) = period.unwrap_or((text, 1.0));
        let candidates = || {
            spellings(&PREFIXES).filter_map(|(prefix, factor)| Some((quantity.strip_prefix(prefix)?.trim(), factor)))
        };
        let known = candidates().find_map(|(noun, factor)| {
            let word = noun.to_ascii_lowercase();
            match (noun, word.strip_suffix('s').unwrap_or(&word)) {
                ("B" | "Bs", _) | (_, "byte") => Some((factor, Measure::Bytes)),
                ("b", _) | (_, "bit") if period.is_some() => Some((factor / 8.0, Measure::Bytes)),
                (_, word) if noun.is_empty() || RECORDS.contains(&word) => Some((factor, Measure::Records)),
                _ => (period.is_some() && SHORT_RECORDS.contains(&noun)).then_some((factor, Measure::Records)),
            }
        });
        // The `k` of `korders/s` is a prefix, and `gb/s` is not a name for records.
        let is_name = |noun: &str| {
            let is_data = noun.ends_with('b') || noun.contains("bit") || noun.contains("byte");
            noun.chars().all(|c| c.is_ascii_lowercase()) && !noun.starts_with('k') && !is_data && text.contains('/')
        };
        let named = || candidates().find_map(|(noun, factor)| is_name(noun).then_some((factor, Measure::Named(noun))));
        let (factor, measure) = known.or_else(named)?;
        Some(Unit {
            factor,
            seconds,
            measure,
        })
    }
}

fn spellings<'a>(table: &'a [(&[&str], f64)]) -> impl Iterator<Item = (&'a str, f64)> {
    table
        .iter()
        .flat_map(|(names, value)| names.iter().map(move |name| (*name, *value)))
}
