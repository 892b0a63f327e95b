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
pub(crate) use crate::model::locate::LocatedBatch;
pub(crate) use crate::model::reads::Poll;
pub(crate) use crate::model::share::{DeadLetter, ShareExchange, SharePartition};
pub(crate) use crate::model::wire::{Connection, Exchange};
pub(crate) use crate::model::{
    Append, Batch, Context, FollowerFetch, Log, Model, Partition, Proposal, Quorum, QuorumRoleChange, Recovered,
    Registration, ReplicaRef, ReplicaSet, Restart, RoleChange, StateChange, Truncation, Watermark,
};
pub(crate) use crate::policy::EvidenceLevel;
pub(crate) use sim_events::history::{At, CommitEnded, PolledRecord, ProcessEnded, Processing};
pub(crate) use sim_events::history::{Entry, Link, ResponseAnomaly, ShareEvent, Traffic};

/// Reports a violation in a replica, log, partition or the quorum. Takes the check, the category that groups findings
/// with the same cause, and a format string that follows the subject's name. The text is formatted only if the finding
/// is kept.
macro_rules! violation {
    ($ctx:ident, $subject:expr, $check:expr => $shape:expr, $($text:tt)+) => {
        $subject.violation($ctx, $check, $shape, || format!($($text)+))
    };
}
pub(crate) use violation;

