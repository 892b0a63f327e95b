//! Takes start-up out of the latencies of consumers. When it ended is known only after the trial.

use broker_core::sorted::SortedMap;
use reports::latency::{Distribution, Latencies, Span};

use super::samples::Time;

/// The most that is left out, in seconds.
const LONGEST: u64 = 30;

/// The latencies of the first records, by the second in which they were sent.
#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct Early(SortedMap<(Span, u64), Distribution>);

impl Early {
    /// Keeps a time if it may belong to start-up.
    #[inline]
    pub fn record(&mut self, span: Span, Time { at, nanos, count }: Time) {
        let second = (at.0 - nanos) / 1_000_000_000;
        if second < LONGEST && ends_in_consumer(span) {
            self.0.entry((span, second)).or_default().record_many(nanos, count);
        }
    }

    /// The consumers' part of `whole`, without the seconds that ended by `from`, unless that leaves no record.
    pub fn steady(&self, whole: &Latencies, from: f64) -> Latencies {
        let mut latencies = whole.clone();
        latencies.retain(|span, _| ends_in_consumer(*span));
        for (span, latency) in &mut latencies {
            let mut start_up = Distribution::default();
            for part in (0..LONGEST.min(from as u64)).filter_map(|second| self.0.get(&(*span, second))) {
                start_up.add(part);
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
