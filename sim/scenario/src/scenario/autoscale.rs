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
        key("type", Word(&["kafka", APACHE_KAFKA]), Value("\"kafka\""), "the trigger");
    lag_threshold: u64,
        key("lagThreshold", Whole(1, 1_000_000_000), Value("10"), "the lag that asks for one worker");
    activation_lag_threshold: u64,
        key("activationLagThreshold", Whole(0, 1_000_000_000), Value("0"), "more lag than this wakes a group at zero");
    min_replica_count: u32,
        key("minReplicaCount", Whole(0, 1_000), Value("0"), "the fewest workers");
    max_replica_count: u32,
        key("maxReplicaCount", Whole(1, 1_000), Value("100"), "the most workers");
    polling_interval: Duration,
        key("pollingInterval", PositiveDuration, Value("\"30s\""), "how often KEDA decides between zero and one");
    cooldown_period: Duration,
        key("cooldownPeriod", Duration, Value("\"5m\""), "the idle time before it scales to zero");
    topic: Option<String>,
        key("topic", String, Words("those with commits"), "the topic whose lag counts");
    /// Whether `offsetResetPolicy` is `earliest`.
    resets_to_earliest: bool => value(
        |value| Some(value.word()? == "earliest"),
        |is_earliest| Some(text(if *is_earliest { "earliest" } else { "latest" })),
    ),
        key("offsetResetPolicy", Word(&["latest", "earliest"]), Value("\"latest\""),
            "a partition without a commit lags by 1, or by its records");
    scale_to_zero_on_invalid_offset: bool => flag(),
        key("scaleToZeroOnInvalidOffset", Boolean, Value("false"), "it has no lag instead");
    allow_idle_consumers: bool => flag(),
        key("allowIdleConsumers", Boolean, Value("false"), "lifts the cap at the number of partitions");
    exclude_persistent_lag: bool => flag(),
        key("excludePersistentLag", Boolean, Value("false"), "ignores partitions whose commit has not moved");
    limit_to_partitions_with_lag: bool => flag(),
        key("limitToPartitionsWithLag", Boolean, Value("false"), "caps the workers at the partitions that lag");
    ensure_even_distribution: bool => flag(),
        key("ensureEvenDistributionOfPartitions", Boolean, Value("false"), "asks for a divisor of the partitions");
    scale_up: Option<ScalingRules> => rules(),
        key("scaleUp", Table(&SCALE_UP), Words("none"),
            "Kubernetes' `behavior`. Without any, a step at most doubles the workers, or goes to 4");
    scale_down: Option<ScalingRules> => rules(),
        key("scaleDown", Table(&SCALE_DOWN), Words("none"), "for shrinking");
    startup_delay: Duration,
        key("startupDelay", Duration, Value("\"10s\""), "how long a new worker takes to start");
    grace_seconds: u32,
        key("terminationGracePeriodSeconds", Whole(0, 86_400), Value("30"), "a stopping worker is killed after this");
}

section! {
    /// How fast Kubernetes changes the number of workers in one direction.
    pub struct ScalingRules is SCALE_UP {
        name: "workers.autoscale.scaleUp",
        meaning: "limits on scaling",
        rules: &[],
    }

    window_seconds: Option<u32>,
        key("stabilizationWindowSeconds", Whole(0, 3_600), Words("0 up, 300 down"), "how long a change must be wanted");
    select_policy: &'static str,
        key("selectPolicy", Word(&["Max", "Min", "Disabled"]), Value("\"Max\""), "which policy applies");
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
        key("policies", NonEmptyTables(&POLICY), Words("100 % in 15 s, or 4 more"), "the largest changes");
}

const SCALE_DOWN: Section = Section {
    name: "workers.autoscale.scaleDown",
    ..SCALE_UP
};

section! {
    /// The largest change in a period.
    pub struct ScalingPolicy is POLICY {
        name: "workers.autoscale.scaleUp.policies",
        meaning: "a rate of scaling",
        rules: &[],
    }

    unit: &'static str,
        key("type", Word(&["Pods", "Percent"]), Required, "the unit");
    value: u32,
        key("value", Whole(1, 1_000_000), Required, "the change");
    period_seconds: u32,
        key("periodSeconds", Whole(1, 1_800), Required, "the period");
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
