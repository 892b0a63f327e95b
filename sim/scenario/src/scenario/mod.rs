//! A scenario: a cluster, a load, faults, and the expected result. Together with a seed, it determines a trial.
//!
//! Each table of a scenario file has a module here, which declares its keys together with the struct that they fill
//! ([`crate::toml_file::section`]). The top-level keys are in this file. [`parse`] turns a file's text into a
//! [`Scenario`], [`validate`] rejects impossible scenarios, [`lint`] warns of likely mistakes, and [`mod@write`]
//! serializes a scenario.

mod aggregate;
mod authorizer;
mod autoscale;
mod clients;
mod cluster;
mod consumers;
mod container;
pub mod cost;
mod database;
pub mod described;
mod document;
mod envelopes;
mod evidence;
pub mod examples;
mod expectation;
mod failure;
mod fault_context;
mod faults;
mod filter;
mod groups;
mod hardware;
mod hosts;
mod injected;
mod invariants;
pub mod keys;
mod limits;
pub mod lint;
mod matching;
pub mod measures;
mod nemesis;
mod node_ids;
pub mod notes;
pub mod parse;
pub mod pipeline_names;
mod pipelines;
pub mod plan_file;
mod producers;
mod profiles;
mod programs;
mod queries;
mod quirks;
mod quotas;
mod rate;
pub mod rate_file;
mod reading;
mod record_keys;
mod replicas;
pub mod request_text;
mod requests;
mod rewrite;
mod row_source;
mod sample;
pub mod samples;
mod schedule;
pub mod schema;
mod schemas;
mod security;
mod seeds;
mod serializers;
mod service;
mod share;
mod starts;
mod stub;
mod template;
mod time;
mod topic;
mod traffic;
mod transactions;
pub mod validate;
mod worker_program;
mod workers;
pub mod write;
mod zones;

#[cfg(test)]
mod tests;

use core::ops::Range;
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use broker_core::config::Quirks;
use sim_schemas::Registry;

use crate::faults::PlannedFault;
use crate::faults::registry::FAULT;
use crate::toml_file::section::{derived, flag, optional, section, strings, table, tables, together, value};
use crate::toml_file::writer::{list, text, texts};

pub use crate::faults::acl_keys::AclEntry;
pub use crate::secrets::detect::Role;
pub use aggregate::{Aggregate, Aggregation};
pub use authorizer::Authorization;
pub use autoscale::{Autoscale, ScalingPolicy, ScalingRules};
pub use cluster::Cluster;
pub use consumers::ConsumerGroup;
pub use container::{ImageName, Volume, VolumeSource};
pub use database::{Database, DatabaseKind};
pub use described::Described;
pub use envelopes::{Envelope, Envelopes};
pub use evidence::Evidence;
pub use expectation::{Bounds, CountBounds, Expectation};
pub use failure::Failure;
pub use faults::write as write_fault;
pub use filter::Filter;
pub use groups::GroupSettings;
pub use hardware::{Hardware, Network};
pub use injected::parse_fault;
pub use invariants::Invariant;
pub use limits::Limits;
pub use matching::Match;
pub use measures::Measure;
pub use nemesis::{NemesisSpec, Weights};
pub use parse::Cases;
pub use pipelines::{Guarantee, OutputOrder, Pipeline, origin_of_ids};
pub use producers::{Backpressure, OddRecords, ProducerGroup, Timestamps};
pub use profiles::Profile;
pub use programs::{Command, MainCommand, ProgramGroup, Ready, Restart};
pub use queries::Query;
pub use quotas::ClientQuota;
pub use rate::{RateChange, RateCurve};
pub use record_keys::{KeyStrategy, Keys, RecordKeys};
pub use requests::{Capture, Request};
pub use row_source::{DatabaseQuery, RowSource, Selection};
pub use schedule::{ConsumerStep, ScheduledStep, SeekTarget};
pub use schemas::RecordSchema;
pub use security::{ClientAuth, Mechanism, Security, SecurityProtocol, User};
pub use service::Service;
pub use share::{OnFailure, ShareMember};
pub use starts::Start;
pub use stub::{Stub, StubKind, StubResponse};
pub use template::{Template, TemplateError};
pub use time::Time;
pub use topic::{InternalTopic, Topic};
pub use transactions::{OnFenced, TransactionalIds, Transactions};
pub use worker_program::{CommitMode, WorkerProgram};
pub use workers::WorkerGroup;

