//! Excludes start-up from consumers' latencies. The end of start-up is known only after the trial.

use reports::latency::{Distribution, Latencies, Span};

use super::samples::Time;

/// The longest start-up that can be excluded, in seconds.
const LONGEST: u64 = 30;

/// The latencies of the earliest records. Few of them turn out to belong to start-up, so a plain list suffices.
#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct Early(Vec<Latency>);

#[derive(Clone, PartialEq, Debug)]
struct Latency {
    span: Span,
    /// The second of the trial in which the records were sent.
    second: u8,
    nanos: u64,
    count: u64,
}

impl Early {
    /// Keeps a sample if it may belong to start-up.
    #[inline]
    pub fn record(&mut self, span: Span, Time { at, nanos, count }: Time) {
        let second = (at.0 - nanos) / 1_000_000_000;
        if second < LONGEST && ends_in_consumer(span) {
            self.0.push(Latency {
                span,
                second: second as u8,
                nanos,
                count,
            });
        }
    }

    /// The consumer latencies in `all`, without the records sent in the whole seconds before `from`. A distribution is
    /// left unchanged if it would otherwise become empty.
    pub fn steady(&self, all: &Latencies, from: f64) -> Latencies {
        let mut latencies = all.clone();
        latencies.retain(|span, _| ends_in_consumer(*span));
        for (span, latency) in &mut latencies {
            let mut start_up = Distribution::default();
            for early in &self.0 {
                if early.span == *span && early.second < from as u8 {
                    start_up.record_many(early.nanos, early.count);
                }
            }
            if start_up.count() < latency.count() {
                latency.subtract(&start_up);
            }
        }
        latencies
    }
}

fn ends_in_consumer(span: Span) -> bool {
    !matches!(span, Span::Publish | Span::RequestToAck)
}
