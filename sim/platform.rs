//! The build script of the crates that depend on the platform. It sets `cfg(virtual_time)` where the supervisor works,
//! and gives executables a build id on Linux.

use std::env;

pub fn main() {
    let os = env::var("CARGO_CFG_TARGET_OS").expect("Cargo sets it");
    let architecture = env::var("CARGO_CFG_TARGET_ARCH").expect("Cargo sets it");
    // Without a `rerun-if` line, Cargo reruns the script whenever a file of the package changes.
    println!("cargo::rerun-if-env-changed=CARGO_CFG_TARGET_OS");
    println!("cargo::rustc-check-cfg=cfg(virtual_time)");
    if os == "linux" && matches!(architecture.as_str(), "x86_64" | "aarch64") {
        println!("cargo::rustc-cfg=virtual_time");
    }
    if os == "linux" {
        // Some GCC builds do not make the linker add a build id. Without one, `trial` hashes its executable at each
        // start.
        println!("cargo::rustc-link-arg=-Wl,--build-id");
    }
}
