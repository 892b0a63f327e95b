//! Rows of numbers, each in as many bits as the range of its column needs.

use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;

#[derive(Clone, Debug)]
pub(super) struct Table {
    columns: Box<[Column]>,
    row_bits: usize,
    /// The packed rows, followed by padding so that 16 bytes can be read from any position in them.
    bytes: Box<[u8]>,
}

#[derive(Clone, Copy, Debug)]
struct Column {
    lowest: i64,
    bits: u32,
}

impl Column {
    /// Measures the column made of every `width`th element of `values`, starting with the first.
    fn of(values: &[i64], width: usize) -> Column {
        let mut lowest = i64::MAX;
        let mut highest = i64::MIN;
        for &value in values.iter().step_by(width) {
            lowest = lowest.min(value);
            highest = highest.max(value);
        }
        let bits = u64::BITS - highest.abs_diff(lowest).leading_zeros();
        Column { lowest, bits }
    }
}

/// Reads the numbers of one row. After the last one, it yields zeros.
pub struct Values<'a> {
    columns: &'a [Column],
    bytes: &'a [u8],
    /// The position of the next number, in bits.
    position: usize,
}

impl Table {
    /// Packs `values`, which holds consecutive rows of `width` numbers.
    pub fn new(values: &[i64], width: usize) -> Table {
        let columns: Box<[Column]> = (0..width).map(|index| Column::of(&values[index..], width)).collect();
        let row_bits: usize = columns.iter().map(|column| column.bits as usize).sum();

        // Many columns are constant, and take no bits.
        let varying = Vec::from_iter(columns.iter().enumerate().filter(|(_, column)| column.bits > 0));
        let mut bytes = vec![0; row_bits * (values.len() / width) / 64 * 8 + 24];
        let words = bytes.as_chunks_mut().0;
        let mut filled = 0;
        let mut pending = 0u64;
        let mut pending_bits = 0;
        for row in values.chunks_exact(width) {
            for &(index, column) in &varying {
                let difference = row[index].wrapping_sub(column.lowest) as u64;
                pending |= difference << pending_bits;
                pending_bits += column.bits;
                if pending_bits >= u64::BITS {
                    words[filled] = pending.to_le_bytes();
                    filled += 1;
                    pending_bits -= u64::BITS;
                    pending = difference.unbounded_shr(column.bits - pending_bits);
                }
            }
        }
        words[filled] = pending.to_le_bytes();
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
