//! `trial capacity`.

use tests::text::AssertText as _;

use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    a_hot_key_limits_a_group,
    #[ignore = "long"]
    direct_runs_confirm_what_is_carried,
    #[ignore = "long"]
    a_page_cache_does_not_raise_the_capacity,
    #[ignore = "long"]
    a_tcp_window_limits_a_distant_consumer,
    a_short_load_has_no_steady_state,
    storage_has_a_price,
    the_seeds_that_hold_are_those_that_pass_at_that_rate,
    #[ignore = "long"]
    designs_are_compared,
    what_cannot_be_scaled_is_refused,
];

const FILE: &str = "shipped:hot-partitions/group-hot-key";

/// Half of the records have the same key, and each record takes 12 ms to process. So the hot partition sustains 83
/// records a second, and all six partitions together 143.
fn a_hot_key_limits_a_group(dir: &TestDir) {
    let output = dir.real(&format!("capacity {FILE} --json")).ended(0);
    let points = output.json();
    let rates = |is_carried: bool| {
        let points = points
            .iter()
            .filter(move |point| point["trouble"].is_null() == is_carried);
        points.map(|point| point["rate"].as_f64().expect("a rate"))
    };
    let (carried, too_high) = (rates(true).fold(0.0, f64::max), rates(false).fold(f64::MAX, f64::min));
    assert!(
        (120.0..150.0).contains(&carried) && too_high / carried < 1.06,
        "{}",
        output.err
    );
    for phrase in [
        "what limits it: partition clicks/",
        "storage: ",
        "plot: trial-runs/capacity/",
    ] {
        output.prints_err(phrase);
    }
    let plot = "trial-runs/capacity/hot-partitions-group-hot-key.svg".to_owned();
    assert!(dir.files().contains(&plot));
}

/// In a separate `trial run`, a group keeps up below the reported capacity, and falls behind above it.
fn direct_runs_confirm_what_is_carried(dir: &TestDir) {
    let keyed = include_str!("../../../scenarios/hot-partitions/group-hot-key.toml").to_owned();
    let long = include_str!("../../../scenarios/groups/transcoders.toml");
    // One hour on a single broker is enough to see whether the group keeps up.
    let long = long.replace("forbid = [\"overload\"]\n", "").replace(
        "brokers = 3",
        "brokers = 1\nconfig.offsets.topic.replication.factor = 1",
    );
    let long = long.replace(
        "replication_factor = 3\nconfig = { \"min.insync.replicas\" = 2 }",
        "replication_factor = 1",
    );
    // (the file, its rate line, the number of producers, the group, and how many seconds of input the group may be
    // behind)
    let files = [
        (keyed, "rate = 150\n", 2.0, "sessions", 10.0),
        (long, "rate = 0.02\n", 1.0, "transcoders", 1_200.0),
    ];
    for (text, rate, producers, group, slack) in files {
        dir.write("file.toml", &text);
        let output = dir.real("capacity file.toml --json").ended(0);
        let points = output.json();
        let carried = points.iter().filter(|point| point["trouble"].is_null());
        let carried = carried.filter_map(|point| point["rate"].as_f64()).fold(0.0, f64::max);
        let text = text.split("[[measures]]").next().unwrap_or_default();
        for (times, expected) in [(0.7, "pass"), (2.0, "missed")] {
            let total = carried * times;
            let behind = (total * slack).round();
            let measure = format!("[[measures]]\nthat = \"lag({group})\"\nbelow = {behind}\n");
            let text = text.replace(rate, &format!("rate = {:.6}\n", total / producers));
            // Allow enough time to work off the backlog after the load.
            let text = text.replace("settle = \"2h\"", "settle = \"12h\"");
            dir.write("direct.toml", &(text + &measure));
            let output = dir.real("run direct.toml --seed 0 --json");
            let lines = output.json();
            let verdicts: Vec<_> = lines.iter().filter_map(|line| line["verdict"].as_str()).collect();
            assert_eq!(verdicts, [expected], "{group} at {total}/s: {}", output.err);
        }
    }
}

/// The highest rate that the scenario sustains, and the setting that limits it.
fn limit_of(dir: &TestDir, text: &str) -> (f64, String) {
    dir.write("file.toml", text);
    let output = dir.real("capacity file.toml --json").ended(0);
    let points = output.json();
    let carried = points.iter().filter(|point| point["trouble"].is_null());
    let carried = carried.filter_map(|point| point["rate"].as_f64()).fold(0.0, f64::max);
    let setting = points.iter().find_map(|point| point["setting"].as_str());
    (carried, setting.unwrap_or_else(|| panic!("{}", output.err)).to_owned())
}

