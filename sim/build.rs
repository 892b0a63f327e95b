//! Writes the table of the shipped scenarios. It is built here, so that editing a scenario recompiles only this crate.

use std::path::{MAIN_SEPARATOR, PathBuf};
use std::{env, fs};

use walkdir::WalkDir;

mod platform;

fn main() {
    platform::main();
    let variable = |name| PathBuf::from(env::var_os(name).expect("Cargo sets it for build scripts"));
    let root = variable("CARGO_MANIFEST_DIR").join("../scenarios");
    println!("cargo::rerun-if-changed={}", root.display());
    let mut files = Vec::new();
    for entry in WalkDir::new(&root).follow_links(true) {
        let path = entry.expect("the scenarios are readable").into_path();
        if path.extension().is_some_and(|extension| extension == "toml") {
            let name = path.strip_prefix(&root).expect("it was found there").with_extension("");
            files.push((name.to_string_lossy().replace(MAIN_SEPARATOR, "/"), path));
        }
    }
    files.sort();
    let entries = files
        .iter()
        .map(|(name, path)| format!("({name:?}, include_str!({path:?})),\n"));
    let table = format!("&[\n{}]\n", String::from_iter(entries));
    fs::write(variable("OUT_DIR").join("shipped.rs"), table).expect("the output folder is writable");
}
