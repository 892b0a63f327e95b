//! What stands between a client's bytes and the world: TLS and SASL, if the trial has them.
//!
//! Frames of a login stay here. The world only carries a stand-in for each to the broker, and learns the result.

use std::time::Instant;

use bytes::{Bytes, BytesMut};
use sim_world::world::external::{Arrival, Login};

use crate::security::{Failure, Realm, Route, Sasl, Session, Tls, without_credentials};

pub(crate) struct Channel {
    connection: u64,
    opened: Instant,
    tls: Option<Box<Tls>>,
    sasl: Option<Sasl>,
    state: State,
    /// The result of a login, until the world is told.
    result: Option<Result<Session, Failure>>,
}

enum State {
    Open,
    /// This frame of a login is on its simulated way.
    Waiting(Bytes),
    /// The world is going to close the connection, and the client then gets this response.
    Failed(Option<Bytes>),
}

impl Channel {
    pub fn new(connection: u64, realm: Option<&Realm>, now: Instant) -> Channel {
        Channel {
            connection,
            opened: now,
            tls: realm.and_then(Realm::tls).map(Box::new),
            sasl: realm.and_then(Realm::sasl),
            state: State::Open,
            result: None,
        }
    }

    pub fn has_failed(&self) -> bool {
        matches!(self.state, State::Failed(_))
    }

    pub fn frame_limit(&self) -> Option<usize> {
        self.sasl.as_ref()?.frame_limit()
    }

    /// Whether a frame has to wait until all earlier ones are finished.
    pub fn is_exclusive(&self, frame: &[u8]) -> bool {
        self.sasl.as_ref().is_some_and(|sasl| sasl.is_exclusive(frame))
    }

    /// Takes bytes from the socket, and returns those to send back.
    pub fn receive(&mut self, input: &[u8], inbox: &mut BytesMut) -> Option<Bytes> {
        let Some(tls) = &mut self.tls else {
            inbox.extend_from_slice(input);
            return None;
        };
        match tls.receive(input, inbox) {
            // With SASL, a certificate does not decide the principal.
            Ok(Some(session)) if self.sasl.is_none() => self.result = Some(Ok(session)),
            Ok(_) => {}
            Err(failure) => (self.state, self.result) = (State::Failed(None), Some(Err(failure))),
        }
        Some(tls.take_output())
    }

    /// What the world is told of a frame, or why the connection closes.
    pub fn admit(&mut self, frame: Bytes, now: Instant) -> Result<Arrival, String> {
        let (connection, age) = (self.connection, now - self.opened);
        match self.sasl.as_mut().map_or(Route::Broker, |sasl| sasl.route(&frame, age)) {
            Route::Broker => Ok(Arrival::Frame {
                connection,
                frame: without_credentials(frame),
            }),
            Route::Login { client_id } => {
                self.state = State::Waiting(frame);
                Ok(Arrival::Login {
                    connection,
                    login: Login::Step { client_id },
                })
            }
            Route::Close(reason) => Err(reason),
        }
    }

    /// The response to the waiting frame of a login, unless it fails.
    pub fn answer(&mut self, wall_ms: i64) -> Option<Bytes> {
        let (State::Waiting(frame), Some(sasl)) = (&self.state, &mut self.sasl) else {
            return None;
        };
        let mut answer = sasl.answer(frame, wall_ms);
        self.state = match answer.result {
            Ok(_) => State::Open,
            Err(_) => State::Failed(answer.response.take()),
        };
        self.result = answer.result.transpose();
        answer.response
    }

    /// The result of a login for the world, with a warning if the client was at fault.
    pub fn take_result(&mut self) -> Option<(Arrival, Option<String>)> {
        let (login, warning) = match self.result.take()? {
            Ok(Session { user, lifetime }) => (Login::Succeeded { user, lifetime }, None),
            Err(Failure::Revoked(user)) => (Login::Failed { revoked: Some(user) }, None),
            Err(Failure::Rejected(why)) => (
                Login::Failed { revoked: None },
                Some(format!("authentication failed: {why}")),
            ),
        };
        let connection = self.connection;
        Some((Arrival::Login { connection, login }, warning))
    }

    /// The bytes that carry a response.
    pub fn seal(&mut self, response: Bytes) -> Bytes {
        if let Some(sasl) = &mut self.sasl {
            sasl.on_response(&response);
        }
        let Some(tls) = &mut self.tls else { return response };
        tls.send(&response);
        tls.take_output()
    }

    /// The last bytes of the connection.
    pub fn close(&mut self) -> Option<Bytes> {
        let response = match &mut self.state {
            State::Failed(response) => response.take(),
            State::Open | State::Waiting(_) => None,
        };
        let Some(tls) = &mut self.tls else { return response };
        tls.send(&response.unwrap_or_default());
        tls.close();
        Some(tls.take_output())
    }
}
