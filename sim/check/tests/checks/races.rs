//! Correct trials with a rare order of events, each with a near miss that is a defect.

use broker_core::protocol::{ErrorCode, Request, Response};
use broker_core::trace::{BecameFollower, BecameLeader, Event};
use broker_core::types::{NodeId, Offset, Sequence};
use sim_events::checks::Check;
use sim_events::history::What;

use super::BEGIN;
use super::altered::{Altered, findings_of_seed};
use super::groups::{AFTER, ONE};
use super::omissions::assert_found;
use super::script::judge;

#[test]
fn a_coordinator_repeats_a_write_whose_isr_shrank_as_it_committed() {
    let scenario = r#"duration = "20s"
cluster = { dedicated_controllers = 1, config = { "transaction.state.log.num.partitions" = 1, "broker.session.timeout.ms" = 3000, "broker.heartbeat.interval.ms" = 500 } }
topics = [{ name = "orders", config = { "min.insync.replicas" = 1 } }]
producers = [{ name = "shop", topic = "orders", rate = 5, config = { "transactional.id" = "shop" }, transactions = { duration = "10s" } }]
faults = [
  { at = "2s", reassign = { partitions = [{ topic = "orders", partition = 0, replicas = [1] }, { topic = "__transaction_state", partition = 0, replicas = [1] }] } },
  { at = "3s", reassign = { partitions = [{ topic = "__transaction_state", partition = 0, replicas = [1, 2, 3] }] } },
  { at = "5s", for = "4s", partition = [["broker 2"]] },
  { at = "5s", for = "10s", one_way = { from = "broker 2", to = "broker 1" } },
  { at = "13s", for = "1s", pause = "broker 1" },
  { at = "13100ms", for = "2s", stop = "broker 2 and broker 3" },
]"#;
    let enough_replicas = Altered::Events(|event| {
        if let Event::IsrChanged(payload) = event
            && payload.isr.len() == 1
        {
            payload.isr = [NodeId(1), NodeId(3)].into();
        }
    });
    assert_found(scenario, &[(enough_replicas, "illegal state transition")]);
}

/// For an order of events that only some seeds produce: asserts that all trials are clean, and that the near miss is
/// caught in at least one.
fn assert_found_in_some(seeds: u64, scenario: &str, near_miss: Altered, text: &str) {
    for seed in 0..seeds {
        let found = findings_of_seed(scenario, seed, Altered::Nothing);
        assert!(found.is_clean(), "{found:#?}");
    }
    let mut altered = (0..seeds).map(|seed| findings_of_seed(scenario, seed, near_miss));
    assert!(altered.any(|found| found.kept().iter().any(|finding| finding.signature().contains(text))));
}

#[test]
fn a_commit_that_waited_has_the_leader_epoch_of_a_deleted_topic() {
    let scenario = r#"duration = "1500ms"
cluster = { dedicated_controllers = 1, config = { "auto.create.topics.enable" = false, "broker.heartbeat.interval.ms" = 1000, "broker.session.timeout.ms" = 4000, "offsets.topic.num.partitions" = 1 } }
topics = [{ name = "orders", partitions = 4, replication_factor = 1 }, { name = "offers", replication_factor = 1 }]
producers = [{ name = "checkout", topics = ["orders", "offers"], rate = 2, record_size = 10, keys = { count = 2, distribution = "uniform" } }]
consumers = [{ name = "audit", topic = "orders", config = { "auto.commit.interval.ms" = 1000, "group.id" = "audit" } }]
workers = [{ name = "billing", topics = ["orders"] }]
faults = [{ at = "800ms", for = "500ms", kill = "the coordinator of billing" }, { at = "1100ms", delete_topic = "orders" }]"#;
    let without_earlier_position = Altered::Events(|event| {
        if let Event::PositionReset(payload) = event {
            payload.from = None;
        }
    });
    assert_found_in_some(40, scenario, without_earlier_position, "without the leader epoch");
}

#[test]
fn a_decision_made_while_its_topic_is_deleted_marks_the_recreated_one() {
    let scenario = r#"duration = "30s"
cluster = { dedicated_controllers = 1, config = { "auto.create.topics.enable" = false, "transaction.state.log.num.partitions" = 1, "transaction.abort.timed.out.transaction.cleanup.interval.ms" = 100 } }
topics = [{ name = "orders" }]
producers = [{ name = "shop", topic = "orders", rate = 5, stop = "3s", config = { "transactional.id" = "shop", "transaction.timeout.ms" = 7000 }, transactions = { duration = "20s" } }]
faults = [
  { at = "2s", for = "20s", pause = "client shop/1" },
  { at = "4s", for = "5s", delete_topic = "orders" },
  { at = "6s", for = "500ms", kill = "a follower of __transaction_state/0" },
]"#;
    let never_added = Altered::Events(|event| {
        if let Event::TransactionChanged(payload) = event
            && payload.entry.producer_epoch.0 == 0
        {
            payload.entry.partitions.clear();
        }
    });
    assert_found(scenario, &[(never_added, "without a replicated decision")]);
}

