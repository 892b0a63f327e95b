//! The history of a trial: the clients' operations and the environment's events, in the order in which they happened.
//!
//! Checks and reports read only this history and the state machines' trace events ([`broker_core::trace`]).

use core::hash::Hasher as _;
use core::time::Duration;
use core::{fmt, ops};
use std::borrow::Cow;
use std::sync::Arc;

use broker_core::client::consumer::Rebalance;
use broker_core::config::{AcksSetting, ConsumerConfig, ProducerConfig};
use broker_core::digest::DigestHasher;
use broker_core::protocol::{Acks, ApiKey, ErrorCode, Header, OffsetSpec};
use broker_core::types::{GroupId, LeaderEpoch, NodeId, Offset, TopicName, TopicPartition};
use bytes::Bytes;
use reports::units::show_seconds;
use xxhash_rust::xxh3::xxh3_64;

mod exchange;
mod observer;
mod offered;
mod scaling;
mod share;
mod thread_stall;
mod transaction;

pub use exchange::{Exchange, ExchangeStep};
pub use observer::{Link, Observer, Traffic};
pub use offered::{OfferedLoad, Unsent};
pub use scaling::Scaling;
pub use share::{Acknowledgements, DeliveredRecord, ShareEvent, ShareStep};
pub use thread_stall::ThreadStall;
pub use transaction::{Decision, TransactionNumber, TransactionStep, Transactional, Transformed};

/// The node id of the first client, unless a broker has this id or a higher one. Client ids are always above server
/// ids.
pub const FIRST_CLIENT: u32 = 1001;

/// The placeholder node id for events that concern no single node.
pub const NOWHERE: NodeId = NodeId(u32::MAX);

/// Simulated time, in nanoseconds since the trial began. Faults of the nodes' clocks do not affect it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct SimTime(pub u64);

impl SimTime {
    /// The time `duration` after the start of the trial.
    #[must_use]
    pub fn after(duration: Duration) -> SimTime {
        SimTime(duration.as_nanos() as u64)
    }

    /// The time elapsed since `earlier`, or zero if `earlier` is later.
    #[must_use]
    pub fn since(self, earlier: SimTime) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }

    /// The seconds since the start of the trial.
    #[must_use]
    pub fn seconds(self) -> f64 {
        self.0 as f64 / 1e9
    }

    /// The time to the microsecond, as traces print it and `--since` reads it: `35.065504s`.
    #[must_use]
    pub fn precise(self) -> impl fmt::Display {
        Precise(self)
    }
}

impl ops::Add<Duration> for SimTime {
    type Output = SimTime;

    /// Saturates instead of overflowing.
    #[inline]
    fn add(self, later: Duration) -> SimTime {
        let nanos = u64::try_from(later.as_nanos()).unwrap_or(u64::MAX);
        SimTime(self.0.saturating_add(nanos))
    }
}

/// Rounded to the millisecond, for use in a sentence: `35.066 s`.
impl fmt::Display for SimTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&show_seconds(Duration::from_nanos(self.0)))
    }
}

struct Precise(SimTime);

impl fmt::Display for Precise {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let micros = self.0.0 / 1_000;
        write!(f, "{}.{:06}s", micros / 1_000_000, micros % 1_000_000)
    }
}

impl fmt::Debug for SimTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.precise())
    }
}

/// A point in a trial, as a step and a simulated time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash, Default)]
pub struct At {
    /// The number of the simulator's event, from 1. Step 0 is the set-up.
    pub step: u64,
    /// The simulated time of that step.
    pub time: SimTime,
}

/// The id of a sent record, unique within a trial and counted from 1. It is stored big-endian at the start of the
/// record's value, or in a header for a tombstone.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct Uid(pub u64);

broker_core::row!(newtype SimTime, Uid);
broker_core::row!(struct At { step, time });

/// One entry of the history.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The step and simulated time of the entry.
    pub at: At,
    /// The client's node, or the node that a fault affected.
    pub process: NodeId,
    /// The number of times that the process had been restarted before.
    pub incarnation: u32,
    pub what: What,
}