/// The maximum `wall_clock`. It leaves room for a trial before nanoseconds since the epoch overflow an `i64`, in 2262.
const YEAR_2200_MS: u64 = 7_258_118_400_000;

section! {
    /// A validated scenario: the cluster, its clients, the faults and the expected outcome.
    pub struct Scenario is TOP {
        name: "",
        meaning: "a scenario",
        rules: &[],
        also: key(keys::INCLUDE, String, Words("none"),
            "another scenario file to inherit from, relative to this one. Keys in this file override the inherited \
             ones. In a list of tables, a table overrides the inherited one with the same `name`, or else is added; \
             `faults = []` removes all inherited faults. A chain has at most 32 includes and 16 MiB"),
    }

    /// The file's path under the scenario root, without the extension: `durability/leader-killed-acks-all`.
    name: String => derived(String::new());
    teaches: String,
        key("teaches", String, Value("\"\""), "one sentence: what the scenario teaches");
    assumed: Vec<String> => strings(),
        key("assumed", List(&String), Value("[]"),
            "what the file assumes about the real system, in short sentences, which are printed beside its results");
    compare: Option<String>,
        key("compare", String, Words("none"), "a label; scenarios in the same run that share it are plotted together");
    plots: Option<Vec<&'static str>> => value(
        |value| value.list()?.iter().map(|name| name.word()).collect::<Option<_>>().map(Some),
        |names: &Option<Vec<&str>>| Some(list(names.as_ref()?.iter().map(|name| text(name)))),
    ),
        key("plots", List(&Word(reports::record::PLOTS)), Words("all that apply"),
            "the plots that are written as files when a trial's results are kept; `trial report` draws the others");
    duration: Duration,
        key("duration", PositiveDuration, Value("\"60s\""), "how long load and faults last, in simulated time");
    settle: Duration,
        key("settle", PositiveDuration, Value("\"180s\""),
            "how long the cluster and its clients may take to recover and catch up after `duration`");
    wait_for_timers: bool => together(
        |table| table.get("wait_for_timers").map_or(Some(table.given(&["settle"]).is_empty()), |value| value.boolean()),
        |is_on: &bool, written| written.put_some("wait_for_timers", is_on.then_some(true)),
    ),
        key("wait_for_timers", Boolean, Words("true unless `settle` is set"),
            "if simulated clients cannot recover until a timer such as `metadata.max.age.ms` expires, whether `settle` \
             starts only after that");
    seeds: Range<u64> => value(seeds::read, |seeds| Some(seeds::write(seeds))),
        key("seeds", Form(&seeds::SEEDS), Value("\"0..3\""),
            "the seeds that `trial run` uses by default; `0..3` means 0, 1 and 2");
    expect: Expectation => value(|value| Some(expectation::expected(value)), |expect| Some(expect.write())),
        key("expect", Either(&[Word(&["pass"]), NonEmpty(&Either(&[Count, Check]))]), Value("\"pass\""),
            "`pass`, or a list of counts and checks, each of which must be found in at least one trial: `expect = \
             [\"lost-write\"]`. Findings that Kafka allows count too. A violation of any other check still fails the \
             scenario");
    forbid: Vec<String> => value(|value| Some(expectation::forbidden(value, &expect)), |names| Some(texts(names))),
        key("forbid", List(&Either(&[Count, Check])), Value("[]"),
            "counts that must be 0, and checks that must find nothing, whatever Kafka allows: \
             `forbid = [\"lost\", \"out-of-order\"]`");
    /// The table entries of `allow`: the reason why a requirement need not be checked, keyed by its title.
    accepted: BTreeMap<String, String> => together(expectation::accepted, |_, _| ());
    allow: Vec<String> => value(
        |value| Some(expectation::allowed(value, &forbid)),
        |names| expectation::write_allowed(names, &accepted),
    ),
        key("allow", List(&Either(&[Check, Word(sim_events::checks::Weakness::NAMES), Table(&expectation::ACCEPTED)])),
            Value("[]"),
            "checks, or known weaknesses of Kafka, whose findings are reported but do not fail a trial: `allow = \
             [\"undelivered-commit\"]`. An entry that is a table names a requirement that may go unchecked");
    /// Whether a hunt has added `lost-write` to `forbid`.
    forbids_loss_by_default: bool => derived(false);
    /// The entries of `at_most` that name record counts.
    counts_at_most: CountBounds => together(|table| expectation::counts_at_most(table, &forbid), |_, _| ());
    /// The entries of `at_least` that name record counts.
    counts_at_least: CountBounds =>
        together(|table| expectation::counts_at_least(table, &forbid, &counts_at_most), |_, _| ());
    at_most: Bounds => value(
        |value| Some(expectation::at_most(value, &forbid)),
        |bounds| Some(expectation::write_bounds(bounds, &counts_at_most)),
    ),
        key("at_most", Counts, Value("{}"),
            "upper limits on counts, or on what checks find, in each trial, whatever Kafka allows: `at_most = { \
             repeated = 20 }`. A trial with more is `missed`");
    at_least: Bounds => value(
        |value| Some(expectation::at_least(value, &forbid, &at_most)),
        |bounds| Some(expectation::write_bounds(bounds, &counts_at_least)),
    ),
        key("at_least", Counts, Value("{}"),
            "lower limits on counts, or on what checks find, in each trial: `at_least = { processed = 100 }`. A trial \
             with less is `missed`");
    quirks: Vec<String> => value(quirks::read, |names| Some(texts(names))),
        key("quirks", List(&Quirk), Value("[]"), "known bugs to plant in Trial's brokers or clients, by name");
    /// `quirks`, in the form that the core takes.
    quirk_set: Quirks => derived(quirks::quirk_set(&quirks));
    self_test: bool => flag(),
        key("self_test", Boolean, Value("false"),
            "set it to true to test Trial's own cluster: its timing is checked while it is healthy, and a failed check \
             of the cluster is a violation even in a trial of your programs");
    deployable: bool,
        key("deployable", Boolean, Value("true"),
            "set it to false if the scenario deliberately uses values that Kafka refuses, such as tiny segments. One \
             note then replaces the warnings about them");
    warm_start: bool => flag(),
        key("warm_start", Boolean, Value("false"),
            "set it to true to hold producers back until the groups of simulated clients have formed, which takes \
             about 10 s of `duration`. The times of faults, measures and schedules do not shift");
    warm_up: Duration,
        key("warm_up", Duration, Value("\"0s\""), "latencies exclude records sent before this");
    evidence: Evidence => value(Evidence::read, |evidence| evidence.write()),
        key("evidence", Word(&["clients", "wire"]), Value("\"clients\""),
            "what the checks see of simulated clients: `clients` (also each send, poll and processed record) or \
             `wire` (only requests and responses, as for real clients)");
    wall_clock: Option<u64>,
        key("wall_clock", Whole(0, YEAR_2200_MS), Words("2023-11-14 22:13:20 UTC"),
            "what wall clocks show at time 0, in milliseconds since the Unix epoch; trials in real time use the host's \
             clock");
    time: Option<Time> => value(|value| Time::read(value).map(Some), |time| time.map(Time::write)),
        key("time", Word(&["real", "virtual"]), Words("`virtual` on Linux, else `real`"),
            "the clock that real programs run on; `virtual` is the simulated clock, with which the same seed repeats a \
             trial");
    origin: Option<String>,
        key("origin", String, Words("none"),
            "in a file that Trial wrote: the path of the original scenario within its project. Each `directory` is then \
             relative to that file");
    directory: Option<String>,
        key("directory", String, Words("this file's folder"), "the folder that `programs` run in, relative to this file");
    measures: Vec<Measure> => tables(measures::read, measures::write),
        key("measures", Tables(&measures::MEASURE), Value("[]"),
            "metrics, such as lag, to report or to keep within bounds. A trial that breaks a bound has the verdict \
             `missed`");
    cluster: Cluster => table(Cluster::read, Cluster::write),
        key("cluster", Table(&cluster::CLUSTER), Value("{}"), "the nodes and what they run on");
    security: Option<Security> => optional(Security::read, Security::write),
        key("security", Table(&security::SECURITY), Words("none: plaintext"), "TLS and SASL for real clients");
    authorizer: Option<Authorization> => optional(Authorization::read, Authorization::write),
        key("authorizer", Table(&authorizer::AUTHORIZER), Words("none: everything is allowed"),
            "ACLs, for simulated and real clients");
    topics: Vec<Topic> => tables(|table| Some(Topic::read(table, &cluster)), |topic| topic.write(&cluster)),
        key("topics", Tables(&topic::TOPIC), Value("[]"), "topics, created before the load begins");
    internal_topics: Vec<InternalTopic> =>
        tables(|table| Some(InternalTopic::read(table, &cluster)), |topic| topic.write(&cluster)),
        key("internal_topics", Tables(&topic::INTERNAL_TOPIC), Value("[]"),
            "internal topics to create together with `[[topics]]`, rather than when a client first needs them");
    quotas: Vec<ClientQuota> => tables(|table| Some(ClientQuota::read(table)), ClientQuota::write),
        key("quotas", Tables(&quotas::QUOTA), Value("[]"), "client quotas, set before the load begins");
    schemas: Vec<RecordSchema> => tables(|table| Some(RecordSchema::read(table)), RecordSchema::write),
        key("schemas", Tables(&schemas::SCHEMA), Value("[]"),
            "the Avro, Protobuf and JSON schemas that the schema registry holds at the start; at most 256 KiB");
    /// The schema registry with `schemas` registered.
    registry: Registry => derived(Registry::default());
    producers: Vec<ProducerGroup> => tables(
        |table| Some(ProducerGroup::read(table, &topics, cluster.config.version)),
        |group| group.write(&topics, cluster.config.version),
    ),
        key("producers", Tables(&producers::PRODUCER), Value("[]"), "groups of identical producers");
    consumers: Vec<ConsumerGroup> => tables(|table| Some(ConsumerGroup::read(table)), ConsumerGroup::write),
        key("consumers", Tables(&consumers::CONSUMER), Value("[]"), "groups of identical consumers");
    workers: Vec<WorkerGroup> => tables(
        |table| Some(WorkerGroup::read(table, &topics, cluster.config.version).with_commit_interval()),
        |group| group.write(&topics, cluster.config.version),
    ),
        key("workers", Tables(&workers::WORKER), Value("[]"),
            "groups of identical simulated applications, which join a consumer group or a share group");
    groups: Vec<GroupSettings> => tables(|table| Some(GroupSettings::read(table)), GroupSettings::write),
        key("groups", Tables(&groups::GROUP), Value("[]"), "group configs, set before the load begins");
    services: Vec<Service> => tables(|table| Some(Service::read(table)), Service::write),
        key("services", Tables(&service::SERVICE), Value("[]"),
            "simulated dependencies of workers; also written `simulated_services`. Real services go in `programs`");
    requests: Vec<Request> => tables(|table| Some(Request::read(table)), Request::write),
        key("requests", Tables(&requests::REQUEST), Value("[]"), "HTTP requests to the real programs, once or as a load");
    programs: Vec<ProgramGroup> => requests::programs(&requests),
        key("programs", Tables(&programs::PROGRAM), Value("[]"),
            "groups of identical real processes, which only `--exec` starts");
    command: Option<MainCommand> => optional(MainCommand::read, MainCommand::write),
        key("command", Table(&programs::COMMAND), Words("none: the programs run for `duration`"),
            "a real process, such as a test suite, that ends the trial when it exits; `--exec -- COMMAND` \
             replaces it");
    pipelines: Vec<Pipeline> => tables(|table| Some(Pipeline::read(table)), Pipeline::write),
        key("pipelines", Tables(&pipelines::PIPELINE), Value("[]"),
            "consume-transform-produce services whose outputs are checked against their inputs");
    invariants: Vec<Invariant> => tables(|table| Some(Invariant::read(table)), Invariant::write),
        key("invariants", Tables(&invariants::INVARIANT), Value("[]"),
            "commands that check the topics' records and the state of real programs; at most 16");
    faults: Vec<PlannedFault> => tables(faults::read, faults::write),
        key("faults", Tables(&FAULT), Value("[]"), "scripted faults, which begin at a given time or on a trigger");
    nemesis: Option<NemesisSpec> => optional(
        |table| NemesisSpec::read(table, duration, !programs.is_empty(), self_test),
        |spec| spec.write(duration, !programs.is_empty(), self_test),
    ),
        key("nemesis", Table(&nemesis::NEMESIS), Words("none: only the fixed faults"),
            "random faults, which differ from seed to seed");
    limits: Limits => table(
        |table| Limits::read(table, duration + settle, limits::is_large(&topics, &producers, duration)),
        |limits| limits.write(duration + settle, limits::is_large(&topics, &producers, duration)),
    ),
        key("limits", Table(&limits::LIMITS), Value("{}"), "limits at which a trial is stopped as inconclusive");
    failure: Option<Failure> => optional(Failure::read, Failure::write),
        key("failure", Table(&failure::FAILURE), Words("none"), "the failure that this file reproduces, if it was shrunk");
    described: Described => together(
        |table| {
            let described = Described::read(&table.get("described")?.table()?);
            Some(described.fitted(&cluster, &topics, &internal_topics, &workers))
        },
        |described: &Described, written| {
            if *described != Described::default() {
                written.table(described.write());
            }
        },
    ),
        key("described", Table(&described::DESCRIBED), Words("none"),
            "what `trial init --from` saw of the running cluster, for `trial drill`");
    /// The faults that this seed left out, each as its index in `[[faults]]` (`None` for the nemesis) and its kind.
    undrawn_faults: Vec<(Option<usize>, &'static str)> => derived(Vec::new());
    /// The client library options under which the real library behaves differently from its model.
    unmodelled_options: Vec<String> => derived(Vec::new());
    /// The point at which a rerun diverges from the trial of its seed. Cannot be set in a file.
    fork: Option<Fork> => derived(None);
    /// The template from which each seed draws its own scenario, if the file has random values.
    cases: Option<Arc<Cases>> => derived(None);
}

