//! Evaluates a scenario's measure on a trial's time series.

mod miss;

use core::time::Duration;

use broker_core::sorted::SortedMap;
use reports::figures::Recovery;
use reports::numbers::{decimal, time};
use reports::record::{GroupSeries, Indicator, Measured};

use super::Series;
use super::samples::{Time, rank};
use crate::history::SimTime;
use crate::scenario::measures::{Aggregate, Measure, Quantity, Reading};
use crate::units::show_duration;

/// How long a trial was, and how long it should have been.
#[derive(Clone, Copy, Debug)]
pub struct Length {
    /// The scenario's: load and faults.
    pub duration: Duration,
    /// When the trial ended.
    pub end: SimTime,
    /// Whether a limit ended it.
    pub is_cut_off: bool,
}

impl Series {
    /// The figure of a trial of this length, and whether it keeps within its bounds.
    #[must_use]
    pub fn measured(&self, measure: &Measure, length: Length) -> Measured {
        let until = measure.end(length.duration);
        let end = Duration::from_nanos(length.end.0);
        let values = self.values(measure, until, end);
        let figure = values.as_ref().and_then(|values| match measure.sustained {
            Some(period) => {
                // A rate covers its bucket, but it takes two levels to span one.
                let buckets = (period.as_secs_f64() / self.bucket_seconds) as usize;
                let samples = buckets + usize::from(measure.quantity.reading() == Reading::Level);
                let samples = if length.is_cut_off {
                    samples
                } else {
                    samples.min(values.len())
                };
                sustained(measure, values, samples.max(1))
            }
            None => figure(measure, values),
        });
        let is_in_bounds = |value: f64| {
            measure.below.is_none_or(|below| value < below) && measure.above.is_none_or(|above| value > above)
        };
        // Of a trial that a limit ended the figure may still change, but what grew too large stays so.
        let may_change = length.is_cut_off && end < until;
        let is_final = match (measure.aggregate, measure.quantity.reading()) {
            (None, Reading::Count) => measure
                .below
                .is_some_and(|below| figure.is_some_and(|f| f.value >= below)),
            (None, _) => true,
            (Some(_), _) => false,
        };
        // Counted from the request, a time is only a lower bound: it can exceed a limit, but not prove that one was kept.
        let is_from_request = self.times.is_from_request(measure.quantity, measure.of.as_deref());
        let recoveries = match measure.quantity {
            Quantity::Recovery => self.recoveries_in(measure, until).unwrap_or_default(),
            _ => Vec::new(),
        };
        let lower_bound_cause = if is_from_request {
            Some(
                "that counts from the Produce request, \
                 because the records' timestamps do not show when `send` was called",
            )
        } else if recoveries.iter().any(|recovery| !recovery.is_recovered) {
            Some("the load ended first, so raise `duration` to see all of it")
        } else {
            self.hidden_outage(&recoveries)
        };
        let is_lower_bound = lower_bound_cause.is_some();
        let is_met = match figure {
            _ if !measure.is_bounded() => Some(true),
            Some(figure) if is_lower_bound && measure.below.is_none_or(|below| figure.value < below) => None,
            Some(figure) if is_in_bounds(figure.value) => (!may_change).then_some(true),
            Some(_) => (!may_change || is_final).then_some(false),
            None => (!length.is_cut_off).then_some(false),
        };
        let (bounds, window) = (measure.bounds(), measure.window());
        let space = if window.is_empty() { "" } else { " " };
        let wanted = if measure.is_bounded() {
            format!(", {bounds} wanted{space}{window}")
        } else {
            format!("{space}{window}")
        };
        let what = measure.to_string();
        let evidence = match (figure, lower_bound_cause) {
            (None, _) => format!("{what} was never measured{wanted}"),
            (Some(Figure { value, .. }), Some(cause)) => {
                format!("{what} was at least {}{wanted}; {cause}", time(value))
            }
            (Some(Figure { value, at, .. }), None) => {
                let shown = |value: f64| match measure.quantity.reading() {
                    Reading::Rate if measure.quantity.unit() == "MB/s" => format!("{} MB/s", decimal(value)),
                    Reading::Rate => format!("{}/s", decimal(value)),
                    _ if measure.quantity.is_duration() => time(value),
                    _ => decimal(value),
                };
                let worst = values.as_deref().and_then(greatest);
                let worst = worst.filter(|_| at.is_none() && measure.quantity.reading() == Reading::Time);
                let worst = worst.map_or_else(String::new, |worst| {
                    let at = worst.at.map_or_else(String::new, |at| format!(" at {} s", decimal(at)));
                    format!(" (at most {}{at})", shown(worst.value))
                });
                let at = at.map_or_else(String::new, |at| format!(" at {} s", decimal(at)));
                match measure.sustained.map(show_duration) {
                    Some(period) => format!("{what} had been {} or worse for {period}{at}{wanted}", shown(value)),
                    None => format!("{what} was {}{at}{worst}{wanted}", shown(value)),
                }
            }
        };
        let figure = figure.filter(|_| !is_lower_bound || is_met.is_some());
        Measured {
            what,
            unit: measure.quantity.unit().to_owned(),
            bounds,
            window,
            value: figure.map(|figure| figure.value),
            at: figure.and_then(|figure| figure.at),
            is_met,
            evidence,
        }
    }

