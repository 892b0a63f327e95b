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
use super::records::RecordShape;
use super::transactions::Transactor;
use super::{Pause, Step};
use crate::program::station::{Station, Wait};

/// Records that are due within this time of each other are sent together, as a load generator that sleeps by the
/// millisecond does.
const TICK: u64 = 1_000_000;
/// The same for a load whose records cost time: it is busy, and does not sleep as long.
const BUSY_TICK: u64 = 100_000;

/// Sends at the group's rate, with exponentially distributed gaps, from the group's start to its stop or the end of the
/// safety phase, and waits until all sends have ended; then it speaks once more ([`Probe`]). With a brake it sends less
/// while its readers are behind. Records that come due while a transaction ends are sent in the next one.
pub(crate) struct Load {
    client: usize,
    keys: Arc<KeySource>,
    brake: Option<LagBrake>,
    random: Random,
    mean_gap: f64,
    /// Present if the rate changes.
    curve: Option<RateCurve>,
    /// The time from which those of the scenario count.
    origin: u64,
    stop: u64,
    /// When it has handed over what it has sent, if that takes time.
    busy_until: u64,
    until: SimTime,
    shape: RecordShape,
    state: State,
    probe: Probe,
    transactor: Option<Box<Transactor>>,
}

enum State {
    /// The topics do not exist yet, or its time has not come.
    Beginning,
    Sending {
        /// When the next record is due.
        due: u64,
        /// What is due by then is sent now.
        turn: u64,
    },
    /// The buffer is full.
    Blocked {
        due: u64,
        turn: u64,
        record: Blocked,
    },
    /// Nothing more is sent.
    Flushing,
    Probing,
}

impl Load {
    /// A load that uses the producer of `client`; its probe goes to that many partitions of each topic.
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
            shape: RecordShape::new(group),
            state: State::Beginning,
            probe: Probe::new(client, topics, &group.config),
            transactor: group
                .transactions
                .clone()
                .map(|spec| Box::new(Transactor::new(client, spec))),
        }
    }

    fn send(&mut self, station: &mut Station, due: u64, turn: u64) {
        let cost = station.record_costs.sent.as_nanos() as u64;
        if cost > 0 {
            self.busy_until = self.busy_until.max(due) + cost;
        }
        let is_hot = self.shape.group.keys.is_hot_at(Duration::from_nanos(due - self.origin));
        let key = self.keys.draw(is_hot, &mut self.random);
        let record = self.shape.record(station, self.client, key, &mut self.random);
        if let Some(transactor) = &mut self.transactor {
            transactor.before_send(station);
        }
        let offered = station.offer(self.client, &record);
        // A full buffer, the end of a transaction or a pause holds records back. That wait is part of their latency.
        if station.at.time.0.saturating_sub(due) > 2 * TICK || matches!(offered, Err(SendRefused::BufferFull)) {
            station.overdue.push((Uid(station.records), SimTime(due)));
        }
        match offered {
            Ok(taken) => _ = station.sent(self.client, taken, record, false),
            Err(SendRefused::BufferFull) => {
                let record = Blocked::new(record, station, self.shape.group.config.max_block_ms, false);
                self.state = State::Blocked { due, turn, record };
                return;
            }
            // It is in the history as failed; the next one may do better, in another transaction.
            Err(_) => {
                if let Some(transactor) = &mut self.transactor {
                    transactor.decide(Decision::Abort);
                }
            }
        }
        self.state = self.after_record(station, due, turn);
    }

    /// Ends the open transaction if that is due.
    fn mind_transaction(&mut self, station: &mut Station) -> Result<(), Pause> {
        let (Some(transactor), State::Sending { .. } | State::Flushing) = (&mut self.transactor, &self.state) else {
            return Ok(());
        };
        let now = station.at.time;
        // Between its transactions it has no sends, and yet the trial must wait for it.
        station.clients[self.client].is_probing = true;
        if station.load_end.is_some() {
            self.until = now;
        }
        if now.0 >= self.stop || station.load_end.is_some() {
            station.clients[self.client].shortfall.end(now.0);
            self.state = State::Flushing;
        }
        if matches!(self.state, State::Flushing) || transactor.ends().is_some_and(|ends| ends <= now) {
            transactor.end(&mut self.random);
        }
        transactor.advance(station)
    }

    fn after_record(&mut self, station: &mut Station, sent: u64, turn: u64) -> State {
        let slowed = self.brake.as_ref().map_or(1.0, |brake| brake.factor(station));
        let due = self.next_due(sent, slowed);
        station.clients[self.client].shortfall.sent(sent, slowed, due);
        State::Sending { due, turn }
    }

    /// When the record after one at `time` is due, if the rate is divided by `slowed`.
    fn next_due(&mut self, time: u64, slowed: f64) -> u64 {
        let Some(curve) = &self.curve else {
            return time.saturating_add(exponential(self.mean_gap * slowed, &mut self.random));
        };
        // A Poisson process of rate 1, on a clock that runs as fast as the curve says.
        let records = -libm::log(1.0 - self.random.unit()) * slowed;
        let due = curve.time_of(records, time - self.origin, self.stop - self.origin);
        due.map_or(u64::MAX, |due| due + self.origin)
    }
}

