//! Tests of CPU and disk timing, and of when state machines are woken.

use super::*;

#[test]
fn the_cpu_takes_one_input_after_the_other() {
    // The CPU cost in µs per request and ns per byte, then the µs from the send until each request is handled, and
    // until the first response. Each includes 2000 µs for the handshake.
    let rows: [(u32, f64, [f64; 3], f64); 3] = [
        (0, 0.0, [3000.0, 3000.0, 3000.0], 4000.0),
        (300, 0.0, [3000.0, 3300.0, 3600.0], 4300.0),
        (300, 1250.0, [3000.0, 3400.0, 3800.0], 4400.0),
    ];
    for (cpu, per_byte, expected, responded) in rows {
        let mut trial = TestTrial::on_node_1((1..=3).map(|number| request(S, 2, number)).collect());
        trial.scenario.cluster.hardware.cpu_per_request = US * cpu;
        trial.scenario.cluster.hardware.cpu_per_byte_ns = per_byte;
        let result = trial.run();
        let since = |node, event: &str| result.micros((1, "sends 1 to 2"), (node, event));
        for (number, expected) in (1..).zip(expected) {
            let handled = since(2, &format!("request {number} from 1"));
            assert!(
                (handled - expected).abs() < 1.0,
                "{cpu} {per_byte}: {number} after {handled}"
            );
        }
        assert!(
            (since(1, "response 1 from 2") - responded).abs() < 1.0,
            "{cpu} {per_byte}"
        );
    }
}

#[test]
fn a_full_network_card_is_reported() {
    for (bytes_per_sec, is_full) in [(1_000, true), (1_000_000, false)] {
        let mut trial = TestTrial::on_node_1((1..=3).map(|number| request(S, 2, number)).collect());
        trial.scenario.cluster.hardware.nic_bytes_per_sec = bytes_per_sec;
        let seen = trial.run().seen;
        let reported = seen.iter().any(|seen| seen.what == "a network card is full");
        assert_eq!(reported, is_full, "{bytes_per_sec} bytes a second");
    }
}

#[test]
fn disk_operations_take_their_time_one_after_the_other() {
    let (file, at, len) = (FILE, 200, 500);
    // The slowdown factor, then the µs until each operation completes: a sync of 1000 bytes, a read of 500, an empty
    // sync.
    for (slowness, expected) in [
        (1.0, [1000.0 + 2000.0 + 1000.0, 4500.0, 6500.0]),
        (3.0, [12_000.0, 13_500.0, 19_500.0]),
    ] {
        let mut trial = TestTrial::on_node_1(vec![
            request(MS * 999, 2, 0),
            (S, Action::Nothing),
            (S, write(0, 1000)),
            (S, sync()),
            (S, Action::Disk(DiskOp::Read { file, at, len })),
            (S, sync()),
        ]);
        trial.scenario.cluster.hardware.disk_bytes_per_sec = 1_000_000;
        trial.scenario.cluster.hardware.fsync = MS * 2;
        let result = trial.fault(MS, None, SlowDisk(Target::Broker(1), slowness)).run();
        // The write itself is operation 1; it keeps the process busy before the sync begins.
        for (op, expected) in (2..).zip(expected) {
            let done = result.micros((1, "woken"), (1, &format!("disk {op}")));
            assert!((done - expected).abs() < 1.0, "{slowness}: operation {op} after {done}");
        }
    }
}

#[test]
fn operations_that_are_queued_on_a_slow_disk_speed_up_when_the_fault_ends() {
    // The milliseconds from the start of the three syncs until the fault ends, and until each sync completes.
    for (fault_left, expected) in [(1_000, [1_001, 1_003, 1_005]), (5_000, [2_000, 4_000, 5_001])] {
        let mut trial = TestTrial::on_node_1(vec![(S, Action::Nothing), (S, sync()), (S, sync()), (S, sync())]);
        trial.scenario.duration = S * 10;
        trial.scenario.cluster.hardware.fsync = MS * 2;
        let slow = SlowDisk(Target::Broker(1), 1_000.0);
        let result = trial.fault(MS, Some(S + MS * fault_left), slow).run();
        for (op, expected) in (1..).zip(expected) {
            let done = result.micros((1, "woken"), (1, &format!("disk {op}"))) / 1_000.0;
            assert!(
                (done - f64::from(expected)).abs() < 0.1,
                "operation {op} after {done} ms"
            );
        }
    }
}

#[test]
fn a_write_keeps_the_process_busy() {
    let mut trial = TestTrial::new(|node, _| match node {
        1 => vec![request(S, 2, 1)],
        2 => vec![(S, write(0, 5000))],
        _ => Vec::new(),
    });
    trial.scenario.cluster.hardware.disk_bytes_per_sec = 1_000_000;
    let result = trial.run();
    let handled = result.micros((1, "sends 1 to 2"), (2, "request 1 from 1"));
    assert!(
        (handled - 5000.0).abs() < 200.0,
        "handled after {handled} µs, when the write was done"
    );
}

