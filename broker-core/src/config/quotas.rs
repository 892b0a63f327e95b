//! Client quotas, and the rules for which one applies to a client (KIP-13, KIP-55).

use alloc::string::String;
use core::fmt;

use serde::{Deserialize, Serialize};

use crate::sorted::SortedMap;

/// The user of an unauthenticated connection.
pub const ANONYMOUS: &str = "ANONYMOUS";

/// What a quota limits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub enum QuotaKind {
    /// The bytes of Produce requests.
    Produce,
    /// The bytes of Fetch responses.
    Fetch,
}

impl QuotaKind {
    pub const ALL: [QuotaKind; 2] = [QuotaKind::Produce, QuotaKind::Fetch];

    /// Kafka's name of the quota.
    pub fn key(self) -> &'static str {
        match self {
            QuotaKind::Produce => "producer_byte_rate",
            QuotaKind::Fetch => "consumer_byte_rate",
        }
    }
}

/// A user or a client id in a [`QuotaEntity`].
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Hash, Serialize, Deserialize)]
pub enum EntityName {
    /// Any name that has no quota of its own.
    Default,
    Named(String),
}

/// The entity that a quota applies to: a user, a client id, or both.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Hash, Default, Serialize, Deserialize)]
pub struct QuotaEntity {
    pub user: Option<EntityName>,
    pub client_id: Option<EntityName>,
}

impl QuotaEntity {
    fn matches(&self, client: &ClientIdentity) -> bool {
        let fits = |entity: &Option<EntityName>, name: &str| match entity {
            None => true,
            // Kafka finds no quota for an empty client id, not even the default.
            Some(EntityName::Default) => !name.is_empty(),
            Some(EntityName::Named(named)) => named == name,
        };
        fits(&self.user, &client.user) && fits(&self.client_id, &client.client_id)
    }

    /// The entity's precedence, lowest first. The user matters more than the client id, and a name beats the default.
    fn rank(&self) -> (u8, u8) {
        let rank = |entity: &Option<EntityName>| match entity {
            Some(EntityName::Named(_)) => 0,
            Some(EntityName::Default) => 1,
            None => 2,
        };
        (rank(&self.user), rank(&self.client_id))
    }
}

impl fmt::Display for QuotaEntity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut separator = "";
        for (kind, name) in [("user", &self.user), ("client id", &self.client_id)] {
            match name {
                None => continue,
                Some(EntityName::Default) => write!(f, "{separator}the default {kind}")?,
                Some(EntityName::Named(name)) => write!(f, "{separator}{kind} {name}")?,
            }
            separator = " with ";
        }
        Ok(())
    }
}

/// The quotas of one entity, in bytes per second per broker.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Default, Serialize, Deserialize)]
pub struct ByteRates([Option<u64>; 2]);

impl ByteRates {
    pub fn get(self, kind: QuotaKind) -> Option<u64> {
        self.0[kind as usize]
    }

    /// A copy with one quota set or removed.
    pub fn with(mut self, kind: QuotaKind, rate: Option<u64>) -> ByteRates {
        self.0[kind as usize] = rate;
        self
    }
}

/// The user and client id of a connection. Also describes the clients that share a quota, in which case an empty name
/// matches all.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct ClientIdentity {
    /// The authenticated user, or [`ANONYMOUS`].
    pub user: String,
    pub client_id: String,
}

/// The quota that applies to a client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Quota {
    /// Bytes per second.
    pub rate: u64,
    /// The clients whose bytes count together.
    pub shared_by: ClientIdentity,
}

/// All client quotas of a cluster.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Default)]
pub struct ClientQuotas(SortedMap<QuotaEntity, ByteRates>);

impl ClientQuotas {
    /// The quotas of exactly this entity.
    pub fn of(&self, entity: &QuotaEntity) -> ByteRates {
        self.0.get(entity).copied().unwrap_or_default()
    }

    /// Replaces the quotas of an entity.
    pub fn set(&mut self, entity: QuotaEntity, rates: ByteRates) {
        match rates == ByteRates::default() {
            true => self.0.remove(&entity),
            false => self.0.insert(entity, rates),
        };
    }

    /// Every entity that has a quota.
    pub fn iter(&self) -> impl Iterator<Item = (&QuotaEntity, ByteRates)> {
        self.0.iter().map(|(entity, rates)| (entity, *rates))
    }

    /// The most specific quota of this kind that matches a client.
    #[cold]
    pub fn applying_to(&self, client: &ClientIdentity, kind: QuotaKind) -> Option<Quota> {
        let of_kind = self
            .iter()
            .filter_map(|(entity, rates)| Some((entity, rates.get(kind)?)));
        let matching = of_kind.filter(|(entity, _)| entity.matches(client));
        let (entity, rate) = matching.min_by_key(|(entity, _)| entity.rank())?;
        let named = |part: &Option<EntityName>, name: &String| part.as_ref().map_or_else(String::new, |_| name.clone());
        let shared_by = ClientIdentity {
            user: named(&entity.user, &client.user),
            client_id: named(&entity.client_id, &client.client_id),
        };
        Some(Quota { rate, shared_by })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entity(user: &str, client_id: &str) -> QuotaEntity {
        let name = |name| match name {
            "-" => None,
            "*" => Some(EntityName::Default),
            name => Some(EntityName::Named(name.into())),
        };
        QuotaEntity {
            user: name(user),
            client_id: name(client_id),
        }
    }

    fn client(user: &str, client_id: &str) -> ClientIdentity {
        ClientIdentity {
            user: user.into(),
            client_id: client_id.into(),
        }
    }

    fn producing(rate: u64) -> ByteRates {
        ByteRates::default().with(QuotaKind::Produce, Some(rate))
    }

    #[test]
    fn quotas_apply_in_kafkas_order() {
        let order = [
            (entity("ann", "app"), client("ann", "app")),
            (entity("ann", "*"), client("ann", "app")),
            (entity("ann", "-"), client("ann", "")),
            (entity("*", "app"), client("ann", "app")),
            (entity("*", "*"), client("ann", "app")),
            (entity("*", "-"), client("ann", "")),
            (entity("-", "app"), client("", "app")),
            (entity("-", "*"), client("", "app")),
        ];
        let mut quotas = ClientQuotas::default();
        quotas.set(entity("bob", "-"), producing(99));
        quotas.set(entity("ann", "other"), producing(99));
        for (rate, (entity, _)) in (1..).zip(&order) {
            quotas.set(entity.clone(), producing(rate));
        }
        let ann = client("ann", "app");
        assert_eq!(quotas.applying_to(&ann, QuotaKind::Fetch), None);
        for (rate, (entity, shared_by)) in (1..).zip(order) {
            let expected = Quota { rate, shared_by };
            assert_eq!(quotas.applying_to(&ann, QuotaKind::Produce), Some(expected));
            quotas.set(entity, ByteRates::default());
        }
        assert_eq!(quotas.applying_to(&ann, QuotaKind::Produce), None);
    }

    #[test]
    fn an_empty_client_id_escapes_the_default() {
        let mut quotas = ClientQuotas::default();
        quotas.set(entity("-", "*"), producing(1));
        assert_eq!(quotas.applying_to(&client(ANONYMOUS, ""), QuotaKind::Produce), None);
    }
}
