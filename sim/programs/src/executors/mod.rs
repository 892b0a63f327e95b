//! The three ways to run a trial with real programs.

pub mod kafka;
pub mod real_time;
pub mod virtual_time;
