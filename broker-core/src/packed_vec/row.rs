//! Converts values to numbers and back.

use alloc::vec::Vec;
use core::num::NonZeroU32;

use super::Values;
use crate::protocol::{Acks, EndTxnMarker};
use crate::types::{LeaderEpoch, NodeId, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};

/// A value that is written as a fixed count of numbers. [`row!`](crate::row) implements it.
pub trait Row: Copy {
    /// At least this many of the newest rows of a list are not packed.
    const PLAIN_ROWS: usize = 1_024;

    /// Appends this value's numbers to `values`.
    fn write(self, values: &mut Vec<i64>);

    /// Reads what [`Row::write`] wrote. Must also accept all zeros, which `Option` uses to make a filler for `None`.
    fn read(values: &mut Values<'_>) -> Self;
}

/// Implements [`Row`] for a struct, a newtype, or an enum without fields. Each field or variant must be listed.
#[macro_export]
macro_rules! row {
    (struct $name:ident { $($field:ident),* $(,)? } $(, plain_rows = $plain_rows:expr)?) => {
        impl $crate::packed_vec::Row for $name {
            $(const PLAIN_ROWS: usize = $plain_rows;)?

            #[inline]
            fn write(self, values: &mut Vec<i64>) {
                $($crate::packed_vec::Row::write(self.$field, values);)*
            }

            #[inline]
            fn read(values: &mut $crate::packed_vec::Values<'_>) -> $name {
                $name { $($field: $crate::packed_vec::Row::read(values)),* }
            }
        }
    };
    (newtype $($name:ident),*) => {$(
        impl $crate::packed_vec::Row for $name {
            #[inline]
            fn write(self, values: &mut Vec<i64>) {
                $crate::packed_vec::Row::write(self.0, values);
            }

            #[inline]
            fn read(values: &mut $crate::packed_vec::Values<'_>) -> $name {
                $name($crate::packed_vec::Row::read(values))
            }
        }
    )*};
    (enum $name:ident { $($variant:ident),* $(,)? }) => {
        impl $crate::packed_vec::Row for $name {
            #[inline]
            fn write(self, values: &mut Vec<i64>) {
                values.push(match self { $($name::$variant => $name::$variant as i64),* });
            }

            #[inline]
            fn read(values: &mut $crate::packed_vec::Values<'_>) -> $name {
                match values.number() {
                    $(number if number == $name::$variant as i64 => $name::$variant,)*
                    _ => unreachable!("it was written as one of these"),
                }
            }
        }
    };
}

row!(newtype LeaderEpoch, NodeId, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp);
row!(
    enum Acks {
        None,
        Leader,
        All,
    }
);
row!(struct EndTxnMarker { committed, coordinator_epoch });

macro_rules! integer_rows {
    ($($integer:ty),*) => {$(
        impl Row for $integer {
            // Packing a short list of single numbers would save little.
            const PLAIN_ROWS: usize = 1 << 14;

            #[inline]
            fn write(self, values: &mut Vec<i64>) {
                values.push(self as i64);
            }

            #[inline(always)]
            fn read(values: &mut Values<'_>) -> $integer {
                values.number() as $integer
            }
        }
    )*};
}

integer_rows!(u8, i16, i32, u32, i64, u64, usize);

impl Row for bool {
    #[inline]
    fn write(self, values: &mut Vec<i64>) {
        values.push(self.into());
    }

    #[inline(always)]
    fn read(values: &mut Values<'_>) -> bool {
        values.number() != 0
    }
}

impl Row for NonZeroU32 {
    #[inline]
    fn write(self, values: &mut Vec<i64>) {
        (self.get() - 1).write(values);
    }

    #[inline]
    fn read(values: &mut Values<'_>) -> NonZeroU32 {
        NonZeroU32::MIN.saturating_add(u32::read(values))
    }
}

impl<T: Row> Row for Option<T> {
    #[inline]
    fn write(self, values: &mut Vec<i64>) {
        self.is_some().write(values);
        self.unwrap_or_else(|| T::read(&mut Values::zeros())).write(values);
    }

    #[inline]
    fn read(values: &mut Values<'_>) -> Option<T> {
        let is_some = bool::read(values);
        is_some.then_some(T::read(values))
    }
}

impl<A: Row, B: Row> Row for (A, B) {
    #[inline]
    fn write(self, values: &mut Vec<i64>) {
        self.0.write(values);
        self.1.write(values);
    }

    #[inline]
    fn read(values: &mut Values<'_>) -> (A, B) {
        (A::read(values), B::read(values))
    }
}
