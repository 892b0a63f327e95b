use std::fs;
use std::path::{Path, PathBuf};

use super::*;
use crate::verdict::Word;

/// An empty folder for one test, below the target folder, where its files can be inspected afterwards.
pub(crate) fn scratch(name: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../target/tmp/reports")
        .join(name);
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir_all(&dir).expect("creates");
    dir
}

/// A distribution of the given latencies.
pub(crate) fn distribution(nanos: &[u64]) -> Distribution {
    let mut distribution = Distribution::default();
    nanos.iter().for_each(|nanos| distribution.record(*nanos));
    distribution
}

pub(crate) fn fault(name: impl Into<String>, from: f64, to: f64) -> FaultBand {
    let name = name.into();
    FaultBand { name, from, to }
}

/// A small record with something in every field.
pub(crate) fn sample() -> RunRecord {
    RunRecord {
        schema_version: SCHEMA_VERSION,
        build: "0.1.0".into(),
        scenario: "durability/leader-killed".into(),
        teaches: "An acknowledged write outlives the leader that acknowledged it.".into(),
        seed: u64::MAX,
        verdict: Word::Violation,
        signature: Some("lost-write: truncated by the next leader".into()),
        title: None,
        evidence: "uid 7 is gone".into(),
        digest: "00ff00ff00ff00ff".into(),
        sim_seconds: 2.0,
        events: 123_456,
        totals: Totals {
            sent: 60,
            acked: 55,
            failed: 2,
            unknown: 3,
            committed: 56,
            consumed: 57,
        },
        findings: vec![FindingLine {
            check: "lost-write".into(),
            name: None,
            ruling: "violation".into(),
            because: None,
            count: 1,
            unit: None,
            evidence: "record 17 was answered ok at orders/0 offset 16 and is not in the committed log".into(),
            step: 4242,
            time_ns: 1_250_000_000,
            witness: vec!["broker 2 truncated orders/0 to 16".into()],
        }],
        untested: vec!["kill broker 3 at 5s took no effect".into()],
        details: Default::default(),
        measures: vec![Measured {
            what: "lag(reader)".into(),
            unit: "records".into(),
            bounds: "below 100".into(),
            window: "from 50s".into(),
            value: Some(412.0),
            at: Some(52.5),
            is_met: Some(false),
            evidence: "lag(reader) was 412 at 52.5 s, below 100 wanted from 50s".into(),
        }],
        faults: vec![fault("kill broker 1", 0.75, 1.5)],
        bucket_seconds: 0.5,
        healed_at: Some(1.5),
        throughput: Throughput {
            produced: vec![40.0, 40.0, 40.0, 0.0],
            committed: vec![38.0, 20.0, 54.0, 0.0],
            consumed: vec![36.0, 20.0, 56.0, 2.0],
        },
        lag: vec![LagSeries {
            consumer: "readers".into(),
            partition: "orders/0".into(),
            records: vec![1, 2, 1, 0],
        }],
        stable: Vec::new(),
        operations: Default::default(),
        storage: vec![DiskSeries {
            node: "broker 1".into(),
            bytes: vec![4_096, 8_192, 8_192, 1_024],
            segments: vec![1, 2, 2, 1],
            deletions: vec![1.75],
        }],
        disk_size: Some(10_000),
        latencies: vec![LatencySeries {
            span: Span::Publish,
            p50: vec![Some(2.0), None, Some(3.25), None],
            p99: vec![Some(2.0), None, Some(750.5), None],
            max: vec![Some(2.0), None, Some(750.5), None],
            parts: vec![LatencyPart {
                program: "checkout".into(),
                topic: "orders".into(),
                distribution: distribution(&[2_000_000, 3_250_000, 750_500_000]),
            }],
        }],
        usage: vec![NodeUsage {
            node: "broker 1".into(),
            messages: 400,
            sent_bytes: 80_000,
            received_bytes: 60_000,
            cpu: 0.25,
            writes: 0.125,
            network_threads: 0.0,
            io_threads: 0.25,
            disk: 0.0,
            network_out: 0.0625,
            network_in: 0.03125,
        }],
        groups: vec![GroupSeries {
            group: "billing".into(),
            totals: GroupTotals {
                processed: 50,
                retried: 4,
                dead_lettered: 1,
                skipped: 2,
                rebalances: 2,
            },
            processed: vec![30.0, 40.0, 20.0, 10.0],
            retried: vec![0.0, 8.0, 0.0, 0.0],
            dead_lettered: vec![0.0, 0.0, 2.0, 4.0],
            lag: vec![PartitionLag {
                partition: "orders/0".into(),
                records: vec![4, 3, 9, 0],
            }],
            owners: vec![OwnerBand {
                partition: "orders/0".into(),
                owner: "billing/1".into(),
                from: 0.25,
                to: 2.0,
            }],
            rebalances: vec![0.25, 1.0],
            owners_from: 0.0,
            idle: 0,
        }],
    }
}

/// The bucket of [`day_with_hang`] that has the hang.
pub(crate) const HANG: usize = 183;

