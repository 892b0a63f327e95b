//! Stable sorts that share one copy of the algorithm.
//!
//! The standard library's sort is instantiated anew for every call site, which adds about 7 kB of machine code each
//! time. These functions compare through a `dyn Fn` and allocate, so use them for lists that are short or rarely
//! sorted.

use alloc::vec::Vec;
use core::cmp::Ordering;

/// Like [`slice::sort`].
pub fn sort<T: Ord>(items: &mut [T]) {
    sort_by(items, T::cmp);
}

/// Like [`slice::sort_by_key`].
pub fn sort_by_key<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    sort_by(items, |left, right| key(left).cmp(&key(right)));
}

/// Like [`slice::sort_by`].
pub fn sort_by<T>(items: &mut [T], compare: impl Fn(&T, &T) -> Ordering) {
    let swaps = sorting_swaps(items.len(), &|left, right| compare(&items[left], &items[right]));
    for (left, right) in swaps {
        items.swap(left, right);
    }
}

/// Returns the sequence of index swaps that sorts the list.
fn sorting_swaps(len: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<(usize, usize)> {
    let mut swaps = Vec::new();
    if (1..len).all(|index| compare(index - 1, index).is_le()) {
        return swaps;
    }
    // The item that belongs at `index` is at `sources[index]`.
    let mut sources: Vec<usize> = (0..len).collect();
    sources.sort_by(|&left, &right| compare(left, right));
    for start in 0..len {
        // Follow the permutation's cycle from `start`. Each swap puts one item in its final position.
        let mut index = start;
        loop {
            let source = core::mem::replace(&mut sources[index], index);
            if source == start {
                break;
            }
            swaps.push((index, source));
            index = source;
        }
    }
    swaps
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Few distinct keys produce many ties, whose order must be preserved.
        #[test]
        fn sorts_as_the_standard_library_does(items in prop::collection::vec((0..5u8, any::<u16>()), 0..60)) {
            let (mut actual, mut expected) = (items.clone(), items);
            sort_by_key(&mut actual, |item| item.0);
            expected.sort_by_key(|item| item.0);
            prop_assert_eq!(&actual, &expected);

            sort(&mut actual);
            expected.sort();
            prop_assert_eq!(actual, expected);
        }
    }
}
