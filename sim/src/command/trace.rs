//! Prints the events of a trial as they happen.

use std::io::{self, BufWriter, Write};
use std::sync::Mutex;

use tracing::{Event, Metadata, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

use super::follow::Subject;
use super::moment::Window;
use crate::history::{At, SimTime};
use crate::traced::{self, Line};
use crate::units::duration;

/// Runs `work` and prints its events in the window, all of them or those of one subject.
pub fn with_trace<T>(window: Window, subject: Option<Subject>, to_stderr: bool, work: impl FnOnce() -> T) -> T {
    let out: Box<dyn Write + Send> = if to_stderr {
        Box::new(io::stderr())
    } else {
        Box::new(io::stdout())
    };
    let printer = Printer {
        window,
        subject,
        out: Mutex::new(BufWriter::new(out)),
    };
    tracing::subscriber::with_default(tracing_subscriber::registry().with(printer), work)
}

struct Printer {
    window: Window,
    subject: Option<Subject>,
    out: Mutex<BufWriter<Box<dyn Write + Send>>>,
}

impl<S: Subscriber> Layer<S> for Printer {
    /// Libraries log through `tracing` too.
    fn enabled(&self, metadata: &Metadata<'_>, _: Context<'_, S>) -> bool {
        traced::is_of_world(metadata)
    }

    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let line = Line::of(event);
        let at = At {
            step: line.step,
            time: SimTime::after(duration(&line.time).unwrap_or_default()),
        };
        if self.window.contains(at) && self.subject.as_ref().is_none_or(|subject| subject.is_in(&line)) {
            let mut out = self.out.lock().expect("nothing panics while it prints");
            // The reader may be gone, as with `| head`.
            let _ = writeln!(out, "{line}");
        }
    }
}
