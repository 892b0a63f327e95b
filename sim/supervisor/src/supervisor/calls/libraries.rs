//! Makes C++'s `std::random_device` follow the seed.
//!
//! libstdc++ reads `rdseed` or `rdrand`, which cannot be trapped, and on many hosts cannot be hidden from `cpuid`
//! either. So its function is replaced in the program's memory when the dynamic linker maps it.

use std::fs::File;
use std::os::fd::RawFd;
use std::os::unix::ffi::OsStrExt;

use rustix::io::Result;

use crate::kernel::arch;
use crate::kernel::sys::{self, Request};
use crate::kernel::{elf, procfs};
use crate::supervisor::Supervisor;
use crate::supervisor::call::{Call, Step};

/// The mangled name of `std::random_device::_M_getval()`.
const FUNCTION: &core::ffi::CStr = c"_ZNSt13random_device9_M_getvalEv";

/// Handles a dynamic linker's `mmap` of code, and patches it if it is libstdc++.
pub(super) fn map_code(
    supervisor: &mut Supervisor,
    call: &mut Call,
    length: u64,
    fd: RawFd,
    offset: u64,
) -> Result<Step> {
    call.is_local = true;
    let Some(replacement) = arch::RANDOM_DEVICE else {
        return Ok(Step::Pass);
    };
    let path = procfs::descriptor_path(call.tracee(), fd).unwrap_or_default();
    if !path
        .file_name()
        .is_some_and(|name| name.as_bytes().starts_with(b"libstdc++"))
    {
        return Ok(Step::Pass);
    }
    let library = File::from(supervisor.descriptor(call, fd)?);
    let mapping = supervisor.make(call, call.args)?;
    if let Some(function) = elf::find_function(&library, FUNCTION)
        && function.end - function.start >= replacement.len() as u64
        && function.start >= offset
        && function.end - offset <= length
    {
        let start = mapping + function.start - offset;
        for (address, bytes) in (start..).step_by(8).zip(replacement.as_chunks().0) {
            let word = u64::from_le_bytes(*bytes);
            sys::ptrace(call.tracee().0, Request::Poke { address, word })?;
        }
    }
    Ok(Step::Made)
}