/// A day in which a group hangs for two minutes in its first partition, and catches up within the same bucket.
pub(crate) fn day_with_hang(partitions: u64) -> RunRecord {
    fn series<T: Copy>(usual: T, hung: T) -> Vec<T> {
        (0..338)
            .map(|bucket| if bucket == HANG { hung } else { usual })
            .collect()
    }
    let samples = (0..partitions).map(|index| PartitionLag {
        partition: format!("orders/{index}"),
        records: series(2, 2),
    });
    let peaks = (0..partitions).map(|index| LagSeries {
        consumer: "billing".into(),
        partition: format!("orders/{index}"),
        records: series(2, if index == 0 { 240 } else { 2 }),
    });
    let mut time_lag = IndicatorSeries::new(Indicator::TimeLag, "billing".into(), series(500, 500));
    time_lag.highest = series(500, 120_000);
    RunRecord {
        scenario: "day".into(),
        seed: 0,
        sim_seconds: 86_400.0,
        bucket_seconds: 256.0,
        healed_at: None,
        details: Details::default(),
        findings: vec![],
        measures: vec![],
        faults: vec![],
        throughput: Throughput {
            produced: series(2.0, 2.0),
            committed: series(2.0, 2.0),
            consumed: series(2.0, 2.0),
        },
        lag: vec![],
        groups: vec![GroupSeries {
            group: "billing".into(),
            processed: series(2.0, 2.0),
            retried: series(0.0, 0.0),
            dead_lettered: series(0.0, 0.0),
            lag: samples.collect(),
            ..GroupSeries::default()
        }],
        storage: vec![],
        latencies: vec![],
        stable: vec![],
        operations: Operations {
            useful_throughput: series(2.0, 2.0),
            useful_range: series((1.0, 3.0), (0.0, 180.0)),
            lag_ranges: vec![LagRange {
                of: "billing".into(),
                lowest: series(0, 0),
                highest: series(2 * partitions, 238 + 2 * partitions),
            }],
            partition_lag_peaks: peaks.collect(),
            indicators: vec![time_lag],
            ..Operations::default()
        },
        ..sample()
    }
}

#[test]
fn the_json_is_what_readers_of_version_1_know() {
    insta::assert_snapshot!(to_json(&sample()));
}

#[test]
fn what_is_saved_loads_again() {
    let path = scratch("record-round-trip").join("record.json");
    let without = RunRecord {
        signature: None,
        measures: vec![],
        untested: vec![],
        findings: vec![],
        faults: vec![],
        lag: vec![],
        groups: vec![],
        healed_at: None,
        ..sample()
    };
    for record in [sample(), without] {
        save(&record, &path).expect("saves");
        assert_eq!(load(&path).expect("loads"), record);
    }
}

#[test]
fn a_record_of_version_1_without_later_fields_loads() {
    let path = scratch("record-old").join("record.json");
    let mut without = sample();
    without.groups.clear();
    let old = to_json(&without)
        .replace("  \"healed_at\": 1.5,\n", "")
        .replace("\"seed\"", "\"of_the_future\": [1], \"seed\"");
    fs::write(&path, old).expect("writes");
    without.healed_at = None;
    assert_eq!(load(&path).expect("loads"), without);
}

/// One case for each way in which a file can fail to be a record, with its error message.
#[test]
fn what_is_no_record_is_refused_with_the_way_out() {
    let dir = scratch("record-refused");
    let newer = to_json(&sample())
        .replace("\"schema_version\": 1", "\"schema_version\": 2")
        .replace("0.1.0", "0.9.0");
    let uneven = to_json(&sample()).replace("[1, 2, 1, 0]", "[1, 2, 1]");
    let cut = to_json(&sample())[..200].to_owned();
    let rows: [(&str, Option<String>); 7] = [
        ("missing", None),
        ("empty", Some(String::new())),
        ("text", Some("seed 17 failed".into())),
        ("cut", Some(cut)),
        ("other", Some("{\"verdict\": \"pass\"}".into())),
        ("newer", Some(newer)),
        ("uneven", Some(uneven)),
    ];
    let mut errors = String::new();
    for (name, content) in rows {
        let path = dir.join(name);
        if let Some(content) = content {
            fs::write(&path, content).expect("writes");
        }
        let error = load(&path).expect_err(name).to_string();
        errors += &format!("failed to {error}\n\n").replace(&format!("{}/", dir.display()), "");
    }
    let error = load(&dir).expect_err("a folder").to_string();
    assert!(error.contains("hint: check that it is a file"), "{error}");
    insta::assert_snapshot!(errors);
}

#[test]
fn a_record_that_contradicts_itself_is_neither_saved_nor_left_in_part() {
    let path = scratch("record-contradicts").join("record.json");
    let good = sample();
    type Damage = fn(&mut RunRecord);
    let rows: [(Damage, &str); 6] = [
        (
            |record| record.throughput.consumed = vec![1.0],
            "series `throughput.consumed` has 1 buckets, but",
        ),
        (
            |record| record.throughput.produced = vec![f64::NAN; 4],
            "`throughput.produced` is NaN",
        ),
        (|record| record.bucket_seconds = 0.0, "`bucket_seconds` is 0, and"),
        (|record| record.sim_seconds = -1.0, "`sim_seconds` is -1, and"),
        (
            |record| record.healed_at = Some(f64::INFINITY),
            "`healed_at` is inf, and",
        ),
        (
            |record| record.faults = vec![fault("pause broker 2", 2.0, 1.0)],
            "`pause broker 2` ends at 1 s, before",
        ),
    ];
    for (damage, message) in rows {
        let mut record = sample();
        damage(&mut record);
        let error = save(&record, &path).expect_err(message).to_string();
        assert!(error.contains(message), "{error}");
        assert!(!path.exists());
    }
    save(&good, &path).expect("saves");
    let nowhere = path.join("record.json");
    assert!(matches!(save(&good, &nowhere), Err(SaveError::Io { .. })));
}
