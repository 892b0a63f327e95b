//! Tests of where a pipeline's inputs end up, and of what a service does long after a fault. Each excuse is tested
//! along with a similar case that it must not cover.

use std::time::Duration;

use sim::program::{AutoOffsetReset, ConsumerConfig, Env, ProducerConfig, ProducerRecord};
use sim::trial::{Keep, Trial};
use sim_events::checks::Word;
use tests::text::AssertText as _;

use crate::services::checked_report;

const SCENARIO: &str = r#"
duration = "20s"
forbid = ["late-failure", "stuck-commit"]
cluster = { brokers = 1, config = { "offsets.topic.num.partitions" = 1, "offsets.topic.replication.factor" = 1, "group.initial.rebalance.delay.ms" = 0 } }
producers = [{ name = "shop", topic = "orders", rate = 5, headers = 1 }]
"#;
const PIPELINE: &str =
    "[[pipelines]]\ninput = 'orders'\noutputs = ['invoices']\nmatch = 'header:header-1'\ngroup = 'billing'";
const TOPICS: [&str; 7] = ["orders", "invoices", "audit", "dlq", "declined", "retry", "errors"];

#[derive(Clone, Copy)]
struct Service {
    group: &'static str,
    reads: &'static [&'static str],
    /// Maps an order's offset to the topics that the service copies it to.
    routes: fn(i64) -> &'static [&'static str],
    commits: fn(i64) -> bool,
    /// The number of seconds that the service sleeps after the order at offset 20.
    sleeps: u64,
}

const CORRECT: Service = Service {
    group: "billing",
    reads: &["orders"],
    routes: |_| &["invoices"],
    commits: |_| true,
    sleeps: 0,
};

async fn serve(env: Env, service: Service) {
    let producer = env.producer(ProducerConfig::default());
    let mut consumer = env.consumer(ConsumerConfig {
        group_id: Some(service.group.to_owned()),
        auto_offset_reset: AutoOffsetReset::Earliest,
        enable_auto_commit: false,
        max_poll_records: 1,
        ..ConsumerConfig::default()
    });
    consumer.subscribe(service.reads);
    loop {
        for record in consumer.poll(Duration::from_secs(1)).await.unwrap() {
            let offset = record.offset().0;
            if record.header("copy").is_none() {
                for topic in (service.routes)(offset) {
                    let copy = ProducerRecord::to(topic).header("header-1", record.header("header-1").unwrap());
                    producer.send(copy.header("copy", b"1")).await.unwrap();
                }
            }
            if (service.commits)(offset) {
                _ = consumer.commit().await;
            }
            if offset == 20 {
                env.clock.sleep(Duration::from_secs(service.sleeps)).await;
            }
        }
    }
}

#[track_caller]
fn check(keys: &str, services: &[Service], verdict: Word, phrase: &str) -> String {
    check_file(&format!("{keys}\n{PIPELINE}"), services, verdict, phrase)
}

/// Runs the services, and asserts the verdict and a phrase of the report. `keys` must end with a pipeline table.
#[track_caller]
fn check_file(keys: &str, services: &[Service], verdict: Word, phrase: &str) -> String {
    let topics = TOPICS.map(|name| format!("{{ name = '{name}', replication_factor = 1 }}"));
    let mut trial =
        Trial::from_toml(&format!("{SCENARIO}topics = [{}]\n{keys}", topics.join(", "))).keep(Keep::Nothing);
    for &service in services {
        trial = trial.program(service.group, move |env| serve(env, service));
    }
    let run = trial.run(0);
    checked_report(&run, verdict, phrase)
}

/// A service that routes orders by patterns of their offsets.
macro_rules! routing {
    ($($offsets:pat => $topics:expr),+) => {
        Service { routes: |offset| match offset { $($offsets => &$topics),+ }, ..CORRECT }
    };
}

#[test]
fn a_dead_letter_or_a_refusal_excuses_only_its_own_input() {
    let service = routing!(7 => ["dlq"], 9 => ["declined"], _ => ["invoices"]);
    let report = check("", &[service], Word::Allowed, "ended in topic dlq");
    report.assert_contains("ended in topic declined");
    report.assert_lacks("main path");
    let service = routing!(7 => ["dlq"], 8 => [], _ => ["invoices"]);
    check("", &[service], Word::Violation, "offset 8 of orders/0");
}

