//! Dispatches each trapped system call to its handler. A call that has no handler and is not allowed by the filter
//! fails, and is reported.

mod addresses;
mod datagrams;
mod disk_paths;
mod edits;
mod entries;
mod file_times;
mod file_use;
mod files;
mod futex;
mod host;
mod ids;
mod libraries;
mod listings;
mod network;
mod owners;
mod polls;
mod processes;
mod shared_memory;
mod socket_options;
mod substitutes;
mod syncs;
mod time;
mod timers;
mod transfers;
mod users;

use libc::AT_FDCWD;
use rustix::io::{Errno, Result};

use super::Supervisor;
use super::arguments::Argument;
use super::call::{Call, Step};
use crate::credentials::Kind::{Group, User};
use crate::kernel::arch::nr;
use crate::kernel::pointer::Ptr;
pub(super) use datagrams::is_lookup;
use edits::Position;
use file_times::At;
pub use file_use::FileUse;
pub(super) use files::Files;
pub(super) use network::{reaches_trial, warn_of_refusal};
pub(super) use shared_memory::Segments;
pub(super) use substitutes::is_hidden;
pub(super) use timers::TimerDescriptor;
use transfers::{Buffers, Destination};

/// Generates the dispatch table. Each row names a call's arguments in order, with `_` for an unused one. Their types
/// come from the handler's parameters after the supervisor and the call.
macro_rules! table {
    ($($($number:ident)|+ ($($argument:tt),*) => $($handler:ident)::+ ($($value:expr),*),)+) => {
        pub(super) fn name(number: i64) -> &'static &'static str {
            match number {
                $($(nr::$number => const { &stringify!($number).split_at("SYS_".len()).1 },)+)+
                _ => &UNKNOWN,
            }
        }

        pub(super) fn handle(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
            if let Some(sync) = call.sync.take() {
                return syncs::resume(supervisor, call, sync);
            }
            match call.number {
                $($(nr::$number)|+ => {
                    decode!(call, 0, $($argument)*);
                    $($handler)::+(supervisor, call, $($value),*)
                })+
                _ => unsupported(supervisor, call),
            }
        }
    };
}

macro_rules! decode {
    ($call:ident, $index:expr,) => {};
    ($call:ident, $index:expr, _ $($rest:tt)*) => { decode!($call, $index + 1, $($rest)*); };
    ($call:ident, $index:expr, $name:ident $($rest:tt)*) => {
        let $name = Argument::decode(&$call.args, $index);
        decode!($call, $index + 1, $($rest)*);
    };
}

const UNKNOWN: &str = "an unknown system call";

