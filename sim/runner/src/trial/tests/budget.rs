//! Tests the fault budget in complete trials.

use sim_scenario::scenario::parse::parse;

use crate::trial::outcome::OVER_BUDGET;
use crate::trial::{Wanted, run};

#[test]
fn two_replicas_that_lose_records_at_one_time_are_too_many() {
    for (fault, second_at, is_over) in [("kill", 5, false), ("power_loss", 5, true), ("power_loss", 25, false)] {
        let text = format!(
            r#"duration = "30s"
            topics = [{{ name = "orders", replication_factor = 3, config = {{ "min.insync.replicas" = 2 }} }}]
            producers = [{{ name = "checkout", topic = "orders", rate = 20 }}]
            faults = [
                {{ at = "5s", for = "1s", wipe = "broker 1" }},
                {{ at = "{second_at}s", for = "1s", {fault} = "broker 2" }},
            ]"#
        );
        let scenario = parse("budget", "budget.toml", &text).expect("it is valid").scenario;
        let untested = run(&scenario, 0, Wanted::default()).untested;
        assert_eq!(
            untested.iter().any(|line| line.starts_with(OVER_BUDGET)),
            is_over,
            "{fault} at {second_at} s"
        );
    }
}
