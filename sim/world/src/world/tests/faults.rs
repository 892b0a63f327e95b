//! Tests of network partitions, degraded links and held messages, and of how faults appear in the history.

use broker_core::protocol::ApiKey;
use sim_events::history::NOWHERE;
use sim_scenario::faults::clock::Clock;
use sim_scenario::faults::drop::Drop;
use sim_scenario::faults::hold::Hold;
use sim_scenario::faults::link::Link;
use sim_scenario::faults::one_way::OneWay;
use sim_scenario::faults::stop::Stop;
use sim_scenario::faults::stop_in_sync::StopInSync;
use sim_scenario::faults::{Drift, Ends, Messages};

use super::*;

/// The link from one broker to another.
fn ends(from: u32, to: u32) -> Ends {
    Ends {
        from: Target::Broker(from),
        to: Target::Broker(to),
    }
}

/// Node 1 sends a request to node 2 every 100 ms, starting at 100 ms, numbered from 1.
fn asks_every_100_ms() -> TestTrial {
    let requests = (1..=15).map(|number| request(MS * 100 * number as u32, 2, number));
    TestTrial::on_node_1(requests.collect())
}

/// Runs [`asks_every_100_ms`] with a fault from 350 ms to `until`.
fn run_with_fault_until(until: Duration, fault: impl Into<Fault>) -> TestResult {
    asks_every_100_ms().fault(MS * 350, Some(until), fault).run()
}

/// Runs a trial, and returns whether each of its faults fired.
fn fired(trial: TestTrial) -> Vec<bool> {
    trial.run().report.faults.iter().map(|fault| fault.fired).collect()
}

fn lossy(drop: f64) -> Link {
    Link {
        ends: ends(1, 2),
        drop,
        delay: Duration::ZERO,
        stall: false,
    }
}

fn responded(result: &TestResult) -> Vec<u32> {
    let events = result.all_events(1);
    let responses = events
        .iter()
        .filter_map(|event| event.strip_prefix("response ")?.strip_suffix(" from 2"));
    responses.map(|number| number.parse().unwrap()).collect()
}

#[test]
fn a_partition_is_silent_and_ends_with_new_connections() {
    let groups = vec![vec![Target::Broker(1)], vec![Target::Broker(2)]];
    let result = run_with_fault_until(MS * 750, Partition(groups));
    assert_eq!(responded(&result), [1, 2, 3, 8, 9, 10, 11, 12, 13, 14, 15]);
    assert_eq!(
        result.events(1, MS * 350, MS * 750),
        ["sends 4 to 2", "sends 5 to 2", "sends 6 to 2", "sends 7 to 2"]
    );
    assert_eq!(
        result.events(1, MS * 750, MS * 760),
        ["unreachable 2"],
        "after the heal the connection is reset"
    );
    assert_eq!(result.events(2, MS * 750, MS * 760), ["closed"]);
    assert_eq!(result.report.faults[0].name, "partition broker 1 | broker 2");
    let history: Vec<&str> = result.events(NOWHERE.0, Duration::ZERO, S);
    let expected = [
        "FaultBegan(\"partition broker 1 | broker 2\", Isolation)",
        "FaultTargets([1, 2])",
        "FaultEnded(\"partition broker 1 | broker 2\")",
    ];
    assert_eq!(history, expected);
}

#[test]
fn a_node_in_no_group_reaches_everybody() {
    let groups = vec![vec![Target::Broker(1)], vec![Target::Broker(3)]];
    let result = run_with_fault_until(MS * 750, Partition(groups));
    assert_eq!(responded(&result).len(), 15);
}

#[test]
fn a_group_of_its_own_is_cut_off_from_all_other_servers() {
    for (alone, missing) in [(1, 4), (2, 4), (3, 0)] {
        let isolate = Partition(vec![vec![Target::Broker(alone)]]);
        let result = run_with_fault_until(MS * 750, isolate);
        assert_eq!(15 - responded(&result).len(), missing, "{alone}");
        assert_eq!(result.report.faults[0].name, format!("isolate broker {alone}"));
    }
}

#[test]
fn one_way_means_one_way() {
    let one_way = |from, to| OneWay(ends(from, to));
    // The cut, and how many requests reach node 2 during it. One still does if only the return direction is cut.
    for (cut, arrive) in [(one_way(1, 2), 0), (one_way(2, 1), 1), (one_way(3, 2), 4)] {
        let result = run_with_fault_until(MS * 750, cut.clone());
        let events = result.events(2, MS * 350, MS * 750);
        assert_eq!(events.len(), arrive, "{cut:?}: {events:?}");
        let missing = 15 - responded(&result).len();
        assert_eq!(missing, if arrive == 4 { 0 } else { 4 }, "{cut:?}");
    }
}

