//! The login of one connection (KIP-43, KIP-152), and its re-authentication (KIP-368).

mod exchange;
mod frames;
mod oauth;
mod plain;
mod scram;

use core::time::Duration;
use std::sync::Arc;

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{
    ApiKey, RequestHeader, SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest,
    SaslHandshakeResponse,
};
use sim_scenario::scenario::Mechanism;

use crate::security::users::{Failure, Session};
pub(crate) use exchange::Policy;
use exchange::{Denial, Exchange, MALFORMED, Progress};
pub use frames::without_credentials;
use frames::{api_of, decode, respond, sized};
use scram::{Hash, Scram};

/// Kafka's default for `sasl.server.max.receive.size`.
const MAX_LOGIN_FRAME: usize = 512 << 10;
/// Kafka lets a connection re-authenticate at most this often.
const REAUTHENTICATION_INTERVAL: Duration = Duration::from_secs(1);

/// Decides which requests of a connection reach the broker, and answers those of its logins.
///
/// Show each frame to [`Sasl::route`], and each response of the broker to [`Sasl::on_response`]. A frame for which
/// [`Sasl::is_exclusive`] holds has to wait until all earlier ones are answered.
pub struct Sasl {
    policy: Arc<Policy>,
    state: State,
    /// The last successful login.
    session: Option<(Mechanism, Session)>,
    /// The age of the connection when it last began to re-authenticate.
    reauthenticated: Option<Duration>,
}

enum State {
    /// ApiVersions or SaslHandshake may come.
    New,
    /// Only SaslHandshake may.
    Handshake,
    /// After SaslHandshake version 0 the messages are raw, without a request around them.
    Exchanging {
        mechanism: Mechanism,
        exchange: Box<dyn Exchange>,
        is_raw: bool,
    },
    Authenticated,
    Failed,
}

/// Where a frame goes.
#[derive(PartialEq, Eq, Debug)]
pub enum Route {
    /// To the broker.
    Broker,
    /// To [`Sasl::answer`]. It may hold a secret.
    Login {
        /// The `client.id` of a handshake.
        client_id: Option<String>,
    },
    /// Nowhere: the connection closes at once, for this reason.
    Close(String),
}

/// What comes of a frame of a login.
#[derive(Debug)]
pub struct Answer {
    /// The frame for the client, with its size.
    pub response: Option<Bytes>,
    /// The session, once the login is complete. After a failure the connection closes.
    pub result: Result<Option<Session>, Failure>,
}

impl Answer {
    fn failed(failure: impl Into<Failure>, response: Option<Bytes>) -> Answer {
        Answer {
            response,
            result: Err(failure.into()),
        }
    }
}

impl Sasl {
    pub(crate) fn new(policy: Arc<Policy>) -> Sasl {
        Sasl {
            policy,
            state: State::New,
            session: None,
            reauthenticated: None,
        }
    }

    /// The largest frame, while the connection is not authenticated.
    pub fn frame_limit(&self) -> Option<usize> {
        (!matches!(self.state, State::Authenticated)).then_some(MAX_LOGIN_FRAME)
    }

    /// Whether a frame cannot be pipelined after others.
    pub fn is_exclusive(&self, frame: &[u8]) -> bool {
        !matches!(self.state, State::Authenticated) || api_of(frame) == Some(ApiKey::SaslHandshake)
    }

    /// Takes the next frame, without its size. `age` is that of the connection.
    pub fn route(&mut self, frame: &Bytes, age: Duration) -> Route {
        let api = api_of(frame);
        if matches!(self.state, State::Authenticated)
            && api == Some(ApiKey::SaslHandshake)
            && self
                .session
                .as_ref()
                .is_some_and(|(_, session)| session.lifetime.is_some())
            && self
                .reauthenticated
                .is_none_or(|last| last + REAUTHENTICATION_INTERVAL <= age)
        {
            (self.state, self.reauthenticated) = (State::Handshake, Some(age));
        }
        match (&self.state, api) {
            (State::Authenticated, _) | (State::New, Some(ApiKey::ApiVersions)) => Route::Broker,
            (State::New | State::Handshake, Some(ApiKey::SaslHandshake)) => match decode::<SaslHandshakeRequest>(frame)
            {
                Some((header, _)) => Route::Login {
                    client_id: header.client_id.map(|id| id.to_string()),
                },
                None => Route::Close(MALFORMED.to_owned()),
            },
            (State::Exchanging { .. }, _) => Route::Login { client_id: None },
            _ => Route::Close(format!(
                "it sent a request before authenticating; its `security.protocol` has to be {}",
                self.policy.security.protocol.name()
            )),
        }
    }

    /// Takes a response of the broker, with its size.
    pub fn on_response(&mut self, response: &[u8]) {
        // ApiVersions may be repeated only after an error, whose code follows the size and the correlation id.
        if matches!(self.state, State::New) && response.get(8..10) == Some(&[0, 0]) {
            self.state = State::Handshake;
        }
    }

