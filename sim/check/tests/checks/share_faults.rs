//! Correct share groups whose behaviour under faults resembles a bug, each with a near miss that is a real bug.

use broker_core::protocol::{ErrorCode, Request, ShareSessionEpoch};
use broker_core::trace::Event;
use broker_core::types::{GroupEpoch, Offset};
use sim_events::checks::Check;
use sim_events::history::ShareStep;

use super::altered::{Altered, findings_of_seed};
use super::omissions::assert_found;
use super::share::step;

const CLUSTER: &str = r#"
cluster.version = "4.4"
cluster.dedicated_controllers = 1
[cluster.config]
"offsets.topic.num.partitions" = 1
"share.coordinator.state.topic.num.partitions" = 1
"share.coordinator.state.topic.prune.interval.ms" = 1000
"share.coordinator.snapshot.update.records.per.snapshot" = 1
"group.share.min.heartbeat.interval.ms" = 500
"group.share.heartbeat.interval.ms" = 500"#;

#[test]
fn pruning_waits_for_earlier_writes_to_commit() {
    let scenario = r#"duration = "14s"
topics = [{ name = "jobs", partitions = 3 }]
producers = [{ name = "web", topic = "jobs", rate = 20, stop = "7s", keys = { distribution = "uniform", count = 100 }, config = { acks = "1" } }]
workers = [{ name = "crew", topics = ["jobs"], share = {}, processing = "50ms", consumer = { "max.poll.records" = 1 } }]
faults = [{ at = "6s", for = "200ms", kill = "follower of __share_group_state/0" }]"#;
    let scenario = [scenario, CLUSTER].concat();
    assert_found(&scenario, &[]);

    // Pruning is due again once the writes have committed.
    let never_pruned = scenario.replace("14s", "30s").replace("= 1000", "= 300000");
    assert_found(
        &never_pruned,
        &[(Altered::Scenario("= 300000", "= 1000"), "is not pruned")],
    );
}

#[test]
fn a_former_leader_stores_the_start_offset_that_its_last_writes_reach() {
    let scenario = r#"duration = "14s"
topics = [{ name = "jobs" }, { name = "dlq.jobs", config = { "errors.deadletterqueue.group.enable" = true } }]
groups = [{ name = "crew", config = { "errors.deadletterqueue.topic.name" = "dlq.jobs" } }]
producers = [{ name = "web", topic = "jobs", rate = 40, stop = "2s" }]
workers = [{ name = "crew", topics = ["jobs"], start = "4s", share = { on_failure = "reject" }, failure = 0.05 }]
faults = [
    { at = "3s", reassign = { partitions = [{ topic = "jobs", partition = 0, replicas = [1] }] } },
    { at = "4s", for = "6s", hold = { from = "all", to = "all", api = "WriteShareGroupState" } },
    { at = "8s", reassign = { partitions = [{ topic = "jobs", partition = 0, replicas = [2] }] } },
    { at = "7s", for = "5s", pause = "client crew/1" },
]"#;
    let beyond_its_records = Altered::Events(|event| {
        if let Event::ShareStateWritten(write) = event
            && let Some(start) = write.state.start_offset.as_mut().filter(|start| start.0 > 0)
        {
            *start = start.plus(200);
        }
    });
    assert_found(
        &[scenario, CLUSTER].concat(),
        &[(beyond_its_records, "ahead of every leader's")],
    );
}

#[test]
fn a_plain_worker_owes_no_output_for_a_record_that_a_transformer_began() {
    let scenario = r#"duration = "10s"
topics = [{ name = "jobs" }, { name = "results" }]
producers = [{ name = "web", topic = "jobs", rate = 5, stop = "2s" }]
workers = [
    { name = "crew", topics = ["jobs"], share = {}, program = "transform", output_topic = "results", producer = { "linger.ms" = 9000 } },
    { name = "relief", group = "crew", topics = ["jobs"], share = {}, start = "7s" },
]
faults = [{ at = "6s", kill = "client crew/1" }]"#;
    let relief_transforms = Altered::Scenario(
        r#"start = "7s""#,
        r#"start = "7s", program = "transform", output_topic = "results""#,
    );
    assert_found(
        &[scenario, CLUSTER].concat(),
        &[(relief_transforms, "without an output")],
    );
}

#[test]
fn a_member_ends_its_session_and_its_membership_only_when_it_closes() {
    // The member sends heartbeats while its last fetch keeps it from closing.
    let scenario = r#"duration = "14s"
topics = [{ name = "jobs" }]
producers = [{ name = "web", topic = "jobs", rate = 5, stop = "5s" }]
workers = [{ name = "crew", topics = ["jobs"], share = {}, stop = "6s", consumer = { "fetch.max.wait.ms" = 4000 } }]"#;
    let never_closing = Altered::Entries(|what| {
        if let Some(step @ ShareStep::Closing) = step(what) {
            *step = ShareStep::Polled(Vec::new());
        }
    });
    let reopening = Altered::Requests(|request| {
        if let Request::ShareFetch(fetch) = request {
            fetch.session_epoch = ShareSessionEpoch::INITIAL;
        }
    });
    let always_leaving = Altered::Requests(|request| {
        if let Request::ShareGroupHeartbeat(heartbeat) = request {
            heartbeat.member_epoch = GroupEpoch::NONE;
        }
    });
    let without_results = Altered::Entries(|what| {
        if let Some(ShareStep::AcknowledgeEnded(sent, _)) = step(what) {
            sent.offsets.clear();
        }
    });
    let errors_for_results = Altered::Entries(|what| {
        if let Some(step @ ShareStep::AcknowledgeEnded(..)) = step(what) {
            *step = ShareStep::PollFailed(ErrorCode::CorruptMessage);
        }
    });
    assert_found(
        &[scenario, CLUSTER].concat(),
        &[
            (never_closing, "gave up a share session"),
            (reopening, "gave up a share session"),
            (always_leaving, "does not finish leaving"),
            (without_results, "never got a result"),
            (errors_for_results, "poll failed without a cause"),
        ],
    );
}

#[test]
fn no_state_is_left_if_the_old_snapshots_are_pruned_and_the_new_ones_lost() {
    let scenario = r#"duration = "36s"
settle = "35s"
topics = [{ name = "jobs" }]
producers = [{ name = "web", topic = "jobs", rate = 10 }]
workers = [{ name = "crew", topics = ["jobs"], share = {} }]
faults = [
    { at = "5s", for = "500ms", stop = "leader of __share_group_state/0" },
    { at = "26s", for = "500ms", power_loss = "leader of __share_group_state/0" },
]"#;
    let one_replica = r#"
"broker.session.timeout.ms" = 3000
"share.coordinator.state.topic.replication.factor" = 1"#;
    let scenario = [scenario, CLUSTER, one_replica].concat();
    let never_pruned = Altered::Events(|event| match event {
        Event::LogStartRaised(event) => event.to = Offset::ZERO,
        Event::LogRecovered(event) => event.log_start_offset = Offset::ZERO,
        _ => {}
    });
    // The seed decides how much data the power loss destroys.
    let mut refusals = 0;
    for seed in 0..4 {
        let found = findings_of_seed(&scenario, seed, Altered::Nothing);
        assert!(found.is_clean(), "{found:#?}");
        refusals += findings_of_seed(&scenario, seed, never_pruned).violations(Check::WrongResponse);
    }
    assert!(refusals > 0);
}
