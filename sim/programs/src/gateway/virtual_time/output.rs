//! Reads what programs print, for their logs and, with virtual timestamps, for the report.

use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsRawFd, OwnedFd};

use broker_core::digest::digest_of;
use mio::unix::SourceFd;
use mio::{Interest, Registry};
use sim_events::history::SimTime;
use sim_supervisor::Supervisor;

use crate::gateway::command::Sink;
use crate::gateway::lines::Splitter;
use crate::gateway::server::Server;

/// Standard output or standard error of one run.
pub(super) struct Stream {
    pipe: File,
    pub sink: Sink,
    splitter: Splitter,
}

impl Stream {
    pub fn new(
        pipe: OwnedFd,
        sink: Sink,
        splitter: Splitter,
        client: usize,
        registry: &Registry,
    ) -> io::Result<Stream> {
        rustix::io::ioctl_fionbio(&pipe, true)?;
        registry.register(
            &mut SourceFd(&pipe.as_raw_fd()),
            Server::owner_token(client),
            Interest::READABLE,
        )?;
        Ok(Stream {
            pipe: pipe.into(),
            sink,
            splitter,
        })
    }

    /// Reads all available output.
    pub fn read(&mut self, supervisor: &mut Supervisor) {
        let mut buffer = [0; 4 << 10];
        while let Ok(count @ 1..) = self.pipe.read(&mut buffer) {
            let output = &buffer[..count];
            self.splitter.push(&self.sink.write(output), SimTime(supervisor.now()));
            supervisor.note(&"a program's output", digest_of(&output));
        }
    }

    /// Flushes the remaining output after the run has ended.
    pub fn finish(&mut self, supervisor: &Supervisor) {
        self.splitter.finish(&self.sink.finish(), SimTime(supervisor.now()));
    }
}
