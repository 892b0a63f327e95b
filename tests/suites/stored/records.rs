//! Trial records that an earlier release wrote must load without losing values, and must be plottable.

use std::fs;
use std::panic::catch_unwind;
use std::path::Path;

use reports::{plot, record};
use serde_json::{Value, json};
use tests::json::{assert_keeps_fields, assert_keeps_values};

use super::data;

#[test]
fn a_record_opens_whole() {
    for name in ["record-calm.json", "record-lossy.json"] {
        let written: Value = serde_json::from_slice(&fs::read(data(name)).expect("a fixture")).expect("JSON");
        let record = record::load(&data(name)).expect("it opens");
        assert_keeps_values(
            &written,
            &serde_json::from_str(&record::to_json(&record)).expect("JSON"),
        );
    }
}

#[test]
fn a_record_can_be_drawn() {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("released-plots");
    let record = record::load(&data("record-calm.json")).expect("it opens");
    let plots = plot::write_plots(&record, &folder).expect("it is drawn");
    for name in [
        "throughput",
        "lag",
        "latency",
        "storage",
        "group-lag",
        "assignment",
        "processing",
    ] {
        assert!(plots.contains(&folder.join(format!("{name}.svg"))), "{name}: {plots:?}");
    }
    fs::remove_dir_all(folder).expect("it was written");
}

#[test]
fn comparisons_allow_additions_only() {
    let old = json!({ "a": [{ "b": 1 }] });
    for (new, keeps_fields, keeps_values) in [
        (json!({ "a": [{ "b": 1, "c": 2 }], "d": 3 }), true, true),
        (json!({ "a": [{ "b": 2 }] }), true, false),
        (json!({ "a": [{ "b": "1" }] }), false, false),
        (json!({ "a": [{ "c": 1 }] }), false, false),
        (json!({ "a": [] }), false, false),
    ] {
        assert_eq!(
            catch_unwind(|| assert_keeps_fields(&old, &new)).is_ok(),
            keeps_fields,
            "{new}"
        );
        assert_eq!(
            catch_unwind(|| assert_keeps_values(&old, &new)).is_ok(),
            keeps_values,
            "{new}"
        );
    }
}
