//! Runs a server and its tools in a temporary folder, to create the data of a template.
//!
//! Every command runs in the data folder. The server listens only on a Unix socket there, which no other user can
//! reach.

#[cfg(virtual_time)]
mod supervised;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Seek, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;
use std::{env, thread};

use reports::escape::terminal;
use sim_scenario::scenario::Database;
use tempfile::{NamedTempFile, TempDir};

use crate::databases::error::{Error, shown};
use crate::databases::installation::Installation;
use crate::databases::scripts::Script;

/// How long one step may take.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How many lines of a failed step are shown.
const LAST_LINES: usize = 8;
/// Executes a server, and stops it when standard input closes, so that it cannot outlive Trial.
const KEEPER: &str = r#"exec 3<&0; (read _ <&3; kill $$) & exec "$@" </dev/null 3<&-"#;

/// Builds a command line from strings and paths.
macro_rules! argv {
    ($($word:expr),* $(,)?) => { Vec::from([$(std::ffi::OsString::from($word)),*]) };
}
pub(crate) use argv;

/// The inputs from which a database template is built.
pub(crate) struct Recipe<'a> {
    pub database: &'a Database,
    pub variables: &'a BTreeMap<String, String>,
    pub scripts: Vec<Script>,
    /// The wall clock at time 0, in nanoseconds, if there are scripts to run in virtual time.
    pub start: Option<u64>,
    pub installation: Installation,
    /// The options that can hide the log line that says the server is ready, each with the arguments that undo it.
    pub log_options: &'static [(&'static str, &'static [&'static str])],
}

impl Recipe<'_> {
    /// The value of a variable. An empty one counts as unset, as in the official images.
    pub fn variable(&self, name: &str) -> Option<&str> {
        self.variables
            .get(name)
            .map(String::as_str)
            .filter(|value| !value.is_empty())
    }

    /// One step per script, which runs `client` with the script as its input.
    pub fn steps(&self, client: &[OsString]) -> Vec<Step<'_>> {
        let scripts = self.scripts.iter();
        scripts
            .map(|script| Step::new(&shown(&script.path), client, &script.contents))
            .collect()
    }

    /// The user's arguments, followed by any that are needed to keep the server's ready line in its output.
    pub fn args(&self) -> Vec<OsString> {
        let given = &self.database.args;
        let mut args = Vec::from_iter(given.iter().map(OsString::from));
        for (option, correction) in self.log_options {
            if given.iter().any(|argument| argument.replace('-', "_").contains(option)) {
                args.extend(correction.iter().map(OsString::from));
            }
        }
        args
    }
}

/// One run of a server's client.
pub(crate) struct Step<'a> {
    /// The step's name in error messages.
    pub name: String,
    pub argv: Vec<OsString>,
    pub input: &'a [u8],
}

impl<'a> Step<'a> {
    pub fn new(name: &str, argv: &[OsString], input: &'a [u8]) -> Step<'a> {
        Step {
            name: name.to_owned(),
            argv: argv.to_vec(),
            input,
        }
    }
}

pub(crate) struct Setup {
    data: TempDir,
    /// The virtual wall clock at which [`Setup::run_steps`] starts, in nanoseconds. `None` for real time.
    start: Option<u64>,
    /// The virtual time that the steps took, in nanoseconds.
    pub elapsed: Cell<u64>,
}

impl Setup {
    pub fn new(start: Option<u64>) -> io::Result<Setup> {
        // Use `/tmp`, since TMPDIR may be too long for a socket path, or inaccessible to the server's user.
        let data = tempfile::Builder::new()
            .prefix("trial-database-")
            .permissions(PermissionsExt::from_mode(0o700))
            .tempdir_in("/tmp")?;
        Ok(Setup {
            data,
            start,
            elapsed: Cell::new(0),
        })
    }

    pub fn data(&self) -> &Path {
        self.data.path()
    }

    /// Runs a command to its end. `step` names it in errors.
    pub fn run(&self, step: &str, argv: &[OsString], input: &[u8]) -> Result<(), Error> {
        let mut stdin = tempfile::tempfile()?;
        stdin.write_all(input)?;
        stdin.rewind()?;
        self.spawn(step, argv, stdin.into())?.finish()
    }

