//! Stable sorts that share one copy of the algorithm.
//!
//! The standard library compiles its sort again for every call site, which adds about 7 kB of machine code each time.
//! These functions compare through a pointer and allocate, so they are for lists that are short or rarely sorted.

use alloc::vec::Vec;
use core::cmp::Ordering;

/// As [`slice::sort`].
pub fn sort<T: Ord>(items: &mut [T]) {
    sort_by(items, T::cmp);
}

/// As [`slice::sort_by_key`].
pub fn sort_by_key<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    sort_by(items, |left, right| key(left).cmp(&key(right)));
}

/// As [`slice::sort_by`].
pub fn sort_by<T>(items: &mut [T], compare: impl Fn(&T, &T) -> Ordering) {
    let swaps = sorting_swaps(items.len(), &|left, right| compare(&items[left], &items[right]));
    for (left, right) in swaps {
        items.swap(left, right);
    }
}

/// Returns the pairs of indexes that sort a list when they are swapped in this order.
fn sorting_swaps(len: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<(usize, usize)> {
    let mut swaps = Vec::new();
    if (1..len).all(|index| compare(index - 1, index).is_le()) {
        return swaps;
    }
    // The item that belongs at `index` is at `sources[index]`.
    let mut sources: Vec<usize> = (0..len).collect();
    sources.sort_by(|&left, &right| compare(left, right));
    for start in 0..len {
        // Each swap settles one index, and moves the item from `start` along its cycle.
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
        /// The few keys give many ties, whose order must be kept.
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
