//! `trial acls`: prints the minimal ACLs that allow everything that the programs of a stored run requested.

use std::collections::BTreeMap;
use std::path::Path;

use broker_core::authorizer::implies;
use broker_core::types::acl::{Operation, ResourceType};
use reports::escape::terminal;
use reports::permissions::Permissions;
use reports::run::RunSummary;
use sim_scenario::scenario::AclEntry;

use super::exit::Exit;
use super::printer::Printer;

/// Prints an `[authorizer]` table for all scenarios and seeds of the run in `folder`.
pub fn acls(folder: &Path) -> Exit {
    let mut printer = Printer::new(false, false);
    let summary = match RunSummary::load(folder) {
        Ok(summary) => summary,
        Err(error) => {
            printer.report(format!(
                "error: {error}\n  hint: name the folder of a run, such as trial-runs/latest"
            ));
            return printer.end(Exit::Usage);
        }
    };
    let mut permissions = Permissions::default();
    for scenario in summary.scenarios {
        permissions.merge(scenario.row.details.permissions);
    }
    if permissions.is_empty() {
        printer.report(
            "error: no program of this run asked an authorizer for anything\n  hint: add \
             `authorizer.allow_everyone_if_no_acl_found = true` to the scenario, and run it again",
        );
        return printer.end(Exit::NothingSelected);
    }
    if permissions.is_truncated() {
        printer.report("warning: the run needed too many permissions to keep them all; run fewer seeds");
    }
    if !permissions.refused.is_empty() {
        printer.report("warning: some requests were refused, so their programs may need more once those succeed");
    }
    printer.say("[authorizer]\nacls = [");
    for entry in minimal_acls(&permissions) {
        printer.say(terminal(&format!("    {},", entry.to_toml())));
    }
    printer.say("]");
    printer.end(Exit::AsExpected)
}

/// One entry for each user and resource, without the operations that other operations imply.
fn minimal_acls(permissions: &Permissions) -> Vec<AclEntry> {
    let mut needed: BTreeMap<(&str, ResourceType, &str), Vec<Operation>> = BTreeMap::new();
    for permission in &permissions.needed {
        if let Some(resource_type) = ResourceType::from_name(&permission.resource_type) {
            let operations = needed.entry((&permission.user, resource_type, &permission.name));
            operations
                .or_default()
                .extend(Operation::from_name(&permission.operation));
        }
    }
    let writes_topic = |user: &str| {
        needed.iter().any(|((other, resource_type, _), operations)| {
            (*other, *resource_type) == (user, ResourceType::Topic) && operations.contains(&Operation::Write)
        })
    };
    let entries = needed.iter().map(|(&(user, resource_type, name), operations)| {
        let is_implied = |required: Operation| {
            operations
                .iter()
                .any(|other| *other != required && implies(*other, required))
                || required == Operation::IdempotentWrite && writes_topic(user)
        };
        let allow = operations.iter().copied().filter(|operation| !is_implied(*operation));
        AclEntry::allowing(user, allow.collect(), resource_type, name)
    });
    entries.filter(|entry| !entry.allow.is_empty()).collect()
}
