//! `trial init --exec`: runs a deployment, and infers a scenario that describes it.
#![forbid(unsafe_code)]

mod analysis;
mod cluster;
mod command_secrets;
mod datasets;
mod deployment;
mod draft;
mod error;
mod fields;
mod first_starts;
mod flow;
mod group;
mod hosts;
mod ids;
mod images;
mod knowledge;
mod load;
mod omissions;
mod pipelines;
mod rate;
mod records;
mod report;
mod request;
mod runs;
mod search;
mod service;
pub mod sources;
mod start;
mod steps;
mod topics;
mod writes;

use std::path::PathBuf;

pub use error::Error;
pub use service::infer;

/// The flags of `trial init --exec`. Each field is named after its flag.
#[derive(Default)]
pub struct Inputs {
    pub from: Vec<PathBuf>,
    pub profile: Vec<String>,
    pub request: Vec<String>,
    pub records: Option<PathBuf>,
    pub real_time: bool,
    pub topic: Vec<String>,
    pub sql: Vec<String>,
    pub migrate: Vec<String>,
    pub seed_sql: Vec<String>,
    pub seed_command: Vec<String>,
    pub program: Vec<String>,
    pub service: Option<String>,
}

/// The destination of messages for the user. Texts are already escaped for a terminal.
pub trait Console {
    /// Prints a part of the result.
    fn say(&mut self, text: String);
    /// Prints progress.
    fn progress(&mut self, text: String);
    /// Prints a warning.
    fn report(&mut self, text: String);
    fn flush(&mut self);
}
