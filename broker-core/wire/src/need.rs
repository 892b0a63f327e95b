//! The cluster features that a client needs, as inferred from its requests.

/// A feature that a client requested but the cluster lacks.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum MissingFeature {
    ShareGroups,
    ConsumerProtocol,
    StreamsGroups,
    TieredStorage,
    /// A config that only later Kafka versions have.
    Setting(String),
    Api(String),
    ApiVersion(String, i16),
    /// An API version that only Kafka 3.9 serves.
    RemovedVersion(String, i16),
    /// A version of Produce or Fetch from before record format v2.
    RecordFormat(String, i16),
    /// An API version that only Kafka 4 serves.
    NewerVersion(String, i16),
    /// The protocol that the named group uses. A client whose heartbeat API is not listed in ApiVersions gives up
    /// without sending a heartbeat.
    GroupProtocol(String),
}

/// The need that a single request reveals.
pub(crate) enum Need {
    MissingFeature(MissingFeature),
    /// The client looks up the coordinator of the named group.
    Coordinator(String),
    /// The client reads records or talks to a coordinator, so the cluster supports its protocol.
    Met,
}