impl Entry {
    /// Converts a share consumer's entry to the entry that an ordinary consumer would record, if there is an
    /// equivalent.
    #[inline]
    pub fn as_consumer_entry(&self) -> Option<Entry> {
        let What::Share(event) = &self.what else { return None };
        Some(Entry {
            what: event.as_consumer_step()?,
            ..*self
        })
    }

    /// Splits an entry for a batch of acknowledged sends into one entry per send. Other entries are returned unchanged.
    pub fn split_sends(&self) -> impl Iterator<Item = Cow<'_, Entry>> {
        let sends = match &self.what {
            What::SendsOk(ok) if ok.uids.len() > 1 => Some(ok),
            _ => None,
        };
        let each = sends.into_iter().flat_map(|ok| {
            ok.uids.iter().enumerate().map(|(nth, uid)| {
                Cow::Owned(Entry {
                    at: self.at,
                    process: self.process,
                    incarnation: self.incarnation,
                    what: What::SendsOk(SendsOk {
                        uids: vec![*uid],
                        base_offset: ok.offset(nth),
                        ..*ok
                    }),
                })
            })
        });
        sends.is_none().then_some(Cow::Borrowed(self)).into_iter().chain(each)
    }
}

/// The kind of a history entry, with its details.
#[derive(Clone, Debug)]
pub enum What {
    /// A program handed a record to its producer.
    SendInvoked(SentRecord),
    /// The sends of one batch took effect.
    SendsOk(SendsOk),
    /// The send did not take effect and never will.
    SendFailed(SendFailed),
    /// The send may have taken effect, or may still.
    SendUnknown(SendUnknown),
    /// All of a producer's sends have ended, but it still counts this many bytes of `buffer.memory` as used.
    BufferHeld(u64),
    /// A producer was opened with these settings.
    ProducerOpened(Arc<ProducerConfig>),
    /// A consumer was opened with these settings.
    ConsumerOpened(Arc<ConsumerConfig>),
    /// A program closed its consumer, which took this long.
    ConsumerClosed(Duration),
    /// A program's rebalance listener was called.
    Notified(Rebalance),
    /// A consumer hit an error that it cannot recover from, so the program's next poll fails.
    ConsumerFailed(ConsumerFailure),
    /// A poll returned records, in this order.
    Polled(Vec<PolledRecord>),
    /// A program called `seek` with an explicit offset.
    SeekInvoked(SeekInvoked),
    /// A program called `seek` with a target that the consumer must look up, such as the end of the log.
    SeekToInvoked(SeekToInvoked),
    /// A program paused or resumed a partition.
    Paused(Paused),
    /// A program began to process a record.
    ProcessBegun(Processing),
    /// A program finished an attempt to process a record.
    ProcessEnded(ProcessEnded),
    /// An offset commit began, either requested by the program or automatic.
    CommitInvoked(CommitInvoked),
    /// An offset commit ended.
    CommitEnded(CommitEnded),
    /// A program called a service.
    ServiceCalled(ServiceCalled),
    /// A process started or ended, or a fault began or ended.
    Environment(Environment),
    /// A call of a transactional producer, or its result.
    Transaction(Transactional),
    /// A program produced an output record from an input record.
    Transformed(Transformed),
    /// Something happened on a connection between two real programs.
    Exchange(Exchange),
    /// An operation of a share group member.
    Share(Box<ShareEvent>),
}

// Entries are moved by value, so keep them small.
const _: () = assert!(size_of::<What>() <= 112);

/// The sends of one batch took effect.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SendsOk {
    /// The records' ids, in log order.
    pub uids: Vec<Uid>,
    pub partition: TopicPartition,
    /// The offset of the first record, if the acknowledgement includes one.
    pub base_offset: Option<Offset>,
    /// The `acks` setting with which the batch was sent.
    pub acks: Acks,
}

impl SendsOk {
    /// The offset of the batch's `nth` record, counted from 0.
    pub fn offset(&self, nth: usize) -> Option<Offset> {
        Some(self.base_offset?.plus(nth as i64))
    }
}

/// The send did not take effect and never will.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SendFailed {
    pub uid: Uid,
    /// The target partition, if the producer had chosen one.
    pub partition: Option<TopicPartition>,
    /// The error that the producer reported.
    pub error: ErrorCode,
}

