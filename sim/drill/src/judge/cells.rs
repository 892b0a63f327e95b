//! Derives the harms of a topic or group from its record counts and wait times.

use std::collections::BTreeMap;

use reports::latency::Distribution;
use reports::record::{Indicator, IndicatorSeries, NodeUsage, RunRecord};
use reports::record_counts::{Amount, Group, Topic};
use sim_scenario::scenario::{CommitMode, Scenario, WorkerGroup};

use super::latencies;
use crate::clients::never_leaves;
use crate::kind::Kind;
use crate::load::busy_readers;
use crate::results::{Cell, Harm, Subject};
use crate::timing::{Timeouts, usual_delay};

/// Producers count as falling behind if a send takes this many seconds although nothing has failed.
const SLOW_SEND: f64 = 5.0;
/// A resource is saturated if it was busy for this share of a trial, which includes the time before the failure.
const SATURATED: f64 = 0.8;

pub(super) struct Trial<'a> {
    scenario: &'a Scenario,
    kind: Kind,
    indicators: &'a [IndicatorSeries],
    bucket_seconds: f64,
    saturated: Option<&'static str>,
    latencies: BTreeMap<Subject, Distribution>,
    busy: BTreeMap<String, f64>,
    slow_send: f64,
    /// The longest outage that the scenario's timeouts explain, in seconds.
    failover: f64,
    /// The longest outage that Kafka's default timeouts explain, in seconds.
    default_failover: f64,
}

