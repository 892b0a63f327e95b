//! The TLS and SASL layer between a client's socket and the simulated world.
//!
//! Login frames are answered here, and never enter the world. The world only simulates each frame's trip to the broker,
//! using a placeholder, and is then told the result of the login.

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
    /// The result of a login that has not been reported to the world yet.
    result: Option<Result<Session, Failure>>,
}

enum State {
    Open,
    /// This login frame is waiting for its placeholder to reach the broker.
    Waiting(Bytes),
    /// The login failed. When the world closes the connection, the client gets this response.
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

    /// Whether a frame has to wait until all earlier requests have finished.
    pub fn is_exclusive(&self, frame: &[u8]) -> bool {
        self.sasl.as_ref().is_some_and(|sasl| sasl.is_exclusive(frame))
    }

    /// Appends bytes from the socket to `inbox`, decrypting them if necessary. Returns any TLS bytes to send back.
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

    /// Converts a frame to an arrival for the world. An error is the reason for closing the connection.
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

    /// Processes the waiting login frame, and returns the response. If the login fails, the response is held back until
    /// the connection closes.
    pub fn reply(&mut self, wall_ms: i64) -> Option<Bytes> {
        let (State::Waiting(frame), Some(sasl)) = (&self.state, &mut self.sasl) else {
            return None;
        };
        let mut reply = sasl.respond(frame, wall_ms);
        self.state = match reply.result {
            Ok(_) => State::Open,
            Err(_) => State::Failed(reply.response.take()),
        };
        self.result = reply.result.transpose();
        reply.response
    }

    /// Takes the result of a login as an arrival for the world, with a warning if the client was at fault.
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

    /// The bytes to write for a response, encrypted if the connection has TLS.
    pub fn seal(&mut self, response: Bytes) -> Bytes {
        if let Some(sasl) = &mut self.sasl {
            sasl.on_response(&response);
        }
        let Some(tls) = &mut self.tls else { return response };
        tls.send(&response);
        tls.take_output()
    }

    /// Returns the final bytes to write: any held-back response, and the TLS close.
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
