//! What a rule is, and the events that it can subscribe to.

// The types of the hooks are re-exported for the expansion of `forward_hooks!`.
pub(crate) use core::ops::Range;

pub(crate) use broker_core::protocol::{EndTxnMarker, RecordBatch, Request, Response};
pub(crate) use broker_core::trace::{BatchCompleted, BatchSent, FetchServed, OffsetCommitted, PositionReset};
pub(crate) use broker_core::trace::{
    BrokerChanged, Event, LogStartRaised, LogState, MetadataApplied, ProduceAnswered, SegmentCleaned, VoteStored,
};
pub(crate) use broker_core::trace::{SharePartitionChange, ShareStateWritten};
pub(crate) use broker_core::types::GroupEpoch;
pub(crate) use broker_core::types::{LeaderEpoch, NodeId, Offset, PartitionEpoch, TopicPartition};

pub(crate) use crate::Finish;
pub(crate) use crate::calm::Calm;
pub(crate) use crate::contract::Contract;
pub(crate) use crate::model::groups::Group;
pub(crate) use crate::model::groups::commit::Commit;
pub(crate) use crate::model::groups::coordinators::Term;
pub(crate) use crate::model::groups::sessions::GroupExchange;
pub(crate) use crate::model::placement::PlacedBatch;
pub(crate) use crate::model::reads::Poll;
pub(crate) use crate::model::share::{DeadLetter, ShareExchange, SharePartition};
pub(crate) use crate::model::wire::{Connection, Exchange};
pub(crate) use crate::model::{
    Append, Batch, FollowerFetch, Log, Model, Partition, Proposal, Quorum, QuorumRoleChange, Recovered, Registration,
    ReplicaRef, ReplicaSet, Restart, RoleChange, Scene, StateChange, Truncation, Watermark,
};
pub(crate) use crate::policy::Tier;
pub(crate) use sim_events::history::{At, CommitEnded, PolledRecord, ProcessEnded, Processing};
pub(crate) use sim_events::history::{Entry, Link, Neglect, ShareEvent, Traffic};

/// Reports a violation in a replica, a log, a partition or the quorum: the check, the shape that groups findings of one
/// cause, and a format string that continues the name of the subject. It is only formatted if the finding is kept.
macro_rules! violation {
    ($scene:ident, $subject:expr, $check:expr => $shape:expr, $($text:tt)+) => {
        $subject.violation($scene, $check, $shape, || format!($($text)+))
    };
}
pub(crate) use violation;

