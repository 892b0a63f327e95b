//! Tests that a seed determines a trial, and of the ways in which a trial ends.

use broker_core::sorted::SortedSet;
use broker_core::types::TopicId;
use sim_scenario::scenario::Limits;

use super::*;

/// A trial whose servers send requests, write and die, under a load that gets no responses.
fn busy() -> TestTrial {
    let mut trial = TestTrial::new(|node, run| {
        let others = [2, 3, 1][node as usize - 1];
        let entries = 1 + node as usize;
        let requests = (0..300).map(move |number| (MS * 3 * number as u32, Action::Request(others, number, entries)));
        let writes = (0..50).map(move |number| (MS * 17 * number, write(0, 600 + run as usize)));
        let mut script: Vec<(Duration, Action)> = requests.chain(writes).chain([(MS * 40, sync())]).collect();
        script.sort_by_key(|(time, _)| *time);
        script
    });
    trial.scenario.cluster.network.latency_mean = MS * 5;
    trial.scenario.cluster.hardware.cpu_per_request = US * 40;
    trial.scenario.cluster.hardware.nic_bytes_per_sec = 1_000_000;
    trial.scenario.cluster.hardware.disk_bytes_per_sec = 10_000_000;
    trial.scenario.cluster.hardware.fsync = MS;
    programs::add_load(&mut trial, 200.0);
    let groups = vec![vec![Target::Broker(1)], vec![Target::Broker(2), Target::Broker(3)]];
    trial
        .fault(MS * 200, Some(MS * 300), Partition(groups))
        .fault(MS * 400, Some(MS * 500), PowerLoss(Target::Broker(2)))
        .fault(MS * 600, Some(MS * 700), Kill(Target::All))
        .fault(MS * 650, Some(MS * 800), Kill(Target::Client("load/1".to_owned())))
}

#[test]
fn one_seed_gives_one_digest() {
    let here = busy().run();
    assert!(here.report.events > 2_000, "{}", here.report.events);
    assert!(here.report.records_sent > 100, "{}", here.report.records_sent);
    let again = busy().run();
    assert_eq!(here.report, again.report);
    assert_eq!(here.seen, again.seen);
    assert_eq!(busy().run_traced(true).report, here.report, "looking changes nothing");
    #[allow(clippy::disallowed_methods)] // This tests that running on another thread makes no difference.
    let there = std::thread::spawn(|| busy().run().report).join().unwrap();
    assert_eq!(here.report, there);
}

/// A writer that captures its output.
#[derive(Clone, Default)]
struct CapturedOutput(Arc<std::sync::Mutex<Vec<u8>>>);

