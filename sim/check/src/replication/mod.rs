//! Rules about leaders, the ISR and the high watermark.

pub(crate) mod committed;
pub(crate) mod isr;
pub(crate) mod leaders;
pub(crate) mod progress;
pub(crate) mod racks;
pub(crate) mod reassignments;
pub(crate) mod requests;
pub(crate) mod watermark;
