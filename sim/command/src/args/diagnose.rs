//! The arguments of `trial shrink` and `trial why`.

use core::time::Duration;
use std::path::PathBuf;

use clap::Args;

use super::{Seed, time};
use crate::overrides::Overrides;

/// The failed trial.
#[derive(Args, Debug)]
pub struct FailedArgs {
    /// The scenario file, or `shipped:NAME`
    pub file: PathBuf,
    /// The seed: decimal, hex (0x…) or a 40-digit commit id [default: that of a shrunk file]
    #[arg(long, value_name = "SEED")]
    pub seed: Option<Seed>,
    /// Run the file's real programs, in virtual time, or the command after `--`. Without it, no command of a file is
    /// run
    #[arg(long)]
    pub exec: bool,
    /// Start the programs afresh in every trial, instead of from images of their start
    #[arg(long, requires = "exec")]
    pub no_images: bool,
    /// Do not draw the SVG and PNG plots of kept trials, which takes longer than most trials. Reports are still written
    #[arg(long)]
    pub no_plots: bool,
    #[command(flatten)]
    pub overrides: Overrides,
    /// Number of trials to run in parallel; the result is the same [default: the number of cores]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
    /// Output folder [default: trial-runs/TIME, or the folder of FILE if it is that of the kept trial]
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Print one JSON object to stdout; all else goes to stderr
    #[arg(long)]
    pub json: bool,
    /// Print only the result
    #[arg(long, short)]
    pub quiet: bool,
}

/// `trial shrink`
#[derive(Args, Debug)]
pub struct ShrinkArgs {
    #[command(flatten)]
    pub failed: FailedArgs,
    /// Write the shrunk scenario to this file too
    #[arg(long, value_name = "FILE")]
    pub to: Option<PathBuf>,
    /// Stop searching after this long, with the smallest scenario so far
    #[arg(long = "for", value_name = "TIME", value_parser = time, default_value = "5m")]
    pub time: Duration,
}

/// `trial why`
#[derive(Args, Debug)]
pub struct WhyArgs {
    #[command(flatten)]
    pub failed: FailedArgs,
    /// Number of trials for each fault, setting and moment [default: 32, or 6 with --exec]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub reruns: Option<u32>,
}