/// Switches the environment to another seed from a given time on. That changes network delays, the data lost in a power
/// loss, and the randomness of processes that start later.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Fork {
    /// The time of the switch.
    pub at: Duration,
    /// The seed to use from then on.
    pub seed: u64,
}

impl Scenario {
    /// The record counts that `forbid` or `at_most` limits.
    pub fn limited_counts(&self) -> impl Iterator<Item = reports::record_counts::Count> {
        let forbidden = self
            .forbid
            .iter()
            .filter_map(|name| reports::record_counts::Count::from_name(name));
        forbidden.chain(self.counts_at_most.keys().copied())
    }

    /// Whether clients are judged only by their requests and responses. Real clients report nothing about themselves, and a
    /// value from a template has no marker by which a simulated client could identify its record.
    #[must_use]
    pub fn is_judged_from_wire(&self) -> bool {
        self.admits_real_clients()
            || !self.pipelines.is_empty()
            || !self.invariants.is_empty()
            || self.producers.iter().any(ProducerGroup::has_templates)
    }

    /// Whether real clients may take part, and create topics and groups that the file does not declare.
    #[must_use]
    pub fn admits_real_clients(&self) -> bool {
        self.evidence == Evidence::Wire || !self.programs.is_empty() || self.command.is_some()
    }
}
