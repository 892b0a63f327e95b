//! The arguments of `trial drill`.

use core::time::Duration;
use std::path::PathBuf;

use clap::Args;
use clap::builder::{PathBufValueParser, PossibleValuesParser, TypedValueParser as _};
use sim_drill::Kind;
use sim_drill::results::Results;

use super::{Profile, PublishArgs, Seed, time};
use crate::conclusion::StrictArgs;
use crate::folder::stored_baseline;
use crate::overrides::Overrides;
use crate::shard::Shard;

#[derive(Args, Debug)]
pub struct DrillArgs {
    /// The scenario file, or `shipped:NAME`. Its own faults are ignored
    pub file: PathBuf,
    /// The seed: decimal, hex (0x…) or a 40-digit commit id [default: $TRIAL_SEED, or the scenario's first]
    #[arg(long, value_name = "SEED")]
    pub seed: Option<Seed>,
    /// Try only these kinds of failure
    #[arg(long, value_name = "KIND", value_delimiter = ',', value_parser = PossibleValuesParser::new(Kind::names()))]
    pub only: Vec<String>,
    /// Leave out these kinds of failure
    #[arg(long, value_name = "KIND", value_delimiter = ',', value_parser = PossibleValuesParser::new(Kind::names()))]
    #[arg(hide_possible_values = true)]
    pub skip: Vec<String>,
    /// Fail each broker and zone, even if others have the same roles
    #[arg(long)]
    pub every_broker: bool,
    /// Run every topic and group, instead of only representatives of those that fail in the same way
    #[arg(long)]
    pub all_topics: bool,
    /// Try each single failure under the scenario's own load too [default: if it has bounds]
    #[arg(long)]
    pub full_load: bool,
    /// Name causes, but try no cures
    #[arg(long)]
    pub no_cures: bool,
    #[command(flatten)]
    pub overrides: Overrides,
    /// Fail only for weaknesses that the drill in this folder, or its `drill.json`, did not have
    #[arg(long, value_name = "DIR")]
    #[arg(value_parser = PathBufValueParser::new().map(stored_baseline).try_map(|path| Results::load(&path).map(Box::new)))]
    pub baseline: Option<Box<Results>>,
    /// Try only part m of n of the failures, such as `2/8`; `trial merge` combines the results
    #[arg(long, value_name = "m/n")]
    pub shard: Option<Shard>,
    /// Number of trials to run in parallel [default: the number of cores]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
    /// Abort a trial as inconclusive after this much real time, such as `10m` [default: no limit]
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub wall_limit: Option<Duration>,
    /// Output folder [default: trial-runs/TIME]
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    #[command(flatten)]
    pub strict: StrictArgs,
    #[command(flatten)]
    pub publish: PublishArgs,
    /// Output style, as for `trial run`
    #[arg(long, value_name = "NAME", value_enum)]
    pub profile: Option<Profile>,
    /// Print the content of `drill.json` to stdout; all else goes to stderr
    #[arg(long)]
    pub json: bool,
    /// Give each failure its own lines in the table
    #[arg(long, short)]
    pub verbose: bool,
    /// Print no progress
    #[arg(long, short)]
    pub quiet: bool,
}