    /// The same for a trial that is judged from the wire. That shows retries and dead letters only for share groups.
    pub(crate) fn measured_from_wire(&self, measure: &Measure, length: Length) -> Measured {
        let measured = self.measured(measure, length);
        let is_shown = |name: &String| self.operations.share_groups.iter().any(|share| share.group == *name);
        let mut groups = self.groups.iter().map(|series| &series.group);
        let is_hidden = matches!(measure.quantity, Quantity::Retried | Quantity::DeadLettered)
            && !measure.of.as_ref().map_or_else(|| groups.all(is_shown), is_shown);
        let evidence = if is_hidden {
            format!("{measure} cannot be seen in a consumer group's requests; bound `acked(TOPIC)` instead")
        } else if measure.quantity == Quantity::ProduceRetries {
            format!("{measure} cannot be seen in a producer's requests; bound `produce_errors()` instead")
        } else {
            return measured;
        };
        Measured {
            value: None,
            at: None,
            is_met: (!measure.is_bounded()).then_some(true),
            evidence,
            ..measured
        }
    }

    /// The values that a measure looks at, up to `until`, of a trial that ended at `end`; none if whose they should be never
    /// appeared.
    fn values(&self, measure: &Measure, until: Duration, end: Duration) -> Option<Vec<Figure>> {
        let of = measure.of.as_deref();
        let times = match measure.quantity {
            Quantity::Unowned => self.unowned(of)?,
            Quantity::Recovery => {
                let figure = |recovery: &Recovery| Figure {
                    value: recovery.seconds * 1e3,
                    at: Some(rounded(recovery.at + recovery.seconds)),
                    count: 1,
                };
                return Some(self.recoveries_in(measure, until)?.iter().map(figure).collect());
            }
            quantity if quantity.reading() == Reading::Time => self.times.of(quantity, of)?,
            quantity => {
                let buckets = self.buckets(quantity, of)?;
                return Some(self.meant(measure, &buckets, until, end));
            }
        };
        let (from, until) = (SimTime::after(measure.from), SimTime::after(until));
        let times = times.into_iter().filter(|time| from <= time.at && time.at <= until);
        let figure = |time: Time| Figure {
            value: time.millis(),
            at: Some(rounded(time.at.seconds())),
            count: time.count,
        };
        Some(times.map(figure).collect())
    }

    /// The recoveries from the faults that began in a measure's period.
    fn recoveries_in(&self, measure: &Measure, until: Duration) -> Option<Vec<Recovery>> {
        let period = measure.from.as_secs_f64()..=until.as_secs_f64();
        let mut recoveries = self.recoveries_of(measure.of.as_deref()?)?;
        recoveries.retain(|recovery| period.contains(&recovery.at));
        Some(recoveries)
    }

