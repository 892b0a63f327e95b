//! Weaknesses of an imported cluster that no trial shows, because the file has no topic or client that they would harm.

use reports::numbers::{counted, size, time};
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::described::Provenance;

use crate::clients::stated;
use crate::disks::Forecast;
use crate::present::abridged;
use crate::{defaults, origins};

/// One sentence for each risk. Cluster defaults are checked only in an imported file (one with `assumed` entries),
/// since the defaults of a hand-written file say nothing about a real cluster.
pub(crate) fn of(file: &Scenario) -> Vec<String> {
    let mut risks = Vec::new();
    if !file.assumed.is_empty() {
        if file.cluster.brokers > 1 {
            risks.extend(of_defaults(file));
            risks.extend(of_transaction_log(file));
            risks.extend(of_racks(file));
        } else if file.cluster.config.transaction_state_log_replication_factor > 1 {
            risks.extend(of_transaction_log(file));
        }
        risks.extend(of_endless_retention(file));
        risks.extend(of_retention(file));
        risks.extend(of_disks(file));
    }
    for producers in &file.producers {
        let config = &producers.config;
        // Only flag more than a second, which is the default of some libraries.
        if let Some((_, setting)) = stated(config, "linger.ms").filter(|_| config.linger_ms > 1_000) {
            let (name, time) = (&producers.name, time(config.linger_ms as f64));
            risks.push(format!(
                "with {setting}, {name} holds each record back for up to {time}"
            ));
        }
    }
    risks.extend_from_slice(&file.described.risks);
    risks
}

fn of_defaults(file: &Scenario) -> Vec<String> {
    let config = &file.cluster.config;
    let (factor, min_isr) = (config.default_replication_factor, config.min_insync_replicas);
    let mut risks = Vec::new();
    if factor == 1 {
        let creator = if config.auto_create_topics_enable {
            "a client creates"
        } else {
            "is created without a factor"
        };
        risks.push(format!(
            "with default.replication.factor=1, a topic that {creator} has one replica"
        ));
    } else if !defaults::are_sound(config) {
        risks.push(format!(
            "with default.replication.factor={factor} and min.insync.replicas={min_isr}, a new topic takes no writes \
             while one of its brokers is down"
        ));
    }
    if min_isr == 1 {
        risks.push(
            "with min.insync.replicas=1 on the brokers, acks=all can mean one replica in a topic that does not set it"
                .to_owned(),
        );
    }
    let is_assumed = |key| origins::how(file, origins::Owner::Brokers, key) == Some(Provenance::Assumed);
    if is_assumed("default.replication.factor") && is_assumed(origins::MIN_ISR) {
        let risk = "no file shows the brokers' defaults; with those that are assumed, a new topic has one replica";
        return vec![risk.to_owned()];
    }
    risks
}

fn of_transaction_log(file: &Scenario) -> Option<String> {
    let cluster = &file.cluster;
    let factor = u32::from(cluster.config.transaction_state_log_replication_factor);
    let min_isr = cluster.config.transaction_state_log_min_isr;
    let key = "transaction.state.log.replication.factor";
    let setting = match origins::how(file, origins::Owner::Brokers, key) {
        Some(Provenance::Assumed) => format!("the assumed {key}={factor}"),
        _ => format!("{key}={factor}"),
    };
    if factor > cluster.brokers {
        let brokers = counted(cluster.brokers.into(), "broker");
        Some(format!(
            "no transaction can begin, since {setting} exceeds the {brokers}"
        ))
    } else if factor == 1 {
        Some(format!(
            "with {setting}, transactions stop while their coordinator is down"
        ))
    } else if min_isr >= factor {
        Some(format!(
            "with {setting} and transaction.state.log.min.isr={min_isr}, transactions stop while one replica is down"
        ))
    } else {
        None
    }
}

fn of_endless_retention(file: &Scenario) -> Option<String> {
    let endless = file.topics.iter().filter(|topic| {
        let config = &topic.config;
        !config.cleanup_policy.compacts()
            && config.retention_ms.get().is_none()
            && config.retention_bytes.get().is_none()
    });
    let names = Vec::from_iter(endless.map(|topic| topic.name.clone()));
    (!names.is_empty()).then(|| {
        format!(
            "with retention.ms=-1 and no retention.bytes, a disk of any size fills in the end, in {}",
            abridged(names)
        )
    })
}

fn of_racks(file: &Scenario) -> Option<String> {
    let is_rack_aware = file.described.strimzi.as_ref().is_some_and(|names| names.rack_aware);
    let risk = "no two brokers are known to be in different racks, so all replicas may share a host or a zone";
    (file.cluster.distinct_zones().len() < 2 && !is_rack_aware).then(|| risk.to_owned())
}

/// The risk that topics inherit the brokers' `log.retention.bytes`, which applies even if they set their own retention
/// time.
fn of_retention(file: &Scenario) -> Option<String> {
    let limit = file.cluster.config.log_retention_bytes;
    let bytes = limit.get()?;
    let limited = file
        .topics
        .iter()
        .filter(|topic| topic.config.cleanup_policy.deletes() && topic.config.retention_bytes == limit);
    let names = Vec::from_iter(limited.map(|topic| topic.name.clone()));
    if names.is_empty() {
        return None;
    }
    Some(format!(
        "the brokers' log.retention.bytes of {} deletes records before their retention.ms, even unread ones, in {}",
        size(bytes),
        abridged(names)
    ))
}

