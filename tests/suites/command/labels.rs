//! Labels and plots say what happened.

use crate::Test;
use crate::place::Place;

pub const TESTS: &[(&str, Test)] = tests![
    labels_blame_a_group_for_overload_but_not_for_records_without_a_key,
    labels_name_idle_retention_and_the_backlog_of_a_late_group,
    labels_blame_a_fault_for_a_late_backlog_only_if_it_added_to_it,
    labels_of_throughput_set_retries_apart,
];

fn labels_blame_a_group_for_overload_but_not_for_records_without_a_key(place: &Place) {
    let scenario = "duration = '60s'
        warm_start = true
        topics = [{ name = 'urls', partitions = 4 }]
        producers = [{ name = 'frontier', topic = 'urls', rate = 20 }]
        workers = [{ name = 'crawler', count = 4, topics = ['urls'], processing = '100ms' }]";
    place.write("s.toml", scenario);
    let said = place.real("run s.toml --seeds 0..6").ended(0);
    place.real("lint s.toml").prints("go to one partition at a time");
    assert!(!said.out.contains("cannot keep up"), "{}", said.out);

    // These can process 17 records a second.
    place.write("s.toml", &scenario.replace("100ms", "235ms"));
    let said = place.real("run s.toml --seeds 0..6 --json").ended(0);
    for line in said.json() {
        assert!(line.to_string().contains(r#""overloaded_trials":1"#), "{line}");
    }
    said.prints("crawler cannot keep up");
    let said = place.real("lint s.toml");
    assert!(
        !format!("{}{}", said.out, said.err).contains("one partition at a time"),
        "{}",
        said.err
    );
}

fn labels_name_idle_retention_and_the_backlog_of_a_late_group(place: &Place) {
    let scenario = "duration = '70s'
        cluster = { config = { 'log.retention.check.interval.ms' = 5000 } }
        topics = [{ name = 'events', partitions = 1, config = { 'retention.ms' = 20000 } }]
        producers = [{ name = 'app', topic = 'events', rate = 5 }]
        workers = [{ name = 'replay', topics = ['events'], start = '60s', consumer = { 'auto.offset.reset' = 'earliest' } }]";
    let run = |scenario: &str| {
        place.write("s.toml", scenario);
        let said = place.real("run s.toml --seed 0 --json --no-keep").ended(0);
        let backlog = said.json()[0]["figures"][0]["starting_lags"]["replay"].as_u64();
        (backlog, said)
    };
    let (backlog, said) = run(scenario);
    assert!((270..370).contains(&backlog.unwrap()), "{backlog:?}");
    said.prints(&format!("replay started {} records behind", backlog.unwrap()));
    let lint = || place.real("lint s.toml");
    lint().prints("retention deletes nothing").prints("lower `segment.ms`");

    let (backlog, _) = run(&scenario.replace("20000", "20000, 'segment.ms' = 5000"));
    assert!((80..200).contains(&backlog.unwrap()), "{backlog:?}");
    let said = lint();
    assert!(
        !format!("{}{}", said.out, said.err).contains("deletes nothing"),
        "{}",
        said.err
    );
    assert_eq!(run(&scenario.replace("'60s'", "'0s'")).0, None);
}

fn labels_blame_a_fault_for_a_late_backlog_only_if_it_added_to_it(place: &Place) {
    let figures = |length: &str, target: &str| {
        let scenario = format!(
            "duration = '120s'
            topics = [{{ name = 'events', partitions = 1 }}]
            producers = [{{ name = 'app', topic = 'events', rate = 10 }}]
            consumers = [{{ name = 'replay', topic = 'events', start = '90s', config = {{ 'auto.offset.reset' = 'earliest' }} }}]
            faults = [{{ at = '20s', for = '{length}', {target} }}]"
        );
        place.write("s.toml", &scenario);
        place.real("run s.toml --seed 0 --json --no-keep").ended(0).json()[0]["figures"][0].clone()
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

fn labels_of_throughput_set_retries_apart(place: &Place) {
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
    place.write("s.toml", scenario);
    place.draw_plots();
    let said = place.real("run s.toml --seed 0 --out out").ended(0);
    let (_, rest) = said.out.split_once("    throughput ").unwrap();
    let (headline, _) = rest.split_once("/s").unwrap();
    assert!((15.0..22.0).contains(&headline.parse::<f64>().unwrap()), "{headline}");
    let plot = place.text("out/s/0/throughput.svg");
    assert!(plot.contains(&format!("throughput {headline}/s")));
    assert!(plot.contains("with retries and dead letters") && !plot.contains("returned by poll"));
}
