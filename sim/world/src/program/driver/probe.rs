//! The probe: after the faults have healed, every partition must accept one more record from every producer. Probe
//! records are tagged ([`sim_events::record_tags`]), so consumers fetch them but hide them from their programs.

use std::time::Duration;

use broker_core::client::producer::{ProducerRecord, SendId, SendRefused};
use broker_core::config::ProducerConfig;
use broker_core::types::{PartitionIndex, TopicName};
use bytes::Bytes;
use sim_events::history::{Decision, SimTime};
use sim_events::record_tags;

use super::blocked::Blocked;
use super::transactions::Transactor;
use super::{Driver, WaitFor};
use crate::program::shared_state::SharedState;

/// The pause before retrying the partitions that accepted no record.
const PAUSE: Duration = Duration::from_secs(1);

/// Sends one record to each of the given partitions, in rounds, until all have accepted one.
pub(crate) struct Probe {
    client: usize,
    max_block_ms: u64,
    /// The partitions that have not accepted a record yet.
    remaining: Vec<(TopicName, PartitionIndex)>,
    /// This round's sends so far, in the order of `remaining`. `None` for a send that was refused.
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
    /// The round's sends have completed, and a transactional producer commits them.
    Committing,
    /// Some partitions accepted no record, and the next round starts at this time.
    Pausing(SimTime),
    Done,
}

impl Probe {
    /// Creates a probe on the producer `client`. `topics` gives each topic with the number of its partitions to probe.
    pub(crate) fn new(client: usize, topics: &[(TopicName, u32)], config: &ProducerConfig) -> Probe {
        let all = topics
            .iter()
            .flat_map(|(topic, count)| (0..*count).map(|index| (topic.clone(), PartitionIndex(index as i32))));
        Probe {
            client,
            max_block_ms: config.max_block_ms,
            remaining: all.collect(),
            sent: Vec::new(),
            state: State::Beginning,
        }
    }

    /// Starts a round, skipping partitions that a recreated topic no longer has.
    fn begin_round(&mut self, shared: &SharedState) {
        let count = |topic: &TopicName| shared.partition_counts.get(topic).copied().unwrap_or(usize::MAX);
        self.remaining
            .retain(|(topic, index)| (index.0 as usize) < count(topic));
        self.state = State::Sending;
    }

    /// Sends to the next partition of the round.
    fn send(&mut self, shared: &mut SharedState) {
        let (topic, partition) = self.remaining[self.sent.len()].clone();
        let uid = shared.next_uid();
        let record = ProducerRecord {
            topic,
            partition: Some(partition),
            // A compacted topic rejects records without a key.
            key: Some(Bytes::copy_from_slice(&uid.0.to_be_bytes())),
            value: Some(shared.value(uid, 8)),
            headers: vec![record_tags::probe_header(uid)],
            timestamp: None,
        };
        match shared.offer(self.client, &record) {
            Ok(taken) => self.sent.push(Some(shared.sent(self.client, taken, record, true))),
            Err(SendRefused::BufferFull) => {
                self.state = State::Blocked(Blocked::new(record, shared, self.max_block_ms, true));
            }
            Err(_) => self.sent.push(None),
        }
    }

    /// Removes the partitions whose sends succeeded in this round, unless its transaction was aborted.
    fn end_round(&mut self, shared: &mut SharedState, is_aborted: bool) {
        let ends = self.sent.drain(..);
        let arrived: Vec<bool> = ends
            .map(|send| send.is_some_and(|id| matches!(shared.take_result(self.client, id), Some(Ok(_)))))
            .collect();
        let mut arrived = arrived.into_iter();
        self.remaining
            .retain(|_| is_aborted || !arrived.next().unwrap_or(false));
    }

    /// Steps the probe. With a `transactor`, each round is one transaction.
    pub(super) fn step_with(&mut self, shared: &mut SharedState, mut transactor: Option<&mut Transactor>) -> WaitFor {
        loop {
            match &mut self.state {
                State::Beginning => {
                    shared.clients[self.client].is_probing = true;
                    if !shared.has_topics() {
                        return WaitFor::event();
                    }
                    // Wait for a pending topic recreation. The new topic may have fewer partitions, and a send to a
                    // missing one would block for the whole settle period.
                    if shared.is_restoring() {
                        return WaitFor::until(shared.at.time + PAUSE);
                    }
                    self.begin_round(shared);
                }
                State::Sending if self.sent.len() < self.remaining.len() => {
                    if let Some(transactor) = &mut transactor {
                        transactor.before_send(shared);
                    }
                    self.send(shared);
                }
                State::Sending => {
                    shared.flush(self.client);
                    self.state = State::Flushing;
                }
                State::Blocked(record) => match record.try_again(shared, self.client) {
                    Err(pause) => return pause,
                    Ok(sent) => {
                        self.sent.push(sent);
                        self.state = State::Sending;
                    }
                },
                State::Flushing if shared.clients[self.client].open_sends() > 0 => return WaitFor::event(),
                State::Flushing => self.state = State::Committing,
                State::Committing => {
                    if let Some(transactor) = &mut transactor {
                        transactor.decide(Decision::Commit);
                        if let Err(pause) = transactor.advance(shared) {
                            return pause;
                        }
                    }
                    self.end_round(
                        shared,
                        transactor
                            .as_ref()
                            .is_some_and(|transactor| !transactor.has_committed()),
                    );
                    self.state = match self.remaining.is_empty() {
                        true => State::Done,
                        false => State::Pausing(shared.at.time + PAUSE),
                    };
                    shared.clients[self.client].is_probing = !self.remaining.is_empty();
                }
                State::Pausing(until) if shared.at.time < *until => return WaitFor::until(*until),
                State::Pausing(_) => self.begin_round(shared),
                State::Done => return WaitFor::END,
            }
        }
    }
}

impl Driver for Probe {
    fn step(&mut self, shared: &mut SharedState) -> WaitFor {
        self.step_with(shared, None)
    }
}
