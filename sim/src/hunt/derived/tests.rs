use broker_core::protocol::ApiKey;

use super::*;
use crate::history::SimTime;
use crate::observers::observation::{Client, Step};
use crate::scenario::parse::parse;
use crate::scenario::write::to_toml;

const SCENARIO: &str = r#"
duration = "20s"
topics = [{ name = "orders", partitions = 3 }, { name = "invoices" }]
producers = [{ name = "checkout", topic = "orders", rate = 10, keys = { distribution = "uniform", count = 5 }, value = '{"id": ${id}}' }]
programs = [{ name = "billing", command = "billing" }]
"#;

/// A transactional service that joins once, and then works until the end.
fn observation() -> Observation {
    let step = |last, count| Step {
        first: SimTime::after(seconds(1)),
        last: SimTime::after(seconds(last)),
        count,
    };
    let steady = [ApiKey::Fetch, ApiKey::Produce, ApiKey::EndTxn].map(|api| (api, step(20, 40)));
    let client = Client {
        steps: steady.into_iter().chain([(ApiKey::JoinGroup, step(1, 2))]).collect(),
        groups: ["billing".to_owned()].into(),
        transactional_ids: ["billing-1".to_owned()].into(),
        reads: [("orders".to_owned(), 0)].into(),
        writes: [("invoices".to_owned(), 0)].into(),
        session_timeout: Some(seconds(6)),
        timeouts: [seconds(60)].into(),
        ..Client::default()
    };
    let mut observation = Observation::default();
    observation.clients.insert("billing/1".to_owned(), client);
    observation.healed = Some(SimTime::after(seconds(20)));
    observation
}

fn search(text: &str, options: &Options) -> Search {
    Search::new(
        &parse("billing", "billing.toml", text).unwrap().scenario,
        &observation(),
        options,
    )
    .unwrap()
}

fn trials(search: &Search) -> impl Iterator<Item = Derived> {
    (0..2 * search.singles.len() as u64).map(|number| search.trial(number, &mut Random::new(number, "test")))
}

#[test]
fn every_attempt_is_tried_alone_in_a_valid_scenario() {
    let odd = Odd::ALL.to_vec();
    let (search, mut alone) = (
        search(
            SCENARIO,
            &Options {
                odd,
                ..Options::default()
            },
        ),
        Vec::new(),
    );
    for derived in trials(&search) {
        let text = to_toml(&derived.scenario);
        let read = parse("billing", "derived.toml", &text).unwrap_or_else(|error| panic!("{}", error.render(false)));
        assert_eq!(read.scenario, derived.scenario, "{text}");
        for group in &derived.groups {
            assert!(
                group
                    .iter()
                    .filter(|index| search.attempts[**index].is_of_cluster)
                    .count()
                    <= 1,
                "{text}"
            );
            alone.extend((group.len() == 1).then(|| group[0]));
        }
    }
    alone.sort_unstable();
    assert_eq!(alone, Vec::from_iter(0..search.attempts.len()));
}

#[test]
fn faults_outlast_each_timeout() {
    let search = search(SCENARIO, &Options::default());
    let lost = search
        .attempts
        .iter()
        .filter(|attempt| attempt.step == "billing: EndTxn response" && attempt.action == attempts::Action::Lose);
    let mut lengths: Vec<u64> = lost.map(|attempt| attempt.length.as_secs()).collect();
    lengths.sort_unstable();
    assert_eq!(lengths, [3, 10, 41, 64, 131, 331]);
}

#[test]
fn a_second_instance_runs_only_if_it_can() {
    let most = |options| {
        trials(&search(SCENARIO, &options))
            .map(|derived| derived.scenario.programs[0].count)
            .max()
    };
    assert_eq!(most(Options::default()), Some(2));
    let mut two = observation();
    assert_eq!(obstacle_to_two(&two), None);
    two.clients
        .insert("billing/2".to_owned(), two.clients["billing/1"].clone());
    let obstacle_to_two = obstacle_to_two(&two);
    assert_eq!(
        obstacle_to_two.as_deref(),
        Some("both have the transactional id billing-1")
    );
    assert_eq!(
        most(Options {
            obstacle_to_two,
            ..Options::default()
        }),
        Some(1)
    );
}

#[test]
fn what_outlasts_the_command_is_left_out() {
    let search = search(
        &format!("{SCENARIO}command = {{ run = \"test\" }}"),
        &Options::default(),
    );
    assert!(
        search
            .left_out
            .iter()
            .any(|what| what.ends_with("longer than the command runs"))
    );
    assert!(trials(&search).all(|derived| derived.scenario.duration == seconds(20)));
}

#[test]
fn a_trial_that_replaces_a_broker_has_a_spare_one() {
    let search = search(SCENARIO, &Options::default());
    let drains = |derived: &Derived| to_toml(&derived.scenario).contains("drain = 2");
    let derived = trials(&search).find(drains).expect("a broker is drained");
    assert_eq!(derived.scenario.cluster.spare_brokers, 1);
    assert!(trials(&search).any(|derived| to_toml(&derived.scenario).contains("consumer_byte_rate")));
}
