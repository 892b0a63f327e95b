//! Tests the library's features beyond a single run: user-defined checks and invariants, panics as findings, sweeps,
//! kept files, and replaying a seed.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use sim::program::{AutoOffsetReset, ConsumerConfig, Env, Instances, ProducerConfig, ProducerRecord};
use sim::trial::{Happened, Keep, Trial, Verdict};
use sim_events::checks::Check;
use tests::text::AssertText as _;

const SCENARIO: &str = "duration = \"10s\"\ncluster = { brokers = 3, config = { \"offsets.topic.num.partitions\" = 4 } }\n\
                     topics = [{ name = \"orders\", partitions = 2 }]\n";

/// Sends ten orders, one every half second.
async fn shop(env: Env) {
    let producer = env.producer(ProducerConfig::default());
    for number in 1..=10 {
        let record = ProducerRecord::to("orders")
            .key(format!("customer-{number}"))
            .payload(format!("order {number}"));
        producer.send(record).await.expect("a calm cluster");
        env.clock.sleep(Duration::from_millis(500)).await;
    }
}

/// Processes orders, and calls `each` for every order.
async fn billing(env: Env, each: impl Fn(&Env, &str)) {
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
            each(&env, std::str::from_utf8(record.payload()).unwrap_or_default());
            work.done();
        }
        let _ = consumer.commit().await;
    }
    consumer.close().await;
}

fn fault_free() -> Trial {
    Trial::from_toml(SCENARIO)
        .keep(Keep::Nothing)
        .program("shop", shop)
        .programs("billing", Instances::of(2), |env| billing(env, |_, _| ()))
        .drains("billing", &["orders"])
}

/// A trial in which one of the two billing instances panics on order 3.
fn panics_at_order_3() -> Trial {
    Trial::from_toml(SCENARIO)
        .keep(Keep::Nothing)
        .program("shop", shop)
        .programs("billing", Instances::of(2), |env| {
            billing(env, |_, order| {
                tracing::info!(order, "looks a rate up");
                assert_ne!(order, "order 3", "no rate for it");
            })
        })
        .drains("billing", &["orders"])
}

fn message(failing: impl FnOnce()) -> String {
    let panic = catch_unwind(AssertUnwindSafe(failing)).expect_err("it fails");
    *panic.downcast::<String>().expect("a message")
}

fn scratch(name: &str) -> PathBuf {
    let folder = std::env::temp_dir().join(format!("own-trials-{name}-{}", std::process::id()));
    let _ = std::fs::remove_dir_all(&folder);
    folder
}

/// Removes the digest from the last command in `message`. Panics if there is none.
fn without_digest(message: &str) -> String {
    let (before, after) = message.rsplit_once(" TRIAL_DIGEST=").expect("the command has a digest");
    format!("{before}{}", &after[16..])
}

#[test]
fn an_own_check_reads_who_did_what_by_names() {
    let trial = fault_free().check("all orders are billed", |history| {
        for order in history.sent() {
            let payload = String::from_utf8_lossy(&order.payload);
            let billed = history.processed().filter(|(_, sent)| sent.uid == order.uid);
            let by: Vec<&str> = billed.map(|(event, _)| &*event.who).collect();
            let &[by] = &by[..] else {
                return Err(format!("{payload} was billed by {by:?}"));
            };
            assert!(
                by.starts_with("billing/") && payload.starts_with("order "),
                "{by}, {payload}"
            );
            assert!(order.key.as_ref().is_some_and(|key| key.starts_with(b"customer-")));
        }
        assert_eq!(history.sent().count(), 10, "the probe's records are not the user's");
        assert!(history.acked().count() == 10 && history.polled().count() >= 10);
        let committed: i64 = (0..2)
            .filter_map(|index| history.committed("billing", &format!("orders/{index}")))
            .map(|offset| offset.0)
            .sum();
        assert!(committed >= 10, "{committed}");
        assert!(history.environment().any(|(event, _)| &*event.who == "broker 3"));
        Ok(())
    });
    trial.run(0).assert_pass();
}

