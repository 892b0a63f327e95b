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
#![warn(missing_docs)]

#[doc(inline)]
pub use reports::verdict::Word;
#[doc(inline)]
pub use sim_events::checks::{Check, Finding, Findings, Ruling};
#[doc(inline)]
pub use sim_runner::trial::{Happened, History, Judgement, Outcome, Verdict, View};
#[doc(inline)]
pub use sim_runner::{Keep, Run, Sweep, Trial};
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
    pub use sim_events::checks::{Clause, Unit, Weakness};
    #[doc(inline)]
    pub use sim_events::history::{
        At, Decision, Environment, ProcessOutcome, SimTime, TransactionNumber, TransactionStep, Uid,
    };
    #[doc(inline)]
    pub use sim_runner::trial::{
        Happened, History, HistoryEvent, Judgement, Outcome, Partition, Read, Sent, Verdict, View, Wanted, Word,
        Worked, run,
    };
    #[doc(inline)]
    pub use sim_runner::{Keep, Run, Sweep, Trial};
}

/// Simulated time. Also exported from [`trial`].
pub mod history {
    pub use sim_events::history::SimTime;
}

/// The catalogue of checks. Also exported from the crate root.
pub mod verdict {
    pub use sim_events::checks::Check;
}

/// The name and text of each file of `scenarios/`, sorted by name.
#[cfg(feature = "command")]
#[doc(hidden)]
pub const SHIPPED: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/shipped.rs"));
