//! The client's side of SCRAM-SHA-256. The official image demands a login once it has a root user.

use std::io::{self, Read, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::{digest, hmac, pbkdf2};
use serde_json::json;

use super::call;

/// A fixed nonce is enough: the server runs inside the trial, so it need not prove its identity.
const NONCE: &str = "trial-query-nonce";

pub(crate) fn log_in(server: &mut (impl Read + Write), user: &str, password: &str) -> io::Result<()> {
    let first = format!("n={},r={NONCE}", user.replace('=', "=3D").replace(',', "=2C"));
    let start = [
        ("saslStart", json!(1)),
        ("mechanism", json!("SCRAM-SHA-256")),
        ("payload", json!(STANDARD.encode(format!("n,,{first}")))),
    ];
    let mut reply = call(server, "admin", &start)?;
    let challenge = reply["payload"].as_str().and_then(|text| STANDARD.decode(text).ok());
    let last = challenge.and_then(|challenge| respond(&first, &String::from_utf8_lossy(&challenge), password));
    let last = last.ok_or_else(|| io::Error::other("the server's SCRAM challenge is malformed"))?;
    for message in [last.as_str(), ""] {
        let step = [
            ("saslContinue", json!(1)),
            ("conversationId", reply["conversationId"].take()),
            ("payload", json!(STANDARD.encode(message))),
        ];
        reply = call(server, "admin", &step)?;
    }
    Ok(())
}

fn respond(first: &str, challenge: &str, password: &str) -> Option<String> {
    let field = |name: &str| challenge.split(',').find_map(|field| field.strip_prefix(name));
    let sign = |key: &[u8], text: &str| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes());
    let salt = STANDARD.decode(field("s=")?).ok()?;
    let iterations = field("i=")?.parse().ok()?;
    let mut salted = [0; 32];
    pbkdf2::derive(
        pbkdf2::PBKDF2_HMAC_SHA256,
        iterations,
        &salt,
        password.as_bytes(),
        &mut salted,
    );
    let key = sign(&salted, "Client Key");
    let stored_key = digest::digest(&digest::SHA256, key.as_ref());
    let last = format!("c=biws,r={}", field("r=")?);
    let signature = sign(stored_key.as_ref(), &format!("{first},{challenge},{last}"));
    let pairs = key.as_ref().iter().zip(signature.as_ref());
    let proof = Vec::from_iter(pairs.map(|(one, other)| one ^ other));
    Some(format!("{last},p={}", STANDARD.encode(proof)))
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_proof_is_that_of_rfc_7677() {
        let challenge = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
        let last = super::respond("n=user,r=rOprNGfwEbeRWgbNEkqO", challenge, "pencil").unwrap();
        assert!(
            last.ends_with(",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="),
            "{last}"
        );
    }
}
