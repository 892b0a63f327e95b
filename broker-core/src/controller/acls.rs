//! Creating and deleting ACLs (Kafka's `AclControlManager`).

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::records::MetadataRecord;
use super::view::{Decision, View};
use crate::authorizer::host_range;
use crate::config::{Difference, KafkaVersion};
use crate::protocol::{CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse, ErrorCode};
use crate::sorted::SortedSet;
use crate::types::acl::{Acl, CLUSTER_NAME, ResourceType};

/// The maximum number of ACLs that the filters of one request may match in total.
const MAX_DELETED: usize = 10_000;

pub(super) fn create(view: &View<'_>, request: &CreateAclsRequest) -> Decision {
    let mut added = SortedSet::new();
    let mut results = Vec::new();
    for acl in &request.acls {
        let message = validation_error(acl, view.version);
        if message.is_none() && !view.image.acls.contains(acl) {
            added.insert(acl);
        }
        results.push((message.map_or(ErrorCode::None, |_| ErrorCode::InvalidRequest), message));
    }
    Decision::new(records(added, true), CreateAclsResponse { results })
}

pub(super) fn delete(view: &View<'_>, request: &DeleteAclsRequest) -> Decision {
    let mut budget = MAX_DELETED;
    let results = request.filters.iter().map(|filter| {
        let selected = view.image.acls.selected_by(filter);
        budget = budget.checked_sub(selected.len()).ok_or(ErrorCode::InvalidRequest)?;
        Ok(selected)
    });
    let results: Vec<Result<Vec<Acl>, ErrorCode>> = results.collect();
    let removed = results.iter().flatten().flatten().collect();
    Decision::new(records(removed, false), DeleteAclsResponse { results })
}

fn records(acls: SortedSet<&Acl>, exists: bool) -> Vec<MetadataRecord> {
    let boxed = acls.into_iter().cloned().map(Box::new);
    boxed.map(|acl| MetadataRecord::Acl { acl, exists }).collect()
}

fn validation_error(acl: &Acl, version: KafkaVersion) -> Option<&'static str> {
    let has_bad_host = acl.host.is_empty() || acl.host.contains('/') && host_range(&acl.host).is_none();
    if acl.resource_type == ResourceType::Cluster && acl.name != CLUSTER_NAME {
        Some("The name of the cluster resource must be kafka-cluster.")
    } else if acl.name.is_empty() {
        Some("The name of a resource must not be empty.")
    } else if !acl.principal.contains(':') {
        Some("A principal needs a type and a name, as in User:billing.")
    } else if has_bad_host && version.has(Difference::AclHostRanges) {
        Some("The host must be an address, a range in CIDR notation, or *.")
    } else {
        None
    }
}
