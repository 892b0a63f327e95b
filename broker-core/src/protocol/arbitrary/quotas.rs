//! Random requests for quotas, throttles and dynamic broker configs.

use alloc::boxed::Box;

use super::*;
use crate::config::{EntityName, QuotaEntity, QuotaKind, ThrottleSide};

impl Arbitrary<'_> {
    pub(super) fn quota_request(&mut self) -> Request {
        let name = |draw: &mut Self| match draw.one_of(&[None, Some(""), Some("ANONYMOUS")]) {
            None => EntityName::Default,
            Some(name) => EntityName::Named(name.into()),
        };
        match self.0.below(3) {
            0 => DescribeClientQuotasRequest.into(),
            1 => AlterClientQuotasRequest {
                entity: Box::new(QuotaEntity {
                    user: self.some(name),
                    client_id: self.some(name),
                }),
                changes: self.list(|draw| {
                    let rate = draw.one_of(&[None, Some(0), Some(1_000_000), Some(u64::MAX)]);
                    (draw.one_of(&QuotaKind::ALL), rate)
                }),
                validate_only: self.0.chance(0.2),
            }
            .into(),
            _ => {
                let rate = self.one_of(&ThrottleSide::ALL).rate_key();
                let key = self.one_of(&[rate, "min.insync.replicas", "log.retention.ms", "log.cleanup.policy"]);
                IncrementalAlterConfigsRequest {
                    resource: ConfigResource::Broker(self.some(Self::node)),
                    topic: self.topic(),
                    replaces_all: self.0.chance(0.2),
                    changes: [(key.into(), self.config_change().1)].into(),
                    validate_only: self.0.chance(0.2),
                }
                .into()
            }
        }
    }
}
