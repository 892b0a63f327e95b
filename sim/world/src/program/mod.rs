//! Programs: the code that produces and consumes.
//!
//! A program is an ordinary async task on its own simulated node. It talks to the cluster through clients that resemble
//! Kafka's ([`ProducerClient`], [`ConsumerClient`]), sleeps on the simulated [`Clock`], and draws from its own
//! [`Random`]. When its process is killed, it stops at its current `await`. A restart runs it from the beginning.
//!
//! # What is guarded
//! A trial must depend only on its seed. Every trial runs on a new thread, on which the following holds:
//!
//! | what a program uses | what it gets |
//! |---|---|
//! | `std::time`, `tokio::time` of madsim-tokio (with `--cfg madsim`), `madsim::time` | simulated time: never early, at most some microseconds late; a sleep takes at least 1 ms |
//! | `HashMap`, `HashSet`, `RandomState`, `rand::rng()`, `uuid` v4, `getrandom` 0.2 to 0.4, `ahash` | randomness derived from the seed |
//! | thread-locals | fresh values in each trial |
//! | sockets, host name lookups, processes, threads | refused: the call fails with `EPERM`, and the trial ends with a message that suggests an alternative |
//! | files and folders | also refused, except for the reads that `Trial::reads` allows |
//! | `tokio::time` and `tokio::spawn` of the real tokio | a panic, because they need tokio's runtime |
//! | tasks (`tokio::spawn` of madsim-tokio, [`Env::spawn`]), `tokio::sync`, `futures`, `select!` | normal behaviour; tasks die with the program's node |
//!
//! `tracing` events of a program, and of its tasks from [`Env::spawn`], are in a span `program` with the fields `node`
//! (`checkout/1`) and `time` (since the trial began).
//!
//! Calls are refused, and `getrandom` 0.2 is seeded, only on Linux. Trial cannot control the following, although
//! `Trial::verify` may detect them: statics; addresses; ids of threads and of madsim's tasks; the order in which
//! `select!` without `biased;` polls its branches (tokio and futures seed it from a static counter); `hashbrown`'s
//! default hasher (`foldhash` mixes in addresses); `ahash` if the process used it before its first trial; environment
//! variables; file metadata; descriptors opened before the trial; raw system calls (`rustix`); and threads of a pool
//! that already ran. `std::thread::sleep` and other blocking calls block the whole trial, and simulated time does not
//! advance meanwhile.

// The layers, from the top: `roles` (which programs run) → `workers`, `user`, `driver` → `env` and the handles that
// programs call → `shared_state` (shared with the world) → `client` (the client libraries) → plain types: partitions,
// records, outcomes.
pub(crate) mod client;
mod clock;
mod consumer;
pub(crate) mod driver;
mod env;
mod guard;
pub mod hop;
mod outcome;
mod partition;
mod producer;
mod received;
mod roles;
mod service;
mod share_consumer;
pub(crate) mod shared_state;
mod transactions;
mod user;
mod work;
mod workers;

pub use broker_core::client::producer::{TransactionCall, TransactionError};
pub use broker_core::client::share::ShareError;
pub use broker_core::config::{
    AcknowledgementMode, AcksSetting, AcquireMode, AutoOffsetReset, ConsumerConfig, GroupProtocol, IsolationLevel,
    Library, ProducerConfig,
};
pub use broker_core::protocol::{AcknowledgeType, Header};
pub use broker_core::random::Random;
pub use broker_core::topic_pattern::InvalidPattern;
pub use broker_core::types::{Offset, PartitionIndex, Timestamp, TimestampType, TopicName};

pub use clock::Clock;
pub use consumer::{ConsumerClient, GroupMetadata, RebalanceListener};
pub use env::Env;
pub use outcome::{AcknowledgeError, CommitError, PollError, RecordMetadata, SendError};
pub use partition::TopicPartition;
pub use producer::{Delivery, ProducerClient, ProducerRecord};
pub use received::ConsumerRecord;
pub use roles::MOST_CLIENTS;
pub(crate) use roles::{Programs, Role, programs, run_program};
pub use service::{ServiceClient, ServiceError};
pub use share_consumer::ShareConsumerClient;
pub use user::Instances;
#[doc(hidden)]
pub use user::OwnProgram;
pub use work::Work;
