//! SCRAM (RFC 5802). As in Kafka, passwords are not normalised.

use core::num::NonZeroU32;

use base64::prelude::{BASE64_STANDARD, Engine};
use ring::digest::digest;
use ring::{hmac, pbkdf2};

use super::exchange::{
    Denial, Exchange, MALFORMED, Policy, Progress, attribute, check_identity, split_header, wrong_password,
};

/// Kafka's default and minimum iteration count.
const ITERATIONS: NonZeroU32 = NonZeroU32::new(4_096).expect("it is not 0");

#[derive(Clone, Copy)]
pub(super) enum Hash {
    Sha256,
    Sha512,
}

pub(super) struct Scram {
    hash: Hash,
    challenged: Option<Challenged>,
}

struct Challenged {
    user: String,
    nonce: String,
    /// The first two messages, which both sides sign.
    transcript: String,
}

impl Exchange for Scram {
    fn evaluate(&mut self, policy: &Policy, message: &str, _: i64) -> Result<Progress, Denial> {
        match self.challenged.take() {
            None => self.challenge(policy, message),
            Some(challenged) => self.verify(policy, &challenged, message),
        }
    }
}

impl Scram {
    pub fn new(hash: Hash) -> Scram {
        Scram { hash, challenged: None }
    }

    fn challenge(&mut self, policy: &Policy, message: &str) -> Result<Progress, Denial> {
        let (identity, bare) = split_header(message).ok_or(MALFORMED)?;
        let [("n", name), ("r", nonce), ref extensions @ ..] = attributes(bare)?[..] else {
            return Err(MALFORMED.into());
        };
        if !nonce.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(MALFORMED.into());
        }
        if extensions
            .iter()
            .any(|(key, value)| *key == "tokenauth" && value.eq_ignore_ascii_case("true"))
        {
            return Err("there are no delegation tokens".into());
        }
        // No unescaping is needed, because user names never contain a character that SCRAM escapes.
        let user = policy.active_user(name)?;
        check_identity(identity, name)?;
        let nonce = format!("{nonce}{}", policy.entropy.hex_string());
        let challenge = format!("r={nonce},s={},i={ITERATIONS}", BASE64_STANDARD.encode(user.salt));
        self.challenged = Some(Challenged {
            user: user.name.clone(),
            nonce,
            transcript: format!("{bare},{challenge}"),
        });
        Ok(Progress::Challenge(challenge))
    }

    fn verify(&self, policy: &Policy, challenged: &Challenged, message: &str) -> Result<Progress, Denial> {
        let [("c", binding), ("r", nonce), .., ("p", proof)] = attributes(message)?[..] else {
            return Err(MALFORMED.into());
        };
        let proof = BASE64_STANDARD
            .decode(binding)
            .and(BASE64_STANDARD.decode(proof))
            .map_err(|_| MALFORMED)?;
        let prefix = nonce.strip_suffix(&challenged.nonce);
        if !prefix.is_some_and(|prefix| prefix.is_empty() || policy.allows_nonce_prefix) {
            return Err("the SCRAM nonce is not the broker's".into());
        }
        let user = policy.active_user(&challenged.user)?;
        let (mac, derivation) = match self.hash {
            Hash::Sha256 => (hmac::HMAC_SHA256, pbkdf2::PBKDF2_HMAC_SHA256),
            Hash::Sha512 => (hmac::HMAC_SHA512, pbkdf2::PBKDF2_HMAC_SHA512),
        };
        let hash = mac.digest_algorithm();
        let salted = user.salted_passwords[self.hash as usize].get_or_init(|| {
            let mut salted = vec![0; hash.output_len()];
            pbkdf2::derive(
                derivation,
                ITERATIONS,
                &user.salt,
                user.password.as_bytes(),
                &mut salted,
            );
            salted
        });
        let sign = |key: &[u8], text: &str| hmac::sign(&hmac::Key::new(mac, key), text.as_bytes());
        let transcript = format!("{},c={binding},r={nonce}", challenged.transcript);
        let stored_key = digest(hash, sign(salted, "Client Key").as_ref());
        let signature = sign(stored_key.as_ref(), &transcript);
        let client_key: Vec<u8> = proof
            .iter()
            .zip(signature.as_ref())
            .map(|(one, other)| one ^ other)
            .collect();
        if proof.len() != hash.output_len() || digest(hash, &client_key).as_ref() != stored_key.as_ref() {
            return Err(wrong_password(user).into());
        }
        let verifier = sign(sign(salted, "Server Key").as_ref(), &transcript);
        Ok(Progress::Authenticated {
            user: user.name.clone(),
            reply: format!("v={}", BASE64_STANDARD.encode(verifier)),
            expires_ms: None,
        })
    }
}

fn attributes(message: &str) -> Result<Vec<(&str, &str)>, &'static str> {
    message
        .split(',')
        .map(attribute)
        .collect::<Option<_>>()
        .ok_or(MALFORMED)
}
