//! Runs a server and its init scripts in virtual time, so that `now()` in a script is the trial's date.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use std::process::ExitStatus;
use std::thread;

use rustix::event::epoll;
use sim_supervisor::{Clock, Clocks, Event, HostId, Launch, Nanos, Options, ProgramId, Supervisor, on_isolated_thread};

use super::{Step, TIMEOUT, environment, failure};
use crate::databases::Error;

/// The index of the server among a session's programs.
const SERVER: usize = 0;
/// The initial value of monotonic clocks. It is not 0, which some servers treat as "never".
const UPTIME: Nanos = 1_000_000_000_000;

/// Runs the steps against the server, and returns how long after `start` the last one ended.
pub(super) fn run(
    data: &Path,
    start: Nanos,
    server: &[OsString],
    ready_line: &str,
    steps: &[Step<'_>],
) -> Result<Nanos, Error> {
    let work = || {
        let mut session = Session::start(data, start)?;
        session.spawn(&Step::new("the server", server, b""))?;
        if let Some(status) = session.wait(SERVER, |program| program.text().contains(ready_line))? {
            return Err(session.programs[SERVER].failure(&status.to_string()));
        }
        for step in steps {
            let client = session.spawn(step)?;
            session.finish(client)?;
            session.programs.pop();
        }
        let elapsed = session.supervisor.now();
        session.supervisor.terminate(session.programs[SERVER].id);
        session.finish(SERVER).map(|()| elapsed)
    };
    on_isolated_thread(thread::Builder::new(), || Ok(work()))?
}

struct Session<'a> {
    supervisor: Supervisor,
    data: &'a Path,
    clocks: Clocks,
    programs: Vec<Program>,
    /// Readable when any program's pipe is readable.
    epoll: OwnedFd,
}

struct Program {
    id: ProgramId,
    name: String,
    /// The output pipes that have not reached EOF.
    pipes: Vec<File>,
    output: Vec<u8>,
    status: Option<ExitStatus>,
}

impl Session<'_> {
    fn start(data: &Path, start: Nanos) -> io::Result<Session<'_>> {
        let options = Options {
            seed: 0,
            busy_limit: TIMEOUT,
            namespaces: true,
        };
        Ok(Session {
            supervisor: Supervisor::start(&options)?,
            data,
            clocks: Clocks {
                monotonic: Clock::starting_at(UPTIME),
                wall: Clock::starting_at(start),
            },
            programs: Vec::new(),
            epoll: epoll::create(epoll::CreateFlags::CLOEXEC)?,
        })
    }

    fn spawn(&mut self, step: &Step<'_>) -> io::Result<usize> {
        let launch = Launch {
            name: step.name.clone(),
            argv: step.argv.clone(),
            directory: Some(self.data.to_owned()),
            environment: environment(),
            input: Some(step.input.to_vec()),
            host: HostId(0),
            cores: 1,
            root: None,
        };
        // Seed each client differently, so that clients do not all generate the same ids.
        let seed = self.supervisor.now();
        let spawned = self.supervisor.spawn(&launch, seed, self.clocks);
        let (id, pipes) = spawned.map_err(|cause| io::Error::other(format!("cannot start {}: {cause}", step.name)))?;
        for pipe in &pipes {
            rustix::io::ioctl_fionbio(pipe, true)?;
            epoll::add(&self.epoll, pipe, epoll::EventData::new_u64(0), epoll::EventFlags::IN)?;
        }
        self.programs.push(Program {
            id,
            name: launch.name,
            pipes: pipes.map(File::from).into(),
            output: Vec::new(),
            status: None,
        });
        Ok(self.programs.len() - 1)
    }

    fn finish(&mut self, index: usize) -> Result<(), Error> {
        match self.wait(index, |_| false)? {
            Some(status) if !status.success() => Err(self.programs[index].failure(&status.to_string())),
            _ => Ok(()),
        }
    }

    /// Returns the exit status if the program ends before the condition holds.
    fn wait(&mut self, index: usize, condition: impl Fn(&Program) -> bool) -> Result<Option<ExitStatus>, Error> {
        let deadline = self.supervisor.now() + TIMEOUT.as_nanos() as Nanos;
        while self.programs[index].status.is_none() && !condition(&self.programs[index]) {
            let event = self.supervisor.run(deadline, self.epoll.as_fd());
            for program in &mut self.programs {
                program
                    .pipes
                    .retain_mut(|pipe| pipe.read_to_end(&mut program.output).is_err());
                if let Event::Exited(id, status) = event
                    && id == program.id
                {
                    program.status = Some(status);
                }
            }
            let ending = match event {
                Event::Time => format!("timed out after {} s", TIMEOUT.as_secs()),
                Event::Stuck(reason) => reason,
                Event::Traffic => "init scripts cannot use the network".to_owned(),
                Event::Readable | Event::Disk | Event::Stalled(_) | Event::Exited(..) => {
                    self.supervisor.touch();
                    continue;
                }
            };
            return Err(self.programs[index].failure(&ending));
        }
        Ok(self.programs[index].status)
    }
}

impl Program {
    fn text(&self) -> String {
        String::from_utf8_lossy(&self.output).into_owned()
    }

    fn failure(&self, ending: &str) -> Error {
        failure(&self.name, &self.text(), ending)
    }
}
