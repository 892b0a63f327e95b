//! The list of rules. To add one, implement [`Rule`] and add a line to `rules!`.

use crate::rule::*;
use crate::{
    authorization, client, durability, external, groups, liveness, log, outputs, quorum, replication, settings, share,
    throttling, transactions, wire,
};

/// What callers select a rule by.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct RuleInfo {
    /// Its name.
    pub name: &'static str,
    /// The evidence that it needs.
    pub evidence: Tier,
}

/// Reports what a trial still waits for when it ends. It cannot be switched off.
pub(crate) const SETTLING: &RuleInfo = &RuleInfo {
    name: "settling",
    evidence: Tier::Requests,
};

/// `name | merged: Rule`, where `merged` is the name of a former rule that is now a part of this one.
macro_rules! rules {
    ($($name:ident $(| $merged:ident)*: $rule:ty,)* ; $($retired:ident: $tier:ident,)*) => {
        /// Every rule, in the order in which they see an event. A rule that has absorbed another is listed under both
        /// names, and runs if either is selected. The last names are those of retired rules, and select nothing.
        pub const RULES: &[RuleInfo] = &[$(
            RuleInfo { name: stringify!($name), evidence: <$rule>::EVIDENCE },
            $(RuleInfo { name: stringify!($merged), evidence: <$rule>::EVIDENCE },)*
        )* $(RuleInfo { name: stringify!($retired), evidence: Tier::$tier },)*];

        /// The state of every rule; `None` for one that is switched off.
        pub(crate) struct Rules {
            $(pub $name: Option<$rule>,)*
        }

        impl Rules {
            /// All rules, switched on.
            pub fn new(contract: &Contract) -> Rules {
                Rules { $($name: Some(<$rule as Rule>::new(contract)),)* }
            }

            /// Switches off the rules for which `keep` returns false.
            pub fn retain(&mut self, keep: impl Fn(RuleInfo) -> bool) {
                $(
                    let names = [stringify!($name), $(stringify!($merged),)*];
                    if !names.into_iter().any(|name| keep(RuleInfo { name, evidence: <$rule>::EVIDENCE })) {
                        self.$name = None;
                    }
                )*
            }
        }

        /// Calls a hook on every rule that is switched on.
        macro_rules! each_rule {
            ($scene:ident, $rules:ident.$hook:ident $args:tt) => {
                $(
                    // This store is unconditional, so that the compiler drops it for a rule without the hook.
                    $scene.reporter = &RuleInfo { name: stringify!($name), evidence: <$rule>::EVIDENCE };
                    if let Some(rule) = &mut $rules.$name {
                        rule.$hook $args;
                    }
                )*
            };
        }

        impl Rules {
            forward_hooks!();
        }
    };
}