#[test]
fn machines_are_woken_once_at_each_deadline() {
    let times = [MS, MS * 10, MS * 10, MS * 500, S];
    let result = TestTrial::on_node_1(times.map(|time| (time, Action::Nothing)).to_vec());
    let result = result.run();
    let woken = result.times("woken");
    assert_eq!(woken.len(), times.len());
    for (woken, time) in woken.iter().zip(times) {
        let time = time.as_nanos() as u64;
        assert!(woken.abs_diff(time) <= time / 20_000 + 1, "{woken} is not {time}");
    }
    // The only events are the four distinct deadlines, the start and the heal.
    assert!(result.report.events < 20, "{}", result.report.events);
}

#[test]
fn a_deadline_that_moves_away_is_kept_all_the_same() {
    // Requests postpone the deadline, so the alarm for the original one fires too early.
    let trial = TestTrial::new(|node, _| match node {
        1 => vec![request(MS * 300, 2, POSTPONE), request(MS * 700, 2, POSTPONE)],
        2 => vec![(MS * 500, Action::Nothing), (MS * 1400, Action::Nothing)],
        _ => Vec::new(),
    });
    let result = trial.run();
    let woken = result.times("woken").into_iter().map(|time| time / 1_000_000);
    assert_eq!(woken.collect::<Vec<_>>(), [1100, 1400]);
}

#[test]
fn a_paused_process_does_everything_later() {
    let trial = TestTrial::new(|node, _| match node {
        1 => vec![request(MS * 100, 2, 1), request(MS * 400, 2, 2)],
        2 => vec![(MS * 450, Action::Nothing)],
        _ => Vec::new(),
    });
    let result = trial.fault(MS * 300, Some(MS * 700), Pause(Target::Broker(2))).run();
    assert_eq!(
        result.events(2, Duration::ZERO, S),
        ["request 1 from 1", "Paused", "Resumed", "request 2 from 1", "woken"]
    );
    assert_eq!(
        result.events(1, Duration::ZERO, S),
        ["sends 1 to 2", "response 1 from 2", "sends 2 to 2", "response 2 from 2"],
        "nobody was notified of anything"
    );
    assert_eq!(result.time(2, "request 2 from 1"), 700_000_000);
}

#[test]
fn a_process_killed_while_paused_starts_running_and_can_be_paused_again() {
    let requests = (1..100).map(|number| request(MS * 10 * number, 2, u64::from(number)));
    let trial = TestTrial::on_node_1(requests.collect())
        .fault(MS * 100, Some(MS * 500), Pause(Target::Broker(2)))
        .fault(MS * 200, Some(MS * 300), Kill(Target::Broker(2)))
        .fault(MS * 700, Some(MS * 800), Pause(Target::Broker(2)));
    let result = trial.run();
    let environment = result
        .seen
        .iter()
        .filter(|seen| seen.node == 2 && !seen.what.starts_with("request"));
    let events: Vec<(u64, &str)> = environment
        .map(|seen| (seen.time / 1_000_000, seen.what.as_str()))
        .filter(|(_, what)| *what != "closed")
        .collect();
    assert_eq!(
        events,
        [(100, "Paused"), (200, "Killed"), (700, "Paused"), (800, "Resumed")]
    );
    assert!(!result.events(2, MS * 310, MS * 690).is_empty(), "the new process runs");
    assert!(
        !result.events(2, MS * 801, S).is_empty(),
        "and goes on after its own pause"
    );
}

#[test]
fn two_faults_slow_a_disk_together_and_end_one_by_one() {
    let syncs = [50u32, 150, 250, 350, 450].map(|at| [(MS * at, Action::Nothing), (MS * at, sync())]);
    let mut trial = TestTrial::on_node_1(syncs.concat())
        .fault(MS * 100, Some(MS * 300), SlowDisk(Target::Broker(1), 1.7))
        .fault(MS * 200, Some(MS * 400), SlowDisk(Target::Broker(1), 10.0));
    trial.scenario.cluster.hardware.fsync = MS;
    let result = trial.run();
    let times = |what: &str| -> Vec<u64> {
        let seen = result.seen.iter().filter(|seen| seen.what.starts_with(what));
        seen.map(|seen| seen.time).collect()
    };
    let took = times("disk")
        .into_iter()
        .zip(times("woken"))
        .map(|(done, requested)| (done - requested) / 1_000);
    assert_eq!(took.collect::<Vec<_>>(), [1_000, 1_700, 17_000, 10_000, 1_000]);
}
