//! The command's output: stdout for results, stderr for progress and errors.

use std::io::{self, BufWriter, IsTerminal, Write};

use console::Term;
use reports::escape;
use reports::secrets::redact;

use super::exit::Exit;

/// Writes to stdout and stderr, according to `--json` and `--quiet`.
pub struct Printer {
    out: BufWriter<Box<dyn Write>>,
    json: bool,
    quiet: bool,
    failed: Option<io::Error>,
    /// Whether standard error is a terminal.
    pub terminal: bool,
}

impl Printer {
    /// Uses the process's own streams. With `json`, standard output carries only JSON.
    pub fn new(json: bool, quiet: bool) -> Printer {
        let out: Box<dyn Write> = Box::new(io::stdout());
        Printer {
            out: BufWriter::new(out),
            json,
            quiet,
            failed: None,
            terminal: io::stderr().is_terminal(),
        }
    }

    /// Prints part of the result, such as a summary, a failure or a list.
    pub fn say(&mut self, text: impl AsRef<str>) {
        if self.json {
            self.report(text)
        } else {
            self.print(&self.escaped(text.as_ref()))
        }
    }

    /// Prints an informational message, unless quiet.
    pub fn info(&mut self, text: impl AsRef<str>) {
        if !self.quiet {
            self.say(text);
        }
    }

    /// Prints and flushes a JSON line, only with `--json`. Returns false if any write to standard output has failed.
    pub fn json(&mut self, line: &impl serde::Serialize) -> bool {
        if !self.json {
            return true;
        }
        let line = serde_json::to_string(line).expect("numbers and texts are JSON");
        self.print(&escape::json_line(&redact(&line)));
        self.flush();
        self.failed.is_none()
    }

    /// Prints an error or a warning to standard error.
    pub fn report(&mut self, text: impl AsRef<str>) {
        self.flush();
        // If standard error is closed, there is nowhere left to report to.
        let _ = writeln!(io::stderr(), "{}", self.escaped(text.as_ref()).trim_end_matches('\n'));
    }

    /// Prints GitHub workflow commands, which must already be escaped. All other methods neutralise such commands.
    pub fn workflow_commands(&mut self, commands: &str) {
        let commands = &*redact(commands);
        if self.json {
            self.flush();
            let _ = writeln!(io::stderr(), "{}", commands.trim_end_matches('\n'));
        } else {
            self.print(commands);
        }
    }

    pub fn is_json(&self) -> bool {
        self.json
    }

    pub fn is_quiet(&self) -> bool {
        self.quiet
    }

    /// True when standard output is a terminal that may show colours.
    pub fn colour(&self) -> bool {
        let stream_is_terminal = if self.json {
            self.terminal
        } else {
            io::stdout().is_terminal()
        };
        stream_is_terminal && std::env::var_os("NO_COLOR").is_none()
    }

    /// The width of the terminal that results are printed to, if it is one.
    pub fn columns(&self) -> Option<usize> {
        let terminal = if self.json { Term::stderr() } else { Term::stdout() };
        terminal.size_checked().map(|(_, columns)| columns.into())
    }

    /// Flushes the output. Returns `exit`, or an internal error if writing to standard output failed. A broken pipe, as
    /// with `| head`, is not an error.
    pub fn end(mut self, exit: Exit) -> Exit {
        self.flush();
        match self.failed.take() {
            Some(error) if error.kind() != io::ErrorKind::BrokenPipe => {
                self.report(format!("error: standard output cannot be written: {error}"));
                exit.or_worse(Exit::Internal)
            }
            _ => exit,
        }
    }

    pub fn flush(&mut self) {
        let flushed = self.out.flush();
        self.record_error(flushed);
    }

    /// Redacts secrets, and escapes user text so that it cannot control a terminal or a CI runner, even if the caller
    /// forgot to.
    fn escaped(&self, text: &str) -> String {
        let text = &*redact(text);
        if self.terminal || self.colour() {
            escape::terminal_styled(text)
        } else {
            escape::terminal_lines(text)
        }
    }

    fn print(&mut self, text: &str) {
        let written = writeln!(self.out, "{}", text.trim_end_matches('\n'));
        self.record_error(written);
    }

    fn record_error(&mut self, result: io::Result<()>) {
        if let Err(error) = result {
            self.failed.get_or_insert(error);
        }
    }
}
