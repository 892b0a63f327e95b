//! Parsing and formatting of human-readable durations and sizes: `250ms`, `1m30s`, `64KiB`, `125MB/s`.

use core::fmt::Write as _;
use core::time::Duration;

/// Time units in nanoseconds, longest first, so that formatting picks the largest unit that fits.
const TIME_UNITS: [(&str, u64); 8] = [
    ("w", 604_800_000_000_000),
    ("d", 86_400_000_000_000),
    ("h", 3_600_000_000_000),
    ("m", 60_000_000_000),
    ("s", 1_000_000_000),
    ("ms", 1_000_000),
    ("us", 1_000),
    ("ns", 1),
];

/// Alternative spellings of the time units.
const TIME_ALIASES: [(&str, &str); 16] = [
    ("week", "w"),
    ("weeks", "w"),
    ("day", "d"),
    ("days", "d"),
    ("hour", "h"),
    ("hours", "h"),
    ("min", "m"),
    ("mins", "m"),
    ("minute", "m"),
    ("minutes", "m"),
    ("sec", "s"),
    ("secs", "s"),
    ("second", "s"),
    ("seconds", "s"),
    // The micro sign and the Greek letter mu.
    ("\u{b5}s", "us"),
    ("\u{3bc}s", "us"),
];

/// The list of time units shown in hints.
pub const TIMES: &str = "units: w, d, h, m, s, ms, us, ns";
/// The list of size units shown in hints.
pub const SIZES: &str = "units: B, kB, MB, GB, TB, KiB, MiB, GiB; of bandwidth also kbit/s, Mbit/s, Gbit/s";

/// Examples of times, sizes and bandwidths, each with an explanation.
pub const EXAMPLES: [(&str, &str); 9] = [
    ("1w 2d", "weeks, days (also week, weeks, day, days)"),
    ("1h 30m", "hours, minutes (also hour, hours, min, minute, minutes)"),
    ("5 min", "a space before the unit is allowed"),
    ("2.5s", "seconds (also sec, second, seconds)"),
    ("250ms", "milliseconds"),
    ("20us", "microseconds (also \u{b5}s)"),
    ("500ns", "nanoseconds"),
    (
        "64KiB",
        "sizes: B, kB, MB, GB, TB are powers of 1,000; KiB, MiB, GiB of 1,024; a plain number is in bytes",
    ),
    ("125MB/s", "bandwidths: a size a second, or kbit/s, Mbit/s, Gbit/s"),
];

const SIZE_UNITS: [(&str, u64); 9] = [
    ("B", 1),
    ("kB", 1_000),
    ("KB", 1_000),
    ("MB", 1_000_000),
    ("GB", 1_000_000_000),
    ("TB", 1_000_000_000_000),
    ("KiB", 1 << 10),
    ("MiB", 1 << 20),
    ("GiB", 1 << 30),
];

const BIT_UNITS: [(&str, u64); 3] = [("kbit", 1_000), ("Mbit", 1_000_000), ("Gbit", 1_000_000_000)];

/// Parses a duration such as `30s`, `1m30s`, `2.5ms`, `5 min` or `2 days`.
pub fn duration(text: &str) -> Result<Duration, String> {
    let mut rest = text.trim();
    if rest.starts_with('-') {
        return Err("a duration cannot be negative".to_owned());
    }
    let mut nanos: u128 = 0;
    if rest.is_empty() {
        return Err("a duration is a number with a unit".to_owned());
    }
    while !rest.is_empty() {
        let (number, after) = split_number(rest);
        if number.is_empty() {
            return Err(format!("`{rest}` does not begin with a number"));
        }
        let after = after.trim_start();
        let end = after.find(|c: char| !c.is_alphabetic()).unwrap_or(after.len());
        let factor = match &after[..end] {
            "" => return Err(format!("`{number}` has no unit")),
            unit => time_unit(unit)?,
        };
        nanos = nanos.saturating_add(scaled(number, factor)?);
        rest = after[end..].trim_start();
    }
    let nanos = u64::try_from(nanos).map_err(|_| "it is longer than 584 years".to_owned())?;
    Ok(Duration::from_nanos(nanos))
}

