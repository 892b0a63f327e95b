//! Warnings about a load that the consumers or the hardware cannot sustain.

use reports::numbers::{decimal, size};
use sim_events::checks::Check;

use super::Lint;
use crate::scenario::measures::Quantity;
use crate::scenario::traffic::Reader;
use crate::scenario::{ProducerGroup, Topic};

impl<'a> Lint<'a> {
    pub(super) fn load(&mut self) {
        let scenario = self.scenario;
        // A scenario with `expect` or `compare` often overloads something on purpose, to show the effect or the cure.
        if self.expects_anything() || scenario.compare.is_some() {
            return;
        }
        // A scenario with measures sets its own requirements on throughput.
        if scenario.measures.is_empty() {
            self.bandwidth();
        }
        let is_forbidden = scenario.forbid.iter().any(|id| id == Check::Overload.id());
        if self.expects(Check::Overload) || self.requires(Quantity::Lag) || is_forbidden {
            return;
        }
        self.overloads(|_| true);
    }

    /// Warns of each selected group, or plain consumer, that is too slow for its load.
    pub(super) fn overloads(&mut self, is_selected: impl Fn(&Reader<'_>) -> bool) {
        let readers: Vec<Reader<'_>> = self.scenario.readers().collect();
        for reader in readers.iter().filter(|reader| is_selected(reader)) {
            let shares_work =
                |it: &&Reader<'_>| it.path == reader.path || it.group.is_some() && it.group == reader.group;
            let members: Vec<&Reader<'_>> = readers.iter().filter(shares_work).collect();
            if members[0].path == reader.path && members.iter().all(|member| member.seconds_per_record > 0.0) {
                self.overload(&members);
            }
        }
    }

    /// Warns if the sticky partitioner sends keyless records to one group member at a time, so that lag rises and falls
    /// although the group has spare capacity.
    pub(super) fn uneven_load(&mut self) {
        /// A backlog that drains in fewer seconds than this is not worth a warning.
        const NOTICEABLE: f64 = 3.0;
        let scenario = self.scenario;
        if self.expects_anything() || scenario.compare.is_some() {
            return;
        }
        for (index, producers) in scenario.producers.iter().enumerate() {
            let Some(run) = producers.sticky_run() else { continue };
            let rate = producers.rate / producers.topics.len() as f64;
            for reader in scenario.readers().filter(|reader| !reader.is_share) {
                let is_written = |topic: &&&Topic| producers.topics.contains(&topic.name);
                let Some(topic) = reader.topics.iter().find(is_written) else {
                    continue;
                };
                let speed = f64::from(reader.tasks) / reader.seconds_per_record;
                let capacity = speed * f64::from(reader.count.min(topic.partitions));
                let backlog = run as f64 * (1.0 - speed / rate);
                if speed >= rate || backlog / speed < NOTICEABLE || capacity <= rate * f64::from(producers.count) {
                    continue;
                }
                let message = format!(
                    "records without a key go to one partition at a time, about {run} in a row: one instance of `{}` \
                     then gets {} records/s from `{}` and can process {}, while others idle",
                    reader.name,
                    show_rate(rate),
                    producers.name,
                    show_rate(speed)
                );
                let hint =
                    "spread them with `keys = { distribution = \"uniform\", count = 1000 }`, or lower `batch.size`";
                self.add(&format!("producers.{index}.keys"), message, hint);
            }
        }
    }

    fn bandwidth(&mut self) {
        let scenario = self.scenario;
        if scenario.producers.iter().any(|group| group.stop.is_some()) {
            return;
        }
        let hardware = &scenario.cluster.hardware;
        let written: f64 = scenario.topics.iter().map(|topic| self.written(topic)).sum();
        let per_broker = written / f64::from(scenario.cluster.brokers);
        for (key, limit) in [
            ("nic", hardware.nic_bytes_per_sec),
            (
                "disk",
                hardware.disk_bytes_per_sec.saturating_mul(hardware.disks.into()),
            ),
        ] {
            if per_broker > limit as f64 {
                let message = format!(
                    "with replication each broker takes in {}/s, but its `{key}` carries {}/s",
                    size(per_broker as u64),
                    size(limit)
                );
                let hint = format!("lower the load, compress it, add brokers, or raise `{key}`");
                self.add(&format!("cluster.hardware.{key}"), message, hint);
            }
        }
    }

    /// Warns if `members`, which share the partitions of their topics, are too slow for their load.
    fn overload(&mut self, members: &[&Reader<'a>]) {
        let scenario = self.scenario;
        let first = members[0];
        let is_read = |topic: &&Topic| members.iter().any(|member| member.topics.contains(topic));
        let topics: Vec<&Topic> = scenario.topics.iter().filter(is_read).collect();
        let partitions: u32 = topics.iter().map(|topic| scenario.max_partitions(topic)).sum();

        // Outside share groups, each partition has one consumer. In the best case, the fastest members get the
        // partitions.
        let speed = |member: &Reader<'_>| f64::from(member.tasks) / member.seconds_per_record;
        let speeds = members
            .iter()
            .flat_map(|it| core::iter::repeat_n(speed(it), it.count as usize));
        let mut speeds: Vec<f64> = speeds.collect();
        speeds.sort_by(|a, b| b.total_cmp(a));
        let busy = if first.is_share {
            speeds.len()
        } else {
            partitions as usize
        };
        let capacity: f64 = speeds.iter().take(busy).sum();

        let start = members.iter().map(|member| member.start).min().unwrap_or_default();
        let time = (scenario.duration.saturating_sub(start) + scenario.settle).as_secs_f64();
        // Returns the offending rate, if any: that of producers that never stop, or of a burst that cannot be drained
        // in time.
        let excess = |topics: &[&Topic], share: fn(&ProducerGroup) -> f64, capacity: f64| {
            let writers = topics.iter().flat_map(|topic| scenario.writers(topic));
            let (mut steady, mut records) = (0.0, 0.0);
            for group in writers.filter(|group| group.backpressure.is_none() && self.accepts(group)) {
                if group.stop.is_none() && group.schedule.is_empty() {
                    steady += group.rate_per_topic() * share(group);
                }
                records += group.records(start, scenario.duration) * share(group) / group.topics.len() as f64;
            }
            let mean = records / scenario.duration.saturating_sub(start).as_secs_f64();
            match records > capacity * time {
                true => Some(mean.max(steady)),
                false => (steady > capacity * 1.001).then_some(steady),
            }
        };

        let name = first.group.unwrap_or(first.name);
        let hottest = topics.iter().filter(|_| !first.is_share).find_map(|topic| {
            let rate = excess(&[topic], ProducerGroup::hottest_share, speeds[0])?;
            // Require a single producer group, since the hottest keys of several groups may differ.
            (scenario.writers(topic).count() == 1).then_some((topic, rate))
        });
        let (message, hint) = match (excess(&topics, |_| 1.0, capacity), hottest) {
            (Some(rate), _) => (
                format!(
                    "`{name}` receives {} records/s but can process at most {}: its lag keeps growing",
                    show_rate(rate),
                    show_rate(capacity)
                ),
                match first.is_share || speeds.len() < partitions as usize {
                    true => "raise `count`, or lower `processing`",
                    false => "add partitions and raise `count`, or lower `processing`",
                },
            ),
            (None, Some((topic, rate))) => (
                format!(
                    "the hottest key of `{}` sends {} records/s to one partition, but a member of `{name}` can process at \
                     most {}: its lag keeps growing",
                    topic.name,
                    show_rate(rate),
                    show_rate(speeds[0])
                ),
                "spread the key with `salted` or `compound`, or lower `processing`",
            ),
            (None, None) => return,
        };
        self.add(&format!("{}.processing", first.path), message, hint);
    }
}

fn show_rate(rate: f64) -> String {
    decimal(if rate < 100.0 {
        (rate * 100.0).round() / 100.0
    } else {
        rate.round()
    })
}
