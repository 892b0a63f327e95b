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
//! | write a program | [`Env`], [`ProducerClient`], [`ConsumerClient`], [`ShareConsumerClient`], [`Clock`]; more in [`program`] |
//! | write a check | [`Trial::check`], [`Trial::invariant`], [`History`]; more in [`trial`] |
//! | read results | [`Sweep`], [`Run`], [`Outcome`], [`Findings`] |
//!
//! # Features
//! `command` (default) builds the `trial` binary. `plots` draws the files of kept trials as SVG and PNG.
#![forbid(unsafe_code)]

// The checks find the rules for pipelines at link time.
use sim_judge as _;

#[doc(inline)]
pub use reports::verdict::Word;
#[doc(inline)]
pub use sim_engine::runner::{Happened, History, Judgement, Outcome, Verdict, View};
#[doc(inline)]
pub use sim_engine::{Keep, Run, Sweep, Trial};
#[doc(inline)]
pub use sim_history::verdict::{Check, Finding, Findings, Ruling};
#[doc(inline)]
pub use sim_scenario::{scenario::Scenario, toml_file::error::ScenarioError};
#[doc(inline)]
pub use sim_world::program::{
    self, AcknowledgementMode, AcksSetting, AcquireMode, AutoOffsetReset, Clock, CommitError, ConsumerClient,
    ConsumerConfig, ConsumerRecord, Env, GroupMetadata, Instances, IsolationLevel, Library, PollError, ProducerClient,
    ProducerConfig, ProducerRecord, RebalanceListener, SendError, ShareConsumerClient, ShareError, TopicPartition,
    TransactionError,
};

/// Trials, their outcomes, and the history that user-defined checks read.
pub mod trial {
    #[doc(inline)]
    pub use sim_engine::runner::{
        Happened, History, HistoryEvent, Judgement, Outcome, Partition, Read, Sent, Verdict, View, Wanted, Word,
        Worked, run,
    };
    #[doc(hidden)]
    pub use sim_engine::runner::{follow, run_with_leak};
    #[doc(inline)]
    pub use sim_engine::{Keep, Run, Sweep, Trial};
    #[doc(inline)]
    pub use sim_history::history::{
        At, Decision, Environment, ProcessOutcome, SimTime, TransactionNumber, TransactionStep, Uid,
    };
    #[doc(inline)]
    pub use sim_history::verdict::{Clause, Unit, Weakness};
}

// Internals. They keep the paths under which they were released.

#[cfg(feature = "command")]
#[doc(hidden)]
pub use sim_command::{self as command, search as hunt};
#[doc(hidden)]
pub use sim_engine::observers::{journey, metrics, observation, reached};
#[doc(hidden)]
pub use sim_engine::runner::outcome;
#[doc(hidden)]
pub use sim_engine::sweep::{self, capacity};
#[doc(hidden)]
pub use sim_history::{history, units, verdict};
#[doc(hidden)]
pub use sim_scenario::{faults, nearest, nemesis, toml_file};
#[doc(hidden)]
pub use sim_world::{gauge, panics, world};

#[doc(hidden)]
pub mod check {
    pub use sim_check::{
        Checks, Contract, Derived, Finish, Judged, MODEL_DEFECT, RULES, RuleInfo, RuleKind, Tier, TopicContract, id_of,
    };
}

#[doc(hidden)]
pub mod scenario {
    pub use sim_engine::load::files;
    pub use sim_scenario::scenario::{
        Aggregate, Aggregation, Backpressure, Bounds, Cases, ClientAuth, Cluster, Command, CommitMode, ConsumerGroup,
        ConsumerStep, Database, DatabaseKind, Evidence, Expectation, Failure, Filter, Fork, Guarantee, Hardware,
        ImageName, Invariant, KeyStrategy, Keys, Limits, MainCommand, Match, Measure, Mechanism, NemesisSpec, Network,
        OddRecords, OnFenced, OutputOrder, Pipeline, ProducerGroup, Profile, ProgramGroup, Query, RateChange,
        RateCurve, Ready, RecordKeys, RecordSchema, Restart, Scenario, ScheduledStep, Security, SecurityProtocol,
        SeekTarget, Service, Stub, StubKind, StubResponse, TOP, Template, Time, Timestamps, Topic, TransactionalIds,
        Transactions, User, Volume, VolumeSource, Weights, WorkerGroup, WorkerProgram, cost, examples, keys, lint,
        measures, notes, parse, parse_fault, rate_file, samples, schema, validate, write,
    };

    pub mod shipped {
        pub use sim_engine::load::shipped::path;
        #[cfg(feature = "command")]
        pub use sim_shipped::SHIPPED;

        /// The library without the command has no scenarios.
        #[cfg(not(feature = "command"))]
        pub const SHIPPED: &[(&str, &str)] = &[];
    }
}
