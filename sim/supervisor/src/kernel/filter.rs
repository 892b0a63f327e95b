//! The seccomp filter. It lists the system calls that go straight to the kernel. Every other call stops its thread.

use std::collections::BTreeMap;

use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter, SeccompRule,
};

use super::arch::FILTER_TARGET;
use super::arch::nr::*;
use super::sys::ADDRESS_REQUESTS;

/// System calls that never wait for another program, read the time, or reach outside the trial.
#[rustfmt::skip]
const HARMLESS: &[c_long] = &[
    // Memory.
    SYS_brk, SYS_munmap, SYS_mremap, SYS_mprotect, SYS_madvise, SYS_mincore, SYS_mlock, SYS_mlock2,
    SYS_munlock, SYS_mlockall, SYS_munlockall, SYS_membarrier, SYS_mbind, SYS_get_mempolicy, SYS_set_mempolicy,
    SYS_pkey_alloc, SYS_pkey_free, SYS_pkey_mprotect, SYS_mseal, SYS_memfd_create, SYS_shmat, SYS_shmdt,
    // Files.
    SYS_close, SYS_close_range, SYS_dup, SYS_dup2, SYS_dup3, SYS_lseek, SYS_pread64, SYS_preadv,
    SYS_readlink, SYS_readlinkat, SYS_getdents, SYS_getcwd, SYS_chdir,
    SYS_fchdir, SYS_chown, SYS_fchown, SYS_lchown, SYS_fchownat, SYS_umask, SYS_fadvise64, SYS_readahead,
    SYS_getxattr, SYS_lgetxattr, SYS_fgetxattr, SYS_setxattr, SYS_lsetxattr, SYS_fsetxattr, SYS_listxattr,
    SYS_llistxattr, SYS_flistxattr, SYS_removexattr, SYS_lremovexattr, SYS_fremovexattr,
    // Other descriptors.
    SYS_pipe, SYS_pipe2, SYS_socketpair, SYS_shutdown, SYS_eventfd, SYS_eventfd2, SYS_epoll_create, SYS_epoll_create1,
    SYS_epoll_ctl, SYS_inotify_init, SYS_inotify_init1, SYS_inotify_add_watch, SYS_inotify_rm_watch, SYS_pidfd_open,
    SYS_signalfd, SYS_signalfd4,
    // Processes. ptrace reports their creation and exit.
    SYS_clone, SYS_fork, SYS_vfork, SYS_execve, SYS_execveat, SYS_exit_group, SYS_arch_prctl, SYS_set_robust_list,
    SYS_get_robust_list, SYS_getpid, SYS_getppid, SYS_gettid, SYS_getpgrp, SYS_getpgid, SYS_setpgid, SYS_getsid,
    SYS_setsid, SYS_getrlimit, SYS_setrlimit, SYS_prlimit64, SYS_getpriority, SYS_setpriority, SYS_ioprio_get,
    SYS_ioprio_set, SYS_sched_getparam, SYS_sched_setparam, SYS_sched_getscheduler, SYS_sched_setscheduler,
    SYS_sched_getattr, SYS_sched_setattr, SYS_sched_get_priority_min, SYS_sched_get_priority_max, SYS_clock_getres,
    // Users.
    SYS_getuid, SYS_geteuid, SYS_getgid, SYS_getegid, SYS_getresuid, SYS_getresgid, SYS_getgroups, SYS_setuid,
    SYS_setgid, SYS_setreuid, SYS_setregid, SYS_setresuid, SYS_setresgid, SYS_setfsuid, SYS_setfsgid, SYS_setgroups,
    SYS_capget, SYS_capset,
    // Signals.
    SYS_rt_sigaction, SYS_rt_sigprocmask, SYS_rt_sigpending, SYS_rt_sigreturn, SYS_sigaltstack,
];

/// The [`HARMLESS`] calls that take or return a process id, even if only in a path under `/proc`.
#[rustfmt::skip]
const WITH_IDS: &[c_long] = &[
    SYS_getpid, SYS_getppid, SYS_gettid, SYS_getpgrp, SYS_getpgid, SYS_setpgid, SYS_getsid, SYS_setsid, SYS_prlimit64,
    SYS_getpriority, SYS_setpriority, SYS_ioprio_get, SYS_ioprio_set, SYS_sched_getparam, SYS_sched_setparam,
    SYS_sched_getscheduler, SYS_sched_setscheduler, SYS_sched_getattr, SYS_sched_setattr, SYS_pidfd_open, SYS_capget,
    SYS_capset, SYS_readlink, SYS_readlinkat,
];

/// Further [`HARMLESS`] calls that are trapped while a snapshot is made. They name or list files, or change state that
/// a snapshot does not hold.
#[rustfmt::skip]
pub const REHEARSED: &[c_long] = &[
    SYS_chdir, SYS_execve, SYS_execveat, SYS_getdents, SYS_getxattr, SYS_lgetxattr,
    SYS_listxattr, SYS_llistxattr, SYS_setxattr, SYS_lsetxattr, SYS_fsetxattr, SYS_removexattr, SYS_lremovexattr,
    SYS_fremovexattr, SYS_chown, SYS_fchown, SYS_lchown, SYS_fchownat, SYS_inotify_init, SYS_inotify_init1,
    SYS_signalfd, SYS_signalfd4, SYS_pkey_alloc, SYS_setuid, SYS_setgid, SYS_setreuid, SYS_setregid, SYS_setresuid,
    SYS_setresgid, SYS_setgroups,
];

