//! Trial is a deterministic simulator of a Kafka-like cluster. Brokers, controllers, producers and consumers run on a
//! simulated network, disks and clocks. A scenario injects faults, checks verify what Kafka guarantees, and every
//! failure replays from its seed.
//!
//! This crate puts your own producers and consumers on trial from a Rust test. It is also the `trial` command.
//!
//! # Getting started
//! Add `sim` as a dev-dependency with `default-features = false`, and build with `--cfg madsim` (`build.rustflags` in
//! `.cargo/config.toml`). A test then describes the cluster, load and faults in TOML, adds async programs, and runs
//! some seeds:
//!
//! ```
//! use std::time::Duration;
//!
//! use sim::{AutoOffsetReset, ConsumerConfig, Env, Instances, Trial};
//!
//! const SCENARIO: &str = r#"
//!     duration = "10s"
//!     topics = [{ name = "orders", partitions = 2 }]
//!     producers = [{ name = "checkout", topic = "orders", rate = 20 }]
//!     faults = [{ at = "5s", for = "2s", kill = "client billing/2" }]
//! "#;
//!
//! async fn billing(env: Env) {
//!     let mut consumer = env.consumer(ConsumerConfig {
//!         group_id: Some("billing".to_owned()),
//!         auto_offset_reset: AutoOffsetReset::Earliest,
//!         enable_auto_commit: false,
//!         ..ConsumerConfig::default()
//!     });
//!     consumer.subscribe(&["orders"]);
//!     while !env.is_stopping() {
//!         let records = consumer.poll(Duration::from_secs(1)).await;
//!         for record in records.expect("a place in the group") {
//!             let work = env.process(&record);
//!             env.work(Duration::from_millis(5)).await; // Your code, with `record.payload()`.
//!             work.done();
//!         }
//!         let _ = consumer.commit().await;
//!     }
//!     consumer.close().await;
//! }
//!
//! Trial::from_toml(SCENARIO)
//!     .programs("billing", Instances::of(2), billing)
//!     .drains("billing", &["orders"])
//!     .sweep(0..2)
//!     .assert_pass();
//! ```
//!
//! If a trial fails, the message has the earliest finding, the folder of its files, and the command that replays it
//! with a trace: `TRIAL_SEED=1 cargo test NAME`.
//!
//! # Where to look
//! | to | use |
//! |---|---|
//! | set up and run trials | [`Trial`], [`Scenario`], [`Keep`] |
//! | write a program | [`Env`], [`ProducerClient`], [`ConsumerClient`], [`Clock`]; more in [`program`] |
//! | write a check | [`Trial::check`], [`Trial::invariant`], [`History`]; more in [`trial`] |
//! | read results | [`Sweep`], [`Run`], [`Outcome`], [`Findings`] |
//!
//! # Features
//! `command` (default) builds the `trial` binary. `plots` draws the files of kept trials as SVG and PNG.
#![forbid(unsafe_code)]

// Each layer uses only those below it: `command`, `harness`, `diagnose` and `follow`, `sweep`, `runner`, `observers`.
// `load` reads files.
#[cfg(feature = "command")]
#[doc(hidden)]
pub mod command;
mod diagnose;
mod follow;
mod harness;
#[cfg(feature = "command")]
#[doc(hidden)]
pub mod hunt;
mod load;
mod observers;
mod runner;
#[doc(hidden)]
pub mod sweep;

pub use harness::{Keep, Run, Sweep, Trial};
#[doc(inline)]
pub use reports::verdict::Word;
pub use runner::{Happened, History, Judgement, Outcome, Verdict, View};
#[doc(inline)]
pub use sim_history::verdict::{Check, Finding, Findings, Ruling};
#[doc(inline)]
pub use sim_scenario::{scenario::Scenario, toml_file::error::ScenarioError};
#[doc(inline)]
pub use sim_world::program::{
    self, AcksSetting, AutoOffsetReset, Clock, CommitError, ConsumerClient, ConsumerConfig, ConsumerRecord, Env,
    GroupMetadata, Instances, IsolationLevel, PollError, ProducerClient, ProducerConfig, ProducerRecord,
    RebalanceListener, SendError, TopicPartition, TransactionError,
};

/// Trials, their outcomes, and the history that user-defined checks read.
pub mod trial {
    #[doc(inline)]
    pub use sim_history::history::{
        At, Decision, Environment, ProcessOutcome, SimTime, TransactionNumber, TransactionStep, Uid,
    };
    #[doc(inline)]
    pub use sim_history::verdict::{Clause, Unit};

    pub use crate::harness::{Keep, Run, Sweep, Trial};
    pub use crate::runner::{
        Happened, History, HistoryEvent, Judgement, Outcome, Partition, Read, Sent, Verdict, View, Wanted, Word,
        Worked, run,
    };
    #[doc(hidden)]
    pub use crate::runner::{follow, run_with_leak};
}

// Internals. They keep the paths under which they were released.
#[doc(hidden)]
pub use observers::{journey, metrics, observation, reached};
#[doc(hidden)]
pub use runner::outcome;
#[doc(hidden)]
pub use sim_history::{history, units, verdict};
use sim_history::{mark, words};
#[doc(hidden)]
pub use sim_scenario::{faults, nearest, nemesis, toml_file};
use sim_world::traced;
#[doc(hidden)]
pub use sim_world::{gauge, panics, world};
#[doc(hidden)]
pub use sweep::capacity;

#[doc(hidden)]
pub mod check {
    pub use sim_check::{Checks, Contract, Derived, Finish, Judged, RULES, RuleInfo, Tier, TopicContract, id_of};
}

#[doc(hidden)]
pub mod scenario {
    pub use sim_scenario::scenario::{
        Aggregate, Aggregation, Backpressure, Bounds, Cases, ClientAuth, Cluster, Command, CommitMode, ConsumerGroup,
        ConsumerStep, Database, DatabaseKind, Evidence, Expectation, Failure, Filter, Fork, Guarantee, Hardware,
        Invariant, KeyStrategy, Keys, Limits, MainCommand, Match, Measure, Mechanism, NemesisSpec, Network, OddRecords,
        OnFenced, OutputOrder, Pipeline, ProducerGroup, Profile, ProgramGroup, Query, RateChange, RateCurve, Ready,
        RecordKeys, RecordSchema, Restart, Scenario, ScheduledStep, Security, SecurityProtocol, SeekTarget, Service,
        TOP, Template, Time, Timestamps, Topic, TransactionalIds, Transactions, User, Weights, WorkerGroup,
        WorkerProgram, cost, examples, keys, lint, measures, notes, parse, parse_fault, rate_file, samples, schema,
        validate, write,
    };

    pub use crate::load::{files, shipped};
}
