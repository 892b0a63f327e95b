//! Warnings about scenarios that are valid but probably not what was meant.
//!
//! A warning states only what follows from the settings. A rule that needs an estimate errs towards not warning, and
//! does not warn if the scenario expects or measures the outcome. A hint never suggests a value that Kafka rejects.

mod autoscale;
mod disks;
mod faults;
mod libraries;
mod load;
mod pipelines;
mod producers;
mod readers;
mod retention;
mod settings;
mod share;
mod timestamps;
mod transactions;
mod workers;

use core::time::Duration;

use broker_core::config::AcksSetting;
use reports::record_counts::Count;
use reports::units::{show_count, show_duration, show_rounded};
use sim_events::checks::Check;

use super::cost::{FEWER_COMMITS, counts, estimate};
use super::measures::Quantity;
use super::sample::Sample;
use super::validate::position;
use super::{Expectation, Hardware, Network, Scenario};
use crate::toml_file::error::Problem;
use crate::toml_file::reader::Spans;

pub use libraries::{different_hashes, ignored_keys, safe_commit_hint};

/// The warnings about a valid scenario, in file order.
pub fn warnings(scenario: &Scenario, marks: &Spans) -> Vec<Problem> {
    let mut found = Sample::of(scenario, marks).problems(of_case);
    found.extend(scenario.cases.iter().flat_map(|cases| cases.impossible_choices()));
    found.sort_by_key(|problem| problem.span.start);
    found
}

/// Only the warnings that a limit will end trials early.
pub fn limit_warnings(scenario: &Scenario, marks: &Spans) -> Vec<Problem> {
    Sample::quick(scenario, marks).problems(|scenario, marks| {
        let mut lint = Lint {
            scenario,
            marks,
            found: Vec::new(),
        };
        lint.limits();
        lint.found
    })
}

/// Only the warnings about autoscalers.
pub fn autoscaler_warnings(scenario: &Scenario, marks: &Spans) -> Vec<Problem> {
    let mut lint = Lint {
        scenario,
        marks,
        found: Vec::new(),
    };
    lint.autoscalers();
    lint.found
}

/// Reports consumers that, by their settings alone, are too slow for their load. `name` selects a consumer or group,
/// and `None` any. This detects an overload of a few per cent, which the backlog of a short trial does not show.
pub fn overload(scenario: &Scenario, name: Option<&str>) -> Option<Problem> {
    let mut lint = Lint {
        scenario,
        marks: &Spans::default(),
        found: Vec::new(),
    };
    lint.overloads(|reader| name.is_none_or(|name| reader.name == name || reader.group == Some(name)));
    lint.found.pop()
}

fn of_case(scenario: &Scenario, marks: &Spans) -> Vec<Problem> {
    let mut lint = Lint {
        scenario,
        marks,
        found: Vec::new(),
    };
    lint.expectation();
    lint.warm_start();
    lint.controllers();
    lint.limits();
    lint.disks();
    lint.topics();
    lint.producers();
    lint.split_keys();
    lint.timestamps();
    lint.readers();
    lint.workers();
    lint.autoscalers();
    lint.share_groups();
    lint.transactions();
    lint.pipelines();
    lint.load();
    lint.uneven_load();
    lint.settings();
    lint.retention();
    lint.idle_retention();
    lint.faults();
    lint.nemesis();
    lint.cost();
    lint.found
}

struct Lint<'a> {
    scenario: &'a Scenario,
    marks: &'a Spans,
    found: Vec<Problem>,
}

