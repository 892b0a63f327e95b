//! wrong-authorization: a node decides as Kafka's standard authorizer would, using ACLs that are at least as recent as
//! the start of its process.

mod requirements;

use broker_core::machine::RequestId;
use broker_core::protocol::{ApiKey, ErrorCode};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::{AccessDecided, Event};
use broker_core::types::acl::{Acl, INTERNAL_USER, Operation, PatternType, Permission};
use broker_core::types::{NodeId, Offset};
use sim_events::history::{At, Link, Traffic};
use sim_scenario::scenario::Authorization;

use crate::Finish;
use crate::model::{Context, Model, NO_END};
use crate::rule::{EvidenceLevel, Range, Rule, violation};
use crate::verdict::Check;
use requirements::{Requirement, on_cluster, requirement};

/// Checks each reported access decision against the ACLs. Responses are checked too, in case the node skipped
/// authorization.
#[derive(Default)]
pub(crate) struct AccessDecisions {
    /// When each ACL change was first applied by any node, keyed by its metadata offset.
    committed: SortedMap<Offset, At>,
    /// Each ACL, with the range of metadata offsets ([`Applied::end`]) during which a node has it in effect.
    acls: Vec<(Acl, Range<Offset>)>,
    nodes: SortedMap<NodeId, Applied>,
    /// For each in-flight request, keyed by connection and request id: the server's applied offset when it was sent,
    /// and the permissions that it requires.
    open: SortedMap<(usize, RequestId), (Offset, Vec<Requirement>)>,
    /// The operations that servers performed. They are judged only at the next tick, because the checks may see a
    /// response before the ACL change that permitted it.
    served: SortedSet<Served>,
}

/// The ACL state of a node's current process.
#[derive(Default)]
struct Applied {
    started: Option<At>,
    /// The offset after the last ACL change that the node applied.
    end: Offset,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Served {
    server: NodeId,
    client: NodeId,
    api: ApiKey,
    requirement: Requirement,
    /// The server had applied at least the ACL changes below this offset when it decided.
    applied: Offset,
}

impl Rule for AccessDecisions {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn event(&mut self, ctx: &mut Context<'_>, model: &Model, event: &Event) {
        match (event, &model.contract.authorizer) {
            (Event::AclChanged(change), _) => {
                let end = change.offset.next();
                self.applied(ctx, ctx.node).end = end;
                if self.committed.contains_key(&change.offset) {
                    return;
                }
                self.committed.insert(change.offset, ctx.at);
                for (_, lifetime) in self.acls.iter_mut().filter(|(acl, _)| *acl == change.acl) {
                    lifetime.end = lifetime.end.min(end);
                }
                self.acls
                    .extend(change.exists.then(|| (change.acl.clone(), end..NO_END)));
            }
            (Event::AccessDecided(decision), Some(settings)) => self.judge(ctx, settings, decision),
            _ => {}
        }
    }

    fn authorized_traffic(&mut self, ctx: &mut Context<'_>, model: &Model, link: Link, traffic: Traffic<'_>) {
        let Link { number, client, server } = link;
        let contract = &model.contract;
        // Skip Kafka's internal user, and real clients that log in: the checks cannot see which user they log in as.
        if contract.user_of(client) == INTERNAL_USER || contract.has_logins && contract.real_clients.contains(&client) {
            return;
        }
        match traffic {
            Traffic::Requested(id, request) if request.expects_response() => {
                let mut requirements = requirements::of_request(model, request);
                // A request without any items has no field for an error in its response, so a denial would look like
                // success.
                requirements.retain(|_| {
                    !request
                        .error_response(ErrorCode::ClusterAuthorizationFailed)
                        .errors()
                        .is_empty()
                });
                let applied = self.applied(ctx, server).end;
                self.open.insert((number, id), (applied, requirements));
            }
            Traffic::Responded(id, response) => {
                let Some((applied, mut requirements)) = self.open.remove(&(number, id)) else {
                    return;
                };
                if !response.errors().is_empty() {
                    requirements.clear();
                }
                requirements.extend(requirements::of_response(model, response));
                let api = response.api_key();
                self.served.extend(requirements.into_iter().map(|requirement| Served {
                    server,
                    client,
                    api,
                    requirement,
                    applied,
                }));
            }
            _ => {}
        }
    }

