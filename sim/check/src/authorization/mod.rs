//! wrong-authorization: a node decides as Kafka's standard authorizer would, by ACLs that are not older than its process.

mod needs;

use broker_core::machine::RequestId;
use broker_core::protocol::{ApiKey, ErrorCode};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::{AccessDecided, Event};
use broker_core::types::acl::{Acl, INTERNAL_USER, Operation, PatternType, Permission};
use broker_core::types::{NodeId, Offset};
use sim_events::history::{At, Link, Traffic};
use sim_scenario::scenario::Authorization;

use crate::Finish;
use crate::model::{Model, NO_END, Scene};
use crate::rule::{Range, Rule, Tier, violation};
use crate::verdict::Check;
use needs::{Need, need, on_cluster};

/// Compares the ACLs with each decision that a node reports, and with each response, for which it may have made none.
#[derive(Default)]
pub(crate) struct AccessDecisions {
    /// When the first node applied each change of the ACLs, by its offset.
    committed: SortedMap<Offset, At>,
    /// Each ACL, with the values of [`Applied::end`] at which it exists.
    acls: Vec<(Acl, Range<Offset>)>,
    nodes: SortedMap<NodeId, Applied>,
    /// By connection: what the server had applied when each open request was sent, and what that needs.
    open: SortedMap<(usize, RequestId), (Offset, Vec<Need>)>,
    /// They are judged at the next tick, since the checks may see a response before the grant that preceded it.
    served: SortedSet<Served>,
}

/// What the current process of a node knows.
#[derive(Default)]
struct Applied {
    started: Option<At>,
    /// The offset after the last change.
    end: Offset,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Served {
    server: NodeId,
    client: NodeId,
    api: ApiKey,
    need: Need,
    /// The server decided by the ACLs up to here, or by later ones.
    applied: Offset,
}

impl Rule for AccessDecisions {
    const EVIDENCE: Tier = Tier::Brokers;

    fn fact(&mut self, scene: &mut Scene<'_>, model: &Model, event: &Event) {
        match (event, &model.contract.authorizer) {
            (Event::AclChanged(change), _) => {
                let end = change.offset.next();
                self.applied(scene, scene.node).end = end;
                if self.committed.contains_key(&change.offset) {
                    return;
                }
                self.committed.insert(change.offset, scene.at);
                for (_, life) in self.acls.iter_mut().filter(|(acl, _)| *acl == change.acl) {
                    life.end = life.end.min(end);
                }
                self.acls
                    .extend(change.exists.then(|| (change.acl.clone(), end..NO_END)));
            }
            (Event::AccessDecided(decision), Some(settings)) => self.judge(scene, settings, decision),
            _ => {}
        }
    }

    fn authorized_traffic(&mut self, scene: &mut Scene<'_>, model: &Model, link: Link, traffic: Traffic<'_>) {
        let Link { number, client, server } = link;
        let contract = &model.contract;
        // The checks do not see as whom a connection has logged in.
        if contract.user_of(client) == INTERNAL_USER || contract.has_logins && contract.real_clients.contains(&client) {
            return;
        }
        match traffic {
            Traffic::Asked(id, request) if request.is_answered() => {
                let mut needs = needs::of_request(model, request);
                // The refusal of a request without any item has no place for an error.
                needs.retain(|_| {
                    !request
                        .error_response(ErrorCode::ClusterAuthorizationFailed)
                        .errors()
                        .is_empty()
                });
                let applied = self.applied(scene, server).end;
                self.open.insert((number, id), (applied, needs));
            }
            Traffic::Answered(id, response) => {
                let Some((applied, mut needs)) = self.open.remove(&(number, id)) else {
                    return;
                };
                if !response.errors().is_empty() {
                    needs.clear();
                }
                needs.extend(needs::of_response(model, response));
                let api = response.api_key();
                self.served.extend(needs.into_iter().map(|need| Served {
                    server,
                    client,
                    api,
                    need,
                    applied,
                }));
            }
            _ => {}
        }
    }

    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, _: &[NodeId], _: &[NodeId]) {
        let Some(settings) = &model.contract.authorizer else {
            return;
        };
        for Served {
            server,
            client,
            api,
            need,
            applied,
        } in core::mem::take(&mut self.served)
        {
            let user = model.contract.user_of(client);
            let is_denied = |end, need: &Need| {
                matches!(
                    reason(settings, self.acls_at(end), user, need),
                    Some(Reason::Denial(_) | Reason::NoPermission)
                )
            };
            let later = self.committed.range(applied..).map(|(offset, _)| offset.next());
            let alternative = need.or_on_cluster.map(on_cluster);
            let mut ends = [applied].into_iter().chain(later);
            if ends.all(|end| is_denied(end, &need) && alternative.iter().all(|need| is_denied(end, need))) {
                let Need {
                    operation,
                    resource_type,
                    name,
                    ..
                } = need;
                violation!(scene, scene.nodes.named(server), Check::WrongAuthorization => SERVED,
                    "served {api:?} to user {user}, who lacks {operation:?} on {resource_type:?}:{name}");
            }
        }
    }

    fn finish(&mut self, scene: &mut Scene<'_>, model: &Model, _: &Finish<'_>) {
        self.tick(scene, model, &[], &[]);
    }
}

impl AccessDecisions {
    fn acls_at(&self, end: Offset) -> impl Iterator<Item = &Acl> + Clone {
        self.acls
            .iter()
            .filter(move |(_, life)| life.contains(&end))
            .map(|(acl, _)| acl)
    }

    fn applied(&mut self, scene: &Scene<'_>, node: NodeId) -> &mut Applied {
        let started = Some(scene.nodes.started_at(node));
        let applied = self.nodes.entry(node).or_default();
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
        let end = self.applied(scene, scene.node).end;
        let applied = &self.nodes[&scene.node];
        let mut missing = self.committed.range(end..);
        let is_unloaded = missing.next().is_some_and(|(_, at)| Some(*at) < applied.started);
        let asked = need(decision.operation, decision.resource_type, &decision.name);
        let Some(reason) = reason(settings, self.acls_at(end), &decision.user, &asked) else {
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
const SERVED: &str = "a request was served against the ACLs";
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
fn reason<'a>(
    settings: &Authorization,
    acls: impl Iterator<Item = &'a Acl> + Clone,
    user: &str,
    asked: &Need,
) -> Option<Reason<'a>> {
    if settings.super_users.iter().any(|name| name == user) {
        return Some(Reason::SuperUser);
    }
    let of_resource = acls.filter(|acl| acl.resource_type == asked.resource_type && covers(acl, &asked.name));
    if settings.allow_everyone_if_no_acl_found && of_resource.clone().next().is_none() {
        return Some(Reason::Unprotected);
    }
    let principals = [Some(("User", user)), Some(("User", "*"))];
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
