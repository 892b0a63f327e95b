//! Starts programs, in their own namespaces if the host allows that.
//!
//! Every program is forked from one stopped process, called the parent, which never runs any code of its own: the
//! supervisor injects each of its system calls. That way no code has to be async-signal-safe between `fork` and
//! `execve`, and an error can name the call that the host forbids.

use core::cell::Cell;
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs, io, thread};

use rustix::fs::OFlags;
use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, getegid, geteuid, pidfd_getfd, pidfd_open};

use super::arch::{self, Requirement};
use super::filter::{self, Traps};
use super::procfs::{self, Status};
use super::setup::{Arguments, Setup};
use super::sys::{self, Request};
use super::tracee::{Injector, Tracee, Tracer};
use crate::network::HostId;
use crate::root::Root;

/// Where the trial's folder is mounted for programs in namespaces. This also keeps their POSIX shared memory within the
/// trial.
pub const MOUNT_POINT: &str = "/dev/shm";
/// The size of the scratch memory for the arguments of injected calls. It exceeds the default argument limit of
/// `execve`.
const SCRATCH_SIZE: u64 = 8 << 20;

const IN_DOCKER: &str = "in Docker, add `--cap-add SYS_PTRACE --security-opt seccomp=unconfined`";

const WITHOUT_NAMESPACES: &str = "\
trials still repeat, unless a program sends the path of TRIAL_STATE or TMPDIR, or lists /proc; no program can change \
its user, as PostgreSQL must under root, or run from a container image";
const ALLOW_NAMESPACES: &str = "\
on Ubuntu 24.04, `sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0`; in Docker, `--cap-add SYS_ADMIN \
--security-opt apparmor=unconfined`; elsewhere raise `user.max_user_namespaces`";

type Restriction = fn(&Launcher, &mut Tracer) -> io::Result<()>;

/// Steps that give the parent the state that programs inherit. The host may refuse any of them.
const RESTRICTIONS: [(&str, Restriction); 3] = [
    ("pidfd_getfd", Launcher::check_pidfd_getfd),
    ("fixed addresses (personality)", Launcher::fix_addresses),
    ("seccomp filters", Launcher::install_filter),
];

/// Probes each kernel feature that virtual time uses. Returns its name, whether it is required, and the result. An
/// error includes the remedy.
pub fn probe_host() -> Vec<(&'static str, bool, io::Result<()>)> {
    let isolation = on_isolated_thread(thread::Builder::new(), || Ok(()));
    let mut results = vec![("close_range", true, isolation)];
    let mut tracer = Tracer::default();
    let mut attempt = |step: &dyn Fn(&mut Launcher, &mut Tracer) -> io::Result<()>| {
        let mut launcher = Launcher::spawn(&mut tracer, &env::temp_dir())?;
        let result = step(&mut launcher, &mut tracer);
        launcher.stop(&mut tracer);
        result
    };
    let ptrace = attempt(&|_, _| Ok(()));
    let can_trace = ptrace.is_ok();
    results.push(("ptrace", true, ptrace));
    if can_trace {
        for (name, restrict) in RESTRICTIONS {
            results.push((name, true, attempt(&|launcher, tracer| restrict(launcher, tracer))));
        }
        for requirement in arch::REQUIREMENTS {
            let result = attempt(&|launcher, tracer| launcher.require(tracer, requirement));
            results.push((requirement.name, true, result));
        }
        for (name, result) in arch::optional_controls() {
            results.push((name, false, result));
        }
        let explain = |cause| io::Error::other(format!("{cause}\n  {WITHOUT_NAMESPACES}\n  hint: {ALLOW_NAMESPACES}"));
        results.push((
            "user namespaces",
            false,
            attempt(&Launcher::enter_namespaces).map_err(explain),
        ));
    }
    results
}

thread_local! {
    static IS_ISOLATED: Cell<bool> = const { Cell::new(false) };
}