/// The [`HARMLESS`] calls that take or return a user or group id.
#[rustfmt::skip]
const WITH_USERS: &[c_long] = &[
    SYS_getuid, SYS_geteuid, SYS_getgid, SYS_getegid, SYS_getresuid, SYS_getresgid, SYS_getgroups, SYS_setuid,
    SYS_setgid, SYS_setreuid, SYS_setregid, SYS_setresuid, SYS_setresgid, SYS_setfsuid, SYS_setfsgid, SYS_setgroups,
    SYS_chown, SYS_fchown, SYS_lchown, SYS_fchownat,
];

/// Which [`HARMLESS`] calls are trapped anyway. Each level includes the previous ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Traps {
    None,
    /// Also trap [`WITH_IDS`], to translate process ids.
    Ids,
    /// Also trap [`REHEARSED`], for a program that runs in order to make a snapshot.
    Rehearsal,
}

/// The filter's BPF program, as bytes.
pub fn program(traps: Traps) -> Vec<u8> {
    build(traps, false)
}

/// A second filter for programs in containers, which have their own users and their own process 1.
pub fn for_containers() -> Vec<u8> {
    build(Traps::Ids, true)
}

fn build(traps: Traps, is_container: bool) -> Vec<u8> {
    use SeccompCmpOp::{Eq, MaskedEq, Ne};
    let flag = |argument: u8, flag: c_int| (argument, MaskedEq(flag as u64), flag);
    let without = |argument: u8, flag: c_int| (argument, MaskedEq(flag as u64), 0);
    let mut trapped_options = vec![PR_SET_DUMPABLE, PR_SET_TSC];
    if is_container {
        trapped_options.extend([PR_SET_KEEPCAPS, PR_SET_SECUREBITS, PR_CAPBSET_DROP, PR_CAP_AMBIENT]);
    }
    // An `mmap` of a library's code must be trapped. glibc's dynamic linker marks it with `MAP_DENYWRITE`, but a
    // container may use musl's, which does not, so trap every executable mapping there.
    let no_library = if is_container {
        without(2, PROT_EXEC)
    } else {
        without(3, MAP_DENYWRITE)
    };
    // A call is harmless if all conditions in one of its rows hold. A condition is (argument index, comparison, value).
    let conditional = [
        (SYS_epoll_wait, vec![(3, Eq, 0)]),
        (SYS_epoll_pwait, vec![(3, Eq, 0)]),
        (SYS_recvfrom, vec![flag(3, MSG_DONTWAIT), (4, Eq, 0)]),
        (
            SYS_ioctl,
            ADDRESS_REQUESTS.map(|request| (1, Ne, request as c_int)).to_vec(),
        ),
        (SYS_sendto, vec![flag(3, MSG_DONTWAIT), (5, Eq, 0)]),
        (SYS_flock, vec![flag(1, LOCK_NB)]),
        (SYS_fcntl, vec![(1, Ne, F_SETLKW), (1, Ne, F_OFD_SETLKW)]),
        (SYS_mmap, vec![flag(3, MAP_ANONYMOUS)]),
        (SYS_mmap, vec![without(2, PROT_EXEC | PROT_WRITE)]),
        (SYS_mmap, vec![without(2, PROT_EXEC), without(3, MAP_SHARED)]),
        (
            SYS_mmap,
            vec![without(2, PROT_WRITE), flag(3, MAP_SHARED), without(3, MAP_DENYWRITE)],
        ),
        (SYS_mmap, vec![without(3, MAP_SHARED), no_library]),
        (SYS_msync, vec![without(2, MS_SYNC)]),
        (
            SYS_prctl,
            trapped_options.iter().map(|option| (0, Ne, *option)).collect(),
        ),
    ];
    let rule = |conditions: Vec<(u8, SeccompCmpOp, c_int)>| {
        let conditions = conditions.into_iter().map(|(argument, comparison, value)| {
            SeccompCondition::new(argument, SeccompCmpArgLen::Dword, comparison, value as u64)
        });
        SeccompRule::new(conditions.collect::<Result<_, _>>()?)
    };
    let compile = || {
        let mut rules: BTreeMap<_, _> = HARMLESS.iter().map(|number| (*number, Vec::new())).collect();
        rules.retain(|number, _| traps < Traps::Ids || !WITH_IDS.contains(number));
        rules.retain(|number, _| traps < Traps::Rehearsal || !REHEARSED.contains(number));
        rules.retain(|number, _| !is_container || !WITH_USERS.contains(number));
        for (number, conditions) in conditional {
            rules.entry(number).or_default().push(rule(conditions)?);
        }
        // Drop the placeholder numbers of calls that this architecture does not have.
        rules.retain(|number, _| i32::try_from(*number).is_ok());
        let filter = SeccompFilter::new(rules, SeccompAction::Trace(0), SeccompAction::Allow, FILTER_TARGET);
        BpfProgram::try_from(filter?)
    };
    let instructions = compile().expect("the rules are valid").into_iter();
    instructions
        .flat_map(|step| [&step.code.to_le_bytes()[..], &[step.jt, step.jf], &step.k.to_le_bytes()].concat())
        .collect()
}