#[test]
fn a_broken_own_check_is_a_finding_like_any_other() {
    let folder = scratch("check");
    let trial = fault_free()
        .check("nobody buys", |history| {
            let bought = history.sent().filter(|sent| &*sent.by == "shop/1").count();
            if bought == 0 {
                Ok(())
            } else {
                Err(format!("{bought} orders were bought"))
            }
        })
        .named("broken check")
        .out(&folder)
        .keep(Keep::Failures);
    let run = trial.run(3);
    let signature = "own: nobody buys".to_owned();
    assert_eq!(run.verdict, Verdict::Violation { signature });
    assert_eq!(run.findings.violations(Check::Own), 1);
    let kept = run.folder.clone().expect("a failure is kept");
    assert_eq!(kept, folder.join("broken check/3"));
    let record = std::fs::read_to_string(kept.join("record.json")).expect("is there");
    record.assert_contains("10 orders were bought");
    assert!(kept.join("scenario.toml").exists() && kept.join("throughput.svg").exists());
    let failure = message(|| _ = run.assert_pass());
    failure.assert_starts_with("seed 3: violation: own: nobody buys\n  at ");
    failure.assert_contains("s: 10 orders were bought\n");
    let last = "\nTRIAL_SEED=3 cargo test own_trials::a_broken_own_check_is_a_finding_like_any_other";
    assert!(without_digest(&failure).ends_with(last), "{failure}");
    std::fs::remove_dir_all(folder).expect("is removed");
}

#[test]
fn an_invariant_says_when_it_broke_first() {
    let trial = fault_free().invariant("at most three orders", |view| {
        let Happened::Sent(uid) = view.event.what else {
            return Ok(());
        };
        let bought = view.history.sent().filter(|sent| &*sent.by == "shop/1").count();
        if bought <= 3 {
            Ok(())
        } else {
            Err(format!("record {} is number {bought}", uid.0))
        }
    });
    let run = trial.run(0);
    assert_eq!(run.findings.violations(Check::Own), 1, "it is reported once");
    let finding = run.findings.worst().expect("one");
    assert_eq!(finding.signature(), "own: at most three orders");
    finding.evidence.assert_ends_with("is number 4");
    let seconds = finding.at.time.seconds();
    assert!((1.5..4.0).contains(&seconds), "the fourth order leaves at {seconds} s");
    assert_eq!(finding.witness.len(), 8);
    assert!(
        finding.witness[7].contains("shop/1 sends record"),
        "{:?}",
        finding.witness
    );
}

#[test]
fn a_panic_of_a_program_is_a_finding_and_the_others_go_on() {
    let trial = panics_at_order_3();
    let run = trial.run(0);
    let finding = run.findings.worst().expect("one");
    assert_eq!(finding.check, Check::Panic);
    finding.signature().assert_contains("own_trials.rs:");
    finding.evidence.assert_starts_with("billing/");
    finding.evidence.assert_contains("no rate for it");
    assert!(finding.at.time.seconds() > 1.0, "{:?}", finding.at);
    let failure = message(|| _ = run.assert_pass());
    failure.assert_starts_with("seed 0: violation: panic: ");
    assert!(
        without_digest(&failure)
            .ends_with("TRIAL_SEED=0 cargo test own_trials::a_panic_of_a_program_is_a_finding_and_the_others_go_on"),
        "{failure}"
    );
    assert!(run.records_acked >= 10, "the shop went on");
    assert_eq!(trial.run(0).digest, run.digest, "a seed is a trial");
}

#[test]
fn a_panic_beside_a_program_ends_its_process_too() {
    let trial = Trial::from_toml(SCENARIO)
        .keep(Keep::Nothing)
        .program("pair", |env| async move {
            drop(env.spawn(async { panic!("beside") }));
            env.stopping().await;
        });
    let run = trial.run(0);
    let finding = run.findings.worst().expect("one");
    assert_eq!(
        (finding.check, &*finding.evidence),
        (Check::Panic, "pair/1 panicked: beside")
    );
}

