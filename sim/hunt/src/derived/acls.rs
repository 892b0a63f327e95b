//! The ACLs that a trial revokes, and an authorizer for a scenario that has none.

use broker_core::types::acl::{Operation, PatternType, Permission, ResourceType, WILDCARD};
use sim_scenario::faults::revoke_acl::RevokeAcl;
use sim_scenario::scenario::{AclEntry, Authorization, Scenario};

/// The ACLs that allow real programs to perform `operation` on a resource.
pub(super) fn grants(scenario: &Scenario, resource: ResourceType, name: &str, operation: Operation) -> Vec<AclEntry> {
    let Some(authorizer) = &scenario.authorizer else {
        return vec![AclEntry::allowing(WILDCARD, vec![operation], resource, name)];
    };
    let simulated = simulated_users(scenario);
    let entries = authorizer.acls.iter().filter(|entry| !simulated.contains(&entry.user));
    let grants = entries.filter_map(|entry| {
        let acl = entry.acls().into_iter().find(|acl| {
            let is_prefix = acl.pattern_type == PatternType::Prefixed && name.starts_with(&acl.name);
            acl.permission == Permission::Allow
                && acl.resource_type == resource
                && (acl.name == name || acl.name == WILDCARD || is_prefix)
                && [operation, Operation::All].contains(&acl.operation)
        })?;
        let mut grant = entry.clone();
        grant.allow = vec![acl.operation];
        grant.deny.clear();
        Some(grant)
    });
    grants.collect()
}

/// If the scenario revokes ACLs but has no authorizer, adds one that allows everything else.
pub(super) fn with_authorizer(mut scenario: Scenario) -> Scenario {
    let revocations = scenario
        .faults
        .iter()
        .filter_map(|planned| planned.fault.of_kind::<RevokeAcl>());
    let mut authorizer = Authorization::permissive(simulated_users(&scenario));
    for acl in revocations.flat_map(|revocation| revocation.0.acls()) {
        let operations = acl.resource_type.operations().to_vec();
        let entry = AclEntry::allowing(WILDCARD, operations, acl.resource_type, &acl.name);
        if !authorizer.acls.contains(&entry) {
            authorizer.acls.push(entry);
        }
    }
    if !authorizer.acls.is_empty() {
        scenario.authorizer.get_or_insert(authorizer);
    }
    scenario
}

fn simulated_users(scenario: &Scenario) -> Vec<String> {
    let producers = scenario.producers.iter().map(|group| &group.name);
    let consumers = scenario.consumers.iter().map(|group| &group.name);
    let workers = scenario.workers.iter().map(|group| &group.name);
    producers.chain(consumers).chain(workers).cloned().collect()
}
