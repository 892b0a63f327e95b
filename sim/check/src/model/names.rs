//! How findings name records and errors.

use broker_core::protocol::ErrorCode;
use sim_events::describe::error_name;
use sim_events::history::Uid;

use crate::verdict::cause_of;

/// `uid 7`, or `a record without a uid`.
pub(crate) fn record_name(uid: Option<Uid>) -> String {
    uid.map_or_else(|| "a record without a uid".to_owned(), |uid| format!("uid {}", uid.0))
}

/// An error code with its cause.
pub(crate) fn error_text(error: ErrorCode) -> String {
    match cause_of(error) {
        Some(cause) => format!("{} ({cause})", error_name(error)),
        None => error_name(error),
    }
}
