//! OAUTHBEARER (RFC 7628) with unsigned JSON Web Tokens, as accepted by Kafka's default validator (KIP-255).

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use serde_json::Value;

use super::exchange::{Denial, Exchange, MALFORMED, OTHER_IDENTITY, Policy, Progress, attribute, split_header};
use crate::security::users::{Failure, User};

/// How far in the future a token's `iat` may be. Kafka allows no skew, but a simulated broker's clock may lag its
/// client's even without a fault, and the broker would then reject every fresh token.
const ISSUE_LEEWAY_MS: i64 = 30_000;
const INVALID_TOKEN: &str = r#"{"status":"invalid_token"}"#;

#[derive(Default)]
pub(super) struct OAuthBearer {
    /// Why the token was rejected. The rejection is sent as a challenge, and the login fails once the client
    /// acknowledges it.
    refused: Option<Failure>,
}

impl Exchange for OAuthBearer {
    fn evaluate(&mut self, policy: &Policy, message: &str, wall_ms: i64) -> Result<Progress, Denial> {
        if let Some(failure) = self.refused.take().filter(|_| message == "\x01") {
            return Err(Denial::new(failure, INVALID_TOKEN));
        }
        let (identity, scheme, token) = parse(message).ok_or(MALFORMED)?;
        if !scheme.eq_ignore_ascii_case("bearer") {
            return Ok(Progress::Abandoned("the token's scheme is not `Bearer`".into()));
        }
        match validate(policy, token, wall_ms) {
            Ok((user, _)) if !identity.is_empty() && identity != user => Err(Denial::new(
                OTHER_IDENTITY,
                format!(
                    "Authentication failed: Client requested an authorization id ({identity}) that is different from \
                     the token's principal name ({user})"
                ),
            )),
            Ok((user, expires_ms)) => Ok(Progress::Authenticated {
                user,
                reply: String::new(),
                expires_ms: Some(expires_ms),
            }),
            Err(failure) => {
                self.refused = Some(failure);
                Ok(Progress::Challenge(INVALID_TOKEN.to_owned()))
            }
        }
    }
}

/// Returns the authorization id, the scheme and the token.
fn parse(message: &str) -> Option<(&str, &str, &str)> {
    let (identity, rest) = split_header(message)?;
    let pairs = rest.strip_prefix('\x01')?.strip_suffix("\x01\x01")?.split('\x01');
    let pairs: Vec<(&str, &str)> = pairs.map(attribute).collect::<Option<_>>()?;
    let (scheme, token) = pairs.iter().rfind(|(key, _)| *key == "auth")?.1.split_once(' ')?;
    Some((identity, scheme, token.trim_start_matches(' ')))
}

/// Validates a token, and returns its subject and its expiry time in milliseconds.
fn validate(policy: &Policy, token: &str, wall_ms: i64) -> Result<(String, i64), Failure> {
    let claims = unsigned_claims(token).ok_or("the token is not an unsigned JWT (`alg` = `none`)")?;
    let millis = |claim: &str| claims[claim].as_f64().map(|seconds| (seconds * 1_000.0).round() as i64);
    let subject = claims["sub"].as_str().filter(|name| !name.trim().is_empty());
    let (subject, expires) = subject.zip(millis("exp")).ok_or("the token lacks `sub` or `exp`")?;
    if expires <= wall_ms {
        return Err("the token has expired".into());
    }
    let is_issued = millis("iat").is_some_and(|issued| issued <= wall_ms + ISSUE_LEEWAY_MS && issued < expires);
    if !claims["iat"].is_null() && !is_issued {
        return Err("the token's `iat` is not a time in the past and before `exp`".into());
    }
    policy.user(subject).map_or(Ok(()), User::check_not_revoked)?;
    Ok((subject.to_owned(), expires))
}

fn unsigned_claims(token: &str) -> Option<Value> {
    let json = |part: &str| serde_json::from_slice::<Value>(&BASE64_URL_SAFE_NO_PAD.decode(part).ok()?).ok();
    let (header, claims) = token.strip_suffix('.')?.split_once('.')?;
    (json(header)?["alg"] == "none").then(|| json(claims))?
}
