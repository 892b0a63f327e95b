//! Loops that time their own work.

use std::hint::{black_box, spin_loop};
use std::thread;
use std::time::{Duration, Instant};

use sim_supervisor::Event;

use crate::harness::{Setup, program};

fn time_work(iterations: u64) -> Duration {
    let started = Instant::now();
    (0..iterations).for_each(|iteration| _ = black_box(iteration));
    started.elapsed()
}

pub fn short_calibrations_end() {
    for (nanos, rounds) in [(1_001, 16), (10_000, 22)] {
        for earlier_reads in 0..30 {
            thread::yield_now();
            (0..earlier_reads).for_each(|_| _ = Instant::now());
            let ends = (0..rounds).any(|round| time_work(1 << round).as_nanos() >= nanos);
            assert!(ends, "{nanos} ns after {earlier_reads} reads");
        }
    }
}

pub fn only_a_long_row_of_reads_is_uneven() {
    thread::sleep(Duration::from_secs(1));
    let readings = [(); 500].map(|()| Instant::now());
    assert!(readings.is_sorted_by(|one, next| *next - *one >= Duration::from_micros(1)));
    assert_eq!(readings[15] - readings[0], Duration::from_micros(15));
    assert!(readings[499] - readings[0] < Duration::from_micros(900));
}

pub fn times_pauses() {
    thread::spawn(thread::park);
    thread::sleep(Duration::from_secs(1));
    let started = Instant::now();
    while started.elapsed() < Duration::from_micros(200) {
        (0..100_000).for_each(|_| spin_loop());
    }
    println!("{} ms", started.elapsed().as_millis());
}

pub fn timing_pauses_is_no_spin_wait() {
    let setup = Setup {
        busy_limit: Duration::from_secs(60),
        ..program(&["times_pauses"])
    };
    assert_eq!(setup.run().printed(), "0 ms");
}

pub fn calibrates_for_long() {
    let mut iterations = 1_000_000;
    while time_work(iterations) < Duration::from_millis(200) {
        iterations += iterations / 2;
    }
    println!("calibrated");
}

pub fn a_long_calibration_ends_at_the_busy_limit() {
    let run = program(&["calibrates_for_long"]).run();
    assert_eq!(run.printed(), "calibrated");
    assert!(run.summary.warnings[0].ends_with("so the seed may not repeat the trial"));
}

pub fn times_work_for_ever() {
    loop {
        time_work(100_000_000);
    }
}

pub fn an_endless_loop_is_held_only_once() {
    let end = program(&["times_work_for_ever"]).run().end;
    assert!(
        matches!(&end, Event::Stuck(reason) if reason.contains("busy loop at 2.00")),
        "{end:?}"
    );
}
