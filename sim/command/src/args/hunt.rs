//! The arguments of `trial hunt`.

use core::time::Duration;
use std::path::PathBuf;

use clap::{ArgGroup, Args};

use super::{Profile, PublishArgs, Seed, time};
use crate::filter::Filter;
use crate::overrides::Overrides;
use crate::search::derived::Odd;
use crate::shard::Shard;

/// `trial hunt`
#[derive(Args, Debug)]
#[command(group = ArgGroup::new("budget").args(["time", "trials"]).required(true).multiple(true))]
pub struct HuntArgs {
    /// Scenario files or folders, or `shipped:NAME`
    #[arg(required = true)]
    pub paths: Vec<PathBuf>,
    /// Select scenarios, as for `trial run`
    #[arg(short = 'E', long = "filter", value_name = "FILTER")]
    pub filters: Vec<Filter>,
    /// Run the file's real programs, in virtual time, or the command after `--`. If the file has no faults, they are
    /// derived from the programs' traffic. Without this flag, no command of a file is run
    #[arg(long)]
    pub exec: bool,
    /// Start the programs afresh in every trial, instead of from images of their start
    #[arg(long, requires = "exec")]
    pub no_images: bool,
    /// Run the programs on the host's clock. A failure is then rerun several times instead of shrunk
    #[arg(long, requires = "exec")]
    pub real_time: bool,
    /// Also send what production sends: all of these kinds, or those given
    #[arg(long, requires = "exec", value_name = "KINDS", num_args = 0.., require_equals = true, value_delimiter = ',')]
    pub odd_inputs: Option<Vec<Odd>>,
    /// Search for this long: `10m`
    #[arg(long = "for", value_name = "TIME", value_parser = time)]
    pub time: Option<Duration>,
    /// Run this many trials. The same seed and corpus then give the same hunt, whatever `--jobs` is
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub trials: Option<u64>,
    /// The seed of the search: decimal, hex (0x…) or a 40-digit commit id [default: 0]
    #[arg(long, value_name = "SEED")]
    pub seed: Option<Seed>,
    /// Run shard m of n, which has the whole budget and other trials than the rest; `trial merge` combines the shards
    #[arg(long, value_name = "m/n")]
    pub shard: Option<Shard>,
    /// Number of trials to run in parallel [default: the number of cores, or four times that in real time]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
    /// Spend half of the trials on mutations of cases that reached something new, rather than all on new seeds
    #[arg(long)]
    pub guided: bool,
    /// Stop at the first failure
    #[arg(long)]
    pub fail_fast: bool,
    /// Output folder. If it has a corpus, that hunt is resumed [default: trial-runs/TIME]
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Continue the hunt in this folder, which is left as it is: rerun its findings, then try what it has not
    #[arg(long, value_name = "DIR")]
    pub corpus: Option<PathBuf>,
    /// How long shrinking may take after the search, for all signatures together
    #[arg(long, value_name = "TIME", value_parser = time, default_value = "2m")]
    pub shrink_for: Duration,
    /// Do not shrink the findings
    #[arg(long, conflicts_with = "shrink_for")]
    pub no_shrink: bool,
    /// Do not draw the SVG and PNG plots of kept trials, which takes longer than most trials. Reports are still written
    #[arg(long)]
    pub no_plots: bool,
    #[command(flatten)]
    pub overrides: Overrides,
    #[command(flatten)]
    pub publish: PublishArgs,
    /// Output style: `ci` writes results and `junit.xml` to `trial-runs/ci` (or `--out`), prints lines instead of a
    /// progress bar, and on GitHub Actions adds annotations and a job summary
    #[arg(long, value_name = "NAME", value_enum)]
    pub profile: Option<Profile>,
    /// Print one JSON object per trial to stdout; all else goes to stderr
    #[arg(long)]
    pub json: bool,
    /// Print only the summary
    #[arg(long, short)]
    pub quiet: bool,
}
