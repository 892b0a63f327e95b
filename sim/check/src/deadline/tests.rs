use broker_core::sorted::SortedMap;
use sim_events::history::{At, ClockChange, Effect, Environment};

use super::*;
use crate::model::nodes::Nodes;
use crate::verdict::Findings;

const BROKER: NodeId = NodeId(1);
const OTHER_BROKER: NodeId = NodeId(2);
const CLIENT: NodeId = NodeId(1001);
const OTHER_CLIENT: NodeId = NodeId(1002);

fn at(second: u64) -> At {
    At {
        step: second,
        time: SimTime::after(Duration::from_secs(second)),
    }
}

type Timeline = Vec<(u64, NodeId, Environment)>;

/// A fault that lasts from second 10 to second 20.
fn fault(effect: Effect, node: NodeId) -> Timeline {
    vec![
        (10, NodeId(0), Environment::FaultBegan("it".to_owned(), effect)),
        (10, NodeId(0), Environment::FaultTargets(vec![node])),
        (20, NodeId(0), Environment::FaultEnded("it".to_owned())),
    ]
}

fn outage(begins: Environment, ends: Environment, node: NodeId) -> Timeline {
    vec![(10, node, begins), (20, node, ends)]
}

fn pause(node: NodeId) -> Timeline {
    outage(Environment::Paused, Environment::Resumed, node)
}

fn kill(node: NodeId) -> Timeline {
    outage(Environment::Killed, Environment::Started, node)
}

fn clock(begins: ClockChange, ends: ClockChange, node: NodeId) -> Timeline {
    let changes = outage(Environment::ClockChanged(begins), Environment::ClockChanged(ends), node);
    let mut timeline = [changes, fault(Effect::WrongClock, node)].concat();
    timeline.sort_by_key(|(second, ..)| *second);
    timeline
}

fn drift(ppm: i64, node: NodeId) -> Timeline {
    clock(ClockChange::MonotonicDrift(ppm), ClockChange::MonotonicDrift(0), node)
}

fn jump(seconds: i64, node: NodeId) -> Timeline {
    let nanos = seconds * 1_000_000_000;
    clock(ClockChange::Jump(nanos), ClockChange::Jump(-nanos), node)
}

