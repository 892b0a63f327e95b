//! Tests of optional hardware features: several cores, shared network cards, page cache write-back, and stalls.

use sim_scenario::scenario::Cluster;

use super::*;

/// The milliseconds from the event `from` to each of the events `to`, rounded to a tenth.
fn millis(result: &TestResult, from: (u32, &str), to: &[(u32, &str)]) -> Vec<f64> {
    let rounded = |event: &(u32, &str)| (result.micros(from, *event) / 100.0).round() / 10.0;
    to.iter().map(rounded).collect()
}

/// Two nodes each send two requests that cost 300 µs to a third. Returns when it starts each, in µs after the first,
/// rounded to a hundred.
fn handled(set_up: impl FnOnce(&mut Cluster)) -> Vec<f64> {
    let mut trial = TestTrial::new(|node, _| match node {
        1 => vec![request(MS * 700, 2, 1), request(MS * 700, 2, 2)],
        3 => vec![request(MS * 700, 2, 3), request(MS * 700, 2, 4)],
        _ => Vec::new(),
    });
    trial.scenario.cluster.hardware.cpu_per_request = US * 300;
    set_up(&mut trial.scenario.cluster);
    let seen = trial.run().seen;
    let requests = seen.iter().filter(|seen| seen.what.starts_with("request"));
    let times: Vec<u64> = requests.map(|seen| seen.time).collect();
    let rounded = |time: &u64| ((time - times[0]) as f64 / 1e5).round() * 100.0;
    times.iter().map(rounded).collect()
}

#[test]
fn cores_work_at_the_same_time_and_on_one_request_of_each_connection() {
    // Each request takes 300 µs. The trial's own clients send requests too, but not within this short window.
    for (cores, expected) in [
        (None, [0.0, 300.0, 600.0, 900.0]),
        (Some(1), [0.0, 300.0, 600.0, 900.0]),
        (Some(2), [0.0, 0.0, 300.0, 300.0]),
        (Some(8), [0.0, 0.0, 300.0, 300.0]),
    ] {
        let handled = handled(|cluster| cluster.hardware.cores = cores);
        assert_eq!(handled, expected, "{cores:?}");
    }
}

#[test]
fn a_network_thread_reads_a_request_and_an_io_thread_carries_it_out() {
    // Reading a request takes 100 µs, and handling it 300 µs.
    for (network_threads, io_threads, expected) in [
        (1_024, 8, [0.0, 0.0, 400.0, 400.0]),
        (1, 8, [0.0, 100.0, 400.0, 500.0]),
        (1_024, 1, [0.0, 300.0, 600.0, 900.0]),
    ] {
        let handled = handled(|cluster| {
            cluster.hardware.cpu_per_byte_ns = 1250.0;
            cluster.hardware.cores = Some(8);
            cluster.config.num_network_threads = network_threads;
            cluster.config.num_io_threads = io_threads;
        });
        assert_eq!(handled, expected, "{network_threads} {io_threads}");
    }
}

#[test]
fn connections_share_a_network_card() {
    // Whether the card is shared, the sizes in kB of the requests to nodes 2 and 3, and the ms until each arrives. That
    // is 3 ms for the handshake and the latency, plus the transfer at 1 MB/s.
    for (is_shared, sizes, expected) in [
        (false, [48, 0], [51.0, 51.0]),
        (true, [48, 0], [51.0, 3.2]),
        (true, [48, 48], [99.0, 99.0]),
        (true, [48, 24], [75.0, 51.0]),
    ] {
        let [first, second] = sizes.map(|size| (size * 1000 / ENTRY as usize).max(1));
        let mut trial = TestTrial::on_node_1(vec![
            (S, Action::Request(2, 1, first)),
            (S, Action::Request(3, 2, second)),
        ]);
        trial.scenario.cluster.hardware.nic_bytes_per_sec = 1_000_000;
        trial.scenario.cluster.hardware.nic_is_shared = is_shared;
        let arrived = [(2, "request 1 from 1"), (3, "request 2 from 1")];
        let arrived = millis(&trial.run(), (1, "sends 1 to 2"), &arrived);
        let is_near = |(time, expected): (&f64, &f64)| (time - expected).abs() < 0.3;
        assert!(arrived.iter().zip(&expected).all(is_near), "{sizes:?}: {arrived:?}");
    }
}

#[test]
fn the_page_cache_writes_behind() {
    // The dirty limit in bytes. Then, after a write of 5000 bytes at 1 MB/s, the ms until the process continues, and
    // until each of two 2 ms fsyncs completes. The first fsync also has to write the bytes.
    for (dirty_limit, expected) in [
        (None, [5.0, 12.0, 14.0]),
        (Some(1_000_000), [0.0, 7.0, 7.0]),
        (Some(2_000), [3.0, 10.0, 10.0]),
    ] {
        let mut trial = TestTrial::new(|node, _| match node {
            1 => vec![
                (S, Action::Nothing),
                (S, write(0, 5000)),
                (S, sync()),
                (S, sync()),
                (S + US, Action::Nothing),
            ],
            2 => vec![(S - MS * 3, Action::Request(1, 1, 1))],
            _ => Vec::new(),
        });
        trial.scenario.cluster.hardware.disk_bytes_per_sec = 1_000_000;
        trial.scenario.cluster.hardware.fsync = MS * 2;
        trial.scenario.cluster.hardware.dirty_limit = dirty_limit;
        let result = trial.run();
        let woken = result.times("woken");
        let mut times = millis(&result, (1, "woken"), &[(1, "disk 2"), (1, "disk 3")]);
        times.insert(0, ((woken[1] - woken[0]) as f64 / 1e5).round() / 10.0);
        assert_eq!(times, expected, "{dirty_limit:?}");
    }
}

#[test]
fn processes_stand_still_at_times() {
    let late = |stall_every: Option<Duration>, seed| {
        let mut trial = TestTrial::on_node_1((1..1_000).map(|number| (MS * number, Action::Nothing)).collect());
        trial.seed = seed;
        trial.scenario.cluster.hardware.stall_every = stall_every;
        let woken = trial.run().times("woken").into_iter();
        let late: Vec<u64> = (1..)
            .zip(woken)
            .map(|(number, time)| time / 1_000_000 - number)
            .collect();
        late.iter().filter(|late| **late > 2).count()
    };
    assert_eq!(late(None, 1), 0);
    let [one, other] = [1, 2].map(|seed| late(Some(MS * 100), seed));
    assert!(one > 20 && other > 20 && one != other, "{one} {other}");
}
