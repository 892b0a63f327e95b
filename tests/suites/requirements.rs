//! Every record count can have a limit, and a limit that the trial never tested is not reported as met.

use reports::record_counts::Count;
use reports::requirements::{Kind, Status};
use sim::trial::{Keep, Outcome, Trial, Wanted, Word};
use sim_scenario::scenario::parse::parse;

use crate::seeded::for_seeds;

const KEYS: &str = "keys = { distribution = 'uniform', count = 1 }";
const CUT_OFF: &str = "faults = [{ at = '5s', for = '15s', partition = [['leader of orders/0']] }]";
const NO_RESPONSES: &str =
    "faults = [{ at = '5s', for = '5s', one_way = { from = 'leader of orders/0', to = 'client shop/1' } }]";

fn shop(top: &str, producer: &str, workers: &str) -> String {
    format!(
        "duration = '22s'\n{top}
        cluster.config = {{ offsets.topic.num.partitions = 1, transaction.state.log.num.partitions = 1 }}
        topics = [{{ name = 'orders' }}, {{ name = 'dlq' }}]
        [[producers]]\nname = 'shop'\ntopic = 'orders'\nrate = 5\n{producer}
        [[workers]]\nname = 'billing'\ntopics = ['orders']\n{workers}"
    )
}

/// A scenario in which `count` is above 0, although Kafka allows everything that happens.
fn showing(count: Count) -> String {
    match count {
        Count::Lost => shop(CUT_OFF, "config.acks = 1", ""),
        Count::Skipped => shop("", "", "failure = 0.3"),
        Count::Duplicated | Count::Repeated => shop(
            NO_RESPONSES,
            "config = { enable.idempotence = false, request.timeout.ms = 2000 }",
            "",
        ),
        Count::Reordered => shop(
            CUT_OFF,
            "config = { enable.idempotence = false, metadata.max.age.ms = 1000 }",
            "",
        ),
        Count::Failed => shop(
            CUT_OFF,
            "config = { request.timeout.ms = 2000, delivery.timeout.ms = 3000 }",
            "",
        ),
        Count::NotSent => shop(
            "",
            "backpressure = { group = 'billing', lag = 3 }",
            "processing = '500ms'",
        ),
        Count::OutOfOrder => shop(
            "services = [{ name = 'db', latency = '200ms' }]",
            KEYS,
            "service = 'db'\ncommit = 'async-pool'",
        ),
        Count::Remaining => shop("", "", "stop = '15s'"),
        Count::DeadLettered => shop(
            "",
            "",
            "program = 'blocking-retry'\nattempts = 1\ndead_letter_topic = 'dlq'\nfailure = 0.3",
        ),
        Count::Aborted => shop(
            "",
            "config.transactional.id = 'shop'\ntransactions = { size = 5, abort_rate = 0.5 }",
            "",
        ),
        Count::Acknowledged | Count::Processed => shop("", "", ""),
    }
}

fn run(limit: &str, text: &str, seed: u64) -> Outcome {
    let parsed = parse("shop", "shop.toml", &format!("{limit}\n{text}"));
    let scenario = parsed
        .unwrap_or_else(|error| panic!("{}", error.render(false)))
        .scenario;
    // Round-trip the scenario through its written form, as kept files and shrinking do.
    let written = parse("shop", "shop.toml", &scenario.write().to_string()).unwrap();
    sim::trial::run(&written.scenario, seed, Wanted::default())
}

fn status(outcome: &Outcome, kind: Kind, name: &str) -> Status {
    outcome.details.requirements.get(kind, name).unwrap().status
}

#[test]
fn a_trial_fails_exactly_when_a_count_is_above_its_limit() {
    for &count in Count::ALL {
        let (key, text) = (count.key(), showing(count));
        for_seeds(2, |seed| {
            let spelling = &count.spellings()[seed as usize % 3];
            let forbidden = run(&format!("forbid = ['{spelling}']"), &text, seed);
            let records = forbidden.details.account.sum(count).records;
            assert!(records > 0, "the scenario shows no {key}");
            assert_eq!(forbidden.judgement.headline(), format!("violation: forbid: {key}"));
            assert_eq!(status(&forbidden, Kind::Forbid, key), Status::Missed);

            let above = run(&format!("at_most.'{spelling}' = {}", records - 1), &text, seed);
            assert_eq!(above.judgement.headline(), format!("missed: at_most: {key}"));
            assert_eq!(status(&above, Kind::AtMost, key), Status::Missed);

            // The same trial meets a limit equal to its count, even with every count that is 0 forbidden.
            let zero = Count::ALL
                .iter()
                .filter(|other| above.details.account.sum(**other).records == 0);
            let zero = Vec::from_iter(zero.map(|other| other.key()));
            let limits = format!("forbid = {zero:?}\nat_most.{key} = {records}\nexpect = ['{key}']");
            let within = run(&limits, &text, seed);
            assert_eq!(within.judgement.word, Word::Found, "{key}");
            assert_eq!(status(&within, Kind::AtMost, key), Status::Met);
        });
    }
}

