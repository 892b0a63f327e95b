//! The command that is run for a client, its environment, and the handling of its output. Used in both real and virtual
//! time.

use std::borrow::Cow;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use sim_events::requests::LoadReport;
use sim_world::world::external::Arrival;

use crate::gateway::container::Container;
use crate::gateway::expand;
use crate::gateway::tail::{Tail, last_lines};
use crate::security::{Realm, Redactor};

/// The variable in which a program gets its trial's seed.
pub const SEED_VARIABLE: &str = "TRIAL_SEED";
/// The maximum size of a log file, in bytes. Further output is dropped.
pub(crate) const MAX_LOG: u64 = 64 << 20;
/// The maximum number of bytes that a source or a sink may print.
const MAX_LISTING: usize = 16 << 20;

/// Shorter secrets are not redacted in a listing (the output of a source or sink), where they might match an id or part
/// of one.
pub const MIN_SECRET_LEN_IN_LISTING: usize = 12;

/// The command to run for a client.
#[derive(Clone)]
pub struct Command {
    pub name: String,
    /// The program and its arguments. Empty for the clients of `trial serve`, which the user starts.
    pub argv: Vec<OsString>,
    /// The variables from the scenario, before `${NAME}` is replaced.
    pub env: Vec<(String, String)>,
    /// The working directory. `None` means Trial's own.
    pub directory: Option<PathBuf>,
    /// The container to run in, or `None` for the host. With a container, `argv` and `directory` are paths in the
    /// image.
    pub container: Option<Container>,
    /// The file that the output is appended to.
    pub log: PathBuf,
    /// Whether the output is also shown on Trial's own streams.
    pub echo: Echo,
    pub watch: Watch,
    /// The secret values to redact in the output.
    pub redacted: Vec<String>,
    /// Whether the command starts from a snapshot, in trials that use snapshots.
    pub wants_snapshot: bool,
    /// Whether this is a database server, whose own code is not under test.
    pub is_database: bool,
    /// The number of cores that the command sees in virtual time.
    pub cores: u32,
    /// For a built-in program, the standard input of each run.
    pub plan: Option<Vec<u8>>,
    /// The credentials for logging in to the brokers. Set by the gateway.
    pub secrets: Option<Secrets>,
}

/// The expanded arguments, variables and input for one run of a command.
pub(crate) struct Invocation {
    pub argv: Vec<OsString>,
    /// The variables to add to Trial's own environment. For duplicate names, the later one wins.
    pub variables: Vec<(OsString, OsString)>,
    pub input: Option<Vec<u8>>,
}

/// The variables that give a command its credentials, and the redactor that hides them in its output.
#[derive(Clone)]
pub struct Secrets {
    variables: Vec<(OsString, OsString)>,
    redactor: Redactor,
}

impl Secrets {
    /// Gives the realm's credentials to all `commands`, which see the realm's files in `folder`.
    pub(crate) fn share(realm: &Realm, folder: &Path, commands: &mut [Option<Command>]) {
        let (variables, redactor) = (realm.variables(folder), realm.redactor());
        let secrets = Secrets { variables, redactor };
        for command in commands.iter_mut().flatten() {
            command.secrets = Some(secrets.clone());
        }
    }
}

/// What the gateway reports to the world about a command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Watch {
    /// Only the last lines of output, if the command fails.
    Failure,
    /// Like `Failure`, and the command is ready once it prints this text.
    Text(String),
    /// Like `Failure`, and the command is ready once it listens on this port.
    Port(u16),
    /// Like `Failure`, plus the complete standard output.
    Listing,
    /// An invariant's violation message, which is empty if the invariant holds.
    Violation,
    /// Like `Failure`, for a real Kafka node. A node starts before the cluster is ready, may take as long to stop as
    /// its controlled shutdown needs, and its output only goes to its log.
    KafkaNode,
    /// Like `Failure`, plus the HTTP load's reports. These come on standard output, which is kept out of the log.
    Requests,
}

/// Whether a command's output is shown to the user, in addition to being logged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Echo {
    /// The output is not shown, and the command gets no standard input.
    No,
    /// Standard output and standard error go to Trial's corresponding streams.
    Inherit,
    /// Both streams go to Trial's standard error.
    Stderr,
}

/// The addresses on which a trial listens.
#[derive(Clone, Debug, Default)]
pub struct Addresses {
    /// The URL of the schema registry.
    pub registry: String,
    /// Whether the scenario has registered schemas in the registry.
    pub has_schemas: bool,
    /// The advertised host.
    pub host: String,
    /// The broker ports, indexed by client and then by broker.
    pub ports: Vec<Vec<u16>>,
    /// The number of brokers, counted from the first, that go into `bootstrap.servers`. The others may not have joined
    /// the cluster yet.
    pub initial_brokers: usize,
    /// The URL of the control endpoint.
    pub control: String,
}