/// Parses a duration as a possibly fractional number of nanoseconds.
pub fn nanoseconds(text: &str) -> Result<f64, String> {
    let (number, unit) = split_number(text.trim());
    let value: f64 = number
        .parse()
        .map_err(|_| format!("`{text}` is not a number with a unit"))?;
    Ok(value * time_unit(unit.trim_start())? as f64)
}

/// A unit of time in nanoseconds.
fn time_unit(unit: &str) -> Result<u64, String> {
    let alias = TIME_ALIASES.iter().find(|(alias, _)| *alias == unit);
    let short = alias.map_or(unit, |(_, short)| short);
    let known = TIME_UNITS.iter().find(|(name, _)| *name == short);
    known
        .map(|(_, factor)| *factor)
        .ok_or_else(|| format!("`{unit}` is not a unit of time"))
}

/// Parses a size (`512`, `64KiB`, `1.5GB`) as bytes, or a bandwidth (`125MB/s`, `1Gbit/s`) as bytes per second.
pub fn bytes(text: &str) -> Result<u64, String> {
    let trimmed = text.trim();
    if trimmed.starts_with('-') {
        return Err("a size cannot be negative".to_owned());
    }
    let size = trimmed.strip_suffix("/s").unwrap_or(trimmed);
    let (number, unit) = split_number(size);
    let unit = unit.trim();
    if number.is_empty() {
        return Err(format!("`{trimmed}` does not begin with a number"));
    }
    let integer = if unit.is_empty() {
        scaled(number, 1)?
    } else if let Some((_, factor)) = SIZE_UNITS.iter().find(|(name, _)| *name == unit) {
        scaled(number, *factor)?
    } else if let Some((_, factor)) = BIT_UNITS.iter().find(|(name, _)| *name == unit) {
        scaled(number, *factor)? / 8
    } else {
        return Err(format!("`{unit}` is not a unit of size"));
    };
    u64::try_from(integer).map_err(|_| "it is more than 16 EiB".to_owned())
}

/// A regular expression (ECMA-262) for the numbers that [`duration`] and [`bytes`] accept.
const NUMBER: &str = r"[0-9_]+(\.[0-9_]+)?";

/// A regular expression (ECMA-262) for the input of [`duration`]. It also matches some durations that are too long or
/// too precise to parse.
pub fn duration_pattern() -> String {
    format!(r"^\s*({NUMBER}\s*({})\s*)+$", time_units())
}

/// Like `duration_pattern`, but allows a minus sign.
pub fn signed_duration_pattern() -> String {
    duration_pattern().replacen(r"^\s*", r"^\s*-?\s*", 1)
}

/// A regular expression for the input of [`nanoseconds`]: one number and its unit.
pub fn nanoseconds_pattern() -> String {
    format!(r"^\s*{NUMBER}\s*({})\s*$", time_units())
}

/// A regular expression (ECMA-262) for the input of [`bytes()`]. It also matches some sizes that are too large or too
/// precise to parse.
pub fn bytes_pattern() -> String {
    let units = SIZE_UNITS.iter().chain(&BIT_UNITS).map(|(unit, _)| *unit);
    let units = units.collect::<Vec<_>>().join("|");
    format!(r"^\s*{NUMBER}\s*({units})?\s*(/s)?\s*$")
}

fn time_units() -> String {
    let short = TIME_UNITS.iter().map(|(unit, _)| *unit);
    let aliases = TIME_ALIASES.iter().map(|(alias, _)| *alias);
    short.chain(aliases).collect::<Vec<_>>().join("|")
}

