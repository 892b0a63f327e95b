//! Wrappers for the system calls that `rustix` does not offer.
#![allow(unsafe_code, reason = "these are raw calls")]

use core::ops::{Deref, DerefMut};
use core::ptr::null_mut;
use core::sync::atomic::AtomicU64;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::process::CommandExt;
use std::panic::resume_unwind;
use std::process::Command;
use std::thread;

use libc::{c_int, c_long, c_uint, c_void, iovec, pid_t};
use rustix::io::{Errno, Result};
use rustix::mm::{Advice, MapFlags, ProtFlags, madvise, mmap, mmap_anonymous, munmap};
use rustix::net::{AddressFamily, SocketType};

pub(super) fn check(result: c_long) -> Result<c_long> {
    match result {
        -1 => Err(Errno::from_io_error(&io::Error::last_os_error()).unwrap_or(Errno::INVAL)),
        result => Ok(result),
    }
}

/// The addresses of this machine's network interfaces, or none if they cannot be listed.
pub fn interface_addresses() -> Vec<Ipv4Addr> {
    let mut addresses = Vec::new();
    let mut list = null_mut();
    // SAFETY: the list is valid until it is freed, and an address of the family `AF_INET` is a `sockaddr_in`.
    unsafe {
        if libc::getifaddrs(&raw mut list) != 0 {
            return addresses;
        }
        let mut next = list;
        while let Some(entry) = next.as_ref() {
            if entry
                .ifa_addr
                .as_ref()
                .is_some_and(|address| c_int::from(address.sa_family) == libc::AF_INET)
            {
                let address = entry.ifa_addr.cast::<libc::sockaddr_in>().read_unaligned();
                addresses.push(Ipv4Addr::from_bits(u32::from_be(address.sin_addr.s_addr)));
            }
            next = entry.ifa_next;
        }
        libc::freeifaddrs(list);
    }
    addresses
}

/// The `ioctl` requests for an interface's addresses. Unlike other interface requests, they need an IP socket.
pub const ADDRESS_REQUESTS: [u64; 4] = [
    libc::SIOCGIFADDR,
    libc::SIOCGIFDSTADDR,
    libc::SIOCGIFBRDADDR,
    libc::SIOCGIFNETMASK,
];

/// The bytes of an `ifreq`.
pub type InterfaceRequest = [u8; size_of::<libc::ifreq>()];

pub fn interface_address(request: u64, interface: &mut InterfaceRequest) -> Result<()> {
    if !ADDRESS_REQUESTS.contains(&request) {
        return Err(Errno::INVAL);
    }
    let socket = rustix::net::socket(AddressFamily::INET, SocketType::DGRAM, None)?;
    // SAFETY: each of these requests reads and writes one `ifreq`.
    check(unsafe { libc::ioctl(socket.as_raw_fd(), request as _, interface.as_mut_ptr()) }.into()).map(drop)
}

/// The ptrace requests whose arguments are not pointers into this process.
#[derive(Clone, Copy)]
pub enum Request {
    /// Continue, and deliver this signal unless it is 0.
    Continue(c_int),
    /// Continue up to the next entry or exit of a system call.
    Syscall,
    /// Execute one instruction, and stop with SIGTRAP.
    SingleStep,
    SetOptions(c_int),
    /// Write a word, even to read-only memory.
    Poke {
        address: u64,
        word: u64,
    },
}

pub fn ptrace(tid: pid_t, request: Request) -> Result<()> {
    let (request, address, data) = match request {
        Request::Continue(signal) => (libc::PTRACE_CONT, 0, signal as u64),
        Request::Syscall => (libc::PTRACE_SYSCALL, 0, 0),
        Request::SingleStep => (libc::PTRACE_SINGLESTEP, 0, 0),
        Request::SetOptions(options) => (libc::PTRACE_SETOPTIONS, 0, options as u64),
        Request::Poke { address, word } => (libc::PTRACE_POKETEXT, address, word),
    };
    // SAFETY: none of these requests touches this process's memory.
    check(unsafe { libc::ptrace(request, tid, address, data) }).map(drop)
}

/// Reads one of a thread's sets of registers, and returns its size in bytes.
pub fn read_registers<T: Plain>(tid: pid_t, set: c_int, values: &mut [T]) -> Result<usize> {
    let (mut vector, _) = vectors(values.as_mut_ptr().cast(), 0, size_of_val(values));
    // SAFETY: the request writes at most the vector's length to the buffer, and then that length.
    check(unsafe { libc::ptrace(libc::PTRACE_GETREGSET, tid, c_long::from(set), &raw mut vector) })?;
    Ok(vector.iov_len)
}

