//! `--set` and `run --vary`.

use tests::text::AssertText as _;

use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    an_assignment_equals_an_edit_of_the_file,
    a_grid_marks_what_keeps_the_bounds_and_each_cell_replays,
    the_shards_of_a_grid_merge_into_the_same_table,
    a_varied_value_may_contain_commas,
    a_bad_grid_is_refused_before_any_trial,
];

const SHOP: &str = r#"duration = "4s"
cluster = { brokers = 1, version = "4.1" }
topics = [{ name = "orders.v1", partitions = 1 }]
producers = [{ name = "app", topic = "orders.v1", rate = 10, config.linger.ms = 5 }]
faults = [{ at = "2s", for = "100ms", pause = "broker 1" }]
measures = [{ that = "sent()", below = 60 }]
"#;
const GRID: &str = "run shop.toml --vary producers.app.rate=5,200 --vary topics.orders.v1.partitions=1..2 --seeds 0..2";

fn an_assignment_equals_an_edit_of_the_file(dir: &TestDir) {
    dir.write("base.toml", SHOP);
    dir.write("shop.toml", "include = \"base.toml\"");
    let expanded = |name: &str, flags: &str| {
        dir.real(&format!("run {name}.toml --seed 0 --out out {flags}"))
            .ended(0);
        let text = dir.text(&format!("out/{name}/0/scenario.toml"));
        Vec::from_iter(text.lines().filter(|line| !line.starts_with('#'))).join("\n")
    };
    let unchanged = expanded("shop", "");
    for (assignment, old, new) in [
        ("cluster.version=4.4", "4.1", "4.4"),
        ("topics.orders.v1.partitions=3", "partitions = 1", "partitions = 3"),
        ("producers.app.config.linger.ms=50", "ms = 5", "ms = 50"),
        (
            "producers.app.config={batch.size=900}",
            "linger.ms = 5",
            "batch.size = 900",
        ),
        ("faults.0.for=200ms", "100ms", "200ms"),
        (
            "cluster.hardware.fsync=7ms",
            "brokers = 1",
            "brokers = 1, hardware.fsync = \"7ms\"",
        ),
    ] {
        dir.write("edited.toml", &SHOP.replace(old, new));
        let assigned = expanded("shop", &format!("--set {assignment}"));
        assert_eq!(assigned, expanded("edited", ""), "{assignment}");
        assert_ne!(assigned, unchanged, "{assignment}");
    }
}

fn a_grid_marks_what_keeps_the_bounds_and_each_cell_replays(dir: &TestDir) {
    dir.write("shop.toml", SHOP);
    dir.draw_plots();
    let output = dir
        .real(&format!("{GRID} --json --out out --keep-at-most 0 --verify-every 3"))
        .ended(1);
    let markdown = dir.text("out/summary.md");
    for row in [
        "| kept | throughput |",
        "| 5 | 1 | yes, 2 of 2 |",
        "| 5 | 2 | yes, 2 of 2 |",
        "| 200 | 1 | no, 0 of 2 |",
        "| 200 | 2 | no, 0 of 2 |",
    ] {
        markdown.assert_contains(row);
    }
    dir.text("out/grid-shop.svg")
        .assert_contains("shop: 2 of 4 settings kept all bounds");
    dir.text("out/index.html").assert_contains("alt=\"Grid: shop\"");

    let replays = table(&output.err)
        .lines()
        .filter_map(|line| line.strip_prefix("  trial "));
    let replayed = replays.map(|replay| dir.real(&format!("{replay} --json")).json()[0]["digest"].clone());
    let first_seeds = output.json().into_iter().filter(|trial| trial["seed"] == 0);
    let mut digests = Vec::from_iter(first_seeds.map(|trial| trial["digest"].clone()));
    assert_eq!(Vec::from_iter(replayed), digests);
    digests.dedup();
    assert_eq!(digests.len(), 4);
}

fn the_shards_of_a_grid_merge_into_the_same_table(dir: &TestDir) {
    dir.write("shop.toml", SHOP);
    let unsharded = dir.real(GRID).ended(1);
    for shard in [1, 2] {
        dir.real(&format!("{GRID} --shard {shard}/2 --out part{shard}"))
            .ended(1);
    }
    let merged = dir.real("merge part1 part2 --out out").ended(1);
    assert_eq!(table(&merged.out), table(&unsharded.out));
    dir.text("out/grid-shop.svg").assert_contains("yes, 2 of 2");
}

fn table(output: &str) -> &str {
    let mut paragraphs = output.split("\n\n");
    paragraphs
        .find(|text| text.starts_with("shop: "))
        .unwrap_or_else(|| panic!("no grid in {output}"))
}

fn a_varied_value_may_contain_commas(dir: &TestDir) {
    dir.write("shop.toml", SHOP);
    let axes = r#"--vary producers.app.config={linger.ms=1,batch.size=900},{} --vary teaches="a\",b""#;
    let output = dir.real(&format!("run shop.toml --seed 0 {axes}")).ended(0);
    output.prints("shop: 2 of 2 settings");
}

fn a_bad_grid_is_refused_before_any_trial(dir: &TestDir) {
    dir.write("shop.toml", SHOP);
    for (flags, phrase) in [
        ("--set producers.app.cont=2", "did you mean `count`?"),
        ("--set producers.ap.rate=2", "`producers` has no entry `ap`"),
        ("--set faults.1.at=1s", "`faults` has no entry `1`"),
        ("--set duration.unit=s", "set `duration` as a whole"),
        ("--set include=other.toml", "`include` cannot be set"),
        ("--set duration", "write KEY=VALUE"),
        ("--set cluster..brokers=1", "names joined by dots"),
        ("--vary producers.app.config.lingr.ms=1,2", "unknown setting `lingr.ms`"),
        ("--vary cluster.brokers=1,0", "`brokers` cannot be 0"),
        ("--vary cluster.brokers=3..2", "the range 3..2 is empty"),
        ("--vary time=real,virtual", "`time` cannot be varied"),
        ("--vary cluster.brokers=", "a value is missing"),
        ("--vary cluster.brokers=1..3,2", "`2` is listed twice"),
        ("--vary duration=1s..5s", "a range takes two whole numbers"),
        ("--vary cluster.brokers=1..99999999999", "at most 256 cells"),
        (
            "--vary cluster.brokers=1..17 --vary producers.app.rate=1..16",
            "272 cells",
        ),
        (
            "--vary cluster.brokers=1,2 --set cluster.brokers=3",
            "is varied, and also",
        ),
    ] {
        let output = dir.real(&format!("run shop.toml {flags}")).ended(64);
        assert!(output.err.contains(phrase), "{flags}: {}", output.err);
        assert!(!dir.0.join("trial-runs").exists(), "{flags}");
    }
}