    /// Starts a server on the trial's clock, runs the steps once it has printed `ready_line`, and shuts it down.
    pub fn run_steps(&self, server: &[OsString], ready_line: &str, steps: &[Step<'_>]) -> Result<(), Error> {
        match self.start {
            #[cfg(virtual_time)]
            Some(start) => {
                self.elapsed
                    .set(supervised::run(self.data(), start, server, ready_line, steps)?);
                Ok(())
            }
            _ => self.with_server(server, ready_line, || {
                steps
                    .iter()
                    .try_for_each(|step| self.run(&step.name, &step.argv, step.input))
            }),
        }
    }

    /// Starts a server in real time, does `work` once it has printed `ready_line`, and shuts it down.
    pub fn with_server(
        &self,
        server: &[OsString],
        ready_line: &str,
        work: impl FnOnce() -> Result<(), Error>,
    ) -> Result<(), Error> {
        let argv = [&argv!["sh", "-c", KEEPER, "sh"], server].concat();
        let mut process = self.spawn("the server", &argv, Stdio::piped())?;
        if let Some(status) = process.wait_until(|process| process.output().contains(ready_line))? {
            return Err(process.failure(&status.to_string()));
        }
        let result = work();
        result.and(process.finish())
    }

    fn spawn(&self, step: &str, argv: &[OsString], stdin: Stdio) -> Result<Process, Error> {
        let log = NamedTempFile::new()?;
        let output = File::options().append(true).open(&log)?;
        let spawned = Command::new(&argv[0])
            .args(&argv[1..])
            .env_clear()
            .envs(environment())
            .current_dir(self.data())
            .stdin(stdin)
            .stdout(output.try_clone()?)
            .stderr(output)
            .spawn();
        let child = spawned.map_err(|cause| io::Error::other(format!("cannot start {step}: {cause}")))?;
        Ok(Process {
            step: step.to_owned(),
            child,
            log,
        })
    }
}

fn environment() -> BTreeMap<OsString, OsString> {
    // Inherit almost nothing: variables such as PGHOSTADDR would send the scripts to another server.
    let inherited = env::vars_os().filter(|(name, _)| name == "PATH" || name == "LD_LIBRARY_PATH");
    let fixed = [("LC_ALL", "C"), ("TZ", "UTC")].map(|(name, value)| (name.into(), value.into()));
    inherited.chain(fixed).collect()
}

struct Process {
    step: String,
    child: Child,
    log: NamedTempFile,
}

impl Process {
    fn finish(mut self) -> Result<(), Error> {
        self.child.stdin = None;
        match self.wait_until(|_| false)? {
            Some(status) if !status.success() => Err(self.failure(&status.to_string())),
            _ => Ok(()),
        }
    }

    /// Returns the exit status if the process ends before the condition holds.
    fn wait_until(&mut self, condition: impl Fn(&Process) -> bool) -> Result<Option<ExitStatus>, Error> {
        for _ in 0..TIMEOUT.as_millis() / POLL_INTERVAL.as_millis() {
            let status = self.child.try_wait()?;
            if status.is_some() || condition(self) {
                return Ok(status);
            }
            thread::sleep(POLL_INTERVAL);
        }
        self.child.kill()?;
        self.child.wait()?;
        Err(self.failure(&format!("timed out after {} s", TIMEOUT.as_secs())))
    }

    fn output(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.log).unwrap_or_default()).into_owned()
    }

    fn failure(&self, ending: &str) -> Error {
        failure(&self.step, &self.output(), ending)
    }
}

fn failure(step: &str, output: &str, ending: &str) -> Error {
    let lines = output.lines().skip(output.lines().count().saturating_sub(LAST_LINES));
    let lines = Vec::from_iter(lines.chain([ending]).map(|line| format!("    {}", terminal(line))));
    Error::Step {
        step: step.to_owned(),
        output: lines.join("\n"),
    }
}
