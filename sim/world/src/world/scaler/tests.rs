//! Checks the scaler's decisions against `decisions.txt`.

use broker_core::types::TopicId;
use sim_scenario::scenario::parse::parse;

use super::*;

fn scaler(settings: &str, replicas: u32) -> Scaler {
    let text = format!(
        "duration = '1m'\ntopics = [{{ name = 't' }}]\n\
         workers = [{{ name = 'w', topics = ['t'], autoscale = {{ {settings} }} }}]"
    );
    let parsed = parse("test", "test.toml", &text).unwrap_or_else(|error| panic!("{error}"));
    let spec = parsed.scenario.workers[0].autoscale.clone().unwrap();
    Scaler::new(spec, replicas, SimTime(0))
}

/// Parses partition offsets. `30*2 7-5 9-none` means two partitions with a lag of 30, one that ends at 7 and is
/// committed up to 5, and one that ends at 9 without a commit. In `4..9-none`, the log starts at 4.
fn offsets(words: &[&str], seconds: u64) -> Vec<Offsets> {
    let mut all = Vec::new();
    for word in words {
        let (word, count) = word.split_once('*').unwrap_or((word, "1"));
        let (start, word) = word.split_once("..").unwrap_or(("0", word));
        let (end, committed) = match word.split_once('-') {
            Some((end, committed)) => (end.parse().unwrap(), committed.parse().ok()),
            None => (seconds as i64 + word.parse::<i64>().unwrap(), Some(seconds as i64)),
        };
        for _ in 0..count.parse().unwrap() {
            all.push(Offsets {
                partition: TopicPartition::new(TopicId(100), all.len() as i32),
                start: start.parse().unwrap(),
                end,
                committed,
            });
        }
    }
    all
}

#[test]
fn decisions_follow_the_rules_of_keda_and_kubernetes() {
    let mut current = None;
    let mut rows = 0;
    for (number, line) in (1..).zip(include_str!("decisions.txt").lines()) {
        let row = line.split('#').next().unwrap();
        if let Some(header) = row.strip_prefix("from ") {
            let (replicas, settings) = header.split_once(':').unwrap();
            current = Some(scaler(settings, replicas.parse().unwrap()));
        } else if let [seconds, step, lags @ .., "->", expected] = &Vec::from_iter(row.split_whitespace())[..] {
            let (scaler, seconds) = (current.as_mut().unwrap(), seconds.parse().unwrap());
            let now = SimTime::after(Duration::from_secs(seconds));
            match *step {
                "error" => scaler.fail(),
                "keda" if !scaler.polls() => {}
                "keda" => scaler.poll(now, &offsets(lags, seconds)),
                "hpa" => scaler.sync(now, &offsets(lags, seconds)),
                other => panic!("line {number}: unknown step {other}"),
            }
            assert_eq!(scaler.replicas().to_string(), *expected, "line {number}: {line}");
            rows += 1;
        } else {
            assert_eq!(row.trim(), "", "line {number} is no row");
        }
    }
    assert!(rows > 60, "{rows}");
}
