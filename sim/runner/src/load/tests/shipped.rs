//! Tests the built-in scenarios.

use std::path::{Path, PathBuf};

use crate::load::files::{Found, find, load, load_one};
use crate::load::shipped::path;

#[test]
#[ignore = "long"]
fn they_are_the_files_of_the_repository() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios");
    let files = find(&[folder]).expect("scenarios");
    let shipped = find(&[path("")]).expect("scenarios");
    let names = |found: &[Found]| -> Vec<String> {
        let mut names: Vec<String> = found.iter().map(|found| found.name.clone()).collect();
        names.sort();
        names
    };
    assert_eq!(names(&shipped), names(&files));
    for found in &shipped {
        let file = files.iter().find(|file| file.name == found.name).expect("as above");
        let text = load(found)
            .unwrap_or_else(|error| panic!("{}", error.render(false)))
            .sources;
        assert_eq!(
            text.text(),
            load(file).expect("a scenario").sources.text(),
            "{}",
            found.name
        );
    }
}

#[test]
fn a_filter_is_a_name_or_a_folder_of_names() {
    let count = |filter: &str| find(&[path(filter)]).map_or(0, |found| found.len());
    assert!(count("benchmarks") > 1);
    assert_eq!(count("") + count("benchmarks") + count("long"), sim::SHIPPED.len());
    assert_eq!(count("durability/nemesis"), 1);
    assert!(count("durability") > 1 && count("durability/") == count("durability"));
    assert_eq!(count("dura"), 0, "a part of a name is none");
    let twice = [path("durability"), path("durability/nemesis")];
    assert_eq!(find(&twice).expect("scenarios").len(), count("durability"));
}

/// Benchmarks overload their clusters on purpose, so they may have warnings.
#[test]
fn every_benchmark_loads_and_has_a_published_figure() {
    let published = include_str!("../../../../../scenarios/benchmarks/published.csv");
    let rows = published.lines().skip(1).filter_map(|row| row.split(',').next());
    let mut named: Vec<String> = rows.map(|name| format!("benchmarks/{name}")).collect();
    named.sort();
    named.dedup();
    let found = find(&[path("benchmarks")]).expect("scenarios");
    assert_eq!(found.iter().map(|found| found.name.clone()).collect::<Vec<_>>(), named);
    for found in &found {
        load(found).unwrap_or_else(|error| panic!("{}", error.render(false)));
    }
}

#[test]
fn a_wrong_name_is_reported_with_the_nearest() {
    let error = find(&[path("durability/nemesi")]).expect_err("no such scenario");
    insta::assert_snapshot!(error.render(false), @"
    error: no shipped scenario or folder of them is called `durability/nemesi`
      hint: did you mean `durability/nemesis`? `trial list --shipped` shows all
    ");
    let error = load_one(&PathBuf::from("shipped:groups")).expect_err("a folder");
    assert!(error.render(false).contains("is a folder"), "{error}");
}

#[test]
fn a_missing_path_is_told_its_prefix_or_its_extension() {
    for (path, hint) in [
        ("tour", "`shipped:tour`?"),
        ("tour/05-hot-key.toml", "`shipped:tour/05-hot-key`?"),
        ("05-hot-key", "`shipped:tour/05-hot-key`?"),
        ("orders", "such as `orders.toml`"),
        ("tour.toml", "give a scenario file"),
    ] {
        let said = find(&[PathBuf::from(path)]).expect_err(path).render(false);
        assert!(said.contains(hint), "{said}");
    }
}
