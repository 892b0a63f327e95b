//! PLAIN (RFC 4616).

use ring::digest::{SHA256, digest};

use super::exchange::{Denial, Exchange, MALFORMED, Policy, Progress, check_identity, wrong_password};

pub(super) struct Plain;

impl Exchange for Plain {
    fn evaluate(&mut self, policy: &Policy, message: &str, _: i64) -> Result<Progress, Denial> {
        let parts: Vec<&str> = message.splitn(4, '\0').collect();
        let [identity, name, password] = parts[..] else {
            let message = format!("Invalid SASL/PLAIN response: expected 3 tokens, got {}", parts.len());
            return Err(Denial::new(MALFORMED, message));
        };
        if name.is_empty() {
            return Err(Denial::new(
                "the user name is empty",
                "Authentication failed: username not specified",
            ));
        }
        if password.is_empty() {
            return Err(Denial::new(
                "the password is empty",
                "Authentication failed: password not specified",
            ));
        }
        let invalid = |failure| Denial::new(failure, "Authentication failed: Invalid username or password");
        let user = policy.active_user(name).map_err(invalid)?;
        // Compare digests, so that the comparison's timing reveals nothing about the password.
        if digest(&SHA256, password.as_bytes()).as_ref() != digest(&SHA256, user.password.as_bytes()).as_ref() {
            return Err(invalid(wrong_password(user)));
        }
        check_identity(identity, name)?;
        Ok(Progress::Authenticated {
            user: user.name.clone(),
            reply: String::new(),
            expires_ms: None,
        })
    }
}
