//! Combines a [`Gatherer`]'s data with the model into the exact values of a trial, and downsamples those into the
//! series of its run record.

use core::mem::take;

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::TopicPartition;
use reports::record::{
    DiskSeries, Indicator, IndicatorSeries, LagRange, LagSeries, MoveSeries, NetworkSeries, StableSeries,
    ThrottleSeries, Throughput,
};
use sim_check::view::{Log, Reader, View};
use sim_events::history::SimTime;
use sim_scenario::scenario::measures::Quantity;

use super::buckets::Buckets;
use super::exact::{Exact, curve_kind_of};
use super::groups::programs;
use super::readers::{Position, Readers};
use super::steps::{MILLISECOND, Steps};
use super::{Conditions, Gatherer, MAX_BUCKETS, Series, Times};

impl Gatherer {
    /// Returns the series of a trial that ended at `end`, which must not be before its last event. `times` has the
    /// trial's latencies.
    pub fn finish(mut self, model: View<'_>, conditions: Conditions, end: SimTime, times: Times) -> Series {
        let logs = model.logs();
        let drawn_until = if self.is_drawn { end } else { SimTime(0) };
        let buckets = Buckets::covering(drawn_until, self.interval, MAX_BUCKETS);
        let mut exact = Exact {
            end,
            interval: self.interval,
            sends: take(&mut self.sends).finish(model, end),
            programs: self
                .names
                .clients
                .iter()
                .map(|(node, index)| (*node, self.names.programs[*index].clone()))
                .collect(),
            ..Exact::default()
        };
        let mut series = Series {
            bucket_seconds: buckets.seconds(),
            healed_at: self.healed.map(SimTime::seconds),
            faults: take(&mut self.bands).finish(end, &self.names),
            conditions,
            times,
            ..Series::default()
        };
        self.add_counts(&logs, &mut exact);
        series.counts = counts(&exact, buckets);
        self.add_readers(model, &logs, &mut exact, &mut series, buckets);
        self.add_operations(&mut exact, &mut series, buckets);
        self.add_members(model, &mut exact, &mut series, buckets);
        if self.is_drawn {
            series.pending = buckets.levels(&pending(&exact));
            self.add_stable_series(&logs, &mut series, buckets);
            series.latencies = series.times.series(buckets);
            series.operations.indicators.extend(indicators(&exact, buckets));
            series.operations.indicators.extend(self.requests.series(buckets));
            series.add_throughput(&exact, buckets);
            series.add_lag_totals(&exact, buckets);
        }
        series.times.exact = Some(Box::new(exact));
        series
    }

    /// Adds the programs' counters, and the records committed in each topic.
    fn add_counts(&mut self, logs: &SortedMap<TopicPartition, Log>, exact: &mut Exact) {
        for ((quantity, program), total) in take(&mut self.work) {
            exact.add(quantity, program.map_or("", |index| &self.names.programs[index]), total);
        }
        let mut topics: SortedMap<String, Vec<_>> = SortedMap::new();
        for (partition, log) in logs {
            let name = self.names.topics.get(&partition.topic).map(ToString::to_string);
            topics.entry(name.unwrap_or_default()).or_default().push(log);
        }
        for (topic, partitions) in topics {
            let total = |reader| Steps::sum(&Vec::from_iter(partitions.iter().map(|log| log.total(reader))));
            let committed = total(Reader::ReadUncommitted);
            let written = if partitions.iter().any(|log| log.has_transactions()) {
                total(Reader::Group)
            } else {
                committed.clone()
            };
            exact.add(Quantity::Committed, &topic, committed);
            exact.written.insert(topic, written);
        }
    }

