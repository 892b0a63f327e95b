//! Tests of `trial drill`: starting from the cluster's actual state, sampling representative topics, and applying cures
//! as operations.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::Test;
use crate::drills::{cells, drill, items};
use crate::test_dir::{TestDir, unwrapped};

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    a_drill_does_not_pass_a_cluster_that_is_failing,
    #[ignore = "long"]
    a_drill_starts_from_a_shrunken_isr,
    #[ignore = "long"]
    a_weak_partition_of_an_internal_topic_fails_a_drill,
    #[ignore = "long"]
    a_drill_names_and_plans_the_topics_beyond_the_sample,
    the_offsets_topic_is_cured_by_a_reassignment_under_load,
    a_cure_names_the_others_that_it_needs,
    no_cure_breaks_a_compacted_topic,
    an_unclean_election_explains_a_loss_in_a_degraded_restart,
    a_baseline_passes_an_improvement_and_fails_the_opposite,
];

/// The output of `kafka-topics --describe` for a topic. Each partition is given as its leader, its replicas and its
/// ISR.
fn described(name: &str, min_isr: usize, partitions: &[(&str, &str, &str)]) -> String {
    let (count, factor) = (partitions.len(), partitions[0].1.split(',').count());
    let mut text = format!(
        "Topic: {name}\tPartitionCount: {count}\tReplicationFactor: {factor}\tConfigs: min.insync.replicas={min_isr}\n"
    );
    for (index, (leader, replicas, isr)) in partitions.iter().enumerate() {
        text += &format!("\tTopic: {name}\tPartition: {index}\tLeader: {leader}\tReplicas: {replicas}\tIsr: {isr}\n");
    }
    text
}

fn import(dir: &TestDir, file: &str, topics: &str) {
    dir.write("topics.txt", topics);
    dir.real(&format!("init {file} --from topics.txt --client java"))
        .ended(0);
}

fn a_drill_does_not_pass_a_cluster_that_is_failing(dir: &TestDir) {
    let partitions = [("1", "1,2,3", "1"), ("2", "2,3,1", "2,1"), ("none", "3,1,2", "3")];
    import(dir, "s.toml", &described("orders", 2, &partitions));
    let output = dir.real("drill s.toml --only no-failure --out out").ended(1);
    output
        .prints("failed: the cluster is failing already, in orders")
        .prints("no leader for orders/2")
        .prints("with acks=all to orders/0")
        .prints("no broker can be restarted now");
    dir.real("merge out --out merged").ended(1);

    import(dir, "healthy.toml", &described("orders", 2, &[("1", "1,2,3", "1,2,3")]));
    dir.real("drill healthy.toml --only no-failure --out base").ended(0);
    dir.real("drill s.toml --only no-failure --baseline base").ended(1);
}

fn a_weak_partition_of_an_internal_topic_fails_a_drill(dir: &TestDir) {
    let healthy = ("1", "1,2,3", "1,2,3");
    let orders = described("orders", 2, &[healthy]);
    for index in 0..2 {
        let mut partitions = [healthy, healthy];
        partitions[index].2 = "1,2";
        let file = format!("{index}.toml");
        import(
            dir,
            &file,
            &(orders.clone() + &described("__consumer_offsets", 2, &partitions)),
        );
        let output = dir
            .real(&format!("drill {file} --only broker-crash --no-cures"))
            .ended(1);
        output.prints(&format!("replicas of __consumer_offsets/{index} are out of sync"));
        assert!(!output.out.contains("Trial's model"), "{}", output.out);
    }
    import(
        dir,
        "t.toml",
        &(orders + &described("__transaction_state", 1, &[("2", "2", "2")])),
    );
    let output = dir.real("drill t.toml --only broker-crash").ended(1);
    output.prints("Cure: reassign __transaction_state to 3 replicas");
}

fn a_drill_starts_from_a_shrunken_isr(dir: &TestDir) {
    for (file, min_isr, exit) in [("tight.toml", 2, 1), ("loose.toml", 1, 0)] {
        let partitions = [("1", "1,2,3", "1,2"), ("3", "3,1,2", "3,1,2")];
        import(dir, file, &described("orders", min_isr, &partitions));
        let output = dir.real(&format!("drill {file} --only broker-crash")).ended(exit);
        if exit == 1 {
            output
                .prints("replicas of orders/0 are out of sync")
                .prints("broker 3 can be restarted now");
        }
    }
}