table! {
    SYS_futex (word, operation, value, timeout, second_word, extra)
        => futex::futex(futex::Futex { word, operation, value, timeout, second_word, extra }),

    SYS_poll (entries, count, millis) => polls::poll(entries, count, millis),
    SYS_ppoll (entries, count, timeout, mask) => polls::ppoll(entries, count, timeout, mask),
    SYS_select (count, read, write, except, timeout) => polls::select(count, [read, write, except], timeout),
    SYS_pselect6 (count, read, write, except, timeout, mask)
        => polls::pselect(count, [read, write, except], timeout, mask),
    SYS_epoll_wait (fd, _, _, millis) => polls::epoll_wait(fd, polls::millis(millis), Ptr::NULL),
    SYS_epoll_pwait (fd, _, _, millis, mask) => polls::epoll_wait(fd, polls::millis(millis), mask),
    SYS_epoll_pwait2 (fd, _, _, timeout, mask) => polls::epoll_pwait2(fd, timeout, mask),

    SYS_read (fd, buffer, length) => transfers::read(fd, Buffers::One(buffer, length), 0),
    SYS_readv | SYS_preadv2 (fd, vectors, count) => transfers::read(fd, Buffers::Vectors(vectors, count), 0),
    SYS_recvfrom (fd, buffer, length, flags, name, name_length)
        => network::receive_from(fd, Buffers::One(buffer, length), flags, name, name_length),
    SYS_recvmsg (fd, message, flags) => network::receive_message(fd, message, flags),
    SYS_write (fd, buffer, length) => transfers::write(fd, Buffers::One(buffer, length)),
    SYS_writev (fd, vectors, count) => transfers::write(fd, Buffers::Vectors(vectors, count)),
    SYS_pwrite64 (fd, buffer, length, offset)
        => transfers::write_at(fd, Buffers::One(buffer, length), Position::at(offset, 0)),
    SYS_pwritev (fd, vectors, count, offset)
        => transfers::write_at(fd, Buffers::Vectors(vectors, count), Position::at(offset, 0)),
    SYS_pwritev2 (fd, vectors, count, offset, _, flags)
        => transfers::write_at(fd, Buffers::Vectors(vectors, count), Position::at(offset, flags)),
    SYS_sendto (fd, buffer, length, flags, name, name_length)
        => network::send_to(fd, Buffers::One(buffer, length), flags, name, name_length),
    SYS_sendmsg (fd, message, flags) => network::send_message(fd, message, flags),
    SYS_sendmmsg (fd, messages, count, flags) => network::send_many(fd, messages, count, flags),
    SYS_recvmmsg (fd, messages, count, flags) => network::receive_many(fd, messages, count, flags),
    SYS_sendfile (to, _, _, length) => transfers::send_file(Destination(to, Ptr::NULL, length)),
    SYS_splice (from, _, to, offset, length, flags) => transfers::splice(from, Destination(to, offset, length), flags),
    SYS_tee (from, to, length, flags) => transfers::splice(from, Destination(to, Ptr::NULL, length), flags),
    SYS_copy_file_range (_, _, to, offset, length) => transfers::copy_range(Destination(to, offset, length)),

    SYS_socket (domain, kind, protocol) => network::socket(domain, kind, protocol),
    SYS_bind (fd, name, length) => network::bind(fd, name, length),
    SYS_listen (fd, backlog) => network::listen(fd, backlog),
    SYS_connect (fd, name, length) => network::connect(fd, name, length),
    SYS_accept | SYS_accept4 (fd, name, length) => network::accept(fd, name, length),
    SYS_getsockname (fd, name, length) => network::local_name(fd, name, length),
    SYS_getpeername (fd, name, length) => network::peer_name(fd, name, length),
    SYS_ioctl (fd, request, interface) => datagrams::interface_address(fd, request, interface),
    SYS_getsockopt (fd, level, name, value, length) => socket_options::get(fd, (level, name), value, length),
    SYS_setsockopt (fd, level, name, value, length) => socket_options::set(fd, (level, name), value, length),

    SYS_open (path, flags) => files::open(AT_FDCWD, path, Some(flags)),
    SYS_openat (directory, path, flags) => files::open(directory, path, Some(flags)),
    SYS_creat (path) => files::open(AT_FDCWD, path, None),
    SYS_getdents64 (fd, buffer) => listings::list(fd, buffer),
    SYS_flock (_, operation) => files::lock_file(operation),
    SYS_fcntl (_, command) => files::lock_range(command),
    SYS_truncate (path, size) => edits::truncate(path, size),
    SYS_ftruncate (fd, size) => edits::truncate_descriptor(fd, size),
    SYS_fallocate (fd, mode, offset, length) => edits::allocate(fd, mode, offset, length),
    SYS_fsync | SYS_fdatasync (fd) => syncs::file(fd),
    SYS_sync | SYS_syncfs () => syncs::all(),
    SYS_sync_file_range () => syncs::range(),
    SYS_msync (address) => syncs::mapping(address),

    SYS_stat | SYS_lstat (path, result) => file_times::stat_path(AT_FDCWD, path, result),
    SYS_fstat (fd, result) => file_times::stat_descriptor(fd, result),
    SYS_newfstatat (directory, path, result, flags) => file_times::stat_at(directory, path, result, flags),
    SYS_statx (directory, path, _, _, result) => file_times::statx(directory, path, result),
    SYS_access (path) => files::access(AT_FDCWD, path),
    SYS_faccessat | SYS_faccessat2 (directory, path) => files::access(directory, path),
    SYS_chmod (path) => file_times::change_mode(At::path(path)),
    SYS_fchmod (fd) => file_times::change_mode(At::descriptor(fd)),
    SYS_fchmodat | SYS_fchmodat2 (directory, path) => file_times::change_mode(At(directory, path)),
    SYS_utime | SYS_utimes (path, times) => file_times::set_times(At::path(path), times),
    SYS_futimesat (directory, path, times) => file_times::set_times(At(directory, path), times),
    SYS_utimensat (directory, path, times, flags) => file_times::utimensat(At(directory, path), times, flags),
    SYS_mkdir | SYS_mknod (path) => entries::create(At::path(path)),
    SYS_mkdirat | SYS_mknodat (directory, path) => entries::create(At(directory, path)),
    SYS_symlink (_, path) => entries::create(At::path(path)),
    SYS_symlinkat (_, directory, path) => entries::create(At(directory, path)),
    SYS_link (_, path) => entries::link(At::path(path)),
    SYS_linkat (_, _, directory, path) => entries::link(At(directory, path)),
    SYS_rmdir (path) => entries::remove(At::path(path)),
    SYS_unlinkat (directory, path) => files::unlink(directory, path),
    SYS_rename (old, new) => entries::rename(At::path(old), At::path(new), 0),
    SYS_renameat (old_directory, old, new_directory, new)
        => entries::rename(At(old_directory, old), At(new_directory, new), 0),
    SYS_renameat2 (old_directory, old, new_directory, new, flags)
        => entries::rename(At(old_directory, old), At(new_directory, new), flags),

    SYS_mmap (_, length, _, flags, fd, offset) => map(length, flags, fd, offset),
    SYS_shmget (key, size, flags) => shared_memory::get(key, size, flags),
    SYS_shmctl (id, command) => shared_memory::control(id, command),
    SYS_unlink (path) => files::unlink(AT_FDCWD, path),

    SYS_clock_gettime (clock, result) => time::clock_gettime(clock, result),
    SYS_gettimeofday (result, zone) => time::gettimeofday(result, zone),
    SYS_time (result) => time::time(result),
    SYS_nanosleep (time, remaining) => time::sleep(libc::CLOCK_MONOTONIC, 0, time, remaining),
    SYS_clock_nanosleep (clock, flags, time, remaining) => time::sleep(clock, flags, time, remaining),
    SYS_sched_yield () => time::yield_now(),

    SYS_alarm (seconds) => timers::alarm(seconds),
    SYS_setitimer (kind, new, old) => timers::interval_timer(kind, Some(new), old),
    SYS_getitimer (kind, result) => timers::interval_timer(kind, None, result),
    SYS_timer_create (clock, event, id) => timers::create(clock, event, id),
    SYS_timer_delete (id) => timers::delete(id),
    SYS_timer_settime (id, flags, new, old) => timers::posix_timer(id, flags, Some(new), old),
    SYS_timer_gettime (id, result) => timers::posix_timer(id, 0, None, result),
    SYS_timerfd_create (clock) => timers::create_descriptor(clock),
    SYS_timerfd_settime (fd, flags, new, old) => timers::descriptor(fd, flags, Some(new), old),
    SYS_timerfd_gettime (fd, result) => timers::descriptor(fd, 0, None, result),

    SYS_exit () => processes::exit(),
    SYS_set_tid_address (word) => processes::set_tid_address(word),
    SYS_wait4 (pid, _, options, usage) => processes::wait(pid, None, options, usage),
    SYS_waitid (_, pid, info, options, usage) => processes::wait(pid, Some(info), options, usage),
    SYS_kill | SYS_rt_sigqueueinfo (pid, signal) => processes::signal_process(pid, signal),
    SYS_pidfd_send_signal (fd, signal) => processes::signal_pidfd(fd, signal),
    SYS_tkill (tid, signal) => processes::signal_thread(None, tid, signal),
    SYS_tgkill | SYS_rt_tgsigqueueinfo (pid, tid, signal) => processes::signal_thread(Some(pid), tid, signal),
    SYS_pause () => processes::suspend(None),
    SYS_rt_sigsuspend (mask) => processes::suspend(Some(mask)),
    SYS_rt_sigtimedwait (signals, _, timeout) => processes::await_signal(signals, timeout),

    SYS_getpid () => ids::own_process(),
    SYS_gettid () => ids::own_thread(),
    SYS_getppid () => ids::parent(),
    SYS_getpgrp | SYS_setsid () => ids::returning(&[]),
    SYS_getpgid | SYS_getsid (pid) => ids::returning(&[pid]),
    SYS_setpgid (pid, group) => ids::taking(&[pid, group]),
    SYS_getpriority | SYS_setpriority | SYS_ioprio_get | SYS_ioprio_set (_, pid) => ids::taking(&[pid]),
    SYS_prlimit64 | SYS_pidfd_open | SYS_sched_getparam | SYS_sched_setparam | SYS_sched_getscheduler
    | SYS_sched_setscheduler | SYS_sched_getattr | SYS_sched_setattr (pid) => ids::taking(&[pid]),
    SYS_readlink (path) => ids::read_link(path),
    SYS_readlinkat (_, path) => ids::read_link(path),

    SYS_getuid () => users::real(User),
    SYS_getgid () => users::real(Group),
    SYS_geteuid | SYS_setfsuid () => users::effective(User),
    SYS_getegid | SYS_setfsgid () => users::effective(Group),
    SYS_getresuid (real, effective, saved) => users::each(User, [real, effective, saved]),
    SYS_getresgid (real, effective, saved) => users::each(Group, [real, effective, saved]),
    SYS_setuid (id) => users::set(User, id),
    SYS_setgid (id) => users::set(Group, id),
    SYS_setreuid (real, effective) => users::set_pair(User, [real, effective]),
    SYS_setregid (real, effective) => users::set_pair(Group, [real, effective]),
    SYS_setresuid (real, effective, saved) => users::set_each(User, [real, effective, saved]),
    SYS_setresgid (real, effective, saved) => users::set_each(Group, [real, effective, saved]),
    SYS_getgroups (room, list) => users::groups(room, list),
    SYS_setgroups (count, list) => users::set_groups(count, list),
    SYS_capget (header, sets) => users::capabilities(header, sets),
    SYS_capset (header) => users::set_capabilities(header),
    SYS_prctl (option, value) => users::control(option, value),
    SYS_chroot (path) => change_root(path),
    SYS_keyctl () => keyring(),
    SYS_chown (path, user, group) => owners::change(At::path(path), [user, group], 0),
    SYS_lchown (path, user, group) => owners::change(At::path(path), [user, group], libc::AT_SYMLINK_NOFOLLOW),
    SYS_fchown (fd, user, group) => owners::change(At::descriptor(fd), [user, group], 0),
    SYS_fchownat (directory, path, user, group, flags) => owners::change(At(directory, path), [user, group], flags),

    SYS_getrandom (buffer, length) => host::fill(buffer, length),
    SYS_uname (result) => host::uname(result),
    SYS_sysinfo (result) => host::sysinfo(result),
    SYS_statfs | SYS_fstatfs (_, result) => host::disk_space(result),
    SYS_getrusage (_, result) => host::usage(result),
    SYS_times (result) => host::times(result),
    SYS_sched_getaffinity (_, size, cores) => host::affinity(size, cores),
    SYS_getcpu (core, node) => host::current_cpu(core, node),

    // Ignore `sched_setaffinity`, which would move the program off its core. Timer overruns are always reported as 0.
    SYS_sched_setaffinity | SYS_timer_getoverrun () => skip(Ok(0)),
    SYS_restart_syscall () => skip(Err(Errno::INTR)),
    // Libraries try these calls and fall back on ENOSYS, as on an older kernel.
    SYS_clone3 | SYS_rseq | SYS_io_uring_setup | SYS_openat2 | SYS_futex_waitv () => skip(Err(Errno::NOSYS)),
    // Most programs can do without these calls too, so they fail without a warning.
    SYS_io_setup | SYS_perf_event_open | SYS_userfaultfd | SYS_bpf () => optional(),

    SYS_semget | SYS_semop | SYS_semtimedop | SYS_semctl | SYS_msgget | SYS_msgsnd | SYS_msgrcv | SYS_msgctl
    | SYS_mq_open | SYS_ptrace | SYS_vmsplice | SYS_seccomp
    | SYS_unshare | SYS_setns | SYS_mount | SYS_personality | SYS_adjtimex | SYS_clock_adjtime
    | SYS_clock_settime | SYS_settimeofday | SYS_process_vm_readv () => unsupported(),
}

