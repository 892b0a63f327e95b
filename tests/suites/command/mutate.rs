//! Tests that `trial mutate` correctly classifies weakenings as caught, missed or harmless, and that the scenarios that
//! it writes catch them.

use serde_json::Value;
use tests::text::AssertText as _;

use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    a_crash_misses_weak_settings_that_the_written_scenarios_catch,
    a_weakening_is_caught_only_for_the_topic_that_shows_it,
    a_harm_without_a_requirement_is_named_with_its_line,
    #[ignore = "long"]
    a_long_wait_is_named_with_a_measure_that_then_misses_it,
    #[ignore = "long"]
    added_partitions_and_stopped_consumers_expose_resets_and_retention,
    #[ignore = "long"]
    our_examples_fail_with_the_settings_that_they_warn_of,
    #[ignore = "long"]
    a_harm_is_found_whatever_hides_it,
    #[ignore = "long"]
    a_weakening_has_its_librarys_name,
    #[ignore = "long"]
    an_accepted_weakening_fails_nothing,
    a_suite_that_catches_nothing_does_not_pass,
    a_spent_budget_does_not_pass,
    a_red_suite_is_refused_and_programs_are_not_checked,
    a_suite_that_passes_by_luck_is_not_checked,
    #[ignore = "long"]
    written_scenarios_pass_and_fail_with_their_weakenings,
];

const CRASH: &str = r#"
forbid = ["lost", "duplicated", "skipped"]
warm_start = true
topics = [{ name = "orders", partitions = 3, config = { "min.insync.replicas" = 2 } }]
producers = [{ name = "checkout", topic = "orders", rate = 20, config = { acks = "all" } }]
consumers = [{ name = "billing", topic = "orders" }]
faults = [{ at = "20s", for = "15s", kill = "leader of orders/0" }]
"#;

/// Flags that select a single weakening. With 99 shards, each shard has at most one.
const IDEMPOTENCE: &str = "--shard 1/99";
const ACKS: &str = "--shard 2/99";
const TWO_REPLICAS: &str = "--shard 7/99";
const OFFSET_RESET: &str = "--shard 13/99";
const RETENTION: &str = "--shard 19/99";

fn mutate(dir: &TestDir, flags: &str, exit: i32) -> Vec<Value> {
    let report = dir.real(&format!("mutate suite --json {flags}")).ended(exit).json();
    report[0]["weakenings"].as_array().expect("a list").clone()
}

/// Asserts that each written scenario passes unchanged, and fails with the weakening that it was written for.
fn assert_written_scenarios_work(dir: &TestDir, rows: &[Value], flags: &str) {
    for row in rows.iter().filter(|row| row["result"] == "missed") {
        let run = format!("run {} --no-keep {flags}", row["scenario"].as_str().expect("a path"));
        dir.real(&run).ended(0);
        let mut weakened = dir.command(&run);
        for assignment in row["set"].as_array().expect("a list") {
            weakened.args(["--set", assignment.as_str().expect("a string")]);
        }
        CommandOutput::by(weakened.env("TRIAL_STAND_IN", "real")).ended(1);
    }
}

fn a_crash_misses_weak_settings_that_the_written_scenarios_catch(dir: &TestDir) {
    dir.write("suite/crash.toml", CRASH);
    dir.write("suite/crash-lag-and-disk-loss.toml", "include = 'crash.toml'");
    let rows = mutate(dir, "-E !disk", 1);
    for name in ["acks", "one-replica", "idempotence"] {
        assert!(
            rows.iter().any(|row| row["name"] == name && row["result"] == "missed"),
            "{name}: {rows:?}"
        );
    }
    assert_written_scenarios_work(dir, &rows, "");
    assert_eq!(dir.text("suite/crash-lag-and-disk-loss.toml"), "include = 'crash.toml'");
    dir.text("suite/crash-lag-and-disk-loss-2.toml")
        .assert_contains("include = \"crash.toml\"");
    let scenario = |name: &str| rows.iter().find(|row| row["name"] == name).map(|row| &row["scenario"]);
    assert_eq!(
        scenario("acks"),
        scenario("min-insync-replicas"),
        "one scenario is enough"
    );
    assert_eq!(mutate(dir, ACKS, 0)[0]["result"], "caught");
}

