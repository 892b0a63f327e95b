//! Tests of importing KEDA's `ScaledObject`.

use core::time::Duration;

use sim_scenario::scenario::described::Provenance;

use super::*;

const SCALED_OBJECT: &str = "\
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
spec:
  scaleTargetRef: { name: judge }
  minReplicaCount: 3
  maxReplicaCount: 9
  pollingInterval: 5
  fallback: { failureThreshold: 3, replicas: 6 }
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        scaleDown:
          stabilizationWindowSeconds: 60
          policies: [{ type: Pods, value: 1, periodSeconds: 30 }]
  triggers:
    - type: kafka
      metadata:
        bootstrapServers: kafka:9092
        consumerGroup: judges
        topic: submissions
        lagThreshold: '50'
        excludePersistentLag: 'true'
        password: hunter2
    - type: cpu
---
kind: Deployment
metadata: { name: judge }
spec: { template: { spec: { terminationGracePeriodSeconds: 120 } } }
";

#[test]
fn a_scaled_object_scales_the_consumer_of_its_group() {
    let consumer = ("consumer.properties", "group.id=judges\nmax.poll.records=7\n");
    for files in [
        &[("keda.yaml", SCALED_OBJECT)][..],
        &[("keda.yaml", SCALED_OBJECT), consumer],
    ] {
        let import = try_import(files).unwrap();
        let scenario = scenario_of(&import);
        let [workers] = &scenario.workers[..] else {
            panic!("{}", import.scenario)
        };
        assert_eq!((&*workers.group, workers.count), ("judges", 3));
        assert_eq!(workers.topics, ["submissions"]);
        assert_eq!(workers.consumer.max_poll_records == 7, files.len() == 2);
        let autoscale = workers.autoscale.as_ref().unwrap();
        assert_eq!((autoscale.lag_threshold, autoscale.max_replica_count), (50, 9));
        assert_eq!(autoscale.polling_interval, Duration::from_secs(5));
        assert_eq!(autoscale.grace_seconds, 120);
        assert!(autoscale.exclude_persistent_lag);
        assert_eq!(autoscale.scale_down.as_ref().unwrap().policies[0].period_seconds, 30);
        assert!(!import.scenario.contains("hunter2"));
        let warnings = Vec::from_iter(import.warnings.iter().map(|warning| &*warning.text));
        for left_out in ["left out this `cpu` trigger", "left out `spec.fallback`"] {
            assert!(warnings.contains(&left_out), "{warnings:?}");
        }
    }
}

#[test]
fn a_contradiction_is_reported_at_its_line() {
    let text = SCALED_OBJECT.replace("maxReplicaCount: 9", "maxReplicaCount: 2");
    let errors = try_import(&[("keda.yaml", &text)]).unwrap_err();
    assert_eq!(errors[0].location, "keda.yaml:5");
    assert!(errors[0].text.contains("above `maxReplicaCount`"), "{errors:?}");
}

#[test]
fn a_pause_and_a_misspelt_key_are_not_dropped_silently() {
    let text = SCALED_OBJECT
        .replace(
            "kind: ScaledObject",
            "kind: ScaledObject\nmetadata: { annotations: { autoscaling.keda.sh/paused-replicas: '0' } }",
        )
        .replace("lagThreshold", "lagTreshold");
    let import = try_import(&[("keda.yaml", &text)]).unwrap();
    let warnings = format!("{:?}", import.warnings);
    assert!(warnings.contains("did you mean `lagThreshold`?"), "{warnings}");
    assert!(!warnings.contains("password"), "{warnings}");
    let not_checked = scenario_of(&import).described.not_checked;
    assert!(
        not_checked.iter().any(|line| line.contains("paused-replicas")),
        "{not_checked:?}"
    );
}

const GROUP: &str = "bootstrapServers: 'kafka:9092', consumerGroup: billing";

/// `spec` and `trigger` end with a comma, unless they are empty.
fn object(spec: &str, trigger: &str, metadata: &str) -> String {
    format!(
        "kind: ScaledObject\nmetadata: {{ name: billing, namespace: shop }}\n\
         spec: {{ scaleTargetRef: {{ name: billing }}, {spec}\n  triggers: [{{ {trigger} metadata: {{ {metadata} }} }}] }}\n"
    )
}

fn kafka(spec: &str, metadata: &str) -> String {
    object(spec, "type: kafka,", &format!("{GROUP}, {metadata}"))
}

