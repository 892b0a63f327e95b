//! End-to-end tests of workers that scale with their lag. `sim/world` tests the autoscaler's decisions, and these tests
//! cover their effects.

use reports::figures::Unfinished;
use reports::record::Measured;
use sim::trial::{Outcome, Wanted, run};
use sim_events::checks::Check;
use sim_scenario::scenario::parse::parse;

/// A scenario in which records arrive from 60 s to 90 s. Before that, the group is idle for long enough to scale to
/// zero.
fn text(head: &str, workers: &str, autoscale: &str) -> String {
    format!(
        r#"duration = "150s"
        {head}
        topics = [{{ name = "jobs", partitions = 4 }}]
        producers = [{{ name = "web", topic = "jobs", rate = 2, start = "60s", stop = "90s", keys = {{ distribution = "uniform", count = 100 }} }}]
        [[workers]]
        name = "judge"
        topics = ["jobs"]
        {workers}
        [workers.autoscale]
        pollingInterval = "1s"
        cooldownPeriod = "10s"
        offsetResetPolicy = "earliest"
        {autoscale}"#
    )
}

fn outcome_with_seed(text: &str, seed: u64) -> Outcome {
    let parsed = parse("test", "test.toml", text).unwrap_or_else(|error| panic!("{error}"));
    run(&parsed.scenario, seed, Wanted::default())
}

fn outcome_of(text: &str) -> Outcome {
    outcome_with_seed(text, 0)
}

fn trial(head: &str, workers: &str, autoscale: &str) -> Outcome {
    outcome_of(&text(head, workers, autoscale))
}

fn values(outcome: &Outcome) -> Vec<f64> {
    let value = |measured: &Measured| measured.value.unwrap();
    outcome.measures.iter().map(value).collect()
}

#[test]
fn a_group_scales_to_zero_and_returns_after_its_start_up_delay() {
    let measures = r#"measures = [
        { that = "members(judge)", at = "59s" },
        { that = "members(judge)", at = "65s" },
        { that = "members(judge)", at = "150s" },
        { that = "processed_latency(jobs).max" },
    ]"#;
    let waits = [5, 25].map(|seconds| {
        let autoscale = format!("startupDelay = '{seconds}s'\nlagThreshold = 1000");
        let outcome = trial(measures, "", &autoscale);
        outcome.assert_as_expected();
        let values = values(&outcome);
        assert_eq!(values[..3], [0.0, 1.0, 0.0]);
        values[3]
    });
    assert!((19_500.0..20_500.0).contains(&(waits[1] - waits[0])), "{waits:?}");
}

