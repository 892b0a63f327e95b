//! The load of a drill's trials: either the user's own, made steady, or a light *probing* load that reaches every
//! partition.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use broker_core::config::{AcksSetting, Behaviour, Library, ProducerConfig};
use sim_events::checks::Check;
use sim_scenario::scaled::scaled;
use sim_scenario::scenario::{Keys, ProducerGroup, RateChange, Scenario, Topic, WorkerGroup, WorkerProgram};

use crate::clients::defaults;

/// The minimum records per second that a probing load sends to each part of a topic that can fail separately.
/// `TOPIC_RATE` is the minimum per topic.
const PART_RATE: f64 = 0.4;
const TOPIC_RATE: f64 = 2.0;
/// A probing load is scaled down to this many records per second, and to `TOTAL_BYTES` bytes per second, as far as the
/// minimum rates allow.
const TOTAL_RATE: f64 = 500.0;
const TOTAL_BYTES: f64 = 500_000.0;
/// The number of keys or records to use per partition. With this many, only 3 partitions in 10,000 get none.
const PER_PARTITION: u32 = 8;
/// The largest batch, in records, that a burst tries to fill.
const LARGEST_BATCH: u64 = 100;
/// A linger time short enough that several batches are sent during a leader handover.
const SHORT_LINGER_MS: u64 = 10;
/// Readers count as busy if their whole input would take more than this fraction of one member's time.
pub(crate) const BUSY: f64 = 0.2;
/// How many records each producer should have sent to each partition before a failure.
const PRIMING: f64 = 16.0;
/// The time from a priming burst to the failure. Readers must finish the burst within `PRIMING_WORK`.
const PRIMING_LEAD: Duration = Duration::from_secs(16);
const PRIMING_WORK: Duration = Duration::from_secs(3);
/// A broker that shuts down gracefully hands over its partitions within this time.
const HANDOVER: Duration = Duration::from_millis(50);
/// The minimum number of records that a topic gets during a handover, which is several per millisecond.
const HANDOVER_RECORDS: f64 = 300.0;

/// The target utilization when a group with an autoscaler is held at a fixed size.
const SCALED_UTILIZATION: f64 = 0.7;

/// The number of retries that counts as few: with the default backoff, they are used up within a few seconds.
pub(crate) const FEW_RETRIES: u32 = 10;

/// Makes all clients run for the whole trial, and gives each producer its mean rate, or its final rate if that is
/// higher.
pub(crate) fn make_steady(scenario: &mut Scenario) {
    for producers in &mut scenario.producers {
        let end = producers.stop.unwrap_or(scenario.duration).min(scenario.duration);
        if !producers.schedule.is_empty() && end > producers.start {
            let seconds = (end - producers.start).as_secs_f64() * f64::from(producers.count);
            let end_nanos = end.as_nanos() as u64;
            let last = producers.rate_curve().peak(end_nanos - 1, end_nanos);
            producers.rate = last.max(producers.records(producers.start, end) / seconds);
        }
        producers.schedule.clear();
        producers.rate_file = None;
        producers.start = Duration::ZERO;
        producers.stop = None;
        producers.keys.start = None;
        producers.keys.stop = None;
    }
    for consumers in &mut scenario.consumers {
        consumers.start = Duration::ZERO;
        consumers.schedule.clear();
    }
    for workers in &mut scenario.workers {
        workers.start = Duration::ZERO;
        workers.stagger = Duration::ZERO;
        workers.stop = None;
    }
}

/// Fixes each autoscaled group at the fewest workers that keep up with the steady load. A failure may strike when the
/// group is that small, and is over long before an autoscaler settles.
pub(crate) fn hold_autoscalers(scenario: &mut Scenario, notes: &mut Vec<String>) {
    let rates = busy_readers(scenario);
    for index in 0..scenario.workers.len() {
        let max = scenario.max_workers(&scenario.workers[index]);
        let workers = &mut scenario.workers[index];
        if workers.autoscale.take().is_some() {
            let work = rates
                .get(&workers.group)
                .map_or(0.0, |rate| rate * workers.processing.as_secs_f64());
            workers.count = ((work / SCALED_UTILIZATION).ceil() as u32).clamp(workers.count, max);
            let members = reports::numbers::counted(workers.count.into(), "member");
            notes.push(format!(
                "{} had {members} throughout, and a cure with more members raises `minReplicaCount`; `trial run` tests \
                 its autoscaler",
                workers.group
            ));
        }
    }
}

