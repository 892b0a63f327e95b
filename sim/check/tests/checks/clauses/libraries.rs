//! The clauses about client libraries. In a near miss, the checks are told that the client is a library without the
//! behaviour in question.

use broker_core::config::Library;
use sim_events::checks::{Check, Clause};

use super::{History, Kind, Pair};
use crate::altered::Altered;
use crate::libraries::{LEADER_CRASH, shop};

/// Worker settings with which nearly every record is still being processed when its offset is committed.
const COMMITTING: &str = "processing = '1s', consumer = { trial.client = 'librdkafka', auto.offset.reset = 'earliest', \
                          auto.commit.interval.ms = 10, enable.auto.offset.store = true }";
const WORKER_CRASH: &str = "{ at = '12s', for = '1s', kill = 'client billing/1' }";
const LOST_RESPONSES: &str =
    "{ at = '8s', for = '8s', drop = { from = 'all', to = 'client shop/1', api = 'Produce', response = true } }";
const HANG: &str = "{ at = '12s', slow_program = { target = 'client billing/1', factor = 1000000 } }";
const UNCLEAN_ELECTION: &str = "{ at = '1s', alter_config = { topic = 'orders', config = { 'unclean.leader.election.enable' = true } } }, \
                                { at = '5s', for = '6s', stop = 'broker 2' }, { at = '9s', for = '8s', stop = 'broker 1' }";
const RECREATION: &str = "{ at = '10s', for = '2s', delete_topic = 'orders' }";
const AS_JAVA: Altered = Altered::Producer(|config| config.trial_client = Library::Java);
const READER_AS_JAVA: Altered = Altered::Consumer(|config| config.trial_client = Library::Java);

fn trial(scenario: &str) -> History {
    History::new(Kind::Trial(Altered::Nothing), scenario)
}

pub(super) fn pairs() -> Vec<Pair> {
    let burying =
        format!("{COMMITTING}, program = 'blocking-retry', poison = 1.0, attempts = 1, dead_letter_topic = 'dead'");
    let checks = [Check::SkippedProcessing, Check::TerminalOutcome, Check::HopBeforeCommit];
    let reusing = shop(
        "config = { trial.client = 'kafkajs', idempotent = true, requestTimeout = 1000 }",
        "program = 'retry-topic', retry_topic = 'retry', backoff = '100ms', failure = 0.5, attempts = 2, \
         dead_letter_topic = 'dead'",
        LOST_RESPONSES,
    );
    // Each partition gets about one duplicate.
    let reusing = reusing
        .replace("partitions = 2", "partitions = 12")
        .replace("rate = 5", "rate = 20")
        .replace("count = 5", "count = 50");
    let reuse_checks = [
        Check::LostWrite,
        Check::FalseAckOffset,
        Check::InconsistentOffset,
        Check::Duplicate,
        Check::TerminalOutcome,
    ];
    let retrying = "processing = '10ms', consumer.trial.client = 'sarama', count = 2, program = 'retry-topic', failure = 0.5, \
                    backoff = '5s', retry_topic = 'retry', dead_letter_topic = 'dead'";
    let lonely = "processing = '10ms', consumer.max.poll.interval.ms = 5000";
    let as_short = Kind::Trial(Altered::Scenario("1000000", "10"));
    let aborting = shop(
        "transactions = { duration = '1s', abort_rate = 0.5 }, config.transactional.id = 'shop'",
        "consumer = { trial.client = 'kafka-go', IsolationLevel = 'ReadCommitted' }",
        "",
    );
    let growing = shop(
        "count = 1",
        "consumer = { trial.client = 'kafka-go', WatchPartitionChanges = false }, commit = 'after', program = 'retry-topic', \
         retry_topic = 'retry', dead_letter_topic = 'dead'",
        "{ at = '15s', create_partitions = { topic = 'orders', partitions = 4 } }, \
         { at = '15s', create_partitions = { topic = 'retry', partitions = 2 } }",
    );
    let sleeping = "program = 'retry-topic', failure = 0.5, backoff = '1m', retry_topic = 'retry', dead_letter_topic = 'dead', \
                    autoscale = { activationLagThreshold = 1000, pollingInterval = '1s', cooldownPeriod = '10s' }";
    let truncating = |producer, workers| {
        shop(producer, workers, UNCLEAN_ELECTION)
            .replace("partitions = 2", "replicas = [[1, 2]]")
            .replace("cluster.config", "cluster.dedicated_controllers = 1\ncluster.config")
    };
    vec![
        trial(&truncating(
            "config = { trial.client = 'librdkafka', enable.idempotence = true }",
            "count = 1",
        ))
        .allows(Clause::PermanentGap, Check::L5)
        .unless_under(Kind::Trial(AS_JAVA)),
        trial(&truncating("config.acks = 1", "consumer.trial.client = 'kafka-go'"))
            .allows(Clause::UnvalidatedPosition, Check::UndetectedTruncation)
            .unless_under(Kind::Trial(READER_AS_JAVA)),
        trial(&shop("config.trial.client = 'franz-go'", "count = 1", RECREATION))
            .allows(Clause::KeptTopicId, Check::L5)
            .unless_under(Kind::Trial(AS_JAVA)),
        trial(&shop("count = 1", "consumer.trial.client = 'franz-go'", RECREATION).replace("25s", "70s"))
            .allows_all(Clause::KeptTopicId, &[Check::L8, Check::StalledConsumer])
            .unless_under(Kind::Trial(READER_AS_JAVA)),
        trial(&aborting)
            .allows(Clause::AbortedRecordsKept, Check::AbortedRead)
            .unless_under(Kind::Trial(Altered::Consumer(|config| {
                config.trial_client = Library::FranzGo
            }))),
        trial(&shop("count = 1", sleeping, ""))
            .allows_all(Clause::BelowActivation, &[Check::L8, Check::L9])
            .unless_under(Kind::Trial(Altered::Scenario("Threshold = 1000", "Threshold = 10"))),
        trial(&growing)
            .allows_all(Clause::UnwatchedPartitions, &[Check::L7, Check::L8, Check::L9])
            .unless_under(Kind::Trial(Altered::Scenario("Changes = false", "Changes = true"))),
        trial(&reusing)
            .allows_all(Clause::ReturnedSequence, &reuse_checks)
            .unless_under(Kind::Trial(AS_JAVA)),
        // Java's client would have left its group.
        trial(&shop("count = 1", retrying, HANG))
            .allows_all(Clause::HungMember, &[Check::L8, Check::L9])
            .unless_under(Kind::Trial(Altered::Scenario(
                "trial.client = 'sarama'",
                "max.poll.interval.ms = 5000",
            ))),
        trial(&shop("count = 1", lonely, HANG))
            .allows(Clause::HungMember, Check::L7)
            .unless_under(as_short),
        trial(&shop("stop = '5s'", &burying, WORKER_CRASH))
            .allows_all(Clause::BackgroundCommit, &checks)
            .unless_under(Kind::Trial(Altered::Scenario("store = true", "store = false"))),
        trial(&shop(
            "config = { trial.client = 'kafkajs', maxInFlightRequests = 1 }",
            "count = 1",
            LEADER_CRASH,
        ))
        .allows(Clause::IndependentRetries, Check::NonmonotonicSend)
        .unless_under(Kind::Trial(AS_JAVA)),
        trial(&shop("config.trial.client = 'kafka-go'", "count = 1", ""))
            .allows(Clause::KeysIgnored, Check::KeyMoved)
            .unless_under(Kind::Trial(Altered::Scenario("kafka-go", "franz-go"))),
    ]
}
