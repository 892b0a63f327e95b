//! Runs small programs under the supervisor. With `--program NAME`, this executable is that program.
#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "the programs use clocks and threads"
)]

#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod arch;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod cases;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod disks;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod harness;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod images;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod programs;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod roots;

fn main() {
    #[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
    match &std::env::args().skip(1).collect::<Vec<_>>()[..] {
        [flag, name, arguments @ ..] if flag == "--program" => programs::run(name, arguments),
        [flag, name, arguments @ ..] if flag == "--service" => images::services::run(name, arguments),
        [flag, script] if flag == "--files" => disks::script::run(script),
        [flag, script] if flag == "--root" => roots::script::run(script),
        _ => {
            let tests = cases::all()
                .into_iter()
                .chain(images::all())
                .chain(disks::all())
                .chain(roots::all())
                .collect();
            libtest_mimic::run(&libtest_mimic::Arguments::from_args(), tests).exit()
        }
    }
}