/// Runs `work` on a new thread, on which one supervisor can be started.
///
/// The thread has its own descriptor table, because a fork would otherwise hold the pipes and sockets of parallel
/// trials open. So `work` must neither capture nor return a descriptor.
pub fn on_isolated_thread<T: Send>(
    builder: thread::Builder,
    work: impl FnOnce() -> io::Result<T> + Send,
) -> io::Result<T> {
    let result = sys::with_own_descriptors(builder, || {
        IS_ISOLATED.set(true);
        work()
    })?;
    result.map_err(forbidden("close_range", "use Linux 5.9 or newer"))?
}

/// The description of a program to start.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Launch {
    /// The program's name in messages.
    pub name: String,
    /// The executable, which is looked up in the environment's `PATH`, and its arguments.
    pub argv: Vec<OsString>,
    /// The working directory. `None` uses the supervisor's.
    pub directory: Option<PathBuf>,
    pub environment: BTreeMap<OsString, OsString>,
    /// The contents of standard input. `None` means empty.
    pub input: Option<Vec<u8>>,
    /// The simulated host that the program runs on.
    pub host: HostId,
    /// The number of cores that the program sees, up to 64.
    pub cores: u32,
    /// The container's root file system, or `None` for the host's. `argv` and `directory` are paths inside it, and
    /// `directory` defaults to `/`.
    pub root: Option<Root>,
}

pub struct Launcher {
    /// The helper processes, ending with the parent from which programs are forked. In a PID namespace the parent is
    /// process 1, and is preceded by the process that created the namespace.
    helpers: Vec<Tracee>,
    scratch: u64,
    /// The trial's folder as programs see it.
    pub folder: PathBuf,
    /// Whether programs see only each other, under ids that are the same in every run.
    pub has_namespaces: bool,
    pub traps: Traps,
    /// In a user namespace, the only user and group that are mapped.
    mapped_owner: Option<(u32, u32)>,
}

/// Builds an error that says what the host forbids and how to fix that.
fn forbidden(what: &str, remedy: &str) -> impl FnOnce(Errno) -> io::Error {
    move |cause| {
        let message = format!("virtual time needs {what}, which this host refuses: {cause}\n  hint: {remedy}");
        io::Error::new(io::ErrorKind::Unsupported, message)
    }
}

impl Launcher {
    /// Starts the parent. Fails if the host lacks a required feature.
    pub fn start(tracer: &mut Tracer, folder: &Path, wants_namespaces: bool, traps: Traps) -> io::Result<Launcher> {
        assert!(
            IS_ISOLATED.replace(false),
            "each supervisor needs a thread from `on_isolated_thread`"
        );
        let mut launcher = Launcher::spawn(tracer, folder)?;
        if wants_namespaces && launcher.enter_namespaces(tracer).is_err() {
            launcher.stop(tracer);
            launcher = Launcher::spawn(tracer, folder)?;
        }
        launcher.traps = if launcher.has_namespaces {
            traps
        } else {
            traps.max(Traps::Ids)
        };
        for requirement in arch::REQUIREMENTS {
            launcher
                .require(tracer, requirement)
                .inspect_err(|_| launcher.stop(tracer))?;
        }
        for (_, restrict) in RESTRICTIONS {
            restrict(&launcher, tracer).inspect_err(|_| launcher.stop(tracer))?;
        }
        Ok(launcher)
    }

