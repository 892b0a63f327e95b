//! The assumptions made about a pipeline where the scenario file is silent.
//!
//! This is the only module in which names affect a verdict. Anything excused here is classified as `assumed`, never as
//! a pass.

use sim_scenario::scenario::{Pipeline, RowSource};

use crate::programs::names;

/// The topics, tables and statuses in which an input may legitimately end without an output.
#[derive(Clone, Copy)]
pub(super) enum Endings<'a> {
    /// The names in the pipeline's `declined` key.
    Listed(&'a [String]),
    /// Any name that sounds like a rejection.
    Assumed,
}

impl Endings<'_> {
    pub fn of(spec: &Pipeline) -> Endings<'_> {
        spec.declined.as_deref().map_or(Endings::Assumed, Endings::Listed)
    }

    pub fn is_assumed(self) -> bool {
        matches!(self, Endings::Assumed)
    }

    /// Whether a field's value says that its input was declined.
    pub fn has_status(self, field: &str, value: &str) -> bool {
        match self {
            Endings::Listed(listed) => listed.iter().any(|status| status == value),
            Endings::Assumed => names::is_kind(field) && names::is_refusal(value),
        }
    }

    /// Whether an input may legitimately end in this topic or table. `has_status` is the result of
    /// [`Endings::has_status`] for its entry there.
    pub fn includes(self, location: &str, has_status: bool) -> bool {
        match self {
            Endings::Listed(listed) => has_status || listed.iter().any(|name| name == location),
            Endings::Assumed => {
                let is_bookkeeping = names::is_auxiliary(location) || names::is_log(location);
                (has_status || names::is_refusal(location)) && !is_bookkeeping
            }
        }
    }

    /// Whether an input in this topic or table is assumed to be retried later, although the traffic does not show it.
    pub fn assumes_retries(self, location: &str, has_retry_time: bool) -> bool {
        self.is_assumed() && (names::is_intermediate(location) || has_retry_time)
    }

    /// Whether an input without an output counts as ending here, even if this location holds more successful inputs.
    pub fn is_certain(self, location: &str) -> bool {
        !self.is_assumed() || names::is_dead_letter_queue(location)
    }

    /// Whether the name of a topic, table or status suggests that an input failed, rather than being declined.
    pub fn assumes_error(self, location: &str) -> bool {
        self.is_assumed() && names::has_word(location, "failed error")
    }
}

/// Whether a field's name suggests the time of the next retry.
pub(super) fn is_retry_time(field: &str) -> bool {
    names::has_word(field, "retry attempt try") && names::has_word(field, "next after")
}

/// Why the sink is assumed to be transient, if the pipeline does not set `transient`.
pub(super) fn why_transient(spec: &Pipeline, is_empty_after_stop: bool) -> Option<&'static str> {
    if spec.transient.is_some() {
        return None;
    }
    let is_command = matches!(spec.sink, Some(RowSource::Command(_) | RowSource::InProgram { .. }));
    if is_command && is_empty_after_stop {
        return Some("its command may need a running program");
    }
    names::why_transient(spec)
}
