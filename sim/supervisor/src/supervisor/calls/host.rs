//! The machine that programs see: their cores, fixed memory and disks, no load, and random numbers from the seed.

use rand_core::Rng;
use rustix::fs::StatFs;
use rustix::io::{Errno, Result};

use crate::clock::{ClockKind, SECOND};
use crate::kernel::pointer::Ptr;
use crate::kernel::sys::Plain;
use crate::supervisor::Supervisor;
use crate::supervisor::call::{Call, Step};

pub(super) const MEMORY: u64 = 8 << 30;
const DISK_SIZE: u64 = 100 << 30;
const INODES: u64 = 1 << 22;
/// A longer read of random bytes is truncated, as the kernel may do too.
const MAX_RANDOM: usize = 32 << 20;

pub(super) fn fill(supervisor: &mut Supervisor, call: &Call, address: u64, length: usize) -> Result<Step> {
    let mut bytes = vec![0; length.min(MAX_RANDOM)];
    supervisor.programs[call.caller.program.0]
        .entropy
        .fill_bytes(&mut bytes);
    call.tracee().write(address, &bytes)?;
    Ok(Step::Return(bytes.len() as u64))
}

pub(super) fn host_name<'a>(supervisor: &'a Supervisor, call: &Call) -> &'a str {
    supervisor.host_name(supervisor.programs[call.caller.program.0].host)
}

pub(super) fn uname(supervisor: &mut Supervisor, call: &mut Call, result: Ptr<libc::utsname>) -> Result<Step> {
    supervisor.make(call, call.args)?;
    let mut names = result.read(call.tracee())?;
    names.nodename.fill(0);
    let [buffer @ .., _terminator] = &mut names.nodename;
    for (slot, byte) in buffer.iter_mut().zip(host_name(supervisor, call).bytes()) {
        *slot = byte as libc::c_char;
    }
    result.write(call.tracee(), &names).map(|()| Step::Return(0))
}

pub(super) fn sysinfo(supervisor: &mut Supervisor, call: &mut Call, result: Ptr<libc::sysinfo>) -> Result<Step> {
    let mut info = libc::sysinfo::zeroed();
    info.uptime = (supervisor.clocks(call).read(ClockKind::Monotonic, supervisor.now) / SECOND) as _;
    info.totalram = MEMORY;
    info.freeram = MEMORY / 2;
    info.procs = 1;
    info.mem_unit = 1;
    result.write(call.tracee(), &info).map(|()| Step::Return(0))
}

/// Reports fixed disk space. The real free space changes between runs, and programs depend on it: MongoDB sizes its
/// oplog by it.
pub(super) fn disk_space(supervisor: &mut Supervisor, call: &mut Call, result: Ptr<StatFs>) -> Result<Step> {
    call.is_local = true;
    if supervisor.make(call, call.args).is_err() {
        return Ok(Step::Made);
    }
    let mut space = result.read(call.tracee())?;
    // File systems such as `/proc` have no blocks.
    if space.f_blocks > 0 {
        space.f_blocks = (DISK_SIZE / space.f_frsize.max(1) as u64) as _;
        space.f_bfree = space.f_blocks / 2;
        space.f_bavail = space.f_bfree;
        space.f_files = INODES as _;
        space.f_ffree = space.f_files / 2;
        result.write(call.tracee(), &space)?;
    }
    Ok(Step::Made)
}

/// Computing takes no virtual time, so all resource usage is zero.
pub(super) fn usage(_: &mut Supervisor, call: &mut Call, result: Ptr<libc::rusage>) -> Result<Step> {
    result.write(call.tracee(), &Plain::zeroed()).map(|()| Step::Return(0))
}

pub(super) fn times(supervisor: &mut Supervisor, call: &mut Call, result: Ptr<libc::tms>) -> Result<Step> {
    result.write_optional(call.tracee(), &Plain::zeroed())?;
    let uptime = supervisor.clocks(call).read(ClockKind::Monotonic, supervisor.now);
    Ok(Step::Return(uptime / (SECOND / 100)))
}

pub(super) fn affinity(supervisor: &mut Supervisor, call: &mut Call, size: u32, cores: Ptr<u64>) -> Result<Step> {
    if size < 8 {
        return Err(Errno::INVAL);
    }
    let mask = u64::MAX >> (u64::BITS - supervisor.programs[call.caller.program.0].cores);
    cores.write(call.tracee(), &mask).map(|()| Step::Return(8))
}

pub(super) fn current_cpu(_: &mut Supervisor, call: &mut Call, core: Ptr<u32>, node: Ptr<u32>) -> Result<Step> {
    core.write_optional(call.tracee(), &0)?;
    node.write_optional(call.tracee(), &0)?;
    Ok(Step::Return(0))
}
