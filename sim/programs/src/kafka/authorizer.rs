//! Applies `[authorizer]` to real nodes. Kafka learns a client's user from a SASL/PLAIN login, which the gateway
//! performs on the client's behalf.

use std::collections::BTreeSet;

use broker_core::config::ANONYMOUS;
use broker_core::types::acl::INTERNAL_USER;
use sim_scenario::scenario::Authorization;

pub(crate) const MECHANISM: &str = "PLAIN";
/// The password of every user. It need not be secret, since the nodes exist only within the trial.
pub(crate) const PASSWORD: &str = "trial";

/// The settings that a node needs for `authorizer`. `names` are the names of the world's nodes, from which the users
/// are derived.
pub(crate) fn settings<'a>(
    authorizer: &Authorization,
    names: impl Iterator<Item = &'a str>,
) -> [(&'static str, String); 6] {
    let mut users: BTreeSet<&str> = names.map(Authorization::user_of).collect();
    // Nodes do not log in to each other, so ANONYMOUS has to be a super user. No client may log in under that name.
    users.remove(ANONYMOUS);
    let accounts = Vec::from_iter(users.iter().map(|user| format!(r#""user_{user}"="{PASSWORD}""#)));
    // Keep only the super users who can log in, since only their names are sure not to contain `;`, the list's
    // separator.
    let declared = authorizer.super_users.iter().map(String::as_str);
    let super_users = declared
        .filter(|user| users.contains(user))
        .chain([INTERNAL_USER, ANONYMOUS]);
    let principals = Vec::from_iter(super_users.map(|user| format!("User:{user}")));
    [
        (
            "authorizer.class.name",
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer".to_owned(),
        ),
        ("super.users", principals.join(";")),
        (
            "allow.everyone.if.no.acl.found",
            authorizer.allow_everyone_if_no_acl_found.to_string(),
        ),
        (
            "listener.security.protocol.map",
            "CLIENT:SASL_PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT".to_owned(),
        ),
        ("sasl.enabled.mechanisms", MECHANISM.to_owned()),
        (
            "listener.name.client.plain.sasl.jaas.config",
            format!(
                "org.apache.kafka.common.security.plain.PlainLoginModule required {};",
                accounts.join(" ")
            ),
        ),
    ]
}
