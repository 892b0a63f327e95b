//! The plain consumer: polls, works on what it got, polls again.

use core::time::Duration;
use std::sync::Arc;

use broker_core::types::Offset;
use sim_events::history::SimTime;
use sim_scenario::scenario::{ConsumerGroup, ConsumerStep, ScheduledStep, SeekTarget};

use super::{Pause, Step};
use crate::program::outcome::PollError;
use crate::program::partition::TopicPartition;
use crate::program::station::{Station, Wish};

/// How long a poll waits, where that makes a difference.
const POLL: Duration = Duration::from_millis(500);

/// Reads its partitions from the group's start for ever.
pub(crate) struct Reader {
    client: usize,
    group: Arc<ConsumerGroup>,
    partitions: Vec<TopicPartition>,
    /// How many steps of the schedule are done.
    steps: usize,
    state: State,
}

enum State {
    /// The scenario's ACLs, which come with its topics, do not exist yet.
    AwaitingAcls,
    /// Its time has not come.
    Beginning,
    Polling,
    /// It works on what it got until then.
    Working(SimTime),
    /// It has no place in the cluster any more.
    Ended,
}

impl Reader {
    /// A reader that uses the consumer of `client`.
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

    /// Takes the steps of the schedule whose time has come, and returns when the next one is due.
    fn take_steps(&mut self, station: &mut Station) -> Option<SimTime> {
        let group = Arc::clone(&self.group);
        for step in &group.schedule[self.steps..] {
            let due = SimTime::after(step.at);
            if station.at.time < due {
                return Some(due);
            }
            self.steps += 1;
            self.take(step, station);
        }
        None
    }

    /// One step, with those of the partitions that it is about.
    fn take(&self, step: &ScheduledStep, station: &mut Station) {
        let is_meant = |of: &&TopicPartition| step.partition.is_none_or(|index| of.partition.0 as u32 == index);
        for partition in self.partitions.iter().filter(is_meant) {
            let wish = match step.step {
                ConsumerStep::Pause => Wish::Pause,
                ConsumerStep::Resume => Wish::Resume,
                ConsumerStep::Seek(SeekTarget::Beginning) => Wish::BEGINNING,
                ConsumerStep::Seek(SeekTarget::End) => Wish::END,
                ConsumerStep::Seek(SeekTarget::Offset(offset)) => Wish::Seek(Offset(offset.into())),
                // A consumer without a position has nothing to go back from.
                ConsumerStep::Seek(SeekTarget::Back(count)) => match station.position(self.client, partition) {
                    Some(position) => Wish::Seek(Offset((position.0 - i64::from(count)).max(0))),
                    None => continue,
                },
            };
            station.wish(self.client, partition, wish);
        }
    }

    /// With `group.id` its consumer commits within polls (`enable.auto.commit`). Returns when to poll again for that.
    fn commit_by_the_way(&self, station: &mut Station) -> Option<SimTime> {
        self.group.config.group_id.as_ref()?;
        let now = station.local_time(self.client);
        station.consumer(self.client).polled(now);
        station.touch(self.client);
        Some(station.at.time + POLL)
    }
}

impl Step for Reader {
    fn step(&mut self, station: &mut Station) -> Pause {
        loop {
            match self.state {
                State::AwaitingAcls if !station.has_topics() => return Pause::for_news(),
                State::AwaitingAcls => self.state = State::Beginning,
                State::Beginning => {
                    let start = SimTime::after(self.group.start);
                    if station.at.time < start {
                        return Pause::until(start);
                    }
                    station.clients[self.client].consuming.group =
                        self.group.config.group_id.as_deref().map(Into::into);
                    station.assign(self.client, self.partitions.clone());
                    self.state = State::Polling;
                }
                State::Working(until) if station.at.time < until => return Pause::until(until),
                State::Working(_) => self.state = State::Polling,
                State::Polling => {
                    let until = self
                        .take_steps(station)
                        .into_iter()
                        .chain(self.commit_by_the_way(station))
                        .min();
                    match station.next_error(self.client) {
                        // Without a reset policy the application decides: from where the logs part, or from the beginning.
                        Some(PollError::NoOffset { partition } | PollError::OffsetOutOfRange { partition, .. }) => {
                            station.wish(self.client, &partition, Wish::BEGINNING)
                        }
                        Some(PollError::LogTruncated {
                            partition, diverging, ..
                        }) => station.wish(self.client, &partition, diverging.map_or(Wish::BEGINNING, Wish::Seek)),
                        Some(PollError::Broker(_)) => {}
                        Some(PollError::Group(_)) => self.state = State::Ended,
                        None => match station.take_records(self.client) {
                            Some((_, count)) => {
                                let records = u32::try_from(count).unwrap_or(u32::MAX);
                                let of_each = self.group.processing + station.record_costs.read;
                                let work = of_each.saturating_mul(records);
                                self.state = State::Working(station.at.time + work);
                            }
                            None => {
                                station.consumer(self.client).take_skipped();
                                return Pause { until, news: true };
                            }
                        },
                    }
                }
                State::Ended => return Pause::END,
            }
        }
    }
}