fn a_weakening_is_caught_only_for_the_topic_that_shows_it(dir: &TestDir) {
    let scenario = r#"
        forbid = ["lost"]
        duration = "40s"
        warm_start = true
        cluster.brokers = 6
        topics = [{ name = "orders", replicas = [[1, 2, 3]] }, { name = "logs", replicas = [[4, 5, 6]] }]
        producers = [{ name = "shop", topic = "orders", rate = 10 }, { name = "agent", topic = "logs", rate = 10 }]
        faults = [{ at = "15s", for = "15s", partition = [["leader of orders/0"]] }]
    "#;
    dir.write("suite/cut.toml", scenario);
    let rows = mutate(dir, &format!("{ACKS} --no-write"), 1);
    let results = Vec::from_iter(rows.iter().map(|row| format!("{} {}", row["owner"], row["result"])));
    assert_eq!(results, [r#""agent" "missed""#, r#""shop" "caught""#]);
    assert_eq!(dir.files(), ["suite/cut.toml"]);
}

fn a_harm_without_a_requirement_is_named_with_its_line(dir: &TestDir) {
    dir.write("suite/crash.toml", &CRASH.replace("\"duplicated\", ", ""));
    let rows = mutate(dir, IDEMPOTENCE, 0);
    assert_eq!(rows[0]["result"], "not_forbidden");
    let line = r#"write `forbid = ["lost", "skipped", "duplicated"]`"#;
    assert!(
        rows[0]["detail"].as_str().expect("a string").ends_with(line),
        "{rows:?}"
    );
}

fn a_long_wait_is_named_with_a_measure_that_then_misses_it(dir: &TestDir) {
    dir.write("suite/crash.toml", &CRASH.replace("15s", "1s"));
    let rows = mutate(dir, TWO_REPLICAS, 0);
    assert_eq!(rows[0]["result"], "not_forbidden");
    let measure = rows[0]["detail"].as_str().expect("a string").split('`').nth(1);
    let measures = format!("measures = [{}]", measure.expect("a measure"));
    dir.write("suite/crash.toml", &(CRASH.replace("15s", "1s") + &measures));
    assert_written_scenarios_work(dir, &mutate(dir, TWO_REPLICAS, 1), "");
}

fn added_partitions_and_stopped_consumers_expose_resets_and_retention(dir: &TestDir) {
    dir.write("suite/crash.toml", CRASH);
    assert_written_scenarios_work(dir, &mutate(dir, RETENTION, 1), "");
    let comment = "- retention.ms=60000, segment.ms=60000 in orders";
    dir.text("suite/crash-consumers-down.toml").assert_contains(comment);
    std::fs::remove_file(dir.0.join("suite/crash-consumers-down.toml")).expect("it was written");
    let workers =
        "workers = [{ name = 'billing', topics = ['orders'], consumer = { 'auto.offset.reset' = 'earliest' } }] #";
    dir.write("suite/crash.toml", &CRASH.replace("consumers =", workers));
    let mut rows = mutate(dir, RETENTION, 1);
    let sets = rows[0]["set"].as_array_mut().expect("a list");
    sets.push("workers.billing.count=3".into());
    assert_written_scenarios_work(dir, &rows, "");
    std::fs::remove_file(dir.0.join("suite/crash-consumers-down.toml")).expect("it was written");
    assert_written_scenarios_work(dir, &mutate(dir, OFFSET_RESET, 1), "");
}

fn our_examples_fail_with_the_settings_that_they_warn_of(dir: &TestDir) {
    dir.real("init example.toml").ended(0);
    let weak = "run example.toml --no-keep --seeds 0..1 --set producers.checkout.config.acks=1";
    dir.real(weak).ended(1).prints("forbid: lost");
    let weak = "run shipped:tour/04-consumer-dies --no-keep --seeds 0..5 --set workers.billing.commit=before";
    dir.real(weak).ended(1).prints("unprocessed records: 5 of 5");
}

fn a_harm_is_found_whatever_hides_it(dir: &TestDir) {
    let shop = "producers = [{ name = 'shop', topic = 'orders', rate = 5 }]";
    let orders = "topics = [{ name = 'orders', partitions = 3, config = { 'min.insync.replicas' = 2 } }]";
    let aborts = "producers = [{ name = 'shop', topic = 'orders', rate = 5, config = { 'transactional.id' = 't' }, \
        transactions = { size = 2, abort_rate = 0.3 } }]
        workers = [{ name = 'billing', topics = ['orders'], consumer = { 'isolation.level' = 'read_committed' } }]";
    let pipeline = "topics = [{ name = 'orders' }, { name = 'invoices' }]
        workers = [{ name = 'billing', topics = ['orders'], program = 'transform', output_topic = 'invoices' }]
        consumers = [{ name = 'mail', topic = 'invoices' }]";
    let librdkafka = "workers = [{ name = 'billing', count = 2, topics = ['orders'], processing = '20ms', \
        consumer = { 'trial.client' = 'librdkafka', 'auto.offset.reset' = 'earliest' } }]";
    let two_tables = "workers = [{ name = 'old', group = 'g', topics = ['orders'], processing = '20ms' }, \
        { name = 'new', group = 'g', topics = ['orders'], processing = '20ms' }]";
    let workers = "workers = [{ name = 'billing', topics = ['orders'], processing = '20ms' }]";
    let share = workers.replace(" }]", ", share = {} }]\ncluster.version = '4.4'");
    let burst = "producers = [{ name = 'shop', topic = 'orders', rate = 5, schedule = [{ at = '12s', rate = 0 }] }]";
    let spare = workers.replace(" }]", ", count = 8 }]");
    let one_in_sync = "topics = [{ name = 'orders' }]";
    for (parts, shard, owner, result) in [
        ([one_in_sync, shop, &spare], 12, "billing", "missed"),
        ([one_in_sync, shop, ""], 7, "orders", "not_forbidden"),
        (
            [orders, shop, "cluster.dedicated_controllers = 1"],
            8,
            "orders",
            "missed",
        ),
        ([orders, shop, two_tables], 11, "new", "missed"),
        ([orders, shop, &share], 11, "billing", "missed"),
        ([orders, burst, workers], 12, "billing", "missed"),
        // A slow producer without keys leaves most partitions idle.
        ([orders, shop, ""], 6, "orders", "missed"),
        ([orders, shop, ""], 7, "orders", "not_forbidden"),
        ([orders, aborts, ""], 14, "billing", "not_forbidden"),
        ([pipeline, shop, ""], 19, "invoices", "missed"),
        // The scenario skips records even without the weakening.
        ([orders, shop, librdkafka], 12, "billing", "not_checked"),
    ] {
        let head = "forbid = ['lost', 'skipped']\nduration = '20s'\nwarm_start = true\n";
        dir.write("suite/calm.toml", &(head.to_owned() + &parts.join("\n")));
        let report = dir
            .real(&format!("mutate suite --json --no-write --shard {shard}/99"))
            .json();
        let mut rows = report[0]["weakenings"].as_array().expect("a list").iter();
        let row = rows.find(|row| row["owner"] == owner).expect("a row");
        assert_eq!(row["result"], result, "{row}");
    }
}

fn a_weakening_has_its_librarys_name(dir: &TestDir) {
    let sarama = r#"'trial.client' = 'sarama', 'Producer.RequiredAcks' = 'WaitForAll'"#;
    let scenario = CRASH.replace(r#"acks = "all""#, sarama).replace("\"duplicated\", ", "");
    dir.write("suite/crash.toml", &scenario);
    let rows = mutate(dir, ACKS, 1);
    assert_eq!(rows[0]["setting"], "Producer.RequiredAcks=WaitForLocal");
    assert_written_scenarios_work(dir, &rows, "");
}

fn an_accepted_weakening_fails_nothing(dir: &TestDir) {
    dir.write("suite/crash.toml", CRASH);
    let rows = mutate(
        dir,
        &format!("{ACKS} --accept acks:checkout=cheap --junit junit.xml"),
        0,
    );
    assert_eq!(
        (&rows[0]["result"], &rows[0]["detail"]),
        (&"accepted".into(), &"cheap".into())
    );
    dir.text("junit.xml").assert_lacks("<failure");
    mutate(
        dir,
        &format!("{ACKS} --accept acks:other=cheap --no-write --junit junit.xml"),
        1,
    );
    dir.text("junit.xml").assert_contains("<failure");
    for (title, exit) in [
        ("weakening acks:checkout", 0),
        ("weakening acks", 0),
        ("weakening retries", 1),
    ] {
        let allow = format!("allow = [{{ requirement = '{title}', reason = 'cheap' }}]");
        dir.write("suite/crash.toml", &(allow + CRASH));
        mutate(dir, &format!("{ACKS} --no-write"), exit);
    }
    for wrong in ["acks", "ack=cheap"] {
        dir.real(&format!("mutate suite --accept {wrong}")).ended(64);
    }
}

fn a_suite_that_catches_nothing_does_not_pass(dir: &TestDir) {
    let toothless = "duration = '15s'
        topics = [{ name = 'orders', config = { 'min.insync.replicas' = 2 } }]
        producers = [{ name = 'shop', topic = 'orders', rate = 5 }]";
    dir.write("suite/calm.toml", toothless);
    let output = dir.real(&format!("mutate suite {ACKS}")).ended(1);
    let counts = "0 caught, 1 not forbidden; 1 can lose records unnoticed";
    assert!(output.last_line().ends_with(counts), "{}", output.out);
    let losses = [
        "acks",
        "min-insync-replicas",
        "one-replica",
        "two-replicas",
        "unclean-elections",
    ];
    let accepted = losses.map(|name| format!("--accept {name}=cheap")).join(" ");
    let output = dir.real(&format!("mutate suite {accepted}")).ended(2);
    output.prints("the suite catches none");
}

fn a_spent_budget_does_not_pass(dir: &TestDir) {
    dir.write("suite/crash.toml", CRASH);
    dir.real("mutate suite --for 1ms").ended(2).prints("raise `--for`");
}

fn a_red_suite_is_refused_and_programs_are_not_checked(dir: &TestDir) {
    let text = format!("{CRASH}at_least = {{ lost = 1 }}").replace("\"lost\", ", "");
    dir.write("suite/crash.toml", &text);
    let output = dir.real("mutate suite").ended(64);
    output.prints_err("crash fails as it is, by at_least lost");
    dir.write("suite/crash.toml", "programs = [{ name = 'job', command = 'true' }]");
    dir.real("mutate suite")
        .ended(2)
        .prints("not checked: scenario crash: it has programs");
}

fn a_suite_that_passes_by_luck_is_not_checked(dir: &TestDir) {
    dir.write("suite/crash.toml", &CRASH.replace(r#""all""#, r#""1""#));
    let output = dir.real(&format!("mutate suite {ACKS}")).ended(2);
    output
        .prints("not checked: scenario crash: ")
        .prints("acks=1 in checkout does not promise that");
}

fn written_scenarios_pass_and_fail_with_their_weakenings(dir: &TestDir) {
    let mut missed = 0;
    for number in 0..100 {
        let _ = std::fs::remove_dir_all(dir.0.join("suite"));
        let scenario = tests::ordinary::scenario_with_incident(number);
        let limits = "forbid = ['lost', 'duplicated', 'skipped']\n";
        dir.write("suite/generated.toml", &format!("{limits}{scenario}"));
        // Each suite gets a sixth of the weakenings. `mutate` rejects a suite that already fails.
        let output = dir.real(&format!("mutate suite --json --shard {}/6", number % 6 + 1));
        if output.exit == 1 {
            missed += 1;
            // A written scenario includes the generated one, and so inherits its doubts. Its fault may also make records
            // wait for longer than a short retention, which is a true doubt.
            let has_doubts =
                scenario.contains("retention.ms") || dir.real("run suite/generated.toml --no-keep").exit == 2;
            let flags = if has_doubts { "--no-strict" } else { "" };
            assert_written_scenarios_work(dir, output.json()[0]["weakenings"].as_array().expect("a list"), flags);
        }
    }
    assert!(missed >= 20, "only {missed} suites missed a weakening");
}
