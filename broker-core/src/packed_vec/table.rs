//! Rows of numbers, each in as many bits as the range of its column needs.

use alloc::boxed::Box;
use alloc::vec::Vec;

#[derive(Clone, Debug)]
pub(super) struct Table {
    columns: Box<[Column]>,
    row_bits: usize,
    /// Row after row, and then padding, so that 16 bytes can be read from any of their positions.
    bytes: Box<[u8]>,
}

#[derive(Clone, Copy, Debug)]
struct Column {
    lowest: i64,
    bits: u32,
}

/// Reads the numbers of one row. After the last one, it yields zeros.
pub struct Values<'a> {
    columns: &'a [Column],
    bytes: &'a [u8],
    /// The position of the next number, in bits.
    position: usize,
}

impl Table {
    /// Packs `values`, which has one row of `width` numbers after the other.
    pub fn new(values: &[i64], width: usize) -> Table {
        let mut ranges = Vec::from_iter(values[..width].iter().map(|value| (*value, *value)));
        for row in values.chunks_exact(width) {
            for ((lowest, highest), value) in ranges.iter_mut().zip(row) {
                *lowest = (*lowest).min(*value);
                *highest = (*highest).max(*value);
            }
        }
        let columns: Box<[Column]> = ranges
            .into_iter()
            .map(|(lowest, highest)| Column {
                lowest,
                bits: u64::BITS - highest.abs_diff(lowest).leading_zeros(),
            })
            .collect();
        let row_bits: usize = columns.iter().map(|column| column.bits as usize).sum();

        let mut bytes = Vec::with_capacity(row_bits * (values.len() / width) / 64 * 8 + 24);
        let mut pending = 0u128;
        let mut pending_bits = 0;
        for row in values.chunks_exact(width) {
            for (column, value) in columns.iter().zip(row) {
                pending |= u128::from(value.abs_diff(column.lowest)) << pending_bits;
                pending_bits += column.bits;
                if pending_bits >= 64 {
                    bytes.extend_from_slice(&(pending as u64).to_le_bytes());
                    pending >>= 64;
                    pending_bits -= 64;
                }
            }
        }
        bytes.extend_from_slice(&pending.to_le_bytes());
        bytes.extend_from_slice(&[0; 8]);
        Table {
            columns,
            row_bits,
            bytes: bytes.into(),
        }
    }

    #[inline]
    pub fn row(&self, index: usize) -> Values<'_> {
        Values {
            columns: &self.columns,
            bytes: &self.bytes,
            position: index * self.row_bits,
        }
    }

    pub fn bytes(&self) -> usize {
        size_of::<Table>() + size_of_val(&*self.columns) + self.bytes.len()
    }
}

impl Values<'_> {
    /// Yields only zeros.
    #[must_use]
    #[inline]
    pub fn zeros() -> Values<'static> {
        Values {
            columns: &[],
            bytes: &[],
            position: 0,
        }
    }

    /// The next number.
    #[inline(always)]
    pub fn number(&mut self) -> i64 {
        let Some(column) = self.columns.split_off_first() else {
            return 0;
        };
        if column.bits == 0 {
            return column.lowest;
        }
        let window = self.bytes[self.position / 8..].first_chunk();
        let window = u128::from_le_bytes(*window.expect("a table is padded"));
        let difference = (window >> (self.position % 8)) as u64 & (u64::MAX >> (u64::BITS - column.bits));
        self.position += column.bits as usize;
        column.lowest.wrapping_add_unsigned(difference)
    }
}
