//! `revoke_acl`: an administrator deletes an ACL, and creates it again later.

use core::time::Duration;

use sim_events::history::Effect;

use super::acl_keys::{ACL, AclEntry};
use super::kind_keys::{kind, weight};
use super::{Applied, Draw, Entry, Fault, FaultContext, FaultKind, Primitives, Target, ValidationError, active_fault};
use crate::toml_file::keys::{Section, Type};

pub const ENTRY: Entry = Entry {
    key: kind("revoke_acl", Type::Table(&SECTION), SECTION.meaning),
    allows: "sends, polls and commits fail with authorization errors, which clients do not retry. Members lose their \
             partitions (`reprocessed`), and a transactional producer may have to be replaced",
    examples: &[
        "{ user = \"billing\", allow = [\"Read\"], topic = \"orders\" }",
        "{ user = \"billing\", allow = [\"Read\"], group = \"billing\" }",
        "{ user = \"billing\", allow = [\"Write\"], transactional_id = \"billing-\", prefixed = true }",
        "{ user = \"*\", deny = [\"Create\"], cluster = true }",
    ],
    read: |value| Some(RevokeAcl(AclEntry::read(&value.table()?)).into()),
    drawn: &[weight("revoke_acl", "0", "delete a permission of `[authorizer]` for a while").on_others(draw)],
};

const SECTION: Section = Section {
    name: "faults.revoke_acl",
    meaning: "deletes ACLs of `[authorizer]`, as kafka-acls.sh does, and creates them again when the fault ends",
    ..ACL
};

/// Deletes these ACLs while the fault is active.
#[derive(Clone, PartialEq, Debug)]
pub struct RevokeAcl(pub AclEntry);

impl FaultKind for RevokeAcl {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        self.0.to_toml()
    }

    fn text(&self, _: &dyn Fn(&Target) -> String) -> String {
        let acls: Vec<String> = self.0.acls().iter().map(ToString::to_string).collect();
        format!("no longer {}", acls.join(", nor "))
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        let declared: Vec<_> = scenario.acls.iter().flat_map(AclEntry::acls).collect();
        let unknown = self.0.acls().into_iter().find(|acl| !declared.contains(acl));
        let unknown = unknown.map(|acl| {
            ValidationError::new(
                ENTRY.key.name,
                format!("there is no ACL to {acl}"),
                "repeat an entry of `acls` in `[authorizer]`",
            )
        });
        Vec::from_iter(self.0.validation_error(ENTRY.key.name).or(unknown))
    }

    /// Reported as wrong metadata: a denied request blocks a client as a missing topic does, while all nodes keep
    /// working.
    fn effect(&self, _: &dyn Primitives) -> Effect {
        Effect::WrongMetadata
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        world.set_acls_revoked(self.0.acls(), true);
        let refused_before = world.refused_requests(&self.0.user);
        let (entry, acls) = (self.0.clone(), self.0.acls());
        active_fault::with_effect(
            move |world| !entry.deny.is_empty() || world.refused_requests(&entry.user) > refused_before,
            move |world| world.set_acls_revoked(acls, false),
        )
    }
}

fn draw(draw: &Draw<'_>) -> Option<Fault> {
    let permissions: Vec<&AclEntry> = draw
        .scenario
        .acls
        .iter()
        .filter(|entry| !entry.allow.is_empty())
        .collect();
    let mut entry = draw.one_of(&permissions)?.clone();
    entry.deny.clear();
    Some(RevokeAcl(entry).into())
}
