//! The settings that a pull request might weaken, each with the standard failures that can expose the change.

use broker_core::config::{
    AcksSetting, AutoOffsetReset, ConsumerConfig, GroupProtocol, IsolationLevel, ProducerConfig,
};
use sim_scenario::faults::Target;
use sim_scenario::scenario::{CommitMode, Keys, Scenario, Topic, WorkerGroup, WorkerProgram};
use sim_scenario::toml_file::libraries;
use sim_scenario::toml_file::libraries::edits::{set_acks, set_retries};

use super::event::Event::{self, AddedPartitions, Failure, ReadersDown, StaleReplicaLeft, TwoStopped};
use crate::clients::ClientConfig;
use crate::kind::Kind;
use crate::results::Subject;

/// One way to weaken a setting.
pub(super) struct Weakening {
    /// The name used in `--accept`.
    pub name: &'static str,
    pub events: &'static [Event],
    /// Returns an edit for each topic or client whose current setting is stronger.
    pub edits: fn(&Scenario) -> Vec<Edit>,
}

/// A weakening of one topic or client.
pub(super) struct Edit {
    pub owner: String,
    /// The path of the TOML table that holds the keys, as written in `--set`.
    pub table: String,
    /// Alternative ways to write the edit, each as keys with TOML values. The first that the file accepts is used.
    pub spellings: Vec<Vec<(String, String)>>,
    /// The topics and groups that the edit can harm.
    pub subjects: Vec<Subject>,
    /// The brokers or zones whose failure can expose the edit.
    pub targets: Vec<Target>,
}

