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

/// Decides which requests of a connection reach the broker, and handles the connection's login requests itself.
///
/// Pass each frame to [`Sasl::route`], and each broker response to [`Sasl::on_response`]. If [`Sasl::is_exclusive`] is
/// true for a frame, it must wait until all earlier frames have their responses.
pub struct Sasl {
    policy: Arc<Policy>,
    state: State,
    /// The last successful login.
    session: Option<(Mechanism, Session)>,
    /// The age of the connection when it last began to re-authenticate.
    reauthenticated: Option<Duration>,
}

enum State {
    /// Expects ApiVersions or SaslHandshake.
    New,
    /// Expects only SaslHandshake.
    Handshake,
    /// Exchanging SASL messages. `is_raw` is set after SaslHandshake v0, whose messages are not wrapped in requests.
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
    /// Forward the frame to the broker.
    Broker,
    /// Pass the frame to [`Sasl::respond`]. The frame may contain a secret.
    Login {
        /// The `client.id` of a handshake.
        client_id: Option<String>,
    },
    /// Close the connection immediately, for the given reason.
    Close(String),
}

/// The result of handling a login frame.
#[derive(Debug)]
pub struct LoginReply {
    /// The response frame for the client, including its size prefix.
    pub response: Option<Bytes>,
    /// The session, once the login is complete. After a failure the connection closes.
    pub result: Result<Option<Session>, Failure>,
}

impl LoginReply {
    fn failed(failure: impl Into<Failure>, response: Option<Bytes>) -> LoginReply {
        LoginReply {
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

    /// The maximum frame size before authentication. `None` once authenticated.
    pub fn frame_limit(&self) -> Option<usize> {
        (!matches!(self.state, State::Authenticated)).then_some(MAX_LOGIN_FRAME)
    }

    /// Whether a frame cannot be pipelined after others.
    pub fn is_exclusive(&self, frame: &[u8]) -> bool {
        !matches!(self.state, State::Authenticated) || api_of(frame) == Some(ApiKey::SaslHandshake)
    }

    /// Routes the next frame, which has no size prefix. `age` is the age of the connection.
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

    /// Observes a broker response, including its size prefix.
    pub fn on_response(&mut self, response: &[u8]) {
        // A successful ApiVersions may not be repeated. Its error code follows the size and the correlation id.
        if matches!(self.state, State::New) && response.get(8..10) == Some(&[0, 0]) {
            self.state = State::Handshake;
        }
    }

    /// Handles a frame whose route was [`Route::Login`]. `wall_ms` is the broker's time.
    pub fn respond(&mut self, frame: &Bytes, wall_ms: i64) -> LoginReply {
        let State::Exchanging {
            mechanism,
            mut exchange,
            is_raw,
        } = std::mem::replace(&mut self.state, State::Failed)
        else {
            return self.handshake(frame);
        };
        if self.session.as_ref().is_some_and(|(before, _)| *before != mechanism) {
            return LoginReply::failed("the mechanism changed during re-authentication", None);
        }
        let (header, message) = match (is_raw, api_of(frame), decode::<SaslAuthenticateRequest>(frame)) {
            (true, ..) => (None, frame.clone()),
            (_, Some(ApiKey::SaslAuthenticate), Some((header, request))) => (Some(header), request.auth_bytes),
            _ => return reject_unexpected(frame),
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
            Ok(Progress::Abandoned(failure)) => return LoginReply::failed(failure, None),
            Ok(Progress::Authenticated {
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
        LoginReply {
            response,
            result: Ok(session),
        }
    }

    fn handshake(&mut self, frame: &Bytes) -> LoginReply {
        let Some((header, request)) = decode::<SaslHandshakeRequest>(frame) else {
            return LoginReply::failed(MALFORMED, None);
        };
        let enabled = &self.policy.security.mechanisms;
        let body =
            SaslHandshakeResponse::default().with_mechanisms(enabled.iter().map(|one| one.name().into()).collect());
        let Some(&mechanism) = enabled.iter().find(|one| one.name() == request.mechanism.as_str()) else {
            let body = body.with_error_code(ResponseError::UnsupportedSaslMechanism.code());
            return LoginReply::failed(
                "the mechanism is not one of `security.mechanisms`",
                // Kafka does not send this response during re-authentication.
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
        LoginReply {
            response: respond(&header, &body),
            result: Ok(None),
        }
    }

    /// Completes a login. `left` is the credential's remaining lifetime.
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

    fn deny(&self, mechanism: Mechanism, header: Option<&RequestHeader>, denial: Denial) -> LoginReply {
        let message = denial.message.unwrap_or_else(|| {
            let (again, name) = (if self.session.is_some() { "re-" } else { "" }, mechanism.name());
            format!("Authentication failed during {again}authentication due to invalid credentials with SASL mechanism {name}")
        });
        let body = SaslAuthenticateResponse::default()
            .with_error_code(ResponseError::SaslAuthenticationFailed.code())
            .with_error_message(Some(message.into()));
        LoginReply::failed(denial.failure, header.and_then(|header| respond(header, &body)))
    }
}

/// Rejects any request other than SaslAuthenticate after the handshake.
fn reject_unexpected(frame: &Bytes) -> LoginReply {
    let handshake = decode::<SaslHandshakeRequest>(frame).filter(|_| api_of(frame) == Some(ApiKey::SaslHandshake));
    let body = SaslHandshakeResponse::default().with_error_code(ResponseError::IllegalSaslState.code());
    let response = handshake.and_then(|(header, _)| respond(&header, &body));
    LoginReply::failed("a valid SaslAuthenticate request has to follow SaslHandshake", response)
}
