//! Tests of the crates' dependencies and their features.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

#[test]
fn the_simulator_depends_on_no_crate_for_real_programs() {
    let manifest: toml::Table = include_str!("../../Cargo.toml").parse().expect("a manifest");
    let workspace = &manifest["workspace"];
    let runs_programs = |path: &str| ["sim/programs", "sim/supervisor", "sim/discover"].contains(&path);
    let mut dependents = BTreeSet::new();
    for member in workspace["members"].as_array().expect("a list of crates") {
        let folder = member.as_str().expect("a path");
        if runs_programs(folder) || folder.starts_with("tests") {
            continue;
        }
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../{folder}/Cargo.toml"));
        let package: toml::Table = fs::read_to_string(file).expect("a file").parse().expect("a manifest");
        let dependencies = package.get("dependencies").and_then(toml::Value::as_table);
        for (name, _) in dependencies.into_iter().flatten() {
            let path = workspace["dependencies"]
                .get(name)
                .and_then(|entry| entry.get("path")?.as_str());
            if path.is_some_and(runs_programs) {
                dependents.insert(folder);
            }
        }
    }
    assert_eq!(dependents, BTreeSet::from(["sim/cli"]));
}

/// If the features differ, `cargo run` or `cargo test -p PACKAGE` compiles the core again. Add what is missing to
/// `tests/features`.
#[test]
fn running_the_command_and_testing_one_package_use_the_features_of_the_workspace() {
    let tree = |selection: &str| -> BTreeSet<String> {
        let output = Command::new(env!("CARGO"))
            .args(["tree", "--locked", "--prefix=none", "--format={p} {f}", selection])
            .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
            .output()
            .expect("cargo runs");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let text = String::from_utf8_lossy(&output.stdout);
        text.lines().map(|line| line.replace(" (*)", "")).collect()
    };
    let workspace = tree("--workspace");
    // The first selection is that of `cargo run`: the default members, without dev-dependencies.
    for selection in [
        "--edges=no-dev",
        "-pbroker-core",
        "-psim-check",
        "-psim-drill",
        "-psim-runner",
        "-psim-discover",
        "-psim-cli",
        "-psim",
        "-ptests",
    ] {
        let different = &tree(selection) - &workspace;
        assert!(different.is_empty(), "{selection}: {different:#?}");
    }
}
