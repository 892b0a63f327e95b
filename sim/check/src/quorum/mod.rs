//! Rules about the metadata quorum and the controller.

pub(crate) mod elections;
pub(crate) mod log;
pub(crate) mod progress;
