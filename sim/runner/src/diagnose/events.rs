//! Picks the events that explain each jump in the failure probability, preferring kinds that are rare in the trial.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use reports::diagnosis::Jump;
use sim_world::traced::{self, Line};
use tracing::{Event, Metadata, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

/// The maximum number of events listed per jump.
const EVENTS_PER_JUMP: usize = 4;

/// Fills in the events of each jump, from the trace that `run` emits.
pub(super) fn name(jumps: &mut [Jump], run: impl FnOnce()) {
    let seen = Arc::<Mutex<Seen>>::default();
    let collector = Collector {
        spans: jumps.iter().map(|jump| (jump.from.seconds, jump.to.seconds)).collect(),
        seen: Arc::clone(&seen),
    };
    tracing::subscriber::with_default(tracing_subscriber::registry().with(collector), run);
    let seen = seen.lock().unwrap_or_else(PoisonError::into_inner);
    for (index, jump) in jumps.iter_mut().enumerate() {
        let first = seen.first.iter().filter(|((span, _), _)| *span == index);
        let mut lines: Vec<_> = first.map(|((_, kind), line)| (seen.counts[kind], line)).collect();
        lines.sort_by_key(|(count, (order, _))| (*count, *order));
        lines.truncate(EVENTS_PER_JUMP);
        lines.sort_by_key(|(_, (order, _))| *order);
        let sentence = |(_, (_, line)): (u64, &(u64, Line))| format!("{} {}: {}", line.time, line.node, line.text);
        jump.events = lines.into_iter().map(sentence).collect();
    }
}

struct Collector {
    /// The start and end of each jump, in seconds.
    spans: Vec<(f64, f64)>,
    seen: Arc<Mutex<Seen>>,
}

#[derive(Default)]
struct Seen {
    lines: u64,
    /// How often each kind of event occurred in the whole trial.
    counts: BTreeMap<String, u64>,
    /// The first event of each kind in each span, with its position in the trace.
    first: BTreeMap<(usize, String), (u64, Line)>,
}

impl<S: Subscriber> Layer<S> for Collector {
    fn enabled(&self, metadata: &Metadata<'_>, _: Context<'_, S>) -> bool {
        traced::is_world_event(metadata)
    }

    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let line = Line::of(event);
        // Skip this announcement: the fault has its own line right after it.
        if line.text.starts_with("a planned fault") {
            return;
        }
        let kind: String = line.text.chars().filter(|letter| !letter.is_ascii_digit()).collect();
        let seconds: f64 = line.time.trim_end_matches('s').parse().unwrap_or_default();
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        seen.lines += 1;
        let order = seen.lines;
        // Start each span a microsecond early, since the trace rounds times to microseconds.
        let span = self
            .spans
            .iter()
            .position(|(from, to)| (from - 1e-6..*to).contains(&seconds));
        if let Some(span) = span {
            seen.first.entry((span, kind.clone())).or_insert((order, line));
        }
        *seen.counts.entry(kind).or_default() += 1;
    }
}
