//! Lag and the count `remaining` must cover the same records, whatever happens to topics and partitions.

use broker_core::random::Random;
use reports::record_counts::Amount;
use sim::trial::{Wanted, run};
use sim_scenario::scenario::parse::parse;

use crate::seeded::for_seeds;

const TOPICS: [&str; 4] = [
    "",
    r#""retention.ms" = 6000, "segment.ms" = 2000"#,
    r#""cleanup.policy" = "compact,delete", "segment.ms" = 2000, "min.cleanable.dirty.ratio" = 0.01"#,
    r#""unclean.leader.election.enable" = true"#,
];

const FAULTS: [&str; 6] = [
    r#"for = "2s", delete_topic = "orders""#,
    r#"delete_records = { topic = "orders" }"#,
    r#"create_partitions = { topic = "orders", partitions = 4 }"#,
    r#"for = "2s", kill = "leader of orders/0""#,
    r#"for = "1s", wipe = "leader of orders/1""#,
    r#"for = "6s", stop = "client billing/1""#,
];

/// `billing` catches up. `archive` commits all that it has processed and leaves, so records remain for it.
fn scenario(seed: u64) -> String {
    let mut random = Random::new(seed, "lag");
    let mut pick = |count: usize| random.below(count as u64) as usize;
    let config = TOPICS[pick(TOPICS.len())];
    let replicas = [1, 3][pick(2)];
    let reset = ["earliest", "latest"][pick(2)];
    let transactions = [
        "",
        r#", transactions = { abort_rate = 0.3 }, config."transactional.id" = "shop""#,
    ][pick(2)];
    let leaves = 8 + pick(20);
    let faults = [8, 18].map(|start| format!("{{ at = \"{}s\", {} }}", start + pick(8), FAULTS[pick(FAULTS.len())]));
    let faults = faults.join(", ");
    format!(
        r#"
        duration = "36s"
        cluster.dedicated_controllers = 1
        cluster.config."offsets.topic.num.partitions" = 1
        cluster.config."transaction.state.log.num.partitions" = 1
        cluster.config."log.retention.check.interval.ms" = 1000
        cluster.config."log.cleaner.backoff.ms" = 1000
        topics = [{{ name = "orders", partitions = 2, replication_factor = {replicas}, config = {{ {config} }} }}]
        producers = [{{ name = "shop", topic = "orders", rate = 10, keys = {{ distribution = "uniform", count = 20 }}{transactions} }}]
        consumers = [{{ name = "audit", topic = "orders" }}]
        workers = [
          {{ name = "billing", topics = ["orders"], consumer."auto.offset.reset" = "{reset}" }},
          {{ name = "archive", topics = ["orders"], stop = "{leaves}s", consumer."isolation.level" = "read_committed" }},
        ]
        faults = [{faults}]
        measures = [
          {{ that = "lag(audit).last", until = "3m" }},
          {{ that = "lag(billing).last", until = "3m" }},
          {{ that = "lag(archive).last", until = "3m" }},
        ]"#
    )
}

/// Returns how many records remain for `archive`.
fn assert_lag_is_remaining(seed: u64) -> u64 {
    let text = scenario(seed);
    let scenario = parse("lag", "lag.toml", &text).unwrap_or_else(|error| panic!("{error}"));
    let outcome = run(&scenario.scenario, seed, Wanted::default());
    let groups = &outcome.details.account.groups;
    for (name, lag) in ["audit", "billing", "archive"].into_iter().zip(&outcome.measures) {
        let lag = lag.value.map(|records| Amount::exact(records as u64));
        assert_eq!(lag, Some(groups[name].remaining), "{name} in seed {seed} of {text}");
    }
    groups["archive"].remaining.records
}

fn assert_for_seeds(cases: u32) {
    let remaining = std::cell::Cell::new(0);
    for_seeds(cases, |seed| {
        remaining.set(remaining.get() + assert_lag_is_remaining(seed))
    });
    assert!(remaining.get() > 0, "no trial ended with a backlog");
}

#[test]
fn lag_equals_remaining_at_the_end_of_a_few_trials() {
    assert_for_seeds(16);
}

#[test]
#[ignore = "long"]
fn lag_equals_remaining_at_the_end_of_many_trials() {
    assert_for_seeds(200);
}
