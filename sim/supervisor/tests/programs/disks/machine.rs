//! Runs scripts on two hosts that share a folder.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{env, thread};

use sim_supervisor::{
    DiskEvent, DiskSettings, Event, HostId, Launch, Loss, ProgramId, Snapshots, Supervisor, TEMPORARY,
    on_isolated_thread,
};

use crate::harness::{self, CLOCKS, SECOND, job};

pub const HOST: HostId = HostId(0);
pub const OTHER_HOST: HostId = HostId(1);
pub const HEALTHY: DiskSettings = DiskSettings {
    sync_time: SECOND / 100,
    is_stuck: false,
    is_full: false,
    is_failing: false,
    is_watched: false,
    may_lose_power: true,
    loses_names: true,
    auto_da_alloc: false,
};
pub const FULL: DiskSettings = DiskSettings {
    is_full: true,
    ..HEALTHY
};
pub const FAILING: DiskSettings = DiskSettings {
    is_failing: true,
    ..HEALTHY
};
pub const STUCK: DiskSettings = DiskSettings {
    is_stuck: true,
    ..HEALTHY
};

pub struct Machine {
    pub supervisor: Supervisor,
    pub state: PathBuf,
    is_warm: bool,
    running: Vec<(HostId, ProgramId, File)>,
}

pub fn with_machine(namespaces: bool, snapshots: Option<Arc<Snapshots>>, test: impl FnOnce(&mut Machine) + Send) {
    let work = || {
        let is_warm = snapshots.is_some();
        let supervisor = harness::start(1, namespaces, snapshots)?;
        let state = supervisor.folder().join("state");
        fs::create_dir(supervisor.folder().join(TEMPORARY))?;
        fs::create_dir(&state)?;
        let mut machine = Machine {
            supervisor,
            state,
            is_warm,
            running: Vec::new(),
        };
        machine.reset(HEALTHY);
        test(&mut machine);
        Ok(())
    };
    on_isolated_thread(thread::Builder::new(), work).unwrap();
}

impl Machine {
    /// Ends the programs, and empties the disks.
    pub fn reset(&mut self, settings: DiskSettings) {
        for host in [HOST, OTHER_HOST] {
            self.kill(host);
            self.supervisor.add_disk(host, std::slice::from_ref(&self.state), true);
            self.supervisor.set_disk(host, settings);
        }
        fs::remove_dir_all(&self.state).unwrap();
        fs::create_dir(&self.state).unwrap();
    }

    pub fn start(&mut self, host: HostId, script: &str) {
        let mut launch = Launch {
            host,
            environment: [("STATE".into(), self.supervisor.inner_folder().join("state").into())].into(),
            ..job(vec![
                env::current_exe().unwrap().into(),
                "--files".into(),
                script.into(),
            ])
        };
        let spawned = if self.is_warm {
            launch.environment.insert("SLOW_START".into(), "1".into());
            self.supervisor.spawn_warm(&launch, 1, CLOCKS)
        } else {
            self.supervisor.spawn(&launch, 1, CLOCKS)
        };
        let (program, [stdout, _]) = spawned.unwrap();
        rustix::io::ioctl_fionbio(&stdout, true).unwrap();
        self.running.push((host, program, stdout.into()));
    }

    /// Runs until a disk reports an event, for at most `seconds`.
    pub fn step(&mut self, seconds: u64) -> Vec<DiskEvent> {
        let (idle, _writer) = io::pipe().unwrap();
        let event = self
            .supervisor
            .run(self.supervisor.now() + seconds * SECOND, idle.as_fd());
        assert!(matches!(event, Event::Time | Event::Disk), "{event:?}");
        let events = self.supervisor.take_disk_events().into_iter();
        events.map(|(_, event)| event).collect()
    }

    /// Runs until the disks have been idle for a second. Returns what was printed.
    pub fn settle(&mut self) -> String {
        while !self.step(1).is_empty() {}
        let mut printed = String::new();
        for (_, _, stdout) in &mut self.running {
            // An error only means that the pipe is empty now.
            let _ = stdout.read_to_string(&mut printed);
        }
        printed.trim_end().replace('\n', "; ")
    }

    /// Runs a script whose steps all succeed.
    #[track_caller]
    pub fn run(&mut self, host: HostId, script: &str) -> String {
        self.start(host, script);
        let printed = self.settle();
        assert!(!printed.contains("errno"), "{printed}");
        printed
    }

    pub fn kill(&mut self, host: HostId) {
        for (_, program, _) in self.running.extract_if(.., |(on, ..)| *on == host) {
            self.supervisor.kill(program);
        }
    }

    pub fn lose_power(&mut self, seed: u64) -> Loss {
        self.kill(HOST);
        self.supervisor.lose_power(HOST, seed)
    }

    pub fn files(&self) -> String {
        listing(&self.state)
    }
}

/// Lists a folder recursively, in the form `file=text folder/[] link@`.
pub fn listing(folder: &Path) -> String {
    let show = |entry: fs::DirEntry| {
        let name = entry.file_name().into_string().unwrap();
        match entry.file_type().unwrap() {
            kind if kind.is_dir() => format!("{name}/[{}]", listing(&entry.path())),
            kind if kind.is_symlink() => format!("{name}@"),
            _ => format!("{name}={}", fs::read_to_string(entry.path()).unwrap()),
        }
    };
    let mut entries: Vec<String> = fs::read_dir(folder).unwrap().map(Result::unwrap).map(show).collect();
    entries.sort();
    entries.join(" ")
}
