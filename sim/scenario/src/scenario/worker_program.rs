//! `program` and `commit` of workers: what they do with a record, and when they commit its position.

use core::time::Duration;

use broker_core::config::Library;

use crate::toml_file::reader::Table;
use crate::toml_file::writer::{Written, duration, text};

/// What a program does with a record, besides processing it.
#[derive(Clone, PartialEq, Debug, Default)]
pub enum WorkerProgram {
    /// Processes it; a failure is logged and skipped over.
    #[default]
    Plain,
    /// Hands a failed record to a retry topic, to be tried again not before its time, and to a dead-letter topic when
    /// its attempts are used up.
    RetryTopic {
        /// How many attempts altogether, at least 1.
        attempts: u32,
        /// How long after a failure the next attempt may begin.
        backoff: Duration,
        /// Where failed records wait.
        retry_topic: String,
        /// Where they end.
        dead_letter_topic: String,
        /// Whether the copy is acknowledged before the position is committed; the other order may lose records.
        copy_first: bool,
    },
    /// Tries a failed record again and again before it goes on, which keeps the order of keys.
    BlockingRetry {
        /// How many attempts altogether; 0 tries for ever, which a poison pill never survives.
        attempts: u32,
        /// The pause before each further attempt.
        backoff: Duration,
        /// Where a record ends whose attempts are used up; without it the record is skipped over.
        dead_letter_topic: Option<String>,
    },
    /// Processes whole batches: a failure fails all of them, and they are tried again.
    Batch {
        /// The most records of a batch.
        size: u32,
    },
    /// Counts records by key and sends each new count to an output topic.
    Aggregator {
        /// Where to.
        output_topic: String,
    },
    /// Sends one record with the same key to an output topic for each record that it reads. A failed attempt is repeated.
    Transform {
        /// Where to.
        output_topic: String,
    },
}

impl WorkerProgram {
    /// The topics that it sends to.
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
        table.refuse_keys_of_others("program", name);
        let text = |name: &str| table.required(name).and_then(|value| value.text()).map(str::to_owned);
        let backoff = || table.or_default("backoff", |value| value.duration());
        let attempts = |least| table.read("attempts", |value| value.count_from(least));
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

/// When a program commits the position behind a record.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum CommitMode {
    /// Before it processes what it polled: at most once.
    Before,
    /// After it: at least once.
    #[default]
    After,
    /// After it, without waiting for the answer: at least once.
    Async,
    /// The consumer does, automatically (`enable.auto.commit`).
    Auto,
    /// A pool of tasks processes records side by side, and the highest position that was polled is committed on a timer.
    AsyncPool {
        /// How many tasks.
        tasks: u32,
    },
    /// Never.
    None,
    /// In one transaction with the records that it has sent: exactly once.
    Transaction,
}

impl CommitMode {
    pub(super) fn read(table: &Table<'_>) -> Option<CommitMode> {
        let name = table.read("commit", |value| value.word())?;
        table.refuse_keys_of_others("commit", name);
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
    /// How the library's workers commit unless they say otherwise.
    pub fn default_of(library: Library) -> CommitMode {
        match library {
            // `ReadMessage` commits a record before it returns it.
            Library::KafkaGo => CommitMode::Before,
            Library::Java | Library::Spring => CommitMode::After,
            _ => CommitMode::Auto,
        }
    }
}
