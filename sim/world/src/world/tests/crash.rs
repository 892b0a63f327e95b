//! Tests of what survives a kill, and what survives a power loss.

use super::*;

/// Node 2 writes and syncs 1000 bytes, writes 3000 more, and suffers the fault. Its next incarnation reports the file's
/// size.
fn after<F: Into<Fault>>(fault: fn(Target) -> F, seed: u64) -> (u64, Option<u64>) {
    let mut trial = TestTrial::new(|node, run| match (node, run) {
        (2, 0) => vec![(MS, write(0, 1000)), (MS, sync()), (MS * 10, write(1000, 3000))],
        (2, _) => vec![(MS, list())],
        _ => Vec::new(),
    })
    .fault(MS * 100, Some(MS * 200), fault(Target::Broker(2)));
    trial.seed = seed;
    let result = trial.run();
    let found = result
        .seen
        .iter()
        .find_map(|seen| seen.what.strip_prefix("files of ")?.strip_suffix(" bytes"));
    let lost = result.entries.iter().find_map(|entry| match entry.what {
        What::Environment(Environment::PowerLost { lost_bytes }) => Some(lost_bytes),
        _ => None,
    });
    (found.expect("it looks").parse().unwrap(), lost)
}

#[test]
fn a_kill_keeps_the_page_cache() {
    for seed in 0..20 {
        assert_eq!(after(Kill, seed), (4000, None));
    }
}

#[test]
fn a_power_loss_keeps_what_was_synced_and_some_of_what_was_not() {
    let outcomes: Vec<(u64, Option<u64>)> = (0..60).map(|seed| after(PowerLoss, seed)).collect();
    for (found, lost) in &outcomes {
        let lost = lost.expect("the loss is counted");
        assert!((1000..=4000).contains(found) && lost <= 3000, "{found} {lost}");
        assert!(found + lost >= 4000, "what is missing was counted: {found} {lost}");
    }
    assert!(
        outcomes.iter().any(|(found, _)| *found == 1000),
        "sometimes nothing survives"
    );
    assert!(
        outcomes.iter().any(|(found, _)| *found == 4000),
        "sometimes everything does"
    );
    assert!(
        outcomes
            .iter()
            .any(|(_, lost)| lost.is_some_and(|lost| 0 < lost && lost < 3000)),
        "mostly some"
    );
}

#[test]
fn a_power_loss_befalls_a_dead_process_too() {
    let trial = TestTrial::new(|node, run| match (node, run) {
        (2, 0) => vec![(MS, write(0, 512))],
        (2, _) => vec![(MS, list())],
        _ => Vec::new(),
    })
    .fault(MS * 100, Some(MS * 300), Kill(Target::Broker(2)))
    .fault(MS * 200, Some(MS * 400), PowerLoss(Target::Broker(2)));
    let result = trial.run();
    let expected = result.events(2, Duration::ZERO, MS * 399);
    assert!(
        matches!(expected[..], ["Killed", lost] if lost.starts_with("PowerLost")),
        "{expected:?}"
    );
    assert_eq!(
        result.events(2, MS * 400, S).len(),
        1,
        "it starts again when both faults have ended"
    );
    assert!(result.report.faults.iter().all(|fault| fault.fired));
}

#[test]
fn a_machine_that_halts_stays_down_until_the_heal() {
    let result = TestTrial::new(|node, run| match (node, run) {
        (1, 0) => vec![request(MS * 500, 2, 1)],
        (2, 0) => vec![(MS * 100, Action::Halt), (MS * 200, Action::Nothing)],
        (2, 1) => vec![(MS * 5, Action::Nothing)],
        _ => Vec::new(),
    });
    let result = result.run();
    assert_eq!(result.events(2, Duration::ZERO, S * 2), ["Halted"]);
    assert_eq!(result.events(1, Duration::ZERO, S), ["sends 1 to 2", "unreachable 2"]);
    assert_eq!(result.events(2, S * 2, S * 3), ["woken"]);
    assert_eq!(result.report.end, End::Settled);
}

#[test]
fn runs_of_a_process_have_numbers_and_draws_of_their_own() {
    let trial = TestTrial::idle().fault(MS * 100, None, Restart(Target::Broker(2)));
    let result = trial.run();
    let runs: Vec<u32> = result.starts(2).map(|entry| entry.incarnation).collect();
    assert_eq!(runs, [0, 1]);
}
