//! The probe: after the heal every partition must take one more record, from everybody who sends. These records are
//! marked ([`sim_events::mark`]): consumers get them, and keep them from their programs.

use std::time::Duration;

use broker_core::client::producer::{ProducerRecord, SendId, SendRefused};
use broker_core::config::ProducerConfig;
use broker_core::types::{PartitionIndex, TopicName};
use bytes::Bytes;
use sim_events::history::{Decision, SimTime};
use sim_events::mark;

use super::blocked::Blocked;
use super::transactions::Transactor;
use super::{Pause, Step};
use crate::program::station::Station;

/// The pause before the partitions are tried again that took no record.
const PAUSE: Duration = Duration::from_secs(1);

/// Sends one record to each of the first partitions of each topic, again and again until it has got there.
pub(crate) struct Probe {
    client: usize,
    max_block_ms: u64,
    /// The partitions that have taken no record.
    left: Vec<(TopicName, PartitionIndex)>,
    /// The sends of this round to the first of them; none for one that was refused.
    sent: Vec<Option<SendId>>,
    state: State,
}

enum State {
    /// The topics do not exist yet.
    Beginning,
    Sending,
    /// The buffer is full.
    Blocked(Blocked),
    Flushing,
    /// The sends have ended; a transactional producer commits them.
    Committing,
    /// Some partitions took none.
    Pausing(SimTime),
    Done,
}

impl Probe {
    /// A probe of the first partitions of each topic, as many as are named with it, by the producer of `client`.
    pub(crate) fn new(client: usize, topics: &[(TopicName, u32)], config: &ProducerConfig) -> Probe {
        let all = topics
            .iter()
            .flat_map(|(topic, count)| (0..*count).map(|index| (topic.clone(), PartitionIndex(index as i32))));
        Probe {
            client,
            max_block_ms: config.max_block_ms,
            left: all.collect(),
            sent: Vec::new(),
            state: State::Beginning,
        }
    }

    /// A recreated topic may lack some of the partitions.
    fn begin_round(&mut self, station: &Station) {
        let count = |topic: &TopicName| station.partition_counts.get(topic).copied().unwrap_or(usize::MAX);
        self.left.retain(|(topic, index)| (index.0 as usize) < count(topic));
        self.state = State::Sending;
    }

    /// Sends to the next partition of the round.
    fn send(&mut self, station: &mut Station) {
        let (topic, partition) = self.left[self.sent.len()].clone();
        let uid = station.next_uid();
        let record = ProducerRecord {
            topic,
            partition: Some(partition),
            // A compacted topic takes no record without one.
            key: Some(Bytes::copy_from_slice(&uid.0.to_be_bytes())),
            value: Some(station.value(uid, 8)),
            headers: vec![mark::of_probe(uid)],
            timestamp: None,
        };
        match station.offer(self.client, &record) {
            Ok(taken) => self.sent.push(Some(station.sent(self.client, taken, record, true))),
            Err(SendRefused::BufferFull) => {
                self.state = State::Blocked(Blocked::new(record, station, self.max_block_ms, true));
            }
            Err(_) => self.sent.push(None),
        }
    }

    /// The sends of the round have ended: which partitions are left? All, if its transaction was aborted.
    fn end_round(&mut self, station: &mut Station, is_aborted: bool) {
        let ends = self.sent.drain(..);
        let arrived: Vec<bool> = ends
            .map(|send| send.is_some_and(|id| matches!(station.end_of(self.client, id), Some(Ok(_)))))
            .collect();
        let mut arrived = arrived.into_iter();
        self.left.retain(|_| is_aborted || !arrived.next().unwrap_or(false));
    }

    /// A step of a probe whose producer may be transactional: then each round is a transaction.
    pub(super) fn step_with(&mut self, station: &mut Station, mut transactor: Option<&mut Transactor>) -> Pause {
        loop {
            match &mut self.state {
                State::Beginning => {
                    station.clients[self.client].is_probing = true;
                    if !station.has_topics() {
                        return Pause::for_news();
                    }
                    // A send to a partition that the next topic lacks would block for the whole settle period.
                    if station.is_restoring() {
                        return Pause::until(station.at.time + PAUSE);
                    }
                    self.begin_round(station);
                }
                State::Sending if self.sent.len() < self.left.len() => {
                    if let Some(transactor) = &mut transactor {
                        transactor.before_send(station);
                    }
                    self.send(station);
                }
                State::Sending => {
                    station.flush(self.client);
                    self.state = State::Flushing;
                }
                State::Blocked(record) => match record.try_again(station, self.client) {
                    Err(pause) => return pause,
                    Ok(sent) => {
                        self.sent.push(sent);
                        self.state = State::Sending;
                    }
                },
                State::Flushing if station.clients[self.client].open_sends() > 0 => return Pause::for_news(),
                State::Flushing => self.state = State::Committing,
                State::Committing => {
                    if let Some(transactor) = &mut transactor {
                        transactor.decide(Decision::Commit);
                        if let Err(pause) = transactor.advance(station) {
                            return pause;
                        }
                    }
                    self.end_round(
                        station,
                        transactor
                            .as_ref()
                            .is_some_and(|transactor| !transactor.has_committed()),
                    );
                    self.state = match self.left.is_empty() {
                        true => State::Done,
                        false => State::Pausing(station.at.time + PAUSE),
                    };
                    station.clients[self.client].is_probing = !self.left.is_empty();
                }
                State::Pausing(until) if station.at.time < *until => return Pause::until(*until),
                State::Pausing(_) => self.begin_round(station),
                State::Done => return Pause::END,
            }
        }
    }
}

impl Step for Probe {
    fn step(&mut self, station: &mut Station) -> Pause {
        self.step_with(station, None)
    }
}