#[test]
fn an_abandoned_produce_counts_although_more_requests_arrive_after_the_close() {
    let scenario = r#"duration = "8s"
cluster = { dedicated_controllers = 1, network = { latency_mean = "3ms" }, config = { "quota.window.num" = 3 } }
topics = [{ name = "orders" }]
quotas = [{ client_id = "producer", producer_byte_rate = 2000 }]
producers = [{ name = "shop", topic = "orders", rate = 10, record_size = 1000, start = "3s", stop = "4s", config = { "request.timeout.ms" = 1500, "retry.backoff.ms" = 1 } }]
faults = [{ at = "3s", for = "1900ms", hold = { from = "client shop/1", to = "all", api = "Produce" } }]"#;
    let longer = Altered::Responses(|response| {
        if let Response::Produce(produce) = response {
            produce.throttle_time_ms *= 2;
        }
    });
    assert_found_in_some(100, scenario, longer, "throttled for longer than its quota needs");
}

#[test]
fn the_isr_that_an_unclean_election_replaces_completes_a_reassignment() {
    let scenario = r#"duration = "20s"
cluster = { version = "4.4", brokers = 2, dedicated_controllers = 1, config = { "eligible.leader.replicas.version" = 0, "broker.session.timeout.ms" = 1000, "broker.heartbeat.interval.ms" = 200 } }
topics = [{ name = "orders", replication_factor = 1, config = { "min.insync.replicas" = 1, "unclean.leader.election.enable" = true } }]
producers = [{ name = "shop", topic = "orders", rate = 5, start = "18s" }]
faults = [
  { at = "2s", reassign = { partitions = [{ topic = "orders", partition = 0, replicas = [1] }] } },
  { at = "4s", for = "4s", stop = "broker 2" },
  { at = "5s", reassign = { partitions = [{ topic = "orders", partition = 0, replicas = [1, 2] }] } },
  { at = "6s", for = "8s", stop = "broker 1" },
  { at = "11s", for = "6s", pause = "broker 2" },
]"#;
    let never_in_sync = Altered::Events(|event| {
        if let Event::PartitionChanged(payload) = event
            && payload.leader.is_none()
        {
            payload.isr = [NodeId(1)].into();
        }
    });
    assert_found(scenario, &[(never_in_sync, "completed before its target was in sync")]);
}

#[test]
fn a_replica_knows_a_producer_from_a_deleted_marker_alone() {
    let scenario = r#"duration = "20s"
cluster = { brokers = 2, dedicated_controllers = 1, config = { "transaction.version" = 1, "transaction.state.log.num.partitions" = 1, "transaction.state.log.replication.factor" = 2, "transaction.state.log.min.isr" = 1 } }
topics = [{ name = "orders", replication_factor = 2, config = { "min.insync.replicas" = 1 } }]
producers = [
  { name = "shop", topic = "orders", rate = 5, stop = "4s", config = { "transactional.id" = "shop" }, transactions = { duration = "10s" } },
  { name = "web", topic = "orders", rate = 5, stop = "12s" },
]
faults = [
  { at = "2s", for = "5s", stop = "broker 2" },
  { at = "3s", for = "8s", hold = { from = "client shop/1", to = "all", api = "EndTxn" } },
  { at = "6s", delete_records = { topic = "orders" } },
  { at = "14s", delete_records = { topic = "orders" } },
  { at = "16s", for = "1s", stop = "broker 1" },
]"#;
    let forgetful = Altered::Events(|event| {
        if let Event::BecameLeader(BecameLeader { log, .. }) | Event::BecameFollower(BecameFollower { log, .. }) = event
            && log.epochs.iter().all(|(_, start)| start.0 > 0)
        {
            for producer in &mut log.producers {
                producer.batches = 0;
                producer.last_sequence = Sequence::NONE;
            }
        }
    });
    assert_found_in_some(8, scenario, forgetful, "a producer state does not match");
}