/// The send may have taken effect, or may still.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SendUnknown {
    pub uid: Uid,
    /// The target partition, if the producer had chosen one.
    pub partition: Option<TopicPartition>,
    /// The error that the producer reported, or [`ErrorCode::UnknownServerError`] if its process died first.
    pub error: ErrorCode,
}

/// A program called `seek` with an explicit offset.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SeekInvoked {
    pub partition: TopicPartition,
    pub to: Offset,
}

/// A program called `seek` with a target that the consumer must look up, such as the end of the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SeekToInvoked {
    pub partition: TopicPartition,
    pub spec: OffsetSpec,
}

/// A program paused or resumed a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Paused {
    pub partition: TopicPartition,
    /// `true` for a pause, `false` for a resume.
    pub is_paused: bool,
}

/// A program finished an attempt to process a record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ProcessEnded {
    pub processing: Processing,
    pub outcome: ProcessOutcome,
}

/// An offset commit began, either requested by the program or automatic.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CommitInvoked {
    pub group: GroupId,
    /// The offsets to commit: for each partition, the next offset to read.
    pub offsets: Vec<(TopicPartition, Offset)>,
}

/// An offset commit ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CommitEnded {
    pub group: GroupId,
    pub offsets: Vec<(TopicPartition, Offset)>,
    /// The result of the commit. After a retriable error, the commit may still have taken effect.
    pub error: ErrorCode,
}

/// A program called a service.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ServiceCalled {
    pub service: Arc<str>,
    /// The record for which the call was made, if any.
    pub uid: Option<Uid>,
    /// Whether the call took effect.
    pub effect: bool,
    /// Whether the caller got a success.
    pub ok: bool,
}

/// The delivery guarantees that follow from a producer's configuration.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SendGuarantees {
    pub acks: Acks,
    /// Whether a retried batch may be stored twice, because the broker cannot recognise it as a duplicate.
    pub may_duplicate: bool,
    /// Whether a batch may be overtaken by a later one.
    pub may_reorder: bool,
    /// Whether the parts of an oversized batch that was split may be overtaken, which can happen even without retries.
    pub may_reorder_parts: bool,
    /// The time after which a batch fails (`delivery.timeout.ms`).
    pub delivery_timeout: Duration,
    /// The initial and the maximum backoff between attempts to the same leader (`retry.backoff.ms`,
    /// `retry.backoff.max.ms`).
    pub backoffs: (Duration, Duration),
}

impl SendGuarantees {
    pub fn of(config: &ProducerConfig) -> SendGuarantees {
        let in_flight = config.max_in_flight_requests_per_connection;
        let idempotent = config.enable_idempotence && config.acks == AcksSetting::All && in_flight <= 5;
        let may_duplicate = !idempotent && config.retries > 0;
        SendGuarantees {
            acks: match config.acks {
                AcksSetting::None => Acks::None,
                AcksSetting::Leader => Acks::Leader,
                AcksSetting::All => Acks::All,
            },
            may_duplicate,
            may_reorder: may_duplicate && in_flight > 1,
            may_reorder_parts: !idempotent && in_flight > 1,
            delivery_timeout: Duration::from_millis(config.delivery_timeout_ms),
            backoffs: (
                Duration::from_millis(config.retry_backoff_ms),
                Duration::from_millis(config.retry_backoff_max_ms),
            ),
        }
    }

    /// The minimum backoff after `attempt` if the leader is unchanged. It doubles with each attempt, less 20 % for
    /// jitter (KIP-580).
    pub fn min_backoff(&self, attempt: u32) -> Duration {
        let (first, longest) = self.backoffs;
        let doubled = first.saturating_mul(1_u32.checked_shl(attempt.saturating_sub(1)).unwrap_or(u32::MAX));
        (doubled.min(longest.max(first)) * 4 / 5).min(longest)
    }
}

/// An error that a consumer cannot recover from by itself.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ConsumerFailure {
    /// The consumer has no position in a partition, and `auto.offset.reset` is `none`.
    NoPosition(TopicPartition),
    /// The log was truncated below the consumer's position, and `auto.offset.reset` is `none`.
    LogTruncated(TopicPartition, Offset),
    /// The group rejected the consumer, for example with FENCED_INSTANCE_ID, GROUP_MAX_SIZE_REACHED or
    /// INCONSISTENT_GROUP_PROTOCOL.
    JoinRejected(GroupId, ErrorCode),
}

