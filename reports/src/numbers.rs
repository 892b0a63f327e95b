//! Human-readable formatting of numbers, sizes, times and rates.

/// Formats `1234567` as `1,234,567`.
pub fn thousands(number: u64) -> String {
    let digits = number.to_string();
    let head = digits.len() % 3;
    let mut text = digits[..head].to_owned();
    for group in digits.as_bytes()[head..].chunks(3) {
        if !text.is_empty() {
            text.push(',');
        }
        text.extend(group.iter().map(|digit| char::from(*digit)));
    }
    text
}

/// Formats a count with at most about four digits: `950`, `9,950`, `12.3 k`, `1.0 M`.
pub fn short(number: u64) -> String {
    match number {
        0..10_000 => thousands(number),
        10_000..999_950 => format!("{:.1} k", number as f64 / 1e3),
        999_950..999_950_000 => format!("{:.1} M", number as f64 / 1e6),
        _ => format!("{} M", thousands((number as f64 / 1e6).round() as u64)),
    }
}

/// Formats bytes in the largest unit that gives at least 1: `950 B`, `12.3 kB`, `1.0 MB`.
pub fn size(bytes: u64) -> String {
    let units = [("TB", 1e12), ("GB", 1e9), ("MB", 1e6), ("kB", 1e3)];
    match units.iter().find(|(_, factor)| bytes as f64 >= 0.9995 * factor) {
        Some((unit, factor)) => format!("{:.1} {unit}", bytes as f64 / factor),
        None => format!("{bytes} B"),
    }
}

/// Formats with at most three decimals and no trailing zeros: `0.25`, `12.5`, `1,234`, `1,234.567`.
pub fn decimal(number: f64) -> String {
    let text = format!("{number:.3}");
    let (integer, fraction) = text.split_once('.').unwrap_or((&text, ""));
    let integer = integer.parse().map_or_else(|_| integer.to_owned(), thousands);
    match fraction.trim_end_matches('0') {
        "" => integer,
        fraction => format!("{integer}.{fraction}"),
    }
}

/// Formats a time with three digits: `0.85 ms`, `12.3 ms`, `86.4 s`, `2.5 min`, `3 d`. Below ten minutes, only
/// multiples of 30 s are shown in minutes.
pub fn time(ms: f64) -> String {
    let seconds = three_digits(ms / 1e3);
    if !(60.0..600.0).contains(&seconds) {
        time_in_largest_unit(ms)
    } else if seconds % 30.0 == 0.0 {
        format!("{} min", decimal(seconds / 60.0))
    } else {
        format!("{} s", decimal(seconds))
    }
}

/// Formats a waiting time in seconds, or in a larger unit from ten minutes up: `13.5 s`, `2.5 h`.
pub(crate) fn wait(seconds: f64) -> String {
    if seconds >= 600.0 {
        time(seconds * 1e3)
    } else {
        format!("{} s", rounded(seconds))
    }
}

/// Formats a time in the largest unit that gives at least 1. Keep the output stable: baselines match measures by names
/// that contain it.
pub fn time_in_largest_unit(ms: f64) -> String {
    let units = [
        ("d", 86_400_000.0),
        ("h", 3_600_000.0),
        ("min", 60_000.0),
        ("s", 1_000.0),
    ];
    let fits = units.iter().find(|(_, factor)| ms >= 0.9995 * factor);
    let (unit, factor) = fits.copied().unwrap_or(("ms", 1.0));
    format!("{} {unit}", decimal(three_digits(ms / factor)))
}

fn three_digits(number: f64) -> f64 {
    let digits = match number {
        99.95.. => 1.0,
        9.995.. => 10.0,
        _ => 100.0,
    };
    (number * digits).round() / digits
}

/// Formats a rate in the smallest time unit that gives at least 1: `1,234/s`, `2.5/s`, `30/min`, `1.5/h`.
pub fn rate(per_second: f64) -> String {
    let units = [("/s", 1.0), ("/min", 60.0), ("/h", 3_600.0)];
    let fits = units.iter().find(|(_, seconds)| per_second * seconds >= 0.95);
    match fits {
        _ if per_second == 0.0 => "0/s".to_owned(),
        None => format!("{}/day", decimal((per_second * 864_000.0).round() / 10.0)),
        Some((unit, seconds)) => match per_second * seconds {
            many @ 9.95.. => format!("{}{unit}", thousands(many.round() as u64)),
            few => format!("{}{unit}", decimal((few * 10.0).round() / 10.0)),
        },
    }
}