pub fn write_registers<T: Plain>(tid: pid_t, set: c_int, values: &[T]) -> Result<()> {
    let (mut vector, _) = vectors(values.as_ptr().cast_mut().cast(), 0, size_of_val(values));
    // SAFETY: the request only reads the buffer, and writes the vector's length.
    check(unsafe { libc::ptrace(libc::PTRACE_SETREGSET, tid, c_long::from(set), &raw mut vector) }).map(drop)
}

/// The signals that a thread blocks.
pub fn signal_mask(tid: pid_t) -> Result<u64> {
    let mut mask = 0_u64;
    // SAFETY: the request writes one word.
    check(unsafe { libc::ptrace(libc::PTRACE_GETSIGMASK, tid, size_of::<u64>(), &raw mut mask) })?;
    Ok(mask)
}

pub fn set_signal_mask(tid: pid_t, mask: u64) -> Result<()> {
    // SAFETY: the request reads one word.
    check(unsafe { libc::ptrace(libc::PTRACE_SETSIGMASK, tid, size_of::<u64>(), &raw const mask) }).map(drop)
}

/// Edits the `siginfo_t` of the signal that a thread has stopped for.
pub fn change_signal_info(tid: pid_t, change: impl FnOnce(&mut [i32; 32])) -> Result<()> {
    let mut info = [0; 32];
    // SAFETY: the request writes the 128 bytes of a `siginfo_t`.
    check(unsafe { libc::ptrace(libc::PTRACE_GETSIGINFO, tid, 0_u64, &raw mut info) })?;
    change(&mut info);
    // SAFETY: the request reads the 128 bytes of a `siginfo_t`.
    check(unsafe { libc::ptrace(libc::PTRACE_SETSIGINFO, tid, 0_u64, &raw const info) }).map(drop)
}

/// Stops a running tracee with SIGSTOP, which it cannot block.
pub fn interrupt(tid: pid_t) -> Result<()> {
    // SAFETY: the call takes no pointer.
    check(unsafe { libc::syscall(libc::SYS_tkill, c_long::from(tid), c_long::from(libc::SIGSTOP)) }).map(drop)
}

pub fn event_message(tid: pid_t) -> Result<u64> {
    let mut message = 0_u64;
    // SAFETY: the request writes one word.
    check(unsafe { libc::ptrace(libc::PTRACE_GETEVENTMSG, tid, 0_u64, &raw mut message) })?;
    Ok(message)
}

/// Makes the command's process a tracee of the thread that spawns it. The process stops after `execve`.
pub fn trace(command: &mut Command) {
    // SAFETY: the closure makes one system call and allocates nothing, as code between `fork` and `execve` must.
    unsafe {
        command.pre_exec(|| Ok(check(libc::ptrace(libc::PTRACE_TRACEME, 0, 0_u64, 0_u64)).map(drop)?));
    }
}

/// Waits for any child or tracee of this thread. Other threads' children belong to other trials.
pub fn wait_any() -> Result<(pid_t, c_int)> {
    let mut status = 0;
    // SAFETY: the call writes one integer.
    let tid = unsafe { libc::waitpid(-1, &raw mut status, libc::__WALL | libc::__WNOTHREAD) };
    check(tid.into()).map(|_| (tid, status))
}

/// A type that can be copied from and to another process.
///
/// # Safety
/// Any bytes must be a valid value of the type.
pub unsafe trait Plain: Copy {
    fn zeroed() -> Self {
        // SAFETY: the trait guarantees that all-zero bytes are valid.
        unsafe { core::mem::zeroed() }
    }
}

macro_rules! plain {
    ($($name:ty),+ $(,)?) => {
        // SAFETY: the listed types consist of integers and raw pointers.
        $(unsafe impl Plain for $name {})+
    };
}

plain! {
    u8, u16, i32, u32, u64,
    libc::timespec, libc::timeval, libc::sigevent, libc::pollfd, libc::rusage, libc::tms, libc::sysinfo, libc::utsname,
    rustix::fs::Stat, rustix::fs::Statx, rustix::fs::StatFs, libc::itimerspec, ChildInfo,
    libc::Elf64_Ehdr, libc::Elf64_Shdr, libc::Elf64_Sym,
    libc::iovec, libc::msghdr, libc::mmsghdr, libc::sockaddr_in, libc::linger,
}

/// The beginning of the `siginfo_t` that `waitid` fills.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct ChildInfo {
    _header: [c_int; 4],
    pub pid: pid_t,
}

/// An `itimerspec` or an `itimerval`.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct TimerSetting<T> {
    pub interval: T,
    pub value: T,
}

// SAFETY: both fields are `Plain`.
unsafe impl<T: Plain> Plain for TimerSetting<T> {}

