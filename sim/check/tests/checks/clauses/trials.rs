//! The clauses that need a full trial. Their near misses alter what the checks see of the trial.

use broker_core::config::AutoOffsetReset;
use broker_core::protocol::Request;
use broker_core::trace::Event;
use broker_core::types::Offset;
use sim_events::checks::{Check, Clause};
use sim_events::history::{Environment, What};

use super::{History, Kind, Pair};
use crate::altered::Altered;
use crate::operators::{ELECTION, OTHER_OFFSET, OTHER_PARTITION, RESET};

const MISSED_MARKER: &str = include_str!("../../../../../scenarios/transactions/missed-marker.toml");
const DEPOSED: &str = include_str!("../../../../../scenarios/transactions/deposed-coordinator.toml");

const PARTITIONERS: &str = r#"duration = "4s"
    topics = [{ name = "orders", partitions = 4 }]
    producers = [
        { name = "a", topic = "orders", rate = 20, keys = { distribution = "uniform", count = 9 } },
        { name = "b", topic = "orders", rate = 20, keys = { distribution = "uniform", count = 9 }, config = { "partitioner.class" = "crc32" } },
    ]"#;

const BIT_ROT: &str = r#"duration = "7s"
    settle = "1s"
    cluster = { brokers = 1, config = { "log.tail.cache.bytes" = 500, "trial.verify.reads" = false } }
    topics = [{ name = "orders", replication_factor = 1, config = { "flush.messages" = 1 } }]
    producers = [{ name = "shop", topic = "orders", rate = 20 }]
    consumers = [{ name = "audit", topic = "orders", start = "6s", config = { "auto.offset.reset" = "earliest" } }]
    faults = [{ at = "4s", bit_rot = "leader of orders/0" }]"#;

const OUTAGE: &str = r#"duration = "35s"
    settle = "20s"
    cluster = { brokers = 2, dedicated_controllers = 1 }
    topics = [{ name = "orders", replication_factor = 1 }]
    producers = [{ name = "shop", topic = "orders", rate = 2 }]
    faults = [{ at = "5s", for = "25s", kill = "the leader of orders/0" }]"#;

/// The partitions keep the producer epochs that the coordinator loses, and then refuse its markers.
const LOST_EPOCHS: &str = r#"duration = "40s"
    cluster = { brokers = 1, config = { "transaction.state.log.replication.factor" = 1, "transaction.state.log.min.isr" = 1 } }
    topics = [{ name = "orders", partitions = 6, config = { "flush.messages" = 1 } }]
    producers = [{ name = "shop", topic = "orders", count = 20, rate = 1, transactions = { duration = "1s" }, config = { "transactional.id" = "shop" } }]
    faults = [{ at = "8s", for = "2s", stop = "broker 1" }, { at = "20s", for = "1s", power_loss = "broker 1" }]"#;

/// A worker is killed in its first transaction, and its input is deleted before it returns.
pub(crate) const DELETED_INPUT: &str = r#"duration = "12s"
    cluster.config = { "offsets.topic.num.partitions" = 1, "transaction.state.log.num.partitions" = 1 }
    topics = [{ name = "orders" }, { name = "out" }]
    producers = [{ name = "shop", topic = "orders", rate = 5 }]
    workers = [{ name = "billing", topics = ["orders"], program = "transform", output_topic = "out", commit = "transaction", transactions = { duration = "5s" }, consumer = { "auto.offset.reset" = "earliest", "session.timeout.ms" = 6000 } }]
    faults = [{ at = "7s", for = "2s", kill = "client billing/1" }, { at = "8s", delete_records = { topic = "orders" } }]"#;

fn trial(scenario: &str) -> History {
    History::new(Kind::Trial(Altered::Nothing), scenario)
}

