//! Finds the system call that ends a rehearsal, called its "contact": the first one that could observe the trial,
//! change the host, or create something that a snapshot cannot hold.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::Path;

use super::TEMPORARY;
use crate::kernel::arch::nr::*;
use crate::kernel::arch::{self, Registers};
use crate::kernel::pointer::Ptr;
use crate::kernel::{filter, procfs};
use crate::scheduler::ThreadId;
use crate::snapshot::sources::Sources;
use crate::snapshot::view::View;
use crate::supervisor::call::{Call, Caller, Step};
use crate::supervisor::{Event, Supervisor, calls};

/// The state of a rehearsal, in which a program runs alone so that a snapshot of it can be taken.
#[derive(Default)]
pub(in crate::supervisor) struct Rehearsal {
    /// Describes the call that ends the rehearsal, as a phrase that completes "before it …".
    pub(super) contact: Option<String>,
    /// The number of file-related system calls so far. Loading code makes many, and an idle program makes none.
    pub(super) file_calls: usize,
    pub(super) sources: Sources,
    pub(super) view: View,
    pub(super) temporary_names: BTreeSet<OsString>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Read,
    List,
    /// Creates the path, and has no effect if it already exists.
    Create,
    Write,
}

impl Supervisor {
    /// Handles a system call that a program makes during a rehearsal.
    pub(in crate::supervisor) fn rehearse_call(&mut self, call: &mut Call) -> rustix::io::Result<Step> {
        if let Some(contact) = self.contact(call) {
            self.rehearsal().contact = Some(contact);
            self.events.push_back(Event::Time);
            return Ok(Step::Wait);
        }
        let step = if call.number == SYS_pkey_alloc {
            // A snapshot cannot hold protection keys, so act like a processor without them. Programs cope with that.
            Err(rustix::io::Errno::NOSPC)
        } else if filter::REHEARSED.contains(&call.number) {
            call.is_local = true;
            Ok(Step::Pass)
        } else {
            calls::handle(self, call)
        };
        self.rehearsal().file_calls += usize::from(call.is_local);
        if call.number == SYS_set_tid_address {
            self.make(call, call.args)?;
            return Ok(Step::Return(self.shown_id(call.caller.thread) as u64));
        }
        step
    }

    /// During a rehearsal, writes a new thread's virtual id where `clone` would store the real one. The C library tags
    /// the locks that a thread holds with this id, and a restored thread keeps only the virtual one.
    pub(in crate::supervisor) fn store_shown_id(&mut self, thread: ThreadId, clone: &Registers) {
        let id = self.shown_id(thread);
        let arguments = clone.arguments();
        for (flag, index) in [(CLONE_PARENT_SETTID, 2), (CLONE_CHILD_SETTID, arch::CHILD_TID_ARGUMENT)] {
            if self.rehearsal.is_some() && arguments[0] & flag as u64 != 0 {
                let _ = Ptr::new(arguments[index]).write(self.thread(thread).caller.tracee, &id);
            }
        }
    }

    pub(super) fn shown_id(&self, thread: ThreadId) -> i32 {
        self.ids.unique(self.threads[&thread].inner_id)
    }

    pub(super) fn rehearsal(&mut self) -> &mut Rehearsal {
        self.rehearsal.as_mut().expect("the supervisor is rehearsing")
    }