impl Lint<'_> {
    fn add(&mut self, path: &str, message: impl Into<String>, hint: impl Into<String>) {
        let problem = Problem::new(position(self.marks, path), message).hint(hint);
        if !self.found.contains(&problem) {
            self.found.push(problem);
        }
    }

    /// Whether the scenario expects a check to find something, or bounds how often it may.
    fn expects(&self, check: Check) -> bool {
        let scenario = self.scenario;
        let expected = scenario.expect.names();
        let bounded = scenario.counts_at_most.keys().chain(scenario.counts_at_least.keys());
        let counts = expected.iter().filter_map(|name| Count::from_name(name));
        expected.iter().any(|id| id == check.id())
            || scenario.at_most.contains_key(&check)
            || scenario.at_least.contains_key(&check)
            || counts
                .chain(bounded.copied())
                .any(|count| count.checks().contains(&check.id()))
    }

    fn expects_anything(&self) -> bool {
        matches!(self.scenario.expect, Expectation::Finds(_))
    }

    /// Whether a measure requires more than zero of this quantity.
    fn requires(&self, quantity: Quantity) -> bool {
        let mut measures = self.scenario.measures.iter();
        measures.any(|measure| measure.quantity == quantity && measure.above.is_some())
    }

    fn expects_failed_sends(&self) -> bool {
        self.expects_anything() || self.requires(Quantity::Failed) || self.requires(Quantity::Unknown)
    }

    fn has_faults(&self) -> bool {
        !self.scenario.faults.is_empty() || self.scenario.nemesis.is_some()
    }

    /// Whether no fault, setting or program in the scenario can cause an anomaly.
    fn is_calm(&self) -> bool {
        /// These settings matter only when there is a fault.
        const HARMLESS: [&str; 5] = [
            "acks",
            "enable.idempotence",
            "min.insync.replicas",
            "unclean.leader.election.enable",
            "flush.messages",
        ];
        let Scenario {
            cluster,
            producers,
            consumers,
            ..
        } = self.scenario;
        let mut settings = self.marks.keys().filter_map(|path| settings::setting(path));
        !self.has_faults()
            && self.scenario.quirks.is_empty()
            && self.scenario.workers.is_empty()
            && !self.scenario.has_transactions()
            && !self.scenario.has_unknown_traffic()
            && (&cluster.hardware, &cluster.network) == (&Hardware::default(), &Network::default())
            && settings.all(|(_, key)| HARMLESS.contains(&key))
            && producers.iter().all(|it| it.timestamps.is_none() && self.accepts(it))
            && consumers
                .iter()
                .all(|it| it.schedule.is_empty() && it.processing.is_zero())
    }

    fn expectation(&mut self) {
        let scenario = self.scenario;
        if self.expects_anything() && self.is_calm() {
            self.add(
                "expect",
                "nothing in the scenario can cause the expected finding",
                "add a fault, a `[nemesis]` or a quirk",
            );
        }
        let has_readers = scenario.readers().next().is_some();
        let mut producers = scenario.producers.iter();
        if scenario.has_unknown_traffic() {
            // Real clients may send and read anything.
        } else if producers.clone().all(|group| group.highest_rate() == 0.0) {
            self.add(
                "producers",
                "no record is ever sent, so nothing can be lost or found",
                "add `[[producers]]`, or `evidence = \"wire\"` if the file is for real clients",
            );
        } else if !has_readers && producers.all(|group| group.config.acks == AcksSetting::None) {
            self.add(
                "producers",
                "`acks=0` promises nothing, and nobody reads: no check of what clients rely on can fail",
                "raise `acks`, or add `[[consumers]]` or `[[workers]]`",
            );
        } else if !has_readers && scenario.measures.is_empty() {
            self.add(
                "consumers",
                "nobody reads: what consumers see cannot be checked",
                "add `[[consumers]]` or `[[workers]]`",
            );
        }
        if let Expectation::Finds(names) = &scenario.expect {
            for (index, name) in names.iter().enumerate() {
                if names[..index].contains(name) {
                    let message = format!("`{name}` is named twice");
                    self.add(&format!("expect.{index}"), message, "remove one");
                }
            }
        }
    }

    fn warm_start(&mut self) {
        let scenario = self.scenario;
        let programs = &scenario.programs;
        if scenario.warm_start && !programs.is_empty() && programs.iter().all(|group| group.ready.is_none()) {
            self.add(
                "warm_start",
                "`warm_start` does not wait for real programs",
                "set their `ready`, which delays producers and faults",
            );
        }
    }

    fn controllers(&mut self) {
        let cluster = &self.scenario.cluster;
        let (key, voters) = match cluster.dedicated_controllers {
            0 => ("cluster.controllers", cluster.combined_controllers),
            count => ("cluster.dedicated_controllers", count),
        };
        if voters.is_multiple_of(2) {
            let message = format!("{voters} controllers tolerate no more failures than {}", voters - 1);
            self.add(key, message, "use an odd number");
        }
    }

    /// Warns of trials that a limit would end early.
    fn limits(&mut self) {
        self.memory();
        let cost = estimate(self.scenario);
        let events = show_rounded(cost.events);
        if cost.events > self.scenario.limits.events {
            let max = show_count(self.scenario.limits.events);
            self.add(
                "duration",
                format!("a trial would have about {events} events and be cut off at {max}, without a verdict"),
                "lower `duration` or `rate`, or raise `linger.ms` or `limits.events`",
            );
        }
    }

    /// Warns of trials that would be slow.
    fn cost(&mut self) {
        const LONG: Duration = Duration::from_secs(30);
        const MANY: u64 = 5_000;
        let cost = estimate(self.scenario);
        if cost.wall >= LONG && cost.events <= self.scenario.limits.events {
            let events = show_rounded(cost.events);
            let cpu = show_duration(Duration::from_secs(cost.wall.as_secs()));
            let message = format!("a trial has about {events} events and needs about {cpu} of CPU time");
            if counts(self.scenario).has_costly_commits() {
                self.add("workers", message, FEWER_COMMITS);
            } else {
                self.add("duration", message, "lower `duration` or `rate`, or raise `linger.ms`");
            }
        }
        let topics = self.scenario.topics.iter();
        let replicas: u64 = topics
            .map(|topic| u64::from(topic.partitions) * u64::from(topic.replication_factor))
            .sum();
        if replicas > MANY {
            let message = format!("{} partition replicas make trials slow", show_count(replicas));
            self.add("topics", message, "a few partitions per broker usually show the same");
        }
    }

    fn topics(&mut self) {
        let scenario = self.scenario;
        for (index, topic) in scenario.topics.iter().enumerate() {
            let path = format!("topics.{index}");
            let (min_isr, replicas) = (topic.config.min_insync_replicas, topic.replication_factor);
            if min_isr > u32::from(replicas) {
                let message = format!(
                    "`{}` has `min.insync.replicas` = {min_isr} but replication factor {replicas}: the effective minimum \
                     is {replicas}",
                    topic.name
                );
                let hint = match min_isr <= scenario.cluster.brokers {
                    true => "raise `replication_factor`, or lower `min.insync.replicas`",
                    false => "add brokers and raise `replication_factor`, or lower `min.insync.replicas`",
                };
                self.add(&format!("{path}.config.min.insync.replicas"), message, hint);
            }
            let is_used = scenario.has_unknown_traffic()
                || scenario.producers.iter().any(|it| it.topics.contains(&topic.name))
                || scenario.is_output(topic)
                || scenario.readers().any(|reader| reader.topics.contains(&topic));
            if !is_used {
                self.add(
                    &format!("{path}.name"),
                    format!("nobody uses the topic `{}`", topic.name),
                    "remove it, or give it producers",
                );
            }
        }
    }
}
