//! Rules about leaders, the ISR and the high watermark.

pub(crate) mod insync;
pub(crate) mod pace;
pub(crate) mod roles;
pub(crate) mod watermark;
