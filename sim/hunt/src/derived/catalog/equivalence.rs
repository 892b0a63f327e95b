//! Faults that leave the program and its server in the same state count once.

use broker_core::protocol::ApiKey;

use crate::derived::kinds::Action;

/// What a request does at its server.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    /// Nothing that outlasts the connection, and its response cannot become outdated.
    Handshake,
    /// Nothing, but its response can become outdated.
    Lookup,
    /// It may change something. Even a `SELECT` may take a lock or advance a sequence.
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

    /// Whether a fault at the request or the response is as good as another one at the request.
    pub fn makes_redundant(self, action: Action, is_response: bool) -> bool {
        match (self, is_response) {
            (Effect::Unknown, _) => false,
            // Nobody can tell whether the request arrived before the kill.
            (_, false) => action == Action::LoseAndKill,
            (Effect::Handshake, true) => true,
            (Effect::Lookup, true) => matches!(action, Action::Lose | Action::Kill),
        }
    }
}
