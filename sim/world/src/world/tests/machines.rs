//! What only some machines have: several cores, network cards that connections share, a page cache that writes behind, stalls.

use sim_scenario::scenario::Cluster;

use super::*;

/// Milliseconds from the first mark to each of the others, to a tenth.
fn millis(play: &Play, from: (u32, &str), to: &[(u32, &str)]) -> Vec<f64> {
    let rounded = |mark: &(u32, &str)| (play.micros(from, *mark) / 100.0).round() / 10.0;
    to.iter().map(rounded).collect()
}

/// Two nodes each send two requests of 300 µs to a third: when that one begins with each, in microseconds from the first, to
/// a hundred.
fn handled(set_up: impl FnOnce(&mut Cluster)) -> Vec<f64> {
    let mut stage = Stage::new(|node, _| match node {
        1 => vec![(MS * 700, Act::Ask(2, 1, 1)), (MS * 700, Act::Ask(2, 2, 1))],
        3 => vec![(MS * 700, Act::Ask(2, 3, 1)), (MS * 700, Act::Ask(2, 4, 1))],
        _ => Vec::new(),
    });
    stage.scenario.cluster.hardware.cpu_per_request = US * 300;
    set_up(&mut stage.scenario.cluster);
    let seen = stage.run().seen;
    let requests = seen.iter().filter(|seen| seen.what.starts_with("request"));
    let times: Vec<u64> = requests.map(|seen| seen.time).collect();
    let rounded = |time: &u64| ((time - times[0]) as f64 / 1e5).round() * 100.0;
    times.iter().map(rounded).collect()
}

#[test]
fn cores_work_at_the_same_time_and_on_one_request_of_each_connection() {
    // Each request takes 300 µs. Clients of the trial ask, too, but not in so short a time.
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
    // To read a request takes 100 µs, to carry it out 300 µs.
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
    // Sizes of a request to node 2 and of one to node 3 in kB, which pass 1 MB a second; milliseconds until they arrive: 3 for
    // the connection and the way, and what the card takes.
    for (is_shared, sizes, expected) in [
        (false, [48, 0], [51.0, 51.0]),
        (true, [48, 0], [51.0, 3.2]),
        (true, [48, 48], [99.0, 99.0]),
        (true, [48, 24], [75.0, 51.0]),
    ] {
        let [first, second] = sizes.map(|size| (size * 1000 / ENTRY as usize).max(1));
        let mut stage = Stage::new(move |node, _| match node {
            1 => vec![(S, Act::Ask(2, 1, first)), (S, Act::Ask(3, 2, second))],
            _ => Vec::new(),
        });
        stage.scenario.cluster.hardware.nic_bytes_per_sec = 1_000_000;
        stage.scenario.cluster.hardware.nic_is_shared = is_shared;
        let arrived = [(2, "request 1 from 1"), (3, "request 2 from 1")];
        let arrived = millis(&stage.run(), (1, "sends 1 to 2"), &arrived);
        let is_near = |(time, expected): (&f64, &f64)| (time - expected).abs() < 0.3;
        assert!(arrived.iter().zip(&expected).all(is_near), "{sizes:?}: {arrived:?}");
    }
}

#[test]
fn the_page_cache_writes_behind() {
    // What it may hold in bytes; then, after a write of 5000 bytes at 1 MB a second, ms until the process goes on, and until the
    // ends of two fsyncs of 2 ms, the first of which has the bytes to write.
    for (dirty_limit, expected) in [
        (None, [5.0, 12.0, 14.0]),
        (Some(1_000_000), [0.0, 7.0, 7.0]),
        (Some(2_000), [3.0, 10.0, 10.0]),
    ] {
        let mut stage = Stage::new(|node, _| match node {
            1 => vec![
                (S, Act::Nothing),
                (S, write(0, 5000)),
                (S, sync()),
                (S, sync()),
                (S + US, Act::Nothing),
            ],
            2 => vec![(S - MS * 3, Act::Ask(1, 1, 1))],
            _ => Vec::new(),
        });
        stage.scenario.cluster.hardware.disk_bytes_per_sec = 1_000_000;
        stage.scenario.cluster.hardware.fsync = MS * 2;
        stage.scenario.cluster.hardware.dirty_limit = dirty_limit;
        let play = stage.run();
        let woken = play.woken();
        let mut times = millis(&play, (1, "woken"), &[(1, "disk 2"), (1, "disk 3")]);
        times.insert(0, ((woken[1] - woken[0]) as f64 / 1e5).round() / 10.0);
        assert_eq!(times, expected, "{dirty_limit:?}");
    }
}

#[test]
fn processes_stand_still_at_times() {
    let late = |stall_every: Option<Duration>, seed| {
        let mut stage = Stage::new(|node, _| match node {
            1 => (1..1_000).map(|number| (MS * number, Act::Nothing)).collect(),
            _ => Vec::new(),
        });
        stage.seed = seed;
        stage.scenario.cluster.hardware.stall_every = stall_every;
        let woken = stage.run().woken().into_iter();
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
