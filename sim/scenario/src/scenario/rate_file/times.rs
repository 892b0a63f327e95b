//! Parses times as exports write them: ISO 8601, local dates, times of day.

use chrono::{NaiveDate, NaiveTime, Timelike};

const YEAR_FIRST: [&str; 3] = ["%Y-%m-%d", "%Y/%m/%d", "%Y.%m.%d"];
const DAY_FIRST: [&str; 2] = ["%d/%m/", "%d-%m-"];
const MONTH_FIRST: [&str; 2] = ["%m/%d/", "%m-%d-"];
/// Day and month formats that are unambiguous in any locale. The year follows them.
const UNAMBIGUOUS: [&str; 5] = ["%d.%m.", "%d-%B-", "%d %B ", "%B %d, ", "%B %d "];
const CLOCKS: [&str; 4] = ["%I:%M:%S%.f %p", "%I:%M %p", "%H:%M:%S%.f", "%H:%M"];

pub(super) const DAY: f64 = 86_400.0;

/// Whether a cell is a date, with or without a time, in either order of day and month.
pub(super) fn is_date(cell: &str) -> bool {
    timestamp(cell, true).or_else(|| timestamp(cell, false)).is_some()
}

/// Parses a date with an optional time and zone, into seconds since the epoch.
pub(super) fn timestamp(cell: &str, is_day_first: bool) -> Option<f64> {
    let (date, rest) = date(cell, is_day_first)?;
    let midnight = date.and_time(NaiveTime::MIN).and_utc().timestamp() as f64;
    match rest.trim_start_matches(['T', ',', '@', ' ']) {
        "" => Some(midnight),
        clock => Some(midnight + time_of_day(clock)?),
    }
}

fn date(cell: &str, is_day_first: bool) -> Option<(NaiveDate, &str)> {
    let parse = |format: &str| {
        let parsed = NaiveDate::parse_and_remainder(cell, format).ok();
        parsed.filter(|(_, rest)| !rest.starts_with(|c: char| c.is_ascii_digit()))
    };
    if cell.bytes().take_while(u8::is_ascii_digit).count() == 4 {
        return YEAR_FIRST.into_iter().find_map(parse);
    }
    let starts = if is_day_first { DAY_FIRST } else { MONTH_FIRST };
    let with_year = |start: &str| {
        ["%y", "%Y"]
            .into_iter()
            .find_map(|year| parse(&format!("{start}{year}")))
    };
    starts.into_iter().chain(UNAMBIGUOUS).find_map(with_year)
}

/// Parses a time with an optional zone, into seconds since midnight UTC.
pub(super) fn time_of_day(cell: &str) -> Option<f64> {
    CLOCKS.into_iter().find_map(|format| {
        let (time, zone) = NaiveTime::parse_and_remainder(cell, format).ok()?;
        let seconds = f64::from(time.num_seconds_from_midnight()) + f64::from(time.nanosecond()) / 1e9;
        Some(seconds - offset(zone.trim())?)
    })
}

/// How many seconds a zone is ahead of UTC.
fn offset(zone: &str) -> Option<f64> {
    let zone = ["Z", "UTC", "GMT"].into_iter().fold(zone, str::trim_start_matches);
    let (sign, digits) = match zone.split_at_checked(1) {
        Some(("+", digits)) => (1.0, digits),
        Some(("-", digits)) => (-1.0, digits),
        _ => return zone.is_empty().then_some(0.0),
    };
    let parts = digits.split_once(':').or_else(|| digits.split_at_checked(2));
    let (hours, minutes) = parts.unwrap_or((digits, ""));
    let minutes: u8 = if minutes.is_empty() { 0 } else { minutes.parse().ok()? };
    Some(sign * (f64::from(hours.parse::<u8>().ok()?) * 3_600.0 + f64::from(minutes) * 60.0))
}
