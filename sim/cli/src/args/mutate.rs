//! The arguments of `trial mutate`.

use core::time::Duration;
use std::path::PathBuf;

use clap::Args;
use sim_drill::mutate::Acceptance;

use super::{PublishArgs, SeedRange, time};
use crate::conclusion::StrictArgs;
use crate::filter::Filter;
use crate::shard::Shard;

#[derive(Args, Debug)]
pub struct MutateArgs {
    /// Scenario files or folders. They must pass as they are
    #[arg(required = true)]
    pub paths: Vec<PathBuf>,
    /// Select scenarios, as for `trial run`
    #[arg(short = 'E', long = "filter", value_name = "FILTER")]
    pub filters: Vec<Filter>,
    /// Run the seeds from A up to, but not including, B, as your CI job does [default: each scenario's own]
    #[arg(long, value_name = "A..B")]
    pub seeds: Option<SeedRange>,
    /// Do not fail for this weakening, of all topics and clients or of one: `acks:metrics=they may be lost`; may be
    /// repeated
    #[arg(long, value_name = "NAME[:OWNER]=REASON")]
    pub accept: Vec<Acceptance>,
    /// Only report, and add no scenario to the suite
    #[arg(long)]
    pub no_write: bool,
    /// Start no more trials after this much real time. What remains is not checked
    #[arg(long = "for", value_name = "TIME", value_parser = time, default_value = "30m")]
    pub time: Duration,
    /// Try only part m of n of the weakenings, such as `2/8`. Each part has its own verdict
    #[arg(long, value_name = "m/n")]
    pub shard: Option<Shard>,
    /// Number of seeds to run in parallel [default: the number of cores]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
    #[command(flatten)]
    pub strict: StrictArgs,
    #[command(flatten)]
    pub publish: PublishArgs,
    /// Print one JSON object to stdout; all else goes to stderr
    #[arg(long)]
    pub json: bool,
    /// Print no progress
    #[arg(long, short)]
    pub quiet: bool,
}