/// All weakenings. A scenario written for one is also tried on all later ones. So weakenings whose failures expose many
/// others come first, and the one whose failure takes longest comes last.
pub(super) const ALL: [Weakening; 19] = [
    Weakening {
        name: "idempotence",
        events: &[Failure(Kind::LostResponses)],
        edits: |scenario| {
            writers(scenario, &["enable.idempotence"], |config| {
                config.enable_idempotence = false
            })
        },
    },
    Weakening {
        name: "acks",
        events: &[Failure(Kind::PartialCut)],
        edits: |scenario| {
            writers(scenario, &["acks", "enable.idempotence"], |config| {
                if config.acks == AcksSetting::All {
                    set_acks(config, AcksSetting::Leader);
                }
            })
        },
    },
    Weakening {
        name: "retries",
        events: &[Failure(Kind::BrokerCrash), Failure(Kind::PartialCut)],
        edits: |scenario| {
            writers(scenario, &["retries", "enable.idempotence"], |config| {
                if config.retries > 0 {
                    set_retries(config, 0);
                }
            })
        },
    },
    Weakening {
        name: "delivery-timeout",
        events: &[Failure(Kind::BrokerCrash), Failure(Kind::PartialCut)],
        edits: |scenario| {
            writers(scenario, &["delivery.timeout.ms", "request.timeout.ms"], |config| {
                let short = 5_000 + config.linger_ms;
                if config.delivery_timeout_ms > short {
                    config.delivery_timeout_ms = short;
                    config.request_timeout_ms = config.request_timeout_ms.min(4_000);
                }
            })
        },
    },
    Weakening {
        name: "min-insync-replicas",
        events: &[Failure(Kind::LagAndDiskLoss)],
        edits: |scenario| {
            topics(scenario, ".config", |topic| {
                (topic.config.min_insync_replicas > 1).then(|| settings([("min.insync.replicas", "1")]))
            })
        },
    },
    Weakening {
        name: "one-replica",
        events: &[Failure(Kind::DiskLoss)],
        edits: |scenario| topics(scenario, "", |topic| replicas(topic, 1)),
    },
    Weakening {
        name: "two-replicas",
        events: &[Failure(Kind::BrokerCrash), Failure(Kind::DiskLoss), TwoStopped],
        edits: |scenario| topics(scenario, "", |topic| replicas(topic, 2)),
    },
    Weakening {
        name: "unclean-elections",
        events: &[Failure(Kind::LagAndCrash), StaleReplicaLeft, Failure(Kind::PowerLoss)],
        edits: |scenario| {
            topics(scenario, ".config", |topic| {
                let is_clean = topic.replication_factor > 1 && !topic.config.unclean_leader_election_enable;
                is_clean.then(|| settings([("unclean.leader.election.enable", "true")]))
            })
        },
    },
    Weakening {
        name: "racks",
        events: &[Failure(Kind::ZoneCrash)],
        edits: racks,
    },
    Weakening {
        name: "offsets-topic",
        events: &[Failure(Kind::DiskLoss)],
        edits: offsets_topic,
    },
    Weakening {
        name: "commit-before",
        events: &[Failure(Kind::ConsumerCrash)],
        edits: |scenario| workers(scenario, |workers| commit(workers, "before")),
    },
    Weakening {
        name: "commit-in-background",
        events: &[Failure(Kind::ConsumerCrash)],
        edits: |scenario| {
            workers(scenario, |workers| {
                let can_pool = workers.program == WorkerProgram::Plain && !workers.is_share();
                commit(workers, "async-pool").filter(|_| can_pool)
            })
        },
    },
    Weakening {
        name: "offset-reset",
        events: &[AddedPartitions],
        edits: |scenario| {
            readers(scenario, "auto.offset.reset", |config| {
                if config.auto_offset_reset == AutoOffsetReset::Earliest {
                    config.auto_offset_reset = AutoOffsetReset::Latest;
                }
            })
        },
    },
    Weakening {
        name: "isolation-level",
        events: &[Failure(Kind::ConsumerCrash), Failure(Kind::BrokerCrash)],
        edits: |scenario| {
            readers(scenario, "isolation.level", |config| {
                config.isolation_level = IsolationLevel::ReadUncommitted;
            })
        },
    },
    Weakening {
        name: "dropped-keys",
        events: &[Failure(Kind::BrokerCrash), Failure(Kind::ConsumerCrash)],
        edits: |scenario| {
            // Records keep their keys, so that their order can still be judged.
            let mut edits = writers(scenario, &["partitioner.ignore.keys"], |config| {
                config.partitioner_ignore_keys = true
            });
            let keyed = salted_keys(scenario);
            edits.retain(|edit| keyed.iter().any(|other| other.owner == edit.owner));
            edits
        },
    },
    Weakening {
        name: "salted-keys",
        events: &[Failure(Kind::BrokerCrash), Failure(Kind::ConsumerCrash)],
        edits: salted_keys,
    },
    Weakening {
        name: "half-the-workers",
        events: &[Failure(Kind::ConsumerCrash)],
        edits: |scenario| {
            let halved = |workers: &WorkerGroup| {
                let (table, key, min) = match workers.autoscale {
                    Some(_) => (".autoscale", "maxReplicaCount", workers.count),
                    None => ("", "count", 1),
                };
                let max = scenario.max_workers(workers);
                let weak = settings([(key, &(max / 2).max(min).to_string())]);
                (max > min).then(|| workers_edit(scenario, workers, table, vec![weak]))
            };
            scenario.workers.iter().filter_map(halved).collect()
        },
    },
    Weakening {
        name: "session-timeout",
        events: &[Failure(Kind::ConsumerCrash)],
        edits: |scenario| {
            let mut edits = readers(scenario, "session.timeout.ms", |config| {
                if config.group_protocol == GroupProtocol::Classic {
                    config.session_timeout_ms *= 3;
                }
            });
            edits.retain(|edit| edit.table.starts_with("workers"));
            edits
        },
    },
    Weakening {
        name: "retention",
        events: &[ReadersDown],
        edits: |scenario| {
            topics(scenario, ".config", |topic| {
                let is_long = topic.config.retention_ms.get().is_none_or(|time| time > 60_000);
                // A broker deletes only whole segments.
                (is_long && topic.config.cleanup_policy.deletes())
                    .then(|| settings([("retention.ms", "60000"), ("segment.ms", "60000")]))
            })
        },
    },
];

type Settings = Vec<(String, String)>;

fn settings<const N: usize>(pairs: [(&str, &str); N]) -> Settings {
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into()
}

/// Quotes a name, if necessary, for use in a TOML key.
fn key(name: &str) -> String {
    if name
        .chars()
        .all(|letter| letter.is_ascii_alphanumeric() || "_-".contains(letter))
    {
        name.to_owned()
    } else {
        toml::Value::from(name).to_string()
    }
}

