//! Determines which quota or throttle applies, following Kafka's documentation. It does not call the core's lookups,
//! because those are what the rules check.

use broker_core::config::{ByteRates, ClientIdentity, EntityName, QuotaEntity, QuotaKind, ThrottleSide};
use broker_core::sorted::SortedMap;
use broker_core::types::{NodeId, PartitionIndex};

/// The client quotas that a broker has applied.
#[derive(Default)]
pub(crate) struct Quotas(pub(super) SortedMap<QuotaEntity, ByteRates>);

/// The quota of a client.
pub(crate) struct Quota {
    pub rate: u64,
    /// Whether all client ids of the user share the quota.
    pub is_per_user: bool,
    /// Whether all users with the client id share the quota.
    pub is_per_client_id: bool,
}

impl Quotas {
    /// Finds a client's quota by trying the entities in Kafka's order of precedence (KIP-55).
    pub fn of(&self, client: &ClientIdentity, kind: QuotaKind) -> Option<Quota> {
        for user in candidates(&client.user) {
            for client_id in candidates(&client.client_id) {
                let is_per_user = client_id.is_none();
                let entity = QuotaEntity {
                    user: user.clone(),
                    client_id,
                };
                if let Some(rate) = self.0.get(&entity).and_then(|rates| rates.get(kind)) {
                    return Some(Quota {
                        rate,
                        is_per_user,
                        is_per_client_id: user.is_none(),
                    });
                }
            }
        }
        None
    }
}

/// The ways in which an entity can match a name, most specific first. An empty name has no default.
fn candidates(name: &str) -> impl Iterator<Item = Option<EntityName>> {
    let default = (!name.is_empty()).then_some(EntityName::Default);
    [EntityName::Named(name.to_owned())]
        .into_iter()
        .chain(default)
        .map(Some)
        .chain([None])
}

/// The partitions of a topic that one broker throttles on one side (leader or follower).
#[derive(Clone, PartialEq, Default)]
pub(super) struct ThrottledPartitions {
    has_all: bool,
    partitions: Vec<PartitionIndex>,
}

impl ThrottledPartitions {
    pub fn parse(topic_configs: &[(String, String)], side: ThrottleSide, broker: NodeId) -> ThrottledPartitions {
        let mut listed = ThrottledPartitions::default();
        for item in setting(topic_configs, side, "replicas")
            .unwrap_or_default()
            .split(',')
            .map(str::trim)
        {
            listed.has_all |= item == "*";
            if let Some((partition, replica)) = item.split_once(':')
                && replica.parse() == Ok(broker.0)
            {
                listed.partitions.extend(partition.parse().map(PartitionIndex));
            }
        }
        listed
    }

    pub fn contains(&self, partition: PartitionIndex) -> bool {
        self.has_all || self.partitions.contains(&partition)
    }
}

/// The throttle rate in bytes per second that these broker configs set for one side.
pub(super) fn configured_rate(configs: &[(String, String)], side: ThrottleSide) -> Option<u64> {
    setting(configs, side, "rate")?.parse().ok()
}

fn setting<'a>(configs: &'a [(String, String)], side: ThrottleSide, suffix: &str) -> Option<&'a str> {
    let prefix = match side {
        ThrottleSide::Leader => "leader.replication.throttled.",
        ThrottleSide::Follower => "follower.replication.throttled.",
    };
    let (_, value) = configs
        .iter()
        .find(|(key, _)| key.strip_prefix(prefix) == Some(suffix))?;
    Some(value)
}
