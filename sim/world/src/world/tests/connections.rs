//! Tests of TCP connection establishment and its failures.

use sim_scenario::faults::Ends;
use sim_scenario::faults::load_balancer::LoadBalancer;
use sim_scenario::faults::one_way::OneWay;

use super::*;

/// A trial in which the first incarnation of node 1 sends a request to node 2 at 1 s.
fn one_request() -> TestTrial {
    let mut trial = TestTrial::new(|node, run| match (node, run) {
        (1, 0) => vec![request(S, 2, 1)],
        _ => Vec::new(),
    });
    trial.scenario.duration = S * 200;
    trial
}

/// The milliseconds from the send until `node` reports `what`.
fn millis(result: &TestResult, node: u32, what: &str) -> u64 {
    (result.time(node, what) - result.time(1, "sends 1 to 2")) / 1_000_000
}

#[test]
fn a_connection_takes_a_round_trip_and_the_next_request_none() {
    let result = TestTrial::on_node_1(vec![
        request(MS * 100, 2, 1),
        request(MS * 101, 2, 2),
        request(MS * 200, 2, 3),
    ])
    .run();
    assert_eq!(millis(&result, 2, "request 1 from 1"), 3);
    assert_eq!(
        millis(&result, 2, "request 2 from 1"),
        3,
        "it waits for the connection, too"
    );
    assert_eq!(result.micros((1, "sends 3 to 2"), (2, "request 3 from 1")), 1000.0);
}

/// Linux retransmits a SYN after 1 s, 2 s, 4 s and so on, six times in all.
#[test]
fn a_syn_that_is_lost_goes_out_again() {
    let isolation = || Fault::from(Partition(vec![vec![Target::Broker(2)]]));
    // How long node 2 is unreachable after the send, and the milliseconds from the send until the request arrives.
    for (silent, arrives) in [(S / 2, 1_003), (MS * 1_500, 3_003), (S * 5, 7_003), (S * 62, 63_003)] {
        for fault in [isolation(), PowerLoss(Target::Broker(2)).into()] {
            let result = one_request().fault(MS * 500, Some(S + silent), fault).run();
            assert_eq!(millis(&result, 2, "request 1 from 1"), arrives, "{silent:?}");
            assert!(result.all_events(1).contains(&"response 1 from 2"));
        }
    }
    let result = one_request().fault(MS * 500, Some(S * 190), isolation()).run();
    assert_eq!(millis(&result, 1, "unreachable 2"), 127_000, "the machine has given up");
}

#[test]
fn the_answer_to_a_syn_may_be_lost_as_well() {
    let mut one_way = one_request();
    let mute = OneWay(Ends {
        from: Target::Broker(2),
        to: Target::Broker(1),
    });
    one_way.plan = vec![PlannedFault::once(MS * 500, Some(MS * 2_500), mute.into())];
    assert_eq!(millis(&one_way.run(), 2, "request 1 from 1"), 3_003);
}

#[test]
fn a_process_that_stands_still_accepts_and_one_that_is_gone_refuses() {
    let paused = one_request()
        .fault(MS * 500, Some(S * 20), Pause(Target::Broker(2)))
        .run();
    let read = paused.time(2, "request 1 from 1");
    assert_eq!(read / 1_000_000, 20_000, "its machine has the request");
    let dead = one_request()
        .fault(MS * 500, Some(S * 20), Kill(Target::Broker(2)))
        .run();
    assert_eq!(millis(&dead, 1, "unreachable 2"), 2);
    assert!(dead.events(2, S * 20, FOREVER).is_empty(), "the request never left");
}

#[test]
fn a_process_that_ends_meanwhile_takes_its_connections_along() {
    // The faults hit after the SYN has arrived, but before the SYN-ACK has.
    let server = one_request()
        .fault(S + MS * 3 / 2, None, Restart(Target::Broker(2)))
        .run();
    assert_eq!(server.events(1, S, FOREVER), ["sends 1 to 2", "unreachable 2"]);
    assert!(!server.events(2, S, FOREVER).contains(&"request 1 from 1"));
    let client = one_request()
        .fault(S + MS * 3 / 2, Some(S * 2), Kill(Target::Broker(1)))
        .run();
    assert_eq!(client.events(2, S, FOREVER), [] as [&str; 0]);
}

#[test]
fn a_connection_to_where_nobody_listens_is_refused() {
    // Neither node exists. The puppets know an endpoint for node 15, but none for node 77.
    for absent in [15, 77] {
        let nobody = TestTrial::on_node_1(vec![request(MS * 100, absent, 1), request(MS * 200, 2, 2)]).run();
        let events = nobody.all_events(1);
        let sends = [format!("sends 1 to {absent}"), format!("unreachable {absent}")];
        assert_eq!(events, [&*sends[0], &*sends[1], "sends 2 to 2", "response 2 from 2"]);
    }
}

#[test]
fn a_client_that_gives_up_meanwhile_sends_nothing() {
    let result = TestTrial::on_node_1(vec![
        request(MS * 100, 2, 1),
        (MS * 101, Action::Disconnect(2)),
        request(MS * 300, 2, 2),
    ])
    .run();
    assert_eq!(result.all_events(2), ["request 2 from 1"]);
    let events = result.all_events(1);
    assert_eq!(events, ["sends 1 to 2", "sends 2 to 2", "response 2 from 2"]);
}

#[test]
fn a_load_balancer_silently_drops_what_follows_an_idle_time() {
    let mut trial = TestTrial::on_node_1(vec![
        request(S, 2, 1),
        request(S, 3, 2),
        request(MS * 1_900, 2, 3),
        request(MS * 2_800, 2, 4),
        request(MS * 2_800, 3, 5),
        (S * 3, Action::Disconnect(3)),
    ]);
    trial.scenario.duration = S * 8;
    let (clients, idle_timeout) = (Target::Broker(1), S);
    let result = trial
        .fault(MS * 500, Some(S * 6), LoadBalancer { clients, idle_timeout })
        .run();
    assert!(
        result.events(1, S, S * 3).contains(&"response 4 from 2"),
        "a connection in use stays"
    );
    assert_eq!(
        result.events(3, S * 2, S * 6 - MS),
        [""; 0],
        "neither the request nor the FIN arrives"
    );
    assert_eq!(
        result.events(3, S * 6, S * 7).len(),
        1,
        "the server learns of it when the fault ends"
    );
}
