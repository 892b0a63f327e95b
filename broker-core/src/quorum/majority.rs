//! The size of a majority.

/// More than half of `voters`.
pub(super) fn majority(voters: usize) -> usize {
    voters / 2 + 1
}
