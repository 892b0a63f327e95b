use sim_scenario::scenario::parse::parse;

use super::*;

const FILE: &str = r#"
duration = "80s"
seeds = "0..9"
expect = ["repeated"]
forbid = ["lost"]
at_most = { failed = 10 }
allow = ["reprocessed"]
topics = [{ name = "orders", partitions = 4 }]
producers = [{ name = "shop", topic = "orders", rate = 15, schedule = [{ at = "30s", for = "9s", rate = 50 }] }]
workers = [{ name = "billing", count = 2, topics = ["orders"], processing = "20ms", poison = 0.1 }]
measures = [
  { that = "lag(billing)", below = 500, from = "12s" },
  { that = "on_time(billing)", within = "7s", above = 99 },
  { that = "publish_latency(orders).p99", below = "3s" },
]
faults = [
  { at = "25s", for = "20s", kill = "broker 1" },
  { at = "10s", for = "2s", every = "15s", slow_disk = { target = "broker 2", factor = 30 } },
]
nemesis = { start = "5s", stop = "60s", interval = "11s", weights = { kill = 1, pause = 1 } }
"#;

fn demands(text: &str) -> Demands {
    of(&parse("a", "a.toml", text).unwrap().scenario)
}

/// The demands of [`FILE`] with `old` replaced by `new`.
fn edited(old: &str, new: &str) -> Demands {
    assert_eq!(FILE.matches(old).count(), 1, "{old}");
    demands(&FILE.replace(old, new))
}

#[test]
fn a_weaker_test_is_named_and_the_opposite_edit_is_no_weakening() {
    let original = demands(FILE);
    for (old, new, sentence) in [
        ("80s", "70s", "went from"),
        ("0..9", "0..3", "number of seeds"),
        (r#"["repeated"]"#, r#""pass""#, "only the baseline has expect repeated"),
        (r#"["lost"]"#, "[]", "only the baseline has the limit on lost"),
        ("failed = 10", "failed = 11", "upper bound of the limit on failed"),
        (r#""reprocessed""#, r#""reprocessed", "duplicate""#, "new entry"),
        (
            r#""reprocessed""#,
            r#""reprocessed", { requirement = "forbid lost", reason = "why not" }"#,
            "new entry for forbid lost",
        ),
        ("rate = 15", "rate = 5", "number of records of the load on orders"),
        (
            "rate = 50",
            "rate = 40",
            "peak rate of the load on orders went from 50 to 40",
        ),
        ("poison = 0.1", "poison = 0.01", "probability of `poison` in billing"),
        ("below = 500", "below = 501", "upper bound of measure lag(billing)"),
        ("below = 500, ", "", "measure lag(billing) has lost its upper bound"),
        (r#"from = "12s""#, r#"from = "50s""#, "start of measure lag(billing)"),
        (r#"from = "12s""#, r#"from = "12s", until = "20s""#, "ends early"),
        (r#"from = "12s""#, r#"from = "12s", for = "20s""#, "tolerated time"),
        (
            r#"within = "7s""#,
            r#"within = "9s""#,
            "tolerated time of measure on_time",
        ),
        ("above = 99", "above = 90", "lower bound"),
        (".p99", ".p95", "percentile"),
        (r#"for = "20s""#, r#"for = "2s""#, r#"duration of kill = "broker 1""#),
        (
            r#"{ at = "25s", for = "20s", kill = "broker 1" },"#,
            "",
            "only the baseline",
        ),
        (r#""broker 1" }"#, r#""broker 1", sometimes = 0.5 }"#, "share of seeds"),
        (r#"every = "15s""#, r#"every = "40s""#, "number of occurrences"),
        ("factor = 30", "factor = 3", "factor of slow_disk"),
        (r#"stop = "60s""#, r#"stop = "30s""#, "active period of the nemesis"),
        (r#""11s""#, r#""50s""#, "interval of the nemesis"),
        (", pause = 1", "", "the nemesis's `pause`"),
    ] {
        let weaker = edited(old, new);
        let found = weaker.weakenings(&original);
        assert!(found.iter().any(|one| one.contains(sentence)), "{new}: {found:?}");
        assert_eq!(original.weakenings(&weaker), [""; 0], "{new}");
        assert!(!weaker.is_harder_than(&original), "{new}");
        assert!(weaker.keeps_design_of(&original), "{new}");
    }
}

#[test]
fn a_further_target_or_fault_is_a_harder_test_of_the_same_design() {
    let original = demands(FILE);
    for (old, new) in [
        (r#""broker 1""#, r#""broker 3 and broker 1""#),
        (
            "faults = [",
            r#"faults = [{ at = "1s", for = "3s", kill = "broker 1" },"#,
        ),
        ("rate = 15", "rate = 16"),
    ] {
        let harder = edited(old, new);
        assert_eq!(harder.weakenings(&original), [""; 0], "{new}");
        assert!(
            harder.is_harder_than(&original) && harder.keeps_design_of(&original),
            "{new}"
        );
    }
}

#[test]
fn settings_are_the_design_and_names_and_times_are_no_part_of_the_test() {
    let original = demands(FILE);
    for (old, new, keeps_design) in [
        ("20ms", "10ms", false),
        (
            "workers = [",
            "workers = [{ name = 'slow', group = 'billing', topics = ['orders'] }, ",
            false,
        ),
        (
            "workers = [",
            "workers = [{ name = 'archive', topics = ['orders'] }, ",
            true,
        ),
        ("partitions = 4", "partitions = 8", false),
        (r#""shop""#, r#""web""#, false),
        ("seeds =", "cluster.brokers = 4\nseeds =", false),
        (r#"at = "25s""#, r#"at = "35s""#, true),
        ("partitions = 4 }", r#"partitions = 4 }, { name = "logs" }"#, true),
    ] {
        let other = edited(old, new);
        assert_eq!(other.weakenings(&original), [""; 0], "{new}");
        assert!(!other.is_harder_than(&original), "{new}");
        assert_eq!(other.keeps_design_of(&original), keeps_design, "{new}");
    }
    let renamed = original.renamed(&BTreeMap::from([("orders", "purchases")]));
    assert_eq!(
        demands(&FILE.replace("orders", "purchases")).weakenings(&renamed),
        [""; 0]
    );
}