/// Adds a producer with Java's defaults for each topic that nothing writes to. Returns those topics.
pub(crate) fn add_missing_producers(scenario: &mut Scenario) -> Vec<String> {
    let mut written = BTreeSet::from_iter(scenario.workers.iter().flat_map(|workers| workers.outputs()));
    let outputs = scenario.producers.iter().flat_map(|group| &group.topics);
    written.extend(outputs.map(String::as_str));
    let topics = scenario.topics.iter().map(|topic| topic.name.clone());
    let missing = Vec::from_iter(topics.filter(|topic| !written.contains(topic.as_str())));
    for topic in &missing {
        let config = ProducerConfig::of(scenario.cluster.config.version);
        let added = add_producer(scenario, format!("drill-{topic}"), topic, config);
        added.assumed_library = true;
        added.assumed_settings = true;
        added.assumed_rate = true;
    }
    missing
}

pub(crate) fn add_producer<'a>(
    scenario: &'a mut Scenario,
    name: String,
    topic: &str,
    config: ProducerConfig,
) -> &'a mut ProducerGroup {
    if let Some(authorizer) = &mut scenario.authorizer {
        authorizer.super_users.push(name.clone());
    }
    scenario.producers.push(ProducerGroup {
        name,
        topics: vec![topic.to_owned()],
        rate: TOPIC_RATE,
        keys: Keys::Uniform { count: 1_000 }.into(),
        config,
        ..ProducerGroup::blank(&[], scenario.cluster.config.version)
    });
    scenario.producers.last_mut().expect("one was just added")
}

/// Makes the load light, but such that every leader and every member gets a record every few seconds.
pub(crate) fn make_probing(scenario: &mut Scenario) {
    let share = affordable_share(scenario);
    // A worker writes rarely, and not at all while its input is down. To test its producer settings anyway, add a
    // producer with those settings to each of its output topics.
    for workers in scenario.workers.clone() {
        for topic in BTreeSet::from_iter(workers.outputs()) {
            let mut config = workers.producer.clone();
            // The added producer has no transactions. Use Java's defaults if the library would then lose records that
            // the real worker does not.
            if config.transactional_id.take().is_some() && config.trial_client.has(Behaviour::ReusesSequences) {
                config = ProducerConfig::of(scenario.cluster.config.version);
            }
            let added = add_producer(scenario, format!("drill-{}-{topic}", workers.name), topic, config);
            if added.config.partitioner_ignore_keys {
                added.keys = Keys::None.into();
            }
        }
    }
    // Allow the provenance check: the added producers write records to retry and dead-letter topics that are not copies
    // of inputs.
    if scenario
        .workers
        .iter()
        .any(|workers| workers.outputs().next().is_some())
    {
        let provenance = Check::Provenance.id().to_owned();
        scenario.forbid.retain(|id| *id != provenance);
        scenario.allow.push(provenance);
    }
    let needed = BTreeMap::from_iter(
        scenario
            .topics
            .iter()
            .map(|topic| (topic.name.clone(), min_rate(scenario, topic))),
    );
    for (partitions, producers) in with_partitions(scenario) {
        let needed = producers.topics.iter().filter_map(|topic| needed.get(topic));
        let min_needed = per_producer(producers, needed.copied().fold(TOPIC_RATE, f64::max));
        // Ignore a rate that an import made up: it means nothing, and should not cost simulation time.
        let scaled_rate = if producers.assumed_rate {
            0.0
        } else {
            producers.rate * share
        };
        producers.rate = min_needed.max(scaled_rate);
        let enough = u64::from(partitions * PER_PARTITION);
        let has_enough = matches!(producers.keys.distribution, Keys::Uniform { count } if count >= enough);
        // If the partitioner ignores keys, adding keys would reach no more partitions, and would show a reordering that
        // the real load cannot have.
        let ignores_keys = producers.config.partitioner_ignore_keys;
        if partitions > 1 && !has_enough && !ignores_keys {
            producers.keys.distribution = Keys::Uniform { count: enough * 100 };
        }
    }
    // Readers must drain a backlog quickly, or it could not be distinguished from an outage.
    scenario.quotas.clear();
    let busy = busy_readers(scenario);
    let light = |rate: &f64| scaled(Duration::from_secs(1), BUSY / 2.0 / rate);
    for workers in &mut scenario.workers {
        if let Some(rate) = busy.get(&workers.group) {
            workers.processing = workers.processing.min(light(rate));
            workers.service = None;
            workers.failure = 0.0;
            workers.poison = 0.0;
            if !linger_per_record(workers).is_zero() {
                workers.producer.linger_ms = 1;
            }
        }
    }
    for consumers in &mut scenario.consumers {
        consumers.processing = busy.get(&consumers.name).map_or(consumers.processing, light);
    }
    let mut bursts: BTreeMap<String, f64> = BTreeMap::new();
    for (partitions, producers) in with_partitions(scenario) {
        for topic in &producers.topics {
            *bursts.entry(topic.clone()).or_default() += priming_burst(producers, partitions);
        }
    }
    speed_up_readers(scenario, |topics| {
        topics.iter().filter_map(|topic| bursts.get(topic)).sum()
    });
}

