//! Tests the `trial` command as a process: its output, its files and its exit codes.
//!
//! This executable is also the command under test: it acts as `trial` when `TRIAL_STAND_IN` is set, and so do any child
//! processes that the command starts. The simulator is then replaced by a stand-in, whose outcome follows from the
//! scenario's `teaches` line and the seed. With `TRIAL_STAND_IN=real`, the real simulator runs.

/// Builds a list of tests with their names. `#[ignore = "long"]` before a name works as it does on a `#[test]`.
macro_rules! tests {
    (@is_ignored) => { false };
    (@is_ignored $reason:literal) => { true };
    ($($(#[ignore = $reason:literal])? $test:ident,)*) => {
        &[$((stringify!($test), crate::Test { run: $test, is_ignored: tests!(@is_ignored $($reason)?) })),*]
    };
}

mod acls;
mod baselines;
mod capacity;
mod catalogue;
mod charts;
mod ci;
mod confirm;
mod counts;
mod cures;
mod delays;
mod deployments;
mod diagnosis;
mod doubts;
mod drill_failures;
mod drill_pages;
mod drills;
mod earlier;
mod endings;
mod figures;
mod grids;
mod hunts;
mod imports;
mod judging;
mod labels;
mod laws;
mod libraries;
mod library_errors;
mod live;
mod mutate;
mod names;
mod operations;
mod ordinary;
mod origins;
mod output;
mod own_files;
mod patches;
mod play;
mod red_jobs;
mod released;
mod releases;
mod remedies;
mod replays;
mod report;
mod requirements;
mod runbooks;
mod runs;
#[path = "../seeded.rs"]
mod seeded;
mod selection;
mod stale;
mod stand_in;
mod sweeps;
mod test_dir;
mod text;
mod traces;
mod usage;
mod verdicts;
mod warm_start;

use std::process::ExitCode;

use libtest_mimic::{Arguments, Failed, Trial};
use test_dir::TestDir;

fn main() -> ExitCode {
    if let [flag, mode] = &std::env::args().skip(1).collect::<Vec<_>>()[..] {
        match flag.as_str() {
            "--billing" => live::billing::run(mode),
            "--shipping" => live::shipping::run(mode),
            _ => {}
        }
    }
    match std::env::var("TRIAL_STAND_IN").as_deref() {
        Ok("real") => return sim_cli::main(sim::SHIPPED),
        Ok(_) => return sim_cli::main_with(sim::SHIPPED, stand_in::run),
        Err(_) => {}
    }
    let suites = [
        runs::TESTS,
        sweeps::TESTS,
        stale::TESTS,
        own_files::TESTS,
        replays::TESTS,
        red_jobs::TESTS,
        play::TESTS,
        diagnosis::TESTS,
        doubts::TESTS,
        report::TESTS,
        figures::TESTS,
        delays::TESTS,
        labels::TESTS,
        text::TESTS,
        traces::TESTS,
        endings::TESTS,
        catalogue::TESTS,
        usage::TESTS,
        warm_start::TESTS,
        acls::TESTS,
        baselines::TESTS,
        counts::TESTS,
        capacity::TESTS,
        grids::TESTS,
        selection::TESTS,
        charts::TESTS,
        ci::TESTS,
        confirm::TESTS,
        hunts::TESTS,
        drill_failures::TESTS,
        drills::TESTS,
        runbooks::TESTS,
        patches::TESTS,
        origins::TESTS,
        cures::TESTS,
        drill_pages::TESTS,
        remedies::TESTS,
        libraries::TESTS,
        library_errors::TESTS,
        imports::TESTS,
        earlier::TESTS,
        judging::TESTS,
        requirements::TESTS,
        mutate::TESTS,
        verdicts::TESTS,
        released::TESTS,
        releases::TESTS,
        #[cfg(virtual_time)]
        releases::SERVICE_TESTS,
        output::TESTS,
        names::TESTS,
        operations::TESTS,
        ordinary::TESTS,
        laws::TESTS,
        live::admin::TESTS,
        #[cfg(virtual_time)]
        live::checked::TESTS,
        #[cfg(virtual_time)]
        live::matching::TESTS,
        live::exec::TESTS,
        live::faults::TESTS,
        live::findings::TESTS,
        live::limits::TESTS,
        #[cfg(virtual_time)]
        live::portable::TESTS,
        live::recorded::TESTS,
        live::routes::TESTS,
        live::rskafka::TESTS,
        live::serving::TESTS,
        live::sweeps::TESTS,
        #[cfg(virtual_time)]
        live::run_exec::TESTS,
        #[cfg(virtual_time)]
        live::progress::TESTS,
        #[cfg(virtual_time)]
        live::races::TESTS,
        #[cfg(virtual_time)]
        live::values::TESTS,
        #[cfg(virtual_time)]
        live::virtual_time::TESTS,
        #[cfg(virtual_time)]
        live::sequences::TESTS,
        #[cfg(virtual_time)]
        live::services::TESTS,
        #[cfg(virtual_time)]
        live::hunts::TESTS,
    ];
    let trials = suites.into_iter().flatten().map(|(name, test)| {
        Trial::test(*name, move || {
            (test.run)(&TestDir::new(name));
            Ok::<(), Failed>(())
        })
        .with_ignored_flag(test.is_ignored)
    });
    libtest_mimic::run(&Arguments::from_args(), trials.collect()).exit_code()
}

struct Test {
    run: fn(&TestDir),
    is_ignored: bool,
}
