//! Starts installed database servers, and reads the rows that their shells print.
//!
//! Only the `trial` command enables `servers`. The checks need just [`rows`] and [`contents`], which do no I/O.
//!
//! Internal to Trial: depend on `sim`, which re-exports what is stable.
#![forbid(unsafe_code)]

#[cfg(feature = "servers")]
mod binary;
pub mod contents;
#[cfg(feature = "servers")]
mod error;
#[cfg(feature = "servers")]
mod installation;
#[cfg(feature = "servers")]
mod launch;
#[cfg(feature = "servers")]
mod mongodb;
#[cfg(feature = "servers")]
pub mod query;
pub mod rows;
#[cfg(feature = "servers")]
mod scripts;
#[cfg(feature = "servers")]
mod servers;
#[cfg(feature = "servers")]
mod setup;
#[cfg(feature = "servers")]
mod template;

#[cfg(feature = "servers")]
pub use {
    error::Error,
    launch::{Prepared, check_installed, prepare, usable_scripts},
    template::cache_folder,
};
