//! The Kafka releases that a cluster can imitate, and the table of differences between them.

use alloc::string::String;
use core::fmt;
use core::str::FromStr;

/// A release of Apache Kafka.
///
/// Versions deliberately have no ordering: code checks for a named [`Difference`] instead.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Default)]
#[non_exhaustive]
pub enum KafkaVersion {
    /// Kafka 4.1.2.
    #[default]
    V4_1,
    /// Kafka 4.4.0.
    V4_4,
    /// Kafka 3.9.2, in KRaft mode.
    V3_9,
}

macro_rules! differences {
    ($($(#[$doc:meta])* $name:ident since $version:ident;)*) => {
        /// A behaviour that only some versions have.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum Difference { $($(#[$doc])* $name,)* }

        impl Difference {
            /// The first version that has this behaviour.
            pub const fn since(self) -> KafkaVersion {
                match self { $(Difference::$name => KafkaVersion::$version,)* }
            }
        }
    };
}

differences! {
    /// Share groups (KIP-932), with dead letters (KIP-1191).
    ShareGroups since V4_4;
    /// A group coordinator appends as soon as it has nothing else to do, unless it has a linger time (KIP-1224).
    AdaptiveLinger since V4_4;
    /// A group's target assignments are at least an interval apart. Its classic members rejoin only once the new
    /// assignment exists.
    AssignmentInterval since V4_4;
    /// A consumer group starts in epoch 1 with an empty target assignment, so its first member gets epoch 2.
    InitialGroupEpoch since V4_4;
    /// A member loses the topics that it has unsubscribed from without waiting for the next target assignment.
    RevokeUnsubscribed since V4_4;
    /// A member of a consumer group keeps its epoch until it has nothing left to revoke.
    EpochKeptWhileRevoking since V4_4;
    /// A member of a consumer group may always join again with epoch 0.
    RejoinWithEpochZero since V4_4;
    /// A change of the assignor that most members ask for starts a new group epoch.
    RebalanceOnAssignorChange since V4_4;
    /// The description of a member includes the partitions that it has yet to revoke.
    RevokingDescribed since V4_4;
    /// A static member can return to a consumer group that is full.
    StaticReturnToFullGroup since V4_4;
    /// With migration disabled, a classic member cannot join a consumer group.
    ClassicJoinNeedsMigration since V4_4;
    /// A commit with an older member epoch is validated against the epoch in which each of its partitions was assigned.
    AssignmentEpochs since V4_4;
    /// In transaction version 2, a marker needs a higher epoch than the transaction that it ends (KIP-1228).
    StrictMarkerEpoch since V4_4;
    /// A producer can be fenced in the last epoch, and a fence that exhausts the epochs starts a new producer id.
    FencingAtLastEpoch since V4_4;
    /// The transaction log has the previous and the next producer id, so their change survives a failover.
    StoredProducerIds since V4_4;
    /// A producer halves a batch that is still too large after a split (KAFKA-8350).
    HalvedSplits since V4_4;
    /// A reassignment waits only for the added replicas, unless it lowers the replication factor (KAFKA-19975).
    AddedReplicasCompleteMove since V4_4;
    /// A topic can limit the size of a compressed record after decompression.
    DecompressedSizeLimit since V4_4;
    /// The host of an ACL is validated, and can be a range of addresses in CIDR notation.
    AclHostRanges since V4_4;
    /// Eligible leader replicas can be enabled, and are in new clusters (KIP-966).
    EligibleLeaderReplicas since V4_1;
    /// Transaction version 2 can be enabled, and is in new clusters (KIP-890).
    TransactionVersion2 since V4_1;
    /// Groups of the consumer protocol (KIP-848), and configs of groups.
    ConsumerProtocol since V4_1;
    /// The group coordinator of KIP-848 serves classic groups too. It batches its records, holds back more responses
    /// until their records are replicated, and returns different errors.
    NewGroupCoordinator since V4_1;
    /// A voter asks whether it would be elected before it starts a new epoch (KIP-996).
    PreVote since V4_1;
    /// A broker's session outlasts its fencing, so after a controlled shutdown it cannot register again at once.
    SessionsOfFencedBrokers since V4_1;
    /// The controller looks for expired sessions periodically, and not at the moment when one expires.
    PeriodicFencing since V4_1;
    /// Producers linger for 5 ms, timestamps may be at most an hour ahead, and segments have at least 1 MiB (KIP-1030).
    RevisedDefaults since V4_1;
    /// A producer with more than five requests in flight must turn idempotence off itself.
    ExplicitIdempotence since V4_1;
    /// The API versions from before Kafka 2.1 are refused (KIP-896).
    OldApiVersionsRemoved since V4_1;
    /// The API versions that Kafka 4.0 and 4.1 added.
    NewerApiVersions since V4_1;
    /// Topics no longer have the [`DEPRECATED_TOPIC_KEYS`](super::DEPRECATED_TOPIC_KEYS).
    DeprecatedConfigsRemoved since V4_1;
    /// A topic with `compression.type=zstd` also serves the versions of Fetch from before that codec.
    ZstdInOldFetches since V4_1;
}

impl Difference {
    /// The difference that introduces the API with this key. `None` if every version has the API.
    #[inline]
    pub const fn of_api(key: i16) -> Option<Difference> {
        match key {
            76..=79 | 83..=87 | 90..=92 => Some(Difference::ShareGroups),
            _ => None,
        }
    }

    /// The difference that introduces this broker or topic setting. `None` if every version has the setting.
    pub fn of_setting(key: &str) -> Option<Difference> {
        const OF_SHARE_GROUPS: [&str; 3] = ["group.share.", "share.", "errors.deadletterqueue."];
        match key {
            "eligible.leader.replicas.version" => Some(Difference::EligibleLeaderReplicas),
            "transaction.version" => Some(Difference::TransactionVersion2),
            "group.coordinator.append.linger.ms" => Some(Difference::NewGroupCoordinator),
            "group.consumer.regex.refresh.interval.ms"
            | "consumer.session.timeout.ms"
            | "consumer.heartbeat.interval.ms" => Some(Difference::ConsumerProtocol),
            "max.decompressed.message.bytes" => Some(Difference::DecompressedSizeLimit),
            "consumer.assignor.offload.enable" => Some(Difference::AssignmentInterval),
            _ if key.starts_with("add.partitions.to.txn.") => Some(Difference::TransactionVersion2),
            _ if key.ends_with(".assignment.interval.ms") => Some(Difference::AssignmentInterval),
            _ if OF_SHARE_GROUPS.iter().any(|prefix| key.starts_with(prefix)) => Some(Difference::ShareGroups),
            _ => None,
        }
    }
}

impl KafkaVersion {
    /// Every version, oldest first.
    pub const ALL: &[KafkaVersion] = &[KafkaVersion::V3_9, KafkaVersion::V4_1, KafkaVersion::V4_4];
    /// The names of the versions in [`KafkaVersion::ALL`], in the same order.
    pub const NAMES: &[&str] = &["3.9", "4.1", "4.4"];
    /// The newest version.
    pub const LATEST: KafkaVersion = KafkaVersion::V4_4;

    /// Whether this version has the behaviour that `difference` describes.
    #[inline]
    pub const fn has(self, difference: Difference) -> bool {
        self.index() >= difference.since().index()
    }

    /// The version's index in [`KafkaVersion::ALL`]. The discriminants cannot serve, as they are in the order in which
    /// Trial added the versions.
    const fn index(self) -> usize {
        match self {
            KafkaVersion::V3_9 => 0,
            KafkaVersion::V4_1 => 1,
            KafkaVersion::V4_4 => 2,
        }
    }

    /// Whether this version has the API with this key. Valid only for APIs that Trial implements.
    #[inline]
    pub fn has_api(self, key: i16) -> bool {
        Difference::of_api(key).is_none_or(|difference| self.has(difference))
    }

    /// Whether this version has this broker or topic setting. Valid only for settings that Trial models.
    pub fn has_setting(self, key: &str) -> bool {
        Difference::of_setting(key).is_none_or(|difference| self.has(difference))
    }

    /// The level of `metadata.version` in a new cluster.
    pub const fn metadata_version(self) -> i16 {
        match self {
            KafkaVersion::V3_9 => 21,
            KafkaVersion::V4_1 => 27,
            KafkaVersion::V4_4 => 33,
        }
    }

    /// The release with which Trial is compared, such as `4.1.2`.
    pub const fn release(self) -> &'static str {
        match self {
            KafkaVersion::V3_9 => "3.9.2",
            KafkaVersion::V4_1 => "4.1.2",
            KafkaVersion::V4_4 => "4.4.0",
        }
    }
}

impl fmt::Display for KafkaVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(KafkaVersion::NAMES[self.index()])
    }
}

/// Trial has no model of this version.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("Trial has no model of Kafka `{}`; use one of {}", .0, KafkaVersion::NAMES.join(", "))]
pub struct UnknownVersion(String);

impl FromStr for KafkaVersion {
    type Err = UnknownVersion;

    fn from_str(name: &str) -> Result<KafkaVersion, UnknownVersion> {
        match KafkaVersion::NAMES.iter().position(|known| *known == name) {
            Some(index) => Ok(KafkaVersion::ALL[index]),
            None => Err(UnknownVersion(name.into())),
        }
    }
}