// SAFETY: an array consists of its elements.
unsafe impl<T: Plain, const N: usize> Plain for [T; N] {}

/// Returns the number of bytes read, which is less than requested if the mapping ends first.
pub fn read_memory<T: Plain>(tid: pid_t, address: u64, buffer: &mut [T]) -> Result<usize> {
    let (local, remote) = vectors(buffer.as_mut_ptr().cast(), address, size_of_val(buffer));
    // SAFETY: `local` points to `buffer`, in which any bytes are valid.
    let count = unsafe { libc::process_vm_readv(tid, &raw const local, 1, &raw const remote, 1, 0) };
    check(count as c_long).map(|count| count as usize)
}

pub fn write_memory<T: Plain>(tid: pid_t, address: u64, values: &[T]) -> Result<usize> {
    let (local, remote) = vectors(values.as_ptr().cast_mut().cast(), address, size_of_val(values));
    // SAFETY: `local` points to `values`, which the call only reads.
    let count = unsafe { libc::process_vm_writev(tid, &raw const local, 1, &raw const remote, 1, 0) };
    check(count as c_long).map(|count| count as usize)
}

/// Returns how many bytes were read.
pub fn read_file<T: Plain>(file: impl AsFd, offset: u64, buffer: &mut [T]) -> Result<usize> {
    let size = size_of_val(buffer);
    // SAFETY: the call writes at most `size` bytes to the buffer, in which any bytes are valid.
    let count = unsafe {
        libc::pread(
            file.as_fd().as_raw_fd(),
            buffer.as_mut_ptr().cast(),
            size,
            offset as i64,
        )
    };
    check(count as c_long).map(|count| count as usize)
}

fn vectors(local: *mut u8, remote: u64, iov_len: usize) -> (iovec, iovec) {
    let vector = |iov_base: *mut c_void| iovec { iov_base, iov_len };
    (vector(local.cast()), vector(remote as *mut c_void))
}

/// Unlike `rustix`'s `kill`, this accepts real-time signals.
pub fn kill(pid: pid_t, signal: c_int) -> Result<()> {
    assert!(pid > 0, "{pid} is a group of processes");
    // SAFETY: the call takes no pointer.
    check(unsafe { libc::kill(pid, signal) }.into()).map(drop)
}

/// Sends the signal of a POSIX timer to a process, or to one of its threads.
pub fn send_timer_signal(pid: pid_t, tid: Option<pid_t>, signal: c_int, timer: c_int, value: u64) -> Result<()> {
    let mut siginfo = [0_i32; 32];
    siginfo[..8].copy_from_slice(&[
        signal,
        0,
        libc::SI_TIMER,
        0,
        timer,
        0,
        value as i32,
        (value >> 32) as i32,
    ]);
    let (pid, signal, siginfo) = (c_long::from(pid), c_long::from(signal), siginfo.as_ptr());
    // SAFETY: both calls read the 128 bytes of a `siginfo_t`.
    let result = unsafe {
        match tid {
            Some(tid) => libc::syscall(libc::SYS_rt_tgsigqueueinfo, pid, c_long::from(tid), signal, siginfo),
            None => libc::syscall(libc::SYS_rt_sigqueueinfo, pid, signal, siginfo),
        }
    };
    check(result).map(drop)
}

/// Makes a timerfd report `ticks` expirations.
pub fn set_timer_ticks(timer: impl AsFd, ticks: u64) -> Result<()> {
    const TFD_IOC_SET_TICKS: u32 = 0x4008_5400;
    // SAFETY: the request number encodes an eight-byte argument, so any descriptor that supports it reads only `ticks`.
    let result = unsafe { libc::ioctl(timer.as_fd().as_raw_fd(), TFD_IOC_SET_TICKS as _, &raw const ticks) };
    check(result.into()).map(drop)
}

/// Disarms a timerfd and stores `tag` as its interval, so that every duplicate of the descriptor can be identified.
pub fn set_timer_tag(timer: impl AsFd, tag: u32) -> Result<()> {
    let mut setting = libc::itimerspec::zeroed();
    setting.it_interval.tv_sec = tag.into();
    // SAFETY: the call only reads the struct.
    check(unsafe { libc::timerfd_settime(timer.as_fd().as_raw_fd(), 0, &raw const setting, null_mut()) }.into())
        .map(drop)
}

/// Reads the tag that [`set_timer_tag`] stored. Fails if the descriptor is not a timerfd.
pub fn timer_tag(timer: impl AsFd) -> Result<u32> {
    let mut setting = libc::itimerspec::zeroed();
    // SAFETY: the call fills the struct.
    check(unsafe { libc::timerfd_gettime(timer.as_fd().as_raw_fd(), &raw mut setting) }.into())?;
    Ok(setting.it_interval.tv_sec as u32)
}

