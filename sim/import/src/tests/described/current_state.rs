//! Tests of what an import records about a running cluster's current state, and about the topics and groups outside its
//! sample.

use sim_scenario::scenario::described::DescribedTopic;

use super::*;

const LOG_DIRS: &str = include_str!("log-dirs.txt");

fn entry<'a>(scenario: &'a Scenario, name: &str) -> &'a DescribedTopic {
    scenario
        .described
        .topics
        .iter()
        .find(|topic| topic.name == name)
        .expect(name)
}

fn warnings(text: &str) -> Vec<String> {
    lines(&imported(&[("f", text)]).0.warnings)
}

#[test]
fn a_healthy_cluster_needs_no_description() {
    let (import, mut scenario) = imported(&SHOP);
    assert!(scenario.described.risks.pop().unwrap().contains("also controllers"));
    scenario.described.origins.clear();
    assert_eq!(scenario.described, Default::default());
    assert_eq!(import.warnings, []);
    assert!(scenario.producers.iter().all(|producers| producers.assumed_rate));
}

#[test]
fn a_degraded_cluster_gets_warnings_that_name_its_partitions() {
    let text = listing("orders", "min.insync.replicas=2", &["1,2,3", "2,3,1", "3,1,2", "1,3,2"])
        .replace("Isr: 1,2,3", "Isr: 1")
        .replace("Isr: 2,3,1", "Isr: 2,1")
        .replace("Leader: 3", "Leader: none")
        .replace("Isr: 3,1,2", "Isr: 3");
    assert_eq!(
        warnings(&text),
        [
            "f:4: the cluster is already degraded; without a leader: orders/2",
            "f:2: the cluster is already degraded; below min.insync.replicas: orders/0",
            "f:3: the cluster is already degraded; under-replicated: orders/1",
        ]
    );
    let scenario = pasted(&text);
    let orders = entry(&scenario, "orders");
    assert_eq!(orders.isr, [vec![1], vec![2, 1], vec![3], vec![1, 3, 2]]);
    assert_eq!(orders.offline, [2]);
    assert!(scenario.described.not_checked.is_empty());
}

#[test]
fn real_output_of_a_degraded_cluster_keeps_its_state() {
    let scenario = pasted(include_str!("degraded.txt"));
    assert_eq!(topic(&scenario, "audit-log").replicas, [[103], [103]]);
    let audit = entry(&scenario, "audit-log");
    assert_eq!(audit.replicas, [[103], [101]]);
    assert_eq!(audit.isr, [vec![], vec![101]]);
    assert!(audit.offline == [0] && audit.reassigning);
    assert_eq!(entry(&scenario, "__consumer_offsets").isr[4], [102, 101]);
}

#[test]
fn a_replica_that_is_being_added_is_not_missing() {
    let moving = "Replicas: 1,2,4,3\tIsr: 1,2,3\tAdding Replicas: 4\tRemoving Replicas: 3";
    let text = listing("a", "", &["1,2,3"]).replace("Replicas: 1,2,3\tIsr: 1,2,3", moving);
    let scenario = pasted(&text);
    assert_eq!(scenario.topics[0].replicas, [[1, 2, 4]]);
    assert!(entry(&scenario, "a").reassigning && !scenario.described.is_degraded());
    assert!(pasted(&text.replace("Isr: 1,2,3", "Isr: 1,2")).described.is_degraded());
}

#[test]
fn observers_are_no_replicas_of_a_trial() {
    let observed = |version: u32, isr: &str| {
        let placement = format!(
            r#"confluent.placement.constraints={{"version":{version},"replicas":[{{"count":2}}],"observers":[{{"count":2}}]}}"#
        );
        listing("a", &format!("min.insync.replicas=2,{placement}"), &["1,2,3,4"])
            .replace("Isr: 1,2,3,4", &format!("Isr: {isr}\tOffline: \tObservers: 3,4"))
    };
    let scenario = pasted(&observed(1, "1,2"));
    assert_eq!(scenario.topics[0].replicas, [[1, 2]]);
    assert_eq!(entry(&scenario, "a").observers, [[3, 4]]);
    assert!(warnings(&observed(1, "1,2")).is_empty());
    assert!(pasted(&observed(1, "1")).described.is_degraded());
    assert!(pasted(&observed(2, "1,2")).described.not_checked[0].contains("automatic promotion"));

    // Apache Kafka's tool does not show which replicas are observers.
    let hidden = pasted(&observed(1, "1,2").replace("\tOffline: \tObservers: 3,4", ""));
    assert!(hidden.described.not_checked[0].contains("confluent.placement.constraints"));
}