#[test]
fn a_panic_of_a_check_or_an_invariant_is_a_finding() {
    let run = fault_free().check("hasty", |_| panic!("in the check")).run(0);
    let evidence = |run: &sim::trial::Run| run.findings.worst().map(|finding| finding.evidence.clone());
    assert_eq!(
        evidence(&run).as_deref(),
        Some("the check `hasty` panicked: in the check")
    );
    let run = fault_free().invariant("hasty", |_| panic!("in the invariant")).run(0);
    assert_eq!(
        evidence(&run).as_deref(),
        Some("the check `hasty` panicked: in the invariant")
    );
    assert_eq!(run.findings.violations(Check::Panic), 1);
}

#[test]
#[ignore = "long"]
fn a_sweep_groups_its_failures_and_keeps_the_first() {
    let folder = scratch("sweep");
    let trial = panics_at_order_3()
        .check("even seeds only", |history| {
            // A check cannot see the seed, so use a value that depends on it.
            if history.events().len() % 2 == 0 {
                Ok(())
            } else {
                Err("odd".to_owned())
            }
        })
        .named("sweep")
        .out(&folder)
        .keep(Keep::Failures);
    let sweep = trial.sweep(0..6);
    assert_eq!((sweep.trials(), sweep.failed()), (6, 6));
    let signatures: Vec<_> = sweep.signatures().collect();
    let [(signature, 6, 0)] = signatures[..] else {
        panic!("{signatures:?}");
    };
    signature.assert_starts_with("panic: ");
    let failure = message(|| _ = sweep.assert_pass());
    failure.assert_starts_with("sweep: 6 of 6 trials failed\n1 signature in 6 trials\n\npanic: ");
    failure.assert_contains("\n  6 of 6 trials (100.0 %), first in sweep, seed 0\n");
    failure.assert_contains(&format!("\n  {}\n", folder.join("sweep/0").display()));
    assert!(
        without_digest(&failure)
            .ends_with("\nTRIAL_SEED=0 cargo test own_trials::a_sweep_groups_its_failures_and_keeps_the_first"),
        "{failure}"
    );
    for (seed, is_kept) in [(0, true), (2, true), (3, false)] {
        assert_eq!(
            folder.join(format!("sweep/{seed}/record.json")).exists(),
            is_kept,
            "{seed}"
        );
    }
    std::fs::remove_dir_all(folder).expect("is removed");
}

#[test]
fn what_the_scenario_expects_is_no_failure() {
    let scenario = include_str!("../../scenarios/durability/isolated-leader-acks-1.toml");
    let trial = Trial::from_toml(scenario).keep(Keep::Nothing);
    trial.sweep(0..2).assert_pass();
    trial.run(0).assert_pass();
    // Without the isolation nothing is lost.
    let (fault_free, _) = scenario.split_once("[[faults]]").expect("its fault stands last");
    let sweep = Trial::from_toml(fault_free).keep(Keep::Nothing).sweep(0..2);
    let failure = message(|| _ = sweep.assert_pass());
    failure.assert_contains("expected lost-write, which no trial showed");
}

#[test]
#[ignore = "long"]
fn a_quirk_is_found_and_the_lost_records_are_named() {
    let scenario = include_str!("../../scenarios/durability/two-elections.toml");
    let trial = Trial::from_toml(&scenario.replace("rate = 80", "rate = 0.1"))
        .keep(Keep::Nothing)
        .programs("shop", Instances::of(2), |env| async move {
            let producer = env.producer(ProducerConfig {
                linger_ms: 10,
                ..ProducerConfig::default()
            });
            for number in 1..=u32::MAX {
                let record = ProducerRecord::to("orders")
                    .key("ada")
                    .payload(format!("order {number}"));
                drop(producer.send(record));
                env.clock.sleep(Duration::from_millis(12)).await;
            }
        })
        .quirk("truncate-to-high-watermark");
    let failure = message(|| _ = trial.sweep(0..4).assert_pass());
    failure.assert_contains("\nR3 isr-member-lacks-committed: ");
    failure.assert_contains("\n  lost-write at ");
    let lost = failure.lines().find(|line| line.contains("(key ada, payload \"order "));
    let lost = lost.unwrap_or_else(|| panic!("{failure}"));
    lost.assert_contains("s: uid ");
    lost.assert_contains(" of orders/0 and is not");
}