/// The disk can write 500 records a second. The page cache could absorb the whole four seconds of load.
const SLOW_DISK: &str = "duration = \"4s\"
cluster = { brokers = 1, hardware = { profile = \"m5.xlarge\", disk = \"5MB/s\" } }
topics = [{ name = \"orders\" }]
producers = [{ name = \"app\", topic = \"orders\", rate = 300, record_size = 10000 }]
";

fn a_page_cache_does_not_raise_the_capacity(dir: &TestDir) {
    let (carried, setting) = limit_of(dir, SLOW_DISK);
    assert!((450.0..510.0).contains(&carried), "{carried}");
    assert_eq!(setting, "cluster.hardware.disk");
}

/// A window of 64 KiB per round trip of 50 ms allows 131 records a second.
fn a_tcp_window_limits_a_distant_consumer(dir: &TestDir) {
    let text = "duration = \"40s\"
cluster = { brokers = 1, network = { latency_min = \"25ms\", latency_mean = \"25ms\" } }
topics = [{ name = \"orders\" }]
producers = [{ name = \"app\", count = 4, topic = \"orders\", rate = 25, record_size = 10000 }]
consumers = [{ name = \"reader\", topic = \"orders\" }]
";
    let (carried, setting) = limit_of(dir, text);
    assert!((110.0..145.0).contains(&carried), "{carried}");
    assert_eq!(setting, "receive.buffer.bytes");
}

fn a_short_load_has_no_steady_state(dir: &TestDir) {
    dir.write("file.toml", SLOW_DISK);
    let output = dir.real("capacity file.toml --duration 4s").ended(0);
    let phrase = "there is no steady state: the load is too short";
    output.prints_out(phrase);
    output.out.assert_lacks("carries");
}

/// Three disks of 100 GB, at a price of 0.5 per GB per month.
fn storage_has_a_price(dir: &TestDir) {
    let scenario = "duration = \"10s\"
[cluster.hardware]
disk_size = \"100GB\"
disk_price = 0.5
[[topics]]
name = \"orders\"
config = { \"retention.ms\" = 86400000 }
[[producers]]
name = \"app\"
topic = \"orders\"
rate = 100
record_size = 1000
[[measures]]
that = \"sent()\"
below = 100.5
";
    dir.write("priced.toml", scenario);
    let output = dir.real("capacity priced.toml").ended(0);
    let before = |phrase: &str| -> f64 {
        let (start, _) = output
            .out
            .split_once(phrase)
            .unwrap_or_else(|| panic!("no `{phrase}` in {}", output.out));
        let number = start.split_whitespace().last().expect("a number");
        number
            .parse()
            .unwrap_or_else(|_| panic!("`{number}` in {}", output.out))
    };
    let kept = before("GB in 1d (`retention.ms`)");
    assert!(
        (before(" a month at 0.5 a GB") - kept / 2.0).abs() < 0.05,
        "{}",
        output.out
    );
    assert!((before(" % of the disks") - kept / 3.0).abs() <= 0.6, "{}", output.out);
    assert!(
        (before("GB; a rule of thumb is") - kept / 3.0).abs() < 0.1,
        "{}",
        output.out
    );
}

/// Sends are random, so a bound on them that one seed barely meets is missed by other seeds.
fn the_seeds_that_hold_are_those_that_pass_at_that_rate(dir: &TestDir) {
    let text = r#"duration = "12s"
cluster = { brokers = 1 }
topics = [{ name = "orders" }]
producers = [{ name = "app", topic = "orders", rate = 40 }]
measures = [{ that = "sent()", below = 60 }]
"#;
    dir.write("file.toml", text);
    let output = dir.real("capacity file.toml --seeds 0..20 --json").ended(0);
    let points = output.json();
    let found = points.iter().find(|point| point["seeds_tried"] == 20).expect("a rate");
    let rate = &found["rate"];
    let direct = dir.real(&format!(
        "run file.toml --seeds 0..20 --json --set producers.app.rate={rate}"
    ));
    let passed = direct
        .ended(1)
        .json()
        .iter()
        .filter(|trial| trial["verdict"] == "pass")
        .count();
    assert_eq!(found["seeds_held"], passed);
    output.prints_err(&format!("\n{passed} of 20 seeds held at "));
}

fn designs_are_compared(dir: &TestDir) {
    let output = dir
        .real(&format!("capacity {FILE} --vary workers=1,6 --duration 20s"))
        .ended(0);
    let rates: Vec<u64> = output
        .out
        .lines()
        .filter(|line| line.starts_with("workers="))
        .filter_map(|line| line.split_whitespace().nth(1)?.parse().ok())
        .collect();
    assert!(
        matches!(rates[..], [one, six] if (60..90).contains(&one) && six > one * 3 / 2),
        "{}",
        output.out
    );
}

fn what_cannot_be_scaled_is_refused(dir: &TestDir) {
    let output = dir.trial(&format!("capacity {FILE} --vary brokers=2")).ended(64);
    output.prints_err("3 replicas do not fit on 2 brokers");
    let output = dir.trial(&format!("capacity {FILE} --vary racks=2")).ended(64);
    output.prints_err("`racks` cannot be varied");
}
