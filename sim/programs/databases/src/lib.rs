//! Starts installed database servers, and queries them.
//!
//! Internal to Trial: depend on `sim`, which re-exports what is stable.
#![forbid(unsafe_code)]

mod binary;
mod error;
mod installation;
mod launch;
mod mongodb;
pub mod query;
mod scripts;
mod servers;
mod setup;
mod template;

pub use error::Error;
pub use launch::{Prepared, check_installed, prepare, usable_scripts};
pub use sim_judge::{contents, rows};
pub use template::cache_folder;
