use core::time::Duration;

use bytes::BytesMut;

use super::client::*;
use crate::security::{Failure, Route, Sasl, Session};

fn log_in(sasl: &mut Sasl, mechanism: &'static str, password: &'static str) -> Result<Session, Failure> {
    let (mut client, mut frame) = (Client::new(password), handshake(1, mechanism));
    loop {
        let reply = send(sasl, frame).unwrap();
        if let Some(session) = reply.result? {
            return Ok(session);
        }
        assert!(!serves_metadata(sasl));
        frame = authenticate(2, client.message(mechanism, &reply.response.unwrap()));
    }
}

#[test]
fn only_api_versions_reaches_the_broker_before_a_login() {
    let realm = realm(1);
    let route = |key: u8| realm.sasl().unwrap().route(&vec![0, key, 0, 0].into(), Duration::ZERO);
    assert_eq!(
        Vec::from_iter((0..=255).filter(|key| route(*key) == Route::Broker)),
        [18]
    );
}

#[test]
fn a_wrong_password_fails() {
    for mechanism in ["PLAIN", "SCRAM-SHA-256"] {
        let mut sasl = realm(1).sasl().unwrap();
        assert_eq!(
            log_in(&mut sasl, mechanism, "open"),
            Err("wrong password for billing".into())
        );
        assert!(!serves_metadata(&mut sasl));
    }
}

#[test]
fn a_token_is_valid_until_the_millisecond_of_its_expiry() {
    let realm = realm(1);
    for (issued, expires, is_valid) in [
        (900.0, 990.0, false),
        (900.0, 1_000.0, false),
        (900.0, 1_000.001, true),
        (1_000.1, 1_600.0, true),
        (1_031.0, 1_600.0, false),
    ] {
        let mut sasl = realm.sasl().unwrap();
        let message = format!("n,,\x01auth=Bearer {}\x01\x01", token_with(issued, expires));
        send(&mut sasl, handshake(1, "OAUTHBEARER")).unwrap();
        send(&mut sasl, authenticate(2, message.into())).unwrap();
        assert_eq!(serves_metadata(&mut sasl), is_valid, "{issued} to {expires}");
    }
}

#[test]
fn a_revoked_user_keeps_its_session_but_cannot_renew_it() {
    let realm = realm(1);
    for (mechanism, seconds) in MECHANISMS.into_iter().zip([3_600, 3_600, 600]) {
        let mut sasl = realm.sasl().unwrap();
        let session = log_in(&mut sasl, mechanism, PASSWORD).unwrap();
        assert_eq!(
            (&*session.user, session.lifetime),
            ("billing", Some(Duration::from_secs(seconds)))
        );
        realm.set_revoked("billing", true);
        assert!(serves_metadata(&mut sasl));
        assert_eq!(
            log_in(&mut sasl, mechanism, PASSWORD),
            Err(Failure::Revoked("billing".into()))
        );
        assert!(!serves_metadata(&mut sasl));
        realm.set_revoked("billing", false);
    }
}

#[test]
fn a_seed_decides_every_byte_of_a_tls_handshake() {
    for version in rustls::ALL_VERSIONS {
        let [first, again, other] = [1, 1, 2].map(|seed| {
            let mut tls = realm(seed).tls().unwrap();
            assert_eq!(tls.receive(&hello(version), &mut BytesMut::new()), Ok(None));
            tls.take_output()
        });
        assert_eq!(first, again);
        assert_ne!(first, other);
    }
}
