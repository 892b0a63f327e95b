//! Offset resets, forced elections and stalled appends, in full trials.

use broker_core::protocol::Request;
use reports::record_counts::Count;
use sim_check::{Checks, Contract, Judged};
use sim_events::checks::Check;
use sim_scenario::scenario::parse::parse;
use sim_world::world::{self, Report};

use super::altered::{self, Altered};
use super::clauses::wire;

/// The group has processed the first records when it stops, and more arrive before the reset.
pub(super) const RESET: &str = r#"duration = "14s"
    cluster = { config = { "offsets.topic.num.partitions" = 1, "transaction.state.log.num.partitions" = 1, "group.initial.rebalance.delay.ms" = 0 } }
    topics = [{ name = "orders" }, { name = "out" }]
    producers = [
        { name = "old", topic = "orders", rate = 10, stop = "3s", keys = { distribution = "uniform", count = 100000 } },
        { name = "new", topic = "orders", rate = 10, start = "6s", stop = "8s", keys = { distribution = "uniform", count = 100000 } },
    ]
    workers = [{ name = "billing", topics = ["orders"], commit = "after" }]
    faults = [
        { at = "4s", for = "8s", stop = "client billing/1" },
        { at = "11s", reset_offsets = { group = "billing", shift_by = 5 } },
    ]"#;

/// The follower misses some seconds, and is then the only live replica.
pub(super) const ELECTION: &str = r#"duration = "16s"
    cluster = { brokers = 2, dedicated_controllers = 1, config = { "broker.session.timeout.ms" = 2000, "broker.heartbeat.interval.ms" = 500 } }
    topics = [{ name = "orders", replication_factor = 2, replicas = [[1, 2]], config = { "min.insync.replicas" = 1 } }]
    producers = [{ name = "shop", topic = "orders", rate = 10 }]
    consumers = [{ name = "audit", topic = "orders" }]
    faults = [
        { at = "3s", for = "5s", stop = "broker 2" },
        { at = "6s", stop = "broker 1" },
        { at = "12s", elect_leaders = { type = "unclean" } },
    ]"#;

const STALL: &str = r#"duration = "12s"
    cluster = { brokers = 2, dedicated_controllers = 1 }
    topics = [{ name = "orders", replication_factor = 2, replicas = [[1, 2]] }]
    producers = [{ name = "shop", topic = "orders", rate = 10, config = { acks = "all", "enable.idempotence" = false, "request.timeout.ms" = 2000 } }]
    faults = [{ at = "3s", for = "5s", stall_appends = "broker 1" }]"#;

const AFTER: &str = r#"commit = "after""#;
const FORWARDS: &str = r#"program = "blocking-retry", attempts = 1, dead_letter_topic = "out", poison = 1.0"#;
const SHORT_SESSION: &str = r#"consumer = { "group.protocol" = "classic", "session.timeout.ms" = 6000 }"#;

/// [`RESET`], with a service that is judged from the wire.
pub(super) fn reset_of_pipeline() -> String {
    let pipelines = r#"pipelines = [
        { input = "orders", outputs = ["out"], match = "key", group = "billing" },
        { input = "orders", outputs = ["out"], match = "key", group = "billing", aggregate = { function = "last", of = "key", result = "key" } },
    ]"#;
    format!("{}\n{pipelines}", RESET.replace(AFTER, FORWARDS))
}

/// Makes the operator appear to request a different offset than the one that is stored.
pub(super) const OTHER_OFFSET: Altered = Altered::Requests(|request| {
    if let Request::OffsetCommit(commit) = request
        && commit.member.is_none()
    {
        commit.partitions[0].1.offset.0 += 1;
    }
});

/// Makes the operator appear to request an election in a different partition.
pub(super) const OTHER_PARTITION: Altered = Altered::Requests(|request| {
    if let Request::ElectLeaders(election) = request {
        for partition in election.partitions.iter_mut().flatten() {
            partition.partition.0 += 1;
        }
    }
});

/// Runs a trial that must have no violation.
#[track_caller]
fn run(text: &str) -> (Report, Judged) {
    let scenario = parse("operators", "operators.toml", text)
        .expect("it is valid")
        .scenario;
    let checks = Checks::of(&Contract::of(&scenario, &world::names(&scenario, &[])).with_self_test());
    let (report, checks) = altered::run(&scenario, 0, checks);
    let judged = altered::judge(checks, &report);
    assert!(
        Check::ALL.iter().all(|check| judged.findings.violations(*check) == 0),
        "{:#?}",
        judged.findings.kept()
    );
    (report, judged)
}

#[track_caller]
fn count(text: &str, count: Count) -> u64 {
    run(text).1.counts.sum(count).records
}

fn violates(text: &str, altered: Altered, check: Check) -> bool {
    altered::findings(text, altered).violations(check) > 0
}

