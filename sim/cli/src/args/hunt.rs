//! The arguments of `trial hunt`.

use core::time::Duration;
use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{ArgGroup, Args};
use sim_hunt::derived::{Odd, kind_names};
use wildmatch::WildMatch;

use super::{Profile, PublishArgs, Seed, time};
use crate::conclusion::StrictArgs;
use crate::filter::Filter;
use crate::overrides::Overrides;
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
    /// Run the scenario's real programs, or the command after `--`, in virtual time. If the scenario has no faults,
    /// Trial derives them from the programs' traffic. Without this flag, commands in the file are never run
    #[arg(long)]
    pub exec: bool,
    /// Start the programs from scratch in every trial, instead of restoring a snapshot of their start-up
    #[arg(long, requires = "exec")]
    pub no_snapshots: bool,
    /// Run the programs in real time. A failure is then rerun several times instead of shrunk
    #[arg(long, requires = "exec")]
    pub real_time: bool,
    /// Also send unusual records to the service: all kinds, or only the given ones
    #[arg(long, requires = "exec", value_name = "KINDS", num_args = 0.., require_equals = true, value_delimiter = ',')]
    #[arg(value_parser = odd_kind())]
    pub odd_inputs: Option<Vec<Odd>>,
    /// Derive only these kinds of faults: names such as `rolling-deploy`, patterns such as `kill-*`, or the areas
    /// `service`, `dependency`, `input` and `cluster`
    #[arg(long, requires = "exec", value_name = "KINDS", value_delimiter = ',', value_parser = fault_kinds)]
    pub only_faults: Vec<FaultKinds>,
    /// Derive no faults of these kinds, which are named as for `--only-faults`
    #[arg(long, requires = "exec", value_name = "KINDS", value_delimiter = ',', value_parser = fault_kinds)]
    pub skip_faults: Vec<FaultKinds>,
    /// Search for this long, such as `10m`. With `--exec`, that includes shrinking, unless `--shrink-for` is given
    #[arg(long = "for", value_name = "TIME", value_parser = time)]
    pub time: Option<Duration>,
    /// Run this many trials. Unlike with `--for`, the same seed and corpus give the same hunt, whatever `--jobs` is
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub trials: Option<u64>,
    /// The seed of the search: decimal, hex (0x…) or a 40-digit commit id [default: 0]
    #[arg(long, value_name = "SEED")]
    pub seed: Option<Seed>,
    /// Run part m of n, such as `2/8`. Each part runs different trials for the full `--for` or `--trials`; `trial
    /// merge` combines the results
    #[arg(long, value_name = "m/n")]
    pub shard: Option<Shard>,
    /// Number of trials to run in parallel [default: the number of cores, or four times that in real time]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
    /// Spend half of the trials on variations of earlier trials that reached new behaviour, instead of all on new seeds
    #[arg(long)]
    pub guided: bool,
    /// Stop at the first failure
    #[arg(long)]
    pub fail_fast: bool,
    /// Output folder. If it holds an earlier hunt, that hunt is resumed [default: trial-runs/TIME]
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Continue from the earlier hunt in DIR without changing that folder: rerun its failures, then try new cases
    #[arg(long, value_name = "DIR")]
    pub corpus: Option<PathBuf>,
    /// First replay the committed findings in DIR. A finding that fails again fails the hunt, and appears in its
    /// reports
    #[arg(long, value_name = "DIR", requires = "exec")]
    pub regressions: Option<PathBuf>,
    /// The file of accepted findings, which do not fail the hunt [default: known-findings.toml beside each scenario]
    #[arg(long, value_name = "FILE", requires = "exec")]
    pub known: Option<PathBuf>,
    /// Time limit for shrinking all failures, after the search [default: 2m, or less with `--exec` and a short `--for`]
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub shrink_for: Option<Duration>,
    /// Do not shrink the findings
    #[arg(long, conflicts_with = "shrink_for")]
    pub no_shrink: bool,
    /// Skip the SVG and PNG plots, to save time. The HTML reports still have their charts
    #[arg(long)]
    pub no_plots: bool,
    #[command(flatten)]
    pub overrides: Overrides,
    #[command(flatten)]
    pub strict: StrictArgs,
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

/// The kinds of derived faults that one value of `--only-faults` or `--skip-faults` matches.
type FaultKinds = BTreeSet<&'static str>;

impl HuntArgs {
    /// The kinds of derived faults that the flags rule out.
    pub fn skipped_kinds(&self) -> FaultKinds {
        let has = |flag: &[FaultKinds], name: &str| flag.iter().any(|kinds| kinds.contains(name));
        let is_selected = |name: &str| self.only_faults.is_empty() || has(&self.only_faults, name);
        let names = kind_names().map(|(name, _)| name);
        names
            .filter(|name| !is_selected(name) || has(&self.skip_faults, name))
            .collect()
    }
}

fn fault_kinds(text: &str) -> Result<FaultKinds, String> {
    let text = text.trim();
    let pattern = WildMatch::new(text);
    let matching = kind_names().filter(|(name, area)| pattern.matches(name) || *area == text);
    let kinds = FaultKinds::from_iter(matching.map(|(name, _)| name));
    if kinds.is_empty() {
        let names = Vec::from_iter(kind_names().map(|(name, _)| name));
        return Err(format!(
            "no kind of fault has this name\n  hint: the kinds are {}",
            names.join(", ")
        ));
    }
    Ok(kinds)
}

fn odd_kind() -> impl TypedValueParser<Value = Odd> {
    PossibleValuesParser::new(Odd::ALL.map(odd_value)).map(|name| {
        let kind = Odd::ALL.into_iter().find(|kind| odd_value(*kind).get_name() == name);
        kind.expect("the parser accepts only these names")
    })
}

fn odd_value(kind: Odd) -> PossibleValue {
    let (name, help) = match kind {
        Odd::Tombstones => ("tombstones", "Records without a value"),
        Odd::MissingKeys => ("missing-keys", "Records without a key"),
        Odd::Duplicates => ("duplicates", "Copies of a record"),
        Odd::Unparsable => ("unparsable", "Values that are cut in half, empty or not UTF-8"),
        Odd::Large => ("large", "Values of 990,000 bytes"),
    };
    PossibleValue::new(name).help(help)
}
