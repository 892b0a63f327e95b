//! The world's end of the real-time gateway. The simulator fakes every clock on the world's thread, so that thread
//! cannot sleep. Instead it blocks until the reactor, the I/O thread, tells it to continue.

use std::collections::VecDeque;
use std::sync::mpsc::{Receiver, Sender};

use mio::Waker;
use sim_events::history::{Printed, SimTime};
use sim_world::world::external::{Arrival, Emission, Gateway};

use crate::gateway::lines::Lines;

/// Pending emissions are flushed once there are this many, even if the world is not idle.
const BATCH: usize = 8;

/// A message from the world to the reactor.
pub(crate) enum Request {
    Emit(Vec<(SimTime, Emission)>),
    /// Asks for a [`Tick`] once this time is reached or anything arrives.
    Wait(SimTime),
}

/// A message from the reactor to the world.
pub(crate) struct Tick {
    /// The time up to which the world may run.
    pub horizon: SimTime,
    pub arrivals: Vec<(SimTime, Arrival)>,
}

/// A gateway that keeps the world in step with real time. Dropping it stops its reactor.
pub struct Paced {
    requests: Option<Sender<Request>>,
    ticks: Receiver<Tick>,
    waker: Waker,
    lines: Lines,
    horizon: SimTime,
    arrivals: VecDeque<(SimTime, Arrival)>,
    emissions: Vec<(SimTime, Emission)>,
}

impl Paced {
    pub(crate) fn new(requests: Sender<Request>, ticks: Receiver<Tick>, waker: Waker, lines: Lines) -> Paced {
        Paced {
            requests: Some(requests),
            ticks,
            waker,
            lines,
            horizon: SimTime(0),
            arrivals: VecDeque::new(),
            emissions: Vec::new(),
        }
    }

    /// Sends the pending emissions and an optional wait request. Errors are ignored: a dead reactor is detected when
    /// the world next waits for it.
    fn send(&mut self, wait: Option<SimTime>) {
        let emissions = Some(std::mem::take(&mut self.emissions)).filter(|emissions| !emissions.is_empty());
        let requests = emissions.map(Request::Emit).into_iter().chain(wait.map(Request::Wait));
        for (request, sender) in requests.zip(self.requests.iter().cycle()) {
            let _ = sender.send(request);
        }
        let _ = self.waker.wake();
    }
}

impl Gateway for Paced {
    fn next(&mut self, until: SimTime) -> Option<(SimTime, Arrival)> {
        while self.arrivals.is_empty() && self.horizon < until {
            self.send(Some(until));
            let Ok(tick) = self.ticks.recv() else {
                return Some((until, Arrival::Abort("the gateway failed".to_owned())));
            };
            self.horizon = tick.horizon;
            self.arrivals.extend(tick.arrivals);
        }
        let (time, _) = self.arrivals.front()?;
        if *time <= until {
            self.arrivals.pop_front()
        } else {
            None
        }
    }

    fn take_output(&mut self) -> Vec<Printed> {
        self.lines.take()
    }

    fn emit(&mut self, now: SimTime, emission: Emission) {
        self.emissions.push((now, emission));
        if self.emissions.len() >= BATCH {
            self.send(None);
        }
    }
}

impl Drop for Paced {
    fn drop(&mut self) {
        self.requests = None;
        let _ = self.waker.wake();
    }
}