impl<'a> Trial<'a> {
    pub fn new(scenario: &'a Scenario, kind: Kind, record: &'a RunRecord) -> Trial<'a> {
        Trial {
            indicators: &record.operations.indicators,
            bucket_seconds: record.bucket_seconds,
            saturated: saturated(&record.usage),
            latencies: latencies(scenario, record),
            ..Trial::without_record(scenario, kind)
        }
    }

    fn without_record(scenario: &'a Scenario, kind: Kind) -> Trial<'a> {
        let timeouts = Timeouts::of(scenario);
        Trial {
            scenario,
            kind,
            indicators: &[],
            bucket_seconds: 1.0,
            saturated: None,
            latencies: BTreeMap::new(),
            busy: busy_readers(scenario),
            slow_send: SLOW_SEND + timeouts.batching.as_secs_f64(),
            failover: timeouts.failover(kind).as_secs_f64(),
            default_failover: timeouts.defaults().failover(kind).as_secs_f64(),
        }
    }

    pub fn topic_cell(&self, name: &str, topic: &Topic) -> Cell {
        let mut cell = Cell::new(Subject::Topic(name.to_owned()));
        // An offline partition is unavailable even while nothing is sent to it.
        let offline = self
            .indicator(Indicator::Offline, name)
            .split(|partitions| *partitions == 0);
        let offline = offline.map(<[u64]>::len).max().unwrap_or(0) as f64 * self.bucket_seconds;
        let unavailable = topic.longest_outage.unwrap_or(0.0).max(offline);
        cell.figures.lost = topic.lost;
        cell.figures.duplicated = topic.duplicated;
        cell.figures.reordered = topic.reordered;
        cell.figures.failed = topic.failed;
        cell.figures.unavailable = Some(unavailable);
        cell.harms.extend(self.harm_of_waiting(unavailable));
        // A killed worker's in-flight sends fail, but its successor repeats them, so they do not count.
        let has_failed_sends = topic.failed.records > 0 && !self.kind.hits_consumers();
        for (harm, is_present) in [
            (Harm::Loss, topic.lost.records > 0),
            (Harm::Disorder, topic.duplicated.records + topic.reordered.records > 0),
            (Harm::FailedSends, has_failed_sends),
            (
                Harm::FallsBehind,
                self.kind.tests_capacity() && self.longest_latency(&cell.subject) > self.slow_send,
            ),
        ] {
            if is_present {
                cell.harms.insert(harm);
            }
        }
        cell
    }

    pub fn group_cell(&self, name: &str, group: &Group, topics: &[Cell]) -> Cell {
        let mut cell = Cell::new(Subject::Group(name.to_owned()));
        let members = Vec::from_iter(self.scenario.workers.iter().filter(|workers| workers.group == name));
        cell.figures.lost = group.skipped;
        cell.figures.duplicated = group.repeated;
        cell.figures.reordered = group.out_of_order;
        cell.figures.failed = Amount::exact(0);
        cell.figures.peak_lag = group.peak_lag;
        cell.figures.recovery = group.recovery;
        cell.figures.is_unrecovered = group.unrecovered_trials > 0;
        if group.skipped.records > 0 {
            cell.harms.insert(Harm::Loss);
        }
        // A member that resumes after a hang polls records that others finished long ago, as does a group whose commits
        // were lost. The age of those records is not a wait, so only the commit lag counts then.
        let polls_old_records =
            self.kind.hits_consumers() || self.kind == Kind::PowerLoss && group.repeated.records > 0;
        let wait = self.longest_wait(&cell.subject, &members, polls_old_records);
        if self.kind.tests_capacity() && group.overloaded_trials > 0 {
            cell.harms.insert(Harm::FallsBehind);
            return cell;
        }
        cell.figures.unavailable = Some(wait);
        let is_alone = members.iter().map(|workers| workers.count).sum::<u32>() == 1;
        // If the hung member never leaves the group, a standby member would not help.
        let stays = self.kind == Kind::ConsumerHang && members.iter().any(|workers| never_leaves(&workers.consumer));
        let harm = match self.harm_of_waiting(wait) {
            _ if group.processed.records + group.dead_lettered.records == 0 => Some(Harm::Outage),
            Some(Harm::Outage) if self.has_unavailable_input(name, topics) => Some(Harm::Outage),
            // A busy group's wait includes working off a backlog, so do not count it as an outage. The same failure
            // under the light probing load shows any real outage.
            _ if self.busy.contains_key(name) => (group.remaining.records > 0).then_some(Harm::FallsBehind),
            Some(Harm::Outage) if is_alone && self.kind.hits_consumers() && !stays => Some(Harm::NoStandby),
            harm => harm,
        };
        cell.harms.extend(harm);
        cell
    }

    fn has_unavailable_input(&self, group: &str, cells: &[Cell]) -> bool {
        let members = self.scenario.workers.iter().filter(|workers| workers.group == group);
        let consumers = self
            .scenario
            .consumers
            .iter()
            .filter(|consumers| consumers.name == group);
        let mut inputs = Vec::from_iter(members.flat_map(|workers| &workers.topics));
        inputs.extend(consumers.map(|consumers| &consumers.topic));
        cells.iter().any(|cell| {
            cell.has(Harm::Outage) && matches!(&cell.subject, Subject::Topic(topic) if inputs.contains(&topic))
        })
    }

    /// Marks the waits that a saturated broker explains.
    pub fn blame_brokers(&self, cells: &mut [Cell]) {
        let Some(resource) = self.saturated else { return };
        for index in 0..cells.len() {
            let cell = &cells[index];
            let (wait, has_other_cause) = match &cell.subject {
                Subject::Group(name) => {
                    let wait = cell.figures.unavailable.unwrap_or(0.0);
                    // A busy group is delayed by its own processing too, so only a long wait while brokers are down
                    // points to the brokers.
                    let waits_for_itself =
                        self.busy.contains_key(name) && (self.kind != Kind::SurvivorLoad || wait <= self.failover);
                    (wait, waits_for_itself || self.has_unavailable_input(name, cells))
                }
                topic => (self.longest_latency(topic), cell.has(Harm::Outage)),
            };
            let cell = &mut cells[index];
            if has_other_cause || cell.has(Harm::Loss) {
                continue;
            }
            if self.kind == Kind::SurvivorLoad && wait > self.slow_send {
                cell.harms
                    .retain(|harm| !matches!(harm, Harm::Outage | Harm::SlowFailover));
                cell.harms.insert(Harm::FallsBehind);
            }
            if cell.has(Harm::FallsBehind) || cell.has(Harm::Outage) {
                cell.saturated = Some(resource.to_owned());
            }
        }
    }

    /// The longest time that a record waited to be polled or committed, minus the group's usual delay, in seconds.
    fn longest_wait(&self, group: &Subject, members: &[&WorkerGroup], polls_old_records: bool) -> f64 {
        let mut wait = self.longest_latency(group);
        if members.iter().all(|workers| workers.commit != CommitMode::None) {
            let oldest_ms = self.indicator(Indicator::TimeLag, group.name()).iter().max();
            let uncommitted = oldest_ms.copied().unwrap_or(0) as f64 / 1e3;
            wait = if polls_old_records {
                uncommitted
            } else {
                wait.max(uncommitted)
            };
        }
        let usual = members
            .iter()
            .map(|workers| usual_delay(workers))
            .max()
            .unwrap_or_default();
        ((wait - usual.as_secs_f64()).max(0.0) * 1e3).round() / 1e3
    }

    fn harm_of_waiting(&self, seconds: f64) -> Option<Harm> {
        if seconds > self.failover {
            Some(Harm::Outage)
        } else {
            (seconds > self.default_failover).then_some(Harm::SlowFailover)
        }
    }

    fn longest_latency(&self, subject: &Subject) -> f64 {
        self.latencies
            .get(subject)
            .map_or(0.0, |latency| latency.quantile(1.0) / 1e3)
    }

    fn indicator(&self, indicator: Indicator, name: &str) -> &[u64] {
        let mut all = self.indicators.iter();
        let series = all.find(|series| series.indicator == indicator && series.of == name);
        series.map_or(&[], |series| &series.values)
    }
}