#[test]
fn a_lost_message_breaks_its_connection_and_both_ends_learn_of_it() {
    let result = run_with_fault_until(MS * 450, lossy(1.0));
    // What follows the lost message is lost too, for the second that TCP keeps trying.
    assert_eq!(responded(&result), [1, 2, 3, 14, 15]);
    assert_eq!(result.time(1, "unreachable 2") / 1_000_000, 1400);
    assert_eq!(result.time(2, "closed") / 1_000_000, 1400);
    assert_eq!(
        responded(&asks_every_100_ms().fault(MS * 350, None, lossy(0.0)).run()).len(),
        15
    );
}

#[test]
fn a_link_delays() {
    let link = Link {
        ends: ends(2, 1),
        drop: 0.0,
        delay: MS * 30,
        stall: false,
    };
    let result = run_with_fault_until(MS * 450, link);
    assert_eq!(result.events(2, MS * 400, MS * 500), ["request 4 from 1"]);
    assert_eq!(
        result.events(1, MS * 400, MS * 490),
        ["sends 4 to 2", "response 4 from 2"]
    );
    let there = result.micros((1, "sends 4 to 2"), (2, "request 4 from 1"));
    let back = result.micros((2, "request 4 from 1"), (1, "response 4 from 2"));
    assert!(
        (there - 31_000.0).abs() < 1.0 && (back - 31_000.0).abs() < 1.0,
        "{there} {back}"
    );
}

fn stall() -> Link {
    Link {
        ends: ends(2, 1),
        drop: 0.0,
        delay: Duration::ZERO,
        stall: true,
    }
}

#[test]
fn what_stalls_arrives_in_order_when_it_ends_and_nothing_is_lost() {
    let result = run_with_fault_until(MS * 650, stall());
    assert_eq!(responded(&result), (1..=15).collect::<Vec<_>>());
    for late in [4, 5, 6] {
        assert_eq!(result.time(2, &format!("request {late} from 1")) / 1_000_000, 651);
    }
    assert!(result.report.faults[0].fired);
    assert_eq!(result.report.faults[0].name, "stall between broker 2 and broker 1");
    let others = TestTrial::on_node_1(vec![request(MS * 400, 3, 1)]);
    let result = others.fault(MS * 350, Some(MS * 650), stall()).run();
    // The handshake adds one round trip.
    assert_eq!(result.time(3, "request 1 from 1") / 1_000_000, 403, "another link");
}

#[test]
fn the_end_of_a_connection_comes_behind_what_stalls() {
    let trial = asks_every_100_ms().fault(MS * 350, Some(MS * 650), stall());
    let result = trial.fault(MS * 550, None, Kill(Target::Broker(1))).run();
    let events = result.events(2, MS * 400, S);
    assert_eq!(events, ["request 4 from 1", "request 5 from 1", "closed"]);
}

/// The requests of node 1 to node 2, or their responses.
fn messages(response: bool) -> Messages {
    Messages {
        ends: if response { ends(2, 1) } else { ends(1, 2) },
        api: ApiKey::ListOffsets,
        response,
    }
}

fn hold(response: bool) -> Fault {
    Hold(messages(response)).into()
}

#[test]
fn a_held_request_comes_late_and_so_does_what_is_behind_it() {
    let result = run_with_fault_until(MS * 650, hold(false));
    assert_eq!(responded(&result), (1..=15).collect::<Vec<_>>());
    for late in [4, 5, 6] {
        assert_eq!(result.time(2, &format!("request {late} from 1")) / 1_000_000, 651);
    }
    assert!(result.report.faults[0].fired);
    assert_eq!(
        result.report.faults[0].name,
        "hold a ListOffsets request from broker 1 to broker 2"
    );
}

#[test]
fn nothing_arrives_behind_a_dropped_message_and_its_connection_is_reset_with_the_fault() {
    for response in [false, true] {
        let result = run_with_fault_until(MS * 650, Drop(messages(response)));
        assert_eq!(responded(&result), (1..=3).chain(7..=15).collect::<Vec<_>>());
        assert_eq!(result.time(1, "unreachable 2") / 1_000_000, 651);
        let arrived = result.events(2, MS * 350, MS * 650);
        assert_eq!(arrived.contains(&"request 6 from 1"), response, "{arrived:?}");
    }
}

#[test]
fn a_held_response_comes_late_and_so_does_what_is_behind_it() {
    let result = run_with_fault_until(MS * 650, hold(true));
    assert_eq!(responded(&result), (1..=15).collect::<Vec<_>>());
    assert_eq!(result.time(2, "request 4 from 1") / 1_000_000, 401);
    for late in [4, 5, 6] {
        assert_eq!(result.time(1, &format!("response {late} from 2")) / 1_000_000, 651);
    }
}

