//! The `trial` command as a process: what it prints, what it writes, how it ends.
//!
//! This executable is both: started with `TRIAL_STAND_IN` set it is the command itself, with a stand-in for the trial
//! whose outcome follows from the scenario's `teaches` line and the seed; so a second process that the command starts
//! is one too. With `real` it is the command as it is.

/// Tests with their names. `#[ignore = "long"]` before a name works as it does on a `#[test]`.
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
mod place;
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
mod text;
mod traces;
mod usage;
mod verdicts;
mod warm_start;

use std::process::ExitCode;

use libtest_mimic::{Arguments, Failed, Trial};
use place::Place;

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
    let rooms = [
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
    let trials = rooms.into_iter().flatten().map(|(name, test)| {
        Trial::test(*name, move || {
            (test.run)(&Place::new(name));
            Ok::<(), Failed>(())
        })
        .with_ignored_flag(test.is_ignored)
    });
    libtest_mimic::run(&Arguments::from_args(), trials.collect()).exit_code()
}

struct Test {
    run: fn(&Place),
    is_ignored: bool,
}
