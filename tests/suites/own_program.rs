//! Tests of a user's program. `docs/your-code.md` quotes the part between the marker comments, and the last test checks
//! that the two match.

// The guide begins
use std::time::Duration;

use sim::program::{AutoOffsetReset, ConsumerConfig, Env, Instances};
use sim::trial::Trial;

async fn billing(env: Env) {
    let mut consumer = env.consumer(ConsumerConfig {
        group_id: Some("billing".to_owned()),
        auto_offset_reset: AutoOffsetReset::Earliest,
        enable_auto_commit: false,
        ..ConsumerConfig::default()
    });
    consumer.subscribe(&["orders"]);
    while !env.is_stopping() {
        let records = consumer.poll(Duration::from_secs(1)).await;
        for record in records.expect("a place in the group") {
            let work = env.process(&record);
            env.work(Duration::from_millis(5)).await; // your code, with record.payload()
            work.done();
        }
        let _ = consumer.commit().await;
    }
    consumer.close().await;
}

#[test]
fn billing_survives_the_death_of_an_instance() {
    let trial = Trial::from_toml(include_str!("own_program.toml"))
        .programs("billing", Instances::of(3), billing)
        .drains("billing", &["orders"]);
    trial.sweep(0..3).assert_pass();
}
// The guide ends

use std::panic::{AssertUnwindSafe, catch_unwind};

use sim::program::{ProducerConfig, ProducerRecord};
use sim::trial::{Keep, Verdict};
use sim_events::checks::Check;

/// A faulty version of `billing`, which commits before it processes.
async fn commits_early(env: Env) {
    let mut consumer = env.consumer(ConsumerConfig {
        group_id: Some("billing".to_owned()),
        auto_offset_reset: AutoOffsetReset::Earliest,
        enable_auto_commit: false,
        ..ConsumerConfig::default()
    });
    consumer.subscribe(&["orders"]);
    loop {
        let Ok(records) = consumer.poll(Duration::from_secs(1)).await else {
            return;
        };
        let _ = consumer.commit().await;
        for record in records {
            let work = env.process(&record);
            env.work(Duration::from_millis(5)).await;
            work.done();
        }
    }
}

#[test]
fn a_mistake_is_found_and_reported() {
    let trial = Trial::from_toml(include_str!("own_program.toml"))
        .programs("billing", Instances::of(3), commits_early)
        .drains("billing", &["orders"])
        .keep(Keep::Nothing);
    let outcome = trial.run(0);
    assert!(
        outcome.findings.violations(Check::SkippedProcessing) > 0,
        "{:?}",
        outcome.verdict
    );
    assert_eq!(trial.run(0).digest, outcome.digest, "a seed is a trial");
    let panic = catch_unwind(AssertUnwindSafe(|| {
        outcome.assert_pass();
    }));
    let message = *panic
        .expect_err("it did not pass")
        .downcast::<String>()
        .expect("a message");
    assert!(
        message.starts_with("seed 0: violation: skipped-processing"),
        "{message}"
    );
}

/// The trial must wait even if the group got all records in one poll and has committed nothing yet.
#[test]
fn a_trial_ends_when_its_group_has_processed_everything() {
    Trial::from_toml("duration = \"3s\"\ntopics = [{ name = \"orders\" }]")
        .keep(Keep::Nothing)
        .program("shop", |env| async move {
            let producer = env.producer(ProducerConfig::default());
            for _ in 0..500 {
                drop(producer.send(ProducerRecord::to("orders").payload("order")));
            }
            producer.flush().await;
        })
        .program("billing", billing)
        .drains("billing", &["orders"])
        .check("all orders are processed", |history| {
            match history.processed().count() {
                500 => Ok(()),
                few => Err(format!("{few} are processed")),
            }
        })
        .run(0)
        .assert_pass();
}

/// A record that one program sends reaches another program byte for byte.
#[test]
fn payloads_keys_and_headers_arrive() {
    let scenario = "duration = \"10s\"\n[[topics]]\nname = \"greetings\"\n";
    let trial = Trial::from_toml(scenario)
        .program("writer", |env| async move {
            let producer = env.producer(ProducerConfig::default());
            let record = ProducerRecord::to("greetings")
                .key("k")
                .payload("hello")
                .header("lang", "en");
            let sent = producer.send(record).await.expect("a calm cluster");
            assert_eq!(sent.offset.expect("an ack with an offset").0, 0);
        })
        .program("reader", |env| async move {
            let mut consumer = env.consumer(ConsumerConfig {
                auto_offset_reset: AutoOffsetReset::Earliest,
                ..ConsumerConfig::default()
            });
            consumer.assign([("greetings", 0)]);
            let records = consumer.poll(Duration::from_secs(5)).await.expect("a reset policy");
            let [record] = &records[..] else {
                panic!("{} records", records.len());
            };
            assert_eq!(
                (record.topic(), record.key(), record.payload()),
                ("greetings", Some(&b"k"[..]), &b"hello"[..])
            );
            assert_eq!(record.headers()[0].value.as_deref(), Some(&b"en"[..]));
        });
    let outcome = trial.run(1);
    assert_eq!(outcome.assert_pass().records_consumed, 1);
}

#[test]
fn a_wrong_stage_is_reported_with_its_place() {
    let trial = Trial::from_toml("[[topics]]\nname = \"orders\"\n[[faults]]\nat = \"1s\"\nkill = \"client biling/1\"");
    let error = trial
        .program("billing", |_| async {})
        .scenario()
        .expect_err("a wrong name");
    let rendered = error.render(false);
    assert!(
        rendered.contains("there are no clients called `biling`") && rendered.contains("did you mean `billing`?"),
        "{rendered}"
    );
}

#[test]
fn a_program_may_end_and_is_started_again_only_when_it_was_stopped() {
    let runs = std::sync::Arc::new(std::sync::atomic::AtomicU32::new(0));
    let counted = std::sync::Arc::clone(&runs);
    let scenario = "duration = \"10s\"\n[[topics]]\nname = \"orders\"\n\
                 [[faults]]\nat = \"2s\"\nfor = \"2s\"\nstop = \"client patient/1\"\n";
    let trial = Trial::from_toml(scenario)
        .program("brief", |_| async {})
        .program("patient", move |env| {
            counted.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
            async move { env.stopping().await }
        });
    let outcome = trial.run(1);
    assert_eq!((&outcome.verdict, outcome.faults_fired()), (&Verdict::Pass, 1));
    assert_eq!(runs.load(std::sync::atomic::Ordering::Relaxed), 2);
}

#[test]
fn the_guide_shows_this_file() {
    let source = include_str!("own_program.rs");
    let (_, shown) = source.split_once("// The guide begins\n").expect("a mark");
    let (shown, _) = shown.split_once("// The guide ends\n").expect("a mark");
    let guide = include_str!("../../docs/your-code.md");
    assert!(
        guide.contains(&format!("```rust\n{shown}```")),
        "docs/your-code.md does not show tests/suites/own_program.rs"
    );
    let scenario = include_str!("own_program.toml");
    assert!(
        guide.contains(&format!("```toml\n{scenario}```")),
        "docs/your-code.md does not show tests/suites/own_program.toml"
    );
}
