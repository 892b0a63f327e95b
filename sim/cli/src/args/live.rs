//! The arguments of `serve` and `fault`.

use std::net::IpAddr;
use std::path::PathBuf;

use broker_core::config::KafkaVersion;
use clap::Args;
use sim_runner::sweep::seed::Seed;

use crate::conclusion::StrictArgs;
use crate::overrides::Overrides;

/// `trial serve`
#[derive(Args, Debug)]
pub struct ServeArgs {
    /// The scenario: its cluster, topics, faults and simulated clients [default: three brokers without hardware costs]
    pub file: Option<PathBuf>,
    /// The release of Kafka to follow without a file: 3.9, 4.1 or 4.4. A file has `version` in `[cluster]` [default: 4.1]
    #[arg(long, value_name = "VERSION", conflicts_with = "file")]
    pub kafka_version: Option<KafkaVersion>,
    /// The port of the schema registry, on loopback. 0 picks a free one
    #[arg(long, value_name = "PORT", default_value_t = 0)]
    pub registry_port: u16,
    /// The port of broker 1; the others follow. 0 picks free ports
    #[arg(long, value_name = "PORT", default_value_t = 9092)]
    pub port: u16,
    /// The port of the control endpoint, the HTTP API that `trial fault` calls [default: 9091 if --port is 9092, else a
    /// free one]
    #[arg(long, value_name = "PORT")]
    pub control_port: Option<u16>,
    /// The address of the control endpoint, which then requires the token in TRIAL_CONTROL_TOKEN [default: loopback,
    /// without a token]
    #[arg(long, value_name = "IP")]
    pub control_bind: Option<IpAddr>,
    /// The port of each broker that clients are told to connect to, if a container maps them: `19092,19093,19094`
    #[arg(long, value_name = "PORTS", value_delimiter = ',', value_parser = clap::value_parser!(u16).range(1..))]
    pub advertise_ports: Vec<u16>,
    /// Stop at once when interrupted, without a verdict, and keep no files
    #[arg(long)]
    pub no_verdict: bool,
    /// For use from a test: print the cluster's addresses as a line of JSON, and stop when stdin has input or is closed
    #[arg(long)]
    pub managed: bool,
    #[command(flatten)]
    pub strict: StrictArgs,
    /// The seed of the cluster and its faults [default: the scenario's first]
    #[arg(long, value_name = "SEED")]
    pub seed: Option<Seed>,
    /// The address that brokers listen on. There is no authentication unless the scenario has `[security]`
    #[arg(long, value_name = "IP", default_value = "127.0.0.1")]
    pub bind: IpAddr,
    /// The host that clients are told to connect to, such as `host.docker.internal` [default: that of --bind]
    #[arg(long, value_name = "HOST", value_parser = host)]
    pub advertise: Option<String>,
    /// Output folder [default: trial-runs/TIME]
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Skip the SVG and PNG plots, to save time. The HTML reports still have their charts
    #[arg(long)]
    pub no_plots: bool,
    /// Print what the checks could not see, even after a pass
    #[arg(long, short)]
    pub verbose: bool,
    #[command(flatten)]
    pub overrides: Overrides,
    /// Print one JSON object per trial to stdout; all else but `bootstrap.servers` goes to stderr
    #[arg(long)]
    pub json: bool,
}

/// `trial fault`
#[derive(Args, Debug)]
#[command(group = clap::ArgGroup::new("action").required(true))]
pub struct FaultArgs {
    /// The fault to start: `kill leader of orders/0`, or the keys of a `[[faults]]` entry: `kill = "broker 1", for =
    /// "5s"`
    #[arg(group = "action")]
    pub fault: Option<String>,
    /// End the fault after this long: `5s` [default: it lasts until it is healed]
    #[arg(long = "for", value_name = "TIME", requires = "fault")]
    pub lasts: Option<String>,
    /// End the fault with this id, or all faults if no id is given
    #[arg(long, value_name = "ID", group = "action")]
    pub heal: Option<Option<usize>>,
    /// Print the state of the cluster as JSON
    #[arg(long, group = "action")]
    pub state: bool,
    /// The control endpoint [default: $TRIAL_CONTROL, or that of `trial serve` on its default ports]
    #[arg(long, value_name = "URL")]
    pub control: Option<String>,
}

pub(super) fn host(text: &str) -> Result<String, &'static str> {
    let is_name = text
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_'));
    match (1..=253).contains(&text.len()) && is_name || text.parse::<IpAddr>().is_ok() {
        true => Ok(text.to_owned()),
        false => Err("expected a host name or an IP address, without a port"),
    }
}
