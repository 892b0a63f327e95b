//! Fails the build with a clear message if `--cfg madsim` is missing. Without it, madsim has a different API, and the
//! build fails with many confusing errors.
//!
//! The check is in this crate because the world depends on it, so Cargo runs it before compiling madsim.

use std::env;

const MESSAGE: &str = r#"
Trial needs `--cfg madsim` for the whole build. Put these two lines into .cargo/config.toml beside your Cargo.toml:

    [build]
    rustflags = ["--cfg", "madsim"]

A RUSTFLAGS variable replaces them: add `--cfg madsim` to it, as in `RUSTFLAGS="--cfg madsim" cargo install --git ...`.
"#;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if env::var_os("CARGO_CFG_MADSIM").is_none() {
        eprintln!("{MESSAGE}");
        std::process::exit(1);
    }
}