    fn add_readers(
        &mut self,
        model: View<'_>,
        logs: &SortedMap<TopicPartition, Log>,
        exact: &mut Exact,
        series: &mut Series,
        buckets: Buckets,
    ) {
        let mut readers = Readers {
            exact,
            names: &self.names,
            logs,
            buckets,
            has_all_lags: self.has_all_lags,
            strides: SortedMap::new(),
            peaks: Vec::new(),
            work: Vec::new(),
        };
        let histories = model.groups(readers.exact.end);
        let members = SortedSet::from_iter(histories.values().flat_map(|group| programs(group, &self.names)));
        let consumers: SortedSet<usize> = self.consumers.keys().copied().collect();
        let received = |program: usize| self.consumers.get(&program).map(|consumer| &consumer.received);
        series.groups = take(&mut self.consumer_groups).finish(model, histories, &mut readers, received);
        let mut share_lags = Vec::new();
        for (id, group) in take(&mut self.share_groups) {
            let name = id.to_string();
            if self.is_detailed {
                series
                    .operations
                    .share_groups
                    .push(group.deliveries(&name, &mut readers, &mut share_lags));
            }
            let subscribed = model.subscribed_partitions(&id, true);
            series.groups.push(group.finish(model, name, &subscribed, &mut readers));
        }
        for (program, mut consumer) in take(&mut self.consumers) {
            let is_plain = !members.contains(&program) && !consumer.positions.is_empty();
            let name = &self.names.programs[program];
            let may_be_measured = self.is_detailed && readers.exact.get(Quantity::Lag, name).is_none();
            if !is_plain && !self.is_drawn && !may_be_measured {
                continue;
            }
            for partition in model.consumed_partitions(name) {
                consumer.positions.entry(partition).or_default();
            }
            let positions = Vec::from_iter(consumer.positions.iter().map(Position::new));
            let reader = if consumer.reads_committed {
                Reader::ReadCommitted
            } else {
                Reader::ReadUncommitted
            };
            for lag in readers.add_lag(name, &positions, reader) {
                series.lag.push(LagSeries {
                    consumer: name.clone(),
                    partition: lag.partition,
                    records: lag.records,
                });
            }
            if is_plain {
                readers.add_deliveries(model, name, &positions, &[&consumer.received], consumer.reads_committed);
            }
        }
        series.lag.extend(share_lags);
        readers.add_useful_work(&series.conditions, &consumers);
        series.strides = readers.strides;
        series.operations.partition_lag_peaks = readers.peaks;
    }

    fn add_operations(&mut self, exact: &mut Exact, series: &mut Series, buckets: Buckets) {
        let operations = &mut series.operations;
        for (node, stored) in take(&mut self.disks) {
            series.storage.push(DiskSeries {
                node: self.names.node(node),
                bytes: buckets.levels(&stored.bytes),
                segments: buckets.levels(&stored.segments),
                deletions: stored.deletions.iter().map(|time| time.seconds()).collect(),
            });
            exact.add(Quantity::Stored, &self.names.node(node), stored.bytes);
        }
        for (node, [received, sent]) in take(&mut self.network) {
            let name = self.names.node(node);
            operations.network.push(NetworkSeries {
                node: name.clone(),
                received: buckets.integer_rates(&received),
                sent: buckets.integer_rates(&sent),
            });
            exact.add(Quantity::BytesIn, &name, received);
            exact.add(Quantity::BytesOut, &name, sent);
        }
        for (topic, [partitions, records]) in take(&mut self.moves.topics) {
            let name = self.names.topic(topic);
            operations.moves.push(MoveSeries {
                topic: name.clone(),
                partitions: buckets.levels(&partitions),
                records: buckets.levels(&records),
            });
            exact.add(Quantity::Reassigning, &name, partitions);
            exact.add(Quantity::LeftToCopy, &name, records);
        }
        operations.moves.sort_by(|one, other| one.topic.cmp(&other.topic));
        for (topic, [under_replicated, offline]) in take(&mut self.health.topics) {
            exact.add(Quantity::UnderReplicated, &self.names.topic(topic), under_replicated);
            exact.add(Quantity::Offline, &self.names.topic(topic), offline);
        }
        for (node, throttle) in take(&mut self.throttles) {
            let name = self
                .names
                .program(node)
                .cloned()
                .unwrap_or_else(|| self.names.instance(node));
            exact.add(Quantity::ThrottleTime, &name, throttle.finish());
        }
        for (client, millis) in exact.each(Quantity::ThrottleTime) {
            operations.throttles.push(ThrottleSeries {
                client: client.clone(),
                millis: buckets.highest(millis),
            });
        }
        if exact.first_rise(Quantity::CrossZone).is_some() {
            operations.cross_zone = buckets.integer_rates(&exact.total(Quantity::CrossZone));
        }
    }

    fn add_members(&self, model: View<'_>, exact: &mut Exact, series: &mut Series, buckets: Buckets) {
        for workers in model.workers() {
            let pods = self.pods.of(workers, exact.end);
            if self.is_drawn && workers.autoscale.is_some() {
                let mut drawn = IndicatorSeries::new(Indicator::Members, workers.group.clone(), buckets.levels(&pods));
                drawn.highest = buckets.highest(&pods);
                series.operations.indicators.push(drawn);
            }
            exact.add(Quantity::Members, &workers.group, pods);
        }
    }