#[test]
fn a_held_request_is_for_the_process_that_it_was_sent_to() {
    let trial = asks_every_100_ms().fault(MS * 350, Some(MS * 650), hold(false));
    let result = trial.fault(MS * 500, None, Restart(Target::Broker(2))).run();
    assert!(
        !responded(&result).contains(&4),
        "the new process never had that connection"
    );
    let of_a_dead = asks_every_100_ms().fault(MS * 350, Some(MS * 650), hold(false));
    let result = of_a_dead.fault(MS * 500, None, Kill(Target::Broker(1))).run();
    assert_eq!(
        result.time(2, "request 4 from 1") / 1_000_000,
        651,
        "it outlives its sender"
    );
}

#[test]
fn a_fault_without_a_target_does_not_fire() {
    let unknown = || Target::LeaderOf("orders".to_owned(), 0);
    let faults = [
        (Fault::from(Kill(unknown())), "kill leader of orders/0"),
        (Pause(Target::Controller).into(), "pause the controller"),
        (
            Partition(vec![vec![unknown()], vec![Target::Broker(1)]]).into(),
            "partition leader of orders/0 | broker 1",
        ),
        (
            Kill(Target::Client("nobody/1".to_owned())).into(),
            "kill client nobody/1",
        ),
        (hold(true), "hold a ListOffsets response from broker 2 to broker 1"),
    ];
    for (fault, name) in faults {
        let result = TestTrial::idle().fault(MS * 100, Some(MS * 200), fault).run();
        let fired = &result.report.faults[0];
        assert_eq!((fired.name.as_str(), fired.fired), (name, false));
    }
    let late = TestTrial::idle().fault(S * 3, None, Kill(Target::Broker(1))).run();
    assert!(!late.report.faults[0].fired, "after the heal no fault begins");
    let twice =
        TestTrial::idle()
            .fault(MS * 100, None, Kill(Target::Broker(1)))
            .fault(MS * 200, None, Kill(Target::Broker(1)));
    assert_eq!(fired(twice), [true, false], "who is dead cannot be killed");
}

#[test]
fn a_fault_that_changes_nothing_does_not_fire() {
    let alone = || Partition(vec![vec![Target::Broker(1)]]);
    let faults: [fn() -> Fault; 5] = [
        || Partition(vec![vec![Target::Broker(1)]]).into(),
        || OneWay(ends(2, 1)).into(),
        || SlowDisk(Target::Broker(1), 9.0).into(),
        || Pause(Target::Broker(1)).into(),
        || Restart(Target::Broker(1)).into(),
    ];
    let dead = |until| TestTrial::idle().fault(MS * 100, Some(until), Kill(Target::Broker(1)));
    for fault in faults.map(|fault| fault()).into_iter().chain([lossy(0.5).into()]) {
        let name = format!("{fault:?}");
        let alive = fired(TestTrial::idle().fault(MS * 200, Some(MS * 300), fault.clone()));
        assert_eq!(alive, [true], "{name}");
        let of_the_dead = fired(dead(MS * 400).fault(MS * 200, Some(MS * 300), fault));
        assert_eq!(of_the_dead, [true, false], "{name}");
    }
    for fault in [
        alone().into(),
        lossy(0.5).into(),
        Fault::from(SlowDisk(Target::Broker(1), 9.0)),
    ] {
        let name = format!("{fault:?}");
        let until_it_lives = fired(dead(MS * 250).fault(MS * 200, Some(MS * 300), fault));
        assert_eq!(until_it_lives, [true, true], "{name}: broker 1 starts meanwhile");
    }
    let within = TestTrial::idle().fault(MS * 100, Some(MS * 400), alone());
    assert_eq!(
        fired(within.fault(MS * 200, Some(MS * 300), alone())),
        [true, false],
        "what is cut already cannot be cut"
    );
    let beyond = TestTrial::idle().fault(MS * 100, Some(MS * 300), alone());
    assert_eq!(fired(beyond.fault(MS * 200, Some(MS * 400), alone())), [true, true]);
}

#[test]
fn all_faults_end_with_the_safety_phase() {
    let groups = vec![vec![Target::Broker(1)], vec![Target::Broker(2), Target::Broker(3)]];
    let trial = TestTrial::new(|node, run| match (node, run) {
        (1, 0) => vec![request(MS * 2100, 2, 1)],
        (3, 1) => vec![request(MS * 100, 1, 2)],
        _ => Vec::new(),
    });
    let mut trial = trial
        .fault(MS * 100, None, Partition(groups))
        .fault(MS * 200, None, Kill(Target::Broker(3)))
        .fault(MS * 300, None, Pause(Target::Broker(2)));
    trial.settles_at = MS * 2500;
    let result = trial.run();
    assert_eq!(
        result.events(1, S * 2, S * 3),
        ["sends 1 to 2", "request 2 from 3", "response 1 from 2"]
    );
    assert!(result.events(NOWHERE.0, S * 2, S * 3).contains(&"Healed"));
    for fault in &result.report.faults {
        assert!(fault.fired && fault.to == SimTime(2_000_000_000), "{fault:?}");
    }
    assert_eq!(result.report.end, End::Settled);
    assert_eq!(result.report.sim_time, SimTime(2_500_000_000));
}