#[test]
#[should_panic(expected = "did you mean `truncate-to-high-watermark`?")]
fn a_wrong_quirk_is_reported_with_a_hint() {
    let _ = fault_free().quirk("truncate-to-high-watermarks");
}

/// A stand-in for a user's test. It does nothing unless `stand_in` runs it in a child process.
#[test]
fn stand_in_for_a_users_test() {
    if let Some(folder) = std::env::var_os("OWN_TRIALS_FOLDER") {
        let sweep = panics_at_order_3().out(folder).keep(Keep::Failures).sweep(0..4);
        sweep.assert_pass();
    }
}

/// Runs the stand-in test with these environment variables. Returns whether it passed, and its output.
fn stand_in(folder: &Path, variables: &[(&str, &str)]) -> (bool, String) {
    let mut command = Command::new(std::env::current_exe().expect("a program"));
    command.args(["--exact", "own_trials::stand_in_for_a_users_test", "--test-threads=2"]);
    command.env("OWN_TRIALS_FOLDER", folder).envs(variables.iter().copied());
    let output = command.output().expect("it runs");
    let both = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8_lossy(&both).into_owned())
}

#[test]
#[ignore = "long"]
fn trial_follow_prints_a_part_of_the_trace() {
    let folder = scratch("follow");
    let run = |variables: &[(&str, &str)]| {
        let (passed, output) = stand_in(&folder, &[&[("TRIAL_SEED", "2")], variables].concat());
        assert!(!passed, "the whole trial is judged: {output}");
        output
    };
    let step = |line: &str| line.get(..8)?.trim().parse::<u64>().ok();
    let lines = |output: &str| -> Vec<String> {
        let before_report = output.lines().take_while(|line| *line != "seed 2");
        before_report
            .filter(|line| step(line).is_some())
            .map(str::to_owned)
            .collect()
    };

    let output = run(&[("TRIAL_FOLLOW", "billing/2")]);
    output.assert_contains(" TRIAL_FOLLOW=NAME for the events");
    let trace = std::fs::read_to_string(folder.join("own_trials/stand_in_for_a_users_test/2/trace.txt"));
    let trace = lines(&trace.expect("is there"));
    let select = |is_selected: &dyn Fn(&str) -> bool| -> Vec<String> {
        let selected: Vec<String> = trace.iter().filter(|line| is_selected(line)).cloned().collect();
        assert!(!selected.is_empty() && selected.len() < trace.len());
        selected
    };
    let is_billing_2 = |line: &str| line.split(':').next().is_some_and(|node| node.contains("billing/2"));
    assert_eq!(lines(&output), select(&is_billing_2));
    output.assert_contains("billing/2: says INFO: looks a rate up");

    let output = run(&[("TRIAL_SINCE", "100"), ("TRIAL_UNTIL", "200")]);
    let is_in_window = |line: &str| step(line).is_some_and(|step| (100..=200).contains(&step));
    assert_eq!(lines(&output), select(&is_in_window));
    output.assert_contains("1 of 1 trial failed");

    let journey = lines(&run(&[("TRIAL_FOLLOW", "orders/0@0")])).join("\n");
    for part in ["shop/1: sent", ": appended", ": polled"] {
        assert!(journey.contains(part), "{part} in {journey}");
    }

    for (variable, value, error) in [
        (
            "TRIAL_FOLLOW",
            "biling/2",
            "`biling/2`\n  hint: did you mean `billing/2`?",
        ),
        ("TRIAL_FOLLOW", "uid:99999", "TRIAL_FOLLOW: no record of this trial"),
        ("TRIAL_SINCE", "noon", "TRIAL_SINCE is `noon`: expected a step"),
    ] {
        let output = run(&[(variable, value)]);
        output.assert_contains(error);
    }
    let (_, output) = stand_in(&folder, &[("TRIAL_FOLLOW", "billing/2")]);
    output.assert_contains("hint: set TRIAL_SEED too");
    std::fs::remove_dir_all(folder).expect("is removed");
}

