//! Users, and the results of their login attempts.

use core::fmt;
use core::time::Duration;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::security::certificates::Identity;

pub(crate) struct User {
    pub name: String,
    pub password: String,
    pub identity: Identity,
    pub salt: [u8; 32],
    /// For SCRAM with SHA-256 and with SHA-512. Each takes milliseconds to derive.
    pub salted_passwords: [OnceLock<Vec<u8>>; 2],
    pub is_revoked: AtomicBool,
}

impl User {
    pub fn check_not_revoked(&self) -> Result<(), Failure> {
        match self.is_revoked.load(Ordering::Relaxed) {
            true => Err(Failure::Revoked(self.name.clone())),
            false => Ok(()),
        }
    }
}

/// Prints only the name, so that no secret leaks.
impl fmt::Debug for User {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.name.fmt(f)
    }
}

/// A successful login.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Session {
    /// The name of the principal.
    pub user: String,
    /// The session's lifetime. `None` if it never expires.
    pub lifetime: Option<Duration>,
}

/// Why a login has failed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Failure {
    /// A fault has revoked this user's credentials.
    Revoked(String),
    /// The client made a mistake. The message quotes nothing that the client sent: even a user name may be a misplaced
    /// password.
    Rejected(String),
}

impl From<&str> for Failure {
    fn from(reason: &str) -> Failure {
        Failure::Rejected(reason.to_owned())
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::Revoked(user) => write!(f, "the credentials of {user} are revoked"),
            Failure::Rejected(reason) => f.write_str(reason),
        }
    }
}

impl std::error::Error for Failure {}