#[test]
fn each_topic_and_group_outside_the_sample_names_one_like_it() {
    let mut text = String::new();
    for index in 0..300 {
        let replicas = if index % 5 == 0 { "1" } else { "1,2,3" };
        text += &listing(
            &format!("t{index}"),
            &format!("min.insync.replicas={}", 1 + index % 2),
            &[replicas; 2],
        );
    }
    text = text.replace("t299\tPartition: 1\tLeader: 1", "t299\tPartition: 1\tLeader: none");
    text += "GROUP TOPIC PARTITION CURRENT-OFFSET LOG-END-OFFSET LAG CONSUMER-ID HOST CLIENT-ID\n";
    for (index, partition) in (0..100).flat_map(|index| [(index, 0), (index, 1)]) {
        text += &format!(
            "g{index} t{index} {partition} 5 5 0 m{} /10.0.0.1 app\n",
            partition * (index % 2)
        );
    }
    let scenario = pasted(&text);
    assert_eq!(scenario.described.not_checked, [""; 0]);
    assert_eq!((scenario.topics.len(), scenario.described.topics.len()), (50, 250));
    for other in &scenario.described.topics {
        let index: u32 = other.name[1..].parse().unwrap();
        let like = topic(&scenario, other.like.as_deref().unwrap());
        assert_eq!(like.config.min_insync_replicas, 1 + index % 2);
        assert_eq!(other.replicas, [&like.replicas[0][..]; 2]);
    }
    assert_eq!(entry(&scenario, "t299").offline, [1]);

    assert_eq!(scenario.workers.len() + scenario.described.groups.len(), 100);
    for other in &scenario.described.groups {
        let index: u32 = other.name[1..].parse().unwrap();
        let like = scenario
            .workers
            .iter()
            .find(|workers| workers.group == other.like)
            .unwrap();
        assert_eq!((like.count, &other.topics), (1 + index % 2, &vec![format!("t{index}")]));
    }
}

#[test]
fn a_topic_that_loses_partitions_to_the_sample_keeps_their_state() {
    let text = listing("a", "", &["1,2"; 900]).replace("899\tLeader: 1", "899\tLeader: -1");
    let scenario = pasted(&text);
    assert_eq!(scenario.topics[0].partitions, 600);
    let full = entry(&scenario, "a");
    assert_eq!((full.replicas.len(), &full.offline[..]), (900, &[899][..]));
}

#[test]
fn log_dirs_give_what_each_broker_stores() {
    let pool = "kind: Kafka\nspec: { kafka: { replicas: 1, storage: { type: persistent-claim, size: 1Gi } } }\n\
                status: { nodeIds: [1] }";
    let formatted = LOG_DIRS.replace("{\"", "{\n  \"").replace(",\"", ",\n  \"");
    for text in [LOG_DIRS, formatted.as_str()] {
        let described = imported(&[("k.yaml", pool), ("f", text)]).1.described;
        let disks = Vec::from_iter(described.disks.iter().map(|disk| (disk.broker, disk.size, disk.used)));
        assert_eq!(disks, [(1, Some(1 << 30), Some(2_205))]);
        assert!(!described.is_degraded() && described.not_checked.is_empty());
    }
    let failed = LOG_DIRS.replacen("null", "\"org.apache.kafka.common.errors.KafkaStorageException\"", 1);
    assert!(pasted(&failed).described.disks[0].offline);
    assert!(warnings(&failed)[0].ends_with("with a failed log directory: broker 1"));

    let unchecked = pasted(&LOG_DIRS.replace("page-views-1", "other-0"))
        .described
        .not_checked;
    assert!(unchecked[0].contains("lacks some replicas") && unchecked[1].contains("lacks other"));
}

#[test]
fn eligible_leader_replicas_are_off_where_the_outputs_rule_them_out() {
    let level = |text: &str| {
        let scenario = pasted(&text.replace("Isr: 1,2", "Isr: 1,2\tElr: \tLastKnownElr: "));
        let level = scenario.cluster.config.eligible_leader_replicas_version;
        assert_eq!(assumes(&scenario, "eligible leader replicas are on"), level == 1);
        level
    };
    let with_min_isr = listing("a", "min.insync.replicas=2", &["1,2"]);
    let older = "Dynamic configs for broker 1 are:\n inter.broker.protocol.version=3.9-IV0 sensitive=false synonyms={}";
    assert_eq!(level(&with_min_isr), 1);
    assert_eq!(level(&(listing("b", "", &["1,2"]) + &with_min_isr)), 0);
    assert_eq!(level(&(with_min_isr + older)), 0);
}

