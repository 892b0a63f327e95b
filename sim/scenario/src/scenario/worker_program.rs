//! `program` and `commit` of workers: how they handle a record, and when they commit its offset.

use core::time::Duration;

use broker_core::config::Library;

use crate::toml_file::reader::Table;
use crate::toml_file::writer::{Written, duration, text};

/// How a worker handles records and their failures.
#[derive(Clone, PartialEq, Debug, Default)]
pub enum WorkerProgram {
    /// Processes each record. A record that fails is logged and skipped.
    #[default]
    Plain,
    /// Sends a failed record to a retry topic for a delayed retry, and to a dead-letter topic once its attempts are
    /// used up.
    RetryTopic {
        /// The total number of attempts, at least 1.
        attempts: u32,
        /// The minimum delay between a failure and the next attempt.
        backoff: Duration,
        /// The topic in which failed records wait.
        retry_topic: String,
        /// The topic for records whose attempts are used up.
        dead_letter_topic: String,
        /// Whether the retry copy is acknowledged before the offset is committed. The opposite order may lose records.
        copy_first: bool,
    },
    /// Retries a failed record before moving on, which preserves per-key order.
    BlockingRetry {
        /// The total number of attempts. 0 retries forever, so a poison pill blocks its partition.
        attempts: u32,
        /// The pause before each further attempt.
        backoff: Duration,
        /// The topic for records whose attempts are used up. With `None`, they are skipped.
        dead_letter_topic: Option<String>,
    },
    /// Processes records in batches. One failure fails the whole batch, which is then retried.
    Batch {
        /// The maximum number of records in a batch.
        size: u32,
    },
    /// Counts records by key and sends each new count to an output topic.
    Aggregator { output_topic: String },
    /// Sends one record with the same key to an output topic for each record that it reads. A failed attempt is repeated.
    Transform { output_topic: String },
}

impl WorkerProgram {
    /// The topics that the program sends to.
    pub fn output_topics(&self) -> Vec<&str> {
        match self {
            WorkerProgram::Plain | WorkerProgram::Batch { .. } => Vec::new(),
            WorkerProgram::RetryTopic {
                retry_topic,
                dead_letter_topic,
                ..
            } => vec![retry_topic, dead_letter_topic],
            WorkerProgram::BlockingRetry { dead_letter_topic, .. } => {
                dead_letter_topic.as_deref().into_iter().collect()
            }
            WorkerProgram::Aggregator { output_topic } | WorkerProgram::Transform { output_topic } => {
                vec![output_topic]
            }
        }
    }

    pub(super) fn read(table: &Table<'_>) -> Option<WorkerProgram> {
        let name = table.read("program", |value| value.word())?;
        table.reject_inapplicable_keys("program", name);
        let text = |name: &str| table.required(name).and_then(|value| value.text()).map(str::to_owned);
        let backoff = || table.or_default("backoff", |value| value.duration());
        let attempts = |min| table.read("attempts", |value| value.count_from(min));
        let program = match name {
            "plain" => WorkerProgram::Plain,
            "retry-topic" => {
                let (retry, dead) = (text("retry_topic"), text("dead_letter_topic"));
                WorkerProgram::RetryTopic {
                    attempts: attempts(1)?,
                    backoff: backoff(),
                    retry_topic: retry?,
                    dead_letter_topic: dead?,
                    copy_first: table.read("copy_first", |value| value.boolean())?,
                }
            }
            "blocking-retry" => WorkerProgram::BlockingRetry {
                attempts: attempts(0)?,
                backoff: backoff(),
                dead_letter_topic: match table.get("dead_letter_topic") {
                    Some(value) => Some(value.text()?.to_owned()),
                    None => None,
                },
            },
            "batch" => WorkerProgram::Batch {
                size: table.read("batch_size", |value| value.count())?,
            },
            "transform" => WorkerProgram::Transform {
                output_topic: text("output_topic")?,
            },
            _ => WorkerProgram::Aggregator {
                output_topic: text("output_topic")?,
            },
        };
        Some(program)
    }

    pub(super) fn write(&self, written: &mut Written) {
        match self {
            WorkerProgram::Plain => written.put("program", text("plain")),
            WorkerProgram::RetryTopic {
                attempts,
                backoff,
                retry_topic,
                dead_letter_topic,
                copy_first,
            } => {
                written.put("program", text("retry-topic"));
                written.put("attempts", attempts);
                written.put("backoff", duration(*backoff));
                written.put("retry_topic", text(retry_topic));
                written.put("dead_letter_topic", text(dead_letter_topic));
                written.put("copy_first", copy_first);
            }
            WorkerProgram::BlockingRetry {
                attempts,
                backoff,
                dead_letter_topic,
            } => {
                written.put("program", text("blocking-retry"));
                written.put("attempts", attempts);
                written.put("backoff", duration(*backoff));
                written.put_some("dead_letter_topic", dead_letter_topic.as_deref().map(text));
            }
            WorkerProgram::Batch { size } => {
                written.put("program", text("batch"));
                written.put("batch_size", size);
            }
            WorkerProgram::Aggregator { output_topic } => {
                written.put("program", text("aggregator"));
                written.put("output_topic", text(output_topic));
            }
            WorkerProgram::Transform { output_topic } => {
                written.put("program", text("transform"));
                written.put("output_topic", text(output_topic));
            }
        }
    }
}

/// When a worker commits the offset of a record.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum CommitMode {
    /// Before processing the polled records: at most once.
    Before,
    /// After processing: at least once.
    #[default]
    After,
    /// After processing, without waiting for the response: at least once.
    Async,
    /// The consumer commits automatically (`enable.auto.commit`).
    Auto,
    /// A pool of tasks processes records concurrently, and a timer commits the highest polled offset.
    AsyncPool {
        /// The size of the pool.
        tasks: u32,
    },
    /// Offsets are never committed.
    None,
    /// In one transaction with the worker's output records: exactly once.
    Transaction,
}

impl CommitMode {
    pub(super) fn read(table: &Table<'_>) -> Option<CommitMode> {
        let name = table.read("commit", |value| value.word())?;
        table.reject_inapplicable_keys("commit", name);
        let mode = match name {
            "before" => CommitMode::Before,
            "after" => CommitMode::After,
            "async" => CommitMode::Async,
            "auto" => CommitMode::Auto,
            "async-pool" => CommitMode::AsyncPool {
                tasks: table.read("tasks", |value| value.count())?,
            },
            "transaction" => CommitMode::Transaction,
            _ => CommitMode::None,
        };
        Some(mode)
    }

    pub(super) fn write(&self, written: &mut Written) {
        let commit = match self {
            CommitMode::Before => "before",
            CommitMode::After => "after",
            CommitMode::Async => "async",
            CommitMode::Auto => "auto",
            CommitMode::AsyncPool { .. } => "async-pool",
            CommitMode::Transaction => "transaction",
            CommitMode::None => "none",
        };
        written.put("commit", text(commit));
        if let CommitMode::AsyncPool { tasks } = self {
            written.put("tasks", tasks);
        }
    }
}

impl CommitMode {
    /// The default commit mode for workers that use this library.
    pub fn default_of(library: Library) -> CommitMode {
        match library {
            // `ReadMessage` commits a record before it returns it.
            Library::KafkaGo => CommitMode::Before,
            Library::Java | Library::Spring => CommitMode::After,
            _ => CommitMode::Auto,
        }
    }
}
