//! Runs a trial's programs under the supervisor.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;
use std::{env, fs, io};

use broker_core::random::Random;
use mio::Registry;
use sim_events::clocks::{EPOCH, FRACTION_BITS, NodeClocks};
use sim_events::history::{Printed, SimTime};
use sim_supervisor::{Clock, Clocks, HostId, Launch, ProgramId, STATE, Snapshots, Supervisor, TEMPORARY};

use super::output::Stream;
use super::roots;
use crate::gateway::command::{Command, Invocation, SEED_VARIABLE, Watch};
use crate::gateway::lifecycle::Backend;
use crate::gateway::lines::Lines;
use crate::gateway::tail::Tail;

/// Disables the JVM's C2 compiler, which costs more CPU time than it saves in a trial, where computing takes no virtual
/// time.
const QUICK_COMPILER: &str = " -XX:TieredStopAtLevel=1";
/// The options with which a user chooses the JVM's compilers.
const COMPILER_OPTIONS: [&str; 4] = [
    "TieredStopAtLevel",
    "TieredCompilation",
    "CompilationMode",
    "UseJVMCICompiler",
];
const JAVA_VARIABLES: [&str; 4] = ["JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS", "JAVA_OPTS"];
/// The monotonic clock at time 0, in nanoseconds. It is far from the wall clock, as on a real host.
const UPTIME: u64 = 1_000_000_000_000;
/// Variables that differ between two shells, or between two commands in one shell. Programs do not inherit them, since
/// the environment's size shifts a program's memory addresses, which would make runs of one seed differ.
const VOLATILE: [&str; 10] = [
    "_",
    "OLDPWD",
    "PWD",
    "SHLVL",
    "SSH_CLIENT",
    "SSH_CONNECTION",
    "SSH_TTY",
    "TMUX_PANE",
    "WINDOWID",
    "PYTEST_CURRENT_TEST",
];

const _: () = assert!(FRACTION_BITS == Clock::RATE_BITS);

pub(super) struct Programs {
    pub supervisor: Supervisor,
    registry: Registry,
    environment: BTreeMap<OsString, OsString>,
    /// The clocks of each client. Queries have no simulated node, and so no entry.
    clocks: BTreeMap<usize, Clocks>,
    /// The wall clock at time 0 for clients without an entry in `clocks`.
    wall_clock: u64,
    running: BTreeMap<usize, Run>,
    seed: u64,
    lines: Lines,
    snapshots: Option<Arc<Snapshots>>,
}

struct Run {
    program: ProgramId,
    streams: [Stream; 2],
    status: Option<ExitStatus>,
}

/// The inherited `variables`, adjusted so that they do not make two runs differ.
fn environment(mut variables: BTreeMap<OsString, OsString>, folder: &Path) -> BTreeMap<OsString, OsString> {
    variables.retain(|name, _| !VOLATILE.iter().any(|volatile| name == volatile));
    // Files in /tmp would outlive the trial, and parallel trials of one seed would generate the same random names for
    // them.
    variables.insert("TMPDIR".into(), folder.join(TEMPORARY).into());
    // Python must not write bytecode, or the next run would load it and have a different heap. Nor may it buffer its
    // output, or lines would get late timestamps.
    for name in ["PYTHONDONTWRITEBYTECODE", "PYTHONUNBUFFERED"] {
        variables.entry(name.into()).or_insert_with(|| "1".into());
    }
    variables
}

/// Sets `JAVA_TOOL_OPTIONS`, since the JVM ignores `TMPDIR`. The user's options come last, so that they take
/// precedence.
fn add_java_options(variables: &mut BTreeMap<OsString, OsString>, argv: &[OsString], folder: &Path) {
    let name = OsString::from("JAVA_TOOL_OPTIONS");
    let mut options = OsString::from(format!("-Djava.io.tmpdir=\"{}\"", folder.join(TEMPORARY).display()));
    let chooses_compiler = |text: &OsString| {
        COMPILER_OPTIONS
            .iter()
            .any(|option| text.to_string_lossy().contains(option))
    };
    let inherited = JAVA_VARIABLES.iter().filter_map(|name| variables.get(OsStr::new(name)));
    if !inherited.chain(argv).any(chooses_compiler) {
        options.push(QUICK_COMPILER);
    }
    if let Some(given) = variables.remove(&name) {
        options.extend([" ".into(), given]);
    }
    variables.insert(name, options);
}

impl Programs {
    /// The programs' output pipes will be registered with `registry`.
    pub fn new(
        supervisor: Supervisor,
        registry: Registry,
        seed: u64,
        wall_clock: u64,
        snapshots: Option<Arc<Snapshots>>,
    ) -> io::Result<Programs> {
        for folder in [STATE, TEMPORARY].map(|name| supervisor.folder().join(name)) {
            fs::create_dir(&folder)?;
            fs::set_permissions(&folder, PermissionsExt::from_mode(0o1777))?;
        }
        Ok(Programs {
            environment: environment(env::vars_os().collect(), supervisor.inner_folder()),
            supervisor,
            registry,
            clocks: BTreeMap::new(),
            wall_clock,
            running: BTreeMap::new(),
            seed,
            lines: Lines::default(),
            snapshots,
        })
    }

    /// Changes the seed. Programs that are already running keep their random number streams.
    pub fn reseed(&mut self, seed: u64) {
        self.seed = seed;
        self.supervisor.reseed(seed);
    }