/// Applies the timeline's events up to `second`, and then evaluates `question`.
fn evaluate<T>(timeline: &Timeline, second: u64, question: impl FnOnce(&Context<'_>) -> T) -> T {
    evaluate_congested(timeline, None, second, question)
}

/// Like [`evaluate`], but the `congested` node is congested from second 10 to second 20.
fn evaluate_congested<T>(
    timeline: &Timeline,
    congested: Option<NodeId>,
    second: u64,
    question: impl FnOnce(&Context<'_>) -> T,
) -> T {
    let names = [
        (BROKER, "broker 1"),
        (OTHER_BROKER, "broker 2"),
        (CLIENT, "shop/1"),
        (OTHER_CLIENT, "shop/2"),
    ];
    let names: SortedMap<NodeId, String> = names.into_iter().map(|(node, name)| (node, name.to_owned())).collect();
    let mut nodes = Nodes::new(&names, Duration::from_millis(10));
    for (when, node, event) in timeline.iter().filter(|(when, ..)| *when <= second) {
        nodes.environment_changed(at(*when), *node, event);
    }
    if congested.is_some() {
        nodes.disturbances.congested(congested, at(10).time, at(20).time);
    }
    question(&Context {
        reporter: crate::rules::SETTLING,
        policy: &Default::default(),
        at: at(second),
        node: BROKER,
        nodes: &nodes,
        findings: &mut Findings::default(),
        pending_witnesses: &mut Vec::new(),
        observations: &mut Default::default(),
    })
}

#[test]
fn a_fault_excuses_only_its_nodes_and_its_interval() {
    // Each deadline starts at second 8 and has a budget of 6 s. The last column is the first second at which it is overdue.
    let (node, cluster) = (Scope::Node(BROKER), Scope::ServersAnd(CLIENT));
    let slow = |node| fault(Effect::Disturbance, node);
    let cut_off = |node| fault(Effect::Isolation, node);
    let table = [
        (node, Excuses::Downtime, Vec::new(), Some(15)),
        (node, Excuses::Downtime, pause(BROKER), Some(27)),
        (node, Excuses::Downtime, pause(OTHER_BROKER), Some(15)),
        (node, Excuses::Downtime, kill(BROKER), None),
        (node, Excuses::Downtime, slow(BROKER), Some(15)),
        (node, Excuses::Downtime, jump(90, BROKER), Some(15)),
        (node, Excuses::Downtime, drift(-500_000, BROKER), Some(19)),
        (node, Excuses::Downtime, drift(1_000_000, BROKER), Some(13)),
        (node, Excuses::Downtime, drift(-500_000, OTHER_BROKER), Some(15)),
        (node, Excuses::Io, slow(BROKER), Some(27)),
        (node, Excuses::Io, slow(OTHER_BROKER), Some(15)),
        (cluster, Excuses::AnyFault, Vec::new(), Some(17)),
        (cluster, Excuses::AnyFault, kill(OTHER_BROKER), Some(29)),
        (cluster, Excuses::AnyFault, kill(CLIENT), Some(29)),
        (cluster, Excuses::AnyFault, kill(OTHER_CLIENT), Some(17)),
        (Scope::Servers, Excuses::AnyFault, kill(CLIENT), Some(17)),
        (Scope::Everyone, Excuses::AnyFault, kill(OTHER_CLIENT), Some(29)),
        (cluster, Excuses::Impairment, kill(BROKER), Some(19)),
        (cluster, Excuses::Impairment, cut_off(BROKER), Some(29)),
        (cluster, Excuses::Impairment, drift(-500_000, BROKER), Some(29)),
        (cluster, Excuses::Impairment, drift(-500_000, OTHER_CLIENT), Some(17)),
        (cluster, Excuses::ImpairmentExceptPartitions, cut_off(BROKER), Some(19)),
        (cluster, Excuses::OnlyChanges, slow(BROKER), Some(19)),
    ];
    for (scope, excuses, timeline, expected) in table {
        let deadline = Deadline::new(scope, excuses, at(8).time, Duration::from_secs(6));
        let first = (8..60).find(|second| evaluate(&timeline, *second, |ctx| ctx.is_overdue(deadline)));
        assert_eq!(first, expected, "{scope:?} {excuses:?} {timeline:?}");
    }
}

#[test]
fn a_new_leader_after_a_move_restarts_the_budget_of_the_cluster_once() {
    let mut nodes = Nodes::new(&SortedMap::new(), Duration::from_millis(10));
    nodes.disturbances.moved(at(10), BROKER);
    for (scope, excuses, expected) in [
        (Scope::Servers, Excuses::AnyFault, 19),
        (Scope::Node(BROKER), Excuses::Downtime, 15),
        (Scope::Node(OTHER_BROKER), Excuses::AnyFault, 15),
    ] {
        let is_overdue = |second: &u64| {
            let ctx = Context {
                reporter: crate::rules::SETTLING,
                policy: &Default::default(),
                at: at(*second),
                node: BROKER,
                nodes: &nodes,
                findings: &mut Findings::default(),
                pending_witnesses: &mut Vec::new(),
                observations: &mut Default::default(),
            };
            ctx.is_overdue(Deadline::new(scope, excuses, at(8).time, Duration::from_secs(6)))
        };
        assert_eq!((10..60).find(is_overdue), Some(expected), "{scope:?} {excuses:?}");
    }
}

#[test]
fn a_timer_is_early_by_the_clock_of_its_node() {
    let is_early = |timeline: &Timeline, since: u64| {
        evaluate(timeline, since + 4, |ctx| {
            ctx.is_early(BROKER, at(since).time, Duration::from_secs(6))
        })
    };
    assert!(!is_early(&drift(1_000_000, BROKER), 12));
    assert!(is_early(&drift(1_000_000, BROKER), 20));
    assert!(is_early(&drift(1_000_000, OTHER_BROKER), 12));
    assert!(is_early(&jump(90, BROKER), 8));
}

#[test]
fn a_wall_clock_is_right_again_after_a_jump_but_keeps_what_it_gained_by_drift() {
    let error = |timeline: &Timeline, second| {
        let error = evaluate(timeline, second, |ctx| ctx.clock_error(BROKER));
        (error.ahead, error.behind)
    };
    assert_eq!(error(&jump(90, BROKER), 15), (90_000, 0));
    assert_eq!(error(&jump(-90, BROKER), 21), (0, 90_000));
    assert_eq!(error(&jump(90, BROKER), 25), (0, 0));
    assert_eq!(error(&jump(90, OTHER_BROKER), 15), (0, 0));
    let fast = clock(ClockChange::WallDrift(100_000), ClockChange::WallDrift(0), BROKER);
    assert_eq!(error(&fast, 15), (500, 0));
    assert_eq!(error(&fast, 50), (1_000, 0));
}

#[test]
fn an_obligation_keeps_its_start_and_is_reported_once() {
    let mut obligations = Obligations::default();
    let mut reported = Vec::new();
    for second in 0..20 {
        let deadline = Deadline::timer(BROKER, at(second).time, Duration::from_secs(3));
        let mut current = vec![("stuck", deadline), ("interrupted", deadline)];
        current.retain(|(key, _)| *key == "stuck" || second != 3);
        obligations.renew(current);
        let overdue = evaluate(&Vec::new(), second, |ctx| obligations.overdue(ctx));
        reported.extend(overdue.into_iter().map(|(key, _)| (key, second)));
    }
    assert_eq!(reported, [("stuck", 4), ("interrupted", 8)]);
}

#[test]
fn congestion_excuses_only_its_node_and_its_interval() {
    let budget = Duration::from_secs(6);
    let timer = |since| Deadline::timer(BROKER, at(since).time, budget);
    let step = Deadline::new(Scope::ServersAnd(CLIENT), Excuses::AnyFault, at(8).time, budget);
    for (deadline, congested, expected) in [
        (timer(8), BROKER, 29),
        (timer(8), OTHER_BROKER, 15),
        (timer(1), BROKER, 8),
        (timer(21), BROKER, 28),
        (step, OTHER_BROKER, 29),
        (step, CLIENT, 29),
        (step, OTHER_CLIENT, 17),
    ] {
        let is_overdue =
            |second: &u64| evaluate_congested(&Vec::new(), Some(congested), *second, |ctx| ctx.is_overdue(deadline));
        assert_eq!((0..60).find(is_overdue), Some(expected), "{deadline:?}, {congested}");
    }
}

#[test]
fn a_missed_write_is_excused_only_by_its_node_in_its_interval() {
    for (timeline, congested) in [(fault(Effect::Disturbance, BROKER), None), (Vec::new(), Some(BROKER))] {
        let could_write = |(node, from, until)| {
            evaluate_congested(&timeline, congested, 30, |ctx| {
                ctx.nodes.could_write(node, at(from).time, at(until).time)
            })
        };
        let writes = [(BROKER, 9, 11), (BROKER, 5, 9), (BROKER, 21, 25), (OTHER_BROKER, 9, 11)];
        assert_eq!(writes.map(could_write), [false, true, true, true]);
    }
}