#[test]
fn a_delayed_heartbeat_unfences_a_broker_that_is_shutting_down() {
    let scenario = r#"duration = "14s"
cluster = { brokers = 1, dedicated_controllers = 1, config = { "broker.heartbeat.interval.ms" = 500, "controller.socket.timeout.ms" = 1000, "request.timeout.ms" = 1000 } }
topics = [{ name = "orders", replication_factor = 1 }]
producers = [{ name = "shop", topic = "orders", rate = 5, stop = "2s" }]
faults = [
  { at = "3s", for = "7s", hold = { from = "broker 1", to = "all", api = "BrokerHeartbeat" } },
  { at = "7s", for = "6s", stop = "broker 1" },
  { at = "7s", for = "4s", stuck_disk = "broker 1" },
]"#;
    let never_requested = Altered::Requests(|request| {
        if let Request::BrokerHeartbeat(heartbeat) = request {
            heartbeat.want_shut_down = false;
        }
    });
    assert_found(scenario, &[(never_requested, "shut down cleanly is not fenced")]);
}

#[test]
fn a_member_takes_a_withdrawn_partition_that_its_recreated_topic_lacks() {
    let scenario = r#"duration = "20s"
cluster = { dedicated_controllers = 1, config = { "auto.create.topics.enable" = true, "offsets.topic.num.partitions" = 1, "group.consumer.heartbeat.interval.ms" = 500, "group.consumer.min.heartbeat.interval.ms" = 500 } }
topics = [{ name = "orders", partitions = 4 }]
producers = [{ name = "shop", topic = "orders", rate = 5 }]
workers = [{ name = "billing", count = 2, stagger = "4s", topics = ["orders"], consumer = { "group.protocol" = "consumer", "metadata.max.age.ms" = 500 } }]
faults = [
  { at = "3s", for = "3s", stuck_poll = "client billing/1" },
  { at = "5s", for = "9s", stuck_poll = "client billing/2" },
  { at = "10s", for = "6s", delete_topic = "orders" },
  { at = "11s", for = "1s", stop = "leader of __consumer_offsets/0" },
]"#;
    let never_left_out = Altered::Requests(|request| {
        if let Request::ConsumerGroupHeartbeat(heartbeat) = request {
            heartbeat.owned = None;
        }
    });
    assert_found(scenario, &[(never_left_out, "that it was not assigned")]);
}

#[test]
fn a_withdrawn_partition_is_taken_by_name_only_once() {
    let violations = |offered: &str, rest: &str| {
        let script = format!(
            "{BEGIN}{ONE}
            w1 gives 0; request 302 heartbeat 1; read 0; reply 0 None assigning {offered}
            request 302 heartbeat 1 -; read 1; reply 1 None assigning -
            delete; recreate; w2 owns n; w2 gives n; {rest}"
        );
        judge(&script.replace(';', "\n"), AFTER).findings.violations(Check::G2)
    };
    assert_eq!(violations("0", "tick"), 0);
    assert_eq!(violations("1", "tick"), 1);
    assert_eq!(violations("0", "w2 owns n"), 1);
    assert_eq!(violations("0", "request 302 heartbeat 1 -; w2 owns n"), 1);
}

#[test]
fn old_metadata_excuses_only_the_commit_that_met_it() {
    let violations = |between: &str| {
        let rejected = |connection: u8| {
            format!(
                "w1 asks 0 2; request 301 commit 0 2; read {connection}; reply {connection} UnknownTopicOrPartition
                w1 answered 0 2 UnknownTopicOrPartition"
            )
        };
        let script = format!(
            "{BEGIN}{ONE}; meta 2 applied 0 77; {}; {between}; {}",
            rejected(0),
            rejected(1)
        );
        judge(&script.replace(';', "\n"), AFTER)
            .findings
            .violations(Check::LostCommittedOffset)
    };
    assert_eq!(violations("wait 1"), 0);
    assert_eq!(violations("meta 1 applied 0 77"), 1);
}

#[test]
fn a_coordinator_with_old_metadata_rejects_the_offset_of_a_new_partition() {
    let scenario = r#"duration = "14s"
cluster = { dedicated_controllers = 1, config = { "offsets.topic.num.partitions" = 1 } }
topics = [{ name = "orders" }]
producers = [{ name = "shop", topic = "orders", rate = 5 }]
workers = [{ name = "billing", topics = ["orders"], commit = "async", consumer = { "group.protocol" = "classic", "metadata.max.age.ms" = 500 } }]
faults = [
  { at = "6s", for = "5s", partition = [["leader of __consumer_offsets/0"], ["controller 1"]] },
  { at = "7s", create_partitions = { topic = "orders", partitions = 4 } },
]"#;
    let up_to_date = Altered::Events(|event| {
        if let Event::MetadataApplied(payload) = event {
            payload.digest = 0;
        }
    });
    assert_found(scenario, &[(up_to_date, "acknowledged before it was replicated")]);
}

