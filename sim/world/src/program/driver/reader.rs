//! The plain consumer, which polls and processes records in a loop.

use core::time::Duration;
use std::sync::Arc;

use broker_core::types::Offset;
use sim_events::history::SimTime;
use sim_scenario::scenario::{ConsumerGroup, ConsumerStep, ScheduledStep, SeekTarget};

use super::{Driver, WaitFor};
use crate::program::outcome::PollError;
use crate::program::partition::TopicPartition;
use crate::program::shared_state::{PartitionRequest, SharedState};

/// The interval between polls of a consumer with a `group.id`, which needs them to auto-commit.
const POLL: Duration = Duration::from_millis(500);

/// Consumes its partitions indefinitely, from the group's start time.
pub(crate) struct Reader {
    client: usize,
    group: Arc<ConsumerGroup>,
    partitions: Vec<TopicPartition>,
    /// How many steps of the group's `schedule` (its seeks, pauses and resumes) are done.
    steps: usize,
    state: State,
}

enum State {
    /// Waiting for the scenario's ACLs, which are created along with its topics.
    AwaitingAcls,
    /// Waiting for the start time.
    Beginning,
    Polling,
    /// Processing the last poll's records until this time.
    Working(SimTime),
    /// The consumer has failed with a fatal group error.
    Ended,
}

impl Reader {
    pub(crate) fn new(
        client: usize,
        group: &Arc<ConsumerGroup>,
        partitions: &[TopicPartition],
        needs_acls: bool,
    ) -> Reader {
        Reader {
            client,
            group: Arc::clone(group),
            partitions: partitions.to_vec(),
            steps: 0,
            state: if needs_acls {
                State::AwaitingAcls
            } else {
                State::Beginning
            },
        }
    }

    /// Applies the schedule's steps that are due, and returns when the next one is.
    fn apply_due_steps(&mut self, shared: &mut SharedState) -> Option<SimTime> {
        let group = Arc::clone(&self.group);
        for step in &group.schedule[self.steps..] {
            let due = SimTime::after(step.at);
            if shared.at.time < due {
                return Some(due);
            }
            self.steps += 1;
            self.apply_step(step, shared);
        }
        None
    }

    /// Applies one scheduled step to the partitions that it selects.
    fn apply_step(&self, step: &ScheduledStep, shared: &mut SharedState) {
        let is_selected = |of: &&TopicPartition| step.partition.is_none_or(|index| of.partition.0 as u32 == index);
        for partition in self.partitions.iter().filter(is_selected) {
            let request = match step.step {
                ConsumerStep::Pause => PartitionRequest::Pause,
                ConsumerStep::Resume => PartitionRequest::Resume,
                ConsumerStep::Seek(SeekTarget::Beginning) => PartitionRequest::BEGINNING,
                ConsumerStep::Seek(SeekTarget::End) => PartitionRequest::END,
                ConsumerStep::Seek(SeekTarget::Offset(offset)) => PartitionRequest::Seek(Offset(offset.into())),
                // A consumer without a position cannot seek relative to it.
                ConsumerStep::Seek(SeekTarget::Back(count)) => match shared.position(self.client, partition) {
                    Some(position) => PartitionRequest::Seek(Offset((position.0 - i64::from(count)).max(0))),
                    None => continue,
                },
            };
            shared.request(self.client, partition, request);
        }
    }

    /// Lets a consumer with a `group.id` auto-commit, which only happens inside a poll. Returns when to poll again.
    fn auto_commit(&self, shared: &mut SharedState) -> Option<SimTime> {
        self.group.config.group_id.as_ref()?;
        let now = shared.local_time(self.client);
        shared.consumer(self.client).polled(now);
        shared.touch(self.client);
        Some(shared.at.time + POLL)
    }
}

impl Driver for Reader {
    fn step(&mut self, shared: &mut SharedState) -> WaitFor {
        loop {
            match self.state {
                State::AwaitingAcls if !shared.has_topics() => return WaitFor::event(),
                State::AwaitingAcls => self.state = State::Beginning,
                State::Beginning => {
                    let start = SimTime::after(self.group.start);
                    if shared.at.time < start {
                        return WaitFor::until(start);
                    }
                    shared.clients[self.client].consuming.group = self.group.config.group_id.as_deref().map(Into::into);
                    shared.assign(self.client, self.partitions.clone());
                    self.state = State::Polling;
                }
                State::Working(until) if shared.at.time < until => return WaitFor::until(until),
                State::Working(_) => self.state = State::Polling,
                State::Polling => {
                    let until = self
                        .apply_due_steps(shared)
                        .into_iter()
                        .chain(self.auto_commit(shared))
                        .min();
                    match shared.next_error(self.client) {
                        // Without a reset policy the application must seek: to the diverging offset if it is known,
                        // else to the beginning.
                        Some(PollError::NoOffset { partition } | PollError::OffsetOutOfRange { partition, .. }) => {
                            shared.request(self.client, &partition, PartitionRequest::BEGINNING)
                        }
                        Some(PollError::LogTruncated {
                            partition, diverging, ..
                        }) => shared.request(
                            self.client,
                            &partition,
                            diverging.map_or(PartitionRequest::BEGINNING, PartitionRequest::Seek),
                        ),
                        Some(PollError::Broker(_)) => {}
                        Some(PollError::Group(_)) => self.state = State::Ended,
                        None => match shared.take_records(self.client) {
                            Some((_, count)) => {
                                let records = u32::try_from(count).unwrap_or(u32::MAX);
                                let per_record = self.group.processing + shared.record_costs.read;
                                let work = per_record.saturating_mul(records);
                                self.state = State::Working(shared.at.time + work);
                            }
                            None => {
                                shared.consumer(self.client).take_skipped();
                                return WaitFor { until, on_event: true };
                            }
                        },
                    }
                }
                State::Ended => return WaitFor::END,
            }
        }
    }
}
