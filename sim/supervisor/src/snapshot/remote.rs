//! Injects system calls into a thread whose memory is being replaced, using only the two pages of the substitute vDSO.

use std::os::fd::{OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use rustix::io::{Errno, Result};

use crate::kernel::arch::{self, Registers};
use crate::kernel::launcher::copy_descriptor;
use crate::kernel::pointer::Ptr;
use crate::kernel::sys::Plain;
use crate::kernel::tracee::{Injector, Tracee, Tracer};
use crate::kernel::vdso::{SCRATCH_ADDRESS, SPARE_CODE_ADDRESS};

pub struct Remote<'a> {
    pub tracee: Tracee,
    injector: Injector<'a>,
}

impl<'a> Remote<'a> {
    /// Takes control of a thread that is stopped outside a system call.
    pub fn new(tracer: &'a mut Tracer, tracee: Tracee) -> Result<Remote<'a>> {
        let mut registers = Registers::of(tracee.0)?;
        registers.set_instruction_pointer(SPARE_CODE_ADDRESS);
        // Clear the stack pointer, because `sigaltstack` fails if the thread appears to be on its signal stack.
        registers.set_stack_pointer(0);
        registers.store(tracee.0)?;
        let injector = Injector::new(tracer, tracee)?;
        Ok(Remote { tracee, injector })
    }

    /// Takes control of a thread in any kind of stop, cancelling the call that it is trapped in. The thread passes
    /// through a seccomp trap, where ptrace hides no registers, and `at_trap` is called there.
    pub fn seize(tracer: &'a mut Tracer, tracee: Tracee, at_trap: impl FnOnce(&mut Registers)) -> Result<Remote<'a>> {
        let mut trapped = Remote::new(tracer, tracee)?.injector.registers().with_arguments([0; 6]);
        trapped.set_instruction_pointer(SPARE_CODE_ADDRESS + arch::CALL_LENGTH);
        trapped.set_number(libc::SYS_getcpu);
        tracer.rewind(tracee, &trapped)?;
        let mut registers = Registers::of(tracee.0)?;
        at_trap(&mut registers);
        registers.store(tracee.0)?;
        tracer.complete(tracee)?;
        Remote::new(tracer, tracee)
    }

    pub fn call(&mut self, number: i64, arguments: &[u64]) -> Result<u64> {
        self.injector.call(number, arguments)
    }

    /// Makes a system call that writes its result to [`SCRATCH_ADDRESS`], and reads that result.
    pub fn query<T: Plain>(&mut self, number: i64, arguments: &[u64]) -> Result<T> {
        self.call(number, arguments)?;
        Ptr::new(SCRATCH_ADDRESS).read(self.tracee)
    }

    /// Copies `values` into the scratch memory and returns their address. The next copy overwrites them.
    pub fn put<T: Plain>(&self, values: &[T]) -> Result<u64> {
        Ptr::new(SCRATCH_ADDRESS).write_many(self.tracee, values)?;
        Ok(SCRATCH_ADDRESS)
    }

    pub fn put_path(&self, path: &Path) -> Result<u64> {
        self.put(&[path.as_os_str().as_bytes(), &[0]].concat())
    }

    pub fn open(&mut self, path: &Path, flags: i32) -> Result<u64> {
        self.call(
            libc::SYS_openat,
            &[libc::AT_FDCWD as u64, self.put_path(path)?, flags as u64],
        )
    }

    /// Executes a file, with its path as the only argument.
    pub fn execute(mut self, path: &Path) -> Result<()> {
        let text = SCRATCH_ADDRESS + 16;
        let argv = self.put(&[text, 0])?;
        self.tracee.write(text, &[path.as_os_str().as_bytes(), &[0]].concat())?;
        self.call(libc::SYS_execve, &[text, argv]).map(drop)
    }

    pub fn close_from(&mut self, first: u64) -> Result<()> {
        self.call(libc::SYS_close_range, &[first, u32::MAX.into()]).map(drop)
    }

    /// Duplicates one of the process's descriptors into the supervisor. The thread must be a main thread.
    pub fn copy_descriptor(&self, fd: u64) -> Result<OwnedFd> {
        copy_descriptor(self.tracee, RawFd::try_from(fd).map_err(|_| Errno::BADF)?)
    }

    /// Creates a stopped thread or process.
    pub fn create(&mut self, clone_flags: i32) -> Result<Tracee> {
        self.injector.create(clone_flags)
    }
}
