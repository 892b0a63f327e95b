//! wrong-authorization: a node decides as Kafka's standard authorizer would, by ACLs that are not older than its process.

use std::collections::{BTreeMap, BTreeSet};

use broker_core::trace::{AccessDecided, Event};
use broker_core::types::acl::{Acl, Operation, PatternType, Permission};
use broker_core::types::{NodeId, Offset};

use crate::history::At;
use crate::model::{Model, Scene};
use crate::rule::{Rule, Tier};
use crate::scenario::Authorization;
use crate::verdict::Check;

/// Judges each decision by a plain scan of the ACLs that its node has applied.
#[derive(Default)]
pub(crate) struct AccessDecisions {
    /// When the first node applied each change of the ACLs, by its offset.
    committed: BTreeMap<Offset, At>,
    nodes: BTreeMap<NodeId, Applied>,
}

/// What the current process of a node knows.
#[derive(Default)]
struct Applied {
    started: Option<At>,
    /// The offset after the last change.
    end: Offset,
    acls: BTreeSet<Acl>,
}

impl Rule for AccessDecisions {
    const EVIDENCE: Tier = Tier::Brokers;

    fn fact(&mut self, scene: &mut Scene<'_>, model: &Model, event: &Event) {
        match (event, &model.contract.authorizer) {
            (Event::AclChanged(change), _) => {
                self.committed.entry(change.offset).or_insert(scene.at);
                let applied = self.applied(scene);
                applied.end = change.offset.next();
                if change.exists {
                    applied.acls.insert(change.acl.clone());
                } else {
                    applied.acls.remove(&change.acl);
                }
            }
            (Event::AccessDecided(decision), Some(settings)) => self.judge(scene, settings, decision),
            _ => {}
        }
    }
}

impl AccessDecisions {
    fn applied(&mut self, scene: &Scene<'_>) -> &mut Applied {
        let started = Some(scene.nodes.started_at(scene.node));
        let applied = self.nodes.entry(scene.node).or_default();
        if applied.started != started {
            *applied = Applied {
                started,
                ..Applied::default()
            };
        }
        applied
    }

    #[cold]
    fn judge(&mut self, scene: &mut Scene<'_>, settings: &Authorization, decision: &AccessDecided) {
        let end = self.applied(scene).end;
        let applied = &self.nodes[&scene.node];
        let mut missing = self.committed.range(end..);
        let is_unloaded = missing.next().is_some_and(|(_, at)| Some(*at) < applied.started);
        let Some(reason) = reason(settings, &applied.acls, decision) else {
            return;
        };
        let (shape, although) = match (reason, decision.is_allowed) {
            (Reason::SuperUser, true) => return,
            (Reason::SuperUser, false) => (DENIED, "that is a super user".to_owned()),
            _ if is_unloaded => (
                UNLOADED,
                "it had not loaded the ACLs that existed when it started".to_owned(),
            ),
            (Reason::Denial(acl), true) => (ALLOWED, format!("there is an ACL to {acl}")),
            (Reason::NoPermission, true) => (ALLOWED, "no ACL allows it".to_owned()),
            (Reason::Permission(acl), false) => (DENIED, format!("there is an ACL to {acl}")),
            (Reason::Unprotected, false) => (DENIED, "it has no ACL and is open to everyone".to_owned()),
            _ => return,
        };
        scene.name().violation(scene, Check::WrongAuthorization, shape, || {
            format!("{decision}, although {although}")
        });
    }
}

const ALLOWED: &str = "an operation was allowed against the ACLs";
const DENIED: &str = "an operation was denied against the ACLs";
const UNLOADED: &str = "a request was authorized before the ACLs were loaded";

/// What settles a question.
enum Reason<'a> {
    SuperUser,
    Denial(&'a Acl),
    Permission(&'a Acl),
    Unprotected,
    NoPermission,
}

/// `None` if the answer may depend on the client's address, which the facts do not have.
fn reason<'a>(settings: &Authorization, acls: &'a BTreeSet<Acl>, asked: &AccessDecided) -> Option<Reason<'a>> {
    if settings.super_users.contains(&asked.user) {
        return Some(Reason::SuperUser);
    }
    let of_resource = acls
        .iter()
        .filter(|acl| acl.resource_type == asked.resource_type && covers(acl, &asked.name));
    if settings.allow_everyone_if_no_acl_found && of_resource.clone().next().is_none() {
        return Some(Reason::Unprotected);
    }
    let principals = [Some(("User", &*asked.user)), Some(("User", "*"))];
    let of_user = of_resource.filter(|acl| principals.contains(&acl.principal.split_once(':')));
    if of_user.clone().any(|acl| acl.host != "*") {
        return None;
    }
    let find = |permission, operations: &[Operation]| {
        of_user
            .clone()
            .find(|acl| acl.permission == permission && operations.contains(&acl.operation))
    };
    let direct = [asked.operation, Operation::All];
    let implying: &[Operation] = match asked.operation {
        Operation::Describe => &[Operation::Read, Operation::Write, Operation::Delete, Operation::Alter],
        Operation::DescribeConfigs => &[Operation::AlterConfigs],
        _ => &[],
    };
    let denial = find(Permission::Deny, &direct).map(Reason::Denial);
    let permission = find(Permission::Allow, &direct).or_else(|| find(Permission::Allow, implying));
    Some(
        denial
            .or(permission.map(Reason::Permission))
            .unwrap_or(Reason::NoPermission),
    )
}

/// Whether the pattern of an ACL matches the name of a resource.
pub(crate) fn covers(acl: &Acl, name: &str) -> bool {
    match acl.pattern_type {
        PatternType::Literal => [name, "*"].contains(&&*acl.name),
        PatternType::Prefixed => name.starts_with(&acl.name),
    }
}
