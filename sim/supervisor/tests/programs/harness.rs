//! Runs one program to completion, optionally controlled by a script.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::AsFd;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use libtest_mimic::Trial;
use sim_supervisor::{
    Clock, Clocks, Event, HostId, Launch, Nanos, Options, ProgramId, RunReport, Snapshots, Supervisor,
};

pub const SECOND: Nanos = 1_000_000_000;
pub const CLOCKS: Clocks = Clocks {
    monotonic: Clock::starting_at(1_000 * SECOND),
    wall: Clock::starting_at(1_700_000_000 * SECOND),
};

/// A test that fails only by panicking.
pub fn trial(name: impl Into<String>, test: impl FnOnce() + Send + 'static) -> Trial {
    Trial::test(name, || {
        test();
        Ok(())
    })
}

/// The program `job/1`, with one core on the first host.
pub fn job(argv: Vec<OsString>) -> Launch {
    Launch {
        name: "job/1".to_owned(),
        argv,
        host: HostId(0),
        cores: 1,
        root: None,
        input: None,
        directory: None,
        environment: BTreeMap::new(),
    }
}

/// Starts a supervisor, which is warm if there are snapshots.
pub fn start(seed: u64, namespaces: bool, snapshots: Option<Arc<Snapshots>>) -> io::Result<Supervisor> {
    let options = Options {
        seed,
        busy_limit: Duration::from_secs(5),
        namespaces,
    };
    match snapshots {
        Some(snapshots) => Supervisor::start_warm(&options, snapshots),
        None => Supervisor::start(&options),
    }
}

pub struct Session {
    pub supervisor: Supervisor,
    pub program: ProgramId,
    stdout: File,
    stderr: File,
    output: String,
}

pub struct RunResult {
    pub output: String,
    pub end: Event,
    pub summary: RunReport,
}

#[derive(Clone, Copy)]
pub struct Setup<'a> {
    pub arguments: &'a [&'a str],
    pub seed: u64,
    pub namespaces: bool,
    pub busy_limit: Duration,
}

pub fn program<'a>(arguments: &'a [&'a str]) -> Setup<'a> {
    Setup {
        arguments,
        seed: 1,
        namespaces: true,
        busy_limit: Duration::from_secs(1),
    }
}

impl Setup<'_> {
    pub fn seed(self, seed: u64) -> Self {
        Setup { seed, ..self }
    }

    pub fn namespaces(self, namespaces: bool) -> Self {
        Setup { namespaces, ..self }
    }

    pub fn run(self) -> RunResult {
        self.run_with(|_| ())
    }

    /// Runs `script`, and then the program for at most a day.
    pub fn run_with(self, script: impl FnOnce(&mut Session) + Send) -> RunResult {
        let work = || {
            let options = Options {
                seed: self.seed,
                busy_limit: self.busy_limit,
                namespaces: self.namespaces,
            };
            let mut supervisor = Supervisor::start(&options).unwrap();
            let executable = [std::env::current_exe().unwrap().into(), "--program".into()];
            let arguments = self.arguments.iter().map(Into::into);
            let mut launch = job(executable.into_iter().chain(arguments).collect());
            launch.directory = Some(supervisor.inner_folder().to_owned());
            launch.environment = BTreeMap::from([
                ("PATH".into(), std::env::var_os("PATH").unwrap()),
                ("TMPDIR".into(), supervisor.inner_folder().join("tmp").into()),
            ]);
            let (program, pipes) = supervisor.spawn(&launch, self.seed, CLOCKS).unwrap();
            pipes
                .iter()
                .for_each(|pipe| rustix::io::ioctl_fionbio(pipe, true).unwrap());
            let [stdout, stderr] = pipes.map(File::from);
            let mut session = Session {
                supervisor,
                program,
                stdout,
                stderr,
                output: String::new(),
            };
            script(&mut session);
            let end = session.run_until(86_400 * SECOND);
            let summary = session.supervisor.finish();
            // The pipes do not block, so an error only means that they are empty.
            let _ = session.stdout.read_to_string(&mut session.output);
            let _ = session.stderr.read_to_string(&mut session.output);
            RunResult {
                output: session.output,
                end,
                summary,
            }
        };
        sim_supervisor::on_isolated_thread(std::thread::Builder::new(), || Ok(work())).unwrap()
    }
}

impl Session {
    pub fn run_until(&mut self, time: Nanos) -> Event {
        let mut is_closed = false;
        // A pipe at EOF is always readable, so watch an idle pipe once standard output is closed.
        let (idle, _writer) = io::pipe().unwrap();
        loop {
            let watched = if is_closed { idle.as_fd() } else { self.stdout.as_fd() };
            match self.supervisor.run(time, watched) {
                Event::Readable => is_closed = self.stdout.read_to_string(&mut self.output).is_ok(),
                other => return other,
            }
            self.supervisor.touch();
        }
    }
}

impl RunResult {
    #[track_caller]
    pub fn status(&self) -> ExitStatus {
        match &self.end {
            Event::Exited(_, status) => *status,
            other => panic!("{other:?} after printing:\n{}", self.output),
        }
    }

    /// The output of a run that succeeded.
    #[track_caller]
    pub fn printed(&self) -> &str {
        assert!(
            self.status().success(),
            "{} after printing:\n{}",
            self.status(),
            self.output
        );
        self.output.trim_end()
    }
}
