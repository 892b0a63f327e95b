//! The consuming application.

use std::collections::BTreeMap;

use broker_core::client::consumer::{CommitId, Consumer, ConsumerNotice, ConsumerRecords, Rebalance};
use broker_core::config::ConsumerConfig;
use broker_core::machine::{Machine, Now};
use broker_core::random::Random;
use broker_core::types::{Offset, PartitionIndex};

use super::Application;
use crate::cluster::{BROKERS, TOPIC, endpoint};
use crate::situation::number;

pub struct ConsumerApp {
    consumer: Consumer,
    activity: Activity,
    /// The synchronous commit that the application is blocked on.
    awaited: Option<CommitId>,
    /// The ordinal number of each asynchronous commit.
    asynchronous: BTreeMap<CommitId, usize>,
    /// The results of asynchronous commits, which the next poll reports.
    callbacks: Vec<String>,
    error: Option<&'static str>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Activity {
    /// The application is not polling.
    Working,
    Polling,
    Closing,
}

impl ConsumerApp {
    pub fn new(settings: &toml::Table) -> ConsumerApp {
        let config: ConsumerConfig = settings
            .clone()
            .try_into()
            .expect("they are the settings of a consumer");
        ConsumerApp {
            consumer: Consumer::new(config, BROKERS.map(endpoint).into(), Random::new(0, "consumer")),
            activity: Activity::Working,
            awaited: None,
            asynchronous: BTreeMap::new(),
            callbacks: Vec::new(),
            error: None,
        }
    }

    fn take_notices(&mut self, seen: &mut Vec<String>) {
        while let Some(notice) = self.consumer.next_notice() {
            match notice {
                ConsumerNotice::CommitCompleted { id, error, .. } => {
                    let result = if error.is_ok() { "succeeded" } else { "failed" };
                    seen.extend(
                        self.awaited
                            .take_if(|awaited| *awaited == id)
                            .map(|_| format!("commit {result}")),
                    );
                    let number = self.asynchronous.get(&id);
                    self.callbacks
                        .extend(number.map(|number| format!("asynchronous commit {number} {result}")));
                }
                ConsumerNotice::CommitSent { .. } => {}
                ConsumerNotice::NoOffset(_) => self.error = Some("no offset"),
                ConsumerNotice::OffsetOutOfRange { .. } => self.error = Some("out of range"),
                ConsumerNotice::LogTruncated { .. } => self.error = Some("truncated"),
                ConsumerNotice::GroupFailed(_) | ConsumerNotice::Error(_) => self.error = Some("error"),
            }
        }
    }

    fn call_listener(&mut self, now: Now, seen: &mut Vec<String>) {
        while let Some(rebalance) = self.consumer.rebalance() {
            let (what, partitions) = match rebalance {
                Rebalance::Revoked(partitions) => ("revoked", partitions),
                Rebalance::Lost(partitions) => ("lost", partitions),
                Rebalance::Assigned(partitions) => ("assigned", partitions),
            };
            let mut indexes: Vec<i32> = partitions.iter().map(|id| id.partition.0).collect();
            indexes.sort_unstable();
            seen.push(format!("{what} {indexes:?}"));
            self.consumer.rebalance_done(now);
        }
    }

    fn poll(&mut self, now: Now, seen: &mut Vec<String>) {
        seen.append(&mut self.callbacks);
        if self.error.is_none() {
            self.consumer.polled(now);
        }
        self.call_listener(now, seen);
        self.take_notices(seen);
        if let Some(error) = self.error.take() {
            self.activity = Activity::Working;
            return seen.push(format!("poll failed: {error}"));
        }
        let records = self
            .consumer
            .take_records(now)
            .into_iter()
            .flat_map(ConsumerRecords::into_records);
        seen.extend(records.map(|of| format!("polled {TOPIC}-{} at {}", of.partition.partition, of.record.offset)));
    }
}

impl Application for ConsumerApp {
    fn machine(&mut self) -> &mut dyn Machine {
        &mut self.consumer
    }

    fn is_blocked(&self) -> bool {
        self.awaited.is_some()
    }

    fn command(&mut self, now: Now, command: &[&str]) {
        let (consumer, first) = (&mut self.consumer, PartitionIndex(0));
        match *command {
            ["subscribe"] => consumer.subscribe(now, vec![TOPIC.into()]),
            ["assign"] => consumer.assign(now, vec![(TOPIC.into(), first)]),
            ["poll"] => self.activity = Activity::Polling,
            ["work"] => self.activity = Activity::Working,
            ["seek", offset] => {
                let partition = consumer
                    .partition_id(&TOPIC.into(), first)
                    .expect("partition 0 is assigned");
                consumer.seek(now, partition, Offset(number(offset)));
            }
            ["commit"] => self.awaited = Some(consumer.commit(now, None)),
            ["commit-async"] => {
                let number = self.asynchronous.len() + 1;
                self.asynchronous.insert(consumer.commit_async(now, None), number);
            }
            ["close"] => {
                consumer.close(now);
                self.activity = Activity::Closing;
            }
            _ => panic!("a consumer has no command {command:?}"),
        }
    }

    fn run(&mut self, now: Now) -> Vec<String> {
        let mut seen = Vec::new();
        self.take_notices(&mut seen);
        match self.activity {
            Activity::Polling if self.awaited.is_none() => self.poll(now, &mut seen),
            Activity::Closing => {
                self.call_listener(now, &mut seen);
                if self.consumer.is_closed() {
                    self.activity = Activity::Working;
                    seen.push("closed".to_owned());
                }
            }
            Activity::Polling | Activity::Working => {}
        }
        seen
    }
}