/// A count with a singular or plural noun: `1 trial`, `2 trials`.
pub fn counted(number: u64, what: &str) -> String {
    format!("{} {what}{}", thousands(number), if number == 1 { "" } else { "s" })
}

/// Like `counted`, but abbreviates large numbers: `1 record`, `1.0 M records`.
pub fn counted_short(number: u64, what: &str) -> String {
    format!("{} {what}{}", short(number), if number == 1 { "" } else { "s" })
}

/// Rounds to two or three digits, or to an integer from 100 up: `0.05`, `13.5`, `1,204`.
pub(crate) fn rounded(value: f64) -> String {
    match value {
        100.0.. => thousands(value.round() as u64),
        1.0.. => decimal((value * 10.0).round() / 10.0),
        _ => decimal((value * 100.0).round() / 100.0),
    }
}

/// A predicate for serde's `skip_serializing_if`.
pub(crate) fn is_zero<N: Default + PartialEq>(number: &N) -> bool {
    *number == N::default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digits_are_grouped_in_threes() {
        for (number, text) in [
            (0, "0"),
            (7, "7"),
            (999, "999"),
            (1_000, "1,000"),
            (54_321, "54,321"),
            (1_234_567, "1,234,567"),
        ] {
            assert_eq!(thousands(number), text);
        }
        assert_eq!(thousands(u64::MAX), "18,446,744,073,709,551,615");
    }

    #[test]
    fn rates_are_shown_in_the_unit_that_they_fill() {
        for (per_second, text) in [
            (0.0, "0/s"),
            (1_234.4, "1,234/s"),
            (9.94, "9.9/s"),
            (1.0, "1/s"),
            (0.5, "30/min"),
            (1.0 / 60.0, "1/min"),
            (0.001, "3.6/h"),
            (1.0 / 43_200.0, "2/day"),
        ] {
            assert_eq!(rate(per_second), text);
        }
    }

    #[test]
    fn times_have_three_digits_at_most() {
        for (ms, text) in [
            (0.0, "0 ms"),
            (0.123, "0.12 ms"),
            (8.5, "8.5 ms"),
            (12.34, "12.3 ms"),
            (250.4, "250 ms"),
            (999.6, "1 s"),
            (1_234.0, "1.23 s"),
            (86_400.0, "86.4 s"),
            (120_400.0, "2 min"),
            (177_000.0, "177 s"),
            (150_000.0, "2.5 min"),
            (5_400_000.0, "1.5 h"),
            (259_200_000.0, "3 d"),
        ] {
            assert_eq!(time(ms), text);
        }
    }

    #[test]
    fn decimals_end_with_their_last_digit() {
        for (number, text) in [
            (0.0, "0"),
            (0.25, "0.25"),
            (0.0004, "0"),
            (12.5, "12.5"),
            (999.9996, "1,000"),
            (1_234.567, "1,234.567"),
            (1e30, "1000000000000000019884624838656"),
        ] {
            assert_eq!(decimal(number), text);
        }
    }

    #[test]
    fn sizes_have_a_unit() {
        for (bytes, text) in [
            (0, "0 B"),
            (999, "999 B"),
            (1_500, "1.5 kB"),
            (999_600, "1.0 MB"),
            (12_340_000, "12.3 MB"),
            (5_000_000_000, "5.0 GB"),
            (12_300_000_000_000, "12.3 TB"),
        ] {
            assert_eq!(size(bytes), text);
        }
    }

    #[test]
    fn short_numbers_keep_their_size() {
        for (number, text) in [
            (0, "0"),
            (9_999, "9,999"),
            (10_000, "10.0 k"),
            (999_949, "999.9 k"),
            (999_950, "1.0 M"),
            (12_340_000, "12.3 M"),
            (999_950_000, "1,000 M"),
            (5_000_000_000, "5,000 M"),
        ] {
            assert_eq!(short(number), text);
        }
    }
}