    pub fn set_clocks(&mut self, client: usize, clocks: &NodeClocks) {
        let [mut monotonic, wall] =
            clocks
                .lines()
                .map(|(SimTime(since), reading, rate)| Clock { since, reading, rate });
        monotonic.reading = monotonic.reading + UPTIME - EPOCH;
        let clocks = Clocks { monotonic, wall };
        self.clocks.insert(client, clocks);
        if let Some(run) = self.running.get(&client) {
            self.supervisor.set_clocks(run.program, clocks);
        }
    }

    pub fn set_stalls(&mut self, client: usize, longest: Duration, begins: bool) {
        if begins {
            let state = self.supervisor.inner_folder().join(STATE);
            self.supervisor.begin_stalls(HostId(client), longest, &state);
        } else {
            self.supervisor.end_stalls(HostId(client), longest);
        }
    }

    pub fn exited(&mut self, program: ProgramId, status: ExitStatus) {
        if let Some(run) = self.running.values_mut().find(|run| run.program == program) {
            run.status = Some(status);
        }
    }

    pub fn read_output(&mut self, client: usize) {
        if let Some(run) = self.running.get_mut(&client) {
            for stream in &mut run.streams {
                stream.read(&mut self.supervisor);
            }
        }
    }

    fn may_use_snapshot(&self, command: &Command) -> bool {
        let Some(snapshots) = self.snapshots.as_ref().filter(|_| command.wants_snapshot) else {
            return false;
        };
        let uses_seed = command
            .argv
            .iter()
            .any(|word| word.to_string_lossy().contains(SEED_VARIABLE))
            || command.env.iter().any(|(_, value)| value.contains(SEED_VARIABLE));
        if uses_seed {
            snapshots.note_cold(&command.name, &format!("its command uses {SEED_VARIABLE}"));
        }
        !uses_seed
    }

    /// Kills all programs, and returns the lines that they printed.
    pub fn take_lines(&mut self) -> Vec<Printed> {
        while let Some(&client) = self.running.keys().next() {
            self.kill(client);
        }
        self.lines.take()
    }
}

impl Backend for Programs {
    fn start(&mut self, client: usize, run: u32, command: &Command, invocation: Invocation) -> io::Result<[Tail; 2]> {
        // Kafka nodes and Trial's built-in programs inherit no variables, so that a seed gives the same trial from any
        // shell.
        let mut environment = if command.watch == Watch::KafkaNode || command.plan.is_some() {
            BTreeMap::from([("LC_ALL".into(), "C.UTF-8".into())])
        } else if command.container.is_some() {
            environment(BTreeMap::new(), self.supervisor.inner_folder())
        } else {
            self.environment.clone()
        };
        environment.insert("HOSTNAME".into(), self.supervisor.host_name(HostId(client)).into());
        environment.extend(invocation.variables);
        add_java_options(&mut environment, &invocation.argv, self.supervisor.inner_folder());
        let launch = Launch {
            name: command.name.clone(),
            argv: invocation.argv,
            directory: command.directory.clone(),
            environment,
            input: invocation.input,
            host: HostId(client),
            cores: command.cores,
            root: command.container.as_ref().map(roots::root),
        };
        let seed = Random::new(self.seed, &format!("program {} run {run}", command.name)).next_u64();
        let clocks = self.clocks.get(&client).copied().unwrap_or(Clocks {
            monotonic: Clock::starting_at(0),
            wall: Clock::starting_at(self.wall_clock),
        });
        let [stdout_lines, stderr_lines] = self.lines.splitters(command);
        let [stdout_sink, stderr_sink] = command.sinks()?;
        let (program, [stdout, stderr]) = if self.may_use_snapshot(command) {
            self.supervisor.spawn_warm(&launch, seed, clocks)?
        } else {
            self.supervisor.spawn(&launch, seed, clocks)?
        };
        let streams = [
            Stream::new(stdout, stdout_sink, stdout_lines, client, &self.registry)?,
            Stream::new(stderr, stderr_sink, stderr_lines, client, &self.registry)?,
        ];
        let tails = streams.each_ref().map(|stream| stream.sink.tail.clone());
        let run = Run {
            program,
            streams,
            status: None,
        };
        self.running.insert(client, run);
        Ok(tails)
    }

    fn terminate(&mut self, client: usize) {
        self.supervisor.terminate(self.running[&client].program);
    }

    fn terminate_database(&mut self, client: usize, is_last: bool) {
        self.supervisor
            .terminate_database(self.running[&client].program, is_last);
    }

    fn set_paused(&mut self, client: usize, is_paused: bool) {
        self.supervisor.set_paused(self.running[&client].program, is_paused);
    }

    fn kill(&mut self, client: usize) {
        let Some(mut run) = self.running.remove(&client) else {
            return;
        };
        self.supervisor.kill(run.program);
        for stream in &mut run.streams {
            stream.read(&mut self.supervisor);
            stream.finish(&self.supervisor);
        }
    }

    fn exit_status(&mut self, client: usize) -> Option<ExitStatus> {
        self.running.get(&client)?.status
    }

    fn last_refusal(&self, client: usize) -> Option<String> {
        self.supervisor.last_refusal(self.running.get(&client)?.program)
    }

    fn last_probe(&self, client: usize) -> Option<(String, Vec<String>)> {
        self.supervisor.last_probe(self.running.get(&client)?.program)
    }

    fn is_listening(&mut self, client: usize, port: u16) -> bool {
        self.supervisor.is_listening(HostId(client), port)
    }
}
