//! The suites that list their tests at run time or start a second process, in one executable.
//!
//! `cargo test -p tests --test simulator quirks::` runs one of them.

mod determinism;
#[cfg(unix)]
mod disk;
mod early_damage;
mod experiments;
mod own_crate;
mod quirks;
mod reproducible;
mod scenarios;
mod situations;

use std::process::ExitCode;

use libtest_mimic::{Arguments, Trial};

/// The `trial` command uses this allocator too. Trials allocate a lot.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Marks a suite's tests as ignored, so that they run only with `--include-ignored`.
fn long(suite: Vec<Trial>) -> Vec<Trial> {
    suite.into_iter().map(|trial| trial.with_ignored_flag(true)).collect()
}

fn main() -> ExitCode {
    if std::env::var_os(scenarios::AS_COMMAND).is_some() {
        return sim_cli::main(sim::SHIPPED);
    }
    sim_runner::load::shipped::install(sim::SHIPPED);
    if determinism::run_if_child() || reproducible::run_if_child() {
        return ExitCode::SUCCESS;
    }
    let suites = [
        determinism::trials(),
        #[cfg(unix)]
        disk::trials(),
        early_damage::trials(),
        experiments::trials(),
        own_crate::trials(),
        quirks::trials(),
        reproducible::trials(),
        scenarios::trials(),
        long(situations::trials()),
    ];
    libtest_mimic::run(&Arguments::from_args(), suites.into_iter().flatten().collect()).exit_code()
}
