//! Labels and plots must describe what really happened.

use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    labels_blame_a_group_for_overload_but_not_for_records_without_a_key,
    labels_name_idle_retention_and_the_backlog_of_a_late_group,
    labels_blame_a_fault_for_a_late_backlog_only_if_it_added_to_it,
    labels_of_throughput_set_retries_apart,
];

fn labels_blame_a_group_for_overload_but_not_for_records_without_a_key(dir: &TestDir) {
    let scenario = "duration = '60s'
        warm_start = true
        topics = [{ name = 'urls', partitions = 4 }]
        producers = [{ name = 'frontier', topic = 'urls', rate = 20 }]
        workers = [{ name = 'crawler', count = 4, topics = ['urls'], processing = '100ms' }]";
    dir.write("s.toml", scenario);
    let output = dir.real("run s.toml --seeds 0..6").ended(0);
    dir.real("lint s.toml").prints("go to one partition at a time");
    assert!(!output.out.contains("cannot keep up"), "{}", output.out);

    // These four workers can process only 17 of the 20 records a second.
    dir.write("s.toml", &scenario.replace("100ms", "235ms"));
    let output = dir.real("run s.toml --seeds 0..6 --json").ended(0);
    for line in output.json() {
        assert!(line.to_string().contains(r#""overloaded_trials":1"#), "{line}");
    }
    output.prints("crawler cannot keep up");
    let output = dir.real("lint s.toml");
    assert!(
        !format!("{}{}", output.out, output.err).contains("one partition at a time"),
        "{}",
        output.err
    );
}

fn labels_name_idle_retention_and_the_backlog_of_a_late_group(dir: &TestDir) {
    let scenario = "duration = '70s'
        cluster = { config = { 'log.retention.check.interval.ms' = 5000 } }
        topics = [{ name = 'events', partitions = 1, config = { 'retention.ms' = 20000 } }]
        producers = [{ name = 'app', topic = 'events', rate = 5 }]
        workers = [{ name = 'replay', topics = ['events'], start = '60s', consumer = { 'auto.offset.reset' = 'earliest' } }]";
    let run = |scenario: &str| {
        dir.write("s.toml", scenario);
        let output = dir.real("run s.toml --seed 0 --json --no-keep").ended(0);
        let backlog = output.json()[0]["figures"][0]["starting_lags"]["replay"].as_u64();
        (backlog, output)
    };
    let (backlog, output) = run(scenario);
    assert!((270..370).contains(&backlog.unwrap()), "{backlog:?}");
    output.prints(&format!("replay started {} records behind", backlog.unwrap()));
    let lint = || dir.real("lint s.toml");
    lint().prints("retention deletes nothing").prints("lower `segment.ms`");

    let (backlog, _) = run(&scenario.replace("20000", "20000, 'segment.ms' = 5000"));
    assert!((80..200).contains(&backlog.unwrap()), "{backlog:?}");
    let output = lint();
    assert!(
        !format!("{}{}", output.out, output.err).contains("deletes nothing"),
        "{}",
        output.err
    );
    assert_eq!(run(&scenario.replace("'60s'", "'0s'")).0, None);
}

fn labels_blame_a_fault_for_a_late_backlog_only_if_it_added_to_it(dir: &TestDir) {
    let figures = |length: &str, target: &str| {
        let scenario = format!(
            "duration = '120s'
            topics = [{{ name = 'events', partitions = 1 }}]
            producers = [{{ name = 'app', topic = 'events', rate = 10 }}]
            consumers = [{{ name = 'replay', topic = 'events', start = '90s', config = {{ 'auto.offset.reset' = 'earliest' }} }}]
            faults = [{{ at = '20s', for = '{length}', {target} }}]"
        );
        dir.write("s.toml", &scenario);
        dir.real("run s.toml --seed 0 --json --no-keep").ended(0).json()[0]["figures"][0].clone()
    };
    let recovery = |figures: &serde_json::Value| figures["recoveries"][0]["seconds"].as_f64().unwrap();

    let long_before = figures("5s", "kill = 'a follower of events/0'");
    assert!(recovery(&long_before) < 20.0, "{long_before}");
    assert!(long_before["peak_lag"].as_u64().unwrap() < 20, "{long_before}");
    assert!(long_before["starting_lags"]["replay"].as_u64().unwrap() > 800);

    let unrelated = figures("75s", "kill = 'a follower of events/0'");
    assert!(recovery(&unrelated) < 20.0, "{unrelated}");
    let in_effect = figures("75s", "partition = [['client replay/1']]");
    assert!(recovery(&in_effect) >= 70.0, "{in_effect}");
}

fn labels_of_throughput_set_retries_apart(dir: &TestDir) {
    let scenario = "duration = '20s'
        topics = [{ name = 'orders' }, { name = 'retry' }, { name = 'dlq' }]
        producers = [{ name = 'shop', topic = 'orders', rate = 20 }]
        [[workers]]
        name = 'billing'
        topics = ['orders']
        program = 'retry-topic'
        retry_topic = 'retry'
        dead_letter_topic = 'dlq'
        failure = 0.5";
    dir.write("s.toml", scenario);
    dir.draw_plots();
    let output = dir.real("run s.toml --seed 0 --out out").ended(0);
    let (_, rest) = output.out.split_once("    throughput ").unwrap();
    let (headline, _) = rest.split_once("/s").unwrap();
    assert!((15.0..22.0).contains(&headline.parse::<f64>().unwrap()), "{headline}");
    let plot = dir.text("out/s/0/throughput.svg");
    assert!(plot.contains(&format!("throughput {headline}/s")));
    assert!(plot.contains("with retries and dead letters") && !plot.contains("returned by poll"));
}