impl Addresses {
    /// `bootstrap.servers` for a client.
    pub fn bootstrap(&self, client: usize) -> String {
        let host = if self.host.contains(':') {
            format!("[{}]", self.host)
        } else {
            self.host.clone()
        };
        let ports = self.ports[client].iter().take(self.initial_brokers);
        let servers: Vec<String> = ports.map(|port| format!("{host}:{port}")).collect();
        servers.join(",")
    }
}

/// The destination for one output stream of a command.
pub(crate) struct Sink {
    log: Option<File>,
    echo: Box<dyn Write + Send>,
    redactor: Option<Redactor>,
    /// The end of the stream, which is not redacted until the command exits. It is searched for the text that announces
    /// readiness, which the redactor might hold back if no newline follows.
    pub tail: Tail,
}

impl Command {
    /// A plain program on one core of the host, whose output only goes to `log`.
    pub fn new(name: String, argv: Vec<OsString>, log: PathBuf) -> Command {
        Command {
            name,
            argv,
            env: Vec::new(),
            directory: None,
            container: None,
            log,
            echo: Echo::No,
            watch: Watch::Failure,
            redacted: Vec::new(),
            wants_snapshot: false,
            is_database: false,
            cores: 1,
            plan: None,
            secrets: None,
        }
    }

    /// Whether the user starts the processes instead of Trial, as under `trial serve`.
    pub(crate) fn is_external(&self) -> bool {
        self.argv.is_empty()
    }

    pub(crate) fn invocation(
        &self,
        client: usize,
        addresses: &Addresses,
        seed: u64,
        state: &Path,
    ) -> io::Result<Invocation> {
        let variables = expand::variables(&self.variables(client, addresses, seed, state), &self.env)?;
        let mut argv = expand::arguments(&self.argv, &variables)?;
        let literal = self.container.as_ref().map_or(0, |container| container.image_arg_count);
        argv[..literal].clone_from_slice(&self.argv[..literal]);
        Ok(Invocation {
            argv,
            variables,
            input: None,
        })
    }

    /// The container's variables, followed by those that tell the client about its trial.
    fn variables(&self, client: usize, addresses: &Addresses, seed: u64, state: &Path) -> Vec<(OsString, OsString)> {
        // Keep the user's own `SCHEMA_REGISTRY_URL`, unless the programs need the scenario's schemas.
        let inherited =
            std::env::var_os("SCHEMA_REGISTRY_URL").filter(|_| !addresses.has_schemas && self.container.is_none());
        let variables = [
            ("KAFKA_BOOTSTRAP_SERVERS", addresses.bootstrap(client).into()),
            ("TRIAL_CONTROL", addresses.control.clone().into()),
            ("TRIAL_PROGRAM", self.name.clone().into()),
            (
                "SCHEMA_REGISTRY_URL",
                inherited.unwrap_or_else(|| addresses.registry.clone().into()),
            ),
            (SEED_VARIABLE, seed.to_string().into()),
            ("TRIAL_STATE", state.into()),
        ];
        let secrets = self.secrets.iter().flat_map(|secrets| secrets.variables.clone());
        let of_image = self.container.iter().flat_map(|container| &container.variables);
        of_image
            .map(|(name, value)| (OsString::from(name), OsString::from(value)))
            .chain(secrets)
            .chain(variables.map(|(name, value)| (name.into(), value)))
            .collect()
    }

    /// A redactor for the command's secrets. It ignores [`redacted`](Self::redacted) values that are shorter than
    /// `shortest`.
    fn redactor(&self, shortest: usize) -> Option<Redactor> {
        let of_realm = self.secrets.as_ref().map(|secrets| secrets.redactor.clone());
        if self.redacted.is_empty() {
            return of_realm;
        }
        let lines = self.redacted.iter().flat_map(|value| value.lines());
        Some(
            of_realm
                .unwrap_or_default()
                .with(lines.filter(|line| line.len() >= shortest)),
        )
    }

    /// Creates the sinks for standard output and standard error.
    pub(crate) fn sinks(&self) -> io::Result<[Sink; 2]> {
        let log = File::options().create(true).append(true).open(&self.log)?;
        let [stdout, stderr]: [Box<dyn Write + Send>; 2] = match self.echo {
            Echo::No => [Box::new(io::sink()), Box::new(io::sink())],
            Echo::Inherit => [Box::new(io::stdout()), Box::new(io::stderr())],
            Echo::Stderr => [Box::new(io::stderr()), Box::new(io::stderr())],
        };
        let first = match self.watch {
            Watch::Listing | Watch::Requests => Tail::keeping(MAX_LISTING + 1),
            Watch::Failure | Watch::Text(_) | Watch::Port(_) | Watch::Violation | Watch::KafkaNode => Tail::default(),
        };
        let stdout_log = (self.watch != Watch::Requests).then_some(log.try_clone()?);
        let streams = [(stdout_log, stdout, first), (Some(log), stderr, Tail::default())];
        Ok(streams.map(|(log, echo, tail)| Sink {
            log,
            echo,
            redactor: self.redactor(0),
            tail,
        }))
    }

