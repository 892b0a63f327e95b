//! Latency, bandwidth and order of messages.

use super::*;

#[test]
fn messages_of_one_connection_keep_their_order() {
    let requests =
        |to: u32| (0..200).map(move |number| (MS * (100 + number as u32 / 20), Action::Request(to, number, 1)));
    let mut trial = TestTrial::new(move |node, _| match node {
        1 | 3 => requests(2).collect(),
        _ => Vec::new(),
    });
    trial.scenario.cluster.network.latency_mean = MS * 20;
    let result = trial.run();
    let arrivals = result.all_events(2);
    for client in [1, 3] {
        let expected = Vec::from_iter((0..200).map(|number| format!("request {number} from {client}")));
        let mut mine = arrivals.clone();
        mine.retain(|event| event.ends_with(&format!("from {client}")));
        assert_eq!(mine, expected);
        let mut responses = result.all_events(client);
        responses.retain(|event| event.starts_with("response"));
        let expected: Vec<String> = (0..200).map(|number| format!("response {number} from 2")).collect();
        assert_eq!(responses, expected);
    }
    let number = |event: &str| event.split(' ').nth(1).unwrap().parse::<u32>().unwrap();
    let is_overtaken = arrivals.windows(2).any(|pair| number(pair[0]) > number(pair[1]));
    assert!(is_overtaken, "messages of different connections overtake each other");
}

#[test]
fn latency_and_bandwidth_decide_when_a_message_arrives() {
    // The latency in µs, the NIC's bytes per µs, the entries in each request, and the µs from connecting to each
    // arrival.
    let rows: [(u32, u64, [usize; 2], [f64; 2]); 5] = [
        (1000, 1_000_000, [1, 1], [1000.0, 1000.0]),
        (0, 1, [1, 1], [80.0, 160.0]),
        (500, 1, [1, 1], [580.0, 660.0]),
        (500, 8, [1, 1], [510.0, 520.0]),
        (500, 1, [101, 1], [500.0 + 4880.0, 500.0 + 4880.0 + 80.0]),
    ];
    for (latency, nic, entries, expected) in rows {
        let mut trial = TestTrial::on_node_1(vec![
            (S, Action::Request(2, 1, entries[0])),
            (S, Action::Request(2, 2, entries[1])),
        ]);
        trial.scenario.cluster.network.latency_min = US * latency;
        trial.scenario.cluster.network.latency_mean = US * latency;
        trial.scenario.cluster.hardware.nic_bytes_per_sec = nic * 1_000_000;
        let result = trial.run();
        let since = |event| result.micros((1, "sends 1 to 2"), (2, event)) - f64::from(2 * latency);
        let arrivals = ["request 1 from 1", "request 2 from 1"].map(since);
        for (arrival, expected) in arrivals.iter().zip(expected) {
            assert!(
                (arrival - expected).abs() < 0.5,
                "{latency} {nic} {entries:?}: {arrivals:?}"
            );
        }
    }
}

#[test]
fn a_large_message_waits_for_the_tcp_window() {
    // The receive buffer, whether connections share the cards, and how many round trips the 96 kB request waits.
    for (buffer, is_shared, round_trips) in [(102_400, false, 0.0), (24_000, false, 3.0), (24_000, true, 3.0)] {
        let mut trial = TestTrial::on_node_1(vec![(S, Action::Request(2, 1, 2_000))]);
        let cluster = &mut trial.scenario.cluster;
        (cluster.network.latency_min, cluster.network.latency_mean) = (MS * 10, MS * 10);
        cluster.config.socket_receive_buffer_bytes = broker_core::config::Limit::at(buffer);
        cluster.hardware.nic_is_shared = is_shared;
        let took = trial.run().micros((1, "sends 1 to 2"), (2, "request 1 from 1"));
        // The handshake takes one round trip, and the request's latency half of one.
        assert!(
            (took / 20_000.0 - 1.5 - round_trips).abs() < 0.01,
            "{buffer}: {took} µs"
        );
    }
}

#[test]
fn two_senders_share_the_receivers_bandwidth() {
    let mut trial = TestTrial::new(|node, _| match node {
        1 | 3 => vec![(S, Action::Request(2, u64::from(node), 100))],
        _ => Vec::new(),
    });
    trial.scenario.cluster.hardware.nic_bytes_per_sec = 100_000;
    let result = trial.run();
    let size = (SMALL + 99 * ENTRY) as f64;
    let times = [1, 3].map(|node| result.time(2, &format!("request {node} from {node}")));
    let apart = times[0].abs_diff(times[1]) as f64 / 1e3;
    assert!(
        (apart - size * 10.0).abs() < 100.0,
        "{apart} µs apart instead of {}",
        size * 10.0
    );
}

