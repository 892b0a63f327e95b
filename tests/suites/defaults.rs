//! Tests of Kafka's defaults in scenario files, of the phases of slow timers, and of harm that occurs only when such a
//! timer fires.

use reports::record_counts::Count;
use reports::requirements::Status;
use sim::trial::{Outcome, Wanted};
use sim_scenario::scenario::parse::parse;
use sim_scenario::scenario::write::to_toml;
use sim_scenario::scenario::{CommitMode, Scenario};

const NEW_PARTITIONS: &str = "{ at = '20s', create_partitions = { topic = 'orders', partitions = 4 } }";
const EARLIEST: &str = "consumer = { 'auto.offset.reset' = 'earliest' }";

/// The parts of a scenario file, each as TOML.
#[derive(Clone, Copy, Default)]
struct Shop<'a> {
    top: &'a str,
    brokers: &'a str,
    topic: &'a str,
    producer: &'a str,
    worker: &'a str,
    faults: &'a str,
}

impl Shop<'_> {
    fn text(self, seconds: u32) -> String {
        let Shop {
            top,
            brokers,
            topic,
            producer,
            worker,
            faults,
        } = self;
        format!(
            "duration = '{seconds}s'\n{top}\nfaults = [{faults}]\n\
             [cluster.config]\n'offsets.topic.num.partitions' = 1\n{brokers}\n\
             [[topics]]\nname = 'orders'\npartitions = 2\nconfig = {{ {topic} }}\n\
             [[producers]]\nname = 'shop'\ntopic = 'orders'\nrate = 5\n\
             keys = {{ distribution = 'uniform', count = 100 }}\n{producer}\n\
             [[workers]]\nname = 'billing'\ntopics = ['orders']\n{worker}"
        )
    }

    fn run(self, seconds: u32, seed: u64) -> Outcome {
        sim::trial::run(&read(&self.text(seconds)), seed, Wanted::default())
    }

    fn result(self, seconds: u32) -> (Status, String) {
        status(&self.run(seconds, 0))
    }

    #[track_caller]
    fn assert_doubts(self, seconds: u32, reason_part: &str) {
        let (status, reason) = self.result(seconds);
        assert!(
            status == Status::NotChecked && reason.contains(reason_part),
            "{status:?}: {reason}"
        );
    }

    #[track_caller]
    fn assert_is(self, seconds: u32, expected: Status) {
        let (status, reason) = self.result(seconds);
        assert_eq!(status, expected, "{reason}");
    }
}

fn read(text: &str) -> Scenario {
    parse("shop", "shop.toml", text)
        .unwrap_or_else(|error| panic!("{error}"))
        .scenario
}

/// The status and the reason of the scenario's only limit.
fn status(outcome: &Outcome) -> (Status, String) {
    let limit = outcome.details.requirements.iter().find(|one| !one.subjects.is_empty());
    let limit = limit.expect("the file has a limit");
    (limit.status, limit.reason.clone())
}

fn skipped(outcome: &Outcome) -> u64 {
    outcome.details.account.sum(Count::Skipped).records
}

#[test]
fn a_group_that_starts_with_the_trial_reads_from_the_start() {
    // The worker dies before its first commit, so it applies its reset policy again when it restarts.
    let faults = "{ at = '6s', for = '1s', kill = 'client billing/1' }";
    for worker in ["", "consumer = { 'auto.offset.reset' = 'latest' }"] {
        let worker = &format!("commit = 'auto'\n{worker}");
        let shop = Shop {
            top: "forbid = ['skipped']",
            worker,
            faults,
            ..Shop::default()
        };
        shop.assert_is(15, Status::Met);
    }
}

#[test]
fn a_group_without_offsets_restarts_at_the_end() {
    let faults = "{ at = '10s', for = '5s', stop = 'client billing/1' }";
    assert!(
        skipped(
            &Shop {
                worker: "commit = 'none'",
                faults,
                ..Shop::default()
            }
            .run(25, 0)
        ) >= 25
    );
}

#[test]
fn new_partitions_follow_the_reset_policy() {
    let shop = Shop {
        top: "forbid = ['skipped']",
        producer: "config = { 'metadata.max.age.ms' = 2000 }",
        worker: "consumer = { 'metadata.max.age.ms' = 30000 }",
        faults: NEW_PARTITIONS,
        ..Shop::default()
    };
    shop.assert_is(45, Status::Missed);
    let worker = "consumer = { 'metadata.max.age.ms' = 30000, 'auto.offset.reset' = 'earliest' }";
    Shop { worker, ..shop }.assert_is(45, Status::Met);
    // The group discovers the new partitions before the producer does, but nothing guarantees that order.
    let worker = "consumer = { 'metadata.max.age.ms' = 1000 }";
    let producer = "config = { 'metadata.max.age.ms' = 30000 }";
    Shop {
        worker,
        producer,
        ..shop
    }
    .assert_doubts(45, "\"auto.offset.reset\" = \"earliest\"");
}