    fn spawn(tracer: &mut Tracer, folder: &Path) -> io::Result<Launcher> {
        let remedy = format!(
            "{IN_DOCKER}; elsewhere set `sysctl kernel.yama.ptrace_scope=1`, and do not run under a debugger or strace"
        );
        let refusal = |cause| forbidden("ptrace", &remedy)(cause);
        let mut command = Command::new("/proc/self/exe");
        command
            .env_clear()
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        sys::trace(&mut command);
        let child = command.spawn().map_err(|error| match Errno::from_io_error(&error) {
            Some(cause @ (Errno::PERM | Errno::ACCESS | Errno::NOSYS)) => refusal(cause),
            _ => error,
        })?;
        let parent = Tracee(child.id() as i32);
        tracer.wait(parent);
        let mut launcher = Launcher {
            helpers: vec![parent],
            scratch: 0,
            folder: folder.to_owned(),
            has_namespaces: false,
            traps: Traps::None,
            mapped_owner: None,
        };
        let mut prepare = || {
            let creations = libc::PTRACE_O_TRACECLONE | libc::PTRACE_O_TRACEFORK | libc::PTRACE_O_TRACEVFORK;
            let calls = libc::PTRACE_O_TRACESECCOMP | libc::PTRACE_O_TRACESYSGOOD | libc::PTRACE_O_TRACEEXEC;
            sys::ptrace(
                parent.0,
                Request::SetOptions(creations | calls | libc::PTRACE_O_EXITKILL),
            )?;
            let mut injector = Injector::new(tracer, parent)?;
            let protection = (libc::PROT_READ | libc::PROT_WRITE) as u64;
            let flags = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS) as u64;
            let scratch = injector.call(libc::SYS_mmap, &[0, SCRATCH_SIZE, protection, flags, u64::MAX, 0])?;
            injector.suspend().map(|()| scratch)
        };
        launcher.scratch = prepare().map_err(refusal).inspect_err(|_| launcher.stop(tracer))?;
        Ok(launcher)
    }

    /// Whether programs see the same owner of a file as the supervisor.
    pub fn sees_owner(&self, file: &rustix::fs::Stat) -> bool {
        self.mapped_owner
            .is_none_or(|owner| owner == (file.st_uid, file.st_gid))
    }

    /// Runs `work` in the parent, to add mounts for all programs that start afterwards.
    pub fn mount<T>(&self, tracer: &mut Tracer, work: impl FnOnce(&mut Setup<'_>) -> io::Result<T>) -> io::Result<T> {
        if !self.has_namespaces {
            let message =
                format!("a container image needs user namespaces, which this host refuses\n  hint: {ALLOW_NAMESPACES}");
            return Err(io::Error::new(io::ErrorKind::Unsupported, message));
        }
        Setup::with(tracer, self.parent(), self.scratch, work)
    }

    pub fn parent(&self) -> Tracee {
        self.helpers[self.helpers.len() - 1]
    }

    fn enter_namespaces(&mut self, tracer: &mut Tracer) -> io::Result<()> {
        let outer = self.parent();
        let mut injector = Injector::new(tracer, outer)?;
        let namespaces = (libc::CLONE_NEWPID | libc::CLONE_NEWNS | libc::CLONE_NEWIPC) as u64;
        if injector.call(libc::SYS_unshare, &[namespaces]).is_err() {
            injector.call(libc::SYS_unshare, &[namespaces | libc::CLONE_NEWUSER as u64])?;
            let (user, group) = (geteuid().as_raw(), getegid().as_raw());
            fs::write(format!("/proc/{}/uid_map", outer.0), format!("{user} {user} 1"))?;
            fs::write(format!("/proc/{}/setgroups", outer.0), "deny")?;
            fs::write(format!("/proc/{}/gid_map", outer.0), format!("{group} {group} 1"))?;
            self.mapped_owner = Some((user, group));
        }
        let init = injector.fork()?;
        self.helpers.push(init);

        let mut injector = Injector::new(tracer, init)?;
        let mut arguments = Arguments(init, self.scratch);
        // The first call stops the other two mounts from propagating to the host.
        for (source, target, kind, flags) in [
            (Path::new("none"), "/", "", libc::MS_REC | libc::MS_SLAVE),
            (
                Path::new("proc"),
                "/proc",
                "proc",
                libc::MS_NOSUID | libc::MS_NODEV | libc::MS_NOEXEC,
            ),
            // Without privileges, a folder can only be bound together with the mounts below it.
            (&self.folder, MOUNT_POINT, "", libc::MS_BIND | libc::MS_REC),
        ] {
            let texts = [
                arguments.string(source)?,
                arguments.string(target)?,
                arguments.string(kind)?,
            ];
            injector.call(libc::SYS_mount, &[texts[0], texts[1], texts[2], flags])?;
        }
        injector.suspend()?;
        (self.folder, self.has_namespaces) = (MOUNT_POINT.into(), true);
        Ok(())
    }

    fn check_pidfd_getfd(&self, _: &mut Tracer) -> io::Result<()> {
        let remedy = format!("{IN_DOCKER}; it needs Linux 5.6 or newer");
        copy_descriptor(self.parent(), 0)
            .map(drop)
            .map_err(forbidden("pidfd_getfd", &remedy))
    }

    fn fix_addresses(&self, tracer: &mut Tracer) -> io::Result<()> {
        let mut injector = Injector::new(tracer, self.parent())?;
        let personality = injector.call(libc::SYS_personality, &[libc::ADDR_NO_RANDOMIZE as u64]);
        personality.map_err(forbidden(
            "to turn address randomisation off with personality",
            IN_DOCKER,
        ))?;
        Ok(injector.suspend()?)
    }

    fn require(&self, tracer: &mut Tracer, requirement: &Requirement) -> io::Result<()> {
        let mut injector = Injector::new(tracer, self.parent())?;
        let result = injector.call(libc::SYS_prctl, &requirement.arguments);
        result.map_err(forbidden(requirement.need, requirement.remedy))?;
        Ok(injector.suspend()?)
    }

    fn install_filter(&self, tracer: &mut Tracer) -> io::Result<()> {
        let parent = self.parent();
        let mut injector = Injector::new(tracer, parent)?;
        let mut arguments = Arguments(parent, self.scratch);
        // Reset the signals that the user's shell ignores, so that they cannot affect the trial. Then make the parent
        // adopt orphans.
        let (ignored, default) = (Status::of(parent).signals("SigIgn"), arguments.words(&[0; 4])?);
        for signal in (1..=64).filter(|signal| ignored >> (signal - 1) & 1 == 1) {
            injector.call(libc::SYS_rt_sigaction, &[signal, default, 0, 8])?;
        }
        injector.call(libc::SYS_prctl, &[libc::PR_SET_CHILD_SUBREAPER as u64, 1])?;
        injector.suspend()?;
        Setup::with(tracer, parent, self.scratch, |parent| {
            let added = parent.add_filter(&filter::program(self.traps));
            added.map_err(forbidden("a seccomp filter", IN_DOCKER))
        })
    }

    /// Starts a program and leaves it stopped after `execve`. Also returns the pipes of its standard output and error.
    pub fn launch(
        &self,
        tracer: &mut Tracer,
        launch: &Launch,
        prepare: impl FnOnce(&mut Setup<'_>) -> io::Result<()>,
    ) -> io::Result<(Tracee, [OwnedFd; 2])> {
        let mut injector = Injector::new(tracer, self.parent())?;
        let child = injector.fork();
        injector.suspend()?;
        let child = child?;
        let prepared = Setup::with(tracer, child, self.scratch, prepare);
        let pipes = prepared
            .and_then(|()| self.execute(tracer, child, launch))
            .inspect_err(|_| {
                let _ = sys::kill(child.0, libc::SIGKILL);
                tracer.reap(child);
            })?;
        Ok((child, pipes))
    }

    fn execute(&self, tracer: &mut Tracer, child: Tracee, launch: &Launch) -> io::Result<[OwnedFd; 2]> {
        let mut injector = Injector::new(tracer, child)?;
        let mut arguments = Arguments(child, self.scratch);
        injector.call(libc::SYS_setsid, &[])?;
        if let Some(directory) = &launch.directory {
            let changed = injector.call(libc::SYS_chdir, &[arguments.string(directory)?]);
            changed.map_err(|cause| io::Error::other(format!("{}: {cause}", directory.display())))?;
        }
        if let Some(input) = &launch.input {
            let fd = injector.call(
                libc::SYS_memfd_create,
                &[arguments.string("input")?, libc::MFD_CLOEXEC.into()],
            )?;
            injector.call(libc::SYS_dup3, &[fd, 0])?;
            fs::File::from(copy_descriptor(child, 0)?).write_all_at(input, 0)?;
        }
        let mut pipe_for = |stream: u64| -> rustix::io::Result<OwnedFd> {
            let ends = arguments.words(&[0])?;
            injector.call(libc::SYS_pipe2, &[ends, libc::O_CLOEXEC as u64])?;
            injector.call(libc::SYS_dup3, &[child.read_u32(ends + 4)?.into(), stream])?;
            copy_descriptor(child, child.read_u32(ends)? as i32)
        };
        let pipes = [pipe_for(1)?, pipe_for(2)?];

        let variables = launch.environment.iter();
        let variables = variables.map(|(name, value)| [name.as_os_str(), value].join(OsStr::new("=")));
        let (argv, environment) = (arguments.strings(launch.argv.iter())?, arguments.strings(variables)?);
        let mut error = Errno::NOENT;
        for path in candidates(launch) {
            match injector.call(libc::SYS_execve, &[arguments.string(path)?, argv, environment]) {
                Ok(_) => return Ok(pipes),
                Err(Errno::NOENT | Errno::NOTDIR) => {}
                Err(other) => error = other,
            }
        }
        if error == Errno::NOENT && launch.root.is_some() {
            let root = procfs::root(child)?;
            let mut paths = candidates(launch)
                .into_iter()
                .filter_map(|path| procfs::absolute(child, libc::AT_FDCWD, &path));
            if let Some(path) = paths.find(|path| procfs::open_in(&root, path, OFlags::empty()).is_ok()) {
                return Err(io::Error::other(format!(
                    "the image lacks the interpreter of {}\n  hint: check its `#!` line, or build it for the image's \
                     C library",
                    path.display()
                )));
            }
        }
        Err(error.into())
    }

    /// Makes the parent reap the programs and orphans that have exited, so that their CPU time counts as Trial's.
    pub fn collect_zombies(&self, tracer: &mut Tracer) {
        let Ok(mut injector) = Injector::new(tracer, self.parent()) else {
            return;
        };
        let (any, options) = (u64::MAX, (libc::WNOHANG | libc::__WALL) as u64);
        while injector
            .call(libc::SYS_wait4, &[any, 0, options])
            .is_ok_and(|child| child != 0)
        {}
        let _ = injector.suspend();
    }

    /// Kills the parent. In a PID namespace, every program must have been reaped first.
    pub fn stop(&mut self, tracer: &mut Tracer) {
        while let Some(&helper) = self.helpers.last() {
            self.collect_zombies(tracer);
            self.helpers.pop();
            let _ = sys::kill(helper.0, libc::SIGKILL);
            tracer.reap(helper);
        }
    }
}

/// The paths at which to look for the executable, in the order that `execvp` tries them.
pub fn candidates(launch: &Launch) -> Vec<PathBuf> {
    let name = launch.argv.first().map_or(OsStr::new(""), OsString::as_os_str);
    if name.as_bytes().contains(&b'/') {
        return vec![name.into()];
    }
    let path = launch.environment.get(OsStr::new("PATH"));
    let folders = env::split_paths(path.map_or(OsStr::new("/bin:/usr/bin"), OsString::as_os_str));
    folders.map(|folder| folder.join(name)).collect()
}

pub fn copy_descriptor(process: Tracee, fd: i32) -> rustix::io::Result<OwnedFd> {
    let pidfd = pidfd_open(Pid::from_raw(process.0).ok_or(Errno::SRCH)?, PidfdFlags::empty())?;
    pidfd_getfd(pidfd, fd, PidfdGetfdFlags::empty())
}