#[test]
fn settings_that_the_tools_hide_are_assumed_by_name() {
    let topics = listing("a", "", &["101,102"]);
    let controller = "process.roles=controller\nunclean.leader.election.enable=true";
    assert!(assumes(&pasted(&topics), "retention.ms is 7 days for a"));
    assert!(!assumes(&pasted(&format!("{topics}{BROKERS}")), "retention.ms"));
    assert!(!assumes(
        &pasted(&listing("a", "retention.ms=1000", &["1"])),
        "retention.ms"
    ));

    assert!(assumes(&pasted(&topics), "unclean elections"));
    assert!(!assumes(
        &imported(&[("f", &topics), ("c", controller)]).1,
        "unclean elections"
    ));
    assert!(!assumes(&imported(&SHOP).1, "unclean elections"));
}

#[test]
fn members_are_counted_whatever_their_ids_and_hosts_look_like() {
    for host in ["/10.0.0.7", "app.internal/10.0.0.7", "/0:0:0:0:0:0:0:1", "10.0.0.7"] {
        let mut offsets =
            "GROUP TOPIC PARTITION CURRENT-OFFSET LOG-END-OFFSET LAG CONSUMER-ID HOST CLIENT-ID\n".to_owned();
        let mut members = "GROUP CONSUMER-ID HOST CLIENT-ID #PARTITIONS\n".to_owned();
        for (index, id) in ["/Vi4SMwZTt6bocGjjzL7Iw", "LYeYN39b/vWt0I8LWtxihw", "my /app-1"]
            .iter()
            .enumerate()
        {
            offsets += &format!("billing orders {index} 5 5 0 {id} {host} rdkafka\n");
            members += &format!("billing {id} {host} rdkafka 1\n");
        }
        for table in [offsets, members] {
            let workers = &pasted(&table).workers[0];
            assert_eq!(
                (workers.count, workers.consumer.trial_client.name()),
                (3, "librdkafka"),
                "{table}"
            );
        }
    }
}

const BEHIND: &str = "\
GROUP    TOPIC   PARTITION  CURRENT-OFFSET  LOG-END-OFFSET  LAG    CONSUMER-ID  HOST        CLIENT-ID
billing  orders  0          81000           90000           9000   a-1          /192.0.2.1  a
billing  orders  1          -               70000           -      a-1          /192.0.2.1  a
billing  usage   0          50000           70000           20000  a-2          /192.0.2.2  a
billing  usage   1          60000           80300           20300  a-3          /192.0.2.3  a

GROUP    TOPIC   PARTITION  CURRENT-OFFSET  LOG-END-OFFSET  LAG    CONSUMER-ID  HOST        CLIENT-ID
audit    orders  0          89993           90000           7      -            -           -
audit    orders  1          70009           70000           -9     -            -           -
audit    usage   0          70000           70000           0      -            -           -
";

#[test]
fn a_lag_is_kept_with_what_could_reduce_it() {
    let expected = "billing was 40,300 records behind on usage, which already has a member for each partition, so more \
                    members cannot help; billing was 9,000 records behind on orders; audit was 7 records behind on \
                    orders, which no member reads. Trials start without lag";
    for text in [BEHIND.to_owned(), format!("{BEHIND}\n{BEHIND}")] {
        let (import, scenario) = imported(&[("groups.txt", &text)]);
        assert_eq!(scenario.described.lags.len(), 3);
        assert_eq!(scenario.described.backlog().unwrap(), expected);
        assert!(import.summary.contains(&format!("lag: {expected}")));
    }
    assert_eq!(pasted(GROUPS).described.backlog(), None);
}

#[test]
fn only_the_members_that_an_output_shows_are_stated() {
    use sim_scenario::scenario::described::Provenance;

    let origins = pasted(BEHIND).described.origins.into_iter();
    let counts = origins.filter(|origin| origin.setting.as_deref() == Some("count"));
    assert_eq!(
        Vec::from_iter(counts.map(|origin| (origin.consumer.unwrap(), origin.how))),
        [
            ("audit".into(), Provenance::Assumed),
            ("billing".into(), Provenance::Stated)
        ]
    );
}
