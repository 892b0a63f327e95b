//! Kafka features that Trial does not have.

use super::spelling::is_same;
use crate::columns::columns;

/// A Kafka feature that Trial lacks.
pub struct Absent {
    /// The names that users may search for. The first is the feature's title.
    pub names: &'static [&'static str],
    /// A description of what is missing, and of what a trial does instead.
    pub consequence: &'static str,
}

/// The absent features. `docs/limits.md` is generated from this list.
pub const ABSENT: &[Absent] = &[
    Absent {
        names: &["two-phase commit", "2PC", "KIP-939"],
        consequence: "a transaction cannot be prepared for an external coordinator",
    },
    Absent {
        names: &["admin client in Rust programs", "admin client", "admin"],
        consequence: "`sim::program` has no admin API. Faults can add partitions, change topic settings, and delete records and topics. Real \
            admin clients work",
    },
    Absent {
        names: &["custom ids of controllers"],
        consequence: "dedicated controllers are numbered from 1; `node_ids` sets only the ids of brokers",
    },
    Absent {
        names: &["background pattern resolution"],
        consequence: "a KIP-848 member's subscription pattern is resolved at once, so its first assignment already has \
            the matching topics",
    },
    Absent {
        names: &["request quotas", "mutation quotas", "connection quotas"],
        consequence: "brokers throttle clients only for the bytes that they produce and fetch",
    },
    Absent {
        names: &["rack-aware assignment", "KIP-881"],
        consequence: "the assignors of simulated consumers ignore `client.rack`",
    },
    Absent {
        names: &["tiered storage", "remote storage", "KIP-405"],
        consequence: "all segments stay on the brokers' disks",
    },
    Absent {
        names: &["streams groups", "KIP-1071"],
        consequence: "Kafka Streams applications run as real programs, but only with the classic group protocol",
    },
    Absent {
        names: &["ksqlDB", "ksql"],
        consequence: "scenario files cannot describe queries or topologies",
    },
    Absent {
        names: &[
            "Kafka Connect",
            "connect",
            "MirrorMaker",
            "mirrormaker2",
            "mirroring",
            "geo-replication",
            "multi-cluster",
        ],
        consequence: "a trial has one cluster and no simulated connectors; Connect runs as a real program",
    },
    Absent {
        names: &["SCRAM credential management", "AlterUserScramCredentials"],
        consequence: "users come from `[security]`; admin clients cannot list or change their credentials",
    },
    Absent {
        names: &["Kerberos", "GSSAPI", "OIDC", "delegation tokens"],
        consequence: "real clients log in with a password, an unsigned token or a certificate (`[security]`)",
    },
    Absent {
        names: &["serializers", "deserializers", "interceptors"],
        consequence: "simulated clients have no plugins; `schemas` gives their records a format",
    },
    Absent {
        names: &["schema compatibility", "schema evolution"],
        consequence: "the schema registry accepts every valid schema as a subject's next version",
    },
    Absent {
        names: &["JBOD", "multiple log directories"],
        consequence: "a broker has one log directory, and halts when it fails",
    },
    Absent {
        names: &["metadata snapshots", "snapshots", "FetchSnapshot", "KIP-630"],
        consequence: "a node replays the whole metadata log when it starts",
    },
    Absent {
        names: &["dynamic quorum", "AddRaftVoter", "RemoveRaftVoter"],
        consequence: "voters cannot be added or removed during a trial",
    },
    Absent {
        names: &["ZooKeeper", "zk"],
        consequence: "all clusters use KRaft, even with Kafka 3.9",
    },
    Absent {
        names: &["version upgrades", "mixed versions", "metadata.version"],
        consequence: "all nodes and clients behave as one version of Kafka",
    },
    Absent {
        names: &["JMX", "client telemetry", "KIP-714"],
        consequence: "Kafka's metrics are not exposed. `trial explain measures` lists Trial's own metrics",
    },
];

/// Explains the absent feature called `name`, if any. Ignores case, punctuation and a plural `s`.
pub fn named(name: &str) -> Option<String> {
    let is_match = |absent: &&Absent| absent.names.iter().any(|known| is_same(known, name));
    let absent = ABSENT.iter().find(is_match)?;
    Some(format!(
        "{} (absent)\n  Trial does not have this Kafka feature: {}.\n  All absent features: trial explain absent\n",
        absent.names[0], absent.consequence
    ))
}

pub fn names() -> impl Iterator<Item = &'static str> {
    ABSENT.iter().flat_map(|absent| absent.names.iter().copied())
}

/// The list of absent features.
pub fn all() -> String {
    let rows: Vec<(&str, &str)> = ABSENT
        .iter()
        .map(|absent| (absent.names[0], absent.consequence))
        .collect();
    columns("absent: Kafka features that Trial does not have", &rows)
}