/// Removes a segment of System V shared memory.
pub fn remove_segment(id: c_int) -> Result<()> {
    // SAFETY: this command uses no buffer.
    check(unsafe { libc::shmctl(id, libc::IPC_RMID, null_mut()) }.into()).map(drop)
}

/// Runs `work` on a new thread with its own descriptor table, which holds only the standard streams. The outer error is
/// from spawning the thread.
pub fn with_own_descriptors<T: Send>(
    builder: thread::Builder,
    work: impl FnOnce() -> T + Send,
) -> io::Result<Result<T>> {
    let isolated = || {
        let flags = u64::from(libc::CLOSE_RANGE_UNSHARE);
        // SAFETY: the thread is new and has opened nothing, and other threads keep their descriptors.
        check(unsafe { libc::syscall(libc::SYS_close_range, 3_u64, u64::from(c_uint::MAX), flags) }).map(|_| work())
    };
    thread::scope(|scope| {
        let thread = builder.spawn_scoped(scope, isolated)?;
        Ok(thread.join().unwrap_or_else(|panic| resume_unwind(panic)))
    })
}

pub fn page_size() -> u64 {
    // SAFETY: the function has no preconditions.
    unsafe { libc::getauxval(libc::AT_PAGESZ) }
}

/// The offset at which a pattern first occurs.
pub fn find(bytes: &[u8], pattern: &[u8]) -> Option<usize> {
    // SAFETY: the function only reads the two slices.
    let found = unsafe {
        libc::memmem(
            bytes.as_ptr().cast(),
            bytes.len(),
            pattern.as_ptr().cast(),
            pattern.len(),
        )
    };
    (!found.is_null()).then(|| found.addr() - bytes.as_ptr().addr())
}

/// Zeroed memory that is excluded from core dumps and from forked children. Each trial forks this process, and would
/// otherwise pay for copying the page tables of this memory.
pub struct PrivateBytes(*mut c_void, usize);

// SAFETY: the value owns its mapping, like a `Box<[u8]>`.
unsafe impl Send for PrivateBytes {}
// SAFETY: a shared reference can only read.
unsafe impl Sync for PrivateBytes {}

impl PrivateBytes {
    pub fn new(length: usize) -> Result<PrivateBytes> {
        let protection = ProtFlags::READ | ProtFlags::WRITE;
        // SAFETY: the kernel chooses an address that is not in use, and the advice changes no contents.
        unsafe {
            let bytes = PrivateBytes(
                mmap_anonymous(null_mut(), length, protection, MapFlags::PRIVATE)?,
                length,
            );
            madvise(bytes.0, length, Advice::LinuxDontFork)?;
            madvise(bytes.0, length, Advice::LinuxDontDump)?;
            Ok(bytes)
        }
    }
}

impl Deref for PrivateBytes {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        // SAFETY: the mapping has this length, and lives as long as `self`.
        unsafe { core::slice::from_raw_parts(self.0.cast(), self.1) }
    }
}

impl DerefMut for PrivateBytes {
    fn deref_mut(&mut self) -> &mut [u8] {
        // SAFETY: the mapping has this length and lives as long as `self`, which is borrowed exclusively.
        unsafe { core::slice::from_raw_parts_mut(self.0.cast(), self.1) }
    }
}

impl Drop for PrivateBytes {
    fn drop(&mut self) {
        // SAFETY: no reference to the bytes outlives `self`.
        let _ = unsafe { munmap(self.0, self.1) };
    }
}

/// A shared mapping of the start of a file, which other processes map too.
pub struct SharedWords(*mut c_void);

impl SharedWords {
    pub const BYTES: usize = 4096;

    /// The file must have at least [`SharedWords::BYTES`] bytes.
    pub fn map(file: impl AsFd) -> Result<SharedWords> {
        let protection = ProtFlags::READ | ProtFlags::WRITE;
        // SAFETY: the kernel chooses an address that is not in use.
        unsafe { mmap(null_mut(), SharedWords::BYTES, protection, MapFlags::SHARED, file, 0) }.map(SharedWords)
    }

    pub fn words(&self) -> &[AtomicU64; SharedWords::BYTES / 8] {
        // SAFETY: the mapping is aligned, lives as long as `self`, and is accessed through atomics alone.
        unsafe { &*self.0.cast() }
    }
}

impl Drop for SharedWords {
    fn drop(&mut self) {
        // SAFETY: no reference from `words` outlives `self`.
        let _ = unsafe { munmap(self.0, SharedWords::BYTES) };
    }
}