/// The number of bytes that a call requests, for the journal.
pub(super) fn size(call: &Call) -> Option<u32> {
    match call.number {
        libc::SYS_read | libc::SYS_write | libc::SYS_recvfrom | libc::SYS_sendto => Some(call.args[2] as u32),
        libc::SYS_getrandom => Some(call.args[1] as u32),
        _ => None,
    }
}

/// The filter traps `mmap` only for code that a dynamic linker maps, and for writable shared files.
fn map(supervisor: &mut Supervisor, call: &mut Call, length: u64, flags: i32, fd: i32, offset: u64) -> Result<Step> {
    if flags & libc::MAP_SHARED == 0 {
        libraries::map_code(supervisor, call, length, fd, offset)
    } else {
        edits::map(supervisor, call, fd)
    }
}

/// Allows `chroot("/")` in containers, since entrypoints change their user with `chroot --userspec=USER /`.
fn change_root(supervisor: &mut Supervisor, call: &mut Call, path: Ptr<u8>) -> Result<Step> {
    if supervisor.credentials(call).is_some() && call.tracee().read_path(path)?.as_os_str() == "/" {
        return Ok(Step::Return(0));
    }
    unsupported(supervisor, call)
}

/// `su` and `runuser` try the keyring calls. Docker refuses them too, so a container gets no warning.
fn keyring(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    match supervisor.credentials(call) {
        Some(_) => Err(Errno::PERM),
        None => unsupported(supervisor, call),
    }
}

/// Returns a result without making the call.
fn skip(_: &mut Supervisor, _: &mut Call, result: Result<u64>) -> Result<Step> {
    result.map(Step::Return)
}

fn optional(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    let phrases = ["Function not implemented", "function not implemented", "ENOSYS"];
    supervisor.note_refused_probe(call, format!("the use of {}", name(call.number)), &phrases);
    Err(Errno::NOSYS)
}

fn unsupported(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    match *name(call.number) {
        UNKNOWN => refuse(supervisor, call, &format!("system call {}", call.number)),
        name => refuse(supervisor, call, name),
    }
}

fn refuse(supervisor: &mut Supervisor, call: &Call, what: &str) -> Result<Step> {
    let program = &supervisor.programs[call.caller.program.0].name;
    supervisor.warn_of_limit(format!(
        "{program} used {what}, which virtual time does not support, and got ENOSYS; if it needs that, turn off \
         the feature that uses it"
    ));
    supervisor.note_refused_call(call, format!("the use of {what}"));
    Err(Errno::NOSYS)
}