fn a_drill_names_and_plans_the_topics_beyond_the_sample(dir: &TestDir) {
    let cluster = |count: usize| {
        let topics = (0..count).map(|number| match number % 2 {
            0 => described(
                &format!("t{number:03}"),
                1,
                &[[("1", "1", "1"), ("2", "2", "2"), ("3", "3", "3")][number % 3]],
            ),
            _ => described(&format!("t{number:03}"), 2, &[("1", "1,2,3", "1,2,3")]),
        });
        topics.collect::<String>()
    };
    import(dir, "a.toml", &cluster(120));
    let results = dir
        .real("drill a.toml --only broker-crash --out a --json")
        .ended(1)
        .first_json();
    let weak = BTreeSet::from_iter((0..120).step_by(2).map(|number| format!("t{number:03}")));
    let harmed = cells(&results).filter(|cell| cell["harms"].is_array() && cell["subject"]["topic"].is_string());
    let name = |value: &Value| value["topic"].as_str().unwrap().to_owned();
    assert_eq!(BTreeSet::from_iter(harmed.map(|cell| name(&cell["subject"]))), weak);
    let operations = items(&results["procedures"]).flat_map(|procedure| items(&procedure["operations"]));
    let planned = operations.filter(|operation| operation["moves"][0]["to"][2].is_number());
    assert_eq!(BTreeSet::from_iter(planned.map(name)), weak);
    assert!(weak.iter().all(|topic| dir.text("a/drill.md").contains(topic)));
    dir.real("drill a/cured.toml --only broker-crash --no-cures").ended(0);

    import(dir, "b.toml", &cluster(121));
    let output = dir
        .real("drill b.toml --only broker-crash --no-cures --baseline a")
        .ended(1);
    output.prints("worse than the baseline for t120;");
}

fn the_offsets_topic_is_cured_by_a_reassignment_under_load(dir: &TestDir) {
    let weak = "--set cluster.config.offsets.topic.replication.factor=1 --set cluster.config.min.insync.replicas=1 \
                --set topics.0.config.min.insync.replicas=2 --set cluster.config.offsets.topic.num.partitions=3";
    let output = drill(dir, &format!("{weak} --only broker-crash --out out --json")).ended(1);
    assert!(unwrapped(&output.err).contains("Cure: reassign __consumer_offsets to 3 replicas, and only then"));
    let results = output.first_json();
    let folder = items(&results["rows"])
        .find_map(|row| row["cured_folder"].as_str())
        .unwrap();
    let rerun = dir.text(&format!("out/{folder}/scenario.toml"));
    assert!(rerun.contains("\"offsets.topic.replication.factor\" = 1"), "{rerun}");
    assert!(rerun.find("reassign").unwrap() < rerun.find("alter_config").unwrap());
}

fn a_cure_names_the_others_that_it_needs(dir: &TestDir) {
    let weak = "--set producers.0.config.acks=1 --set topics.0.replication_factor=2";
    let output = drill(dir, &format!("{weak} --only broker-crash")).ended(1);
    output.prints("[2] orders: acks=1. Cure: acks=all, enable.idempotence=true, with [1]");

    let scenario = "cluster = { version = '3.9', dedicated_controllers = 3 }
        topics = [{ name = 'clicks', config = { 'min.insync.replicas' = 1 } }, { name = 'orders', config = { 'min.insync.replicas' = 2 } }]";
    dir.write("old.toml", scenario);
    let output = dir.real("drill old.toml --only lag-and-disk-loss").ended(0);
    output.prints("Cure: min.insync.replicas=2, with [2]");
}

fn no_cure_breaks_a_compacted_topic(dir: &TestDir) {
    let busy = "--set workers.0.processing=220ms --only double-load,hot-key --out out";
    let output = drill(dir, busy).ended(0);
    output
        .prints("6 members and 6 partitions")
        .prints("keys move to other partitions");
    let output = drill(dir, &format!("{busy} --set topics.0.config.cleanup.policy=compact")).ended(0);
    output.prints("beyond the reach of compaction");
    assert!(!output.out.contains("Cure:") && !dir.0.join("out/cured.toml").exists());
}

fn an_unclean_election_explains_a_loss_in_a_degraded_restart(dir: &TestDir) {
    let scenario = "cluster = { version = '4.4', brokers = 2, dedicated_controllers = 3 }
        topics = [{ name = 'orders', replicas = [[1, 2]], config = { 'unclean.leader.election.enable' = true } }]
        producers = [{ name = 'app', topic = 'orders', rate = 10 }]";
    dir.write("s.toml", scenario);
    let mut losses = 0;
    for seed in 0..4 {
        let output = dir.real(&format!("drill s.toml --only degraded-restart --seed {seed}"));
        if output.out.contains("loss [") {
            output.prints("Cure: unclean.leader.election.enable=false");
            losses += 1;
        }
    }
    assert!(losses > 0);
}

fn a_baseline_passes_an_improvement_and_fails_the_opposite(dir: &TestDir) {
    let slow = |timeout: u32| format!("--only consumer-crash --set workers.0.consumer.session.timeout.ms={timeout}");
    drill(dir, &format!("{} --no-cures --out a", slow(180_000))).ended(0);
    drill(dir, &format!("{} --baseline a", slow(120_000)))
        .ended(0)
        .prints("known slow");
    drill(dir, &format!("{} --baseline a --no-cures", slow(240_000))).ended(1);
}