#[test]
fn a_late_leader_is_sticky_only_to_what_it_knew() {
    let scenario = r#"duration = "30s"
cluster = { dedicated_controllers = 1, config = { "offsets.topic.num.partitions" = 1, "offsets.commit.timeout.ms" = 1000, "group.initial.rebalance.delay.ms" = 0, "broker.session.timeout.ms" = 4000, "broker.heartbeat.interval.ms" = 500 } }
topics = [{ name = "orders", partitions = 4 }]
producers = [{ name = "shop", topic = "orders", rate = 5, start = "28s" }]
workers = [{ name = "billing", count = 2, start = "2s", stagger = "1500ms", topics = ["orders"], consumer = { "group.protocol" = "classic", "partition.assignment.strategy" = "cooperative-sticky", "heartbeat.interval.ms" = 1000, "session.timeout.ms" = 6000 } }]
faults = [
  { at = "4500ms", for = "6s", partition = [["leader of __consumer_offsets/0"]] },
  { at = "6500ms", for = "18s", stuck_poll = "client billing/1" },
]"#;
    let swapped = Altered::Requests(|request| {
        if let Request::SyncGroup(sync) = request
            && sync.generation.0 == 3
            && let [first, second] = &mut sync.assignments[..]
        {
            core::mem::swap(&mut first.1, &mut second.1);
        }
    });
    assert_found_in_some(4, scenario, swapped, "a sticky assignor took");
}

#[test]
fn a_coordinator_loads_a_new_group_whose_initial_epochs_are_not_stored() {
    let scenario = r#"duration = "14s"
cluster = { version = "4.4", dedicated_controllers = 1, config = { "offsets.topic.num.partitions" = 1 } }
topics = [{ name = "orders" }]
producers = [{ name = "shop", topic = "orders", rate = 5 }]
workers = [{ name = "billing", pattern = "ord.*", start = "2s", consumer = { "group.protocol" = "consumer" } }]
faults = [
  { at = "2s", for = "4s", hold = { from = "all", to = "client billing/1", api = "ConsumerGroupHeartbeat", response = true } },
  { at = "4s", for = "2s", stop = "the coordinator of billing" },
]"#;
    let without_the_resolution = Altered::Events(|event| {
        if let Event::CoordinatorLoaded(payload) = event
            && payload.end == Offset(4)
        {
            payload.end = Offset(2);
        }
    });
    assert_found(scenario, &[(without_the_resolution, "differs from its log")]);
}

#[test]
fn a_leader_that_has_reloaded_a_share_partition_rejects_an_earlier_acknowledgement() {
    let scenario = r#"duration = "16s"
cluster = { version = "4.4", dedicated_controllers = 1, config = { "offsets.topic.num.partitions" = 1, "share.coordinator.state.topic.num.partitions" = 1 } }
topics = [{ name = "jobs", replication_factor = 1 }]
groups = [{ name = "crew", config = { "share.auto.offset.reset" = "earliest" } }]
producers = [{ name = "shop", topic = "jobs", rate = 2, stop = "5s" }]
workers = [{ name = "crew", share = {}, count = 2, stagger = "1s", topics = ["jobs"], processing = "4s", consumer = { "max.poll.records" = 1, "share.acquire.mode" = "record_limit" } }]
faults = [
  { at = "1s", reassign = { partitions = [{ topic = "jobs", partition = 0, replicas = [1] }] } },
  { at = "7s", reassign = { partitions = [{ topic = "jobs", partition = 0, replicas = [2] }] } },
  { at = "8s", reassign = { partitions = [{ topic = "jobs", partition = 0, replicas = [1] }] } },
]"#;
    let later_ones_too = Altered::Responses(|response| {
        if let Response::ShareAcknowledge(body) = response {
            for result in body.partitions.iter_mut().filter(|result| result.error.is_ok()) {
                result.error = ErrorCode::InvalidRequest;
            }
        }
    });
    assert_found(scenario, &[(later_ones_too, "rejected as malformed")]);
}