pub(super) fn pairs() -> Vec<Pair> {
    let of_another_producer = Altered::Requests(|request| {
        if let Request::EndTxn(request) = request {
            request.producer_id.0 += 1;
        }
    });
    // Makes the first leader, which has the marker, appear stuck at that transaction after its follower has missed the
    // marker.
    let on_another_node = Altered::Events(|event| {
        if let Event::FetchServed(payload) = event
            && let Some(read) = payload
                .stable
                .as_mut()
                .filter(|_| payload.leader_epoch.0 == 0 && payload.to > Offset(310))
        {
            read.last_stable_offset = Offset(30);
        }
    });
    let without_acks = Altered::Missing(|what| matches!(what, What::SendsOk(_)));
    let without_power_loss = Altered::Entries(|what| {
        if let What::Environment(event @ Environment::PowerLost { .. }) = what {
            *event = Environment::Killed;
        }
    });
    // Makes the reset appear not to reach back to the first inputs.
    let from_a_later_offset = Altered::Events(|event| {
        if let Event::PositionReset(payload) = event
            && payload.to > Offset(2)
        {
            payload.from = Some(Offset(2));
        }
    });
    let as_earliest = Altered::Consumer(|config| config.auto_offset_reset = AutoOffsetReset::Earliest);
    let dead_letters = DELETED_INPUT.replace(
        "\"transform\", output_topic",
        "'blocking-retry', poison = 1.0, attempts = 1, dead_letter_topic",
    );
    let at_latest = |scenario: &str| {
        let scenario = scenario
            .replace(r#""earliest""#, "'latest'")
            .replace("name = \"billing\",", "name = 'billing', start = '1ms',");
        trial(&scenario.replace(", { at = \"8s\", delete_records = { topic = \"orders\" } }", ""))
    };
    vec![
        trial(DELETED_INPUT)
            .allows(Clause::DeletionIgnoresConsumers, Check::ExactlyOnceCount)
            .unless_under(Kind::Trial(from_a_later_offset)),
        trial(&dead_letters)
            .allows(Clause::DeletionIgnoresConsumers, Check::TerminalOutcome)
            .unless_under(Kind::Trial(from_a_later_offset)),
        at_latest(DELETED_INPUT)
            .allows(Clause::ResetToLatest, Check::ExactlyOnceCount)
            .unless_under(Kind::Trial(as_earliest)),
        at_latest(&dead_letters)
            .allows(Clause::ResetToLatest, Check::TerminalOutcome)
            .unless_under(Kind::Trial(as_earliest)),
        trial(ELECTION)
            .allows_all(
                Clause::ForcedElection,
                &[Check::LostWrite, Check::InconsistentOffset, Check::R3],
            )
            .unless_under(Kind::Trial(OTHER_PARTITION)),
        trial(RESET)
            .allows(Clause::SkippedByOperator, Check::SkippedProcessing)
            .unless_under(Kind::Trial(OTHER_OFFSET)),
        trial(LOST_EPOCHS)
            .allows(Clause::AfterLoss, Check::L5)
            .unless_under(Kind::Trial(without_power_loss)),
        trial(MISSED_MARKER)
            .allows(Clause::MissedMarker, Check::X6)
            .unless_under(Kind::Trial(on_another_node)),
        trial(DEPOSED)
            .allows(Clause::DeposedCoordinator, Check::FailedSends)
            .unless_under(Kind::Trial(of_another_producer)),
        trial(PARTITIONERS)
            .allows(Clause::DifferentPartitioners, Check::KeyMoved)
            .unless_under(Kind::Trial(Altered::Scenario("crc32", "murmur2"))),
        trial(BIT_ROT)
            .allows(Clause::UnverifiedRead, Check::D3)
            .unless_under(Kind::Trial(Altered::Scenario("false", "true"))),
        // In the near miss, the producer is still waiting after the partition is back.
        trial(OUTAGE)
            .allows(Clause::PartitionUnavailable, Check::UnavailablePartition)
            .unless_under(Kind::Trial(without_acks))
            .violating(Check::L5),
    ]
}
