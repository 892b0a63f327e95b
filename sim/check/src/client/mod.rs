//! Rules about what producers and consumers do and are told.

pub(crate) mod answers;
pub(crate) mod clients;
pub(crate) mod partitioners;
pub(crate) mod reads;
pub(crate) mod resends;