/// A program's attempt to process one record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Processing {
    /// The consumer's group, if it has one.
    pub group: Option<GroupId>,
    pub partition: TopicPartition,
    pub offset: Offset,
    /// The record's id, if it carries one.
    pub uid: Option<Uid>,
    /// The number of this attempt, from 1, counted across all topics that the record has passed through.
    pub attempt: u32,
}

/// The result of one attempt to process a record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ProcessOutcome {
    /// The record was processed successfully.
    Processed,
    /// This attempt failed, and the same program will try again before it moves on.
    WillRetry,
    /// This attempt failed; a copy was acknowledged by the retry topic.
    Retried(Uid),
    /// This attempt failed; a copy was acknowledged by the dead-letter topic.
    DeadLettered(Uid),
    /// This attempt failed, and the program skipped the record.
    Skipped,
}

/// The origin of a record in a retry or dead-letter topic. The program stores it in the record's headers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Hop {
    /// The id of the original record, as a producer sent it.
    pub origin: Uid,
    /// The partition and offset of the record that this one was copied from.
    pub from: (TopicPartition, Offset),
    /// How many attempts were made before this copy.
    pub attempts: u32,
    /// The earliest time at which the record may be retried.
    pub not_before: Option<SimTime>,
    /// Whether the copy is for a dead-letter topic rather than a retry topic.
    pub dead_letter: bool,
}

/// A record as its program sent it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SentRecord {
    pub uid: Uid,
    pub topic: TopicName,
    pub key: Option<Bytes>,
    /// The record's value: the uid, followed by the payload.
    pub value: Option<Bytes>,
    /// A hash of the key, value and headers ([`fingerprint`]).
    pub fingerprint: u32,
    /// A hash of the value without its uid ([`Digests::payload`]), which is equal for all copies of a record.
    pub payload: u32,
    /// The record's origin, if it is a copy in a retry or dead-letter topic.
    pub hop: Option<Box<Hop>>,
    /// Whether the record is a probe, which only tests that the sender can reach the partition after all faults have
    /// ended. Programs never receive probes.
    pub is_probe: bool,
    /// The transaction that the record belongs to, if any.
    pub transaction: Option<TransactionNumber>,
}

/// A record as a consumer received it. Probes are included here, although the consumer hides them from the program.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PolledRecord {
    pub partition: TopicPartition,
    pub offset: Offset,
    /// The epoch of the leader that appended the record.
    pub leader_epoch: LeaderEpoch,
    /// The record's id, if it carries one.
    pub uid: Option<Uid>,
    /// A hash of the key, value and headers ([`fingerprint`]).
    pub fingerprint: u32,
    /// Whether the record is a probe, written at the end of a trial.
    pub is_probe: bool,
}