#[test]
fn a_late_group_must_state_where_it_begins() {
    let top = "measures = [{ that = 'time_lag(billing)', below = '1m' }]";
    let late = Shop {
        top,
        worker: "start = '10s'",
        ..Shop::default()
    };
    late.assert_doubts(25, "state its `auto.offset.reset`");
    let forbidding = Shop {
        top: "forbid = ['skipped']",
        ..late
    };
    forbidding.assert_doubts(25, "state its `auto.offset.reset`");
    for (worker, status) in [
        ("consumer = { 'auto.offset.reset' = 'latest' }", Status::Missed),
        (EARLIEST, Status::Met),
        // Records that the group gives up count as skipped, wherever it starts.
        ("poison = 0.5", Status::Missed),
    ] {
        let worker = &format!("start = '10s'\n{worker}");
        Shop { worker, ..forbidding }.assert_is(25, status);
    }
    let worker = &format!("start = '10s'\n{EARLIEST}");
    Shop { worker, ..late }.assert_is(25, Status::Met);

    let stated = Shop {
        worker: "start = '10s'\nconsumer = { 'auto.offset.reset' = 'latest' }",
        ..late
    };
    let (_, reason) = stated.result(25);
    assert!(!reason.contains("starts late"), "{reason}");
    for shop in [late, stated] {
        let scenario = read(&shop.text(25));
        assert_eq!(read(&to_toml(&scenario)).workers, scenario.workers);
    }
}

#[test]
fn trials_keys_give_way_to_stated_settings() {
    let size = |brokers: &str, topic: &str| {
        let scenario = read(&format!(
            "cluster.config = {{ {brokers} }}\ntopics = [{{ name = 'orders'{topic} }}]"
        ));
        (scenario.topics[0].partitions, scenario.topics[0].replication_factor)
    };
    let stated = "'num.partitions' = 6, 'default.replication.factor' = 1";
    assert_eq!(size("", ""), (1, 3));
    assert_eq!(size(stated, ""), (6, 1));
    assert_eq!(size(stated, ", partitions = 1, replication_factor = 2"), (1, 2));

    let text = |worker| {
        Shop {
            worker,
            ..Shop::default()
        }
        .text(10)
    };
    for (worker, commit) in [
        ("", CommitMode::After),
        ("consumer = { 'enable.auto.commit' = true }", CommitMode::Auto),
        ("consumer = { 'auto.commit.interval.ms' = 1000 }", CommitMode::Auto),
        (
            "consumer = { 'trial.client' = 'aiokafka', enable_auto_commit = false }",
            CommitMode::After,
        ),
        (
            "commit = 'before'\nconsumer = { 'enable.auto.commit' = false }",
            CommitMode::Before,
        ),
    ] {
        assert_eq!(read(&text(worker)).workers[0].commit, commit, "{worker}");
    }
    let error = parse(
        "shop",
        "shop.toml",
        &text("commit = 'after'\nconsumer = { 'enable.auto.commit' = true }"),
    )
    .unwrap_err();
    assert!(format!("{error:?}").contains("contradict"), "{error:?}");
}

#[test]
fn seeds_differ_in_which_client_finds_new_partitions_first() {
    let shop = Shop {
        producer: "config = { 'metadata.max.age.ms' = 70000 }",
        worker: "consumer = { 'metadata.max.age.ms' = 70000 }",
        faults: NEW_PARTITIONS,
        ..Shop::default()
    };
    let skips = Vec::from_iter((0..8).map(|seed| skipped(&shop.run(95, seed))));
    assert!(skips.contains(&0) && skips.iter().any(|count| *count > 20), "{skips:?}");
}

#[test]
fn keys_that_would_move_after_the_load_are_not_checked() {
    let shop = Shop {
        top: "forbid = ['key-moved']",
        producer: "config = { 'metadata.max.age.ms' = 60000 }",
        faults: NEW_PARTITIONS,
        ..Shop::default()
    };
    shop.assert_doubts(30, "raise `duration` to 1m40s");
    shop.assert_is(100, Status::Missed);
    Shop { faults: "", ..shop }.assert_is(30, Status::Met);
}

#[test]
fn records_that_only_the_retention_check_spares_are_not_checked() {
    let shop = Shop {
        top: "forbid = ['skipped']",
        brokers: "'trial.uptime.ms' = 0",
        topic: "'retention.ms' = 20000, 'segment.ms' = 5000",
        faults: "{ at = '20s', for = '40s', stop = 'client billing/1' }",
        ..Shop::default()
    };
    shop.assert_doubts(70, "log.retention.check.interval.ms");
    Shop {
        brokers: "'log.retention.check.interval.ms' = 1000",
        ..shop
    }
    .assert_is(70, Status::Missed);
    // With this uptime, the retention check at 30 s is followed by one at 55 s.
    Shop {
        brokers: "'trial.uptime.ms' = 275000",
        ..shop
    }
    .assert_is(70, Status::Missed);
    Shop {
        topic: "'retention.ms' = 60000, 'segment.ms' = 5000",
        ..shop
    }
    .assert_is(70, Status::Met);
}