/// Builds the edit for a topic or client whose records are in `topics`.
fn edit(scenario: &Scenario, owner: &str, table: String, spellings: Vec<Settings>, topics: &[&str]) -> Edit {
    let mut subjects = Vec::from_iter(topics.iter().map(|topic| Subject::Topic((*topic).to_owned())));
    for workers in &scenario.workers {
        if workers.subscription().any(|topic| topics.contains(&topic)) {
            subjects.push(Subject::Group(workers.group.clone()));
        }
    }
    for consumers in &scenario.consumers {
        if topics.contains(&consumers.topic.as_str()) {
            subjects.push(Subject::Group(consumers.name.clone()));
        }
    }
    Edit {
        owner: owner.to_owned(),
        table,
        spellings,
        subjects,
        targets: Vec::from_iter(topics.iter().map(|topic| leader(scenario, topic))),
    }
}

/// The leader to fail for a topic. Topics that have a leader on every broker share one target, and therefore one trial.
fn leader(scenario: &Scenario, name: &str) -> Target {
    let is_everywhere = |topic: &&Topic| topic.replicas.is_empty() && topic.partitions >= scenario.cluster.brokers;
    let spread = scenario.topics.iter().filter(is_everywhere);
    let everywhere = Vec::from_iter(spread.map(|topic| topic.name.as_str()));
    let has_load = |topic: &&str| {
        scenario
            .producers
            .iter()
            .any(|one| one.topics.iter().any(|written| written == topic))
    };
    let shared = everywhere
        .iter()
        .copied()
        .find(has_load)
        .filter(|_| everywhere.contains(&name));
    Target::LeaderOf(shared.unwrap_or(name).to_owned(), 0)
}

/// The ways to write a change to a client's settings: only the first key, all keys, or all keys under their Java names.
/// Returns `None` if nothing changes or the library lacks the first key.
fn spellings<T: ClientConfig + PartialEq>(config: &T, keys: &[&str], weaken: fn(&mut T)) -> Option<Vec<Settings>> {
    let mut weak = config.clone();
    weaken(&mut weak);
    let spell = |key: &&str| libraries::to_native(&weak, key).map(|(name, value)| (name.to_owned(), value.to_string()));
    let first = spell(&keys[0]).filter(|_| weak != *config)?;
    let java = toml::Table::try_from(&weak).ok()?;
    let in_java = |key: &&str| Some(((*key).to_owned(), java.get(*key)?.to_string()));
    Some(vec![
        vec![first],
        keys.iter().filter_map(spell).collect(),
        keys.iter().filter_map(in_java).collect(),
    ])
}

/// The edits for all producers except transactional ones, which would not start with the weak values.
fn writers(scenario: &Scenario, keys: &[&str], weaken: fn(&mut ProducerConfig)) -> Vec<Edit> {
    let mut edits = Vec::new();
    let mut add = |owner: &str, table: String, config: &ProducerConfig, topics: Vec<&str>| {
        if let Some(spellings) = spellings(config, keys, weaken)
            && config.transactional_id.is_none()
            && !topics.is_empty()
        {
            edits.push(edit(scenario, owner, table, spellings, &topics));
        }
    };
    for producers in &scenario.producers {
        let table = format!("producers.{}.config", key(&producers.name));
        let topics = producers.topics.iter().map(String::as_str).collect();
        add(&producers.name, table, &producers.config, topics);
    }
    for workers in &scenario.workers {
        let table = format!("workers.{}.producer", key(&workers.name));
        add(&workers.name, table, &workers.producer, workers.outputs().collect());
    }
    edits
}

fn readers(scenario: &Scenario, java_key: &str, weaken: fn(&mut ConsumerConfig)) -> Vec<Edit> {
    let mut edits = Vec::new();
    for workers in scenario.workers.iter().filter(|workers| !workers.is_share()) {
        let spellings = spellings(&workers.consumer, &[java_key], weaken);
        edits.extend(spellings.map(|spellings| workers_edit(scenario, workers, ".consumer", spellings)));
    }
    for consumers in &scenario.consumers {
        if let Some(spellings) = spellings(&consumers.config, &[java_key], weaken) {
            let table = format!("consumers.{}.config", key(&consumers.name));
            edits.push(Edit {
                subjects: vec![Subject::Group(consumers.name.clone())],
                ..edit(scenario, &consumers.name, table, spellings, &[&consumers.topic])
            });
        }
    }
    edits
}

