//! Runs scripts in an image that has only this executable, its libraries and a few files.

use std::ffi::{CStr, c_int, c_void};
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::fd::AsFd;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::Arc;
use std::{env, thread};

use sim_supervisor::{Event, Launch, Mount, ProgramId, Root, Snapshots, Source, Supervisor, User, on_isolated_thread};
use tempfile::TempDir;

use crate::harness::{self, CLOCKS, SECOND, job};

pub struct Engine {
    folder: TempDir,
    pub snapshots: Option<Arc<Snapshots>>,
    pub namespaces: bool,
}

pub struct Session {
    pub supervisor: Supervisor,
    pub last_exit: Option<ExitStatus>,
    outputs: Vec<File>,
}

fn libraries() -> Vec<PathBuf> {
    unsafe extern "C" fn add(library: *mut libc::dl_phdr_info, _: usize, paths: *mut c_void) -> c_int {
        let name = unsafe { CStr::from_ptr((*library).dlpi_name) }.to_str().unwrap();
        unsafe { &mut *paths.cast::<Vec<PathBuf>>() }.push(name.into());
        0
    }
    let mut paths: Vec<PathBuf> = Vec::new();
    unsafe { libc::dl_iterate_phdr(Some(add), (&raw mut paths).cast()) };
    paths.retain(|path| path.is_absolute());
    paths
}

impl Engine {
    pub fn new() -> Engine {
        // Commas and colons separate overlayfs mount options, so they test the escaping.
        let folder = TempDir::with_prefix("a,b:c").unwrap();
        let engine = Engine {
            folder,
            snapshots: None,
            namespaces: true,
        };
        for library in libraries() {
            fs::copy(&library, engine.path(&format!("image{}", library.display()))).unwrap();
        }
        fs::copy(env::current_exe().unwrap(), engine.path("image/bin/app")).unwrap();
        for file in [
            "image/srv/file",
            "image/srv/folder/file",
            "image/data/file",
            "project/file",
            "single",
        ] {
            fs::write(engine.path(file), "old").unwrap();
        }
        symlink("/data", engine.path("image/link")).unwrap();
        engine
    }

    /// Returns a host path in the temporary folder, and creates its parent directory.
    pub fn path(&self, name: &str) -> PathBuf {
        let path = self.folder.path().canonicalize().unwrap().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        path
    }

    /// A target that ends with `:ro` is read-only.
    pub fn root(&self, name: &str, mounts: &[(&str, Source)]) -> Root {
        let mount = |(target, source): &(&str, Source)| Mount {
            target: target.trim_end_matches(":ro").into(),
            source: source.clone(),
            is_read_only: target.ends_with(":ro"),
        };
        Root {
            name: name.to_owned(),
            image: self.path("image"),
            kept: None,
            user: User::default(),
            stop_signal: libc::SIGINT,
            mounts: mounts.iter().map(mount).collect(),
        }
    }

    pub fn trial(&self, test: impl FnOnce(&mut Session) + Send) {
        let work = || {
            let supervisor = harness::start(1, self.namespaces, self.snapshots.clone())?;
            let folder = supervisor.folder().to_owned();
            test(&mut Session {
                supervisor,
                last_exit: None,
                outputs: Vec::new(),
            });
            assert!(!folder.exists(), "{} is left", folder.display());
            Ok(())
        };
        on_isolated_thread(thread::Builder::new(), work).unwrap();
    }
}

impl Session {
    pub fn start(&mut self, root: &Root, script: &str) -> io::Result<ProgramId> {
        let folders = env::join_paths(libraries().iter().map(PathBuf::as_path).filter_map(Path::parent)).unwrap();
        let launch = Launch {
            name: root.name.clone(),
            directory: Some("/srv".into()),
            environment: [("LD_LIBRARY_PATH".into(), folders)].into(),
            root: Some(root.clone()),
            ..job(vec!["app".into(), "--root".into(), script.into()])
        };
        let (program, pipes) = self.supervisor.spawn_warm(&launch, 1, CLOCKS)?;
        for pipe in pipes {
            rustix::io::ioctl_fionbio(&pipe, true)?;
            self.outputs.push(pipe.into());
        }
        Ok(program)
    }

    /// Runs for five seconds, and returns what was printed.
    pub fn settle(&mut self) -> String {
        let (idle, _writer) = io::pipe().unwrap();
        let until = self.supervisor.now() + 5 * SECOND;
        loop {
            match self.supervisor.run(until, idle.as_fd()) {
                Event::Time => break,
                Event::Exited(_, status) => self.last_exit = Some(status),
                other => panic!("{other:?}"),
            }
        }
        let mut printed = String::new();
        for output in &mut self.outputs {
            // An error only means that the pipe is empty now.
            let _ = output.read_to_string(&mut printed);
        }
        printed.trim_end().replace('\n', "; ")
    }

    #[track_caller]
    pub fn expect(&mut self, root: &Root, script: &str, printed: &str) {
        self.start(root, script).unwrap();
        assert_eq!(self.settle(), printed, "{script}");
    }
}
