//! Tests of the ordinary Linux behaviour that language runtimes and the entrypoints of images rely on.

mod clocks;
mod files;
mod refusals;
mod sockets;

use libtest_mimic::Trial;

use crate::cases::prints;
use crate::harness::trial;

macro_rules! named {
    ($($module:ident::$function:ident,)+) => { &[$((stringify!($function), $module::$function)),+] };
}

type Named = &'static [(&'static str, fn())];

/// Programs that make their own assertions. They must also run deterministically and cause no warning.
const SELF_CHECKING: Named = named![
    clocks::short_calibrations_end,
    clocks::only_a_long_row_of_reads_is_uneven,
    files::all_calls_agree_on_which_files_exist,
    files::the_machine_is_a_container_without_limits,
    files::free_disk_space_is_fixed,
    files::open_sockets_are_listed,
    sockets::a_dual_stack_listener_accepts_both_versions,
    sockets::an_ipv6_only_listener_leaves_ipv4_to_another,
    sockets::every_way_to_send_reaches_the_name_server,
    sockets::a_udp_socket_tells_the_address_of_an_interface,
];
/// The programs that `TESTS` run.
const PROGRAMS: Named = named![
    clocks::calibrates_for_long,
    clocks::times_pauses,
    clocks::times_work_for_ever,
    refusals::needs_a_call,
    refusals::does_without_a_call,
    refusals::needs_a_probe,
    refusals::does_without_a_probe,
    refusals::polls_in_the_background,
    refusals::has_a_child_that_copes,
    refusals::goes_on_after_a_failed_command,
    refusals::spins_without_a_call,
];
const TESTS: Named = named![
    clocks::a_long_calibration_ends_at_the_busy_limit,
    clocks::timing_pauses_is_no_spin_wait,
    clocks::an_endless_loop_is_held_only_once,
    refusals::a_refusal_is_named_unless_the_program_has_coped,
    refusals::a_busy_loop_names_the_refusal_before_it,
];

pub fn all() -> Vec<Trial> {
    let mut tests = Vec::new();
    for (name, _) in SELF_CHECKING {
        tests.push(trial(format!("linux::{name}"), move || prints(name, "")));
    }
    for (name, test) in TESTS {
        tests.push(trial(format!("linux::{name}"), test));
    }
    tests
}

pub fn run(name: &str) {
    match SELF_CHECKING.iter().chain(PROGRAMS).find(|(known, _)| *known == name) {
        Some((_, program)) => program(),
        None => panic!("there is no program {name}"),
    }
}