/// Declares each hook as a no-op method of [`Rule`], and as a method of the rule list that calls it on every enabled rule.
/// The calls are static, so a rule costs nothing for the hooks that it leaves out.
macro_rules! hooks {
    ($($(#[$doc:meta])* fn $hook:ident($($arg:ident: $type:ty),* $(,)?);)*) => {
        /// Checks one property, or a few that share state.
        ///
        /// A rule implements only the hooks that it needs. It reads the model, keeps private state in its own fields,
        /// and reports findings through the context. Unless a hook says otherwise, the model already reflects the
        /// event.
        #[allow(unused_variables)]
        pub(crate) trait Rule: Default {
            /// The evidence that the rule needs.
            const EVIDENCE: EvidenceLevel;

            /// Creates the rule's initial state.
            fn new(contract: &Contract) -> Self {
                Self::default()
            }

            $($(#[$doc])* #[inline] fn $hook(&mut self, ctx: &mut Context<'_>, $($arg: $type),*) {})*
        }

        /// Expands to one method per hook, which forwards the call with `each_rule!`.
        macro_rules! forward_hooks {
            () => {
                $(#[inline] pub fn $hook(&mut self, ctx: &mut Context<'_>, $($arg: $type),*) {
                    each_rule!(ctx, self.$hook(ctx, $($arg),*));
                })*
            };
        }
        pub(crate) use forward_hooks;
    };
}

hooks! {
    /// Like `event`, but called before the model reflects the event.
    fn before_event(model: &Model, event: &Event);
    /// A node traced an event. Events that occur for every batch or commit go only to their dedicated hooks (see
    /// `route_event`).
    fn event(model: &Model, event: &Event);
    /// Like `entry`, but called before the model reflects the entry.
    fn before_entry(model: &Model, entry: &Entry);
    /// The history has a new entry, other than the start of a send or the processing of a record.
    fn entry(model: &Model, entry: &Entry);
    /// Called about once a second. `awaited` are the consumers that programs are waiting for, and `hindered` the nodes
    /// affected by a fault.
    fn tick(model: &Model, awaited: &[NodeId], hindered: &[NodeId]);
    /// Called before `tick` during a calm period. Timer rules report only here.
    fn calm_tick(model: &Model, calm: Calm);
    /// Like `calm_tick`, but also called during throttling. For the timer rules that check throttles.
    fn fault_free_tick(model: &Model, calm: Calm);
    /// The trial has ended.
    fn finish(model: &Model, end: &Finish<'_>);
    /// A node was woken `wakes` times within a second without doing anything.
    fn spins(model: &Model, wakes: u32);
    /// A node's response to this client was missing, out of order or otherwise wrong, as `how` says.
    fn neglected(model: &Model, client: NodeId, how: ResponseAnomaly);
    /// A node reported offsets as flushed that its disk has not synced.
    fn not_durable(model: &Model, partition: TopicPartition, offsets: &Range<Offset>);

    fn batch_sent(model: &Model, event: &BatchSent);
    fn batch_completed(model: &Model, event: &BatchCompleted);
    fn fetch_served(model: &Model, event: &FetchServed);

    /// A restarted node opened a log. The hooks that start with `log_` also cover the metadata log.
    fn log_recovered(log: Log<'_>, found: &Recovered<'_>);
    fn log_appended(log: Log<'_>, append: &Append<'_>);
    fn log_flushed(log: Log<'_>, to: Offset);
    fn log_high_watermark(log: Log<'_>, to: Offset);

    // In these hooks, the context's node hosts the replica. See `Update` for the arguments.
    fn restarted(replica: ReplicaRef<'_>, before: &Restart<'_>);
    fn appended(replica: ReplicaRef<'_>, append: &Append<'_>);
    fn truncated(replica: ReplicaRef<'_>, truncation: &Truncation<'_>);
    fn flushed(replica: ReplicaRef<'_>);
    fn replica_removed(replica: ReplicaRef<'_>);
    fn start_raised(replica: ReplicaRef<'_>, event: &LogStartRaised, before: Offset);
    fn segment_cleaned(replica: ReplicaRef<'_>, event: &SegmentCleaned, removed: &[Offset]);
    fn cleaning_ended(replica: ReplicaRef<'_>, from: Offset);
    fn state_rebuilt(replica: ReplicaRef<'_>, state: &LogState);
    fn role_changed(replica: ReplicaRef<'_>, change: &RoleChange<'_>);
    fn high_watermark_changed(replica: ReplicaRef<'_>, change: &Watermark<'_>);
    /// The leader of `epoch` added the batches with these indexes to the committed log.
    fn committed(leader: ReplicaRef<'_>, epoch: LeaderEpoch, batches: &Range<usize>);
    fn follower_fetched(leader: ReplicaRef<'_>, fetch: &FollowerFetch<'_>);
    fn isr_proposed(leader: ReplicaRef<'_>, new: Proposal, pending: Option<Proposal>);
    fn isr_settled(leader: ReplicaRef<'_>, adopted: Option<(PartitionEpoch, ReplicaSet)>);
    fn produce_responded(leader: ReplicaRef<'_>, response: &ProduceAnswered);
    fn marker_appended(model: &Model, leader: ReplicaRef<'_>, batch: &RecordBatch, marker: EndTxnMarker);
    /// Called after `committed`, for each newly committed batch that is transactional or a marker.
    fn transaction_batch(model: &Model, partition: &Partition, batch: &Batch);

    /// The controller committed a partition's state. The context's node is the first to apply it.
    fn partition_changed(model: &Model, change: &StateChange<'_>);
    /// The controller committed a broker's registration. The context's node is the first to apply it.
    fn broker_changed(model: &Model, event: &BrokerChanged, before: Option<Registration>);

    // In these hooks, the context's node is a voter or an observer. See `QuorumUpdate` for the arguments.
    fn quorum_role_changed(quorum: &Quorum, change: &QuorumRoleChange<'_>);
    fn vote_stored(quorum: &Quorum, event: &VoteStored, before: LeaderEpoch);
    fn metadata_appended(quorum: &Quorum, append: &Append<'_>);
    fn metadata_truncated(quorum: &Quorum, truncation: &Truncation<'_>);
    fn metadata_high_watermark(model: &Model, change: &Watermark<'_>);
    fn metadata_applied(model: &Model, event: &MetadataApplied);
    fn metadata_diverged(quorum: &Quorum, offset: Offset);

    // In the group hooks below, the model does not reflect the event yet.
    /// A coordinator accepted the offset of one partition, outside of a transaction.
    fn offset_committed(model: &Model, group: &Group, commit: &Commit, event: &OffsetCommitted);
    /// A coordinator or a member traced a group event other than a commit. `term` is `None` unless the node coordinates
    /// the group.
    fn group_event(model: &Model, group: &Group, term: Option<Term>, event: &Event);
    fn position_reset(model: &Model, event: &PositionReset);
    fn process_begun(model: &Model, group: &Group, processing: &Processing);
    fn process_ended(model: &Model, group: &Group, ended: &ProcessEnded);
    fn commit_ended(model: &Model, group: &Group, commit: &CommitEnded);

    // Share groups, with simulated and with real clients. The model does not reflect these events yet.
    /// The context's node, a partition leader, changed a share partition.
    fn share_changed(model: &Model, share: &SharePartition, change: &SharePartitionChange);
    /// A record of the share state topic was committed, at most one tick ago.
    fn share_stored(model: &Model, share: &SharePartition, write: &ShareStateWritten);
    fn share_step(model: &Model, event: &ShareEvent);
    fn share_request_sent(model: &Model, request: &Request);
    fn share_response_sent(model: &Model, exchange: ShareExchange<'_>);
    fn share_response_received(model: &Model, exchange: ShareExchange<'_>);

    /// A dead letter written by a broker was appended to `log`.
    fn dead_letter_appended(model: &Model, log: TopicPartition, letter: &DeadLetter);
    /// A group became stable at `at`, and all of its members and their assignments are known.
    fn group_settled(model: &Model, group: &Group, at: At, epoch: GroupEpoch);
    /// A poll returned this run of records of one partition.
    fn polled(model: &Model, records: &[PolledRecord], poll: &Poll);
    /// Called for each committed batch in commit order, once it has been matched to its sends: at the end of the trial,
    /// or before the batch is forgotten.
    fn batch_located(model: &Model, located: &LocatedBatch);
    /// Called after all batches have been matched to their sends, and before `finish`. Unless `is_drained`, records may
    /// still have been in flight.
    fn sends_located(model: &Model, is_drained: bool);

    // In these hooks, the context's node is the connection's client. Produce and Fetch traffic may reach them out of
    // order, before events that happened earlier.
    fn connecting(model: &Model, connection: &Connection);
    fn request_sent(model: &Model, connection: &Connection, request: &Request);
    fn request_read(model: &Model, exchange: &Exchange);
    fn response_sent(model: &Model, exchange: &Exchange, response: &Response);
    fn response_received(model: &Model, exchange: &Exchange, response: &Response);
    /// The client closed a connection, or learned that it is broken.
    fn disconnected(model: &Model, connection: &Connection);

    /// Called for all traffic of simulated and real clients, if the cluster has an authorizer.
    fn authorized_traffic(model: &Model, link: Link, traffic: Traffic<'_>);

    // These hooks are called only in trials judged from the wire, before the model reflects the traffic. The context's
    // node is the client.
    fn client_requested(model: &Model, request: &Request);
    /// A broker responded. `sent_request` is the request and its send time, or `None` for Produce.
    fn broker_responded(model: &Model, sent_request: Option<(At, &Request)>, response: &Response);
    /// The client received the response of `server` to a request other than Produce, which it sent at `sent`.
    fn client_received(model: &Model, server: NodeId, sent: At, request: &Request, response: &Response);

    // These hooks get only requests other than Produce and Fetch, and the context's node is the client. Most traffic
    // skips them, so prefer them where they suffice.
    fn control_request_sent(model: &Model, connection: &Connection, request: &Request);
    fn control_request_read(model: &Model, exchange: &Exchange);
    fn control_response_sent(model: &Model, exchange: &Exchange, response: &Response);
    fn control_response_received(model: &Model, exchange: &Exchange, response: &Response);
    fn group_request_sent(model: &Model, request: &Request);
    fn group_response_sent(model: &Model, exchange: GroupExchange<'_>, response: &Response);
    fn group_response_received(model: &Model, request: &Request, response: &Response);
}