/// Declares each hook as a no-op method of [`Rule`], and as a method of the rule list that calls it on every enabled rule.
/// The calls are static, so a rule costs nothing for the hooks that it leaves out.
macro_rules! hooks {
    ($($(#[$doc:meta])* fn $hook:ident($($arg:ident: $type:ty),* $(,)?);)*) => {
        /// One property, or a few that share their state.
        ///
        /// A rule implements the hooks that it needs. It reads the model, keeps what only it needs in its own fields,
        /// and reports to the scene. Unless a hook says otherwise, the model already reflects the event.
        #[allow(unused_variables)]
        pub(crate) trait Rule: Default {
            /// The evidence that it needs.
            const EVIDENCE: Tier;

            /// Its state at the start of a trial.
            fn new(contract: &Contract) -> Self {
                Self::default()
            }

            $($(#[$doc])* #[inline] fn $hook(&mut self, scene: &mut Scene<'_>, $($arg: $type),*) {})*
        }

        /// Expands to a method for each hook, which passes it on with `each_rule!`.
        macro_rules! forward_hooks {
            () => {
                $(#[inline] pub fn $hook(&mut self, scene: &mut Scene<'_>, $($arg: $type),*) {
                    each_rule!(scene, self.$hook(scene, $($arg),*));
                })*
            };
        }
        pub(crate) use forward_hooks;
    };
}

hooks! {
    /// The same as `fact`, before the model reflects it.
    fn before_fact(model: &Model, event: &Event);
    /// A node traced a fact. Those that occur for every batch or commit only go to their own hooks (see `route_fact`).
    fn fact(model: &Model, event: &Event);
    /// The same as `entry`, before the model reflects it.
    fn before_entry(model: &Model, entry: &Entry);
    /// The history has a new entry, other than the start of a send or the processing of a record.
    fn entry(model: &Model, entry: &Entry);
    /// About a second has passed. Programs wait for the `awaited` consumers, and a fault affects the `hindered` nodes.
    fn tick(model: &Model, awaited: &[NodeId], hindered: &[NodeId]);
    /// Before `tick`, in a calm period. Timers report only here.
    fn calm_tick(model: &Model, calm: Calm);
    /// The same for the timers of throttles, for which throttling does not end the period.
    fn fault_free_tick(model: &Model, calm: Calm);
    /// The trial has ended.
    fn finish(model: &Model, end: &Finish<'_>);
    /// A node was woken this often within a second without doing anything.
    fn spins(model: &Model, wakes: u32);
    /// A node mishandled a request of this client.
    fn neglected(model: &Model, client: NodeId, how: Neglect);
    /// A node reported offsets as flushed that its disk has not synced.
    fn not_durable(model: &Model, partition: TopicPartition, offsets: &Range<Offset>);

    fn batch_sent(model: &Model, fact: &BatchSent);
    fn batch_completed(model: &Model, fact: &BatchCompleted);
    fn fetch_served(model: &Model, fact: &FetchServed);

    /// A restarted node opened a log. The hooks that start with `log_` also cover the metadata log.
    fn log_recovered(log: Log<'_>, found: &Recovered<'_>);
    fn log_appended(log: Log<'_>, append: &Append<'_>);
    fn log_flushed(log: Log<'_>, to: Offset);
    fn log_high_watermark(log: Log<'_>, to: Offset);

    // The scene's node is the replica's. See `Update` for the arguments.
    fn restarted(replica: ReplicaRef<'_>, before: &Restart<'_>);
    fn appended(replica: ReplicaRef<'_>, append: &Append<'_>);
    fn truncated(replica: ReplicaRef<'_>, truncation: &Truncation<'_>);
    fn flushed(replica: ReplicaRef<'_>);
    fn replica_removed(replica: ReplicaRef<'_>);
    fn start_raised(replica: ReplicaRef<'_>, fact: &LogStartRaised, before: Offset);
    fn segment_cleaned(replica: ReplicaRef<'_>, fact: &SegmentCleaned, removed: &[Offset]);
    fn cleaning_ended(replica: ReplicaRef<'_>, from: Offset);
    fn state_rebuilt(replica: ReplicaRef<'_>, state: &LogState);
    fn role_changed(replica: ReplicaRef<'_>, change: &RoleChange<'_>);
    fn high_watermark_changed(replica: ReplicaRef<'_>, change: &Watermark<'_>);
    /// The leader of `epoch` added the batches with these indexes to the ledger.
    fn committed(leader: ReplicaRef<'_>, epoch: LeaderEpoch, batches: &Range<usize>);
    fn follower_fetched(leader: ReplicaRef<'_>, fetch: &FollowerFetch<'_>);
    fn isr_proposed(leader: ReplicaRef<'_>, new: Proposal, pending: Option<Proposal>);
    fn isr_settled(leader: ReplicaRef<'_>, adopted: Option<(PartitionEpoch, ReplicaSet)>);
    fn produce_answered(leader: ReplicaRef<'_>, answer: &ProduceAnswered);
    fn marker_appended(model: &Model, leader: ReplicaRef<'_>, batch: &RecordBatch, marker: EndTxnMarker);
    /// After `committed`, for each of those batches that is transactional or a marker.
    fn transaction_batch(model: &Model, partition: &Partition, batch: &Batch);

    /// The controller committed a partition's state. The scene's node is the first to apply it.
    fn partition_changed(model: &Model, change: &StateChange<'_>);
    /// The same for a broker's registration.
    fn broker_changed(model: &Model, fact: &BrokerChanged, before: Option<Registration>);

    // The scene's node is a voter or an observer. See `QuorumUpdate` for the arguments.
    fn quorum_role_changed(quorum: &Quorum, change: &QuorumRoleChange<'_>);
    fn vote_stored(quorum: &Quorum, fact: &VoteStored, before: LeaderEpoch);
    fn metadata_appended(quorum: &Quorum, append: &Append<'_>);
    fn metadata_truncated(quorum: &Quorum, truncation: &Truncation<'_>);
    fn metadata_high_watermark(model: &Model, change: &Watermark<'_>);
    fn metadata_applied(model: &Model, fact: &MetadataApplied);
    fn metadata_diverged(quorum: &Quorum, offset: Offset);

    // The model does not reflect these events yet.
    /// A coordinator accepted the offset of one partition, outside of a transaction.
    fn offset_committed(model: &Model, group: &Group, commit: &Commit, fact: &OffsetCommitted);
    /// A coordinator or a member traced another fact about a group. `term` is `None` unless the node coordinates the group.
    fn group_fact(model: &Model, group: &Group, term: Option<Term>, event: &Event);
    fn position_reset(model: &Model, fact: &PositionReset);
    fn process_begun(model: &Model, group: &Group, processing: &Processing);
    fn process_ended(model: &Model, group: &Group, ended: &ProcessEnded);
    fn commit_ended(model: &Model, group: &Group, commit: &CommitEnded);

    // Share groups, with simulated and with real clients. The model does not reflect these events yet.
    /// The scene's node, a leader, changed a share partition.
    fn share_changed(model: &Model, share: &SharePartition, change: &SharePartitionChange);
    /// A record of the state topic has been committed, up to a tick ago.
    fn share_stored(model: &Model, share: &SharePartition, write: &ShareStateWritten);
    fn share_step(model: &Model, event: &ShareEvent);
    fn share_request_sent(model: &Model, request: &Request);
    fn share_response_sent(model: &Model, exchange: ShareExchange<'_>);
    fn share_response_received(model: &Model, exchange: ShareExchange<'_>);

    /// A broker's dead letter was appended to `log`.
    fn dead_letter_appended(model: &Model, log: TopicPartition, letter: &DeadLetter);
    /// A group became stable at `at`, and all of its members and their assignments are known.
    fn group_settled(model: &Model, group: &Group, at: At, epoch: GroupEpoch);
    /// A poll returned this run of records of one partition.
    fn polled(model: &Model, records: &[PolledRecord], poll: &Poll);
    /// At the end of the trial, for each committed batch in commit order.
    fn batch_placed(model: &Model, placed: &PlacedBatch);
    /// After that, before `finish`. Unless `is_drained`, records may still have been on their way.
    fn sends_placed(model: &Model, is_drained: bool);

    // The scene's node is the connection's client. Produce and Fetch traffic may be seen before earlier facts.
    fn connecting(model: &Model, connection: &Connection);
    fn request_sent(model: &Model, connection: &Connection, request: &Request);
    fn request_read(model: &Model, exchange: &Exchange);
    fn response_sent(model: &Model, exchange: &Exchange, response: &Response);
    fn response_received(model: &Model, exchange: &Exchange, response: &Response);
    /// The client closed a connection, or learned that it is broken.
    fn disconnected(model: &Model, connection: &Connection);

    /// Under an authorizer: all traffic of simulated and of real clients.
    fn authorized_traffic(model: &Model, link: Link, traffic: Traffic<'_>);

    // Only in a trial that is judged from the wire, and not yet reflected by the model. The scene's node is the client.
    fn client_asked(model: &Model, request: &Request);
    /// A broker responded. `asked` is the request and when it was sent, except for Produce.
    fn client_answered(model: &Model, asked: Option<(At, &Request)>, response: &Response);
    /// The response of `server` reached the client. The request, which is not Produce, was `sent` then.
    fn client_received(model: &Model, server: NodeId, sent: At, request: &Request, response: &Response);

    // Requests other than Produce and Fetch. The scene's node is the client. Most traffic skips these hooks, so prefer
    // them where they suffice.
    fn control_request_sent(model: &Model, connection: &Connection, request: &Request);
    fn control_request_read(model: &Model, exchange: &Exchange);
    fn control_response_sent(model: &Model, exchange: &Exchange, response: &Response);
    fn control_response_received(model: &Model, exchange: &Exchange, response: &Response);
    fn group_request_sent(model: &Model, request: &Request);
    fn group_response_sent(model: &Model, exchange: GroupExchange<'_>, response: &Response);
    fn group_response_received(model: &Model, request: &Request, response: &Response);
}
