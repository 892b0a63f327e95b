//! The last part of a process's output.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// How many bytes of a stream are kept: enough for a long stack trace and the message above it.
const KEPT: usize = 32 << 10;
const LINES: usize = 6;
const COLUMNS: usize = 200;

/// The last bytes of one output stream.
#[derive(Clone)]
pub(crate) struct Tail {
    bytes: Arc<Mutex<Vec<u8>>>,
    /// At least this many of the last bytes are kept.
    kept: usize,
}

impl Default for Tail {
    fn default() -> Tail {
        Tail::keeping(KEPT)
    }
}

impl Tail {
    pub fn keeping(kept: usize) -> Tail {
        Tail {
            bytes: Arc::default(),
            kept,
        }
    }

    fn lock(&self) -> MutexGuard<'_, Vec<u8>> {
        self.bytes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn contains(&self, text: &str) -> bool {
        String::from_utf8_lossy(&self.lock()).contains(text)
    }

    /// Whether the output contains a Python, Java or JavaScript stack frame.
    pub fn has_stack_trace(&self) -> bool {
        ["  File \"", "\n\tat ", "\n    at "]
            .iter()
            .any(|frame| self.contains(frame))
    }

    pub fn take(&self) -> Vec<u8> {
        std::mem::take(&mut self.lock())
    }

    /// Takes the complete lines, and leaves an unfinished last line in the buffer.
    pub fn take_lines(&self) -> Vec<u8> {
        let mut bytes = self.lock();
        let length = bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1);
        bytes.drain(..length).collect()
    }

    pub fn push(&self, output: &[u8]) {
        let mut bytes = self.lock();
        bytes.extend_from_slice(output);
        if bytes.len() > 2 * self.kept {
            let surplus = bytes.len() - self.kept;
            bytes.drain(..surplus);
        }
    }

    pub fn replace(&self, from: &str, to: &str) {
        let mut bytes = self.lock();
        let chunks = bytes.utf8_chunks();
        *bytes = chunks
            .flat_map(|chunk| [chunk.valid().replace(from, to).as_bytes(), chunk.invalid()].concat())
            .collect();
    }

    /// Whether all writers are gone, so that no more output will come.
    pub fn is_complete(&self) -> bool {
        Arc::strong_count(&self.bytes) == 1
    }

    /// The last lines, newest first. Java and JavaScript stack frames are skipped, since they would push out the
    /// message that precedes them.
    fn lines(&self) -> Vec<String> {
        let bytes = self.lock();
        let is_frame = |line: &str| {
            line.starts_with([' ', '\t']) && ["at ", "... "].iter().any(|start| line.trim_start().starts_with(start))
        };
        let text = String::from_utf8_lossy(&bytes);
        let lines = text
            .lines()
            .rev()
            .filter(|line| line.contains(char::is_alphanumeric) && !is_frame(line));
        lines
            .take(LINES)
            .map(|line| line.chars().take(COLUMNS).collect())
            .collect()
    }
}

/// The last lines of standard output, then those of standard error. Their true order is unknown because of buffering.
pub(crate) fn last_lines([stdout, stderr]: &[Tail; 2]) -> Vec<String> {
    let (stdout, mut lines) = (stdout.lines(), stderr.lines());
    lines.truncate(LINES - stdout.len().min(2));
    lines.extend(stdout);
    lines.truncate(LINES);
    lines.reverse();
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_outlasts_its_stack_frames_and_buffered_output() {
        let tails: [Tail; 2] = Default::default();
        tails[1].push(format!("NullPointerException\n{}\n", "\tat Billing.main\n".repeat(50)).as_bytes());
        (0..20_000).for_each(|number| tails[0].push(format!("{number}\n").as_bytes()));
        assert_eq!(
            last_lines(&tails),
            ["19995", "19996", "19997", "19998", "19999", "NullPointerException"]
        );
    }
}