/// Speeds readers up so that they finish a burst within [`PRIMING_WORK`]. `burst` returns the burst's number of records
/// in the given topics.
fn speed_up_readers(scenario: &mut Scenario, burst: impl Fn(&[String]) -> f64) {
    let workers = scenario
        .workers
        .iter_mut()
        .map(|group| (&group.topics[..], &mut group.processing));
    let consumers = scenario
        .consumers
        .iter_mut()
        .map(|group| (core::slice::from_ref(&group.topic), &mut group.processing));
    for (topics, processing) in workers.chain(consumers) {
        *processing = scaled(PRIMING_WORK, 1.0 / burst(topics).max(1.0)).min(*processing);
    }
}

/// Makes every producer write to every partition before the failure, as a long-running producer would have.
///
/// Otherwise a failover can reorder a producer's very first batches, which blocks the partition (KAFKA-19880).
pub(crate) fn prime(scenario: &mut Scenario, failure: Duration) {
    let window = Duration::from_millis(20);
    for (partitions, producers) in with_partitions(scenario) {
        let rate = per_producer(producers, priming_burst(producers, partitions) / window.as_secs_f64());
        if rate > producers.rate {
            let burst = RateChange {
                length: Some(window),
                ..RateChange::step(failure - PRIMING_LEAD, rate)
            };
            producers.schedule.insert(0, burst);
        }
    }
}

/// The number of extra records that the producers must send to each of their topics for priming.
fn priming_burst(producers: &ProducerGroup, partitions: u32) -> f64 {
    let sent = producers.rate / per_producer(producers, 1.0) * PRIMING_LEAD.as_secs_f64();
    (PRIMING * f64::from(partitions) * f64::from(producers.count) - sent).max(0.0)
}

/// The topic rate at which each group member, and each set of partitions that fail together, gets [`PART_RATE`].
fn min_rate(scenario: &Scenario, topic: &Topic) -> f64 {
    let mut alike: BTreeMap<_, u32> = BTreeMap::new();
    for replicas in &topic.replicas {
        let mut zones = Vec::from_iter(replicas.iter().map(|id| scenario.cluster.zone_of(*id)));
        zones.sort_unstable();
        *alike.entry((replicas[0], zones)).or_default() += 1;
    }
    let readers = scenario
        .workers
        .iter()
        .filter(|workers| workers.topics.contains(&topic.name));
    let assigned = readers.map(|workers| (topic.partitions / workers.count).max(1));
    let smallest = assigned.fold(alike.into_values().min().unwrap_or(1), u32::min);
    PART_RATE * f64::from(topic.partitions) / f64::from(smallest)
}