fn apache_kafka(spec: &str, metadata: &str) -> String {
    kafka(spec, metadata).replace("type: kafka", "type: apache-kafka")
}

fn deployment(replicas: u32) -> String {
    format!(
        "apiVersion: apps/v1\nkind: Deployment\nmetadata: {{ name: billing }}\nspec:\n  replicas: {replicas}\n  template:\n    \
         spec:\n      terminationGracePeriodSeconds: 5\n      containers: [{{ env: [{{ name: TOPIC, value: orders }}] }}]\n"
    )
}

fn warnings(files: &[(&str, &str)]) -> String {
    lines(&imported(files).0.warnings).join("\n")
}

#[test]
fn what_keda_refuses_is_an_error() {
    let hpa = "kind: HorizontalPodAutoscaler\nspec: { scaleTargetRef: { kind: Deployment, name: billing } }";
    let (limited, even) = (
        "limitToPartitionsWithLag: 't'",
        "ensureEvenDistributionOfPartitions: 'True'",
    );
    let plain = kafka("", "");
    for (text, reason) in [
        (kafka("", limited), "without a `topic`"),
        (apache_kafka("", limited), "without a `topic`"),
        (kafka("", even), "without a `topic`"),
        (kafka("", &format!("topic: '', {even}")), "without a `topic`"),
        (kafka("", &format!("topic: t, {even}, {limited}")), "together with"),
        (kafka("", "fullMetadata: 'false'"), "without a `topic`"),
        (kafka("", "lagThreshold: 5"), "no string"),
        (kafka("", "allowIdleConsumers: true"), "no string"),
        (kafka("", "lagThreshold: '05'"), "`lagThreshold`"),
        (kafka("", "lagThreshold: '0'"), "`lagThreshold`"),
        (kafka("", "allowIdleConsumers: 'yes'"), "`allowIdleConsumers`"),
        (kafka("", "offsetResetPolicy: Earliest"), "`offsetResetPolicy`"),
        (kafka("", "tls: 'true'"), "`tls`"),
        (kafka("", "version: '3.9'"), "`version`"),
        (
            kafka("", "topic: t, partitionLimitation: '1-2-3'"),
            "`partitionLimitation`",
        ),
        (kafka("", "topic: 'a,b'"), "no topic of this name"),
        (kafka("", "sasl: plaintext"), "without credentials"),
        (apache_kafka("", "sasl: oauthbearer"), "`sasl`"),
        (
            object("", "type: kafka,", "consumerGroup: billing"),
            "`bootstrapServers`",
        ),
        (
            object("", "type: kafka, metricType: Utilization,", GROUP),
            "`metricType`",
        ),
        (kafka("minReplicaCount: '1',", ""), "`minReplicaCount`"),
        (kafka("cooldownPeriod: 5m,", ""), "`cooldownPeriod`"),
        (kafka("idleReplicaCount: 0,", ""), "`idleReplicaCount`"),
        (kafka("fallback: { replicas: 2 },", ""), "`fallback`"),
        (
            plain.replace("scaleTargetRef: { name: billing },", ""),
            "without a target",
        ),
        (plain.replacen("billing", &"b".repeat(64), 1), "63 characters"),
        (format!("{plain}---\n{hpa}"), "a second autoscaler"),
        (
            format!("{plain}---\n{}", plain.replacen("billing", "other", 1)),
            "a second autoscaler",
        ),
    ] {
        let errors = lines(&try_import(&[("keda.yaml", &text)]).expect_err(&text));
        assert!(
            errors[0].starts_with("keda.yaml:") && errors[0].contains(reason),
            "{text}{errors:?}"
        );
    }
}

#[test]
fn what_keda_accepts_is_imported() {
    let (limited, even) = (
        "limitToPartitionsWithLag: '1'",
        "ensureEvenDistributionOfPartitions: 'T'",
    );
    let text = apache_kafka(
        "",
        &format!("topic: 'a, b', {limited}, {even}, lagThreshold: ' 7', tls: ''"),
    );
    let (import, scenario) = imported(&[("keda.yaml", &text)]);
    assert!(import.warnings.is_empty(), "{:?}", import.warnings);
    let autoscale = scenario.workers[0].autoscale.as_ref().unwrap();
    assert!(autoscale.limit_to_partitions_with_lag && autoscale.ensure_even_distribution);
    assert_eq!(autoscale.lag_threshold, 7);
    assert_eq!(Vec::from_iter(scenario.workers[0].scaled_topics()), ["a", "b"]);
}