#[test]
fn names_decide_nothing_once_the_pipeline_lists_its_endings() {
    let declined = |names: &str| format!("{PIPELINE}\ndeclined = [{names}]");
    for service in [
        routing!(7 => ["declined"], _ => ["invoices"]),
        routing!(7 => ["audit"], _ => ["invoices"]),
        routing!(7 => ["retry"], _ => ["invoices"]),
    ] {
        let report = check_file(&declined("'declined', 'audit', 'retry'"), &[service], Word::Pass, "");
        report.assert_lacks("assumed");
        check_file(&declined("'dlq'"), &[service], Word::Violation, "offset 7 of orders/0");
    }
}

#[test]
fn other_places_are_named_and_excuse_nothing() {
    for (service, phrase) in [
        (
            routing!(7 => ["audit"], _ => ["audit", "invoices"]),
            "in topic audit, as are inputs that succeeded",
        ),
        (
            routing!(7 => ["errors"], 8 | 9 => ["errors", "invoices"], _ => ["invoices"]),
            "in topic errors, as are",
        ),
        (
            routing!(7 => ["audit"], _ => ["invoices"]),
            "in topic audit, which the pipeline does not list",
        ),
        (
            routing!(7 => ["retry"], _ => ["invoices"]),
            "in topic retry, from which it should have come back",
        ),
    ] {
        check("", &[service], Word::Violation, phrase);
    }
}

#[test]
fn a_failure_is_final_only_if_no_retry_follows() {
    check(
        "",
        &[routing!(7 => ["retry", "errors"], _ => ["invoices"])],
        Word::Allowed,
        "ended in topic errors",
    );
    check(
        "",
        &[routing!(7 => ["errors", "retry"], _ => ["invoices"])],
        Word::Violation,
        "before its last retry",
    );
    let mut service = routing!(7 => ["errors"], _ => ["invoices"]);
    service.reads = &["orders", "errors"];
    check("", &[service], Word::Violation, "should have come back");
}

#[test]
fn the_dead_letter_of_another_service_excuses_nothing() {
    let mut mailer = routing!(7 => ["dlq"], _ => []);
    mailer.group = "mailer";
    check(
        "",
        &[routing!(7 => [], _ => ["invoices"]), mailer],
        Word::Violation,
        "not as a result of this service",
    );
}

#[test]
fn a_load_that_leaves_the_main_path_gets_a_warning() {
    check(
        "",
        &[routing!(..10 => ["invoices"], _ => ["declined"])],
        Word::Allowed,
        "left the main path: most inputs",
    );
    check(
        "",
        &[routing!(..50 => ["invoices"], _ => ["declined"])],
        Word::Allowed,
        "left the main path: the last inputs",
    );
    check(
        "",
        &[routing!(..0 => ["invoices"], _ => ["declined"])],
        Word::Inconclusive,
        "every input was declined",
    );
}

#[test]
fn a_commit_is_stuck_only_beyond_the_usual_counts_and_intervals() {
    let stuck = Service {
        commits: |offset| offset < 10,
        ..CORRECT
    };
    check("settle = '90s'", &[stuck], Word::Violation, "stuck-commit");
    check("settle = '55s'", &[stuck], Word::Inconclusive, "work to commit");
    let mut neighbour = routing!(..0 => ["audit"], _ => []);
    neighbour.group = "mailer";
    neighbour.sleeps = 60;
    check("settle = '90s'", &[stuck, neighbour], Word::Violation, "stuck-commit");
    let by_count = Service {
        commits: |offset| offset % 60 == 59,
        ..CORRECT
    };
    check("settle = '90s'", &[by_count], Word::Inconclusive, "work to commit");
}

#[test]
fn a_standstill_counts_once_it_has_outlasted_a_fault_by_a_minute() {
    let keys = "settle = '150s'\nfaults = [{ at = '3s', for = '1s', pause = 'client billing/1' }]";
    let phrase = "late-failure";
    check(keys, &[Service { sleeps: 90, ..CORRECT }], Word::Violation, phrase);
    check(keys, &[Service { sleeps: 60, ..CORRECT }], Word::Pass, "");
    check("settle = '150s'", &[Service { sleeps: 90, ..CORRECT }], Word::Pass, "");
}