/// The fraction of the user's load, up to 1, that a probing load may use.
pub(crate) fn affordable_share(scenario: &Scenario) -> f64 {
    let mut records = 0.0;
    let mut bytes = 0.0;
    for producers in &scenario.producers {
        let rate = producers.rate * f64::from(producers.count);
        records += rate;
        bytes += rate * f64::from(producers.record_size);
    }
    (TOTAL_RATE / records).min(TOTAL_BYTES / bytes).min(1.0)
}

/// The groups and consumers that may be slow to drain a backlog, each with its input rate.
pub(crate) fn busy_readers(scenario: &Scenario) -> BTreeMap<String, f64> {
    let mut rates: BTreeMap<&str, f64> = BTreeMap::new();
    for producers in &scenario.producers {
        for topic in &producers.topics {
            *rates.entry(topic).or_default() += producers.rate / per_producer(producers, 1.0);
        }
    }
    // Assume that a worker's output is as large as the whole load.
    let total: f64 = rates.values().sum();
    for workers in &scenario.workers {
        rates.extend(workers.outputs().map(|topic| (topic, total)));
    }
    let mut busy = BTreeMap::new();
    let mut check = |name: &String, topics: &[String], processing: Duration, has_other_waits: bool| {
        let rate: f64 = topics.iter().filter_map(|topic| rates.get(topic.as_str())).sum();
        if rate > 0.0 && (rate * processing.as_secs_f64() > BUSY || has_other_waits || !scenario.quotas.is_empty()) {
            busy.insert(name.clone(), rate);
        }
    };
    for workers in &scenario.workers {
        let retries = workers.failure + workers.poison > 0.0 && workers.program != WorkerProgram::Plain;
        check(
            &workers.group,
            &workers.topics,
            workers.processing + linger_per_record(workers),
            retries || workers.service.is_some(),
        );
    }
    for consumers in &scenario.consumers {
        check(
            &consumers.name,
            core::slice::from_ref(&consumers.topic),
            consumers.processing,
            false,
        );
    }
    busy
}

/// The linger time that a worker pays for each record. A worker that polls one record at a time waits for each output
/// to be sent.
pub(crate) fn linger_per_record(workers: &WorkerGroup) -> Duration {
    let is_transform = matches!(workers.program, WorkerProgram::Transform { .. });
    let polls_one = workers.consumer.max_poll_records == 1 && workers.consumer.trial_client != Library::Java;
    if is_transform && polls_one && workers.transactions.is_none() {
        Duration::from_millis(workers.producer.linger_ms)
    } else {
        Duration::ZERO
    }
}

/// Adds a burst, so that the selected producers send to every partition within `window`.
pub(crate) fn aim_at(
    scenario: &mut Scenario,
    start: Duration,
    window: Duration,
    is_selected: impl Fn(&ProducerGroup) -> bool,
) {
    for (partitions, producers) in with_partitions(scenario) {
        let records = records_per_partition(producers, window);
        let rate = per_producer(producers, f64::from(partitions) * records / window.as_secs_f64());
        if is_selected(producers) && producers.rate < rate {
            producers.schedule.push(RateChange {
                length: Some(window),
                ..RateChange::step(start, rate)
            });
        }
    }
}

/// The number of records that the producers must send to a partition for some to leave within `window`.
fn records_per_partition(producers: &ProducerGroup, window: Duration) -> f64 {
    // A producer that lingers beyond the window sends only full batches within it.
    let lingers = Duration::from_millis(producers.config.linger_ms) > window;
    let batch = fillable_batch(&producers.config).filter(|_| lingers);
    batch
        .map_or(0.0, |records| records as f64 * 1.5 * f64::from(producers.count))
        .max(PER_PARTITION.into())
}

fn fillable_batch(config: &ProducerConfig) -> Option<u64> {
    config
        .trial_batch_records
        .get()
        .filter(|records| *records <= LARGEST_BATCH)
}

