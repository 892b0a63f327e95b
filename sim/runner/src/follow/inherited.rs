//! Lets a layer be added to the subscriber of a user's test, whose type is unknown.

use tracing::dispatcher::{self, Dispatch};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Metadata, Subscriber};

/// Forwards to the subscriber that was current when this wrapper was created, and reuses that subscriber's span ids.
pub(super) struct Inherited {
    subscriber: Dispatch,
    /// Selects the spans and events that the added layer needs, even if the subscriber disables them.
    is_needed: fn(&Metadata<'_>) -> bool,
    /// The id given to every span that the subscriber has disabled. Nested wrappers use different ids.
    disabled_span: Id,
}

impl Inherited {
    pub fn new(is_needed: fn(&Metadata<'_>) -> bool) -> Inherited {
        let subscriber: Dispatch = dispatcher::get_default(Clone::clone);
        let outer = subscriber.downcast_ref::<Inherited>();
        let disabled_span = Id::from_u64(outer.map_or(u64::MAX, |outer| outer.disabled_span.into_u64() - 1));
        Inherited {
            subscriber,
            is_needed,
            disabled_span,
        }
    }

    fn forward<T>(&self, span: &Id, call: impl FnOnce(&Dispatch) -> T) -> Option<T> {
        (*span != self.disabled_span).then(|| call(&self.subscriber))
    }
}

impl Subscriber for Inherited {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        (self.is_needed)(metadata) || self.subscriber.enabled(metadata)
    }

    fn event(&self, event: &Event<'_>) {
        if self.subscriber.enabled(event.metadata()) {
            self.subscriber.event(event);
        }
    }

    fn new_span(&self, span: &Attributes<'_>) -> Id {
        if self.subscriber.enabled(span.metadata()) {
            self.subscriber.new_span(span)
        } else {
            self.disabled_span.clone()
        }
    }

    fn record(&self, span: &Id, values: &Record<'_>) {
        self.forward(span, |subscriber| subscriber.record(span, values));
    }

    fn record_follows_from(&self, span: &Id, other: &Id) {
        self.forward(span, |subscriber| subscriber.record_follows_from(span, other));
    }

    fn enter(&self, span: &Id) {
        self.forward(span, |subscriber| subscriber.enter(span));
    }

    fn exit(&self, span: &Id) {
        self.forward(span, |subscriber| subscriber.exit(span));
    }

    fn clone_span(&self, span: &Id) -> Id {
        self.forward(span, |subscriber| subscriber.clone_span(span))
            .unwrap_or_else(|| span.clone())
    }

    fn try_close(&self, span: Id) -> bool {
        span != self.disabled_span && self.subscriber.try_close(span)
    }
}