fn with_faults(text: &str, faults: &str) -> String {
    text.replace("faults = [", &format!("faults = [{faults},"))
}

#[test]
fn a_reset_repeats_or_skips_the_records_between_the_two_offsets() {
    let old = count(
        &RESET.replace("\"orders\", rate = 10, start", "\"out\", rate = 10, start"),
        Count::Processed,
    );
    let new = count(RESET, Count::Acknowledged) - old;
    assert!(old > 7 && new > 5);
    for (target, repeated, skipped) in [
        ("to = 'earliest'", old, 0),
        ("to = 'latest'", 0, new),
        ("to = 7", old - 7, 0),
        ("to = 9999", 0, new),
        ("shift_by = 5", 0, 5),
        ("shift_by = -5", 5, 0),
        ("shift_by = -9999", old, 0),
        ("by_duration = '1s'", 0, new),
        ("by_duration = '6s'", 0, 0),
        ("by_duration = '1h'", old, 0),
    ] {
        let (_, judged) = run(&RESET.replace("shift_by = 5", target));
        let counted = [Count::Repeated, Count::Skipped].map(|count| judged.counts.sum(count).records);
        let found = [Check::Reprocessed, Check::SkippedProcessing].map(|check| judged.findings.allowed(check));
        assert_eq!([counted, found], [[repeated, skipped]; 2], "{target}");
    }
}

