//! The expected behaviour of the test programs.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::{TcpListener, UdpSocket};
use std::os::unix::net::{UnixDatagram, UnixListener};
use std::os::unix::process::ExitStatusExt;
use std::time::Duration;

use libtest_mimic::Trial;
use sim_supervisor::{Event, FileUse};

use crate::harness::{CLOCKS, SECOND, Setup, program, trial};

/// Each program, and its output. Times are whole seconds since its start.
const EXPECTED: &[(&str, &str)] = &[
    ("sleeps", "slept until 3600, wall 1700003600, raw 3600, counter 3600"),
    ("spins", "spun until 2, yielded until 4"),
    ("spins_on_poll", "ready at 5"),
    ("condvar", "timed out at 5, woken at 7, joined at 9"),
    ("pipe", "read 3000000 bytes at 4"),
    (
        "polls",
        "poll 0 at 2, select 1 at 3 with 8 left, epoll 1 at 3, epoll 0 at 7",
    ),
    (
        "tcp",
        "peer 127.0.0.1, timed out at 2, echoed 2000000 bytes, then ConnectionRefused",
    ),
    ("receive_all", "received 6 bytes at 3"),
    ("fifo", "read `hello` at 2"),
    ("alarm", "sleep failed with EINTR at 2, 8 left, 3 ticks by 5"),
    ("timerfd", "1 at 2, 3 at 5"),
    ("posix_timer", "signal with value 7 at 4, none by 6"),
    ("signalfd", "signal 10 at 3"),
    ("restart", "read restarted and got 1 byte at 3"),
    ("locks", "flock at 3, fcntl at 6"),
    ("shared_futex", "posted at 4"),
    (
        "children",
        "exited with 7 at 2, killed by 9 at 3, `sh` printed 1700000008",
    ),
    ("stopped_child", "the child ended at 10"),
    (
        "exec_from_thread",
        "slept until 3600, wall 1700003601, raw 3600, counter 3600",
    ),
    ("file_changes", "1/1 1/2 3/3 400000000/4 5/5 5/6 5/6"),
    ("folder_changes", "1/1 2/2 2/2 4/4 4/4 6/6 7/7"),
    ("copied_timerfd", "the copy at 2, armed by a child at 4, another 0"),
    ("cpu_time", "0 s at 5, 2 s at 8"),
    ("status", "2 threads, tracer 0"),
    ("spin_waits", "10 10 ms, signal at 1"),
    ("counting_spin_wait", "10"),
    ("parked_phase", "1"),
    ("main_exits_first", "the last thread ended at 2"),
    ("file_times", "modified at 1700000005"),
    ("host", "1 core, load 0.00, host localhost, rdrand false"),
];

pub fn all() -> Vec<Trial> {
    let mut tests = Vec::new();
    for &(name, expected) in EXPECTED {
        tests.push(trial(format!("prints::{name}"), move || prints(name, expected)));
    }
    macro_rules! add {
        ($($test:ident,)+) => { $(tests.push(trial(stringify!($test), $test));)+ };
    }
    add![
        the_seed_decides_the_order_of_threads,
        the_seed_decides_random_numbers,
        a_paused_program_misses_its_deadline,
        clock_faults_move_deadlines,
        sigterm_reaches_the_main_thread,
        a_store_is_told_from_a_cache,
        shared_memory_neither_collides_nor_outlasts_a_run,
        the_seed_decides_the_random_device_of_cpp,
        others_run_once_before_a_loop_is_given_up,
        a_computation_is_not_taken_for_a_spin,
        a_loop_that_lasts_until_the_exit_is_named,
        a_crash_is_an_exit,
        a_busy_loop_is_named,
        an_unsupported_call_fails_and_is_reported,
        connections_to_the_host_are_refused_and_named,
        datagrams_to_the_host_are_refused_and_named,
        lookups_over_udp_are_answered_at_once,
        parallel_runs_share_no_port,
        a_process_of_the_host_cannot_be_signalled,
        a_changed_input_shows_in_the_journal,
        process_ids_repeat_and_work_without_namespaces,
    ];
    tests
}

/// Checks a program's output with and without namespaces and with several seeds, and that each seed repeats the same
/// system calls.
pub fn prints(name: &str, expected: &str) {
    let arguments = [name];
    for (seed, namespaces) in [(1, true), (2, false), (3, true)] {
        let setup = program(&arguments).seed(seed).namespaces(namespaces);
        let (first, second) = (setup.run(), setup.run());
        assert_eq!(first.printed(), expected, "seed {seed}");
        assert_eq!(first.summary.warnings, [""; 0]);
        if let Some(difference) = first.summary.journal.first_difference(&second.summary.journal) {
            panic!("seed {seed}:\n{difference}");
        }
    }
}