#[test]
fn a_fault_that_is_open_before_a_timeout_leaves_a_doubt() {
    let sends = Shop {
        top: "forbid = ['failed']",
        faults: "{ at = '10s', partition = [['client shop/1'], ['all']] }",
        ..Shop::default()
    };
    sends.assert_doubts(30, "delivery.timeout.ms");
    sends.assert_is(150, Status::Missed);
    let faults = "{ at = '10s', for = '20s', partition = [['client shop/1'], ['all']] }";
    Shop { faults, ..sends }.assert_is(30, Status::Met);
    // This fault is never healed either, but the cluster has recovered from it.
    Shop {
        faults: "{ at = '10s', kill = 'leader of orders/0' }",
        ..sends
    }
    .assert_is(40, Status::Met);

    let members = Shop {
        top: "at_most = { repeated = 1000 }",
        worker: "count = 2",
        faults: "{ at = '10s', pause = 'client billing/1' }",
        ..Shop::default()
    };
    members.assert_doubts(30, "session.timeout.ms");
    members.assert_is(70, Status::Met);
}

#[test]
fn offsets_that_only_the_periodic_check_spares_are_not_checked() {
    let shop = Shop {
        top: "forbid = ['skipped']",
        brokers: "'trial.uptime.ms' = 0\n'offsets.retention.minutes' = 1",
        faults: "{ at = '20s', for = '80s', stop = 'client billing/1' }",
        ..Shop::default()
    };
    shop.assert_doubts(110, "offsets.retention.check.interval.ms");
    let brokers = "'offsets.retention.minutes' = 1\n'offsets.retention.check.interval.ms' = 1000";
    Shop { brokers, ..shop }.assert_is(110, Status::Missed);
    let brokers = "'trial.uptime.ms' = 0\n'offsets.retention.minutes' = 2";
    Shop { brokers, ..shop }.assert_is(110, Status::Met);
}

#[test]
fn an_unclean_election_that_waits_for_its_timer_is_not_checked() {
    let outage = "{ at = '10s', for = '12s', stop = 'broker 2' }, { at = '20s', for = '40s', pause = 'broker 1' }";
    let enable = "alter_config = { topic = 'orders', config = { 'unclean.leader.election.enable' = true } }";
    let result = |brokers, faults: &str| {
        let shop = Shop {
            top: "at_most = { lost = 5 }",
            brokers,
            faults,
            ..Shop::default()
        };
        let text = shop.text(70).replace("partitions = 2", "replicas = [[1, 2]]");
        let text = text.replace(
            "[cluster.config]",
            "[cluster]\ndedicated_controllers = 1\n[cluster.config]",
        );
        status(&sim::trial::run(&read(&text), 0, Wanted::default()))
    };
    let enabling = &format!("{outage}, {{ at = '40s', {enable} }}");
    let (status, reason) = result("'trial.uptime.ms' = 0", enabling);
    assert!(
        status == Status::NotChecked && reason.contains("unclean.leader.election.interval.ms"),
        "{status:?}: {reason}"
    );
    assert_eq!(
        result("'unclean.leader.election.interval.ms' = 1000", enabling).0,
        Status::Missed
    );
    assert_eq!(result("'trial.uptime.ms' = 0", outage).0, Status::Met);
}

#[test]
fn a_transaction_that_would_time_out_is_not_checked() {
    let shop = Shop {
        top: "at_most = { aborted = 1000 }",
        producer: "config = { 'transactional.id' = 'shop' }",
        faults: "{ at = '10s', partition = [['client shop/1'], ['all']] }",
        ..Shop::default()
    };
    // When the network partition starts, the producer is sending in some seeds, and committing in others.
    for seed in 0..8 {
        let (status, reason) = status(&shop.run(30, seed));
        assert!(
            status == Status::NotChecked && reason.contains("transaction.timeout.ms"),
            "seed {seed}, {status:?}: {reason}"
        );
    }
    let faults = "{ at = '10s', for = '20s', partition = [['client shop/1'], ['all']] }";
    Shop { faults, ..shop }.assert_is(30, Status::Met);
}

#[test]
fn a_service_that_is_down_before_the_last_attempt_leaves_a_doubt() {
    let shop = Shop {
        top: "forbid = ['dead-lettered']\nservices = [{ name = 'db' }]",
        worker: "service = 'db'\nprogram = 'blocking-retry'\nattempts = 4\nbackoff = '10s'\ndead_letter_topic = 'dead'\n\
                 [[topics]]\nname = 'dead'",
        faults: "{ at = '10s', service_down = 'db' }",
        ..Shop::default()
    };
    shop.assert_doubts(25, "before `backoff` has passed");
    shop.assert_is(60, Status::Missed);
    let faults = "{ at = '10s', for = '15s', service_down = 'db' }";
    Shop { faults, ..shop }.assert_is(25, Status::Met);
}