    /// Adds the last stable offset and the high watermark of each partition that had transactions.
    fn add_stable_series(&self, logs: &SortedMap<TopicPartition, Log>, series: &mut Series, buckets: Buckets) {
        let mut by_name = SortedMap::new();
        for (partition, log) in logs.iter().filter(|(_, log)| log.has_transactions()) {
            let name = self.names.partition(*partition);
            let stable = log.last_stable_offset();
            let gaps = log.high_watermark().combine(&stable, |end, stable| end - stable);
            series
                .operations
                .stable_gap_peaks
                .insert(name.to_string(), buckets.highest(&gaps));
            let offsets = StableSeries {
                partition: name.to_string(),
                last_stable_offset: buckets.levels(&stable),
                high_watermark: buckets.levels(log.high_watermark()),
            };
            by_name.insert(name, offsets);
        }
        series.stable = by_name.into_values().collect();
    }
}

impl Series {
    fn add_throughput(&mut self, exact: &Exact, buckets: Buckets) {
        self.throughput = Throughput {
            produced: buckets.rates(&exact.total(Quantity::Sent)),
            committed: buckets.rates(&exact.total(Quantity::Committed)),
            consumed: buckets.rates(&exact.total(Quantity::Consumed)),
        };
        self.operations.useful_throughput = useful_rates(exact, buckets);
        self.operations.useful_range = buckets.ranges(|parts| useful_rates(exact, parts));
        self.operations.processed_range = buckets.ranges(|parts| parts.rates(&exact.total(Quantity::Processed)));
    }

    /// Recomputes the useful throughput. Duplicates are known only once the checks have finished, which is after the
    /// series were built.
    pub(super) fn redraw_useful_work(&mut self) {
        let Some(exact) = &self.times.exact else { return };
        let buckets = Buckets::covering(exact.end, exact.interval, MAX_BUCKETS);
        self.operations.useful_throughput = useful_rates(exact, buckets);
        self.operations.useful_range = buckets.ranges(|parts| useful_rates(exact, parts));
    }

    fn add_lag_totals(&mut self, exact: &Exact, buckets: Buckets) {
        for (name, lag) in exact.each(Quantity::Lag) {
            let mut range = LagRange::default();
            range.of.clone_from(name);
            range.lowest = buckets.lowest(lag);
            range.highest = buckets.highest(lag);
            self.operations.lag_ranges.push(range);
        }
        for (name, offsets) in exact.each(Quantity::OffsetLag) {
            self.offset_lags.insert(name.clone(), buckets.levels(offsets));
        }
    }
}

/// The number of sends without a result, over time.
fn pending(exact: &Exact) -> Steps {
    let results = [Quantity::Acked, Quantity::Failed, Quantity::Unknown].map(|quantity| exact.total(quantity));
    let ended = Steps::sum(results.iter().map(|total| &**total));
    exact
        .total(Quantity::Sent)
        .combine(&ended, |sent, ended| (sent - ended).max(0))
}

fn useful_rates(exact: &Exact, buckets: Buckets) -> Vec<f64> {
    let mut useful = vec![0.0; buckets.count()];
    for (total, weight) in &exact.useful {
        for (sum, rate) in useful.iter_mut().zip(buckets.rates(total)) {
            *sum += rate * weight;
        }
    }
    useful.into_iter().map(super::rounded).collect()
}

/// Computes [`Series::counts`]. At this point, `exact` must contain only running totals.
fn counts(exact: &Exact, buckets: Buckets) -> SortedMap<(Quantity, String), Vec<u64>> {
    let mut all = SortedMap::new();
    for (key, total) in &exact.quantities {
        let mut counts = buckets.counts(total);
        counts.truncate(buckets.of(total.last_changed()) + 1);
        all.insert(key.clone(), counts);
    }
    all
}

fn indicators(exact: &Exact, buckets: Buckets) -> Vec<IndicatorSeries> {
    let mut all = Vec::new();
    for (indicator, quantity, unit) in [
        (Indicator::UnderReplicated, Quantity::UnderReplicated, 1),
        (Indicator::Offline, Quantity::Offline, 1),
        (Indicator::TimeLag, Quantity::TimeLag, MILLISECOND),
    ] {
        let in_unit = |value: i64| (value as u64 + unit / 2) / unit;
        for (name, steps) in exact.each(quantity) {
            let mut series = IndicatorSeries::new(indicator, name.clone(), Vec::new());
            for curve in buckets.curves(steps, curve_kind_of(quantity)) {
                series.values.push(in_unit(curve.last().1));
                series.highest.push(in_unit(curve.highest().1));
            }
            if series.highest == series.values {
                series.highest.clear();
            }
            all.push(series);
        }
    }
    for (indicator, quantity) in [
        (Indicator::ProduceErrors, Quantity::ProduceErrors),
        (Indicator::ProduceRetries, Quantity::ProduceRetries),
    ] {
        for (name, total) in exact.each(quantity) {
            all.push(IndicatorSeries::new(indicator, name.clone(), buckets.counts(total)));
        }
    }
    all
}