/// The resource that some broker saturated for most of the trial, if any.
pub(crate) fn saturated(usage: &[NodeUsage]) -> Option<&'static str> {
    let brokers = usage.iter().filter(|usage| usage.node.starts_with("broker "));
    let shares = brokers.flat_map(|usage| {
        [
            (usage.network_in.max(usage.network_out), "network"),
            (usage.disk.max(usage.writes), "disk bandwidth"),
            (usage.cpu.max(usage.io_threads).max(usage.network_threads), "CPU"),
        ]
    });
    let (share, resource) = shares.max_by(|(a, _), (b, _)| a.total_cmp(b))?;
    (share >= SATURATED).then_some(resource)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::scenario;

    /// The cells of a topic and its group after a failure in which the group's oldest record waited `waited` seconds.
    fn cells(kind: Kind, processing: &str, outage: f64, waited: u64, network: f64) -> [Cell; 2] {
        let scenario = scenario(&format!(
            "topics = [{{ name = 'orders' }}]
             producers = [{{ name = 'app', topic = 'orders', rate = 10 }}]
             workers = [{{ name = 'billing', count = 2, topics = ['orders'], processing = '{processing}' }}]"
        ));
        let lag = [IndicatorSeries::new(
            Indicator::TimeLag,
            "billing".into(),
            vec![waited * 1_000],
        )];
        let usage = NodeUsage {
            node: "broker 2".into(),
            messages: 0,
            sent_bytes: 0,
            received_bytes: 0,
            cpu: 0.3,
            writes: 0.0,
            network_threads: 0.0,
            io_threads: 0.0,
            disk: 0.0,
            network_out: network,
            network_in: 0.0,
        };
        let (mut topic, mut group) = (Topic::default(), Group::default());
        topic.longest_outage = Some(outage);
        group.processed = Amount::exact(100);
        let trial = Trial {
            indicators: &lag,
            saturated: saturated(&[usage]),
            ..Trial::without_record(&scenario, kind)
        };
        let topic = trial.topic_cell("orders", &topic);
        let group = trial.group_cell("billing", &group, core::slice::from_ref(&topic));
        let mut cells = [topic, group];
        trial.blame_brokers(&mut cells);
        cells
    }

    #[test]
    fn a_wait_is_an_outage_only_if_neither_timeouts_nor_a_backlog_explain_it() {
        let outage = Some(Harm::Outage);
        for (kind, processing, unavailable, waited, expected) in [
            (Kind::BrokerCrash, "1ms", 12.0, 13, [None, None]),
            (Kind::BrokerCrash, "1ms", 52.0, 53, [outage, outage]),
            (Kind::BrokerFreeze, "1ms", 52.0, 53, [None, None]),
            (Kind::BrokerCrash, "1ms", 12.0, 53, [None, outage]),
            (Kind::BrokerCrash, "90ms", 12.0, 53, [None, None]),
            (Kind::BrokerCrash, "90ms", 52.0, 53, [outage, outage]),
        ] {
            let harms = cells(kind, processing, unavailable, waited, 0.1).map(|cell| cell.harm());
            assert_eq!(harms, expected, "{kind:?}, {processing}, {unavailable}, {waited}");
        }
    }

    #[test]
    fn survivors_are_blamed_only_if_they_are_saturated_and_records_wait_for_them() {
        for (processing, unavailable, waited, network, is_blamed) in [
            ("1ms", 1.0, 15, 0.9, true),
            ("1ms", 1.0, 15, 0.5, false),
            ("1ms", 1.0, 2, 0.9, false),
            ("1ms", 75.0, 75, 0.9, false),
            ("90ms", 1.0, 15, 0.9, false),
            ("90ms", 1.0, 50, 0.9, true),
        ] {
            let [_, group] = cells(Kind::SurvivorLoad, processing, unavailable, waited, network);
            let context = format!("{processing}, {unavailable}, {waited}, {network}");
            assert_eq!(group.saturated.as_deref(), is_blamed.then_some("network"), "{context}");
            assert_eq!(group.has(Harm::FallsBehind), is_blamed, "{context}");
        }
    }

    #[test]
    fn a_record_that_is_polled_again_after_a_power_loss_has_not_waited() {
        let scenario = scenario("topics = [{ name = 't' }]\nworkers = [{ name = 'g', count = 2, topics = ['t'] }]");
        for (repeated, uncommitted_ms, is_outage) in [(17, 5_000, false), (17, 60_000, true), (0, 5_000, true)] {
            let lag = [IndicatorSeries::new(
                Indicator::TimeLag,
                "g".into(),
                vec![uncommitted_ms],
            )];
            let mut trial = Trial {
                indicators: &lag,
                ..Trial::without_record(&scenario, Kind::PowerLoss)
            };
            let polled = trial.latencies.entry(Subject::Group("g".into())).or_default();
            polled.record(60_000_000_000);
            let mut group = Group::default();
            (group.processed, group.repeated) = (Amount::exact(100), Amount::exact(repeated));
            let cell = trial.group_cell("g", &group, &[]);
            assert_eq!(cell.has(Harm::Outage), is_outage, "{repeated}, {uncommitted_ms}");
        }
    }
}
