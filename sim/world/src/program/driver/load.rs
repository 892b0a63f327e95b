//! The load: sends records at a rate.

use core::time::Duration;
use std::sync::Arc;

use broker_core::client::producer::SendRefused;
use broker_core::random::Random;
use broker_core::types::TopicName;
use sim_events::history::{Decision, SimTime, Uid};
use sim_scenario::scaled::exponential;
use sim_scenario::scenario::{ProducerGroup, RateCurve};

use super::blocked::Blocked;
use super::brake::LagBrake;
use super::keys::KeySource;
use super::probe::Probe;
use super::records::RecordGenerator;
use super::transactions::Transactor;
use super::{Driver, WaitFor};
use crate::program::shared_state::{SharedState, Wait};

/// Records that are due within this many nanoseconds are sent together, as by a load generator that sleeps in
/// milliseconds.
const TICK: u64 = 1_000_000;
/// Replaces `TICK` when sending a record costs CPU time, because a busy load generator sleeps less.
const BUSY_TICK: u64 = 100_000;

/// A load generator. It sends at the group's rate, with exponentially distributed gaps, from the group's start until
/// its stop or the end of the scenario's `duration`. It then waits for all sends to complete, and finally runs a
/// [`Probe`]. With a [`LagBrake`], it slows down while its consumers lag. Records that fall due while a transaction is
/// ending are sent in the next one.
pub(crate) struct Load {
    client: usize,
    keys: Arc<KeySource>,
    brake: Option<LagBrake>,
    random: Random,
    mean_gap: f64,
    /// Present if the rate changes.
    curve: Option<RateCurve>,
    /// The time, in nanoseconds, that the scenario's times are relative to.
    origin: u64,
    stop: u64,
    /// When the producer finishes handing over the records sent so far, if sending costs CPU time.
    busy_until: u64,
    until: SimTime,
    generator: RecordGenerator,
    state: State,
    probe: Probe,
    transactor: Option<Box<Transactor>>,
}

enum State {
    /// Waiting for the topics to exist, or for the start time.
    Beginning,
    Sending {
        /// When the next record is due.
        due: u64,
        /// The current tick: records due by this time are sent now.
        tick_time: u64,
    },
    /// The buffer is full.
    Blocked {
        due: u64,
        tick_time: u64,
        record: Blocked,
    },
    /// The load has stopped, and waits for its sends to complete.
    Flushing,
    Probing,
}

impl Load {
    /// Creates a load on the producer `client`. `topics` lists the topics to probe at the end, with their partition
    /// counts.
    pub(crate) fn new(
        client: usize,
        group: &Arc<ProducerGroup>,
        keys: &Arc<KeySource>,
        topics: &[(TopicName, u32)],
        until: SimTime,
        brake: Option<LagBrake>,
        random: Random,
    ) -> Load {
        Load {
            client,
            keys: Arc::clone(keys),
            brake,
            random,
            mean_gap: 1e9 / group.rate,
            curve: (!group.schedule.is_empty()).then(|| group.rate_curve()),
            origin: 0,
            stop: group.stop.map_or(until, |stop| SimTime::after(stop).min(until)).0,
            busy_until: 0,
            until,
            generator: RecordGenerator::new(group),
            state: State::Beginning,
            probe: Probe::new(client, topics, &group.config),
            transactor: group
                .transactions
                .clone()
                .map(|spec| Box::new(Transactor::new(client, spec))),
        }
    }

    fn send(&mut self, shared: &mut SharedState, due: u64, tick_time: u64) {
        let cost = shared.record_costs.sent.as_nanos() as u64;
        if cost > 0 {
            self.busy_until = self.busy_until.max(due) + cost;
        }
        let is_hot = self
            .generator
            .group
            .keys
            .is_hot_at(Duration::from_nanos(due - self.origin));
        let key = self.keys.draw(is_hot, &mut self.random);
        let record = self.generator.record(shared, self.client, key, &mut self.random);
        if let Some(transactor) = &mut self.transactor {
            transactor.before_send(shared);
        }
        let offered = shared.offer(self.client, &record);
        // A full buffer, a transaction's end or a pause can delay a record. That delay counts towards its latency.
        if shared.at.time.0.saturating_sub(due) > 2 * TICK || matches!(offered, Err(SendRefused::BufferFull)) {
            shared.overdue.push((Uid(shared.records), SimTime(due)));
        }
        match offered {
            Ok(taken) => _ = shared.sent(self.client, taken, record, false),
            Err(SendRefused::BufferFull) => {
                let record = Blocked::new(record, shared, self.generator.group.config.max_block_ms, false);
                self.state = State::Blocked { due, tick_time, record };
                return;
            }
            // The failure is already in the history. Abort the transaction, so that the next record starts a new one.
            Err(_) => {
                if let Some(transactor) = &mut self.transactor {
                    transactor.decide(Decision::Abort);
                }
            }
        }
        self.state = self.after_record(shared, due, tick_time);
    }