    /// Answers a frame whose route was [`Route::Login`]. `wall_ms` is the broker's time.
    pub fn answer(&mut self, frame: &Bytes, wall_ms: i64) -> Answer {
        let State::Exchanging {
            mechanism,
            mut exchange,
            is_raw,
        } = std::mem::replace(&mut self.state, State::Failed)
        else {
            return self.shake_hands(frame);
        };
        if self.session.as_ref().is_some_and(|(before, _)| *before != mechanism) {
            return Answer::failed("the mechanism changed during re-authentication", None);
        }
        let (header, message) = match (is_raw, api_of(frame), decode::<SaslAuthenticateRequest>(frame)) {
            (true, ..) => (None, frame.clone()),
            (_, Some(ApiKey::SaslAuthenticate), Some((header, request))) => (Some(header), request.auth_bytes),
            _ => return out_of_turn(frame),
        };
        let (reply, session) = match exchange.evaluate(&self.policy, &String::from_utf8_lossy(&message), wall_ms) {
            Ok(Progress::Challenge(challenge)) => {
                self.state = State::Exchanging {
                    mechanism,
                    exchange,
                    is_raw,
                };
                (challenge, None)
            }
            Ok(Progress::Abandoned(failure)) => return Answer::failed(failure, None),
            Ok(Progress::Proved {
                user,
                reply,
                expires_ms,
            }) => {
                let left = expires_ms.map(|end| Duration::from_millis(end.saturating_sub(wall_ms).max(0) as u64));
                match self.begin_session(mechanism, user, left) {
                    Ok(session) => (reply, Some(session)),
                    Err(denial) => return self.deny(mechanism, header.as_ref(), denial),
                }
            }
            Err(denial) => return self.deny(mechanism, header.as_ref(), denial),
        };
        let lifetime = session
            .as_ref()
            .and_then(|session| session.lifetime)
            .unwrap_or_default();
        let response = match header {
            None => Some(sized(reply.as_bytes())),
            Some(header) => {
                let body = SaslAuthenticateResponse::default().with_auth_bytes(reply.into());
                respond(&header, &body.with_session_lifetime_ms(lifetime.as_millis() as i64))
            }
        };
        Answer {
            response,
            result: Ok(session),
        }
    }

    fn shake_hands(&mut self, frame: &Bytes) -> Answer {
        let Some((header, request)) = decode::<SaslHandshakeRequest>(frame) else {
            return Answer::failed(MALFORMED, None);
        };
        let enabled = &self.policy.security.mechanisms;
        let body =
            SaslHandshakeResponse::default().with_mechanisms(enabled.iter().map(|one| one.name().into()).collect());
        let Some(&mechanism) = enabled.iter().find(|one| one.name() == request.mechanism.as_str()) else {
            let body = body.with_error_code(ResponseError::UnsupportedSaslMechanism.code());
            return Answer::failed(
                "the mechanism is not one of `security.mechanisms`",
                // Kafka does not send it during re-authentication.
                respond(&header, &body).filter(|_| self.session.is_none()),
            );
        };
        let exchange: Box<dyn Exchange> = match mechanism {
            Mechanism::Plain => Box::new(plain::Plain),
            Mechanism::ScramSha256 => Box::new(Scram::new(Hash::Sha256)),
            Mechanism::ScramSha512 => Box::new(Scram::new(Hash::Sha512)),
            Mechanism::OAuthBearer => Box::<oauth::OAuthBearer>::default(),
        };
        self.state = State::Exchanging {
            mechanism,
            exchange,
            is_raw: header.request_api_version == 0,
        };
        Answer {
            response: respond(&header, &body),
            result: Ok(None),
        }
    }

    /// `left` is the remaining life of the credential.
    fn begin_session(&mut self, mechanism: Mechanism, user: String, left: Option<Duration>) -> Result<Session, Denial> {
        if let Some((_, before)) = self.session.as_ref().filter(|(_, before)| before.user != user) {
            return Err(Denial::new(
                "the user changed during re-authentication",
                format!(
                    "Cannot change principals during re-authentication from User.{}: User.{user}",
                    before.user
                ),
            ));
        }
        let lifetime = left.into_iter().chain(self.policy.security.max_reauth).min();
        let session = Session { user, lifetime };
        (self.state, self.session) = (State::Authenticated, Some((mechanism, session.clone())));
        Ok(session)
    }

    fn deny(&self, mechanism: Mechanism, header: Option<&RequestHeader>, denial: Denial) -> Answer {
        let message = denial.message.unwrap_or_else(|| {
            let (again, name) = (if self.session.is_some() { "re-" } else { "" }, mechanism.name());
            format!("Authentication failed during {again}authentication due to invalid credentials with SASL mechanism {name}")
        });
        let body = SaslAuthenticateResponse::default()
            .with_error_code(ResponseError::SaslAuthenticationFailed.code())
            .with_error_message(Some(message.into()));
        Answer::failed(denial.failure, header.and_then(|header| respond(header, &body)))
    }
}

/// The answer to anything but SaslAuthenticate after the handshake.
fn out_of_turn(frame: &Bytes) -> Answer {
    let handshake = decode::<SaslHandshakeRequest>(frame).filter(|_| api_of(frame) == Some(ApiKey::SaslHandshake));
    let body = SaslHandshakeResponse::default().with_error_code(ResponseError::IllegalSaslState.code());
    let response = handshake.and_then(|(header, _)| respond(&header, &body));
    Answer::failed("a valid SaslAuthenticate request has to follow SaslHandshake", response)
}
