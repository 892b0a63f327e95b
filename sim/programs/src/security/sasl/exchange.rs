//! Types and helpers shared by the SASL mechanisms.

use std::sync::Arc;

use sim_scenario::scenario::Security;

use crate::security::entropy::Entropy;
use crate::security::users::{Failure, User};

/// The settings and users that logins are checked against.
pub(crate) struct Policy {
    pub security: Security,
    /// Whether a SCRAM client may send its own nonce twice, as old librdkafka versions do. Kafka 3.9 accepts that.
    pub allows_nonce_prefix: bool,
    pub users: Arc<[User]>,
    pub entropy: Entropy,
}

impl Policy {
    pub fn user(&self, name: &str) -> Option<&User> {
        self.users.iter().find(|user| user.name == name)
    }

    /// Looks up a user, and fails if it is unknown or revoked.
    pub(super) fn active_user(&self, name: &str) -> Result<&User, Failure> {
        let user = self.user(name).ok_or("the user is not one of `security.users`")?;
        user.check_not_revoked().map(|()| user)
    }
}

/// The broker's side of one mechanism, for one login.
pub(super) trait Exchange: Send {
    /// Processes the client's next message. `wall_ms` is the broker's time.
    fn evaluate(&mut self, policy: &Policy, message: &str, wall_ms: i64) -> Result<Progress, Denial>;
}

pub(super) enum Progress {
    Challenge(String),
    /// The connection closes without a response.
    Abandoned(Failure),
    Authenticated {
        user: String,
        reply: String,
        expires_ms: Option<i64>,
    },
}

pub(super) struct Denial {
    pub failure: Failure,
    /// Kafka's error message, or `None` for the generic one about invalid credentials. Some clients match on the text.
    pub message: Option<String>,
}

impl Denial {
    pub fn new(failure: impl Into<Failure>, message: impl Into<String>) -> Denial {
        Denial {
            failure: failure.into(),
            message: Some(message.into()),
        }
    }
}

impl<F: Into<Failure>> From<F> for Denial {
    fn from(failure: F) -> Denial {
        Denial {
            failure: failure.into(),
            message: None,
        }
    }
}

pub(super) const MALFORMED: &str = "a SASL message is malformed";
pub(super) const OTHER_IDENTITY: &str = "the authorization id is not the user";

pub(super) fn wrong_password(user: &User) -> Failure {
    Failure::Rejected(format!("wrong password for {}", user.name))
}

/// Rejects an authorization id that differs from the user name: nobody may act as another user.
pub(super) fn check_identity(identity: &str, user: &str) -> Result<(), Denial> {
    let message = "Authentication failed: Client requested an authorization id that is different from username";
    match identity.is_empty() || identity == user {
        true => Ok(()),
        false => Err(Denial::new(OTHER_IDENTITY, message)),
    }
}

/// Splits off a GS2 header (RFC 5801), and returns its authorization id and the rest. Kafka has no channel binding.
pub(super) fn split_header(message: &str) -> Option<(&str, &str)> {
    match message.strip_prefix("n,")?.split_once(',')? {
        ("", rest) => Some(("", rest)),
        (identity, rest) => Some((identity.strip_prefix("a=").filter(|name| !name.is_empty())?, rest)),
    }
}

/// Splits `key=value`.
pub(super) fn attribute(text: &str) -> Option<(&str, &str)> {
    let (key, value) = text.split_once('=')?;
    let is_key = !key.is_empty() && key.bytes().all(|byte| byte.is_ascii_alphabetic());
    (is_key && !value.is_empty() && value.is_ascii()).then_some((key, value))
}
