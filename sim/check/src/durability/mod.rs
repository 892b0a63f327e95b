//! What became of every send, and whether the contract allows a loss.

pub(crate) mod blame;
pub(crate) mod budget;
pub(crate) mod causes;
pub(crate) mod judge;
pub(crate) mod placing;