/// Formats a duration compactly, so that [`duration`] parses it back exactly: `1m30s`, `250ms`, `0s`.
pub fn show_duration(duration: Duration) -> String {
    let mut nanos = duration.as_nanos();
    if nanos == 0 {
        return "0s".to_owned();
    }
    let mut text = String::new();
    // Skip weeks, because such durations are easier to read in days.
    for (unit, factor) in &TIME_UNITS[1..] {
        let factor = *factor;
        let count = nanos / u128::from(factor);
        nanos %= u128::from(factor);
        if count > 0 {
            write!(text, "{count}{unit}").expect("a string takes all that is written");
        }
    }
    text
}

/// Formats a duration for use in a sentence, rounded to the millisecond: `35.066 s`. [`duration`] can parse the result.
pub fn show_seconds(duration: Duration) -> String {
    let millis = (duration.as_nanos() + 500_000) / 1_000_000;
    format!("{}.{:03} s", millis / 1_000, millis % 1_000)
}

/// Formats a signed integer with thousands separators: `-5,000`.
pub fn show_signed(number: i64) -> String {
    let sign = if number < 0 { "-" } else { "" };
    format!("{sign}{}", show_count(number.unsigned_abs()))
}

/// Formats a possibly negative duration, given in nanoseconds: `-1m30s`.
pub fn show_signed_duration(nanos: i64) -> String {
    let sign = if nanos < 0 { "-" } else { "" };
    format!("{sign}{}", show_duration(Duration::from_nanos(nanos.unsigned_abs())))
}

/// Formats a size in the largest unit that divides it exactly, as a scenario file would: `1 GiB`, `10 kB`.
pub fn show_size(bytes: u64) -> String {
    let exact = SIZE_UNITS.iter().rev().filter(|(_, size)| bytes.is_multiple_of(*size));
    let (unit, size) = exact.max_by_key(|(_, size)| *size).expect("1 divides every size");
    format!("{} {unit}", show_count(bytes / size))
}

/// Formats an integer with thousands separators.
pub fn show_count(count: u64) -> String {
    crate::numbers::thousands(count)
}

/// Formats a number below ten with `digits` significant digits: `9.6`, `0.028`.
pub fn show_small(number: f64, digits: usize) -> String {
    let mut decimals = digits - 1;
    let mut scaled = number;
    while scaled < 1.0 && decimals < 9 {
        scaled *= 10.0;
        decimals += 1;
    }
    if number <= 0.0 {
        "0".to_owned()
    } else {
        format!("{number:.decimals$}")
    }
}

/// Formats a rough estimate, rounded down to two significant digits.
pub fn show_rounded(number: u64) -> String {
    let scale = 10_u64.pow(number.checked_ilog10().unwrap_or(0).saturating_sub(1));
    show_count(number / scale * scale)
}

/// Splits `text` after its leading number.
fn split_number(text: &str) -> (&str, &str) {
    let end = text
        .find(|c: char| !c.is_ascii_digit() && c != '.' && c != '_')
        .unwrap_or(text.len());
    text.split_at(end)
}