impl Step for Load {
    fn step(&mut self, station: &mut Station) -> Pause {
        let now = station.at.time.0;
        station.clients[self.client].shortfall.resume(now);
        loop {
            if let Err(pause) = self.mind_transaction(station) {
                station.clients[self.client].shortfall.wait(now, Wait::Transaction);
                return pause;
            }
            let (cost, busy_until) = (station.record_costs.sent, self.busy_until);
            match &mut self.state {
                State::Beginning if station.load_end.is_some() => return Pause::END,
                State::Beginning if station.is_load_held => return Pause::for_news(),
                State::Beginning => {
                    let Some(origin) = station.load_origin.filter(|_| station.has_topics()) else {
                        return Pause::for_news();
                    };
                    let start = SimTime::after(origin + self.shape.group.start);
                    if now < start.0 {
                        return Pause::until(start);
                    }
                    (self.stop, self.until) = ((SimTime(self.stop) + origin).0, self.until + origin);
                    self.origin = SimTime::after(origin).0;
                    // At a rate of 0 nothing is ever due.
                    let due = self.next_due(now, 1.0);
                    let earliest = start.max(station.load_start).0;
                    station.clients[self.client]
                        .shortfall
                        .begin(now, earliest, due, self.stop);
                    self.state = State::Sending { due, turn: 0 };
                }
                State::Sending { due, .. } if busy_until.max(*due) >= self.stop => {
                    station.clients[self.client].shortfall.end(now);
                    station.flush(self.client);
                    self.state = State::Flushing;
                }
                State::Sending { due, turn } if busy_until.max(*due) <= *turn => {
                    let (due, turn) = (*due, *turn);
                    self.send(station, due, turn);
                }
                State::Sending { due, turn } => {
                    let tick = if cost.is_zero() { TICK } else { BUSY_TICK };
                    let next = busy_until.max(*due).max(turn.saturating_add(tick)).min(self.stop - 1);
                    if now < next {
                        if now < *due {
                            station.clients[self.client].shortfall.caught_up();
                        }
                        let ends = self.transactor.as_ref().and_then(|transactor| transactor.ends());
                        return Pause::until(ends.map_or(SimTime(next), |ends| ends.min(SimTime(next))));
                    }
                    *turn = now;
                }
                State::Blocked { due, turn, record } => {
                    if let Err(pause) = record.try_again(station, self.client) {
                        station.clients[self.client].shortfall.wait(now, Wait::Buffer);
                        return pause;
                    }
                    let (due, turn) = (*due, *turn);
                    if !cost.is_zero() {
                        self.busy_until = now;
                    }
                    self.state = self.after_record(station, due, turn);
                }
                State::Flushing if station.clients[self.client].open_sends() > 0 => return Pause::for_news(),
                State::Flushing if now < self.until.0 => return Pause::until(self.until),
                State::Flushing => self.state = State::Probing,
                State::Probing => return self.probe.step_with(station, self.transactor.as_deref_mut()),
            }
        }
    }
}
