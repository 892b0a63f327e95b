//! Tests the findings about clients in user programs: the guarantees that their sends get, and the problems that they
//! run into.

use std::time::Duration;

use sim::program::{AcksSetting, AutoOffsetReset, ConsumerConfig, Env, Instances, ProducerConfig, ProducerRecord};
use sim::trial::{Keep, Run, Trial, Verdict};
use sim_events::checks::Check;

/// Sends an order after each `pause` until it is told to stop, without waiting for acknowledgements.
async fn shop(env: Env, config: ProducerConfig, pause: Duration) {
    let producer = env.producer(config);
    while !env.is_stopping() {
        drop(producer.send(ProducerRecord::to("orders").payload("an order")));
        env.clock.sleep(pause).await;
    }
}

/// Runs a trial in which a leader is cut off from the other brokers while a scenario producer and a user program write
/// to it. The arguments are their `acks` settings.
fn isolated_leader(scenario_acks: &str, program_acks: AcksSetting) -> Run {
    let scenario = include_str!("../../scenarios/durability/isolated-leader-acks-1.toml")
        .replace("expect = [\"lost-write\"]\n", "")
        .replace("rate = 150", "rate = 1")
        .replace("acks = \"1\"", &format!("acks = \"{scenario_acks}\""));
    let trial = Trial::from_toml(&scenario)
        .keep(Keep::Nothing)
        .quirk("ack-before-isr")
        .program("shop", move |env| {
            let config = ProducerConfig {
                acks: program_acks,
                enable_idempotence: false,
                ..ProducerConfig::default()
            };
            shop(env, config, Duration::from_millis(50))
        });
    trial.run(0)
}

/// A quirk makes the leader acknowledge `acks=all` as early as `acks=1`, so it loses both kinds of write when it
/// rejoins.
#[test]
fn a_loss_is_allowed_by_what_the_own_producer_was_promised() {
    let lost = |scenario_acks, program_acks| {
        let run = isolated_leader(scenario_acks, program_acks);
        let findings = &run.findings;
        let of_shop = |evidence: &str| evidence.contains("an order");
        assert!(findings.kept().iter().any(|finding| of_shop(&finding.evidence)));
        (
            findings.violations(Check::LostWrite) > 50,
            findings.allowed(Check::LostWrite) > 50,
        )
    };
    assert_eq!(lost("all", AcksSetting::Leader), (false, true), "acks=1");
    assert_eq!(lost("all", AcksSetting::None), (false, true), "acks=0");
    assert_eq!(lost("1", AcksSetting::All), (true, false), "acks=all");
}

/// A member of a group that has no declared requirements. Unless `keeps_polling`, it stops polling once it has its
/// partitions.
async fn audit(env: Env, keeps_polling: bool) {
    let mut consumer = env.consumer(ConsumerConfig {
        group_id: Some("audit".to_owned()),
        auto_offset_reset: AutoOffsetReset::Latest,
        ..ConsumerConfig::default()
    });
    consumer.subscribe(&["orders"]);
    while keeps_polling || consumer.assignment().is_empty() {
        let polled = consumer.poll(Duration::from_millis(100)).await;
        polled.expect("a place in the group");
    }
    env.clock.sleep(Duration::from_secs(600)).await;
}

#[test]
fn a_group_that_stops_polling_before_it_has_anything_is_idle() {
    let scenario = "duration = \"40s\"\ncluster = { brokers = 3, config = { \"offsets.topic.num.partitions\" = 4 } }\n\
                 topics = [{ name = \"orders\", partitions = 2 }]\n";
    let verdict = |keeps_polling: bool| {
        let trial = Trial::from_toml(scenario)
            .keep(Keep::Nothing)
            .program("shop", |env| {
                shop(env, ProducerConfig::default(), Duration::from_millis(100))
            })
            .programs("audit", Instances::of(1), move |env| audit(env, keeps_polling));
        let run = trial.run(0);
        let evidence = run
            .findings
            .kept()
            .iter()
            .map(|finding| finding.evidence.clone())
            .collect();
        (run.verdict.clone(), evidence)
    };
    let (idle, evidence): (Verdict, Vec<String>) = verdict(false);
    let signature = "idle-group: a group processes nothing".to_owned();
    assert_eq!(idle, Verdict::Violation { signature }, "{evidence:?}");
    let [evidence] = &evidence[..] else {
        panic!("{evidence:?}")
    };
    assert!(
        evidence.starts_with("group audit received none of the ") && evidence.contains("audit/1 has owned orders/"),
        "{evidence}"
    );
    assert_eq!(verdict(true), (Verdict::Pass, Vec::new()));
}
