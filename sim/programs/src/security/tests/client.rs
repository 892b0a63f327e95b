//! Test helpers: a realm, and a client that logs in to it.

use core::time::Duration;
use std::io;

use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine};
use bytes::Bytes;
use kafka_protocol::messages::{RequestHeader, SaslAuthenticateRequest, SaslHandshakeRequest};
use kafka_protocol::protocol::{Encodable, Request};
use ring::{digest, hmac, pbkdf2};
use sim_scenario::scenario::parse::parse;

use crate::security::sasl::LoginReply;
use crate::security::{Entropy, Realm, Route, Sasl};

pub const PASSWORD: &str = "open \"sesame\"";
pub const MECHANISMS: [&str; 3] = ["PLAIN", "SCRAM-SHA-256", "OAUTHBEARER"];
const WALL_MS: i64 = 1_000_000;

pub fn try_realm(seed: u64, password: &str) -> io::Result<Option<Realm>> {
    let text = format!(
        "[security]\nmechanisms = {MECHANISMS:?}\nmax_reauth = '1h'\nusers = [{{ name = 'billing', password_env = 'P' }}]"
    );
    let scenario = parse("test", "test.toml", &text).unwrap().scenario;
    Realm::of(&scenario, "kafka.test", Entropy::from_seed(seed), |_| {
        Some(password.into())
    })
}

pub fn realm(seed: u64) -> Realm {
    try_realm(seed, PASSWORD).unwrap().unwrap()
}

fn frame<R: Request>(version: i16, request: &R) -> Vec<u8> {
    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(version);
    let mut frame = Vec::new();
    header.encode(&mut frame, R::header_version(version)).unwrap();
    request.encode(&mut frame, version).unwrap();
    frame
}

pub fn handshake(version: i16, mechanism: &'static str) -> Vec<u8> {
    frame(
        version,
        &SaslHandshakeRequest::default().with_mechanism(mechanism.into()),
    )
}

pub fn authenticate(version: i16, message: Vec<u8>) -> Vec<u8> {
    frame(
        version,
        &SaslAuthenticateRequest::default().with_auth_bytes(message.into()),
    )
}

/// Sends a frame. Returns `None` if it is not routed as a login frame.
pub fn send(sasl: &mut Sasl, frame: Vec<u8>) -> Option<LoginReply> {
    let frame = frame.into();
    matches!(sasl.route(&frame, Duration::ZERO), Route::Login { .. }).then(|| sasl.respond(&frame, WALL_MS))
}

pub fn serves_metadata(sasl: &mut Sasl) -> bool {
    sasl.route(&Bytes::from_static(&[0, 3, 0, 0]), Duration::ZERO) == Route::Broker
}

/// A token that is valid for ten more minutes.
pub fn token() -> String {
    token_with(999.0, 1_600.0)
}

/// A token with these times, in seconds. The broker's clock is at 1,000 s.
pub fn token_with(issued: f64, expires: f64) -> String {
    let claims = format!(r#"{{"sub":"billing","iat":{issued},"exp":{expires}}}"#);
    let parts = [r#"{"alg":"none"}"#, &claims, ""];
    parts.map(|part| BASE64_URL_SAFE_NO_PAD.encode(part)).join(".")
}

/// The client's side of the mechanisms, for one realm.
pub struct Client {
    password: &'static str,
    salted: Option<[u8; 32]>,
}

impl Client {
    pub fn new(password: &'static str) -> Client {
        Client { password, salted: None }
    }

    /// The client's next message after the broker's `response` frame.
    pub fn message(&mut self, mechanism: &str, response: &[u8]) -> Vec<u8> {
        let response = String::from_utf8_lossy(response);
        let message = match (mechanism, response.find("r=").zip(response.rfind(",i=4096"))) {
            ("PLAIN", _) => format!("\0billing\0{}", self.password),
            ("OAUTHBEARER", _) if response.contains("invalid_token") => "\x01".to_owned(),
            ("OAUTHBEARER", _) => format!("n,,\x01auth=Bearer {}\x01\x01", token()),
            (_, None) => "n,,n=billing,r=abc".to_owned(),
            (_, Some((start, end))) => self.prove(&response[start..end]),
        };
        message.into()
    }

    fn prove(&mut self, challenge: &str) -> String {
        let (nonce, salt) = challenge.rsplit_once(",s=").unwrap();
        let salted = self.salted.get_or_insert_with(|| {
            let (salt, rounds, mut salted) = (BASE64_STANDARD.decode(salt).unwrap(), 4096.try_into().unwrap(), [0; 32]);
            pbkdf2::derive(
                pbkdf2::PBKDF2_HMAC_SHA256,
                rounds,
                &salt,
                self.password.as_bytes(),
                &mut salted,
            );
            salted
        });
        let sign = |key: &[u8], text: &str| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes());
        let key = sign(salted, "Client Key");
        let transcript = format!("n=billing,r=abc,{challenge},i=4096,c=biws,{nonce}");
        let signature = sign(digest::digest(&digest::SHA256, key.as_ref()).as_ref(), &transcript);
        let proof: Vec<u8> = key
            .as_ref()
            .iter()
            .zip(signature.as_ref())
            .map(|(one, other)| one ^ other)
            .collect();
        format!("c=biws,{nonce},p={}", BASE64_STANDARD.encode(proof))
    }
}

/// A TLS ClientHello.
pub fn hello(version: &'static rustls::SupportedProtocolVersion) -> Vec<u8> {
    let config = rustls::ClientConfig::builder_with_provider(Entropy::from_seed(9).provider().into());
    let config = config.with_protocol_versions(&[version]).unwrap();
    let config = config
        .with_root_certificates(rustls::RootCertStore::empty())
        .with_no_client_auth();
    let mut client = rustls::ClientConnection::new(config.into(), "kafka.test".try_into().unwrap()).unwrap();
    let mut hello = Vec::new();
    client.write_tls(&mut hello).unwrap();
    hello
}
