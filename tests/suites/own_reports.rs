//! The report of a failure in a user's code must lead to the cause.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use sim::{AutoOffsetReset, ConsumerConfig, Env, Happened, Keep, Trial};
use tests::report::{Report, assert_in_order, list};

const SCENARIO: &str = r#"
    duration = "10s"
    cluster = { config = { "offsets.topic.num.partitions" = 2 } }
    topics = [{ name = "orders", partitions = 1 }]
    producers = [{ name = "shop", topic = "orders", rate = 2 }]
"#;

/// Processes orders from the beginning, whenever it starts. It panics at the offset `fatal`.
async fn billing(env: Env, fatal: i64) {
    let mut consumer = env.consumer(ConsumerConfig {
        auto_offset_reset: AutoOffsetReset::Earliest,
        enable_auto_commit: false,
        max_poll_records: 1,
        ..ConsumerConfig::default()
    });
    consumer.assign([("orders", 0)]);
    while !env.is_stopping() {
        for record in consumer.poll(Duration::from_secs(1)).await.expect("records") {
            let work = env.process(&record);
            env.work(Duration::from_millis(5)).await;
            tracing::info!("charging the order at {}", record.offset().0);
            assert_ne!(record.offset().0, fatal, "no rate for it");
            work.done();
        }
    }
}

fn scratch(name: &str) -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join("own-reports").join(name)
}

fn report(trial: Trial, name: &str) -> Report {
    let run = trial.named(name).out(scratch(name)).keep(Keep::Failures).run(0);
    let folder = run.folder.clone().expect("a failure is kept");
    let message = catch_unwind(AssertUnwindSafe(|| _ = run.assert_pass())).expect_err("it fails");
    let message = message.downcast::<String>().expect("a message");
    let line = format!("report to open: {}\n", folder.join("report.html").display());
    assert!(message.contains(&line), "{message}");
    Report::read(&folder)
}

#[test]
fn a_panic_is_shown_with_its_record_and_what_the_program_logged() {
    let trial = Trial::from_toml(SCENARIO).program("billing", |env| billing(env, 6));
    let report = report(trial, "panic");
    let witness = [
        "shop/1: sent uid 7",
        "billing/1: started processing uid 7 at offset 6",
        "billing/1: says INFO: charging the order at 6",
        "billing/1: panicked at",
    ];
    assert_in_order(&report.witness(), &witness);
    let commands = report.each("commands", "command");
    assert!(commands[0].starts_with("TRIAL_SEED=0 TRIAL_DIGEST="), "{commands:?}");
}

#[test]
fn a_users_check_is_shown_with_the_journey_of_the_record_that_it_names() {
    let scenario = format!("{SCENARIO}faults = [{{ at = \"5s\", for = \"1s\", kill = \"client billing/1\" }}]");
    let trial = Trial::from_toml(&scenario).program("billing", |env| billing(env, -1));
    let trial = trial.check("charged once", |history| {
        let mut uids: Vec<u64> = history.processed().map(|(_, sent)| sent.uid.0).collect();
        uids.sort_unstable();
        match uids.windows(2).find(|pair| pair[0] == pair[1]) {
            Some(pair) => Err(format!("uid {} was charged twice", pair[0])),
            None => Ok(()),
        }
    });
    let witness = ["processed uid 1 ", "billing/1: was killed", "processed uid 1 "];
    let report = report(trial, "check");
    assert_in_order(&report.witness(), &witness);
    assert_eq!(
        list(&report.0["timeline"]["outages"]).len(),
        1,
        "unused clients are left out"
    );
}

#[test]
#[ignore = "long"]
fn a_huge_trial_keeps_the_events_around_an_early_finding() {
    let scenario = SCENARIO.replace(
        "rate = 2",
        "rate = 4000, record_size = 8000, config = { \"linger.ms\" = 0 }",
    );
    let trial = Trial::from_toml(&scenario).invariant("few orders", |view| match view.event.what {
        Happened::Sent(uid) if uid.0 == 6_000 => Err("uid 6000 is one too many".to_owned()),
        _ => Ok(()),
    });
    let report = report(trial, "huge");
    // The recorder holds 96 MB, so with this much data it has dropped events twice.
    assert!(report.0["totals"]["acked"].as_u64() > Some(2 * (96 << 20) / 8_000));
    let events = report.events();
    assert_in_order(
        &events,
        &["sent uid 5950 ", "sent uid 6000 ", "one too many", "sent uid 6050 "],
    );
    assert!(events.len() < 13_000 && report.0["timeline"]["omitted"].as_u64() > Some(50_000));
    assert!(list(&report.0["missing"])[0].to_string().contains("Left out: "));
}
