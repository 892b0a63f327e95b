//! KEDA's `ScaledObject`.

use core::time::Duration;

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

fn scenario_of(import: &Import) -> Scenario {
    parse("test", "test.toml", &import.scenario).unwrap().scenario
}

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
