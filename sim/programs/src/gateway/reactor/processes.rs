//! Runs a trial's programs as ordinary child processes.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpStream};
use std::process::ExitStatus;
use std::time::Duration;

use rustix::process::Signal;

use crate::gateway::clock::Clock;
use crate::gateway::command::{Command, Invocation};
use crate::gateway::lifecycle::Backend;
use crate::gateway::lines::Lines;
use crate::gateway::process::Process;
use crate::gateway::tail::Tail;

/// A loopback connect completes at once unless the listener's backlog is full, and the reactor must not block in that
/// case.
const PROBE_TIMEOUT: Duration = Duration::from_millis(5);

#[derive(Default)]
pub(super) struct Processes {
    pub clock: Clock,
    pub lines: Lines,
    running: BTreeMap<usize, Process>,
    dying: Vec<Process>,
}

impl Processes {
    /// Forgets the killed processes that have ended.
    pub fn reap(&mut self) {
        self.dying.retain_mut(|process| !process.is_gone());
    }
}

impl Backend for Processes {
    fn start(&mut self, client: usize, _: u32, command: &Command, invocation: Invocation) -> io::Result<[Tail; 2]> {
        let mut process = Process::spawn(command, invocation, &self.lines, &self.clock)?;
        let tails = std::mem::take(&mut process.tails);
        self.running.insert(client, process);
        Ok(tails)
    }

    fn terminate(&mut self, client: usize) {
        self.running.get_mut(&client).expect("it is running").terminate();
    }

    fn set_paused(&mut self, client: usize, is_paused: bool) {
        self.running[&client].signal(if is_paused { Signal::STOP } else { Signal::CONT });
    }

    fn kill(&mut self, client: usize) {
        if let Some(mut process) = self.running.remove(&client) {
            process.kill();
            self.dying.push(process);
        }
    }

    fn exit_status(&mut self, client: usize) -> Option<ExitStatus> {
        self.running.get_mut(&client)?.exit_status()
    }

    fn is_listening(&mut self, _: usize, port: u16) -> bool {
        let loopback: [IpAddr; 2] = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
        loopback
            .into_iter()
            .any(|ip| TcpStream::connect_timeout(&(ip, port).into(), PROBE_TIMEOUT).is_ok())
    }
}
