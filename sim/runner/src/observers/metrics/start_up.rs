//! Takes start-up out of the latencies of consumers. When it ended is known only after the trial.

use reports::latency::{Distribution, Latencies, Span};

use super::samples::Time;

/// The most that is left out, in seconds.
const LONGEST: u64 = 30;

/// The latencies of the first records. Few of them turn out to belong to start-up, so they are only listed.
#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct Early(Vec<Latency>);

#[derive(Clone, PartialEq, Debug)]
struct Latency {
    span: Span,
    /// The second in which its records were sent.
    second: u8,
    nanos: u64,
    count: u64,
}

impl Early {
    /// Keeps a time if it may belong to start-up.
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

    /// The consumers' part of `whole`, without the seconds that ended by `from`, unless that leaves no record.
    pub fn steady(&self, whole: &Latencies, from: f64) -> Latencies {
        let mut latencies = whole.clone();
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
