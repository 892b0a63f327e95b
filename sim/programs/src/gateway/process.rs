//! Child processes that cannot outlive Trial.
//!
//! Each command runs in its own process group, whose leader is a small shell, the keeper. The keeper waits on a pipe
//! that only Trial holds. When the pipe closes, for whatever reason, it kills everything that the command has started.

use std::fs;
use std::io::{self, IsTerminal, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{self, Child, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process, kill_process_group};

use crate::gateway::clock::Clock;
use crate::gateway::command::{Command, Echo, Invocation, Sink};
use crate::gateway::lines::{Lines, Splitter};
use crate::gateway::tail::Tail;

/// The script of the keeper shell. Daemons leave the process group, so it also searches `/proc`, if available, for
/// processes that inherited the variable named by `$1`, which is unique to this run.
const KEEPER: &str = r#"trap '' HUP INT TERM; echo; read _
for file in $(grep -lszx "$1=1" /proc/[0-9]*/environ); do pid=${file#/proc/}; kill -9 "${pid%/*}"; done
kill -9 0"#;

/// One run of a command. Dropping it kills any of the run's processes that remain.
pub(crate) struct Process {
    /// The tails of standard output and standard error.
    pub tails: [Tail; 2],
    child: Child,
    keeper: Child,
    copiers: Vec<JoinHandle<()>>,
    is_stopping: bool,
}

impl Process {
    pub fn spawn(command: &Command, invocation: Invocation, lines: &Lines, clock: &Clock) -> io::Result<Process> {
        static SPAWNED: AtomicU64 = AtomicU64::new(0);
        let marker = format!(
            "TRIAL_CHILD_{}_{}",
            process::id(),
            SPAWNED.fetch_add(1, Ordering::Relaxed)
        );
        let sinks = command.sinks()?;
        let mut keeper = process::Command::new("/bin/sh")
            .args(["-c", KEEPER, "trial-keeper", &marker])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()?;
        // Wait for the keeper's first line, which means that it now ignores the signals sent to the group.
        keeper.stdout.take().map(|mut ready| ready.read(&mut [0])).transpose()?;

        let (program, arguments) = invocation.argv.split_first().ok_or(io::ErrorKind::InvalidInput)?;
        let mut spawner = process::Command::new(program);
        spawner.args(arguments).envs(invocation.variables).env(&marker, "1");
        if let Some(directory) = &command.directory {
            spawner.current_dir(directory);
        }
        // Do not inherit a terminal: a background process group that read from it would be suspended.
        let has_input = command.echo != Echo::No && !io::stdin().is_terminal();
        spawner.stdin(match invocation.input {
            Some(_) => Stdio::piped(),
            None if has_input => Stdio::inherit(),
            None => Stdio::null(),
        });
        spawner.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = spawner
            .process_group(keeper.id() as i32)
            .spawn()
            .inspect_err(|_| drop(keeper.wait()))?;

        let stdout = child.stdout.take().map(|pipe| Box::new(pipe) as Box<dyn Read + Send>);
        let stderr = child.stderr.take().map(|pipe| Box::new(pipe) as Box<dyn Read + Send>);
        let mut process = Process {
            tails: sinks.each_ref().map(|sink| sink.tail.clone()),
            child,
            keeper,
            copiers: Vec::new(),
            is_stopping: false,
        };
        for ((pipe, sink), splitter) in stdout
            .into_iter()
            .chain(stderr)
            .zip(sinks)
            .zip(lines.splitters(command))
        {
            let clock = clock.clone();
            let copier = thread::Builder::new().stack_size(128 << 10);
            process
                .copiers
                .push(copier.spawn(move || copy(pipe, sink, splitter, &clock))?);
        }
        if let Some((mut pipe, input)) = process.child.stdin.take().zip(invocation.input) {
            // A command need not read all of its input.
            let writer = thread::Builder::new().spawn(move || drop(pipe.write_all(&input)))?;
            process.copiers.push(writer);
        }
        Ok(process)
    }

    /// Signals the command's process group. Errors are ignored, since the processes may just have exited.
    pub fn signal(&self, signal: Signal) {
        let keeper = Pid::from_child(&self.keeper);
        let _ = kill_process_group(keeper, signal);
        let _ = kill_process(keeper, Signal::CONT);
    }

    /// Sends SIGTERM. The run then lasts until all of its processes have exited, since a wrapper shell dies before the
    /// service that it started.
    pub fn terminate(&mut self) {
        self.is_stopping = true;
        self.signal(Signal::TERM);
    }

    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        let status = self.child.try_wait().ok()?;
        status.filter(|_| !self.is_stopping || !self.has_survivors())
    }

    /// Whether the group has a live process besides the keeper shell. Without `/proc`, open output pipes count as
    /// evidence of one.
    fn has_survivors(&self) -> bool {
        let Ok(processes) = fs::read_dir("/proc") else {
            return !self.copiers.iter().all(JoinHandle::is_finished);
        };
        let keeper = self.keeper.id().to_string();
        let others = processes.flatten().filter(|entry| entry.file_name() != *keeper);
        let mut stats = others.filter_map(|entry| fs::read_to_string(entry.path().join("stat")).ok());
        stats.any(|stat| {
            let after_name = stat.rsplit(')').next().unwrap_or_default();
            let fields = Vec::from_iter(after_name.split_whitespace().take(3));
            matches!(fields[..], [state, _parent, group] if state != "Z" && group == keeper)
        })
    }

    /// Starts killing all of the run's processes, without waiting for them.
    pub fn kill(&mut self) {
        let _ = self.child.kill();
        self.keeper.stdin = None;
    }

    /// Whether all processes and output threads have ended, so that dropping this does not block.
    pub fn is_gone(&mut self) -> bool {
        self.copiers.iter().all(JoinHandle::is_finished) && !matches!(self.keeper.try_wait(), Ok(None))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
        let _ = self.child.wait();
        let _ = self.keeper.wait();
        // Limit the wait, since a process that the keeper shell failed to kill may hold the output pipes for ever.
        let deadline = Instant::now() + Duration::from_secs(2);
        while !self.is_gone() && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(1));
        }
    }
}

fn copy(mut pipe: impl Read, mut sink: Sink, mut splitter: Splitter, clock: &Clock) {
    let mut buffer = [0; 16 << 10];
    loop {
        match pipe.read(&mut buffer) {
            Ok(count @ 1..) => splitter.push(&sink.write(&buffer[..count]), clock.time_of_output(Instant::now())),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            _ => break,
        }
    }
    splitter.finish(&sink.finish(), clock.time_of_output(Instant::now()));
}
