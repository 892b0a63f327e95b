//! The runbook of `trial drill`, for a real cluster of Kafka 3.9.2. `tests/interop/test_runbook.py` runs its commands.

use serde_json::json;

use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    a_described_cluster_gets_a_runbook_and_passes_once_that_was_followed,
];

fn import(dir: &TestDir, state: &str) {
    for tool in ["topics", "groups", "brokers", "log-dirs"] {
        let path = format!(
            "{}/suites/command/runbooks/{state}/{tool}.txt",
            env!("CARGO_MANIFEST_DIR")
        );
        dir.write(&format!("{state}/{tool}.txt"), &std::fs::read_to_string(path).unwrap());
    }
    dir.real(&format!("init {state}.toml --from {state} --client java"))
        .ended(0);
}

fn a_described_cluster_gets_a_runbook_and_passes_once_that_was_followed(dir: &TestDir) {
    const FLAGS: &str = "--only zone-crash --out drill";
    import(dir, "before");
    let output = dir.real(&format!("drill before.toml {FLAGS}")).ended(1);
    output.prints("runbook: drill/runbook.md");
    let page = dir.text("drill/runbook.md");
    let steps = [
        "Set `min.insync.replicas=1` on `__consumer_offsets` for the move",
        "Give `__consumer_offsets` 3 replicas",
        "Set `min.insync.replicas=2` on `payments`",
        "Restart the nodes in turn, with `broker.session.timeout.ms=9000`",
    ];
    assert!(steps.map(|step| page.find(step).expect(step)).is_sorted(), "{page}");

    // Brokers 1 and 4 share a rack.
    let racks = ["a", "b", "c", "a"];
    let mut planned = Vec::new();
    for file in dir.files().iter().filter(|file| file.contains("-plan-")) {
        let plan = dir.json(file);
        for partition in plan["partitions"].as_array().unwrap() {
            let replicas = partition["replicas"].as_array().unwrap().iter();
            let mut spread = Vec::from_iter(replicas.map(|broker| racks[broker.as_u64().unwrap() as usize - 1]));
            spread.sort_unstable();
            assert_eq!(spread, ["a", "b", "c"], "{partition}");
            planned.push(partition["topic"].clone());
        }
    }
    for (topic, partitions) in [
        ("__consumer_offsets", 4),
        ("audit-log", 2),
        ("orders", 2),
        ("shipments", 0),
    ] {
        let count = planned.iter().filter(|planned| **planned == json!(topic)).count();
        assert_eq!(count, partitions, "{topic}");
    }

    dir.real("merge drill --out merged").ended(1);
    assert_eq!(dir.text("merged/runbook.md"), page);

    import(dir, "after");
    dir.real(&format!("drill after.toml {FLAGS}")).ended(0);
    assert!(!dir.files().iter().any(|file| file.starts_with("drill/runbook")));
}
