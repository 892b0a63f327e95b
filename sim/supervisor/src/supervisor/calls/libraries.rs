//! Makes C++'s `std::random_device` follow the seed.
//!
//! libstdc++ reads `rdseed` or `rdrand`, which cannot be trapped, and on many hosts cannot be hidden from `cpuid`
//! either. So its function is replaced in the program's memory when the dynamic linker maps it.

use std::fs::File;
use std::os::fd::RawFd;
use std::os::unix::ffi::OsStrExt;

use rustix::io::Result;

use crate::kernel::sys::{self, Request};
use crate::kernel::{elf, procfs};
use crate::supervisor::Supervisor;
use crate::supervisor::call::{Call, Step};

/// `std::random_device::_M_getval()`
const FUNCTION: &core::ffi::CStr = c"_ZNSt13random_device9_M_getvalEv";

/// Returns four bytes from `getrandom`.
#[rustfmt::skip]
const REPLACEMENT: [u8; 24] = [
    0xf3, 0x0f, 0x1e, 0xfa,       // endbr64
    0x50,                         // push rax
    0x48, 0x89, 0xe7,             // mov rdi, rsp
    0xbe, 0x04, 0x00, 0x00, 0x00, // mov esi, 4
    0x31, 0xd2,                   // xor edx, edx
    0xb8, 0x3e, 0x01, 0x00, 0x00, // mov eax, SYS_getrandom
    0x0f, 0x05,                   // syscall
    0x58,                         // pop rax
    0xc3,                         // ret
];

/// `mmap` of code that glibc's dynamic linker maps.
pub(super) fn map_code(
    supervisor: &mut Supervisor,
    call: &mut Call,
    length: u64,
    fd: RawFd,
    offset: u64,
) -> Result<Step> {
    call.is_local = true;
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
        && function.end - function.start >= REPLACEMENT.len() as u64
        && function.start >= offset
        && function.end - offset <= length
    {
        let start = mapping + function.start - offset;
        for (address, bytes) in (start..).step_by(8).zip(REPLACEMENT.as_chunks().0) {
            let word = u64::from_le_bytes(*bytes);
            sys::ptrace(call.tracee().0, Request::Poke { address, word })?;
        }
    }
    Ok(Step::Made)
}