#[test]
fn what_was_sent_over_a_closed_connection_arrives_and_is_not_answered() {
    let result = TestTrial::on_node_1(vec![
        request(MS * 100, 2, 1),
        (MS * 103, Action::Disconnect(2)),
        request(MS * 200, 2, 2),
    ])
    .run();
    assert_eq!(
        result.events(2, Duration::ZERO, S),
        ["request 1 from 1", "closed", "request 2 from 1"]
    );
    assert_eq!(
        result.events(1, Duration::ZERO, S),
        ["sends 1 to 2", "sends 2 to 2", "response 2 from 2"],
        "nobody says that its own connection is closed"
    );
}

#[test]
fn a_dead_process_refuses_and_a_dead_machine_is_silent() {
    let script = |node: u32, _: u32| match node {
        1 => vec![request(MS * 100, 2, 1), request(MS * 500, 2, 2)],
        _ => Vec::new(),
    };
    let (kill, power) = (Kill(Target::Broker(2)), PowerLoss(Target::Broker(2)));
    let killed = TestTrial::new(script).fault(MS * 300, Some(MS * 900), kill).run();
    let expected = [
        "sends 1 to 2",
        "response 1 from 2",
        "unreachable 2",
        "sends 2 to 2",
        "unreachable 2",
    ];
    assert_eq!(killed.events(1, Duration::ZERO, S), expected);
    let times = killed.times("unreachable 2");
    assert_eq!(times[0] / 1_000_000, 301, "the kernel closes connections: one way");
    assert!(
        (times[1] - killed.time(1, "sends 2 to 2")).abs_diff(2_000_000) < 1_000,
        "refused: there and back"
    );

    let dark = TestTrial::new(script).fault(MS * 300, Some(MS * 900), power).run();
    assert_eq!(
        dark.events(1, Duration::ZERO, S),
        ["sends 1 to 2", "response 1 from 2", "sends 2 to 2", "unreachable 2"]
    );
    assert_eq!(
        dark.time(1, "unreachable 2") / 1_000_000,
        901,
        "the machine is back and knows nothing"
    );
}

#[test]
fn what_would_leave_after_the_death_never_leaves() {
    let mut trial = TestTrial::on_node_1(vec![request(MS * 100, 2, 1)]);
    trial.scenario.cluster.hardware.cpu_per_request = MS * 50;
    let kill = |at| PlannedFault::once(at, None, Kill(Target::Broker(2)).into());
    trial.plan = vec![kill(MS * 140)];
    let early = trial.run();
    assert_eq!(early.events(2, Duration::ZERO, S), ["request 1 from 1", "Killed"]);
    assert_eq!(early.events(1, Duration::ZERO, S), ["sends 1 to 2", "unreachable 2"]);
    trial.plan = vec![kill(MS * 160)];
    let late = trial.run();
    assert_eq!(
        late.events(1, Duration::ZERO, S),
        ["sends 1 to 2", "response 1 from 2", "unreachable 2"]
    );
}

#[test]
fn a_server_learns_that_its_client_is_gone() {
    let trial = TestTrial::new(|node, run| match (node, run) {
        (1, 0) => vec![request(MS * 100, 2, 1)],
        (1, 1) => vec![request(MS * 100, 2, 2)],
        _ => Vec::new(),
    });
    let result = trial.fault(MS * 300, None, Restart(Target::Broker(1))).run();
    assert_eq!(
        result.events(2, Duration::ZERO, S),
        ["request 1 from 1", "closed", "request 2 from 1"]
    );
    assert_eq!(result.events(1, MS * 301, S), ["sends 2 to 2", "response 2 from 2"]);
}

#[test]
fn a_server_that_answers_a_later_request_first_is_noticed() {
    let result = TestTrial::on_node_1([1, LATE, 2, 3].map(|number| request(MS * 100, 2, number)).to_vec()).run();
    let mut noticed = result.all_events(2);
    noticed.retain(|event| event.starts_with("answers"));
    assert_eq!(noticed, ["answers 1 out of order"]);
}
