//! Starts installed database servers, and queries them.

mod binary;
pub mod commands;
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
pub use template::cache_folder;
