//! The clauses of share groups.

use broker_core::trace::SharePartitionChange;
use broker_core::types::LeaderEpoch;
use sim_events::checks::{Check, Clause};
use sim_events::history::ShareStep;

use super::{History, Kind, Pair};
use crate::altered::Altered;
use crate::share::{QUEUE, accept_all, change, step};

/// One member stays connected to a leader that is cut off. That leader's locks expire while the new leader finishes the
/// same records.
const DEPOSED: &str = r#"duration = "16s"
    topics = [{ name = "jobs" }]
    producers = [{ name = "web", topic = "jobs", rate = 10, stop = "3s" }]
    workers = [
        { name = "crew", topics = ["jobs"], share = {}, start = "9s" },
        { name = "slow", group = "crew", topics = ["jobs"], share = {}, processing = "1500ms", commit = "auto", consumer = { "share.acquire.mode" = "record_limit", "max.poll.records" = 1 } },
    ]
    faults = [
        { at = "2s", reassign = { partitions = [{ topic = "jobs", partition = 0, replicas = [1, 2, 3] }] } },
        { at = "5s", for = "10s", partition = [["broker 1"], ["controller 1"]] },
    ]
    [cluster]
    version = "4.4"
    dedicated_controllers = 1
    [cluster.config]
    "broker.session.timeout.ms" = 3000
    "offsets.topic.num.partitions" = 1
    "share.coordinator.state.topic.num.partitions" = 1
    "group.share.min.heartbeat.interval.ms" = 500
    "group.share.heartbeat.interval.ms" = 500"#;

/// A replica that has every job, but has missed the later acknowledgements, is elected.
const UNCLEAN: &str = r#"duration = "16s"
    topics = [{ name = "jobs", replication_factor = 2 }]
    producers = [{ name = "web", topic = "jobs", rate = 10, stop = "4s" }]
    workers = [{ name = "crew", topics = ["jobs"], share = {}, processing = "200ms", failure = 0.3, consumer = { "max.poll.records" = 1 } }]
    faults = [{ at = "5s", for = "5s", stop = "broker 2" }, { at = "9s", stop = "broker 1" }]
    [cluster]
    version = "4.4"
    brokers = 2
    dedicated_controllers = 1
    [cluster.config]
    "unclean.leader.election.enable" = true
    "offsets.topic.num.partitions" = 1
    "offsets.topic.replication.factor" = 2
    "share.coordinator.state.topic.num.partitions" = 1
    "share.coordinator.state.topic.replication.factor" = 2
    "share.coordinator.state.topic.min.isr" = 1
    "group.share.min.heartbeat.interval.ms" = 500
    "group.share.heartbeat.interval.ms" = 500"#;

pub(super) fn pairs() -> Vec<Pair> {
    let trial = |text: &str| History::new(Kind::Trial(Altered::Nothing), text);
    let without_redeliveries = Altered::Entries(|what| {
        if let Some(ShareStep::Polled(records)) = step(what) {
            records.retain(|delivered| delivered.delivery_count == 1);
        }
    });
    let in_one_epoch = Altered::Events(|event| {
        if let Some(SharePartitionChange::Loaded { leader_epoch, .. }) = change(event) {
            *leader_epoch = LeaderEpoch(0);
        }
    });
    vec![
        trial(QUEUE)
            .allows(Clause::Redelivery, Check::Reprocessed)
            .unless_under(Kind::Trial(without_redeliveries))
            .violating(Check::UnexplainedReprocess),
        trial(QUEUE)
            .allows(Clause::SharedPartition, Check::RetryKeyOrder)
            .unless(r#", keys = { distribution = "uniform", count = 2 }"#, "")
            .finding_nothing(),
        trial(QUEUE)
            .allows(Clause::DeliveryLimit, Check::DeliveriesExhausted)
            .unless("poison = 0.15, failure = 0.1,", "")
            .finding_nothing(),
        trial(&QUEUE.replace("enable\" = true", "enable\" = false"))
            .allows(Clause::DeadLetterUnwritable, Check::MissingDeadLetter)
            .unless_under(Kind::Trial(Altered::Scenario("enable\" = false", "enable\" = true"))),
        trial(DEPOSED)
            .allows(Clause::DeposedShareLeader, Check::FinishedRedelivered)
            .unless_under(Kind::Trial(in_one_epoch)),
        // The loss does not excuse redeliveries that happened before it.
        trial(UNCLEAN)
            .allows(Clause::AfterLoss, Check::FinishedRedelivered)
            .unless_under(Kind::Trial(Altered::Requests(accept_all))),
    ]
}
