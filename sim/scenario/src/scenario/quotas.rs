//! `[[quotas]]`: client quotas that are set from the start.

use broker_core::config::{ByteRates, QuotaEntity, QuotaKind};

use crate::faults::quota_keys;
use crate::toml_file::keys::Rule;
use crate::toml_file::section::section;

section! {
    /// The quotas of a user, a client id, or a user with a client id.
    pub struct ClientQuota is QUOTA {
        name: "quotas",
        meaning: "the quotas of a user, a client id, or a user with a client id",
        rules: &[
            Rule::AtLeastOne(&["user", "client_id"]),
            Rule::AtLeastOne(&["producer_byte_rate", "consumer_byte_rate"]),
        ],
    }

    user: Option<String>,
        key("user", String, Words("any"),
            "the user that the quota applies to, or `<default>` for each user without a quota. Clients that do not log \
             in are `ANONYMOUS`; without `[authorizer]`, so are all simulated clients");
    client_id: Option<String>,
        key("client_id", String, Words("any"),
            "the `client.id` that the quota applies to, or `<default>` for each id without a quota. Simulated clients \
             have the id `producer` or `consumer` unless they set one");
    producer_byte_rate: Option<u64>,
        key("producer_byte_rate", Bandwidth, Words("no limit"), "how much its clients together may produce to each broker");
    consumer_byte_rate: Option<u64>,
        key("consumer_byte_rate", Bandwidth, Words("no limit"), "how much its clients together may fetch from each broker");
}

impl ClientQuota {
    /// The user and client id that the quota applies to.
    pub fn entity(&self) -> QuotaEntity {
        quota_keys::entity(self.user.as_deref(), self.client_id.as_deref())
    }

    pub fn rates(&self) -> ByteRates {
        let producing = ByteRates::default().with(QuotaKind::Produce, self.producer_byte_rate);
        producing.with(QuotaKind::Fetch, self.consumer_byte_rate)
    }
}
