//! Tests of weaknesses that no trial can show: each is reported, and the report disappears once it is cured.

use super::*;

fn risks(name: &str, text: &str) -> String {
    imported(&[(name, text)]).1.described.risks.join("\n")
}

#[track_caller]
fn assert_only_weak_has(words: &str, name: &str, weak: &str, sound: &str) {
    assert!(risks(name, weak).contains(words), "{}", risks(name, weak));
    assert!(!risks(name, sound).contains(words), "{}", risks(name, sound));
}

#[test]
fn properties_show_the_risks_of_their_nodes() {
    let voters = "controller.quorum.voters=1@a:1,2@b:1,3@c:1";
    for (words, weak, sound) in [
        (
            "only 1 server",
            "zookeeper.connect=z:2181/kafka",
            "zookeeper.connect=x,y,z",
        ),
        ("only 2 servers", "zookeeper.connect=x,y", "zookeeper.connect=x,y,z"),
        ("in /tmp", "metadata.log.dir=/tmp/meta", "metadata.log.dir=/meta"),
        ("in /tmp", "log.dirs=/data,/tmp/kafka-logs", "log.dirs=/data/tmp/kafka"),
        (
            "also controllers",
            &format!("process.roles=broker,controller\n{voters}"),
            &format!("process.roles=broker\n{voters}"),
        ),
    ] {
        let [weak, sound] = [weak, sound].map(|text| format!("num.partitions=2\n{text}"));
        assert_only_weak_has(words, "server.properties", &weak, &sound);
    }
}

#[test]
fn the_brokers_of_zookeeper_are_no_voters() {
    let files = [1, 2].map(|id| format!("broker.id={id}\nzookeeper.connect=x,y,z"));
    let cluster = imported(&[("1.properties", &files[0]), ("2.properties", &files[1])])
        .1
        .cluster;
    assert_eq!((cluster.brokers, cluster.dedicated_controllers), (2, 3));
}

#[test]
fn compose_shows_what_stays_down_and_what_has_one_replica() {
    let compose = |keys: &str, factor: u32| {
        format!(
            "services:\n  kafka: {{ image: apache/kafka, {keys} }}\n  \
             connect: {{ image: connect, environment: [CONNECT_OFFSET_STORAGE_REPLICATION_FACTOR={factor}, WEB_REPLICAS=1] }}"
        )
    };
    for (weak, sound) in [
        ("hostname: kafka", "restart: unless-stopped"),
        ("restart: 'no'", "restart: on-failure"),
        (
            "deploy: { restart_policy: { condition: none } }",
            "deploy: { restart_policy: { delay: 5s } }",
        ),
    ] {
        assert_only_weak_has(
            "nothing restarts kafka ",
            "compose.yml",
            &compose(weak, 3),
            &compose(sound, 3),
        );
    }
    let [weak, sound] = [1, 3].map(|factor| compose("restart: always", factor));
    assert_only_weak_has("connect creates topics with one replica", "compose.yml", &weak, &sound);
}

#[test]
fn strimzi_shows_pods_that_may_fail_together() {
    let kafka = |keys: &str| format!("kind: Kafka\nspec: {{ kafka: {{ replicas: 3, {keys} }} }}\n");
    let affinity = |strength: &str| {
        let term = "topologyKey: host, labelSelector: { matchLabels: { strimzi.io/cluster: shop } }";
        let terms = format!("{strength}DuringSchedulingIgnoredDuringExecution: [{{ {term} }}]");
        format!("template: {{ pod: {{ affinity: {{ podAntiAffinity: {{ {terms} }} }} }} }}")
    };
    let spread = |otherwise: &str| {
        format!("template: {{ pod: {{ topologySpreadConstraints: [{{ whenUnsatisfiable: {otherwise} }}] }} }}")
    };
    let budget = |pods: u32| format!("template: {{ podDisruptionBudget: {{ maxUnavailable: {pods} }} }}");
    let claim = |deletes: bool| format!("storage: {{ type: persistent-claim, deleteClaim: {deletes} }}");
    for (words, weak, sound) in [
        ("only preferred", affinity("preferred"), affinity("required")),
        (
            "only other pods",
            affinity("required").replace("strimzi.io/cluster", "app"),
            affinity("required"),
        ),
        ("no anti-affinity", spread("ScheduleAnyway"), spread("DoNotSchedule")),
        (
            "no anti-affinity",
            spread("DoNotSchedule, maxSkew: 3"),
            spread("DoNotSchedule, maxSkew: 1"),
        ),
        ("evict 2 pods", budget(2), budget(1)),
        ("deleteClaim", claim(true), claim(false)),
    ] {
        assert_only_weak_has(words, "k.yaml", &kafka(&weak), &kafka(&sound));
    }
    let with_pool = |keys: &str| {
        let pool = format!("kind: KafkaNodePool\nspec: {{ replicas: 3, roles: [broker], {keys} }}");
        format!("{}---\n{pool}", kafka(&affinity("required")))
    };
    let (replacing, inheriting) = (with_pool("template: { pod: {} }"), with_pool("resources: {}"));
    assert_only_weak_has("no anti-affinity", "k.yaml", &replacing, &inheriting);
    let merging = with_pool("template: { persistentVolumeClaim: {} }");
    assert_only_weak_has("no anti-affinity", "k.yaml", &replacing, &merging);
}

#[test]
fn strimzi_counts_the_servers_of_zookeeper() {
    let [weak, sound] = [1, 3].map(|servers| {
        format!("kind: Kafka\nspec: {{ kafka: {{ replicas: 3 }}, zookeeper: {{ replicas: {servers} }} }}")
    });
    assert_only_weak_has("lists only 1 server", "k.yaml", &weak, &sound);
    assert_only_weak_has("pods of ZooKeeper may share", "k.yaml", &sound, &weak);
}