/// An event that no client call caused: a process started or ended, or a fault began or ended.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub enum Environment {
    /// The process was killed. Its page cache survives.
    Killed,
    /// The machine lost power, and with it all data that was not synced to disk.
    PowerLost {
        /// The number of bytes that were not synced.
        lost_bytes: u64,
    },
    /// The process ended, and its disk was replaced with an empty one.
    DiskReplaced {
        /// The total size of the files on the old disk.
        lost_bytes: u64,
    },
    /// A batch on the node's disk was damaged.
    BatchDamaged {
        /// The partition whose log has the batch.
        partition: TopicPartition,
        /// The offset of the batch's first record.
        offset: Offset,
    },
    /// The node halted because it read a damaged batch. It is restarted automatically.
    DamageFound,
    /// The process started or restarted.
    Started,
    /// The process was paused.
    Paused,
    /// The process resumed after a pause.
    Resumed,
    /// The node halted itself.
    Halted,
    /// The node halted because its disk failed.
    DiskFailed {
        /// The number of bytes that the node wrote after the failure, all of which are lost.
        lost_bytes: u64,
    },
    /// The node halted because its disk is full.
    DiskFull {
        /// The disk's capacity in bytes.
        disk_size: u64,
        /// The number of bytes that the node wrote after the disk had filled, all of which are lost.
        lost_bytes: u64,
    },
    /// The program returned, and its process ended.
    Ended,
    /// The program panicked, which ended its process.
    Panicked {
        /// The location of the panic, as `file:line:column`.
        place: String,
        /// The panic's message.
        message: String,
    },
    /// A fault of a network, disk, clock or program began. The fields are its description and its effect.
    FaultBegan(String, Effect),
    /// The fault with this description ended.
    FaultEnded(String),
    /// All faults have ended and all nodes are running. The cluster must now recover.
    Healed,
    /// The fault that has just begun affects only these nodes. Without this event, it may affect any node.
    FaultTargets(Vec<NodeId>),
    /// A fault changes a clock of the node.
    ClockChanged(ClockChange),
    /// A trial with real clients has fallen this far behind real time.
    HostLagged(Duration),
    /// A real process failed. The first line says how, such as "exited with code 1", and any further lines are the end
    /// of its output.
    Failed(String),
    /// The source or the sink of a pipeline was read.
    Listed(Box<Listing>),
    /// A client has added a version to the schema registry.
    SchemaRegistered(Box<sim_schemas::Registration>),
    /// A stopped broker was removed from the cluster, so the trial no longer waits for it to return.
    Left,
    /// The trial is ending, and is about to ask the first real programs to stop for good.
    Stopping,
    /// The command of an invariant has ended.
    InvariantChecked {
        /// The invariant's index in the scenario.
        invariant: usize,
        /// `Ok(None)` if the invariant holds, `Ok(Some(message))` if it is violated, and `Err` if the command failed to
        /// run.
        violation: Result<Option<String>, String>,
    },
    /// One of the scenario's HTTP requests has ended.
    RequestEnded(Box<crate::requests::RequestResult>),
    /// A fault briefly stalls one thread of a real program.
    ThreadStalled(Box<ThreadStall>),
    /// Something has happened on the disk of a real program.
    Disk(Box<crate::disks::DiskEvent>),
    /// A built-in database was dumped, to look for inputs that have no output.
    StoreListed {
        /// The database's node.
        server: NodeId,
        /// The contents of the database's tables, or the query's error.
        output: Result<String, String>,
    },
    /// An autoscaler has changed its desired number of workers.
    Scaled(Box<Scaling>),
    /// A worker's process ended because its autoscaler scaled down, so the trial no longer waits for it to return.
    ScaledAway {
        /// The number of pods left in the worker's deployment.
        pods: u32,
    },
}

/// A line of a real program's standard output or standard error. It is not part of the history.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Printed {
    /// When the line was read.
    pub time: SimTime,
    /// The program instance, such as `billing/1`.
    pub program: String,
    /// The line, without its line break.
    pub text: String,
}

impl Printed {
    /// A race report's two stack traces end within this many lines of its start.
    pub const RACE_REPORT_LINES: usize = 300;

    /// If this line starts a race detector's report, returns the length of any prefix added by a wrapper, and the kind
    /// of problem.
    pub fn race_report(&self) -> Option<(usize, &str)> {
        if let Some(prefix) = self.text.strip_suffix("WARNING: DATA RACE") {
            return Some((prefix.len(), "data race"));
        }
        let (prefix, rest) = self.text.split_once("WARNING: ThreadSanitizer: ")?;
        let (kind, _) = rest.split_once(" (pid=")?;
        // Ignore thread leaks, which harm no record.
        (kind != "thread leak").then_some((prefix.len(), kind))
    }
}

/// The output of the command or query that lists the source or the sink of a pipeline.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct Listing {
    /// The pipeline's index in the scenario.
    pub pipeline: usize,
    /// `true` for the pipeline's source, `false` for its sink.
    pub is_source: bool,
    /// The command's standard output, or its error.
    pub output: Result<String, String>,
}

impl Environment {
    /// Whether the event only supplies details for the checks. Such events are omitted from traces and from the history
    /// that users see.
    #[must_use]
    pub fn is_detail(&self) -> bool {
        if let Environment::Disk(event) = self {
            return !matches!(**event, crate::disks::DiskEvent::PowerLost { .. });
        }
        matches!(
            self,
            Environment::FaultTargets(_)
                | Environment::ClockChanged(_)
                | Environment::Listed(_)
                | Environment::StoreListed { .. }
                | Environment::InvariantChecked { .. }
                | Environment::RequestEnded(_)
                | Environment::SchemaRegistered(_)
                | Environment::Stopping
        )
    }
}

