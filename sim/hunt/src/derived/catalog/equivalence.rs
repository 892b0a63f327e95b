//! Detects redundant faults, which leave the program and its server in the same state as another fault does.

use broker_core::protocol::ApiKey;

use crate::derived::kinds::Action;

/// The effect of a request on its server.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    /// No effect beyond the connection, and the response cannot become outdated.
    Handshake,
    /// No effect, but the response can become outdated.
    Lookup,
    /// The request may change something. Even a `SELECT` may take a lock or advance a sequence.
    Unknown,
}

impl Effect {
    pub fn of_api(api: ApiKey) -> Effect {
        match api {
            ApiKey::ApiVersions => Effect::Handshake,
            ApiKey::Metadata | ApiKey::FindCoordinator | ApiKey::ListOffsets | ApiKey::OffsetFetch => Effect::Lookup,
            _ => Effect::Unknown,
        }
    }

    pub fn of_call(label: &str) -> Effect {
        match label {
            "login" | "AUTH" | "HELLO" | "CLIENT" | "PING" | "hello" | "EHLO" | "HELO" | "NOOP" => Effect::Handshake,
            _ => Effect::Unknown,
        }
    }

    /// Whether `action` at the request or response is equivalent to some other fault at the request.
    pub fn makes_redundant(self, action: Action, is_response: bool) -> bool {
        match (self, is_response) {
            (Effect::Unknown, _) => false,
            // If the request has no effect, it does not matter whether it arrived before the kill.
            (_, false) => action == Action::LoseAndKill,
            (Effect::Handshake, true) => true,
            (Effect::Lookup, true) => matches!(action, Action::Lose | Action::Kill),
        }
    }
}