fn outputs(name: &str) -> BTreeSet<String> {
    let output = |seed| program(&[name]).seed(seed).run().printed().to_owned();
    let repeated = |seed| {
        let first = output(seed);
        assert_eq!(first, output(seed));
        first
    };
    (0..6).map(repeated).collect()
}

fn the_seed_decides_the_order_of_threads() {
    let orders = outputs("race");
    assert!(orders.len() > 3, "{orders:?}");
}

fn the_seed_decides_random_numbers() {
    let outputs = outputs("random");
    let numbers: BTreeSet<&str> = outputs.iter().flat_map(|output| output.split(' ')).collect();
    // Each of the 6 seeds gives 3 distinct random numbers, and all seeds print the same heap address.
    assert_eq!(numbers.len(), 3 * 6 + 1, "{outputs:?}");
}

fn a_paused_program_misses_its_deadline() {
    let run = program(&["ticks"]).run_with(|session| {
        session.run_until(3 * SECOND);
        session.supervisor.set_paused(session.program, true);
        session.run_until(9 * SECOND);
        session.supervisor.set_paused(session.program, false);
    });
    assert_eq!(run.printed(), "2/1700000002 9/1700000009 11/1700000011");
}

fn clock_faults_move_deadlines() {
    let run = program(&["ticks"]).run_with(|session| {
        session.run_until(3 * SECOND);
        let mut clocks = CLOCKS;
        clocks.wall.reading -= 100 * SECOND;
        clocks.monotonic.since = 3 * SECOND;
        clocks.monotonic.reading += 3 * SECOND;
        clocks.monotonic.rate /= 4;
        session.supervisor.set_clocks(session.program, clocks);
    });
    // At a quarter of the rate, the remaining second of the sleep takes four seconds, and the next two take eight.
    assert_eq!(run.printed(), "2/1700000002 4/1699999907 6/1699999915");
}

fn sigterm_reaches_the_main_thread() {
    for seed in 0..8 {
        let run = program(&["handles_sigterm"]).seed(seed).run_with(|session| {
            session.run_until(5 * SECOND + SECOND / 10);
            session.supervisor.terminate(session.program);
        });
        assert_eq!(run.printed(), "interrupted at 5");
    }
    let run = program(&["sleeps"]).run_with(|session| {
        session.run_until(SECOND);
        session.supervisor.terminate(session.program);
    });
    assert_eq!(run.status().signal(), Some(libc::SIGTERM));
}

fn a_store_is_told_from_a_cache() {
    let store = FileUse { seconds: [2, 3].into() };
    assert_eq!(program(&["stores"]).run().summary.file_use["job/1"], store);

    let run = program(&["caches"]).run_with(|session| {
        session.run_until(5 * SECOND);
        session.supervisor.terminate(session.program);
    });
    let cache = FileUse { seconds: [0].into() };
    assert!(run.status().success());
    assert_eq!(run.summary.file_use["job/1"], cache);
}

fn shared_memory_neither_collides_nor_outlasts_a_run() {
    let tag = (1_000_000 + std::process::id()).to_string();
    let arguments = ["shares-memory", &tag];
    for namespaces in [true, false] {
        let setup = program(&arguments).namespaces(namespaces);
        let run = setup.run_with(|session| {
            session.run_until(SECOND);
            assert_eq!(setup.run().printed(), "[true, true]");
        });
        assert_eq!(run.printed(), "[true, true]");
        let segments = std::fs::read_to_string("/proc/sysvipc/shm").unwrap();
        assert!(!segments.split_whitespace().any(|field| field == tag), "{segments}");
        assert!(!std::fs::exists(format!("/dev/shm/trial-test-{tag}")).unwrap());
    }
}

fn the_seed_decides_the_random_device_of_cpp() {
    assert_eq!(outputs("random_device").len(), 6);
}

fn others_run_once_before_a_loop_is_given_up() {
    assert_eq!(program(&["long_spin_wait"]).run().printed(), "10");
}

fn a_computation_is_not_taken_for_a_spin() {
    // On a slow processor, the computation would exceed the busy limit that the other tests use.
    let setup = Setup {
        busy_limit: Duration::from_secs(60),
        ..program(&["computes"])
    };
    // 1 µs is the simulated cost of reading the clock.
    assert_eq!(setup.run().printed(), "1µs");
}

fn a_loop_that_lasts_until_the_exit_is_named() {
    let end = program(&["abandons_a_loop"]).run().end;
    assert!(
        matches!(&end, Event::Stuck(reason) if reason.contains("(spinner) is in a busy loop at 3.00")),
        "{end:?}"
    );
}

