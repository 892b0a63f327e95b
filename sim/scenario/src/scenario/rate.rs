//! `schedule` of producers: a rate that changes, in steps, ramps and bursts.

use core::time::Duration;

use crate::toml_file::keys::Rule;
use crate::toml_file::reader::{Table, Value};
use crate::toml_file::section::section;
use crate::toml_file::writer::list;

/// The maximum rate of a producer, in records per second.
pub(super) const MAX_RATE: f64 = 1e9;

section! {
    /// A change of the rate of producers.
    #[derive(serde::Serialize, serde::Deserialize)]
    pub struct RateChange is RATE_CHANGE {
        name: "producers.schedule",
        meaning: "a change of the rate: a step, with `over` a ramp, with `for` a burst",
        rules: &[Rule::Excludes("over", &["for", "every"])],
    }

    at: Duration,
        key("at", Duration, Required, "when it begins");
    rate: f64,
        key("rate", Number(0.0, MAX_RATE), Required,
            "the new rate: records per second for each producer, or requests per second");
    over: Option<Duration>,
        key("over", PositiveDuration, Words("none: at once"),
            "the length of a linear ramp to the new rate; a later step or ramp interrupts it");
    length: Option<Duration>,
        key("for", PositiveDuration, Words("none: the rate stays"),
            "how long the burst lasts; then the rate is what it would have been without it");
    every: Option<Duration>,
        key("every", PositiveDuration, Words("none: once"), "the time from the start of a burst to the start of the next");
}

impl RateChange {
    /// A step change to `rate` at time `at`.
    pub fn step(at: Duration, rate: f64) -> RateChange {
        RateChange {
            at,
            rate,
            over: None,
            length: None,
            every: None,
        }
    }
}

pub(super) fn read(value: &Value<'_>) -> Option<Vec<RateChange>> {
    let change = |table: &Table<'_>| {
        match (table.get("over"), table.get("for"), table.get("every")) {
            (Some(over), Some(_), _) => over.problem(
                "a change is a ramp (`over`) or a burst (`for`), not both",
                "for a peak with slopes, write one ramp up and one down",
            ),
            (_, None, Some(every)) => every.problem("only a burst repeats", "add `for`: how long each one lasts"),
            _ => {}
        }
        RateChange::read(table)
    };
    let items = value.list()?;
    let tables = items.iter().filter_map(Value::table);
    Some(tables.map(|table| change(&table)).collect())
}

pub(super) fn write(changes: &[RateChange]) -> Option<String> {
    (!changes.is_empty()).then(|| list(changes.iter().map(|change| change.write().inline())))
}

/// The rate of one producer over the time of a scenario. Times are nanoseconds, and rates records per second.
#[derive(Clone, Debug)]
pub struct RateCurve {
    /// The (time, rate) points of the piecewise linear curve that steps and ramps define, sorted by time. The first is
    /// at time 0.
    corners: Vec<(u64, f64)>,
    /// The bursts, which override the curve. Where they overlap, the last one applies.
    bursts: Vec<Burst>,
}

#[derive(Clone, Debug)]
struct Burst {
    at: u64,
    length: u64,
    every: Option<u64>,
    rate: f64,
}

/// An interval over which the rate is linear.
struct Stretch {
    end: u64,
    /// The rate at the start of the interval.
    rate: f64,
    /// Change of the rate per second.
    slope: f64,
}

impl RateCurve {
    /// Builds a curve with the initial rate `rate`. The changes may be in any order.
    pub fn new(rate: f64, changes: &[RateChange]) -> RateCurve {
        let mut changes: Vec<&RateChange> = changes.iter().collect();
        changes.sort_by_key(|change| change.at);
        let mut curve = RateCurve {
            corners: vec![(0, rate)],
            bursts: Vec::new(),
        };
        for change in changes {
            let (at, rate) = (nanos(change.at), change.rate);
            if let Some(length) = change.length {
                let (length, every) = (nanos(length), change.every.map(nanos).filter(|every| *every > 0));
                curve.bursts.push(Burst {
                    at,
                    length,
                    every,
                    rate,
                });
                continue;
            }
            let reached = curve.without_bursts(at).rate;
            let kept = curve.corners.partition_point(|(time, _)| *time <= at);
            curve.corners.truncate(kept);
            let end = at.saturating_add(change.over.map_or(0, nanos));
            curve.corners.extend([(at, reached), (end, rate)]);
        }
        curve
    }

    /// The expected number of records between two times.
    pub fn records(&self, from: u64, until: u64) -> f64 {
        self.stretches(from, until)
            .map(|(start, stretch)| stretch.records(start))
            .sum()
    }

    /// The highest rate between two times.
    pub fn peak(&self, from: u64, until: u64) -> f64 {
        let highest =
            |(start, stretch): (u64, Stretch)| stretch.rate + stretch.slope.max(0.0) * seconds(stretch.end - start);
        self.stretches(from, until).map(highest).fold(0.0, f64::max)
    }

    /// The time at which `records` records have become due, counting from `from`. `None` if that is `until` or later.
    pub fn time_of(&self, mut records: f64, from: u64, until: u64) -> Option<u64> {
        for (start, stretch) in self.stretches(from, until) {
            let within = stretch.records(start);
            if records < within {
                // Solves rate * t + slope * t² / 2 = records, in the form that also holds for a slope of 0.
                let Stretch { end, rate, slope } = stretch;
                let reached = libm::sqrt((rate * rate + 2.0 * slope * records).max(0.0));
                let time = (2e9 * records / (rate + reached)) as u64;
                return Some(start.saturating_add(time).min(end - 1).max(from + 1));
            }
            records -= within;
        }
        None
    }

    /// The linear intervals between two times, each with its start time.
    fn stretches(&self, mut from: u64, until: u64) -> impl Iterator<Item = (u64, Stretch)> {
        core::iter::from_fn(move || {
            let start = Some(from).filter(|from| *from < until)?;
            let mut stretch = self.without_bursts(start);
            for burst in &self.bursts {
                let (is_on, changes_at) = burst.state(start);
                stretch.end = stretch.end.min(changes_at);
                if is_on {
                    (stretch.rate, stretch.slope) = (burst.rate, 0.0);
                }
            }
            stretch.end = stretch.end.min(until);
            from = stretch.end;
            Some((start, stretch))
        })
    }

    fn without_bursts(&self, time: u64) -> Stretch {
        let next = self.corners.partition_point(|(corner, _)| *corner <= time);
        let (start, from) = self.corners[next - 1];
        let (end, to) = self.corners.get(next).copied().unwrap_or((u64::MAX, from));
        let slope = (to - from) / seconds((end - start).max(1));
        Stretch {
            end,
            rate: (from + slope * seconds(time - start)).max(0.0),
            slope,
        }
    }
}

impl Burst {
    /// Whether the burst is active at `time`, and when that next changes.
    fn state(&self, time: u64) -> (bool, u64) {
        let Some(since) = time.checked_sub(self.at) else {
            return (false, self.at);
        };
        let start = time - self.every.map_or(since, |every| since % every);
        match time - start < self.length {
            true => (true, start.saturating_add(self.length)),
            false => (false, self.every.map_or(u64::MAX, |every| start.saturating_add(every))),
        }
    }
}

impl Stretch {
    fn records(&self, start: u64) -> f64 {
        let length = seconds(self.end - start);
        ((self.rate + self.slope * length / 2.0) * length).max(0.0)
    }
}

pub(super) fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

fn seconds(nanos: u64) -> f64 {
    nanos as f64 / 1e9
}