#[test]
fn a_limit_is_met_only_if_it_could_have_been_missed() {
    let wire = "evidence = 'wire'";
    let unread = "topics = [{ name = 'orders' }]\nproducers = [{ name = 'shop', topic = 'orders', rate = 1 }]";
    for (name, text, expected) in [
        ("out-of-order", shop("", KEYS, ""), Status::Met),
        ("out-of-order", shop("", "", ""), Status::NotChecked),
        ("retry-key-order", shop("", KEYS, ""), Status::Met),
        ("retry-key-order", shop("", "", ""), Status::NotChecked),
        ("skipped", shop("", "", ""), Status::Met),
        ("skipped", shop(wire, "", ""), Status::NotChecked),
        ("skipped", format!("duration = '5s'\n{unread}"), Status::NotChecked),
        ("lost", shop(wire, "", ""), Status::Met),
        ("failed", shop(wire, "", ""), Status::NotChecked),
        ("lost", "topics = [{ name = 'orders' }]".to_owned(), Status::NotChecked),
        (
            "lost-write",
            "topics = [{ name = 'orders' }]".to_owned(),
            Status::NotChecked,
        ),
        ("torn-txn", showing(Count::Aborted), Status::Met),
        ("torn-txn", shop("", "", ""), Status::NotChecked),
    ] {
        let outcome = run(&format!("forbid = ['{name}']"), &text, 0);
        outcome.assert_as_expected();
        assert_eq!(status(&outcome, Kind::Forbid, name), expected, "{name} in {text}");
    }
}

#[test]
fn a_bound_without_samples_is_not_met() {
    let pause = "faults = [{ at = '10s', for = '1s', pause = 'client billing/1' }]";
    let reads_nothing = shop("", "", "").replace("topics = ['orders']", "topics = ['dlq']");
    for (that, below, text, expected) in [
        ("recovery(billing)", "'60s'", shop(pause, "", ""), Status::Met),
        ("recovery(billing)", "'60s'", shop("", "", ""), Status::NotChecked),
        ("lag(billing)", "500", shop("", "", ""), Status::Met),
        ("lag(billing)", "500", reads_nothing, Status::NotChecked),
    ] {
        let limit = format!("measures = [{{ that = '{that}', below = {below} }}]");
        let outcome = run(&limit, &text, 0);
        let measure = outcome.details.requirements.iter().next().unwrap();
        assert_eq!(
            (measure.kind, measure.status),
            (Kind::Measure, expected),
            "{that} in {text}"
        );
    }
}

#[test]
fn records_that_remain_when_a_limit_ends_the_trial_are_no_violation() {
    let text = shop("limits.sim_time = '30s'", "", "processing = '1s'");
    let outcome = run("forbid = ['remaining']", &text, 0);
    assert!(outcome.details.account.sum(Count::Remaining).records > 0);
    assert_eq!(outcome.judgement.word, Word::Inconclusive);
    assert_eq!(status(&outcome, Kind::Forbid, "remaining"), Status::NotChecked);
}

#[test]
fn at_least_is_missed_only_by_a_count_that_is_known() {
    for (top, min, verdict, expected) in [
        ("", 50, Word::Pass, Status::Met),
        ("", 5_000, Word::Missed, Status::Missed),
        ("evidence = 'wire'", 5_000, Word::Pass, Status::NotChecked),
    ] {
        let outcome = run(&format!("at_least.processed = {min}"), &shop(top, "", ""), 0);
        assert_eq!(outcome.judgement.word, verdict);
        assert_eq!(status(&outcome, Kind::AtLeast, "processed"), expected);
    }
}

#[test]
fn a_rust_test_fails_on_a_forbidden_count() {
    let text = format!("forbid = ['skipped']\n{}", showing(Count::Skipped));
    let sweep = Trial::from_toml(&text).keep(Keep::Nothing).sweep(0..2);
    assert_eq!(Vec::from_iter(sweep.signatures()), [("forbid: skipped", 2, 0)]);
    assert_eq!(
        sweep.requirements().get(Kind::Forbid, "skipped").unwrap().trials,
        Some(2)
    );
}

#[test]
fn no_count_has_the_name_of_a_check() {
    for name in sim_events::checks::Check::names() {
        assert_eq!(Count::from_name(name), None);
    }
}
