//! Re-exports `libc`, and adds the system call numbers that it lacks on ARM64.
#![allow(non_upper_case_globals, reason = "these are libc's names")]

pub use libc::*;

pub const SYS_renameat: c_long = 38;
pub const SYS_sync_file_range: c_long = 84;
pub const SYS_getrlimit: c_long = 163;
pub const SYS_setrlimit: c_long = 164;
pub const SYS_fchmodat2: c_long = 452;

/// Calls that ARM64 does not have get placeholder numbers from here on. A real call number has 32 bits, so it never
/// matches one.
pub(super) const FIRST_MISSING: c_long = 1 << 32;

macro_rules! missing {
    ($($name:ident)*) => {
        #[allow(non_camel_case_types, reason = "these are libc's names")]
        enum Missing { $($name),* }
        $(pub const $name: c_long = FIRST_MISSING + Missing::$name as c_long;)*
    };
}

missing! {
    SYS_access SYS_alarm SYS_arch_prctl SYS_chmod SYS_chown SYS_creat SYS_dup2 SYS_epoll_create SYS_epoll_wait
    SYS_eventfd SYS_fork SYS_futimesat SYS_getdents SYS_getpgrp SYS_inotify_init SYS_lchown SYS_link SYS_lstat SYS_mkdir
    SYS_mknod SYS_open SYS_pause SYS_pipe SYS_poll SYS_readlink SYS_rename SYS_rmdir SYS_select SYS_signalfd SYS_stat
    SYS_symlink SYS_time SYS_unlink SYS_utime SYS_utimes SYS_vfork
}
