//! What programs print: for their logs, and with its virtual time for the report.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsRawFd, OwnedFd};

use broker_core::digest::digest_of;
use mio::unix::SourceFd;
use mio::{Interest, Registry};
use sim_supervisor::Supervisor;
use sim_world::traced::Line;

use crate::command::Sink;
use crate::server::Server;

/// Of more lines than twice this, the report gets this many of the first and of the last.
const KEPT_LINES: usize = 25_000;
/// The report cuts a line after this many bytes.
const LINE_LENGTH: usize = 500;

/// Standard output or standard error of one run.
pub(super) struct Stream {
    pipe: File,
    pub sink: Sink,
    /// The beginning of a line that is not complete yet.
    line: Vec<u8>,
    /// Whether the report gets its lines.
    is_shown: bool,
}

/// The lines of all programs, in the order in which they were printed.
#[derive(Default)]
pub(super) struct Lines {
    first: Vec<Line>,
    last: VecDeque<Line>,
}

impl Stream {
    pub fn new(pipe: OwnedFd, sink: Sink, client: usize, registry: &Registry) -> io::Result<Stream> {
        rustix::io::ioctl_fionbio(&pipe, true)?;
        registry.register(
            &mut SourceFd(&pipe.as_raw_fd()),
            Server::own_token(client),
            Interest::READABLE,
        )?;
        Ok(Stream {
            pipe: pipe.into(),
            sink,
            line: Vec::new(),
            is_shown: true,
        })
    }

    pub fn shown(self, is_shown: bool) -> Stream {
        Stream { is_shown, ..self }
    }

    /// Takes what the program `name` has written.
    pub fn read(&mut self, name: &str, lines: &mut Lines, supervisor: &mut Supervisor) {
        let mut buffer = [0; 4 << 10];
        while let Ok(count @ 1..) = self.pipe.read(&mut buffer) {
            let output = &buffer[..count];
            let shown = self.sink.write(output);
            supervisor.note(&"a program's output", digest_of(&output));
            for part in shown.split_inclusive(|byte| *byte == b'\n') {
                self.line.extend(part.iter().take(LINE_LENGTH - self.line.len()));
                if part.ends_with(b"\n") {
                    self.end_line(name, lines, supervisor);
                }
            }
        }
    }

    /// The run has ended, perhaps in the middle of a line.
    pub fn finish(&mut self, name: &str, lines: &mut Lines, supervisor: &Supervisor) {
        self.line.extend(self.sink.finish());
        self.line.truncate(LINE_LENGTH);
        self.end_line(name, lines, supervisor);
    }

    fn end_line(&mut self, name: &str, lines: &mut Lines, supervisor: &Supervisor) {
        let text = String::from_utf8_lossy(self.line.trim_ascii_end());
        if self.is_shown && !text.is_empty() {
            let micros = supervisor.now() / 1_000;
            lines.push(Line {
                step: 0,
                time: format!("{}.{:06}s", micros / 1_000_000, micros % 1_000_000),
                node: name.to_owned(),
                text: format!("prints: {text}"),
            });
        }
        self.line.clear();
    }
}

impl Lines {
    fn push(&mut self, line: Line) {
        if self.first.len() < KEPT_LINES {
            return self.first.push(line);
        }
        if self.last.len() == KEPT_LINES {
            self.last.pop_front();
        }
        self.last.push_back(line);
    }

    pub fn take(&mut self) -> Vec<Line> {
        self.first.drain(..).chain(self.last.drain(..)).collect()
    }
}