#[test]
fn a_warm_start_does_not_wait_for_a_group_that_is_scaled_to_zero() {
    let head = "warm_start = true\ncluster.config.group.initial.rebalance.delay.ms = 30000";
    let text = text(head, "", "").replace(r#"start = "60s", "#, "");
    let outcome = outcome_of(&text);
    assert!(outcome.warnings.is_empty(), "{:?}", outcome.warnings);
    assert!(outcome.details.account.groups["judge"].processed.records > 100);
}

#[test]
fn a_group_that_never_returns_fails() {
    let outcome = trial("", "", "scaleToZeroOnInvalidOffset = true");
    assert!(outcome.findings.violations(Check::L8) > 0);
    let evidence = &outcome.judgement.evidence;
    assert!(evidence.contains("scaled to zero"), "{evidence}");
}

#[test]
fn a_commit_beyond_the_end_of_the_log_hides_no_waiting_records() {
    let stalls = |fault: &str, later: &str, seed| {
        let head = format!("faults = [{{ at = '58s', for = '2s', {fault} = 'leader of jobs/0' }}]");
        let text = text(&head, "", "")
            .replace("partitions = 4", "partitions = 1, replication_factor = 1")
            .replace(r#"rate = 2, start = "60s", stop = "90s""#, r#"rate = 10, stop = "45s""#)
            .replace("producers = [", &format!("producers = [{later}"));
        let outcome = outcome_with_seed(&text, seed);
        outcome.assert_as_expected();
        outcome.findings.allowed(Check::L8)
    };
    let later = "{ name = 'late', topic = 'jobs', rate = 2, start = '80s', stop = '90s' }, ";
    assert!(stalls("wipe", later, 0) > 0);
    // After a power loss, the log may keep only old records that the group has already processed, so nothing waits.
    for seed in 0..6 {
        assert_eq!(stalls("power_loss", "", seed), 0);
    }
}

#[test]
fn only_a_lag_within_the_activation_threshold_may_stay() {
    let outcome = trial("", "", "activationLagThreshold = 1000");
    outcome.assert_as_expected();
    assert!(outcome.findings.allowed(Check::L8) > 0);
    // About 60 records wait, but KEDA does not see them.
    let outcome = trial("", "", "activationLagThreshold = 30\nscaleToZeroOnInvalidOffset = true");
    assert!(outcome.findings.violations(Check::L8) > 0);
}

#[test]
fn a_worker_is_killed_after_its_grace_period() {
    // Three of the four workers are in the middle of a poll when the group shrinks, after 80 s.
    let repeated = |seconds: u32| {
        let autoscale = format!(
            "terminationGracePeriodSeconds = {seconds}\nstartupDelay = '0s'\nminReplicaCount = 1\n\
             scaleDown = {{ stabilizationWindowSeconds = 80 }}\nlagThreshold = 1000"
        );
        let outcome = trial("", "count = 4\nprocessing = '4s'", &autoscale);
        outcome.assert_as_expected();
        outcome.details.account.groups["judge"].repeated.records
    };
    assert!(repeated(1) > 0);
    assert_eq!(repeated(300), 0);
}

#[test]
fn the_autoscaler_reads_nothing_while_a_partition_has_no_leader() {
    let members = |head: &str| {
        let head = format!("{head}\nmeasures = [{{ that = 'members(judge)', at = '100s' }}]");
        let text =
            text(&head, "processing = '2s'", "").replace("partitions = 4", "partitions = 4, replication_factor = 1");
        values(&outcome_of(&text))[0]
    };
    assert!(members("") > 0.0);
    assert_eq!(
        members("faults = [{ at = '50s', for = '60s', kill = 'leader of jobs/0' }]"),
        0.0
    );
}

/// A static member that is removed keeps its partitions until its session expires.
#[test]
fn recovery_includes_only_the_scale_ins_that_a_fault_has_caused() {
    let stall_and_recovery = |count: u32, threshold: u32, window: u32| {
        let text = format!(
            r#"duration = "260s"
            topics = [{{ name = "jobs", partitions = 6 }}, {{ name = "scores" }}]
            producers = [{{ name = "web", topic = "jobs", rate = 10, keys = {{ distribution = "uniform", count = 100 }} }}]
            faults = [{{ at = "40s", for = "20s", pause = "client judge/1" }}]
            measures = [{{ that = "time_lag(judge)", from = "100s" }}]
            [[workers]]
            name = "judge"
            topics = ["jobs"]
            count = {count}
            program = "transform"
            output_topic = "scores"
            processing = "10ms"
            consumer = {{ "group.instance.id" = "judge" }}
            [workers.autoscale]
            lagThreshold = {threshold}
            minReplicaCount = 1
            maxReplicaCount = 2
            scaleDown = {{ stabilizationWindowSeconds = {window} }}"#
        );
        let scenario = parse("test", "test.toml", &text).unwrap().scenario;
        let options = Wanted {
            figures: true,
            ..Wanted::default()
        };
        let outcome = run(&scenario, 0, options);
        let recovery = &outcome.details.figures.trials()[0].recoveries[0];
        (values(&outcome)[0] / 1e3, recovery.seconds, recovery.unfinished)
    };
    let (stall, seconds, unfinished) = stall_and_recovery(1, 30, 100);
    assert!(stall > 15.0 && seconds > 130.0, "{stall} s, {seconds} s");
    assert_eq!(unfinished, None);

    // The second member was there before the fault, and would have been removed without it.
    let (stall, seconds, unfinished) = stall_and_recovery(2, 1_000, 100);
    assert!(
        stall > 30.0 && (19.0..25.0).contains(&seconds),
        "{stall} s, {seconds} s"
    );
    assert_eq!(unfinished, None);

    // The second member is removed before the fault, so either event may be why records wait.
    let (_, seconds, unfinished) = stall_and_recovery(2, 1_000, 20);
    assert_eq!((seconds, unfinished), (0.0, Some(Unfinished::ScaledIn)));
}

#[test]
fn member_seconds_are_members_times_seconds() {
    let measures = "measures = [{ that = 'member_seconds(judge)' }, { that = 'members(judge).mean' }]";
    let scaled = values(&trial(measures, "processing = '2s'", ""));
    assert!(
        scaled[0] > 50.0 && (scaled[0] - scaled[1] * 150.0).abs() < 1.0,
        "{scaled:?}"
    );
    let fixed = text(measures, "count = 3\nstagger = '10s'\nstop = '100s'", "");
    let (fixed, _) = fixed.split_once("[workers.autoscale]").unwrap();
    let outcome = outcome_of(fixed);
    assert_eq!(values(&outcome)[0], 100.0 + 90.0 + 80.0);
}

#[test]
fn contradictions_are_errors_with_a_way_out() {
    let limited = "limitToPartitionsWithLag = true";
    for (workers, autoscale, way_out) in [
        (
            "",
            "minReplicaCount = 5\nmaxReplicaCount = 2",
            "raise `maxReplicaCount` to 5",
        ),
        ("count = 3", "maxReplicaCount = 2", "remove `count`"),
        ("count = 1", "minReplicaCount = 2", "remove `count`"),
        ("commit = 'none'", "", "commit `after`"),
        ("share = {}", "", "remove `share` or `autoscale`"),
        ("stop = '9s'", "", "remove `stop`"),
        ("stagger = '1s'", "", "remove `stagger`"),
        ("", "topic = 'other'", "set `topic` to one of jobs"),
        ("", "topic = 'jobs,jobs'", "set `topic` to one of jobs"),
        ("", limited, "set `topic` to one of jobs"),
        (
            "",
            "ensureEvenDistributionOfPartitions = true",
            "set `topic` to one of jobs",
        ),
        (
            "",
            &format!("{limited}\nallowIdleConsumers = true"),
            "remove one of the two",
        ),
        (
            "",
            &format!("{limited}\nensureEvenDistributionOfPartitions = true"),
            "remove one of the two",
        ),
        (
            "",
            "[[workers]]\nname = 'b'\ngroup = 'judge'\ntopics = ['jobs']",
            "a `group` of their own",
        ),
    ] {
        let error = parse("test", "test.toml", &text("", workers, autoscale)).err();
        let error = error.expect(way_out).render(false);
        assert!(error.contains(way_out), "{error}");
    }
}

/// With this seed, the session of `billing/1` expires, and it polls 500 buffered records before it learns of that.
#[test]
fn a_removed_worker_may_finish_its_poll_before_it_rejoins() {
    let text = include_str!("../../scenarios/autoscaling/rebalances-feed-the-lag.toml");
    let outcome = outcome_with_seed(text, 1);
    outcome.assert_as_expected();
    assert!(
        outcome.sim_seconds > 540.0,
        "it settled after {} s",
        outcome.sim_seconds
    );
}

#[test]
fn the_probe_wakes_no_group() {
    for producer in ["", r#", config = { "transactional.id" = "shop" }"#] {
        // The autoscaler watches only `orders`, which goes quiet. A trailing transaction marker counts as lag, so an
        // activation threshold is needed.
        let text = format!(
            r#"duration = "150s"
            topics = [{{ name = "orders", partitions = 3 }}, {{ name = "refunds" }}]
            producers = [
                {{ name = "shop", topic = "orders", rate = 5, stop = "20s"{producer} }},
                {{ name = "desk", topic = "refunds", rate = 1 }},
            ]
            [[workers]]
            name = "billing"
            topics = ["orders", "refunds"]
            autoscale = {{ topic = "orders", cooldownPeriod = "10s", activationLagThreshold = 2 }}"#
        );
        let outcome = outcome_of(&text);
        assert!(outcome.findings.violations(Check::L8) > 0, "{producer}");
    }
}

#[test]
fn member_seconds_at_a_time_are_those_up_to_then() {
    let measures = r#"measures = [
        { that = "member_seconds(judge)", at = "100s" },
        { that = "member_seconds(judge)", until = "100s" },
    ]"#;
    let outcome = trial(measures, "", "minReplicaCount = 4\nmaxReplicaCount = 4");
    assert_eq!(values(&outcome), [400.0, 400.0]);
}

#[test]
fn a_cost_is_not_checked_beyond_the_end_of_the_trial() {
    for (until, not_checked) in [("150s", 0), ("300s", 1)] {
        let measures = format!(r#"measures = [{{ that = "member_seconds(judge)", until = "{until}", below = 200 }}]"#);
        let outcome = trial(&measures, "", "minReplicaCount = 1\nmaxReplicaCount = 1");
        assert_eq!(
            outcome.details.requirements.not_checked().count(),
            not_checked,
            "{until}"
        );
    }
}

/// Committed offsets move only every 5 s, so polling every second makes nearly all lag look persistent.
#[test]
fn the_polling_interval_matters_only_without_a_minimum() {
    let member_seconds = |minimum: u32, interval: &str| {
        values(&outcome_of(&format!(
            r#"duration = "90s"
            topics = [{{ name = "orders", partitions = 6 }}]
            producers = [{{ name = "shop", topic = "orders", rate = 15 }}]
            measures = [{{ that = "member_seconds(billing)" }}]
            [[workers]]
            name = "billing"
            topics = ["orders"]
            processing = "150ms"
            commit = "auto"
            consumer = {{ "trial.client" = "librdkafka", "auto.offset.reset" = "earliest" }}
            autoscale = {{ minReplicaCount = {minimum}, excludePersistentLag = true, pollingInterval = "{interval}" }}"#
        )))[0]
    };
    let grown = member_seconds(1, "1h");
    assert_eq!(member_seconds(1, "1s"), grown);
    assert!(member_seconds(0, "1s") < grown);
}

/// 400 records are written and deleted before the group starts. Another `later` records arrive while the group is
/// scaled to zero.
fn after_deletion(later: u32, autoscale: &str) -> Outcome {
    outcome_of(&format!(
        r#"duration = "120s"
        topics = [{{ name = "orders", partitions = 2 }}]
        producers = [
            {{ name = "shop", topic = "orders", rate = 20, stop = "20s" }},
            {{ name = "desk", topic = "orders", rate = 1, start = "90s", stop = "{}s" }},
        ]
        faults = [{{ at = "30s", delete_records = {{ topic = "orders" }} }}]
        measures = [{{ that = "members(billing)", at = "85s" }}]
        [[workers]]
        name = "billing"
        topics = ["orders"]
        start = "40s"
        consumer = {{ "trial.client" = "librdkafka", "auto.offset.reset" = "earliest" }}
        [workers.autoscale]
        offsetResetPolicy = "earliest"
        cooldownPeriod = "10s"
        pollingInterval = "5s"
        activationLagThreshold = 10
        {autoscale}"#,
        90 + later
    ))
}

#[test]
fn deleted_records_are_no_lag_for_a_group_without_commits() {
    let outcome = after_deletion(5, "");
    assert_eq!(values(&outcome), [0.0]);
    assert_eq!(outcome.findings.violations(Check::L8), 0);
    assert!(outcome.findings.allowed(Check::L8) > 0);
    // More records than the threshold are retained, but KEDA does not see them.
    let outcome = after_deletion(20, "scaleToZeroOnInvalidOffset = true");
    assert!(outcome.findings.violations(Check::L8) > 0);
}

/// Records arrive in `orders` until 10 s, and in `refunds` from 60 s.
fn with_two_topics(autoscale: &str) -> Outcome {
    outcome_of(&format!(
        r#"duration = "100s"
        topics = [{{ name = "orders", partitions = 1 }}, {{ name = "refunds", partitions = 1 }}]
        producers = [
            {{ name = "shop", topic = "orders", rate = 2, stop = "10s" }},
            {{ name = "desk", topic = "refunds", rate = 2, start = "60s", stop = "70s" }},
        ]
        measures = [{{ that = "members(billing)", at = "59s" }}]
        [[workers]]
        name = "billing"
        topics = ["orders", "refunds"]
        consumer = {{ "trial.client" = "librdkafka", "auto.offset.reset" = "earliest" }}
        [workers.autoscale]
        cooldownPeriod = "10s"
        pollingInterval = "5s"
        maxReplicaCount = 2
        {autoscale}"#
    ))
}

#[test]
fn a_trigger_without_a_topic_misses_one_that_has_no_commit() {
    let stalls = |autoscale: &str| {
        let outcome = with_two_topics(&format!("offsetResetPolicy = 'earliest'\n{autoscale}"));
        assert_eq!(values(&outcome), [0.0]);
        outcome.findings.violations(Check::L8)
    };
    assert!(stalls("") > 0);
    assert_eq!(stalls("type = 'apache-kafka'\ntopic = 'orders, refunds'"), 0);
}

#[test]
fn an_apache_kafka_trigger_without_a_topic_reads_every_topic_and_wakes_no_group() {
    // The partitions of `__consumer_offsets` have no commit, which keeps the group awake.
    let awake = with_two_topics("type = 'apache-kafka'\nactivationLagThreshold = 1");
    assert!(values(&awake)[0] > 0.0);
    // An early producer lets the group commit an offset before the main producer's records arrive.
    let stalls = |trigger: &str| {
        let early = "producers = [{ name = 'early', topic = 'jobs', rate = 5, stop = '8s' }, ";
        let autoscale = format!("type = '{trigger}'\nscaleToZeroOnInvalidOffset = true\nmaxReplicaCount = 2");
        let outcome = outcome_of(&text("", "", &autoscale).replace("producers = [", early));
        outcome.findings.violations(Check::L8)
    };
    assert!(stalls("apache-kafka") > 0);
    assert_eq!(stalls("kafka"), 0);
}
