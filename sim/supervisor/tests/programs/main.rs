//! Runs small programs under the supervisor. With `--program NAME`, this executable is that program.
#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "the programs use clocks and threads"
)]

#[cfg(virtual_time)]
mod arch;
#[cfg(virtual_time)]
mod cases;
#[cfg(virtual_time)]
mod disks;
#[cfg(virtual_time)]
mod harness;
#[cfg(virtual_time)]
mod linux;
#[cfg(virtual_time)]
mod programs;
#[cfg(virtual_time)]
mod roots;
#[cfg(virtual_time)]
mod snapshots;

fn main() {
    #[cfg(virtual_time)]
    match &std::env::args().skip(1).collect::<Vec<_>>()[..] {
        [flag, name, arguments @ ..] if flag == "--program" => programs::run(name, arguments),
        [flag, name, arguments @ ..] if flag == "--service" => snapshots::services::run(name, arguments),
        [flag, script] if flag == "--files" => disks::script::run(script),
        [flag, script] if flag == "--root" => roots::script::run(script),
        _ => {
            let tests = cases::all()
                .into_iter()
                .chain(snapshots::all())
                .chain(linux::all())
                .chain(disks::all())
                .chain(roots::all())
                .collect();
            libtest_mimic::run(&libtest_mimic::Arguments::from_args(), tests).exit()
        }
    }
}