    /// If this is the HTTP load's command, appends its reports since the last call to `arrivals`.
    pub(crate) fn take_reports(&self, client: usize, [stdout, _]: &[Tail; 2], arrivals: &mut Vec<Arrival>) {
        if self.watch != Watch::Requests {
            return;
        }
        let lines = stdout.take_lines();
        for report in serde_json::Deserializer::from_slice(&lines).into_iter() {
            arrivals.push(match report {
                Ok(LoadReport::Ready) => Arrival::Announced { client },
                Ok(LoadReport::Ended {
                    mut result,
                    body,
                    location,
                }) => {
                    result.body = self.redact(body);
                    result.location = location.map(|location| self.redact(location));
                    Arrival::RequestEnded(result)
                }
                Err(error) => Arrival::Abort(format!("failed to read a report of the load: {error}")),
            });
        }
    }

    fn redact(&self, text: String) -> String {
        if !text.is_empty()
            && let Some(redactor) = self.redactor(0)
        {
            return redactor.redact(&text);
        }
        text
    }

    /// The arrivals that tell the world that a run has ended. `failure` is the first line of the failure message, if
    /// the run failed.
    pub(crate) fn exit(
        &self,
        client: usize,
        run: u32,
        failure: Option<String>,
        code: Option<i32>,
        tails: &[Tail; 2],
    ) -> Vec<Arrival> {
        let is_listing = self.watch == Watch::Listing && failure.is_none();
        let shortest = if is_listing { MIN_SECRET_LEN_IN_LISTING } else { 0 };
        let redacted = self.redactor(shortest).map(|redactor| {
            tails.each_ref().map(|tail| {
                let mut redactor = redactor.clone();
                let copy = Tail::keeping(MAX_LISTING + 1);
                copy.push(&[redactor.push(&tail.take()), redactor.finish()].concat());
                copy
            })
        });
        let tails = redacted.as_ref().unwrap_or(tails);
        let mut failure = failure.map(|how| [vec![how], last_lines(tails)].concat().join("\n"));
        let mut arrivals = Vec::new();
        if is_listing {
            match listing(tails[0].take()) {
                Ok(output) => arrivals.push(Arrival::Printed { client, run, output }),
                Err(why) => failure = Some(why),
            }
        }
        if self.watch == Watch::Violation
            && let Some(output) = violation(code, tails)
        {
            failure = None;
            arrivals.push(Arrival::Printed { client, run, output });
        }
        arrivals.push(Arrival::Exited { client, run, failure });
        arrivals
    }

    pub(crate) fn start_failure(&self, error: &io::Error) -> String {
        format!("could not start {:?}: {error}", self.argv[0])
    }
}

impl Sink {
    /// Redacts and forwards `output`. Returns the bytes that were forwarded.
    pub fn write<'a>(&mut self, output: &'a [u8]) -> Cow<'a, [u8]> {
        self.tail.push(output);
        let output: Cow<'_, [u8]> = self
            .redactor
            .as_mut()
            .map_or(output.into(), |redactor| redactor.push(output).into());
        self.forward(&output);
        output
    }

    /// At the end of the stream, forwards and returns the bytes that the redactor held back.
    pub fn finish(&mut self) -> Vec<u8> {
        let rest = self.redactor.as_mut().map(Redactor::finish);
        rest.inspect(|rest| self.forward(rest)).unwrap_or_default()
    }

    /// Writes to the log and the echo. Errors are ignored, since neither a full disk nor a closed terminal may block
    /// the command.
    fn forward(&mut self, output: &[u8]) {
        if let Some(log) = &mut self.log
            && log.metadata().is_ok_and(|file| file.len() < MAX_LOG)
        {
            let _ = log.write_all(output);
        }
        let _ = self.echo.write_all(output).and_then(|()| self.echo.flush());
    }
}

/// An invariant's violation message: empty if it holds, and `None` if it failed to run. Interpreters also exit with 1
/// after an uncaught exception, which counts as a violation only if it is a failed assertion.
fn violation(code: Option<i32>, tails: &[Tail; 2]) -> Option<String> {
    let [_, stderr] = tails;
    let lines = last_lines(tails);
    match code? {
        0 => Some(String::new()),
        1 if stderr.has_stack_trace() && !stderr.contains("AssertionError") => None,
        1 if lines.is_empty() => Some("it exited with code 1, and printed nothing".to_owned()),
        1 => Some(lines.join("\n")),
        _ => None,
    }
}

fn listing(output: Vec<u8>) -> Result<String, String> {
    if output.len() > MAX_LISTING {
        return Err(format!(
            "printed more than {} MiB; print only the ids",
            MAX_LISTING >> 20
        ));
    }
    String::from_utf8(output).map_err(|error| {
        let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        format!(
            "printed text that is not UTF-8, in line {}",
            valid.split(|byte| *byte == b'\n').count()
        )
    })
}

/// Describes how a process failed. `None` if it succeeded.
pub(crate) fn failure(status: ExitStatus) -> Option<String> {
    match (status.code(), status.signal()) {
        (Some(0), _) => None,
        (Some(code), _) => Some(format!("exited with code {code}")),
        (None, signal) => Some(format!("was ended by signal {}", signal.unwrap_or_default())),
    }
}
