//! Reassignment plans in Kafka's JSON, and the broker ids in them.

use crate::faults::reassign::{Plan, Reassign};
use crate::scenario::notes::notes;
use crate::scenario::parse::{Parsed, parse_sources};
use crate::scenario::{Scenario, plan_file};
use crate::toml_file::sources::{Attachment, Sources};

/// Parses a scenario with one reassignment plan per list of replicas in `plans`. Each list doubles as the name of its
/// plan file.
fn with_plans(cluster: &str, plans: &[&str]) -> Result<Parsed, String> {
    let mut text = format!("topics = [{{ name = 't' }}]\n[cluster]\n{cluster}\n");
    for replicas in plans {
        text += &format!("[[faults]]\nat = '5s'\nreassign.file = '{replicas}'\n");
    }
    let mut sources = Sources::one("s.toml", &text);
    for (path, span) in plan_file::named_in(&sources) {
        let json = format!(r#"{{"partitions": [{{"topic": "t", "partition": 0, "replicas": [{path}]}}]}}"#);
        let content = Ok(json.into_bytes().into());
        sources.attach(span.start, Attachment { path, content });
    }
    parse_sources("s", sources, &[]).map_err(|error| error.render(false))
}

fn last_replicas(scenario: &Scenario) -> Vec<u32> {
    match scenario.faults.last().unwrap().fault.of_kind() {
        Some(Reassign {
            plan: Plan::Explicit(partitions),
            ..
        }) => partitions[0].replicas.clone(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn ids_become_numbers_and_an_inferred_mapping_is_announced() {
    for (cluster, plans, expected, is_inferred) in [
        ("", &["2,1"][..], &[2, 1][..], false),
        ("", &["2,0"], &[3, 1], true),
        ("", &["0,1", "2,1"], &[3, 2], true),
        ("", &["1003,1002"], &[3, 2], true),
        ("", &["30,10,20"], &[3, 1, 2], true),
        ("spare_brokers = 1", &["3,0"], &[4, 1], true),
        ("broker_ids = [0, 1, 2]", &["2,1"], &[3, 2], false),
        ("broker_ids = [7, 2, 5]", &["5,7"], &[3, 1], false),
    ] {
        let Parsed { scenario, marks } = with_plans(cluster, plans).unwrap();
        assert_eq!(last_replicas(&scenario), expected, "{plans:?}");
        let is_announced = notes(&scenario, &marks)
            .iter()
            .any(|note| note.level.is_warning() && note.to_string().contains("broker_ids"));
        assert_eq!(is_announced, is_inferred, "{plans:?}");
    }
}

#[test]
fn ambiguous_or_unknown_ids_are_refused() {
    for (cluster, plan, expected) in [
        ("", "10,20", "there is no broker 10"),
        ("", "2,3,4", "there is no broker 4"),
        ("", "4,5,6", "there is no broker 4"),
        ("", "0,3", "there is no broker 0"),
        ("", "0,0", "broker 0 is listed twice"),
        ("broker_ids = [0, 1, 2]", "3", "there is no broker 3"),
        ("broker_ids = [0, 1, 2, 7]", "7", "there is no broker 7"),
        ("broker_ids = [0, 1, 1]", "0", "two brokers have the id 1"),
    ] {
        let error = with_plans(cluster, &[plan]).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn every_seed_of_a_scenario_with_draws_has_the_plan() {
    let scenario = with_plans("brokers = [3, 5]", &["2,1"]).unwrap().scenario;
    for seed in [0, 1, 1_000] {
        assert_eq!(last_replicas(&scenario.case(seed)), [2, 1]);
    }
}
