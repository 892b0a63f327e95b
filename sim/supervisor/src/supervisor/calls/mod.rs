//! What becomes of each trapped system call. A call that is neither here nor harmless fails, and is reported.

mod files;
mod futex;
mod host;
mod network;
mod polls;
mod processes;
mod time;
mod transfers;

use rustix::io::{Errno, Result};

use super::Supervisor;
use super::call::{Call, Step};
pub(super) use files::Files;
pub(super) use network::Network;

type Handler = fn(&mut Supervisor, &mut Call) -> Result<Step>;

macro_rules! table {
    ($($($number:ident)|+ => $handler:expr,)+) => {
        /// The name and the handler of a call.
        pub(super) fn lookup(number: i64) -> (&'static &'static str, Handler) {
            match number {
                $($(libc::$number => (const { &stringify!($number).split_at("SYS_".len()).1 }, $handler),)+)+
                _ => (&UNKNOWN, unsupported),
            }
        }
    };
}

const UNKNOWN: &str = "an unknown system call";

table! {
    SYS_futex => futex::futex,

    SYS_poll | SYS_ppoll => polls::poll,
    SYS_select | SYS_pselect6 => polls::select,
    SYS_epoll_wait | SYS_epoll_pwait | SYS_epoll_pwait2 => polls::epoll_wait,

    SYS_read | SYS_readv | SYS_preadv2 | SYS_recvfrom | SYS_recvmsg => transfers::read,
    SYS_write | SYS_writev | SYS_pwritev2 => transfers::write,
    SYS_sendto | SYS_sendmsg => network::send,
    SYS_sendmmsg => network::send_many,
    SYS_sendfile | SYS_splice | SYS_tee | SYS_recvmmsg => transfers::bulk,

    SYS_socket => network::socket,
    SYS_bind => network::bind,
    SYS_listen => network::listen,
    SYS_connect => network::connect,
    SYS_accept | SYS_accept4 => network::accept,
    SYS_getsockname | SYS_getpeername => network::name,
    SYS_getsockopt | SYS_setsockopt => network::option,

    SYS_open | SYS_openat | SYS_creat => files::open,
    SYS_stat | SYS_lstat | SYS_fstat | SYS_newfstatat | SYS_statx => files::stat,
    SYS_flock | SYS_fcntl => files::lock,
    SYS_fsync | SYS_fdatasync | SYS_sync | SYS_syncfs | SYS_sync_file_range => files::sync,

    SYS_clock_gettime | SYS_gettimeofday | SYS_time => time::read_clock,
    SYS_nanosleep | SYS_clock_nanosleep => time::sleep,
    SYS_sched_yield => time::yield_now,
    SYS_alarm | SYS_setitimer | SYS_getitimer => time::interval_timer,
    SYS_timer_create => time::create_timer,
    SYS_timer_delete => time::delete_timer,
    SYS_timerfd_create => time::create_descriptor,
    SYS_timer_settime | SYS_timerfd_settime => time::set_timer,
    SYS_timer_gettime | SYS_timerfd_gettime => time::get_timer,

    SYS_exit => processes::exit,
    SYS_set_tid_address => processes::set_tid_address,
    SYS_wait4 | SYS_waitid => processes::wait,
    SYS_kill | SYS_rt_sigqueueinfo | SYS_pidfd_send_signal => processes::signal_process,
    SYS_tkill | SYS_tgkill | SYS_rt_tgsigqueueinfo => processes::signal_thread,
    SYS_pause | SYS_rt_sigsuspend | SYS_rt_sigtimedwait => processes::await_signal,

    SYS_getrandom => host::random,
    SYS_uname => host::uname,
    SYS_sysinfo => host::sysinfo,
    SYS_getrusage | SYS_times => host::usage,
    SYS_sched_getaffinity => host::affinity,
    SYS_getcpu => host::current_cpu,

    // These would take the program off its core, or out of the supervisor's sight. A timer's overruns are not counted.
    SYS_sched_setaffinity | SYS_prctl | SYS_timer_getoverrun => |_, _| Ok(Step::Return(0)),
    SYS_restart_syscall => |_, _| Err(Errno::INTR),
    // Libraries try these and fall back, as on an older kernel.
    SYS_clone3 | SYS_rseq | SYS_io_uring_setup | SYS_openat2 | SYS_futex_waitv => |_, _| Err(Errno::NOSYS),

    SYS_semget | SYS_semop | SYS_semtimedop | SYS_semctl | SYS_msgget | SYS_msgsnd | SYS_msgrcv | SYS_msgctl
    | SYS_mq_open | SYS_io_setup | SYS_ptrace | SYS_perf_event_open | SYS_userfaultfd | SYS_vmsplice | SYS_seccomp
    | SYS_unshare | SYS_setns | SYS_mount | SYS_chroot | SYS_personality | SYS_adjtimex | SYS_clock_adjtime
    | SYS_clock_settime | SYS_settimeofday | SYS_bpf | SYS_keyctl | SYS_process_vm_readv => unsupported,
}

/// How many bytes a call asks to transfer, for the journal.
pub(super) fn size(call: &Call) -> Option<u32> {
    match call.number {
        libc::SYS_read | libc::SYS_write | libc::SYS_recvfrom | libc::SYS_sendto => Some(call.args[2] as u32),
        libc::SYS_getrandom => Some(call.args[1] as u32),
        _ => None,
    }
}

fn unsupported(supervisor: &mut Supervisor, call: &mut Call) -> Result<Step> {
    match *lookup(call.number).0 {
        UNKNOWN => refuse(supervisor, call, &format!("system call {}", call.number)),
        name => refuse(supervisor, call, name),
    }
}

fn refuse(supervisor: &mut Supervisor, call: &Call, what: &str) -> Result<Step> {
    let program = &supervisor.programs[call.caller.program.0].name;
    supervisor.warn(format!(
        "{program} used {what}, which virtual time does not support, and got ENOSYS; if it needs that, run it in real time"
    ));
    Err(Errno::NOSYS)
}
