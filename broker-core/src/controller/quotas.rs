//! Changes of client quotas (Kafka's `ClientQuotaControlManager`).

use alloc::vec::Vec;

use super::records::MetadataRecord;
use super::view::{Decision, View};
use crate::config::{EntityName, QuotaEntity};
use crate::protocol::{AlterClientQuotasRequest, AlterClientQuotasResponse, ErrorCode};

pub(super) fn alter(view: &View<'_>, request: &AlterClientQuotasRequest) -> Decision {
    let message = validation_error(request);
    let before = view.image.client_quotas.of(&request.entity);
    let changes = request.changes.iter();
    let rates = changes.fold(before, |rates, (kind, rate)| rates.with(*kind, *rate));
    let mut records = Vec::new();
    if message.is_none() && !request.validate_only && rates != before {
        let entity = request.entity.clone();
        records.push(MetadataRecord::ClientQuota { entity, rates });
    }
    let error = message.map_or(ErrorCode::None, |_| ErrorCode::InvalidRequest);
    Decision::new(records, AlterClientQuotasResponse { error, message })
}

fn validation_error(request: &AlterClientQuotasRequest) -> Option<&'static str> {
    let QuotaEntity { user, client_id } = &*request.entity;
    let is_empty = |name: &EntityName| matches!(name, EntityName::Named(name) if name.is_empty());
    if user.is_none() && client_id.is_none() {
        Some("A quota needs a user or a client id.")
    } else if user.iter().chain(client_id).any(is_empty) {
        Some("The name of a user or client id must not be empty.")
    } else if request.changes.iter().any(|(_, rate)| *rate == Some(0)) {
        Some("A quota must be greater than 0.")
    } else {
        None
    }
}
