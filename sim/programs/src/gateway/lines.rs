//! The lines that programs print, with their times, for findings and the report.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use sim_events::history::{Printed, SimTime};

use crate::gateway::command::{Command, Watch};

/// If there are too many lines, this many of the first and this many of the last are kept.
const KEPT_LINES: usize = 25_000;
/// A line is cut after this many bytes.
const LINE_LENGTH: usize = 500;

/// The output lines of all programs. Shared between clones.
#[derive(Clone, Default)]
pub(crate) struct Lines(Arc<Mutex<Kept>>);

#[derive(Default)]
struct Kept {
    first: Vec<Printed>,
    last: VecDeque<Printed>,
}

/// Splits one stream of a program into lines.
pub(crate) struct Splitter {
    /// `None` if the stream holds data rather than messages.
    lines: Option<Lines>,
    program: String,
    /// The beginning of a line that is not complete yet.
    line: Vec<u8>,
}

impl Lines {
    /// Creates the splitters for a run's standard output and standard error.
    pub fn splitters(&self, command: &Command) -> [Splitter; 2] {
        let is_program = command.watch != Watch::KafkaNode;
        let prints_data = matches!(command.watch, Watch::Listing | Watch::Requests);
        [is_program && !prints_data, is_program].map(|is_kept| Splitter {
            lines: is_kept.then(|| self.clone()),
            program: command.name.clone(),
            line: Vec::new(),
        })
    }

    /// Takes all lines, sorted by time.
    pub fn take(&self) -> Vec<Printed> {
        let Kept { first: mut lines, last } = std::mem::take(&mut *self.lock());
        lines.extend(last);
        // In real time, lines may be out of order, since each stream has its own thread.
        lines.sort_by_key(|line| line.time);
        lines
    }

    fn push(&self, line: Printed) {
        let mut kept = self.lock();
        if kept.first.len() < KEPT_LINES {
            return kept.first.push(line);
        }
        if kept.last.len() == KEPT_LINES {
            let Kept { first, last } = &mut *kept;
            // Keep data race reports even if the program prints a lot, since a check reads them.
            if first.len() < 2 * KEPT_LINES && last[0].race_report().is_some() {
                first.extend(last.drain(..Printed::RACE_REPORT_LINES));
            } else {
                last.pop_front();
            }
        }
        kept.last.push_back(line);
    }

    fn lock(&self) -> MutexGuard<'_, Kept> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Splitter {
    pub fn push(&mut self, output: &[u8], time: SimTime) {
        for part in output.split_inclusive(|byte| *byte == b'\n') {
            self.line.extend(part.iter().take(LINE_LENGTH - self.line.len()));
            if part.ends_with(b"\n") {
                self.end_line(time);
            }
        }
    }

    /// Pushes the final `output` of the stream, which may end in the middle of a line.
    pub fn finish(&mut self, output: &[u8], time: SimTime) {
        self.push(output, time);
        self.end_line(time);
    }

    fn end_line(&mut self, time: SimTime) {
        let text = self.line.trim_ascii_end();
        if let Some(lines) = self.lines.as_ref().filter(|_| !text.is_empty()) {
            lines.push(Printed {
                time,
                program: self.program.clone(),
                text: String::from_utf8_lossy(text).into_owned(),
            });
        }
        self.line.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_race_report_outlasts_any_number_of_lines() {
        let lines = Lines::default();
        let mut splitter = Splitter {
            lines: Some(lines.clone()),
            program: "billing/1".to_owned(),
            line: Vec::new(),
        };
        let chatter = "stored\n".repeat(2 * KEPT_LINES);
        let output = format!("{chatter}dropped\nWARNING: DATA RACE\nRead at 0x10:\n{chatter}");
        splitter.push(output.as_bytes(), SimTime(0));
        let kept = lines.take().into_iter().map(|line| line.text);
        let others = Vec::from_iter(kept.filter(|text| text != "stored"));
        assert_eq!(others, ["WARNING: DATA RACE", "Read at 0x10:"]);
    }
}
