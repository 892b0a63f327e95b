//! Builds a copy of the repository in which `broker-core` has a run-time switch for each mutant, so that one build
//! serves them all.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::sites::{self, Site};

/// The repository's tracked and untracked files, except ignored ones.
fn files(root: &Path) -> Vec<String> {
    let mut git = Command::new("git");
    git.args(["ls-files", "--cached", "--others", "--exclude-standard"]);
    let list = git.current_dir(root).output().expect("git is there");
    let list = String::from_utf8(list.stdout).expect("names are text");
    let existing = list.lines().filter(|name| root.join(name).is_file());
    existing.map(str::to_owned).collect()
}

/// Builds `trial` in `copy`, or returns the ids of mutants that do not compile. A mutant's switch is its index.
///
/// Only files that have changed are written, so a later run rebuilds the workspace's crates at most.
pub fn build(root: &Path, copy: &Path, is_dev: bool, mutants: &[Site]) -> Result<PathBuf, BTreeSet<String>> {
    let (profile, folder) = if is_dev {
        ("dev", "debug")
    } else {
        ("release", "release")
    };
    let (names, output) = (files(root), copy.join("build").join(folder));
    if !copy.exists() {
        reuse_dependencies(&root.join("target").join(folder), &output);
    }
    remove_stale(copy, names.iter().map(String::as_str).collect());
    write_if_changed(
        &copy.join("broker-core/src/switch.rs"),
        include_bytes!("../planted/switch.rs"),
    );
    for name in &names {
        let text = fs::read(root.join(name)).expect("the file is there");
        write_if_changed(&copy.join(name), &planted(name, &text, mutants));
    }
    let mut cargo = cargo(copy, "build");
    cargo.args(["--profile", profile, "--bin", "trial"]);
    // The reused dev dependencies were built by the tests with the whole workspace's features, so select the same.
    cargo.args(is_dev.then_some("--workspace"));
    let cargo = cargo.output().expect("cargo is there");
    if cargo.status.success() {
        return Ok(output.join("trial"));
    }
    let messages = String::from_utf8_lossy(&cargo.stderr);
    let broken: BTreeSet<String> = messages.lines().filter_map(|line| blamed(line, mutants)).collect();
    assert!(!broken.is_empty(), "the build failed:\n{messages}");
    Err(broken)
}

/// The unit tests of `broker-core` that fail in `copy` with the mutant `switch` active, or with no mutant if it is
/// `None`.
pub fn failing_tests(copy: &Path, switch: Option<usize>) -> Vec<String> {
    let output = cargo(copy, "test")
        .args(["--package", "broker-core", "--package", "test-features", "--lib"])
        // A mutant may make a test loop forever, so run the tests under a timeout.
        .args(["--config", r#"target.'cfg(all())'.runner = "timeout --verbose 300""#])
        .env("LC_ALL", "C")
        .env(
            "TRIAL_MUTANT",
            switch.map_or(String::new(), |switch| switch.to_string()),
        )
        .env("PROPTEST_MAX_SHRINK_ITERS", "0")
        .env("PROPTEST_DISABLE_FAILURE_PERSISTENCE", "1")
        .output()
        .expect("cargo is there");
    let messages = String::from_utf8_lossy(&output.stderr);
    let mut failed: Vec<String> = String::from_utf8_lossy(&output.stdout)
        .lines()
        .filter_map(|line| line.strip_prefix("test ")?.strip_suffix(" ... FAILED"))
        .map(str::to_owned)
        .collect();
    if messages.contains("timeout: sending signal") {
        failed.push("(one that does not end)".to_owned());
    }
    assert!(
        output.status.success() || !failed.is_empty(),
        "the unit tests did not run:\n{messages}"
    );
    failed
}

fn cargo(copy: &Path, subcommand: &str) -> Command {
    let mut cargo = Command::new("cargo");
    cargo.args([subcommand, "--message-format", "short", "--target-dir", "build"]);
    // The copy is inside the repository, so cargo would otherwise combine the rustflags of both.
    cargo.env("RUSTFLAGS", "--cfg madsim");
    cargo.current_dir(copy);
    cargo
}

/// Seeds the build directory from the repository's own build. Cargo rebuilds the workspace's crates, because their
/// copies are newer.
fn reuse_dependencies(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("the folder can be made");
    // Errors are ignored, since cargo builds whatever is missing.
    let _ = Command::new("cp").arg("-pR").arg(from.join("build")).arg(to).output();
}

/// Removes the files that the last run copied and the repository no longer has.
fn remove_stale(copy: &Path, names: Vec<&str>) {
    let list = copy.join("copied.txt");
    for name in fs::read_to_string(&list).unwrap_or_default().lines() {
        if !names.contains(&name) {
            let _ = fs::remove_file(copy.join(name));
        }
    }
    write_if_changed(&list, names.join("\n").as_bytes());
}

/// The id of the mutant nearest to the location of a compiler error.
fn blamed(message: &str, mutants: &[Site]) -> Option<String> {
    let (location, _) = message.strip_prefix("broker-core/src/")?.split_once(": error")?;
    let mut parts = location.split(':');
    let (file, line) = (Path::new(parts.next()?), parts.next()?.parse().ok()?);
    let of_file = mutants.iter().filter(|site| site.file == file);
    Some(of_file.min_by_key(|site| site.line.abs_diff(line))?.id.clone())
}

/// A file's contents with the switches for its mutants inserted.
fn planted(name: &str, text: &[u8], mutants: &[Site]) -> Vec<u8> {
    let Some(file) = name.strip_prefix("broker-core/src/") else {
        return text.to_vec();
    };
    let of_file = mutants
        .iter()
        .enumerate()
        .filter(|(_, site)| site.file == Path::new(file));
    let mut text = sites::with_switches(&String::from_utf8_lossy(text), of_file.collect());
    if file == "lib.rs" {
        text += "pub mod switch;\n";
    }
    text.into_bytes()
}

/// Writes a file only if its contents differ, so that cargo does not rebuild it needlessly.
fn write_if_changed(file: &Path, text: &[u8]) {
    if fs::read(file).is_ok_and(|old| old == text) {
        return;
    }
    fs::create_dir_all(file.parent().expect("a file lies in a folder")).expect("the folder can be made");
    fs::write(file, text).expect("the file can be written");
}