#[test]
#[ignore = "long"]
fn trial_shrink_and_trial_why_diagnose_a_users_failure() {
    let folder = scratch("shrink");
    let (passed, output) = stand_in(
        &folder,
        &[("TRIAL_SEED", "2"), ("TRIAL_SHRINK", "1"), ("TRIAL_WHY", "1")],
    );
    assert!(!passed && output.contains("no single fault can be removed"), "{output}");
    assert_eq!(
        output.matches("with fresh randomness, 32 of 32 reruns fail").count(),
        2,
        "{output}"
    );
    let shrunk = folder.join("own_trials/stand_in_for_a_users_test/2/shrunk");
    output.assert_contains(&format!("report to open: {}", shrunk.join("report.html").display()));
    let text = std::fs::read_to_string(shrunk.join("scenario.toml")).expect("it was written");
    text.assert_contains("controllers = 1\n");
    text.assert_contains("signature = \"panic: ");
    assert!(!text.contains("settle"), "the default is kept: {text}");
    std::fs::remove_dir_all(folder).expect("is removed");
}

#[test]
#[ignore = "long"]
fn trial_seed_runs_one_seed_and_prints_its_story() {
    let folder = scratch("seed");
    let stand_in = |seed: &str| stand_in(&folder, &[("TRIAL_SEED", seed)]);
    let (passed, output) = stand_in("2");
    assert!(!passed && output.contains("1 of 1 trial failed"), "{output}");
    let beginning = "seed 2\nrepeated: 1 of 10 records by billing\n0 of 0 faults took effect\n";
    output.assert_contains(beginning);
    output.assert_contains("s  billing/2 panicked\n");
    output.assert_contains("\npanic: ");
    assert!(
        without_digest(&output).contains("TRIAL_SEED=2 cargo test own_trials::stand_in_for_a_users_test"),
        "{output}"
    );
    let digest = &output.split_once("TRIAL_DIGEST=").expect("the command has it").1[..16];
    for (seed, is_same) in [("3", false), ("2", true)] {
        let (_, output) = self::stand_in(&folder, &[("TRIAL_SEED", seed), ("TRIAL_DIGEST", digest)]);
        let printed = (output.contains("\nreproduced: "), output.contains("\nanother trial: "));
        assert_eq!(printed, (is_same, !is_same), "{output}");
    }
    let kept = folder.join("own_trials/stand_in_for_a_users_test/2");
    let trace = std::fs::read_to_string(kept.join("trace.txt")).expect("is there");
    assert!(
        trace.lines().count() > 1_000 && trace.contains("broker 2: "),
        "{}",
        trace.len()
    );
    assert!(
        trace.contains("s billing/2: says INFO: looks a rate up order=order 3\n"),
        "what programs say is in it"
    );
    assert!(kept.join("story.txt").exists() && kept.join("record.json").exists());
    let (passed, output) = stand_in("two");
    assert!(
        !passed && output.contains("TRIAL_SEED is `two`, but a seed is a decimal number"),
        "{output}"
    );
    std::fs::remove_dir_all(folder).expect("is removed");
}

/// The guarantees of a send depend on the producer that makes it, not on the scenario's other producers.
#[test]
fn the_promise_of_a_send_is_that_of_its_own_producer() {
    let scenario = include_str!("../../scenarios/ordering/retries-without-idempotence.toml");
    let duplicates = |of_scenario: bool, of_program: bool| {
        let scenario = scenario
            .replace("expect = [\"duplicate\"]\n", "")
            .replace(
                "\"enable.idempotence\" = false",
                &format!("\"enable.idempotence\" = {of_scenario}"),
            )
            .replace("rate = 150", "rate = 1")
            .replace("client checkout/1", "client shop/1");
        let trial = Trial::from_toml(&scenario)
            .keep(Keep::Nothing)
            .program("shop", move |env| async move {
                let producer = env.producer(ProducerConfig {
                    enable_idempotence: of_program,
                    request_timeout_ms: 3_000,
                    ..ProducerConfig::default()
                });
                loop {
                    drop(producer.send(ProducerRecord::to("orders").payload("an order")));
                    env.clock.sleep(Duration::from_millis(7)).await;
                }
            });
        let run = trial.run(0);
        (
            run.findings.violations(Check::Duplicate),
            run.findings.allowed(Check::Duplicate) > 0,
        )
    };
    assert_eq!(duplicates(true, false), (0, true), "its own producer may double");
    assert_eq!(duplicates(false, true), (0, false), "its own producer does not");
}

