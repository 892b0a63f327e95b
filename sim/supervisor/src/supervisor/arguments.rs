//! The types that the arguments of system calls are decoded into.

use rustix::io::{Errno, Result};

use crate::clock::{MICROSECOND, Nanos, SECOND};
use crate::kernel::pointer::Ptr;
use crate::kernel::sys::Plain;

/// A value that is passed in one register.
pub(super) trait Argument: Copy {
    fn decode(registers: &[u64; 6], index: usize) -> Self;
    fn encode(self) -> u64;
}

// The upper half of a register that holds an `int` is undefined, so decoding truncates.
macro_rules! integers {
    ($($integer:ty),+) => {
        $(impl Argument for $integer {
            fn decode(registers: &[u64; 6], index: usize) -> Self {
                registers[index] as Self
            }

            fn encode(self) -> u64 {
                self as u64
            }
        })+
    };
}

integers!(i32, u32, u64, usize);

impl<T: Plain> Argument for Ptr<T> {
    fn decode(registers: &[u64; 6], index: usize) -> Self {
        Ptr::new(registers[index])
    }

    fn encode(self) -> u64 {
        self.address()
    }
}

/// An argument that remembers its position, so that a handler can replace its value before the call is made.
#[derive(Clone, Copy)]
pub(super) struct Slot<T> {
    pub value: T,
    index: usize,
}

impl<T: Argument> Slot<T> {
    pub fn replace(self, mut registers: [u64; 6], value: T) -> [u64; 6] {
        registers[self.index] = value.encode();
        registers
    }
}

impl<T: Argument> Argument for Slot<T> {
    fn decode(registers: &[u64; 6], index: usize) -> Self {
        Slot {
            value: T::decode(registers, index),
            index,
        }
    }

    fn encode(self) -> u64 {
        self.value.encode()
    }
}

/// A C time struct: `timespec` or `timeval`.
pub(super) trait Time: Plain {
    fn from_nanos(time: Nanos) -> Self;
    /// Fails with `EINVAL` for the values that the kernel rejects.
    fn to_nanos(self) -> Result<Nanos>;
}

impl Time for libc::timespec {
    fn from_nanos(time: Nanos) -> Self {
        libc::timespec {
            tv_sec: (time / SECOND) as i64,
            tv_nsec: (time % SECOND) as i64,
        }
    }

    fn to_nanos(self) -> Result<Nanos> {
        if self.tv_nsec >= SECOND as i64 {
            return Err(Errno::INVAL);
        }
        nanos(self.tv_sec, self.tv_nsec)
    }
}

impl Time for libc::timeval {
    fn from_nanos(time: Nanos) -> Self {
        libc::timeval {
            tv_sec: (time / SECOND) as i64,
            tv_usec: (time % SECOND / MICROSECOND) as i64,
        }
    }

    fn to_nanos(self) -> Result<Nanos> {
        nanos(self.tv_sec, self.tv_usec.saturating_mul(MICROSECOND as i64))
    }
}

fn nanos(seconds: i64, nanoseconds: i64) -> Result<Nanos> {
    if seconds < 0 || nanoseconds < 0 {
        return Err(Errno::INVAL);
    }
    Ok((seconds as u64)
        .saturating_mul(SECOND)
        .saturating_add(nanoseconds as u64))
}