/// Multiplies a decimal number by `factor` exactly. Fails if the number has more decimal places than `factor` can
/// represent.
fn scaled(number: &str, factor: u64) -> Result<u128, String> {
    let digits = number.replace('_', "");
    let (integer, fraction) = digits.split_once('.').unwrap_or((&digits, ""));
    let malformed = || format!("`{number}` is not a number");
    let too_large = || format!("`{number}` is too large");
    if fraction.contains('.') || integer.is_empty() || digits.ends_with('.') {
        return Err(malformed());
    }
    let mut value = u128::from(integer.parse::<u64>().map_err(|_| too_large())?) * u128::from(factor);
    let mut unit = u128::from(factor);
    for digit in fraction.trim_end_matches('0').bytes() {
        if !unit.is_multiple_of(10) {
            return Err(format!("`{number}` is too fine for its unit"));
        }
        unit /= 10;
        value += u128::from(digit - b'0') * unit;
    }
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn durations_are_read_exactly() {
        for (text, nanos) in [
            ("30s", 30_000_000_000),
            ("250ms", 250_000_000),
            ("2m", 120_000_000_000),
            ("1m30s", 90_000_000_000),
            ("1h 2m", 3_720_000_000_000),
            ("2.5ms", 2_500_000),
            ("20us", 20_000),
            ("20µs", 20_000),
            ("1ns", 1),
            ("0s", 0),
            ("1_000ms", 1_000_000_000),
            ("5 min", 300_000_000_000),
            ("30 seconds", 30_000_000_000),
            ("2 days 3h", 183_600_000_000_000),
            ("1w", 604_800_000_000_000),
            ("20 \u{3bc}s", 20_000),
        ] {
            assert_eq!(duration(text), Ok(Duration::from_nanos(nanos)), "{text}");
        }
    }

    #[test]
    fn bad_durations_say_why() {
        for (text, why) in [
            ("", "a duration is a number with a unit"),
            ("30", "`30` has no unit"),
            ("s", "`s` does not begin with a number"),
            ("30 fortnights", "`fortnights` is not a unit of time"),
            ("30M", "`M` is not a unit of time"),
            ("5 ", "`5` has no unit"),
            ("-3s", "a duration cannot be negative"),
            ("1.5ns", "`1.5` is too fine for its unit"),
            ("1.2.3s", "`1.2.3` is not a number"),
            (".5s", "`.5` is not a number"),
            ("99999999999999999999s", "`99999999999999999999` is too large"),
            ("9999999999h", "it is longer than 584 years"),
        ] {
            assert_eq!(duration(text), Err(why.to_owned()), "{text}");
        }
    }

    #[test]
    fn sizes_are_read_exactly() {
        for (text, size) in [
            ("512", Ok(512)),
            ("1MiB", Ok(1_048_576)),
            ("64 KiB", Ok(65_536)),
            ("1.5kB", Ok(1_500)),
            ("125MB/s", Ok(125_000_000)),
            ("1Gbit/s", Ok(125_000_000)),
            ("1.0001kB", Err("`1.0001` is too fine for its unit")),
            ("-1MB", Err("a size cannot be negative")),
            ("MB", Err("`MB` does not begin with a number")),
            ("1MBit", Err("`MBit` is not a unit of size")),
        ] {
            assert_eq!(bytes(text), size.map_err(str::to_owned), "{text}");
        }
    }

    #[test]
    fn every_example_is_read() {
        for (example, _) in EXAMPLES {
            assert!(duration(example).is_ok() || bytes(example).is_ok(), "{example}");
        }
        let names = TIME_UNITS.iter().map(|(name, _)| *name);
        assert_eq!(TIMES, format!("units: {}", names.collect::<Vec<_>>().join(", ")));
    }

    #[test]
    fn counts_have_commas() {
        for (count, text) in [(0, "0"), (999, "999"), (1_000, "1,000"), (1_234_567, "1,234,567")] {
            assert_eq!(show_count(count), text);
        }
        for (count, text) in [(0, "0"), (7, "7"), (99, "99"), (1_234_567, "1,200,000")] {
            assert_eq!(show_rounded(count), text);
        }
        assert!(show_rounded(u64::MAX).starts_with("18,000,"));
    }

    proptest! {
        #[test]
        fn shown_durations_read_back(nanos in any::<u64>()) {
            let before = Duration::from_nanos(nanos);
            prop_assert_eq!(duration(&show_duration(before)), Ok(before));
        }

        #[test]
        fn shown_seconds_read_back_to_the_nearest_millisecond(nanos in 0..u64::MAX / 2) {
            let before = Duration::from_nanos(nanos);
            let after = duration(&show_seconds(before)).expect("it is a duration");
            prop_assert!(after.abs_diff(before) <= Duration::from_micros(500));
        }

        #[test]
        fn no_text_breaks_the_readers(text in ".{0,20}") {
            let _ = (duration(&text), bytes(&text), nanoseconds(&text));
        }
    }
}