fn a_crash_is_an_exit() {
    assert_eq!(program(&["crashes"]).run().status().signal(), Some(libc::SIGABRT));
}

fn a_busy_loop_is_named() {
    let Event::Stuck(reason) = program(&["busy"]).run().end else {
        panic!("it ended");
    };
    assert!(
        reason.starts_with("thread 2 of job/1 (spinner) is in a busy loop at 3.00"),
        "{reason}"
    );
}

fn an_unsupported_call_fails_and_is_reported() {
    let run = program(&["unsupported"]).run();
    assert_eq!(run.printed(), "Unsupported");
    assert!(run.summary.warnings[0].ends_with(", or run the trial in real time"));
    assert!(
        run.summary.warnings[0].starts_with("job/1 used msgget, which"),
        "{:?}",
        run.summary.warnings
    );
}

fn connections_to_the_host_are_refused_and_named() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("database");
    let (tcp, unix) = (
        TcpListener::bind("127.0.0.1:0").unwrap(),
        UnixListener::bind(&path).unwrap(),
    );
    let udp = UdpSocket::bind("127.0.0.1:0").unwrap();
    let [tcp_address, udp_address] = [tcp.local_addr(), udp.local_addr()].map(|address| address.unwrap().to_string());
    let destinations = [&*tcp_address, path.to_str().unwrap(), &udp_address];
    let run = program(&[&["connects"], &destinations[..]].concat()).run();
    assert_eq!(
        run.printed(),
        "ConnectionRefused ConnectionRefused ConnectionRefused true"
    );
    for text in [
        format!("to {tcp_address}, which is outside the trial"),
        format!("to {}, which is outside the trial", path.display()),
        format!("was refused UDP to {udp_address}"),
    ] {
        let is_named = |warning: &String| warning.contains(&text);
        assert!(run.summary.warnings.iter().any(is_named), "{:?}", run.summary.warnings);
    }
    tcp.set_nonblocking(true).unwrap();
    unix.set_nonblocking(true).unwrap();
    udp.set_nonblocking(true).unwrap();
    let errors = [tcp.accept().err(), unix.accept().err(), udp.recv(&mut [0]).err()];
    assert_eq!(
        errors.map(|error| error.map(|error| error.kind())),
        [Some(ErrorKind::WouldBlock); 3]
    );
}

fn lookups_over_udp_are_answered_at_once() {
    let run = program(&["looks-up", "localhost", "nowhere"]).run();
    assert_eq!(run.printed(), "0 Some([127, 0, 0, 1]), 3 None, WouldBlock at 5");
    assert_eq!(run.summary.warnings.len(), 1);
    assert!(run.summary.warnings[0].contains("looked up the host name `nowhere`"));
}

fn datagrams_to_the_host_are_refused_and_named() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("metrics");
    let socket = UnixDatagram::bind(&path).unwrap();
    let run = program(&["sends-datagrams", path.to_str().unwrap()]).run();
    assert_eq!(
        run.printed(),
        "[Some(ConnectionRefused), Some(ConnectionRefused), Some(ConnectionRefused), Some(WouldBlock)]"
    );
    assert!(run.summary.warnings[0].contains("metrics, which is outside the trial"));
    socket.set_nonblocking(true).unwrap();
    assert_eq!(socket.recv(&mut [0]).unwrap_err().kind(), ErrorKind::WouldBlock);
}

fn parallel_runs_share_no_port() {
    let run = program(&["tcp"]).run_with(|session| {
        // The first program has bound its port by this time.
        session.run_until(SECOND);
        assert!(program(&["tcp"]).run().printed().contains("echoed"));
    });
    assert!(run.printed().contains("echoed"));
}

fn a_process_of_the_host_cannot_be_signalled() {
    let pid = std::process::id().to_string();
    let run = program(&["probes", &pid]).namespaces(false).run();
    assert_eq!(run.printed(), format!("Some({})", libc::ESRCH));
}

fn a_changed_input_shows_in_the_journal() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let run = |contents: &str| {
        std::fs::write(&file, contents).unwrap();
        program(&["copies", file.path().to_str().unwrap()]).run().summary
    };
    let (first, second) = (run("one\n"), run("another\n"));
    assert!(first.inputs.contains(file.path()));
    let difference = first.journal.first_difference(&second.journal).unwrap().to_string();
    assert!(
        difference.ends_with("thread 1 of job/1 called write with 8 bytes"),
        "{difference}"
    );
}

fn process_ids_repeat_and_work_without_namespaces() {
    let setup = program(&["uses_ids"]).namespaces(false);
    assert_eq!(setup.run().printed(), "process 5000001, child 5000002, thread 5000003");
}
