//! Typed addresses in the memory of a traced thread.

use core::marker::PhantomData;
use core::slice;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;

use rustix::io::{Errno, Result};

use super::sys::{self, Plain};
use super::tracee::Tracee;

/// The address of a `T`, or of an array of them. Any access can fail with `EFAULT`, as it would in the kernel.
#[derive(Clone, Copy)]
pub struct Ptr<T>(u64, PhantomData<T>);

impl<T: Plain> Ptr<T> {
    pub const NULL: Ptr<T> = Ptr::new(0);

    pub const fn new(address: u64) -> Ptr<T> {
        Ptr(address, PhantomData)
    }

    pub fn address(self) -> u64 {
        self.0
    }

    pub fn is_null(self) -> bool {
        self.0 == 0
    }

    pub fn cast<U: Plain>(self) -> Ptr<U> {
        Ptr::new(self.0)
    }

    /// A pointer to element `index` of the array that starts at this address.
    pub fn at(self, index: usize) -> Ptr<T> {
        Ptr::new(self.0.wrapping_add(index.wrapping_mul(size_of::<T>()) as u64))
    }

    pub fn read(self, tracee: Tracee) -> Result<T> {
        let mut value = T::zeroed();
        self.read_into(tracee, slice::from_mut(&mut value))?;
        Ok(value)
    }

    /// Returns `None` for a null pointer.
    pub fn read_optional(self, tracee: Tracee) -> Result<Option<T>> {
        (!self.is_null()).then(|| self.read(tracee)).transpose()
    }

    pub fn read_many(self, tracee: Tracee, count: usize) -> Result<Vec<T>> {
        let mut values = vec![T::zeroed(); count];
        self.read_into(tracee, &mut values)?;
        Ok(values)
    }

    fn read_into(self, tracee: Tracee, values: &mut [T]) -> Result<()> {
        let copied = sys::read_memory(tracee.0, self.0, values)?;
        (copied == size_of_val(values)).then_some(()).ok_or(Errno::FAULT)
    }

    pub fn write(self, tracee: Tracee, value: &T) -> Result<()> {
        self.write_many(tracee, slice::from_ref(value))
    }

    /// Writes nothing to a null pointer.
    pub fn write_optional(self, tracee: Tracee, value: &T) -> Result<()> {
        if self.is_null() {
            Ok(())
        } else {
            self.write(tracee, value)
        }
    }

    pub fn write_many(self, tracee: Tracee, values: &[T]) -> Result<()> {
        let copied = sys::write_memory(tracee.0, self.0, values)?;
        (copied == size_of_val(values)).then_some(()).ok_or(Errno::FAULT)
    }
}

impl Tracee {
    pub fn read_words<const N: usize>(self, address: u64) -> Result<[u64; N]> {
        Ptr::new(address).read(self)
    }

    pub fn read_u32(self, address: u64) -> Result<u32> {
        Ptr::new(address).read(self)
    }

    pub fn read_path(self, path: Ptr<u8>) -> Result<PathBuf> {
        // Try a short read first: most paths are short, and the following page may not be mapped.
        for length in [256, libc::PATH_MAX as usize] {
            let mut bytes = vec![0; length];
            let count = sys::read_memory(self.0, path.address(), &mut bytes)?;
            if let Some(end) = bytes[..count].iter().position(|byte| *byte == 0) {
                bytes.truncate(end);
                return Ok(OsString::from_vec(bytes).into());
            }
        }
        Err(Errno::NAMETOOLONG)
    }

    pub fn write(self, address: u64, bytes: &[u8]) -> Result<()> {
        Ptr::new(address).write_many(self, bytes)
    }

    pub fn write_words(self, address: u64, words: &[u64]) -> Result<()> {
        Ptr::new(address).write_many(self, words)
    }
}