#[test]
fn a_leader_waits_for_a_replica_that_it_proposes_in_the_step_of_its_fetch() {
    let violations = |between: &str| {
        let script = format!(
            "{BEGIN}send a b c; commit a; isr 1; 1 adopts 1; 1 appends b; wait 60
            2 fetches; {between}; 1 proposes 1,2; isr 1,2; 1 adopts 1,2; 1 appends c"
        );
        let findings = judge(&script.replace(';', "\n"), super::MIN_ISR_ONE).findings;
        findings.violations(Check::StalledHighWatermark)
    };
    assert_eq!(violations("instantly"), 0);
    assert_eq!(violations("wait 0.001"), 1);
}

#[test]
fn batches_expire_while_a_connection_attempt_outlasts_an_outage() {
    let scenario = r#"duration = "45s"
cluster = { brokers = 1, dedicated_controllers = 1, config = { "broker.session.timeout.ms" = 3000, "broker.heartbeat.interval.ms" = 500 } }
topics = [{ name = "orders", replication_factor = 1 }]
producers = [{ name = "shop", topic = "orders", rate = 5, config = { "request.timeout.ms" = 2000, "delivery.timeout.ms" = 3000, "socket.connection.setup.timeout.ms" = 60000, "socket.connection.setup.timeout.max.ms" = 60000 } }]
faults = [{ at = "2s", for = "18s", power_loss = "broker 1" }]"#;
    let overdue = Altered::Producer(|config| {
        config.socket_connection_setup_timeout_ms = 5_000;
        config.socket_connection_setup_timeout_max_ms = 5_000;
    });
    assert_found(scenario, &[(overdue, "gave up on a batch without a cause")]);
}

/// A transaction's marker goes to a recreated topic, and the worker stops after one more transaction.
const MARKER_IN_RECREATED_TOPIC: &str = r#"duration = "8s"
cluster = { config = { "transaction.version" = 1, "transaction.state.log.num.partitions" = 1, "offsets.topic.num.partitions" = 1, "group.initial.rebalance.delay.ms" = 0 } }
topics = [{ name = "orders" }, { name = "receipts" }]
producers = [{ name = "shop", topic = "orders", rate = 20 }]
workers = [{ name = "billing", topics = ["orders"], program = "transform", output_topic = "receipts", commit = "transaction", transactions = { duration = "1s" }, stop = "8500ms" }]
faults = [
  { at = "4s", for = "4s", hold = { from = "client billing/1", to = "all", api = "EndTxn" } },
  { at = "7s", for = "100ms", delete_topic = "receipts" },
]"#;

fn fail_sends_with(what: &mut What, error: ErrorCode) {
    if let What::SendFailed(failed) = what {
        failed.error = error;
    }
}

#[test]
fn the_first_transaction_in_a_recreated_topic_may_be_out_of_sequence() {
    let other_error = Altered::Entries(|what| fail_sends_with(what, ErrorCode::InvalidRecord));
    assert_found(
        MARKER_IN_RECREATED_TOPIC,
        &[(other_error, "no send of a producer succeeds")],
    );
}

/// Asserts that OUT_OF_ORDER_SEQUENCE_NUMBER is reported in a variant where the topic is recreated early and refuses
/// sends from 7 s on.
fn assert_out_of_sequence_is_found(scenario: &str) {
    let scenario = scenario.replace(
        r#"{ at = "7s","#,
        r#"{ at = "7s", alter_config = { topic = "receipts", config = { "cleanup.policy" = "compact" } } }, { at = "2500ms","#,
    );
    let out_of_sequence = Altered::Entries(|what| fail_sends_with(what, ErrorCode::OutOfOrderSequenceNumber));
    let findings = findings_of_seed(&scenario, 0, out_of_sequence);
    let mut signatures = findings.kept().iter().map(|finding| finding.signature());
    assert!(
        signatures.any(|signature| signature.contains("succeeds (OUT_OF_ORDER")),
        "{findings:#?}"
    );
}

#[test]
fn a_later_transaction_in_a_recreated_topic_must_be_in_sequence() {
    assert_out_of_sequence_is_found(MARKER_IN_RECREATED_TOPIC);
}

#[test]
fn added_partitions_do_not_count_as_a_recreation() {
    let added = r#"faults = [{ at = "6s", create_partitions = { topic = "receipts", partitions = 2 } },"#;
    assert_out_of_sequence_is_found(&MARKER_IN_RECREATED_TOPIC.replace("faults = [", added));
}

#[test]
fn a_producer_without_a_marker_in_a_recreated_topic_must_be_in_sequence() {
    let scenario = MARKER_IN_RECREATED_TOPIC.replace(r#"stop = "8500ms""#, r#"start = "7100ms", stop = "8s""#);
    assert_out_of_sequence_is_found(&scenario);
}