    /// Ends the open transaction if it is due, and advances any transactional call in progress.
    fn drive_transaction(&mut self, shared: &mut SharedState) -> Result<(), WaitFor> {
        let (Some(transactor), State::Sending { .. } | State::Flushing) = (&mut self.transactor, &self.state) else {
            return Ok(());
        };
        let now = shared.at.time;
        // The trial must wait for this client even between transactions, when it has no open sends.
        shared.clients[self.client].is_probing = true;
        if shared.load_end.is_some() {
            self.until = now;
        }
        if now.0 >= self.stop || shared.load_end.is_some() {
            shared.clients[self.client].shortfall.end(now.0);
            self.state = State::Flushing;
        }
        if matches!(self.state, State::Flushing) || transactor.ends().is_some_and(|ends| ends <= now) {
            transactor.end(&mut self.random);
        }
        transactor.advance(shared)
    }

    fn after_record(&mut self, shared: &mut SharedState, sent: u64, tick_time: u64) -> State {
        let slowed = self.brake.as_ref().map_or(1.0, |brake| brake.factor(shared));
        let due = self.next_due(sent, slowed);
        shared.clients[self.client].shortfall.sent(sent, slowed, due);
        State::Sending { due, tick_time }
    }

    /// When the next record is due after one at `time`, with the rate divided by `slowed`.
    fn next_due(&mut self, time: u64, slowed: f64) -> u64 {
        let Some(curve) = &self.curve else {
            return time.saturating_add(exponential(self.mean_gap * slowed, &mut self.random));
        };
        // Sample a Poisson process of rate 1, and convert it to time through the rate curve.
        let records = -libm::log(1.0 - self.random.unit()) * slowed;
        let due = curve.time_of(records, time - self.origin, self.stop - self.origin);
        due.map_or(u64::MAX, |due| due + self.origin)
    }
}

impl Driver for Load {
    fn step(&mut self, shared: &mut SharedState) -> WaitFor {
        let now = shared.at.time.0;
        shared.clients[self.client].shortfall.resume(now);
        loop {
            if let Err(pause) = self.drive_transaction(shared) {
                shared.clients[self.client].shortfall.wait(now, Wait::Transaction);
                return pause;
            }
            let (cost, busy_until) = (shared.record_costs.sent, self.busy_until);
            match &mut self.state {
                State::Beginning if shared.load_end.is_some() => return WaitFor::END,
                State::Beginning if shared.is_load_held => return WaitFor::event(),
                State::Beginning => {
                    let Some(origin) = shared.load_origin.filter(|_| shared.has_topics()) else {
                        return WaitFor::event();
                    };
                    let start = SimTime::after(origin + self.generator.group.start);
                    if now < start.0 {
                        return WaitFor::until(start);
                    }
                    (self.stop, self.until) = ((SimTime(self.stop) + origin).0, self.until + origin);
                    self.origin = SimTime::after(origin).0;
                    // At a rate of 0 nothing is ever due, and `due` is `u64::MAX`.
                    let due = self.next_due(now, 1.0);
                    let earliest = start.max(shared.load_start).0;
                    shared.clients[self.client]
                        .shortfall
                        .begin(now, earliest, due, self.stop);
                    self.state = State::Sending { due, tick_time: 0 };
                }
                State::Sending { due, .. } if busy_until.max(*due) >= self.stop => {
                    shared.clients[self.client].shortfall.end(now);
                    shared.flush(self.client);
                    self.state = State::Flushing;
                }
                State::Sending { due, tick_time } if busy_until.max(*due) <= *tick_time => {
                    let (due, tick_time) = (*due, *tick_time);
                    self.send(shared, due, tick_time);
                }
                State::Sending { due, tick_time } => {
                    let tick = if cost.is_zero() { TICK } else { BUSY_TICK };
                    let next = busy_until
                        .max(*due)
                        .max(tick_time.saturating_add(tick))
                        .min(self.stop - 1);
                    if now < next {
                        if now < *due {
                            shared.clients[self.client].shortfall.caught_up();
                        }
                        let ends = self.transactor.as_ref().and_then(|transactor| transactor.ends());
                        return WaitFor::until(ends.map_or(SimTime(next), |ends| ends.min(SimTime(next))));
                    }
                    *tick_time = now;
                }
                State::Blocked { due, tick_time, record } => {
                    if let Err(pause) = record.try_again(shared, self.client) {
                        shared.clients[self.client].shortfall.wait(now, Wait::Buffer);
                        return pause;
                    }
                    let (due, tick_time) = (*due, *tick_time);
                    if !cost.is_zero() {
                        self.busy_until = now;
                    }
                    self.state = self.after_record(shared, due, tick_time);
                }
                State::Flushing if shared.clients[self.client].open_sends() > 0 => return WaitFor::event(),
                State::Flushing if now < self.until.0 => return WaitFor::until(self.until),
                State::Flushing => self.state = State::Probing,
                State::Probing => return self.probe.step_with(shared, self.transactor.as_deref_mut()),
            }
        }
    }
}