rules! {
    log_order: log::appends::LogOrder,
    batch_format: log::appends::BatchFormat,
    topic_limits: log::appends::TopicLimits,
    flushes: log::storage::Flushes,
    recovery: log::storage::Recovery,
    disk_space: log::storage::DiskSpace,
    retention_limits: log::retention::RetentionLimits,
    retention_progress: log::retention::RetentionProgress,
    deletions: log::retention::Deletions,
    deleted_unread: log::unread::DeletedUnread,
    compacted_records: log::compaction::CompactedRecords,
    delete_horizons: log::compaction::DeleteHorizons,
    last_producer_batch: log::compaction::LastProducerBatch,
    cleaned_markers: log::compaction::CleanedMarkers,
    cleaner_passes: log::cleaner::CleanerPasses,
    sequences: log::numbering::Sequences,
    log_states: log::producers::LogStates,
    producer_ids: log::producers::ProducerIds,

    epochs: replication::leaders::Epochs,
    adopted_isr: replication::leaders::AdoptedIsr,
    partition_states: replication::isr::PartitionStates,
    fencing_effects: replication::isr::FencingEffects,
    isr_expansion: replication::isr::IsrExpansion,
    high_watermarks: replication::watermark::HighWatermarks,
    checkpoints: replication::watermark::Checkpoints,
    truncations: replication::committed::Truncations,
    committed_prefix: replication::committed::CommittedPrefix,
    leader_completeness: replication::committed::LeaderCompleteness,
    isr_completeness: replication::committed::IsrCompleteness,
    fetch_fencing: replication::requests::FetchFencing,
    acks_all: replication::requests::AcksAll,
    flush_before_ack: replication::requests::FlushBeforeAck,
    redirects: replication::racks::Redirects,
    prompt_commits: replication::progress::PromptCommits,
    isr_shrinking: replication::progress::IsrShrinking,

    elections: quorum::elections::Elections,
    log_matching: quorum::log::LogMatching,
    metadata_commits: quorum::log::MetadataCommits,
    state_machines: quorum::log::StateMachines,
    stable_leadership: quorum::progress::StableLeadership,
    controller_progress: quorum::progress::ControllerProgress,
    clean_shutdown: quorum::progress::CleanShutdown,

    failed_consumers: client::failures::FailedConsumers,
    failed_sends: client::failures::FailedSends,
    polls: client::polls::Polls,
    seeks: client::polls::Seeks,
    truncation_detection: client::polls::TruncationDetection,
    leader_reads: client::reads::LeaderReads,
    producer_acks: client::responses::ProducerAcks,
    responses: client::responses::Responses,
    retries | sends_expire: client::retries::Retries,

    send_outcomes: durability::acks::SendOutcomes,
    observed_offsets: durability::acks::ObservedOffsets,
    content: durability::content::Content,
    key_placement: durability::keys::KeyPlacement,
    send_order: durability::order::SendOrder,

    assignments: groups::assignments::Assignments,
    assignors: groups::assignors::Assignors,
    coordinators: groups::coordinators::Coordinators,
    group_epochs: groups::epochs::GroupEpochs,
    rebalances: groups::epochs::Rebalances,
    idle_groups: groups::fate::IdleGroups,
    group_fencing: groups::fencing::GroupFencing,
    forwarding: groups::forwarding::Forwarding,
    key_order: groups::key_order::KeyOrder,
    fetched_offsets: groups::offsets::FetchedOffsets,
    committed_offsets: groups::offsets::CommittedOffsets,
    deleted_topic_offsets: groups::offsets::DeletedTopicOffsets,
    offset_expiry: groups::offsets::OffsetExpiry,
    ownership: groups::ownership::Ownership,
    early_removals: groups::removals::EarlyRemovals,
    missed_removals: groups::removals::MissedRemovals,
    reprocessing: groups::reprocessing::Reprocessing,
    position_resets: groups::resets::PositionResets,
    skipped_processing: groups::skipping::SkippedProcessing,
    terminal_outcomes: groups::skipping::TerminalOutcomes,

    transaction_states: transactions::states::TransactionStates,
    transaction_coordinators: transactions::coordinators::TransactionCoordinators,
    transaction_responses: transactions::responses::TransactionResponses,
    initializations: transactions::coordinators::Initializations,
    marker_decisions: transactions::markers::MarkerDecisions,
    coordinator_fencing: transactions::markers::CoordinatorFencing,
    marker_effects: transactions::markers::MarkerEffects,
    hanging_transactions: transactions::markers::HangingTransactions,
    last_stable_offsets: transactions::stability::LastStableOffsets,
    stable_reads: transactions::stability::StableReads,
    stable_offsets: transactions::offsets::StableOffsets,
    atomic_offsets: transactions::offsets::AtomicOffsets,
    open_transactions: transactions::progress::OpenTransactions,
    fatal_errors: transactions::failures::FatalErrors,
    transaction_outcomes: transactions::outcomes::TransactionOutcomes,
    transaction_order: transactions::order::TransactionOrder,
    dependency_cycles: transactions::order::DependencyCycles,
    committed_reads: transactions::reads::CommittedReads,
    slow_transactions: transactions::timeouts::SlowTransactions,
    outputs: outputs::Outputs,

    admin_results: wire::admin::AdminResults,
    unexpected_errors: wire::answers::UnexpectedErrors,
    leader_responses: wire::answers::LeaderResponses,
    metadata_responses: wire::answers::MetadataResponses,
    rebalance_callbacks: wire::commits::RebalanceCallbacks,
    clean_close: wire::commits::CleanClose,
    broker_sessions: wire::controller::BrokerSessions,
    controlled_shutdown: wire::controller::ControlledShutdown,
    controller_responses: wire::controller::ControllerResponses,
    fetch_sessions: wire::fetches::FetchSessions,
    fetch_contents: wire::fetches::FetchContents,
    fetch_fairness: wire::fetches::FetchFairness,
    positions: wire::positions::Positions,
    backoffs: wire::spinning::Backoffs,

    fetch_limits: settings::brokers::FetchLimits,
    altered_configs: settings::topics::AlteredConfigs,
    cleanup_policies: settings::topics::CleanupPolicies,
    consumer_limits: settings::consumers::ConsumerLimits,
    producer_limits: settings::producers::ProducerLimits,
    producer_retries: settings::producers::ProducerRetries,

    reassignments: replication::reassignments::Reassignments,
    move_responses: wire::moves::MoveResponses,
    removed_replicas: replication::reassignments::RemovedReplicas,
    throttled_clients: throttling::clients::ThrottledClients,
    throttle_times: throttling::clients::ThrottleTimes,
    replication_throttles: throttling::replicas::ReplicationThrottles,

    outages: liveness::outages::Outages,
    client_stalls: liveness::stalls::clients::ClientStalls,
    group_stalls: liveness::stalls::groups::GroupStalls,
    replica_stalls: liveness::stalls::replicas::ReplicaStalls,

    retried: external::producers::Retried,
    sequence_gaps: external::producers::SequenceGaps,
    hasty_retries: external::producers::HastyRetries,
    commits: external::consumers::Commits,
    owners: external::owners::Owners,
    skips: external::consumers::Skips,
    resets: external::consumers::Resets,
    programs: external::progress::Programs,
    invariants: external::invariants::Invariants,
    rebalance_storms: external::storms::RebalanceStorms,

    share_records: share::records::RecordStates,
    share_locks: share::locks::Locks,
    share_start_offsets: share::start::StartOffsets,
    share_state: share::stored::StoredState,
    share_pruning: share::pruning::Pruning,
    share_redeliveries: share::redelivery::Redeliveries,
    share_responses: share::responses::ShareResponses,
    share_sessions: share::sessions::ShareSessions,
    share_members: share::membership::ShareMembers,
    share_consumers: share::consumers::ShareConsumers,
    share_lifecycles: share::lifecycle::ShareLifecycles,
    share_processing: share::processing::ShareProcessing,
    share_outcomes: share::outcomes::ShareOutcomes,
    access_decisions: authorization::AccessDecisions,
    ;
    // Unit tests of the core cover what these checked.
    rack_placement: Brokers,
    leader_progress: Brokers,
    replication_latency: Brokers,
    cleaner_progress: Brokers,
    transaction_timers: Brokers,
    record_delays: Brokers,
    coordinator_delays: Brokers,
    parked_requests: Brokers,
    broker_heartbeats: Brokers,
    inter_broker_timeouts: Brokers,
    client_timeouts: Clients,
    reconnects: Clients,
    idle_connections: Brokers,
    linger: Clients,
    quorum_timers: Brokers,
}