impl std::io::Write for CapturedOutput {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[test]
fn a_trace_has_every_event_with_the_scenarios_names() {
    let page = CapturedOutput::default();
    let printer = page.clone();
    let subscriber = tracing_subscriber::fmt()
        .with_max_level(tracing::Level::TRACE)
        .with_ansi(false)
        .with_writer(move || printer.clone())
        .finish();
    let mut trial = programs::one_broker();
    programs::add_load(&mut trial, 20.0);
    let (result, quiet) = (
        tracing::subscriber::with_default(subscriber, || trial.run_with_brokers(true)),
        trial.run_with_brokers(false),
    );
    assert_eq!(result.report, quiet.report, "looking changes nothing");
    let page = String::from_utf8(page.0.lock().unwrap().clone()).unwrap();
    let lines: Vec<&str> = page
        .lines()
        .filter_map(|line| Some(line.split_once(" trial: ")?.1))
        .collect();
    let step = |line: &&str| line.strip_prefix("step=")?.split_once(' ')?.0.parse().ok();
    let steps: SortedSet<u64> = lines.iter().map(step).map(Option::unwrap).collect();
    assert_eq!(steps, (0..=result.report.events).collect(), "every step has a line");
    for words in [
        "node=broker 1 received Produce request",
        "node=broker 1 became leader of orders/0",
        "node=client load/1 sent Produce request",
        "node=client load/1 received Produce response",
        "node=client load/1 received the ack for uid",
        "node=simulator started waiting for the cluster to settle",
    ] {
        assert!(lines.iter().any(|line| line.contains(words)), "{words}");
    }
    // A trace is for people: no structs, no options, no ids where there are names.
    let strange = [" { ", "Some(", "None", "NodeId", "TopicPartition"];
    let is_id = |word: &str| word.get(..22).is_some_and(|start| start.parse::<TopicId>().is_ok());
    let is_strange =
        |line: &&&str| strange.iter().any(|word| line.contains(word)) || line.split([' ', '=', '/']).any(is_id);
    let strange: Vec<&&str> = lines.iter().filter(is_strange).take(5).collect();
    assert!(strange.is_empty(), "{strange:#?}");
}

#[test]
fn another_seed_gives_another_digest() {
    let mut trial = busy();
    let digests: SortedSet<u64> = (0..5)
        .map(|seed| {
            trial.seed = seed;
            trial.run().report.digest
        })
        .collect();
    assert_eq!(digests.len(), 5);
}

#[test]
fn a_removed_fault_leaves_the_rest_as_it_was() {
    let quiet = |plan: FaultPlan| {
        let mut trial = busy();
        trial.plan = plan;
        trial.run().seen
    };
    let late = |at| PlannedFault::once(at, None, Kill(Target::Broker(3)).into());
    let (with, without) = (quiet(vec![late(MS * 500)]), quiet(vec![]));
    let before = |seen: &[Observation]| Vec::from_iter(seen.iter().take_while(|seen| seen.time < 500_000_000).cloned());
    assert_eq!(before(&with), before(&without));
    assert_ne!(with, without);
}

#[test]
fn two_hundred_runs_leave_nothing_behind() {
    let mut trial = busy();
    trial.scenario.duration = MS * 100;
    trial.scenario.settle = MS * 100;
    for seed in 0..200 {
        trial.seed = seed;
        let result = trial.run();
        assert_eq!(result.survivors, 0, "machines");
        assert_eq!(crate::program::shared_state::live_count(), 0, "what programs hold");
    }
}

#[test]
fn limits_end_a_trial_with_words() {
    type Tighten = fn(&mut Limits);
    let rows: [(Tighten, &str); 4] = [
        (|limits| limits.events = 500, "more than 500 events"),
        (|limits| limits.records = 20, "more than 20 records"),
        (|limits| limits.sim_time = MS * 300, "more than 300ms of simulated time"),
        (|limits| limits.memory = 10_000, "more than 10 kB of logs and history"),
    ];
    for (tighten, words) in rows {
        let mut trial = busy();
        tighten(&mut trial.scenario.limits);
        let report = trial.run().report;
        assert_eq!(report.end, End::Limit(words.to_owned()));
        let is_prompt = report.events <= 1_000 && report.records_sent < 100 && report.sim_time <= SimTime::after(S);
        assert!(is_prompt, "{report:?}");
    }
}

#[test]
fn the_end_waits_for_the_observer_until_time_is_up() {
    let mut trial = TestTrial::idle();
    trial.scenario.settle = S * 3;
    for (settles_at, end, time) in [
        (Duration::ZERO, End::Settled, MS * 2100),
        (MS * 3050, End::Settled, MS * 3100),
        (S * 60, End::NotSettled(vec!["the witness waits".to_owned()]), S * 5),
    ] {
        trial.settles_at = settles_at;
        let report = trial.run().report;
        assert_eq!((report.end, report.sim_time), (end, SimTime::after(time)));
    }
}

#[test]
fn the_end_waits_for_every_send() {
    let mut trial = TestTrial::idle();
    trial.scenario.settle = S;
    programs::add_load(&mut trial, 50.0);
    let report = trial.run().report;
    let End::NotSettled(lines) = &report.end else {
        panic!("{report:?}")
    };
    assert!(
        lines[0].starts_with("client load/1 has ") && lines[0].ends_with(" sends in flight"),
        "{lines:?}"
    );
    assert_eq!(report.sim_time, SimTime::after(S * 3));
}
