//! `autoscale` of workers: the Kafka scalers of KEDA 2.21, and the HorizontalPodAutoscaler that they feed.
//!
//! The keys are spelled as in a `ScaledObject`, so that users can copy them.

use core::time::Duration;

use crate::toml_file::keys::Section;
use crate::toml_file::section::{Binding, flag, section, value};
use crate::toml_file::writer::text;

/// The KEDA trigger type that uses kafka-go. The `kafka` type uses sarama.
const APACHE_KAFKA: &str = "apache-kafka";

section! {
    /// How the number of workers follows their group's lag.
    pub struct Autoscale is AUTOSCALE {
        name: "workers.autoscale",
        meaning: "the settings of a KEDA `ScaledObject`",
        rules: &[],
    }

    trigger: &'static str,
        key("type", Word(&["kafka", APACHE_KAFKA]), Value("\"kafka\""), "the type of KEDA trigger");
    lag_threshold: u64,
        key("lagThreshold", Whole(1, 1_000_000_000), Value("10"), "the target lag per worker");
    activation_lag_threshold: u64,
        key("activationLagThreshold", Whole(0, 1_000_000_000), Value("0"),
            "a group with no workers is scaled up when its lag exceeds this");
    min_replica_count: u32,
        key("minReplicaCount", Whole(0, 1_000), Value("0"), "the minimum number of workers");
    max_replica_count: u32,
        key("maxReplicaCount", Whole(1, 1_000), Value("100"), "the maximum number of workers");
    polling_interval: Duration,
        key("pollingInterval", PositiveDuration, Value("\"30s\""),
            "how often KEDA decides whether to scale from or to zero workers");
    cooldown_period: Duration,
        key("cooldownPeriod", Duration, Value("\"5m\""), "how long the group must be idle before it is scaled to zero");
    topic: Option<String>,
        key("topic", String, Words("all topics with committed offsets"), "the topic whose lag counts");
    /// Whether `offsetResetPolicy` is `earliest`.
    resets_to_earliest: bool => value(
        |value| Some(value.word()? == "earliest"),
        |is_earliest| Some(text(if *is_earliest { "earliest" } else { "latest" })),
    ),
        key("offsetResetPolicy", Word(&["latest", "earliest"]), Value("\"latest\""),
            "the lag of a partition without a committed offset: 1 with `latest`, or all its records with `earliest`");
    scale_to_zero_on_invalid_offset: bool => flag(),
        key("scaleToZeroOnInvalidOffset", Boolean, Value("false"),
            "a partition without a committed offset has no lag, whatever `offsetResetPolicy` says");
    allow_idle_consumers: bool => flag(),
        key("allowIdleConsumers", Boolean, Value("false"), "allows more workers than partitions");
    exclude_persistent_lag: bool => flag(),
        key("excludePersistentLag", Boolean, Value("false"), "ignores partitions whose committed offset has not moved");
    limit_to_partitions_with_lag: bool => flag(),
        key("limitToPartitionsWithLag", Boolean, Value("false"),
            "allows no more workers than there are partitions with lag");
    ensure_even_distribution: bool => flag(),
        key("ensureEvenDistributionOfPartitions", Boolean, Value("false"),
            "chooses a number of workers that divides the partitions evenly");
    scale_up: Option<ScalingRules> => rules(),
        key("scaleUp", Table(&SCALE_UP), Words("none"),
            "limits on scaling up, as in the `behavior` of a Kubernetes autoscaler. Without `scaleUp` and `scaleDown`, \
             one step can double the workers or raise them to 4, whichever is more");
    scale_down: Option<ScalingRules> => rules(),
        key("scaleDown", Table(&SCALE_DOWN), Words("none"), "limits on scaling down");
    startup_delay: Duration,
        key("startupDelay", Duration, Value("\"10s\""), "how long a new worker takes to start");
    grace_seconds: u32,
        key("terminationGracePeriodSeconds", Whole(0, 86_400), Value("30"),
            "a worker that is asked to stop is killed after this many seconds");
}

section! {
    /// How fast Kubernetes changes the number of workers in one direction.
    pub struct ScalingRules is SCALE_UP {
        name: "workers.autoscale.scaleUp",
        meaning: "limits on scaling",
        rules: &[],
    }

    window_seconds: Option<u32>,
        key("stabilizationWindowSeconds", Whole(0, 3_600), Words("0 for scaling up, 300 for scaling down"),
            "how many seconds the lag must call for a change before it is made");
    select_policy: &'static str,
        key("selectPolicy", Word(&["Max", "Min", "Disabled"]), Value("\"Max\""),
            "which policy applies: the one that allows the largest change, the smallest, or no scaling at all");
    policies: Vec<ScalingPolicy> => value(
        |value| {
            if value.list()?.is_empty() {
                return value.reject("there is no policy", "add one, or remove `policies` for Kubernetes' defaults");
            }
            Some(value.tables().iter().map(ScalingPolicy::read).collect())
        },
        |policies: &Vec<ScalingPolicy>| {
            let written = Vec::from_iter(policies.iter().map(|policy| policy.write().inline()));
            (!written.is_empty()).then(|| format!("[{}]", written.join(", ")))
        },
    ),
        key("policies", NonEmptyTables(&POLICY), Words("100 % in 15 s, or 4 more workers"),
            "limits on how fast the number of workers changes");
}

const SCALE_DOWN: Section = Section {
    name: "workers.autoscale.scaleDown",
    ..SCALE_UP
};

section! {
    /// The largest change in a period.
    pub struct ScalingPolicy is POLICY {
        name: "workers.autoscale.scaleUp.policies",
        meaning: "the largest change in the number of workers within a period",
        rules: &[],
    }

    unit: &'static str,
        key("type", Word(&["Pods", "Percent"]), Required, "the unit of `value`");
    value: u32,
        key("value", Whole(1, 1_000_000), Required, "the largest change");
    period_seconds: u32,
        key("periodSeconds", Whole(1, 1_800), Required, "the length of the period, in seconds");
}

fn rules() -> Binding<'static, Option<ScalingRules>> {
    value(
        |value| Some(Some(ScalingRules::read(&value.table()?))),
        |rules: &Option<ScalingRules>| Some(rules.as_ref()?.write().inline()),
    )
}

impl Autoscale {
    pub(super) fn is_apache_kafka(&self) -> bool {
        self.trigger == APACHE_KAFKA
    }

    /// The topics that `topic` names. Only an `apache-kafka` trigger takes several, with commas between them.
    pub(super) fn topics(&self) -> impl Iterator<Item = &str> {
        let max = if self.is_apache_kafka() { usize::MAX } else { 1 };
        let names = self.topic.iter().flat_map(move |list| list.splitn(max, ','));
        names.map(str::trim)
    }

    /// Whether the trigger counts the lag of every topic in the cluster. Such a trigger fails while its group has no
    /// member.
    pub fn reads_every_topic(&self) -> bool {
        self.is_apache_kafka() && self.topic.is_none()
    }

    /// The time between asking a worker to stop and killing it.
    pub fn grace_period(&self) -> Duration {
        Duration::from_secs(self.grace_seconds.into())
    }
}