#[test]
fn bounds_and_measures_of_the_scenario_count_for_own_code() {
    let on = |phrase: &str| {
        let trial = Trial::from_toml(&format!("{phrase}\n{SCENARIO}")).keep(Keep::Nothing);
        let trial = trial.program("shop", shop);
        trial.programs("billing", Instances::of(2), |env| billing(env, |_, _| ()))
    };
    let good = "measures = [{ that = \"lag(billing)\", below = 11 }, { that = \"sent(shop)\", below = 3 }, { that = \"failed()\", below = 1 }]";
    let run = on(good).run(1);
    run.assert_pass();
    let figures: Vec<Option<f64>> = run.measures.iter().map(|measured| measured.value).collect();
    assert!(
        figures[0] > Some(0.0),
        "the lag of a group that its programs alone name: {figures:?}"
    );
    assert_eq!(figures[1..], [Some(2.0), Some(0.0)]);
    run.story().assert_contains("measure met: sent(shop) was 2/s at ");
    for (phrase, signature, expected) in [
        (
            "measures = [{ that = \"processed(billing)\", above = 100 }]",
            "measure: processed(billing)",
            "above 100 wanted",
        ),
        (
            "measures = [{ that = \"lag(nobody)\", below = 100 }]",
            "measure: lag(nobody)",
            "lag(nobody) was never measured, below 100 wanted",
        ),
        (
            "at_least = { reprocessed = 1 }",
            "at_least: reprocessed",
            "reprocessed: 0 records, at least 1 wanted",
        ),
    ] {
        let sweep = on(phrase).sweep(1..3);
        assert_eq!(sweep.signatures().collect::<Vec<_>>(), [(signature, 2, 1)]);
        let failure = catch_unwind(AssertUnwindSafe(|| on(phrase).run(1).assert_pass().seed)).expect_err("missed");
        let failure = failure.downcast_ref::<String>().expect("a message");
        failure.assert_starts_with(&format!("seed 1: missed: {signature}"));
        failure.assert_contains(expected);
    }
    let wrong = on("measures = [{ that = \"sent(shops)\", below = 1 }]")
        .scenario()
        .expect_err("nobody");
    let wrong = wrong.render(false);
    wrong.assert_contains("did you mean `sent(shop)`?");
}

#[test]
fn a_sweep_of_trials_that_test_nothing_says_so() {
    let with_kill = format!("{SCENARIO}faults = [{{ at = \"5s\", for = \"1s\", kill = \"client shop/1\" }}]\n");
    let on = |scenario: &str| Trial::from_toml(scenario).keep(Keep::Nothing);
    let idle = on(&with_kill).program("shop", |_| async {}).sweep(0..2);
    assert!(std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| idle.assert_pass())).is_err());
    on(&with_kill)
        .no_strict()
        .program("shop", |_| async {})
        .sweep(0..2)
        .assert_pass();
    let printed = idle.to_string();
    for expected in [
        "not checked: fault 1 (kill): it never took effect",
        "warning: no send was promised anything, and nobody got a record",
    ] {
        printed.assert_contains(expected);
    }
    let busy = on(&with_kill).program("shop", shop).sweep(0..2).to_string();
    busy.assert_lacks("warning");
}

#[test]
fn a_service_that_is_down_while_nobody_calls_it_is_an_idle_fault() {
    let idle = |rate: u32| {
        let trial = Trial::from_toml(&format!(
            "{SCENARIO}producers = [{{ name = \"shop\", topic = \"orders\", rate = {rate} }}]\n\
             services = [{{ name = \"mail\" }}]\n\
             workers = [{{ name = \"billing\", topics = [\"orders\"], service = \"mail\" }}]\n\
             faults = [{{ at = \"6s\", for = \"2s\", service_down = \"mail\" }}]\n"
        ));
        trial.keep(Keep::Nothing).run(0).idle_faults.clone()
    };
    assert_eq!(idle(10), Vec::<String>::new());
    assert_eq!(idle(0).len(), 1);
}