#[test]
fn a_reset_before_the_first_read_skips_what_the_group_would_have_read() {
    let deletion = "{ at = '4s', delete_records = { topic = 'orders' } },";
    let skipped = |policy: &str, target: &str, fault: &str| {
        let workers = format!("start = '12s', consumer = {{ 'auto.offset.reset' = '{policy}' }}");
        let text = RESET
            .replace(AFTER, &workers)
            .replace(r#"{ at = "4s", for = "8s", stop = "client billing/1" },"#, fault)
            .replace("shift_by = 5", &format!("topic = 'orders', to = {target}"));
        run(&text).1.findings.allowed(Check::SkippedProcessing)
    };
    assert_eq!(skipped("earliest", "7", ""), 7);
    assert!(skipped("earliest", "'latest'", "") > 7);
    assert_eq!(skipped("latest", "'latest'", ""), 0);
    assert_eq!(skipped("earliest", "'earliest'", deletion), 0);
}

#[test]
fn a_command_without_effect_says_why() {
    for (text, old, new, reason) in [
        (RESET, "11s", "3s", "the group has members"),
        (RESET, "stop = \"client", "kill = \"client", "the group has members"),
        (RESET, "shift_by = 5", "shift_by = 0", "already has these offsets"),
        (
            RESET,
            "shift_by",
            "topic = 'out', shift_by",
            "no committed offset to shift",
        ),
        (ELECTION, "12s", "5s", "every partition has a leader"),
        (ELECTION, "unclean", "preferred", "a preferred replica is down"),
    ] {
        let (report, _) = run(&text.replace(old, new));
        assert_eq!(report.faults.iter().filter(|fault| !fault.fired).count(), 1, "{reason}");
        assert!(
            report.failed_commands[0].contains(reason),
            "{:?}",
            report.failed_commands
        );
    }
}

#[test]
fn a_retried_reset_shifts_once() {
    // The commit is stored at once, but times out while it waits for the followers.
    let stall = "{ at = '10s', for = '8s', stall_appends = 'a follower of __consumer_offsets/0' }";
    let text = RESET.replace("14s", "24s").replace("for = \"8s\"", "for = '18s'");
    assert_eq!(count(&with_faults(&text, stall), Count::Skipped), 5);
}

#[test]
fn a_reset_voids_a_commit_whose_response_arrives_later() {
    let text = RESET
        .replace(AFTER, &format!("commit = 'before', {SHORT_SESSION}"))
        .replace(r#"at = "4s", for = "8s", stop"#, "at = '3s', for = '9s', pause")
        .replace("shift_by = 5", "to = 0");
    let hold = "{ at = '2s', for = '2s', hold = { from = 'all', to = 'client billing/1', api = 'OffsetCommit', response = true } }";
    let text = with_faults(&text, hold);
    assert!(count(&text, Count::Repeated) > 0);
    assert!(violates(&text, OTHER_OFFSET, Check::Reprocessed));
}

#[test]
fn records_that_a_second_reset_brings_back_were_not_committed_early() {
    let back = "{ at = '11500ms', reset_offsets = { group = 'billing', shift_by = -5 } }";
    let text = with_faults(&RESET.replace(AFTER, FORWARDS), back);
    assert_eq!(count(&text, Count::Skipped), 0);
    assert!(violates(&text, OTHER_OFFSET, Check::HopBeforeCommit));
}

#[test]
fn a_reset_skips_the_inputs_of_an_unfinished_transaction() {
    let workers = format!("program = 'transform', output_topic = 'out', commit = 'transaction', {SHORT_SESSION}");
    let text = RESET
        .replace(AFTER, &workers)
        .replace("stop = \"client", "kill = \"client");
    let drop = "{ at = '2s', for = '3s', drop = { from = 'client billing/1', to = 'all', api = 'TxnOffsetCommit' } }";
    let text = with_faults(&text, drop).replace("shift_by = 5", "topic = 'orders', to = 5");
    assert!(run(&text).0.faults.iter().all(|fault| fault.fired));
    assert!(violates(&text, OTHER_OFFSET, Check::ExactlyOnceCount));
}

#[test]
fn a_repeat_after_a_reset_is_not_needless_but_breaks_exactly_once_without_transactions() {
    let text = reset_of_pipeline().replace("shift_by = 5", "shift_by = -5");
    let findings = wire::findings(&text);
    assert_eq!(
        [Check::DuplicateOutput, Check::NeedlessRepeat].map(|check| findings.found(check)),
        [5, 0]
    );
    let by_another = wire::judged_with(&text, |contract| contract.operator = None);
    assert_eq!(by_another.findings.found(Check::NeedlessRepeat), 5);
    let exactly_once = text.replace("match =", "guarantee = 'exactly-once', match =");
    assert!(wire::findings(&exactly_once).violations(Check::DuplicateOutput) > 0);
}

#[test]
fn a_rewind_excuses_no_repeat_below_its_target() {
    // After the reset, another group copies the old records again. There are too few of them to look like a fan-out.
    let workers = format!(
        "workers = [{{ name = 'audit', start = '12s', stop = '15s', topics = ['orders'], consumer.auto.offset.reset = 'earliest', {FORWARDS} }},"
    );
    let text = reset_of_pipeline()
        .replace("workers = [", &workers)
        .replace("14s", "20s")
        .replace(r#"10, start = "6s", stop = "8s""#, "100, start = '16s', stop = '18s'");
    let needless = |target| wire::findings(&text.replace("shift_by = 5", target)).found(Check::NeedlessRepeat);
    assert_eq!(["to = 0", "to = 7"].map(needless), [0, 7]);
}

#[test]
fn only_an_unclean_election_loses_records() {
    let (_, judged) = run(ELECTION);
    let lost = judged.counts.sum(Count::Lost).records;
    assert!(lost > 0 && lost == judged.findings.allowed(Check::LostWrite));
    let preferred = ELECTION
        .replace("unclean", "preferred")
        .replace(r#"at = "6s","#, "at = '1s', for = '1s',");
    let (report, judged) = run(&preferred.replace(r#"at = "3s", for = "5s""#, "at = '14s'"));
    assert!(report.faults.iter().all(|fault| fault.fired));
    assert_eq!(judged.counts.sum(Count::Lost).records, 0);
}

#[test]
fn a_refused_request_permits_no_later_election() {
    // The topic permits the election, but the checks are not told so.
    let early = ELECTION
        .replace("12s", "5s")
        .replace("\"min.insync", "'unclean.leader.election.enable' = true, \"min.insync");
    assert!(violates(&early, Altered::Scenario("true", "false"), Check::R8));
}

#[test]
fn a_forced_election_may_prefer_the_last_leader_to_an_eligible_replica() {
    let text = ELECTION
        .replace("replicas\" = 1", "replicas\" = 2")
        .replace(r#"for = "5s", "#, "")
        .replace(r#""6s", stop"#, "'6s', for = '3s', kill");
    assert!(run(&text).0.faults.iter().all(|fault| fault.fired));
    assert!(violates(&text, OTHER_PARTITION, Check::R8));
}

#[test]
fn an_append_that_timed_out_in_a_stall_is_stored_with_its_retry() {
    let on_follower = STALL.replace("broker 1", "broker 2");
    assert!(count(STALL, Count::Duplicated) > 0);
    assert!(count(&on_follower, Count::Duplicated) > 0);
    for harmless in [
        STALL.replace("false", "true"),
        STALL.replace("stall_appends", "stuck_disk"),
        on_follower.replace("\"all\"", "'1'"),
    ] {
        assert_eq!(count(&harmless, Count::Duplicated), 0, "{harmless}");
    }
}

#[test]
fn a_stalled_broker_serves_reads_until_all_of_its_io_threads_wait() {
    // The consumer starts over after its crash, and so repeats what it has read during the stall.
    let text = with_faults(
        &STALL.replace("false", "true"),
        "{ at = '7s', for = '2s', kill = 'client audit/1' }",
    ) + "\nconsumers = [{ name = 'audit', topic = 'orders', start = '5s', config = { 'auto.offset.reset' = 'earliest' } }]";
    assert!(count(&text, Count::Repeated) > 0);
    let one_thread = text.replace("brokers = 2", "brokers = 2, config = { 'num.io.threads' = 1 }");
    assert_eq!(count(&one_thread, Count::Repeated), 0);
}