    /// A value for each bucket; none if whose it should be never appeared.
    fn buckets(&self, quantity: Quantity, of: Option<&str>) -> Option<Vec<f64>> {
        let buckets = self.throughput.produced.len();
        let sum = |series: &mut dyn Iterator<Item = &[f64]>| {
            let mut total = vec![0.0; buckets];
            for values in series {
                total.iter_mut().zip(values).for_each(|(total, value)| *total += value);
            }
            total
        };
        let groups: Vec<&GroupSeries> = self
            .groups
            .iter()
            .filter(|group| of.is_none_or(|of| of == group.group))
            .collect();
        let of_groups = |of_group: &dyn Fn(&GroupSeries) -> Vec<f64>| {
            let all: Vec<Vec<f64>> = groups.iter().map(|group| of_group(group)).collect();
            let is_there = of.is_none() || !groups.is_empty();
            is_there.then(|| sum(&mut all.iter().map(Vec::as_slice)))
        };
        let whole = |rates: &[f64]| rates.iter().map(|rate| (rate * self.bucket_seconds).round()).collect();
        // The sum of the series with the name that is asked for, in a unit of this size.
        let of_named = |series: &mut dyn Iterator<Item = (&String, &Vec<u64>)>, unit: f64| {
            let named = series.filter(|(name, _)| of.is_none_or(|of| of == *name));
            let in_unit = |values: &Vec<u64>| values.iter().map(|value| *value as f64 / unit).collect();
            let all: Vec<Vec<f64>> = named.map(|(_, values)| in_unit(values)).collect();
            (of.is_none() || !all.is_empty()).then(|| sum(&mut all.iter().map(Vec::as_slice)))
        };
        let indicated = |indicator: Indicator| {
            let series = self.operations.indicators.iter().filter(|it| it.indicator == indicator);
            of_named(&mut series.map(|it| (&it.of, &it.values)), 1.0)
        };
        let shares = self.operations.share_groups.iter();
        let network = self.operations.network.iter();
        match quantity {
            Quantity::Lag => self.lag_of(of?),
            Quantity::Sent | Quantity::Acked | Quantity::Consumed | Quantity::Committed => {
                let rates = self.counts_of(quantity, of);
                Some(rates.into_iter().map(|count| count / self.bucket_seconds).collect())
            }
            Quantity::CrossZone => {
                let bytes = self.counts_of(quantity, of).into_iter();
                Some(bytes.map(|bytes| bytes / 1e6 / self.bucket_seconds).collect())
            }
            Quantity::OffsetLag => of_named(&mut self.offset_lags.iter(), 1.0),
            Quantity::TimeLag => indicated(Indicator::TimeLag),
            Quantity::UnderReplicated => indicated(Indicator::UnderReplicated),
            Quantity::Offline => indicated(Indicator::Offline),
            Quantity::Failed | Quantity::Unknown | Quantity::ProduceErrors | Quantity::ProduceRetries => {
                Some(self.counts_of(quantity, of))
            }
            Quantity::Processed => of_groups(&|group| group.processed.clone()),
            Quantity::Retried => of_groups(&|group| whole(&group.retried)),
            Quantity::DeadLettered => of_groups(&|group| whole(&group.dead_lettered)),
            Quantity::Stored => of_named(&mut self.storage.iter().map(|disk| (&disk.node, &disk.bytes)), 1e6),
            Quantity::ThrottleTime => {
                let throttles = self.operations.throttles.iter();
                let named = throttles.filter(|it| of.is_none_or(|of| of == it.client));
                let longest = |bucket| named.clone().map(|it| it.millis[bucket]).max().unwrap_or(0) as f64;
                Some((0..buckets).map(longest).collect())
            }
            Quantity::Reassigning | Quantity::LeftToCopy => {
                let mut moves = self.operations.moves.iter().map(|it| match quantity {
                    Quantity::Reassigning => (&it.topic, &it.partitions),
                    _ => (&it.topic, &it.records),
                });
                Some(of_named(&mut moves, 1.0).unwrap_or_else(|| vec![0.0; buckets]))
            }
            Quantity::InFlight => of_named(&mut shares.map(|share| (&share.group, &share.in_flight)), 1.0),
            Quantity::Redelivered => {
                let totals = of_named(&mut shares.map(|share| (&share.group, &share.redelivered)), 1.0)?;
                let before = [&0.0].into_iter().chain(&totals);
                Some(
                    totals
                        .iter()
                        .zip(before)
                        .map(|(total, before)| total - before)
                        .collect(),
                )
            }
            Quantity::BytesIn => of_named(&mut network.map(|card| (&card.node, &card.received)), 1e6),
            Quantity::BytesOut => of_named(&mut network.map(|card| (&card.node, &card.sent)), 1e6),
            Quantity::PublishLatency
            | Quantity::EndToEndLatency
            | Quantity::ProcessedLatency
            | Quantity::Gap
            | Quantity::Pause
            | Quantity::Recovery
            | Quantity::Unowned => None,
            Quantity::Rebalances => of_groups(&|group| {
                let mut counts = vec![0.0; buckets];
                for time in &group.rebalances {
                    let bucket = (time / self.bucket_seconds).ceil() as usize;
                    if let Some(count) = counts.get_mut(bucket.saturating_sub(1)) {
                        *count += 1.0;
                    }
                }
                counts
            }),
        }
    }