#[test]
fn a_server_that_is_asked_to_stop_ends_by_itself_and_starts_when_the_fault_is_over() {
    let stop = Stop(Target::Broker(2));
    let result = run_with_fault_until(MS * 750, stop);
    assert_eq!(result.events(2, MS * 350, MS * 800), ["Ended"]);
    assert_eq!(responded(&result), [1, 2, 3, 8, 9, 10, 11, 12, 13, 14, 15]);
    assert_eq!(result.report.faults[0].name, "stop broker 2");
    assert!(result.report.faults[0].fired);
}

#[test]
fn a_server_that_ends_after_the_fault_is_over_starts_at_once() {
    let result = asks_every_100_ms()
        .fault(MS * 340, Some(MS * 960), Pause(Target::Broker(2)))
        .fault(MS * 350, Some(MS * 750), Stop(Target::Broker(2)))
        .run();
    assert_eq!(result.events(2, MS * 340, MS * 961), ["Paused", "Resumed", "Ended"]);
    let starts = result.starts(2).filter(|entry| entry.at.time.0 > 0);
    let starts: Vec<u64> = starts.map(|entry| entry.at.time.0 / 1_000_000).collect();
    assert_eq!(starts, [960]);
}

/// A cluster of puppets has no partitions, so only a node that is down delays the second stop.
#[test]
fn a_stop_in_sync_waits_and_lasts_as_long_as_planned() {
    let result = asks_every_100_ms()
        .fault(MS * 350, Some(MS * 850), Stop(Target::Broker(2)))
        .fault(MS * 400, Some(MS * 700), StopInSync(Target::Broker(3)))
        .run();
    let ended: Vec<&Observation> = result.seen.iter().filter(|seen| seen.what == "Ended").collect();
    assert_eq!(ended.iter().map(|seen| seen.node).collect::<Vec<_>>(), [2, 3]);
    let [first, second] = &result.report.faults[..] else {
        panic!("two faults")
    };
    assert_eq!(second.name, "stop broker 3 in sync");
    assert!(second.from >= first.to, "{first:?} {second:?}");
    assert_eq!(second.to.0 - second.from.0, (MS * 300).as_nanos() as u64);
}

#[test]
fn a_fault_that_is_to_be_recoverable_is_left_out_unless_all_is_well() {
    let mut trial = asks_every_100_ms()
        .fault(MS * 350, Some(MS * 650), Pause(Target::Broker(2)))
        .fault(MS * 400, Some(MS * 500), Kill(Target::Broker(3)))
        .fault(MS * 700, Some(MS * 900), Kill(Target::Broker(3)))
        .fault(MS * 1_000, Some(MS * 1_100), Kill(Target::All));
    trial.scenario.cluster.config.broker_session_timeout_ms = 40;
    for planned in &mut trial.plan {
        planned.timing.recoverable = true;
    }
    assert_eq!(fired(trial), [true, false, true, false]);
}

/// Two faults speed up the monotonic clock of broker 1, which times its requests. Together they make it three times as
/// fast.
#[test]
fn clocks_drift_as_long_as_faults_last_and_what_they_gained_stays() {
    let fast = || Clock {
        target: Target::Broker(1),
        jump: -5_000_000_000,
        drift: Drift {
            wall: 0,
            monotonic: 1_000_000,
        },
    };
    let result = asks_every_100_ms()
        .fault(MS * 350, Some(MS * 650), fast())
        .fault(MS * 450, Some(MS * 550), fast())
        .run();
    let requested = |number: u32| result.time(1, &format!("sends {number} to 2")) as f64 / 1e6;
    // The node's clock shows 550 ms at a true time of 450 ms, 850 at 550, and 1,050 at 650.
    for (number, time) in [
        (3, 300.0),
        (4, 375.0),
        (6, 467.0),
        (8, 533.0),
        (10, 625.0),
        (12, 800.0),
        (15, 1_100.0),
    ] {
        let requested = requested(number);
        assert!((requested - time).abs() < 1.0, "{number}: {requested}");
    }
    assert!(result.report.faults.iter().all(|fault| fault.fired));
    assert_eq!(
        result.report.faults[0].name,
        "wrong clock of broker 1: jump by -5s, monotonic drift of 1,000,000 ppm"
    );
}
