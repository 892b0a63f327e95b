//! Attempts with backlogs, batches and odd records.

use core::time::Duration;

use broker_core::protocol::ApiKey;
use reports::numbers::thousands;
use sim_scenario::faults::Fault;
use sim_scenario::faults::pause::Pause;
use sim_scenario::faults::stop::Stop;
use sim_scenario::scenario::ProducerGroup;

use super::{Catalog, LONGEST, NOW, SECOND, lasting};
use crate::derived::attempt::{Attempt, Burst, Sender};
use crate::derived::kinds::Kind;
use crate::derived::odd::ODD_SPAN;
use crate::derived::seconds;
use crate::derived::subjects::Subject;

/// Enough records for work to be in progress when a fault comes.
const BATCH: u32 = 100;
/// A backlog that exceeds `max.poll.records` in each of three partitions, and overflows a queue of 1,024 records.
const POLL: u32 = 1_800;
/// A backlog that overflows a buffer of 10,000 records.
const BUFFER: u32 = 12_000;
/// The maximum size of a backlog, which keeps a sink's output below its limit of 16 MiB.
const MAX_BYTES: usize = 12 << 20;
/// A program that makes fewer requests per record than this works in batches, so a backlog is cheap for it.
const BATCHING: f64 = 0.3;
/// The cost of one backlog record for a program that works in batches, as seconds of the usual load.
const BATCHED_COST: f64 = 0.003;
/// The maximum time that a trial waits for a backlog to drain.
const LONGEST_DRAIN: Duration = seconds(4 * 3_600);

impl Catalog<'_> {
    /// Adds attempts in which records pile up while every instance is down.
    pub(super) fn add_backlogs(&mut self, subject: &Subject) {
        if !subject.uses_kafka() || subject.is_command() {
            return;
        }
        let target = format!("{}: a backlog", subject.name);
        let halt = |instance| -> Fault {
            if subject.spared.is_some() {
                Pause(instance).into()
            } else {
                Stop(instance).into()
            }
        };
        let away = |kind, length| {
            let faults = subject.targets().map(|instance| lasting(NOW, length, halt(instance)));
            Attempt::new(kind, &target, faults.collect()).recovering(subject.startup)
        };
        let sender = self.batch(subject, NOW).map(|batch| batch.sender);
        if subject.takes_requests && matches!(sender, Some(Sender::Requests(_))) {
            // HTTP requests are refused while their server is down, so they do not pile up.
            return;
        }
        if sender.is_none() {
            self.add(Attempt {
                settle: LONGEST,
                ..away(Kind::ServiceStaysDown, LONGEST)
            });
            return self.omit(
                &format!("bursts of records for {}", subject.name),
                "no `[[producers]]` or `[[requests]]` feed it throughout",
            );
        }
        for (kind, records) in [(Kind::BacklogFillsPoll, POLL), (Kind::BacklogFillsBuffer, BUFFER)] {
            match self.backlog(subject, records) {
                Some(backlog) => self.add(away(kind, seconds(4)).with_burst(backlog)),
                None => {
                    let what = format!(
                        "a backlog of {} records for {}",
                        thousands(records.into()),
                        subject.name
                    );
                    self.omit(&what, &format!("it would exceed {} MiB", MAX_BYTES >> 20));
                }
            }
        }
    }

    pub(super) fn add_odd_records(&mut self) {
        let producers = &self.scenario.producers;
        for &odd in &self.options.odd {
            if producers.iter().any(|group| odd.suits(group, self.scenario)) {
                self.add(Attempt {
                    odd: Some(odd),
                    ..Attempt::new(Kind::OddRecords, odd.label(), Vec::new()).waiting(ODD_SPAN)
                });
            } else {
                self.omit(odd.label(), "none of the scenario's producers can send them");
            }
        }
        if self.options.odd.is_empty() && producers.iter().any(ProducerGroup::has_templates) {
            self.omit(
                "odd records, such as tombstones and unparsable values",
                "only `--odd-inputs` sends them",
            );
        }
    }

    /// A burst of records that arrive at once.
    pub(super) fn batch(&self, subject: &Subject, at: Duration) -> Option<Burst> {
        self.burst(subject, BATCH, at, Duration::from_millis(10))
    }

    /// A burst that keeps a program busy long enough for its next heartbeat to report a rebalance.
    pub(super) fn surge(&self, subject: &Subject, at: Duration) -> Option<Burst> {
        self.burst(subject, BATCH * 4, at, seconds(4))
    }

    /// The largest backlog that the program can process with little CPU time.
    pub(super) fn affordable_backlog(&self, subject: &Subject) -> Option<Burst> {
        let large = self
            .backlog(subject, BUFFER)
            .filter(|burst| matches!(burst.sender, Sender::Producers(_)) && self.works_in_batches(subject));
        large.or_else(|| self.backlog(subject, POLL))
    }

    fn backlog(&self, subject: &Subject, records: u32) -> Option<Burst> {
        self.burst(subject, records, SECOND * 2, SECOND)
    }

    /// A burst from the producers of a topic that the subject reads. Falls back to any load, since the subject may be a
    /// later pipeline stage.
    fn burst(&self, subject: &Subject, records: u32, at: Duration, length: Duration) -> Option<Burst> {
        let feeds = |group| subject.is_fed_by(group);
        let groups = self.scenario.producers.iter().enumerate();
        let steady = groups.filter(|(_, group)| group.stop.is_none() && group.rate > 0.0);
        let loads = self.scenario.requests.iter().enumerate();
        let load = loads
            .rev()
            .find(|(_, load)| load.stop.is_none() && load.rate > Some(0.0));
        let producers = steady.min_by_key(|(_, group)| !feeds(group));
        let (sender, size, rate) =
            if let Some((index, group)) = producers.filter(|(_, group)| feeds(group) || load.is_none()) {
                let sizes = group.templates().iter().map(|template| template.to_string().len());
                let size = sizes.max().unwrap_or(group.record_size as usize);
                (Sender::Producers(index), size, group.rate * f64::from(group.count))
            } else {
                let (index, load) = load?;
                (
                    Sender::Requests(index),
                    load.body.as_ref().map_or(0, String::len),
                    load.rate?,
                )
            };
        let usual_seconds = f64::from(records) / rate;
        let cost = match sender {
            Sender::Producers(_) if self.works_in_batches(subject) => BATCHED_COST,
            Sender::Producers(_) | Sender::Requests(_) => self.subjects.prices.input,
        };
        (size * records as usize <= MAX_BYTES).then(|| Burst {
            sender,
            at,
            length,
            records,
            usual_time: seconds(usual_seconds as u64).min(LONGEST_DRAIN),
            cost: cost * f64::from(records),
        })
    }

    fn works_in_batches(&self, subject: &Subject) -> bool {
        let client = &subject.client;
        let requests = [ApiKey::Produce, ApiKey::OffsetCommit, ApiKey::ShareAcknowledge]
            .into_iter()
            .filter_map(|api| client.steps.get(&api));
        let max = requests.chain(client.calls.values()).map(|step| step.count).max();
        f64::from(max.unwrap_or_default()) * (subject.instances.len() as f64) < self.subjects.inputs * BATCHING
    }
}