/// What a fault does to a clock.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum ClockChange {
    /// The wall clock jumps by this many nanoseconds.
    Jump(i64),
    /// From now on, the wall clock gains this many microseconds per second.
    WallDrift(i64),
    /// From now on, the monotonic clock gains this many microseconds per second.
    MonotonicDrift(i64),
}

/// A period in which a clock runs at a constant rate.
#[derive(Clone, Copy, Debug)]
pub struct ClockPeriod {
    pub from: SimTime,
    /// The clock's reading at `from`, in nanoseconds since the Unix epoch.
    pub reading: u64,
    /// Clock nanoseconds per simulated nanosecond, in fixed point with `FRACTION_BITS` fractional bits.
    pub rate: u64,
}

/// The category of a fault's effect, which determines what the checks allow while the fault is active.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub enum Effect {
    /// Messages or disks are slow, or connections break.
    Disturbance,
    /// Nodes are cut off from others in both directions.
    Isolation,
    /// A program stops polling. Its consumer keeps running, so no other node notices.
    IdleProgram,
    /// Clocks are wrong.
    WrongClock,
    /// Clients get metadata that lacks a topic.
    WrongMetadata,
}

/// Hashes of a record's contents, computed in one pass.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Digests {
    /// A hash of the key, value and headers.
    pub fingerprint: u32,
    /// A hash of the value without its first eight bytes, which hold the uid.
    pub payload: u32,
}

impl Digests {
    /// Hashes each part with XXH3. This is independent of the batch's CRC, so it also detects corruption that leaves
    /// the CRC valid.
    #[inline(always)]
    pub fn of(key: Option<&[u8]>, value: Option<&[u8]>, headers: &[Header]) -> Digests {
        let (uid, payload) = match value.and_then(|value| value.split_first_chunk::<8>()) {
            Some((uid, payload)) => (u64::from_be_bytes(*uid), Some(payload)),
            None => (0, value),
        };
        let payload = hash_part(payload);
        let mut digest = DigestHasher::new();
        digest.write_u64(payload);
        digest.write_u64(uid);
        digest.write_u64(hash_part(key));
        for header in headers {
            digest.write_u64(hash_part(Some(&header.key)));
            digest.write_u64(hash_part(header.value.as_deref()));
        }
        Digests {
            fingerprint: digest.finish() as u32,
            payload: payload as u32,
        }
    }
}

#[inline(always)]
fn hash_part(part: Option<&[u8]>) -> u64 {
    match part {
        Some(part) => xxh3_64(part),
        None => 0,
    }
}

/// A digest of key, value and headers ([`Digests::fingerprint`]).
#[inline(always)]
pub fn fingerprint(key: Option<&[u8]>, value: Option<&[u8]>, headers: &[Header]) -> u32 {
    Digests::of(key, value, headers).fingerprint
}

/// A way in which a node mishandled the response to a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ResponseAnomaly {
    /// The response came after the response to a later request on the same connection.
    Overtaken,
    /// There was no response by the time the client gave up on the connection. Holds the request's API and how long it
    /// had waited.
    Unanswered(ApiKey, Duration),
    /// The node reported a timeout too early. Holds the request's API, the time that had actually passed, and the
    /// request's timeout.
    TimedOutEarly(ApiKey, Duration, Duration),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_rounded_in_sentences_and_precise_in_traces() {
        let time = SimTime(35_065_504_992);
        assert_eq!(time.to_string(), "35.066 s");
        assert_eq!(time.precise().to_string(), "35.065504s");
    }

    /// Ported from Kafka's `ExponentialBackoffTest`: each backoff doubles up to the maximum, with 20 % jitter.
    #[test]
    fn pauses_between_attempts_grow() {
        let backoffs = |config| {
            let guarantees = SendGuarantees::of(&config);
            [1, 2, 3, 4, 5, 40].map(|attempt| guarantees.min_backoff(attempt).as_millis())
        };
        assert_eq!(backoffs(ProducerConfig::default()), [80, 160, 320, 640, 800, 800]);
        let none = ProducerConfig {
            retry_backoff_ms: 0,
            ..ProducerConfig::default()
        };
        assert_eq!(backoffs(none), [0; 6]);
    }
}
