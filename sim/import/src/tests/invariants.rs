//! Property tests for every import: the scenario loads, and each value that is reported as stated really occurs in a
//! file.

use proptest::sample::{Index, subsequence};
use sim_scenario::scenario::described::Provenance;

use super::*;

const KUBERNETES: &str = "\
kind: KafkaTopic
metadata:
  name: orders
spec:
  partitions: 6
  replicas: 3
---
kind: ScaledObject
spec:
  scaleTargetRef: { name: billing }
  minReplicaCount: 1
  maxReplicaCount: 4
  triggers:
    - type: kafka
      metadata:
        bootstrapServers: kafka:9092
        consumerGroup: billing
        topic: orders
        lagThreshold: '50'
---
kind: Deployment
metadata: { name: billing }
spec:
  replicas: 2
";

const SPRING: &str = "\
spring.kafka.consumer.group-id=shipping
spring.kafka.consumer.max-poll-records=50
spring.kafka.listener.concurrency=3
spring.kafka.producer.transaction-id-prefix=${HOST}
";

const FILES: [(&str, &str); 6] = [
    ("topics.txt", include_str!("described/shop/topics.txt")),
    ("groups.txt", include_str!("described/shop/groups.txt")),
    ("log-dirs.txt", include_str!("described/log-dirs.txt")),
    (
        "server.properties",
        "node.id=101\nmin.insync.replicas=2\nnum.partitions=4\n",
    ),
    ("resources.yaml", KUBERNETES),
    ("application.properties", SPRING),
];

const NUMBERS: [&str; 9] = [
    "0",
    "1",
    "2",
    "7",
    "1001",
    "10001",
    "-1",
    "4294967295",
    "18446744073709551615",
];

/// Replaces one of a text's numbers.
fn edited(text: &str, index: Index, number: &str) -> String {
    let is_digit = |letter: char| letter.is_ascii_digit();
    let starts = text.match_indices(is_digit).map(|(start, _)| start);
    let start = *index.get(&Vec::from_iter(
        starts.filter(|start| !text[..*start].ends_with(is_digit)),
    ));
    format!(
        "{}{number}{}",
        &text[..start],
        text[start..].trim_start_matches(is_digit)
    )
}

fn deployments() -> impl Strategy<Value = Vec<(&'static str, String)>> {
    let edits = prop::collection::vec(
        (any::<Index>(), any::<Index>(), prop::sample::select(&NUMBERS[..])),
        0..3,
    );
    (subsequence(FILES.to_vec(), 1..=4), edits).prop_map(|(files, edits)| {
        let mut files = Vec::from_iter(files.into_iter().map(|(path, text)| (path, text.to_owned())));
        for (file, index, number) in edits {
            let (_, text) = file.get_mut(&mut files);
            *text = edited(text, index, number);
        }
        files
    })
}

/// The line that `at` names as `path:line`, or the whole file if `at` has no line number.
fn text_at<'a>(files: &[(&str, &'a str)], at: &str) -> &'a str {
    let (path, text) = files.iter().find(|(path, _)| at.starts_with(path)).expect(at);
    match at[path.len()..].strip_prefix(':') {
        Some(line) => text.lines().nth(line.parse::<usize>().unwrap() - 1).expect(at),
        None => text,
    }
}

fn assert_stated(files: &[(&str, &str)], scenario: &Scenario) {
    for origin in scenario
        .described
        .origins
        .iter()
        .filter(|origin| origin.how == Provenance::Stated)
    {
        let at = origin
            .at
            .as_deref()
            .unwrap_or_else(|| panic!("{origin:?} has no place"));
        let text = text_at(files, at);
        let workers = scenario
            .workers
            .iter()
            .find(|it| Some(&it.name) == origin.consumer.as_ref());
        let is_shown = match origin.setting.as_deref().unwrap() {
            "count" if at.starts_with("groups.txt") => text.contains(&workers.unwrap().group),
            "count" => text.ends_with(&format!("replicas: {}", workers.unwrap().count)),
            "replication_factor" => text.contains("ReplicationFactor:") || text.contains("replicas:"),
            _ => !text.contains("${"),
        };
        assert!(is_shown, "{origin:?} is not in {text:?}");
    }
}

#[test]
fn an_import_loads_and_calls_only_the_values_of_files_stated() {
    let config = ProptestConfig {
        failure_persistence: None,
        ..ProptestConfig::with_cases(100)
    };
    let loaded = core::cell::Cell::new(0);
    let result = proptest::test_runner::TestRunner::new(config).run(&deployments(), |files| {
        let files = Vec::from_iter(files.iter().map(|(path, text)| (*path, text.as_str())));
        if let Ok(import) = try_import(&files) {
            let parsed = parse("s", "s.toml", &import.scenario).unwrap_or_else(|error| panic!("{error}"));
            assert_stated(&files, &parsed.scenario);
            loaded.set(loaded.get() + 1);
        }
        Ok(())
    });
    result.unwrap();
    assert!(loaded.get() > 25, "{}", loaded.get());
}