/// Shortens the linger time of producers that a failure can harm, and whose batches no burst can fill. Otherwise they
/// would send nothing as the leader fails, although in reality a linger time may end just then.
pub(crate) fn send_at_once(scenario: &mut Scenario) {
    for ProducerGroup { config, .. } in &mut scenario.producers {
        let is_at_risk = config.acks != AcksSetting::All || gives_up_early(config);
        if is_at_risk && config.linger_ms > SHORT_LINGER_MS && fillable_batch(config).is_none() {
            // The delivery timeout includes the linger time, so shorten it too, or the batch would gain time for
            // retries.
            if config.delivery_timeout_ms != defaults(config).delivery_timeout_ms {
                let rest = config.delivery_timeout_ms.saturating_sub(config.linger_ms);
                config.delivery_timeout_ms = rest + SHORT_LINGER_MS;
            }
            config.linger_ms = SHORT_LINGER_MS;
        }
    }
}

/// Adds a burst during each broker's leader handover, for the producers that a leader change can harm.
///
/// A light load would miss the harm. A record can only be lost within about a millisecond, and sends only fail until
/// the broker closes its connections, which makes clients refresh their metadata.
pub(crate) fn aim_at_handovers(scenario: &mut Scenario, start: Duration, every: Duration) {
    let mut total = 0.0;
    for (partitions, producers) in with_partitions(scenario) {
        if producers.config.acks == AcksSetting::All && !gives_up_early(&producers.config) {
            continue;
        }
        let records = (f64::from(partitions) * records_per_partition(producers, HANDOVER)).max(HANDOVER_RECORDS);
        let mut rate = per_producer(producers, records / HANDOVER.as_secs_f64());
        // The burst itself must not fill the producer's queue.
        if let Some(queue) = producers.config.trial_queue_records.get() {
            rate = rate.min(queue as f64 / 2.0 / HANDOVER.as_secs_f64());
        }
        if producers.rate < rate {
            total += rate * HANDOVER.as_secs_f64() * f64::from(producers.count);
            producers.schedule.push(RateChange {
                length: Some(HANDOVER),
                every: Some(every),
                ..RateChange::step(start, rate)
            });
        }
    }
    if total > 0.0 {
        // Speed up all readers, since workers pass the burst on to their outputs.
        speed_up_readers(scenario, |_| total);
    }
}

/// Whether a producer's retries or delivery timeout can run out before a failover ends.
pub(crate) fn gives_up_early(config: &ProducerConfig) -> bool {
    config.retries <= FEW_RETRIES || config.delivery_timeout_ms <= 30_000
}

/// Gives half of each keyed producer's records to one key.
pub(crate) fn add_hot_key(scenario: &mut Scenario, start: Duration) {
    for producers in &mut scenario.producers {
        if let Keys::Uniform { count } | Keys::Zipf { count, .. } = producers.keys.distribution {
            producers.keys.distribution = Keys::Hot { count, share: 0.5 };
            producers.keys.start = Some(start);
        }
    }
}

pub(crate) fn double(scenario: &mut Scenario, start: Duration) {
    for producers in &mut scenario.producers {
        producers.schedule.push(RateChange::step(start, producers.rate * 2.0));
    }
}

/// The highest partition count among these topics.
pub(crate) fn max_partitions(scenario: &Scenario, topics: &[String]) -> u32 {
    let named = scenario.topics.iter().filter(|topic| topics.contains(&topic.name));
    named.map(|topic| topic.partitions).max().unwrap_or(1)
}

fn with_partitions(scenario: &mut Scenario) -> impl Iterator<Item = (u32, &mut ProducerGroup)> {
    let sizes = BTreeMap::from_iter(scenario.topics.iter().map(|topic| (&topic.name, topic.partitions)));
    scenario.producers.iter_mut().map(move |producers| {
        let max = producers.topics.iter().filter_map(|topic| sizes.get(topic)).max();
        (max.copied().unwrap_or(1), producers)
    })
}

/// The per-producer rate at which the group sends `topic_rate` to each of its topics.
fn per_producer(producers: &ProducerGroup, topic_rate: f64) -> f64 {
    topic_rate * producers.topics.len() as f64 / f64::from(producers.count)
}
