//! `.cargo/rustc-wrapper` asks for LLVM passes by name, which a later compiler may not know.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

const UNKNOWN: &str = "no-such-pass";
/// Every compiler accepts an empty list.
const KNOWN: &str = "";

/// Compiles a library at level 1, with a compiler that takes the wrapper's passes for `passes`.
fn compile(name: &str, passes: &str, source: &str) -> Output {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("wrapper-{name}"));
    let _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).expect("a new folder");
    fs::write(folder.join("sample.rs"), source).expect("a new file");
    let output = Command::new(package.join("../.cargo/rustc-wrapper"))
        .arg(package.join("suites/wrapper/compiler"))
        .args(["sample.rs", "--crate-type", "lib", "-C", "opt-level=1"])
        .env("PASSES", passes)
        .current_dir(&folder)
        .output()
        .expect("the wrapper starts");
    assert_eq!(folder.join("libsample.rlib").exists(), output.status.success());
    output
}

#[test]
fn a_compiler_that_knows_the_passes_gets_them() {
    let output = compile("known", KNOWN, "pub fn sample() {}");
    assert!(output.status.success(), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stdout).contains(" -C passes=cgscc("));
}

#[test]
fn a_compiler_that_rejects_the_passes_builds_as_the_profile_says() {
    let output = compile("unknown", UNKNOWN, "pub fn sample() {}");
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    assert_eq!(output.stdout, b"sample.rs --crate-type lib -C opt-level=1\n");
}

#[test]
fn an_error_in_the_source_is_reported_once() {
    let output = compile("wrong", UNKNOWN, "pub fn sample() -> u8 {}");
    assert!(!output.status.success());
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(errors.matches("error[E0308]").count(), 1, "{errors}");
}
