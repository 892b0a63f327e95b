//! A copy of the repository whose core has a switch for each mutant, built once for all of them.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::sites::{self, Site};

/// The files of the repository.
pub fn files(root: &Path) -> Vec<String> {
    let mut git = Command::new("git");
    git.args(["ls-files", "--cached", "--others", "--exclude-standard"]);
    let list = git.current_dir(root).output().expect("git is there");
    let list = String::from_utf8(list.stdout).expect("names are text");
    let existing = list.lines().filter(|name| root.join(name).is_file());
    existing.map(str::to_owned).collect()
}

/// The runner's manifest. It needs neither the command nor plots, which take longer to build than the simulator's core.
const MANIFEST: &str = r#"[package]
name = "runner"
edition.workspace = true

[dependencies]
broker-core.workspace = true
mimalloc.workspace = true
sim = { path = "../sim", default-features = false }
"#;

/// Builds the runner in `copy`, and drops the mutants that do not compile. A mutant's switch is its index in what is left.
///
/// Only files that have changed are written, so a later run rebuilds the workspace's crates at most.
pub fn build(root: &Path, copy: &Path, mutants: &mut Vec<Site>) -> PathBuf {
    let read = |name: String| (fs::read(root.join(&name)).expect("the file is there"), name);
    let files: Vec<(Vec<u8>, String)> = files(root).into_iter().map(read).collect();
    remove_stale(copy, files.iter().map(|(_, name)| name.as_str()).collect());
    let runner = include_str!("../planted/runner.rs").replace("pub mod switch;", "use broker_core::switch;");
    for (name, text) in [
        ("broker-core/src/switch.rs", include_str!("../planted/switch.rs")),
        ("runner/Cargo.toml", MANIFEST),
        ("runner/src/main.rs", &runner),
    ] {
        write_if_new(&copy.join(name), text.as_bytes());
    }
    loop {
        for (text, name) in &files {
            write_if_new(&copy.join(name), &planted(name, text, mutants));
        }
        let mut cargo = Command::new("cargo");
        cargo.args(["build", "--release", "--package", "runner"]);
        cargo.args(["--message-format", "short", "--target-dir", "build"]);
        let cargo = cargo.current_dir(copy).output().expect("cargo is there");
        if cargo.status.success() {
            return copy.join("build/release/runner");
        }
        let messages = String::from_utf8_lossy(&cargo.stderr);
        let wrong: BTreeSet<String> = messages.lines().filter_map(|line| blamed(line, mutants)).collect();
        assert!(!wrong.is_empty(), "the mutants do not compile:\n{messages}");
        mutants.retain(|site| !wrong.contains(&site.id));
    }
}

/// Removes the files that the last run copied and the repository no longer has.
fn remove_stale(copy: &Path, names: Vec<&str>) {
    let list = copy.join("copied.txt");
    for name in fs::read_to_string(&list).unwrap_or_default().lines() {
        if !names.contains(&name) {
            let _ = fs::remove_file(copy.join(name));
        }
    }
    write_if_new(&list, names.join("\n").as_bytes());
}

/// The mutant that is nearest to an error of the compiler.
fn blamed(message: &str, mutants: &[Site]) -> Option<String> {
    let (place, _) = message.strip_prefix("broker-core/src/")?.split_once(": error")?;
    let mut parts = place.split(':');
    let (file, line) = (Path::new(parts.next()?), parts.next()?.parse().ok()?);
    let of_file = mutants.iter().filter(|site| site.file == file);
    Some(of_file.min_by_key(|site| site.line.abs_diff(line))?.id.clone())
}

/// A file of the repository as it is built.
fn planted(name: &str, text: &[u8], mutants: &[Site]) -> Vec<u8> {
    if name == "Cargo.toml" {
        let manifest = String::from_utf8_lossy(text);
        return manifest
            .replacen("\nmembers = [", "\nmembers = [\"runner\",", 1)
            .into_bytes();
    }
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

/// Files that stay as they are need not be built again.
fn write_if_new(file: &Path, text: &[u8]) {
    if fs::read(file).is_ok_and(|old| old == text) {
        return;
    }
    fs::create_dir_all(file.parent().expect("a file lies in a folder")).expect("the folder can be made");
    fs::write(file, text).expect("the file can be written");
}
