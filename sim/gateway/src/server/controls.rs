//! The connections of the control endpoint. They are few and short, so all are tried whenever any is ready.

use std::collections::{BTreeMap, VecDeque};
use std::io::{ErrorKind, Read, Write};
use std::time::{Duration, Instant};

use mio::Registry;
use sim_world::world::external::{Arrival, State};
use socket2::Socket;

use super::{CONTROL, token};
use crate::control::{self, MAX_REQUEST};
use crate::listener::{Listener, register};

/// Beyond so many, the oldest is closed.
const MAX_CONNECTIONS: usize = 64;
const TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Controls {
    listener: Listener,
    pub secret: Option<control::Token>,
    exchanges: BTreeMap<u64, Exchange>,
    opened: u64,
    /// The exchanges whose requests the world has yet to answer, oldest first.
    asked: VecDeque<u64>,
}

struct Exchange {
    stream: Socket,
    deadline: Instant,
    stage: Stage,
}

enum Stage {
    Reading(Vec<u8>),
    Waiting,
    Writing(Vec<u8>),
}

impl Controls {
    pub fn new(listener: Listener) -> Controls {
        Controls {
            listener,
            secret: None,
            exchanges: BTreeMap::new(),
            opened: 0,
            asked: VecDeque::new(),
        }
    }

    pub fn serve(&mut self, registry: &Registry, now: Instant, arrivals: &mut Vec<Arrival>) {
        while let Some(stream) = self.listener.accept() {
            self.opened += 1;
            if register(registry, &stream, token(CONTROL, self.opened)).is_ok() {
                let (deadline, stage) = (now + TIMEOUT, Stage::Reading(Vec::new()));
                self.exchanges.insert(
                    self.opened,
                    Exchange {
                        stream,
                        deadline,
                        stage,
                    },
                );
            }
            if self.exchanges.len() > MAX_CONNECTIONS {
                self.exchanges.pop_first();
            }
        }
        self.exchanges.retain(|number, exchange| {
            if let Stage::Reading(request) = &mut exchange.stage {
                let room = (MAX_REQUEST + 1 - request.len()) as u64;
                let read = (&mut exchange.stream).take(room).read_to_end(request);
                match control::parse(request, self.secret.as_ref()) {
                    None => {
                        return read.is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
                            && now < exchange.deadline;
                    }
                    Some(Err(rejection)) => exchange.stage = Stage::Writing(control::response(Err(rejection))),
                    Some(Ok(control)) => {
                        exchange.stage = Stage::Waiting;
                        self.asked.push_back(*number);
                        arrivals.push(Arrival::Control(control));
                    }
                }
            }
            exchange.write() && now < exchange.deadline
        });
    }

    /// Answers the oldest request.
    pub fn reply(&mut self, result: Result<State, String>) {
        let Some(number) = self.asked.pop_front() else { return };
        if let Some(exchange) = self.exchanges.get_mut(&number) {
            exchange.stage = Stage::Writing(control::response(result.map_err(|why| (400, why))));
            if !exchange.write() {
                self.exchanges.remove(&number);
            }
        }
    }
}

impl Exchange {
    /// Writes what there is of its response, and returns whether it goes on.
    fn write(&mut self) -> bool {
        let Stage::Writing(response) = &mut self.stage else {
            return true;
        };
        while !response.is_empty() {
            match self.stream.write(response) {
                Ok(count) => drop(response.drain(..count)),
                Err(error) => return error.kind() == ErrorKind::WouldBlock,
            }
        }
        false
    }
}
