//! A trial's `tracing` output: the world's events, and those that users' programs log.
//!
//! The world's events have the target [`WORLD`], the fields `step`, `time` and `node` (a node's name), and a message in
//! which partitions are written as `orders/0`. A program's tasks run in a span with the target [`PROGRAM`], which
//! carries the program's name and the simulated time.

use core::fmt::{self, Write as _};

use tracing::field::{Field, Visit};
use tracing::{Event, Metadata};

/// The target of the world's events.
pub const WORLD: &str = "trial";

/// The target of the spans in which programs run.
pub const PROGRAM: &str = "trial::program";

/// Whether `metadata` describes one of the world's events.
pub fn is_world_event(metadata: &Metadata<'_>) -> bool {
    metadata.is_event() && metadata.target() == WORLD
}

/// The fields of an event or a span as text.
#[derive(Clone, Default, Debug)]
pub struct Line {
    /// The world's step number. A program's events have none.
    pub step: u64,
    /// The simulated time, formatted like `12.000345s`.
    pub time: String,
    /// The name of the node that logged the event.
    pub node: String,
    /// The message, followed by any other fields.
    pub text: String,
}

impl Line {
    /// Collects the fields of one of the world's events.
    pub fn of(event: &Event<'_>) -> Line {
        let mut line = Line::default();
        event.record(&mut line);
        line
    }
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Line { step, time, node, text } = self;
        // Escape the line, because names, keys and panic messages come from users.
        let line = format!("{step:>8} {time:>12} {node}: {text}");
        f.write_str(&reports::escape::terminal(&line))
    }
}

impl Visit for Line {
    fn record_u64(&mut self, field: &Field, value: u64) {
        match field.name() {
            "step" => self.step = value,
            _ => self.record_debug(field, &value),
        }
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.record_debug(field, &format_args!("{value}"));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let _ = match field.name() {
            "time" => write!(self.time, "{value:?}"),
            "node" => write!(self.node, "{value:?}"),
            "message" => write!(self.text, "{value:?}"),
            name => write!(self.text, " {name}={value:?}"),
        };
    }
}