/// The risk that retention lets a disk fill, at rates that the file does not give.
fn of_disks(file: &Scenario) -> Option<String> {
    let forecast = Forecast::of(file);
    let disk = forecast.disks.iter().find(|disk| forecast.may_fill(disk))?;
    let (mut limit, mut unlimited) = (0.0, Vec::new());
    for logs in forecast.logs.iter().filter(|logs| logs.on(disk.broker) > 0.0) {
        if logs.ceiling().is_finite() {
            limit += logs.on(disk.broker) * logs.ceiling();
        } else if !unlimited.contains(&logs.topic) {
            unlimited.push(logs.topic.clone());
        }
    }
    let why = if limit > disk.size {
        format!("retention.bytes and segment.bytes allow {}", size(limit as u64))
    } else {
        format!("no retention.bytes limits {}", abridged(unlimited))
    };
    Some(format!(
        "the disk of broker {} can fill: it has {}, and {why}",
        disk.broker,
        size(disk.size as u64)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::scenario;

    /// The risks of a sound cluster with these changes.
    fn risks(cluster: &str, config: &str, topic: &str, rest: &str) -> Vec<String> {
        of(&scenario(&format!(
            "assumed = ['x']
             topics = [{{ name = 't', replication_factor = 2, config = {{ {topic} }} }}]
             producers = [{{ name = 'p', topic = 't', rate = 1, assumed_rate = true }}]
             {rest}
             [cluster]
             {cluster}
             [cluster.config]
             'default.replication.factor' = 3
             'min.insync.replicas' = 2
             {config}"
        )))
    }

    const ZONES: &str = "zones = ['a', 'b', 'c']";

    #[track_caller]
    fn assert_only(risks: &[String], expected: &str) {
        assert!(matches!(risks, [risk] if risk.contains(expected)), "{risks:?}");
    }

    #[test]
    fn only_an_imported_cluster_has_risky_defaults() {
        let count = |assumed: &str| {
            of(&scenario(&format!(
                "assumed = [{assumed}]\ntopics = [{{ name = 't' }}]"
            )))
            .len()
        };
        assert_eq!((count("'x'"), count("")), (3, 0));
        assert_eq!(risks(ZONES, "", "", ""), [""; 0]);
    }

    #[test]
    fn the_transaction_log_must_be_able_to_spare_a_replica() {
        for (factor, min_isr, expected) in [(4, 2, "can begin"), (1, 1, "coordinator"), (2, 2, "one replica")] {
            let config = format!(
                "'transaction.state.log.replication.factor' = {factor}\n'transaction.state.log.min.isr' = {min_isr}"
            );
            assert_only(&risks(ZONES, &config, "", ""), expected);
        }
    }

    #[test]
    fn one_broker_cannot_hold_the_default_transaction_log() {
        let single = |config: &str| {
            of(&scenario(&format!(
                "assumed = ['x']\ncluster = {{ brokers = 1, config = {{ {config} }} }}"
            )))
        };
        assert_only(&single(""), "no transaction can begin");
        assert_eq!(single("'transaction.state.log.replication.factor' = 1"), [""; 0]);
    }

    #[test]
    fn defaults_are_facts_only_if_a_file_shows_them() {
        let with = |how: &str, config: &str| {
            of(&scenario(&format!(
                "assumed = ['x']\ndescribed.origins = [{{ how = '{how}' }}]\ncluster = {{ {ZONES}, config = {{ {config} }} }}"
            )))
        };
        assert_only(&with("assumed", ""), "no file shows the brokers' defaults");
        assert!(with("inherited", "")[0].starts_with("with default.replication.factor=1"));
        let strict = "'default.replication.factor' = 3, 'min.insync.replicas' = 3";
        assert_only(&with("assumed", strict), "a new topic takes no writes");
    }

    #[test]
    fn a_topic_that_is_never_deleted_or_compacted_fills_any_disk() {
        assert_only(&risks(ZONES, "", "'retention.ms' = -1", ""), "any size");
        for limit in ["'cleanup.policy' = 'compact'", "'retention.bytes' = 1073741824"] {
            assert_eq!(risks(ZONES, "", &format!("'retention.ms' = -1, {limit}"), ""), [""; 0]);
        }
    }

    #[test]
    fn racks_are_known_from_zones_or_from_strimzi() {
        let strimzi =
            |is_aware| format!("described.strimzi = {{ cluster = 'c', api_version = 'v', rack_aware = {is_aware} }}");
        assert_only(&risks("", "", "", &strimzi(false)), "racks");
        assert_eq!(risks("", "", "", &strimzi(true)), [""; 0]);
    }

    #[test]
    fn a_topic_with_a_limit_of_its_own_does_not_inherit_the_brokers() {
        let config = "'log.retention.bytes' = 1073741824";
        assert_only(&risks(ZONES, config, "", ""), "even unread ones, in t");
        assert_eq!(risks(ZONES, config, "'retention.bytes' = -1", ""), [""; 0]);
    }

    #[test]
    fn a_disk_can_fill_unless_retention_and_a_segment_fit() {
        let cluster = format!("{ZONES}\nhardware.disk_size = '2GiB'");
        let with = |topic: &str| risks(&cluster, "", topic, "");
        assert_only(&with(""), "no retention.bytes limits t");
        assert_only(
            &with("'retention.bytes' = 2147483648, 'segment.bytes' = 2000000000"),
            "segment.bytes allow",
        );
        assert_eq!(with("'retention.bytes' = 1073741824"), [""; 0]);
    }

    #[test]
    fn what_the_import_saw_is_passed_on() {
        assert_only(
            &risks(ZONES, "", "", "described.risks = ['no restarts']"),
            "no restarts",
        );
    }
}