    /// That of a consumer group's committed positions; else of what consumers of this name have got.
    pub(super) fn lag_of(&self, name: &str) -> Option<Vec<f64>> {
        let group = self.groups.iter().filter(|group| group.group == name);
        let committed: Vec<&[u64]> = group.flat_map(|group| &group.lag).map(|lag| &lag.records[..]).collect();
        let got = self.lag.iter().filter(|lag| lag.consumer == name);
        let got: Vec<&[u64]> = got.map(|lag| &lag.records[..]).collect();
        let series = if committed.is_empty() { got } else { committed };
        let first = series.first()?;
        let total = |bucket| series.iter().map(|records| records[bucket]).sum::<u64>() as f64;
        Some((0..first.len()).map(total).collect())
    }

    pub(super) fn counts_of(&self, quantity: Quantity, of: Option<&str>) -> Vec<f64> {
        let mut total = vec![0.0; self.throughput.produced.len()];
        for ((counted, name), counts) in &self.counts {
            if *counted == quantity && of.is_none_or(|of| of == name) {
                total
                    .iter_mut()
                    .zip(counts)
                    .for_each(|(total, count)| *total += *count as f64);
            }
        }
        total
    }

    /// The times in which partitions had no owner; none if the group never owned one.
    fn unowned(&self, of: Option<&str>) -> Option<Vec<Time>> {
        let end = self.throughput.produced.len() as f64 * self.bucket_seconds;
        let mut times = Vec::new();
        let mut is_there = false;
        for group in self.groups.iter().filter(|group| of.is_none_or(|of| of == group.group)) {
            // At the end of a trial the group is there, or has gone for good.
            let last = group.owners.iter().map(|band| band.to).fold(0.0, f64::max);
            let mut free: SortedMap<&str, f64> = SortedMap::new();
            for band in &group.owners {
                is_there = true;
                let since = free.entry(&band.partition).or_insert(band.from);
                times.extend(Time::between(*since, band.from));
                *since = since.max(band.to);
            }
            times.extend(free.values().filter_map(|since| Time::between(*since, last.min(end))));
        }
        times.sort_by_key(|time| time.at);
        is_there.then_some(times)
    }

    /// Those of the values for each bucket that a measure means.
    fn meant(&self, measure: &Measure, values: &[f64], until: Duration, end: Duration) -> Vec<Figure> {
        let width = Duration::from_secs_f64(self.bucket_seconds);
        let begin = |bucket: usize| width * bucket as u32;
        let (from, until) = (measure.from.min(end), until.min(end));
        let close = |bucket: usize| width * (bucket as u32 + 1);
        let read_at = |bucket: usize| close(bucket).min(end);
        let is_meant = |bucket: &usize| match measure.quantity.reading() {
            Reading::Level | Reading::Time => read_at(*bucket) >= from && read_at(*bucket) <= until,
            Reading::Rate => begin(*bucket) >= from && close(*bucket) <= until,
            Reading::Count => begin(*bucket) < until && close(*bucket) > from,
        };
        let mut meant: Vec<usize> = (0..values.len()).filter(is_meant).collect();
        if meant.is_empty() {
            // A time shorter than a bucket is as the bucket that it ends in.
            meant.extend((0..values.len()).find(|bucket| close(*bucket) >= until));
        }
        let figure = |bucket: usize| Figure {
            value: values[bucket],
            at: Some(rounded(read_at(bucket).as_secs_f64())),
            count: 1,
        };
        meant.into_iter().map(figure).collect()
    }
}

