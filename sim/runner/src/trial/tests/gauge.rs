//! Tests that a gauge can watch a trial's progress without changing it, and can end it early.

use std::time::Duration;

use sim_scenario::scenario::parse::parse;
use sim_world::gauge::{CHECK_INTERVAL, Gauge};

use crate::trial::{Verdict, Wanted, run};

#[test]
fn a_trial_that_is_watched_is_the_same_and_one_that_is_cut_off_ends() {
    let text = "duration = \"5s\"\ntopics = [{ name = \"orders\" }]\n\
                producers = [{ name = \"app\", topic = \"orders\", rate = 500 }]";
    let scenario = parse("s", "s.toml", text).expect("it is right").scenario;
    let watched = |gauge| {
        let wanted = Wanted {
            gauge: Some(gauge),
            ..Wanted::default()
        };
        run(&scenario, 1, wanted)
    };
    let alone = run(&scenario, 1, Wanted::default());
    let gauge = Gauge::default();
    let outcome = watched(&gauge);
    assert_eq!((outcome.digest, outcome.events), (alone.digest, alone.events));
    let (events, time) = gauge.read();
    assert!(events > 0 && events <= alone.events, "{events} of {}", alone.events);
    assert!(
        events + 2 * CHECK_INTERVAL > alone.events,
        "{events} of {}",
        alone.events
    );
    assert!(time > Duration::from_secs(1), "{time:?}");

    let gauge = Gauge::default();
    gauge.cut_off("there is no more time".to_owned());
    gauge.cut_off("a second reason".to_owned());
    let outcome = watched(&gauge);
    let reason = "there is no more time".to_owned();
    assert_eq!(outcome.verdict, Verdict::Inconclusive { reason });
    assert!(outcome.events <= CHECK_INTERVAL, "{}", outcome.events);
}
