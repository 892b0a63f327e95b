//! The list of rules. To add one, implement [`Rule`] and add a line to `rules!`.

use crate::policy::{RuleInfo, RuleKind};
use crate::rule::*;
use crate::{
    authorization, client, durability, external, groups, liveness, log, outputs, quorum, replication, settings, share,
    throttling, transactions, wire,
};

/// The pseudo-rule that reports what is still pending when a trial ends. It cannot be switched off.
pub(crate) const SETTLING: &RuleInfo = &RuleInfo {
    name: "settling",
    kind: RuleKind::Guarantee,
    evidence: EvidenceLevel::Requests,
};

/// The rule under whose name pipelines are judged.
pub(crate) const OUTPUTS: &RuleInfo = &RuleInfo {
    name: "outputs",
    kind: RuleKind::Guarantee,
    evidence: outputs::Outputs::EVIDENCE,
};

/// Declares the rules, each as `name: Kind Type`.
macro_rules! rules {
    ($($name:ident: $kind:ident $rule:ty,)*) => {
        /// Every rule, in the order in which they see an event.
        pub const RULES: &[RuleInfo] = &[$(
            RuleInfo { name: stringify!($name), kind: RuleKind::$kind, evidence: <$rule>::EVIDENCE },
        )*];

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
            ///
            /// Not generic, because the body is expanded for every rule, and each caller would get a copy.
            pub fn retain(&mut self, keep: &dyn Fn(RuleInfo) -> bool) {
                $(
                    if !keep(RuleInfo { name: stringify!($name), kind: RuleKind::$kind, evidence: <$rule>::EVIDENCE }) {
                        self.$name = None;
                    }
                )*
            }
        }

        /// Calls a hook on every rule that is switched on.
        macro_rules! each_rule {
            ($ctx:ident, $rules:ident.$hook:ident $args:tt) => {
                $(
                    // Assigned outside the `if`, so that the compiler can remove all of this for a rule without the
                    // hook.
                    $ctx.reporter =
                        &RuleInfo { name: stringify!($name), kind: RuleKind::$kind, evidence: <$rule>::EVIDENCE };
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
    log_order: SelfCheck log::appends::LogOrder,
    batch_format: SelfCheck log::appends::BatchFormat,
    topic_limits: SelfCheck log::appends::TopicLimits,
    flushes: SelfCheck log::storage::Flushes,
    recovery: SelfCheck log::storage::Recovery,
    disk_space: Guarantee log::storage::DiskSpace,
    retention_limits: SelfCheck log::retention::RetentionLimits,
    retention_progress: Timer log::retention::RetentionProgress,
    deletions: SelfCheck log::retention::Deletions,
    deleted_unread: Guarantee log::unread::DeletedUnread,
    compacted_records: SelfCheck log::compaction::CompactedRecords,
    delete_horizons: SelfCheck log::compaction::DeleteHorizons,
    last_producer_batch: SelfCheck log::compaction::LastProducerBatch,
    cleaned_markers: SelfCheck log::compaction::CleanedMarkers,
    cleaner_passes: SelfCheck log::cleaner::CleanerPasses,
    sequences: SelfCheck log::numbering::Sequences,
    log_states: SelfCheck log::producers::LogStates,
    producer_ids: SelfCheck log::producers::ProducerIds,

    epochs: SelfCheck replication::leaders::Epochs,
    adopted_isr: SelfCheck replication::leaders::AdoptedIsr,
    partition_states: SelfCheck replication::isr::PartitionStates,
    fencing_effects: SelfCheck replication::isr::FencingEffects,
    isr_expansion: SelfCheck replication::isr::IsrExpansion,
    high_watermarks: SelfCheck replication::watermark::HighWatermarks,
    checkpoints: SelfCheck replication::watermark::Checkpoints,
    truncations: SelfCheck replication::committed::Truncations,
    committed_prefix: SelfCheck replication::committed::CommittedPrefix,
    leader_completeness: Guarantee replication::committed::LeaderCompleteness,
    isr_completeness: SelfCheck replication::committed::IsrCompleteness,
    fetch_fencing: SelfCheck replication::requests::FetchFencing,
    acks_all: SelfCheck replication::requests::AcksAll,
    flush_before_ack: SelfCheck replication::requests::FlushBeforeAck,
    redirects: SelfCheck replication::racks::Redirects,
    redirect_delays: Timer replication::racks::RedirectDelays,
    prompt_commits: SelfCheck replication::progress::PromptCommits,
    isr_shrinking: SelfCheck replication::progress::IsrShrinking,

    elections: SelfCheck quorum::elections::Elections,
    log_matching: SelfCheck quorum::log::LogMatching,
    metadata_commits: SelfCheck quorum::log::MetadataCommits,
    state_machines: SelfCheck quorum::log::StateMachines,
    stable_leadership: SelfCheck quorum::progress::StableLeadership,
    controller_progress: SelfCheck quorum::progress::ControllerProgress,
    clean_shutdown: SelfCheck quorum::progress::CleanShutdown,

    failed_consumers: Guarantee client::failures::FailedConsumers,
    failed_sends: Guarantee client::failures::FailedSends,
    polls: Guarantee client::polls::Polls,
    seeks: Guarantee client::polls::Seeks,
    truncation_detection: Guarantee client::polls::TruncationDetection,
    leader_reads: SelfCheck client::reads::LeaderReads,
    producer_acks: SelfCheck client::responses::ProducerAcks,
    responses: SelfCheck client::responses::Responses,
    retries: Guarantee client::retries::Retries,

    send_outcomes: Guarantee durability::acks::SendOutcomes,
    observed_offsets: Guarantee durability::acks::ObservedOffsets,
    content: Guarantee durability::content::Content,
    key_placement: Guarantee durability::keys::KeyPlacement,
    send_order: Guarantee durability::order::SendOrder,

    assignments: SelfCheck groups::assignments::Assignments,
    assignors: SelfCheck groups::assignors::Assignors,
    coordinators: SelfCheck groups::coordinators::Coordinators,
    group_epochs: SelfCheck groups::epochs::GroupEpochs,
    rebalances: Guarantee groups::epochs::Rebalances,
    orphaned_partitions: SelfCheck groups::epochs::OrphanedPartitions,
    idle_groups: Guarantee groups::lag_causes::IdleGroups,
    group_fencing: SelfCheck groups::fencing::GroupFencing,
    forwarding: Guarantee groups::forwarding::Forwarding,
    key_order: Guarantee groups::key_order::KeyOrder,
    fetched_offsets: Guarantee groups::offsets::FetchedOffsets,
    committed_offsets: Guarantee groups::offsets::CommittedOffsets,
    deleted_topic_offsets: SelfCheck groups::offsets::DeletedTopicOffsets,
    offset_expiry: SelfCheck groups::offsets::OffsetExpiry,
    ownership: Guarantee groups::ownership::Ownership,
    early_removals: SelfCheck groups::removals::EarlyRemovals,
    missed_removals: SelfCheck groups::removals::MissedRemovals,
    reprocessing: Guarantee groups::reprocessing::Reprocessing,
    position_resets: Guarantee groups::resets::PositionResets,
    skipped_processing: Guarantee groups::skipping::SkippedProcessing,
    terminal_outcomes: Guarantee groups::skipping::TerminalOutcomes,

    transaction_states: SelfCheck transactions::states::TransactionStates,
    transaction_coordinators: SelfCheck transactions::coordinators::TransactionCoordinators,
    transaction_responses: SelfCheck transactions::responses::TransactionResponses,
    initializations: SelfCheck transactions::coordinators::Initializations,
    marker_decisions: SelfCheck transactions::markers::MarkerDecisions,
    coordinator_fencing: SelfCheck transactions::markers::CoordinatorFencing,
    marker_effects: SelfCheck transactions::markers::MarkerEffects,
    hanging_transactions: Guarantee transactions::markers::HangingTransactions,
    last_stable_offsets: SelfCheck transactions::stability::LastStableOffsets,
    stable_reads: SelfCheck transactions::stability::StableReads,
    stable_offsets: SelfCheck transactions::offsets::StableOffsets,
    atomic_offsets: SelfCheck transactions::offsets::AtomicOffsets,
    open_transactions: Guarantee transactions::progress::OpenTransactions,
    fatal_errors: Guarantee transactions::failures::FatalErrors,
    transaction_outcomes: Guarantee transactions::outcomes::TransactionOutcomes,
    transaction_order: Guarantee transactions::order::TransactionOrder,
    dependency_cycles: Guarantee transactions::order::DependencyCycles,
    committed_reads: Guarantee transactions::reads::CommittedReads,
    slow_transactions: Guarantee transactions::timeouts::SlowTransactions,
    outputs: Guarantee outputs::Outputs,

    admin_results: SelfCheck wire::admin::AdminResults,
    unexpected_errors: SelfCheck wire::responses::UnexpectedErrors,
    leader_responses: SelfCheck wire::responses::LeaderResponses,
    metadata_responses: SelfCheck wire::responses::MetadataResponses,
    rebalance_callbacks: SelfCheck wire::commits::RebalanceCallbacks,
    clean_close: SelfCheck wire::commits::CleanClose,
    broker_sessions: SelfCheck wire::controller::BrokerSessions,
    controlled_shutdown: SelfCheck wire::controller::ControlledShutdown,
    controller_responses: SelfCheck wire::controller::ControllerResponses,
    fetch_sessions: SelfCheck wire::fetches::FetchSessions,
    fetch_contents: SelfCheck wire::fetches::FetchContents,
    fetch_fairness: SelfCheck wire::fetches::FetchFairness,
    positions: SelfCheck wire::positions::Positions,
    backoffs: SelfCheck wire::spinning::Backoffs,

    fetch_limits: SelfCheck settings::brokers::FetchLimits,
    altered_configs: SelfCheck settings::topics::AlteredConfigs,
    cleanup_policies: SelfCheck settings::topics::CleanupPolicies,
    consumer_limits: SelfCheck settings::consumers::ConsumerLimits,
    producer_limits: SelfCheck settings::producers::ProducerLimits,
    producer_retries: SelfCheck settings::producers::ProducerRetries,

    reassignments: SelfCheck replication::reassignments::Reassignments,
    move_responses: SelfCheck wire::reassignments::ReassignmentResponses,
    removed_replicas: SelfCheck replication::reassignments::RemovedReplicas,
    throttled_clients: SelfCheck throttling::clients::ThrottledClients,
    throttle_times: Timer throttling::clients::ThrottleTimes,
    replication_throttles: SelfCheck throttling::replicas::ReplicationThrottles,

    outages: Guarantee liveness::outages::Outages,
    client_stalls: Guarantee liveness::stalls::clients::ClientStalls,
    group_stalls: Guarantee liveness::stalls::groups::GroupStalls,
    replica_stalls: Guarantee liveness::stalls::replicas::ReplicaStalls,

    retried: Guarantee external::producers::Retried,
    sequence_gaps: Guarantee external::producers::SequenceGaps,
    hasty_retries: Guarantee external::producers::HastyRetries,
    commits: Guarantee external::consumers::Commits,
    owners: Guarantee external::owners::Owners,
    skips: Guarantee external::consumers::Skips,
    resets: Guarantee external::consumers::Resets,
    programs: Guarantee external::progress::Programs,
    invariants: Guarantee external::invariants::Invariants,
    rebalance_storms: Guarantee external::storms::RebalanceStorms,

    share_records: SelfCheck share::records::RecordStates,
    share_locks: SelfCheck share::locks::Locks,
    share_start_offsets: SelfCheck share::start::StartOffsets,
    share_state: SelfCheck share::stored::StoredState,
    share_pruning: SelfCheck share::pruning::Pruning,
    share_pruning_progress: Timer share::pruning::PruningProgress,
    share_redeliveries: Guarantee share::redelivery::Redeliveries,
    share_responses: SelfCheck share::responses::ShareResponses,
    share_sessions: SelfCheck share::sessions::ShareSessions,
    share_members: SelfCheck share::membership::ShareMembers,
    share_consumers: Guarantee share::consumers::ShareConsumers,
    share_lifecycles: SelfCheck share::lifecycle::ShareLifecycles,
    share_processing: Guarantee share::processing::ShareProcessing,
    share_outcomes: Guarantee share::outcomes::ShareOutcomes,
    access_decisions: SelfCheck authorization::AccessDecisions,
}