fn workers_edit(scenario: &Scenario, workers: &WorkerGroup, subtable: &str, spellings: Vec<Settings>) -> Edit {
    let table = format!("workers.{}{subtable}", key(&workers.name));
    let inputs = Vec::from_iter(workers.subscription());
    let outputs = workers.outputs().map(|topic| Subject::Topic(topic.to_owned()));
    Edit {
        subjects: outputs.chain([Subject::Group(workers.group.clone())]).collect(),
        ..edit(scenario, &workers.name, table, spellings, &inputs)
    }
}

fn workers(scenario: &Scenario, weak: fn(&WorkerGroup) -> Option<Settings>) -> Vec<Edit> {
    let edit = |workers| Some(workers_edit(scenario, workers, "", vec![weak(workers)?]));
    scenario.workers.iter().filter_map(edit).collect()
}

fn commit(workers: &WorkerGroup, mode: &str) -> Option<Settings> {
    let is_afterwards = matches!(workers.commit, CommitMode::After | CommitMode::Async | CommitMode::Auto);
    is_afterwards.then(|| settings([("commit", &format!("\"{mode}\""))]))
}

fn topics(scenario: &Scenario, subtable: &str, weak: fn(&Topic) -> Option<Settings>) -> Vec<Edit> {
    let edit = |topic: &Topic| {
        let table = format!("topics.{}{subtable}", key(&topic.name));
        Some(edit(scenario, &topic.name, table, vec![weak(topic)?], &[&topic.name]))
    };
    scenario.topics.iter().filter_map(edit).collect()
}

fn replicas(topic: &Topic, count: u16) -> Option<Settings> {
    let mut weak = settings([("replication_factor", &count.to_string())]);
    if !topic.replicas.is_empty() {
        let kept = topic
            .replicas
            .iter()
            .map(|all| Vec::from_iter(all.iter().take(count.into())));
        weak.push(("replicas".to_owned(), format!("{:?}", Vec::from_iter(kept))));
    }
    if topic.config.min_insync_replicas > u32::from(count) {
        weak.push(("config.min.insync.replicas".to_owned(), count.to_string()));
    }
    (topic.replication_factor > count).then_some(weak)
}

/// Builds the edit of a cluster-wide setting.
fn cluster_edit(scenario: &Scenario, table: &str, weak: Settings, targets: Vec<Target>) -> Edit {
    let topics = Vec::from_iter(scenario.topics.iter().map(|topic| topic.name.as_str()));
    Edit {
        targets,
        ..edit(scenario, "cluster", table.to_owned(), vec![weak], &topics)
    }
}

fn racks(scenario: &Scenario) -> Vec<Edit> {
    let zones = scenario.cluster.distinct_zones();
    if zones.len() < 2 || !scenario.cluster.is_rack_aware {
        return Vec::new();
    }
    let targets = Vec::from_iter(zones.iter().map(|zone| Target::Zone(zone.to_string())));
    vec![cluster_edit(
        scenario,
        "cluster",
        settings([("rack_aware", "false")]),
        targets,
    )]
}

fn offsets_topic(scenario: &Scenario) -> Vec<Edit> {
    let is_replicated = scenario.cluster.config.offsets_topic_replication_factor > 1;
    let edit = |workers: &WorkerGroup| {
        let weak = settings([("offsets.topic.replication.factor", "1")]);
        cluster_edit(
            scenario,
            "cluster.config",
            weak,
            vec![Target::CoordinatorOf(workers.group.clone())],
        )
    };
    Vec::from_iter(scenario.workers.first().filter(|_| is_replicated).map(edit))
}

fn salted_keys(scenario: &Scenario) -> Vec<Edit> {
    let keyed = scenario
        .producers
        .iter()
        .filter(|one| one.keys.distribution != Keys::None);
    let edits = keyed.map(|producers| {
        let topics = Vec::from_iter(producers.topics.iter().map(String::as_str));
        let table = format!("producers.{}", key(&producers.name));
        edit(
            scenario,
            &producers.name,
            table,
            vec![settings([("keys.salted", "8")])],
            &topics,
        )
    });
    edits.collect()
}