    #[allow(non_upper_case_globals, reason = "these are libc's names")]
    fn contact(&mut self, call: &Call) -> Option<String> {
        const HERE: u64 = AT_FDCWD as u64;
        let [first, second, third, fourth, fifth, sixth] = call.args;
        let opening = |flags: u64| match flags as i32 & (O_ACCMODE | O_CREAT | O_TRUNC) {
            O_RDONLY => Access::Read,
            _ => Access::Write,
        };
        let family = |address| {
            Ptr::<u16>::new(address)
                .read(call.tracee())
                .map_or(AF_UNSPEC, i32::from)
        };
        let mut file = |directory, path, access| self.file_contact(call, directory as i32, Ptr::new(path), access);
        let doing = |what: &str| Some(what.to_owned());
        match call.number {
            SYS_open => file(HERE, first, opening(second)),
            SYS_openat => file(first, second, opening(third)),
            SYS_stat | SYS_lstat | SYS_access | SYS_readlink | SYS_chdir | SYS_execve | SYS_statfs | SYS_getxattr
            | SYS_lgetxattr | SYS_listxattr | SYS_llistxattr => file(HERE, first, Access::Read),
            SYS_newfstatat | SYS_statx | SYS_faccessat | SYS_faccessat2 | SYS_readlinkat | SYS_execveat => {
                file(first, second, Access::Read)
            }
            SYS_getdents | SYS_getdents64 => file(first, 0, Access::List),
            SYS_mkdir => file(HERE, first, Access::Create),
            SYS_mkdirat => file(first, second, Access::Create),
            SYS_creat | SYS_truncate | SYS_chmod | SYS_rmdir | SYS_unlink => file(HERE, first, Access::Write),
            SYS_fchmod => file(first, 0, Access::Write),
            SYS_fchmodat | SYS_fchmodat2 | SYS_unlinkat => file(first, second, Access::Write),
            SYS_rename => file(HERE, first, Access::Write).or_else(|| file(HERE, second, Access::Write)),
            SYS_renameat | SYS_renameat2 => {
                file(first, second, Access::Write).or_else(|| file(third, fourth, Access::Write))
            }

            SYS_connect if calls::reaches_trial(self, call, first as i32, Ptr::new(second), third as u32) => {
                doing("connects")
            }
            SYS_sendto | SYS_sendmsg | SYS_sendmmsg if calls::is_lookup(call) => doing("looks up a name"),
            SYS_sendto if sixth != 0 && family(fifth) == AF_UNIX => doing("sends to a Unix socket"),
            SYS_bind if family(second) == AF_UNIX => doing("binds a Unix socket"),
            SYS_kill | SYS_rt_sigqueueinfo | SYS_pidfd_send_signal => doing("signals a process"),
            SYS_flock | SYS_fcntl => doing("locks a file"),
            SYS_alarm | SYS_setitimer | SYS_timer_create | SYS_timerfd_create => doing("creates a timer"),
            SYS_inotify_init | SYS_inotify_init1 => doing("watches files"),
            SYS_signalfd | SYS_signalfd4 => doing("creates a signalfd"),
            SYS_shmget => doing("uses shared memory"),
            SYS_setuid | SYS_setgid | SYS_setreuid | SYS_setregid | SYS_setresuid | SYS_setresgid | SYS_setgroups
            | SYS_capset => doing("changes its privileges"),
            SYS_prctl if matches!(first as i32, PR_SET_KEEPCAPS | PR_SET_SECUREBITS) => doing("changes its privileges"),
            SYS_link | SYS_linkat | SYS_symlink | SYS_symlinkat | SYS_mknod | SYS_mknodat => {
                doing("creates a link or a special file")
            }
            SYS_utime | SYS_utimes | SYS_futimesat | SYS_utimensat | SYS_chown | SYS_fchown | SYS_lchown
            | SYS_fchownat | SYS_setxattr | SYS_lsetxattr | SYS_fsetxattr | SYS_removexattr | SYS_lremovexattr
            | SYS_fremovexattr => doing("changes a file's attributes"),
            _ => None,
        }
    }

    /// A null or empty path names the descriptor itself.
    fn file_contact(&mut self, call: &Call, directory: i32, path: Ptr<u8>, access: Access) -> Option<String> {
        let given = call.tracee().read_path(path).unwrap_or_default();
        if given.as_os_str().is_empty() && access == Access::Read {
            return None;
        }
        let absolute = procfs::absolute(call.tracee(), directory, &given)?;
        let path = procfs::without_dots(&absolute);
        let folders = [&self.launcher.folder, Path::new("/dev/shm")];
        if let Some(inner) = folders.iter().find_map(|folder| path.strip_prefix(folder).ok()) {
            return self.rehearsal().folder_contact(inner, access);
        }
        if procfs::is_kernel_path(&path) || calls::is_hidden(self, call, &path) || Some(&*path) == self.folder.parent()
        {
            return (access == Access::List && path == Path::new("/proc")).then(|| "lists processes".to_owned());
        }
        if self.container(call.caller.program).is_some() {
            return self.container_contact(call.caller, &absolute, access);
        }
        let sources = &mut self.rehearsal().sources;
        match access {
            Access::Read => sources.add(&absolute),
            Access::List => sources.add_listing(&absolute),
            Access::Create if absolute.exists() => sources.add(&absolute),
            Access::Create | Access::Write => return Some(format!("writes {}", path.display())),
        }
        None
    }

    pub(super) fn container_contact(&mut self, caller: Caller, path: &Path, access: Access) -> Option<String> {
        if self.container(caller.program)?.volume_path(path).is_some() {
            return Some(format!("uses {} in a volume", path.display()));
        }
        let root = procfs::root(caller.tracee).ok()?;
        let source = self.host_path(caller.program, path.to_owned());
        let Rehearsal { view, sources, .. } = self.rehearsal();
        if access == Access::List {
            view.add_listing(&root, path);
            sources.add_listing(&source?);
        } else if access == Access::Write || !view.add(&root, path) && access == Access::Create {
            return Some(format!("writes {}", path.display()));
        } else {
            sources.add(&source?);
        }
        None
    }
}

impl Rehearsal {
    /// `path` is relative to the trial's folder.
    fn folder_contact(&mut self, path: &Path, access: Access) -> Option<String> {
        let mut names = path.iter();
        match (names.next(), names.next()) {
            (Some(folder), _) if folder != TEMPORARY => Some(format!("uses the trial's `{}`", path.display())),
            (_, Some(name)) => {
                self.temporary_names.insert(name.to_owned());
                None
            }
            (_, None) => (access == Access::List).then(|| "lists the trial's files".to_owned()),
        }
    }
}
