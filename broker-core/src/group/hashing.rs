//! Kafka behaviour that depends on Java's string hash.

use core::cmp::Reverse;

use crate::coordinator::java_hash;
use crate::sorted::SortedMap;
use crate::types::AssignorName;

/// The assignor with the most votes. Kafka counts them in a `HashMap` of 16 buckets, so a tie goes to the name in the
/// lowest bucket.
pub(super) fn elect<'a>(votes: impl Iterator<Item = &'a AssignorName>) -> Option<AssignorName> {
    let mut counts: SortedMap<&AssignorName, usize> = SortedMap::new();
    for name in votes {
        *counts.entry(name).or_default() += 1;
    }
    let bucket = |name: &AssignorName| {
        let hash = java_hash(&name.0).cast_unsigned();
        (hash ^ (hash >> 16)) % 16
    };
    let winner = counts
        .into_iter()
        .min_by_key(|(name, count)| (Reverse(*count), bucket(name)));
    winner.map(|(name, _)| name.clone())
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn a_tie_goes_by_the_order_of_a_hash_map() {
        for (votes, winner) in [
            ("cooperative-sticky range", "range"),
            ("range uniform", "uniform"),
            ("range sticky", "sticky"),
            ("range cooperative-sticky cooperative-sticky", "cooperative-sticky"),
        ] {
            let names: Vec<_> = votes.split(' ').map(AssignorName::from).collect();
            assert_eq!(elect(names.iter()), Some(winner.into()), "{votes}");
        }
    }
}
