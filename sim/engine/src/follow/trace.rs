//! Turns the events of a trial, and what a user's programs log through `tracing`, into lines.

use std::sync::{Mutex, MutexGuard, mpsc};

use tracing::dispatcher::{self, Dispatch};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

use super::moment::Window;
use super::subject::Subject;
use crate::history::{At, SimTime};
use crate::traced::{self, Line};
use crate::units::duration;

/// Runs `work`, and gives `out` each of its events as it happens.
pub fn with_lines<T>(out: impl FnMut(Line) + Send + 'static, work: impl FnOnce() -> T) -> T {
    tracing::subscriber::with_default(Lines::new(Box::new(out)), work)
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

/// Runs `work`, and gives `out` its events in the window: all of them, or those of one subject.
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
    with_lines(select, work)
}

/// Writes the events of the world, and of programs those of level `INFO` and above. Everything goes on to the subscriber
/// that was there before.
struct Lines {
    before: Dispatch,
    /// The id of spans that the subscriber before does not want. If that is one of these too, it has another.
    unwanted: u64,
    written: Mutex<Written>,
}

struct Written {
    out: Box<dyn FnMut(Line) + Send>,
    /// The step of the world's last event.
    step: u64,
    /// The task of a program that runs now: its span, who it is of, and when.
    running: Option<(Id, Line)>,
}

/// Begins the text of a line that a program logged.
const SAYS: &str = "says";

impl Lines {
    fn new(out: Box<dyn FnMut(Line) + Send>) -> Lines {
        let before: Dispatch = dispatcher::get_default(Clone::clone);
        Lines {
            unwanted: before
                .downcast_ref::<Lines>()
                .map_or(u64::MAX, |outer| outer.unwanted - 1),
            before,
            written: Mutex::new(Written {
                out,
                step: 0,
                running: None,
            }),
        }
    }

    fn written(&self) -> MutexGuard<'_, Written> {
        self.written.lock().expect("nothing panics while it writes")
    }

    /// Does this for a span that the subscriber before has.
    fn go_on(&self, span: &Id, what: impl FnOnce(&Dispatch)) {
        if span.into_u64() != self.unwanted {
            what(&self.before);
        }
    }

    fn write(&self, event: &Event<'_>) {
        let mut line = Line::of(event);
        let mut written = self.written();
        if traced::is_of_world(event.metadata()) {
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

/// Whether it becomes a line. The executor has much to say about itself.
fn is_written(metadata: &Metadata<'_>) -> bool {
    let is_of_user = *metadata.level() <= Level::INFO && !metadata.target().starts_with("madsim");
    match metadata.is_span() {
        true => metadata.target() == traced::PROGRAM,
        false => traced::is_of_world(metadata) || is_of_user,
    }
}

impl Subscriber for Lines {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        is_written(metadata) || self.before.enabled(metadata)
    }

    fn event(&self, event: &Event<'_>) {
        if is_written(event.metadata()) {
            self.write(event);
        }
        if self.before.enabled(event.metadata()) {
            self.before.event(event);
        }
    }

    fn new_span(&self, span: &Attributes<'_>) -> Id {
        let id = match self.before.enabled(span.metadata()) {
            true => self.before.new_span(span),
            false => Id::from_u64(self.unwanted),
        };
        if is_written(span.metadata()) {
            let mut running = Line::default();
            span.record(&mut running);
            self.written().running = Some((id.clone(), running));
        }
        id
    }

    fn record(&self, span: &Id, values: &Record<'_>) {
        self.go_on(span, |before| before.record(span, values));
    }

    fn record_follows_from(&self, span: &Id, other: &Id) {
        self.go_on(span, |before| before.record_follows_from(span, other));
    }

    fn enter(&self, span: &Id) {
        self.go_on(span, |before| before.enter(span));
    }

    fn exit(&self, span: &Id) {
        let running = &mut self.written().running;
        running.take_if(|(id, _)| id == span);
        self.go_on(span, |before| before.exit(span));
    }

    fn clone_span(&self, span: &Id) -> Id {
        match span.into_u64() == self.unwanted {
            true => span.clone(),
            false => self.before.clone_span(span),
        }
    }

    fn try_close(&self, span: Id) -> bool {
        span.into_u64() != self.unwanted && self.before.try_close(span)
    }
}
