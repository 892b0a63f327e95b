//! Tests which refused system call is reported as the likely cause when a program fails.

use std::os::unix::process::CommandExt;
use std::process::{Command, exit};
use std::time::Duration;
use std::{hint, thread};

use sim_supervisor::Event;

use crate::harness::{SECOND, program};

fn call() {
    assert_eq!(unsafe { libc::msgget(libc::IPC_PRIVATE, 0o600) }, -1);
}

fn probe() {
    assert_eq!(unsafe { libc::syscall(libc::SYS_io_setup, 1, &mut 0_u64) }, -1);
    eprintln!("no asynchronous I/O");
}

fn fail_after(millis: u64) {
    thread::sleep(Duration::from_millis(millis));
    exit(1);
}

pub fn needs_a_call() {
    call();
    probe();
    fail_after(1);
}

pub fn does_without_a_call() {
    call();
    fail_after(10_000);
}

pub fn needs_a_probe() {
    probe();
    exit(1);
}

pub fn does_without_a_probe() {
    probe();
    fail_after(1);
}

pub fn polls_in_the_background() {
    thread::spawn(|| {
        probe();
        thread::park();
    });
    fail_after(1);
}

pub fn has_a_child_that_copes() {
    if unsafe { libc::fork() } == 0 {
        return call();
    }
    fail_after(1);
}

pub fn goes_on_after_a_failed_command() {
    panic!(
        "{}",
        Command::new("sh")
            .args(["-c", "cat /proc/net/netlink; env false"])
            .exec()
    );
}

pub fn spins_without_a_call() {
    call();
    thread::spawn(thread::park);
    loop {
        hint::spin_loop();
    }
}

pub fn a_refusal_is_named_unless_the_program_has_coped() {
    for (name, expected, warnings) in [
        ("needs_a_call", Some("Trial had refused it the use of msgget"), 1),
        ("does_without_a_call", None, 1),
        ("needs_a_probe", Some("Trial had refused it the use of io_setup"), 0),
        ("does_without_a_probe", None, 0),
        ("polls_in_the_background", None, 0),
        ("has_a_child_that_copes", None, 1),
        ("goes_on_after_a_failed_command", None, 0),
    ] {
        let run = program(&[name]).run_with(|session| {
            assert!(matches!(session.run_until(60 * SECOND), Event::Exited(_, status) if status.code() == Some(1)));
            assert_eq!(
                session.supervisor.last_refusal(session.program).as_deref(),
                expected,
                "{name}"
            );
        });
        assert_eq!(run.summary.warnings.len(), warnings, "{name}");
    }
}

pub fn a_busy_loop_names_the_refusal_before_it() {
    let Event::Stuck(reason) = program(&["spins_without_a_call"]).run().end else {
        panic!("it ended")
    };
    assert!(reason.starts_with("thread 1 of job/1 "), "{reason}");
    assert!(reason.ends_with("(Trial had refused it the use of msgget)"), "{reason}");
}
