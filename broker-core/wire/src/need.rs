//! What a request shows of its sender's needs.

/// Something that a client asked for in vain.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Absent {
    ShareGroups,
    ConsumerProtocol,
    StreamsGroups,
    TieredStorage,
    /// A setting of a later version.
    Setting(String),
    Api(String),
    ApiVersion(String, i16),
    /// A version that only Kafka 3.9 serves.
    RemovedVersion(String, i16),
    /// A version of Produce or Fetch from before record format v2.
    RecordFormat(String, i16),
    /// A version that only Kafka 4 serves.
    NewerVersion(String, i16),
    /// The protocol of this group. A client that does not find its heartbeat in ApiVersions gives up without sending one.
    GroupProtocol(String),
}

/// What one request shows of its sender's needs.
pub(crate) enum Need {
    Absent(Absent),
    /// The coordinator of this group.
    Coordinator(String),
    /// It reads records or talks to a coordinator, so the cluster has a protocol for it.
    Met,
}