#[test]
fn an_apache_kafka_trigger_without_a_topic_is_warned_of() {
    let warned = |text: String| warnings(&[("keda.yaml", &text)]);
    assert!(warned(apache_kafka("", "")).contains("`billing` never leaves zero workers"));
    assert!(warned(apache_kafka("minReplicaCount: 1,", "")).ends_with("every topic in the cluster"));
    assert_eq!(warned(kafka("", "")), "");
}

#[test]
fn a_topic_from_a_variable_is_read_from_the_deployment_or_left_out() {
    let text = kafka("", "topicFromEnv: TOPIC, limitToPartitionsWithLag: 'true'").replace(
        "namespace: shop",
        "annotations: { autoscaling.keda.sh/force-activation: 'true' }",
    );
    let alone = warnings(&[("keda.yaml", &text)]);
    for key in [
        "topicFromEnv",
        "limitToPartitionsWithLag",
        "autoscaling.keda.sh/force-activation",
    ] {
        assert!(alone.contains(&format!("left out `{key}`")), "{alone}");
    }
    let (_, scenario) = imported(&[("keda.yaml", &text), ("app.yaml", &deployment(1))]);
    let autoscale = scenario.workers[0].autoscale.as_ref().unwrap();
    assert_eq!(autoscale.topic.as_deref(), Some("orders"));
    assert!(autoscale.limit_to_partitions_with_lag);
}

/// Imports `files`, and returns (worker count, how it was derived, where it came from, grace period in seconds).
fn pods(files: &[(&str, &str)], is_from_folder: bool) -> (u32, Provenance, Option<String>, u32) {
    let scenario = scenario_of(&import(&sources(files, is_from_folder), ".", ALONE).unwrap());
    let mut origins = scenario.described.origins.iter();
    let origin = origins
        .find(|origin| origin.setting.as_deref() == Some("count"))
        .unwrap();
    let workers = &scenario.workers[0];
    let grace = workers.autoscale.as_ref().unwrap().grace_seconds;
    (workers.count, origin.how, origin.at.clone(), grace)
}

#[test]
fn the_deployment_may_be_in_any_file() {
    let object = kafka("minReplicaCount: 1, maxReplicaCount: 3,", "topic: orders");
    let listed = format!("kind: List\nitems:\n- {}", deployment(2).replace('\n', "\n  "));
    for is_from_folder in [false, true] {
        let with = |text: &str| pods(&[("app.yaml", text), ("keda.yaml", &object)], is_from_folder);
        assert_eq!(
            with(&deployment(2)),
            (2, Provenance::Stated, Some("app.yaml:5".into()), 5)
        );
        assert_eq!(with(&listed), (2, Provenance::Stated, Some("app.yaml:7".into()), 5));
        assert_eq!(with(&deployment(9)), (3, Provenance::Assumed, None, 5));
        assert_eq!(with(&deployment(0)), (1, Provenance::Assumed, None, 5));
    }
    assert_eq!(
        pods(&[("keda.yaml", &object)], false),
        (1, Provenance::Assumed, None, 30)
    );
    let overlays = [
        ("a.yaml", &*deployment(2)),
        ("b.yaml", &deployment(3)),
        ("keda.yaml", &object),
    ];
    assert_eq!(pods(&overlays, true), (1, Provenance::Assumed, None, 5));
}

#[test]
fn another_workload_is_not_the_target() {
    let object = kafka("", "topic: orders");
    for (from, to) in [
        ("name: billing", "name: web"),
        ("name: billing", "name: billing, namespace: staging"),
        ("Deployment", "StatefulSet"),
    ] {
        let files = [("app.yaml", &*deployment(2).replace(from, to)), ("keda.yaml", &object)];
        assert_eq!(pods(&files, true), (1, Provenance::Assumed, None, 30), "{to}");
        assert_eq!(try_import(&files).unwrap_err()[0].location, "app.yaml");
    }
}

#[test]
fn a_maximum_above_the_partitions_is_warned_of() {
    let topic = "kind: KafkaTopic\nmetadata: { name: orders }\nspec: { partitions: 3 }";
    let warned = |spec| warnings(&[("keda.yaml", &kafka(spec, "topic: orders")), ("topic.yaml", topic)]);
    assert!(warned("maxReplicaCount: 5,").starts_with("keda.yaml:3: `maxReplicaCount` is 5"));
    assert_eq!([warned("maxReplicaCount: 3,"), warned("")], ["", ""]);
}