/// What a measure makes of its values.
fn figure(measure: &Measure, values: &[Figure]) -> Option<Figure> {
    let of_all = |value: f64| {
        Some(Figure {
            value,
            at: None,
            count: 1,
        })
    };
    let total = || {
        values
            .iter()
            .map(|figure| figure.value * figure.count as f64)
            .sum::<f64>()
    };
    let mean = || total() / values.iter().map(|figure| figure.count).sum::<u64>() as f64;
    if values.is_empty() {
        // That nobody waited is good to know; that no record was timed is not.
        return measure.quantity.is_wait().then_some(Figure {
            value: 0.0,
            at: None,
            count: 1,
        });
    }
    let share = |share: f64| {
        let mut sorted = values.to_vec();
        sorted.sort_by(|a, b| a.value.total_cmp(&b.value));
        of_all(rank(&sorted, share, |figure| figure.count).value)
    };
    let least = || {
        values
            .iter()
            .copied()
            .reduce(|a, b| if b.value < a.value { b } else { a })
    };
    let figure = match (measure.quantity.reading(), measure.aggregate) {
        (Reading::Count, _) => of_all(total()),
        (_, Some(Aggregate::Mean)) => of_all(mean()),
        (_, Some(Aggregate::Last)) => values.last().copied(),
        (_, Some(Aggregate::Max)) => greatest(values),
        (_, Some(Aggregate::Min)) => least(),
        (_, Some(Aggregate::P50)) => share(0.5),
        (_, Some(Aggregate::P95)) => share(0.95),
        (_, Some(Aggregate::P99)) => share(0.99),
        (_, Some(Aggregate::P999)) => share(0.999),
        (Reading::Rate, None) if !measure.is_bounded() => of_all(mean()),
        (_, None) if measure.quantity.is_wait() || !measure.is_bounded() => greatest(values),
        (_, None) => {
            let low = least().filter(|low| measure.above.is_some_and(|above| low.value <= above));
            low.or_else(|| match measure.below {
                Some(_) => greatest(values),
                None => least(),
            })
        }
    }?;
    Some(Figure {
        value: rounded(figure.value),
        ..figure
    })
}

/// The worst value that held for so many samples in a row, at the time of the last of them.
fn sustained(measure: &Measure, values: &[Figure], samples: usize) -> Option<Figure> {
    let held = |mildest: fn(f64, f64) -> f64| {
        values.windows(samples).map(move |window| Figure {
            value: rounded(window.iter().map(|figure| figure.value).fold(window[0].value, mildest)),
            ..window[samples - 1]
        })
    };
    let low = held(f64::max).min_by(|a, b| a.value.total_cmp(&b.value))?;
    if measure.below.is_none() || measure.above.is_some_and(|above| low.value <= above) {
        return Some(low);
    }
    held(f64::min).min_by(|a, b| b.value.total_cmp(&a.value))
}

/// Of equal ones the first.
fn greatest(values: &[Figure]) -> Option<Figure> {
    values
        .iter()
        .copied()
        .reduce(|a, b| if b.value > a.value { b } else { a })
}

#[derive(Clone, Copy, Debug)]
struct Figure {
    value: f64,
    /// In seconds, if one moment has it.
    at: Option<f64>,
    /// How many records or buckets it stands for.
    count: u64,
}

/// Rounded to thousandths, so that the number is the same when it is read back from JSON.
pub(super) fn rounded(value: f64) -> f64 {
    (value * 1e3).round() / 1e3
}

#[cfg(test)]
mod tests;
