//! The arguments of `trial shrink`, `trial why` and `trial confirm`.

use core::time::Duration;
use std::path::PathBuf;

use clap::Args;

use super::{Seed, SeedRange, time};
use crate::conclusion::StrictArgs;
use crate::overrides::Overrides;

/// The failed trial.
#[derive(Args, Debug)]
pub struct FailedArgs {
    /// The scenario file, the folder of a kept trial, or `shipped:NAME`
    pub file: PathBuf,
    /// The seed: decimal, hex (0x…) or a 40-digit commit id [default: that of a kept trial, $TRIAL_SEED, or the seed
    /// that `trial shrink` wrote into the file]
    #[arg(long, value_name = "SEED")]
    pub seed: Option<Seed>,
    /// Run the scenario's real programs, or the command after `--`, in virtual time. Without this flag, commands in the
    /// file are never run
    #[arg(long)]
    pub exec: bool,
    /// Start the programs from scratch in every trial, instead of restoring a snapshot of their start-up
    #[arg(long, requires = "exec")]
    pub no_snapshots: bool,
    /// Skip the SVG and PNG plots, to save time. The HTML reports still have their charts
    #[arg(long)]
    pub no_plots: bool,
    #[command(flatten)]
    pub overrides: Overrides,
    /// Number of trials to run in parallel; the result is the same [default: the number of cores]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
    /// Output folder [default: trial-runs/TIME, or the trial's own folder if FILE is in it]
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
    /// Stop after this long, and keep the smallest failing scenario so far
    #[arg(long = "for", value_name = "TIME", value_parser = time, default_value = "5m")]
    pub time: Duration,
}

/// `trial why`
#[derive(Args, Debug)]
pub struct WhyArgs {
    #[command(flatten)]
    pub failed: FailedArgs,
    /// Number of reruns for each fault, setting and point in time that is tested [default: 32, or 6 with --exec]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub reruns: Option<u32>,
    /// Explain the trial as it is. By default, a simulated trial is shrunk first
    #[arg(long)]
    pub no_shrink: bool,
}

/// `trial confirm`
#[derive(Args, Debug)]
pub struct ConfirmArgs {
    /// The scenario file or the finding, or `shipped:NAME`
    pub file: PathBuf,
    /// The folder of a Kafka distribution, or a version such as 4.4.0 to fetch once with Maven [default: $KAFKA_HOME]
    #[arg(long, value_name = "DIR|VERSION")]
    pub kafka: Option<PathBuf>,
    /// Run the scenario's real programs, or the command after `--`. Without this flag, commands in the file are never run
    #[arg(long)]
    pub exec: bool,
    /// The seeds to try, from A up to but not including B
    #[arg(long, value_name = "A..B", default_value = "0..5")]
    pub seeds: SeedRange,
    /// Try only this seed
    #[arg(long, value_name = "SEED", conflicts_with = "seeds")]
    pub seed: Option<Seed>,
    /// Stop at the first seed that shows the failure
    #[arg(long)]
    pub fail_fast: bool,
    #[command(flatten)]
    pub strict: StrictArgs,
    #[command(flatten)]
    pub overrides: Overrides,
    /// Number of trials to run in parallel; each runs a JVM for every node [default: the number of cores, at most 4]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
    /// Abort a trial as inconclusive after this much real time, such as `10m` [default: no limit]
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub wall_limit: Option<Duration>,
    /// Output folder [default: trial-runs/TIME]
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Skip the SVG and PNG plots, to save time. The HTML reports still have their charts
    #[arg(long)]
    pub no_plots: bool,
    /// Print one JSON object per trial to stdout; all else goes to stderr
    #[arg(long)]
    pub json: bool,
    /// Print only the result
    #[arg(long, short)]
    pub quiet: bool,
}
