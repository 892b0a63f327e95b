//! What a pipeline is taken to mean where its file does not say.
//!
//! This is the only place in which a name bears on a verdict. What it excuses is ruled `assumed`, never a pass.

use sim_scenario::scenario::{Listed, Pipeline};

use crate::programs::names;

/// Where an input without a result may end for good.
#[derive(Clone, Copy)]
pub(super) enum Endings<'a> {
    /// The pipeline's `declined`.
    Listed(&'a [String]),
    /// Whatever sounds like a refusal.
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

    /// Whether an input may end in a topic or a table. `has_status` is whether its entry there passed
    /// [`Endings::has_status`].
    pub fn includes(self, place: &str, has_status: bool) -> bool {
        match self {
            Endings::Listed(listed) => has_status || listed.iter().any(|name| name == place),
            Endings::Assumed => {
                let is_bookkeeping = names::is_auxiliary(place) || names::is_log(place);
                (has_status || names::is_refusal(place)) && !is_bookkeeping
            }
        }
    }

    /// Whether an input is expected to come back from a place, although the traffic does not show that.
    pub fn assumes_retries(self, place: &str, has_retry_time: bool) -> bool {
        self.is_assumed() && (names::is_detour(place) || has_retry_time)
    }

    /// Whether an ending counts even if more inputs that succeeded are there too.
    pub fn is_certain(self, place: &str) -> bool {
        !self.is_assumed() || names::is_dead_letter_queue(place)
    }

    /// Whether a place or a status says that an input failed, rather than that it was turned down.
    pub fn assumes_error(self, place: &str) -> bool {
        self.is_assumed() && names::has_word(place, "failed error")
    }
}

/// Whether a field of a record or a row says when it will be tried again.
pub(super) fn is_retry_time(field: &str) -> bool {
    names::has_word(field, "retry attempt try") && names::has_word(field, "next after")
}

/// Why a pipeline that lacks the key `transient` is assumed to have such a sink.
pub(super) fn why_transient(spec: &Pipeline, is_empty_after_stop: bool) -> Option<&'static str> {
    if spec.transient.is_some() {
        return None;
    }
    let is_command = matches!(spec.sink, Some(Listed::Command(_) | Listed::InProgram { .. }));
    if is_command && is_empty_after_stop {
        return Some("its command may need a running program");
    }
    names::why_transient(spec)
}
