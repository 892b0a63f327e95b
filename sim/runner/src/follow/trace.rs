//! Turns the events of a trial, and what a user's programs log through `tracing`, into lines.

use std::sync::{Mutex, MutexGuard, mpsc};

use reports::units::duration;
use sim_events::history::{At, SimTime};
use sim_world::traced::{self, Line};
use tracing::span::{Attributes, Id};
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

use super::inherited::Inherited;
use super::moment::Window;
use super::subject::Subject;

/// Runs `work`, and passes each of its events to `out` as it happens. The current subscriber still receives them too.
pub fn with_lines<T>(out: impl FnMut(Line) + Send + 'static, work: impl FnOnce() -> T) -> T {
    tracing::subscriber::with_default(Inherited::new(is_written).with(Lines::new(out)), work)
}

/// Runs `work`, and also returns the lines that users' programs logged meanwhile.
pub fn with_logged<T>(work: impl FnOnce() -> T) -> (T, Vec<Line>) {
    let (sender, lines) = mpsc::channel();
    let keep = move |line: Line| {
        if line.text.starts_with(SAYS) {
            let _ = sender.send(line);
        }
    };
    (with_lines(keep, work), lines.try_iter().collect())
}

/// Runs `work`, and passes the events in `window` to `out`: all of them, or only those about `subject`.
pub fn with_trace<T>(
    window: Window,
    subject: Option<Subject>,
    mut out: impl FnMut(Line) + Send + 'static,
    work: impl FnOnce() -> T,
) -> T {
    let select = move |line: Line| {
        let at = At {
            step: line.step,
            time: SimTime::after(duration(&line.time).unwrap_or_default()),
        };
        if window.contains(at) && subject.as_ref().is_none_or(|subject| subject.is_in(&line)) {
            out(line);
        }
    };
    let subscriber = tracing_subscriber::registry()
        .with(Lines::new(select))
        .with(filter_fn(is_written));
    tracing::subscriber::with_default(subscriber, work)
}

/// A layer that writes the world's events, and programs' events at level `INFO` and above.
struct Lines(Mutex<Written>);

struct Written {
    out: Box<dyn FnMut(Line) + Send>,
    /// The step of the world's last event.
    step: u64,
    /// The program task that is currently running: its span, and a line with its node and time.
    running: Option<(Id, Line)>,
}

/// The prefix of a line that a program logged.
const SAYS: &str = "says";

impl Lines {
    fn new(out: impl FnMut(Line) + Send + 'static) -> Lines {
        Lines(Mutex::new(Written {
            out: Box::new(out),
            step: 0,
            running: None,
        }))
    }

    fn written(&self) -> MutexGuard<'_, Written> {
        self.0.lock().expect("nothing panics while it writes")
    }
}

impl<S: Subscriber> Layer<S> for Lines {
    fn on_new_span(&self, span: &Attributes<'_>, id: &Id, _: Context<'_, S>) {
        if is_written(span.metadata()) {
            let mut running = Line::default();
            span.record(&mut running);
            self.written().running = Some((id.clone(), running));
        }
    }

    fn on_exit(&self, span: &Id, _: Context<'_, S>) {
        self.written().running.take_if(|(id, _)| id == span);
    }

    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        if !is_written(event.metadata()) {
            return;
        }
        let mut line = Line::of(event);
        let mut written = self.written();
        if traced::is_world_event(event.metadata()) {
            written.step = line.step;
        } else if let Some((_, running)) = &written.running {
            line.step = written.step;
            line.time.clone_from(&running.time);
            line.node.clone_from(&running.node);
            line.text = format!("{SAYS} {}: {}", event.metadata().level(), line.text);
        } else {
            return;
        }
        (written.out)(line);
    }
}

/// Whether a span or event belongs in the trace. Excludes madsim's own verbose logging.
fn is_written(metadata: &Metadata<'_>) -> bool {
    let is_of_user = *metadata.level() <= Level::INFO && !metadata.target().starts_with("madsim");
    match metadata.is_span() {
        true => metadata.target() == traced::PROGRAM,
        false => traced::is_world_event(metadata) || is_of_user,
    }
}