    fn tick(&mut self, ctx: &mut Context<'_>, model: &Model, _: &[NodeId], _: &[NodeId]) {
        let Some(settings) = &model.contract.authorizer else {
            return;
        };
        for Served {
            server,
            client,
            api,
            requirement,
            applied,
        } in core::mem::take(&mut self.served)
        {
            let user = model.contract.user_of(client);
            let is_denied = |end, requirement: &Requirement| {
                matches!(
                    reason(settings, self.acls_at(end), user, requirement),
                    Some(Reason::Denial(_) | Reason::NoPermission)
                )
            };
            let later = self.committed.range(applied..).map(|(offset, _)| offset.next());
            let alternative = requirement.or_on_cluster.map(on_cluster);
            let mut ends = [applied].into_iter().chain(later);
            if ends.all(|end| {
                is_denied(end, &requirement) && alternative.iter().all(|requirement| is_denied(end, requirement))
            }) {
                let Requirement {
                    operation,
                    resource_type,
                    name,
                    ..
                } = requirement;
                violation!(ctx, ctx.nodes.named(server), Check::WrongAuthorization => SERVED,
                    "served {api:?} to user {user}, who lacks {operation:?} on {resource_type:?}:{name}");
            }
        }
    }

    fn finish(&mut self, ctx: &mut Context<'_>, model: &Model, _: &Finish<'_>) {
        self.tick(ctx, model, &[], &[]);
    }
}

impl AccessDecisions {
    fn acls_at(&self, end: Offset) -> impl Iterator<Item = &Acl> + Clone {
        self.acls
            .iter()
            .filter(move |(_, lifetime)| lifetime.contains(&end))
            .map(|(acl, _)| acl)
    }

    fn applied(&mut self, ctx: &Context<'_>, node: NodeId) -> &mut Applied {
        let started = Some(ctx.nodes.started_at(node));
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
    fn judge(&mut self, ctx: &mut Context<'_>, settings: &Authorization, decision: &AccessDecided) {
        let end = self.applied(ctx, ctx.node).end;
        let applied = &self.nodes[&ctx.node];
        let mut missing = self.committed.range(end..);
        let is_unloaded = missing.next().is_some_and(|(_, at)| Some(*at) < applied.started);
        let required = requirement(decision.operation, decision.resource_type, &decision.name);
        let Some(reason) = reason(settings, self.acls_at(end), &decision.user, &required) else {
            return;
        };
        let (category, although) = match (reason, decision.is_allowed) {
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
        ctx.name().violation(ctx, Check::WrongAuthorization, category, || {
            format!("{decision}, although {although}")
        });
    }
}

const ALLOWED: &str = "an operation was allowed against the ACLs";
const SERVED: &str = "a request was served against the ACLs";
const DENIED: &str = "an operation was denied against the ACLs";
const UNLOADED: &str = "a request was authorized before the ACLs were loaded";

/// The deciding factor of an access decision.
enum Reason<'a> {
    SuperUser,
    Denial(&'a Acl),
    Permission(&'a Acl),
    Unprotected,
    NoPermission,
}

/// Evaluates the ACLs. `None` if the result may depend on the client's address, which events do not include.
fn reason<'a>(
    settings: &Authorization,
    acls: impl Iterator<Item = &'a Acl> + Clone,
    user: &str,
    required: &Requirement,
) -> Option<Reason<'a>> {
    if settings.super_users.iter().any(|name| name == user) {
        return Some(Reason::SuperUser);
    }
    let of_resource = acls.filter(|acl| acl.resource_type == required.resource_type && covers(acl, &required.name));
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
    let direct = [required.operation, Operation::All];
    let implying: &[Operation] = match required.operation {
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
