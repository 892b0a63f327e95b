//! Fuzzes logins with corrupted frames. Set `TRIAL_FUZZ_CASES=1000000` to run more cases.

use broker_core::random::Random;
use bytes::BytesMut;

use super::client::*;
use crate::security::without_credentials;

fn cases() -> u64 {
    std::env::var("TRIAL_FUZZ_CASES").map_or(3_000, |cases| cases.parse().unwrap())
}

fn damage(random: &mut Random, mut bytes: Vec<u8>, probability: f64) -> Vec<u8> {
    const SPECIAL_BYTES: &[u8] = b"\0\x01\x7f\x80\xff,=. ";
    while !bytes.is_empty() && random.chance(probability) {
        let (at, special) = (
            random.below(bytes.len() as u64) as usize,
            SPECIAL_BYTES[random.below(9) as usize],
        );
        match random.below(6) {
            0 => bytes.truncate(at),
            1 => bytes.insert(at, special),
            2 => _ = bytes.remove(at),
            3 => bytes.extend_from_within(at..),
            4 => bytes[at..].iter_mut().take(4).for_each(|byte| *byte = special),
            _ => bytes[at] ^= 1 << random.below(8),
        }
    }
    bytes
}

#[test]
fn only_a_complete_login_with_the_password_is_served() {
    let (realm, mut random, mut served) = (realm(1), Random::new(1, "logins"), [0; 3]);
    let mut clients = [Client::new(PASSWORD), Client::new("something else")];
    for case in 0..cases() {
        let [mechanism, client, version] = [3, 2, 4].map(|bound| random.below(bound) as usize);
        let (name, is_raw, mut sasl) = (MECHANISMS[mechanism], version == 3, realm.sasl().unwrap());
        let mut frame = handshake(i16::from(!is_raw), name);
        let is_logged_in = loop {
            let damaged = damage(&mut random, frame, 0.2);
            assert!(without_credentials(damaged.clone().into()).len() <= damaged.len());
            let Some(reply) = send(&mut sasl, damaged) else {
                break false;
            };
            match reply.result {
                Ok(None) => assert!(!serves_metadata(&mut sasl), "case {case}"),
                Ok(Some(_)) => break true,
                Err(failure) => {
                    assert!(!failure.to_string().contains("sesame"), "case {case}");
                    break false;
                }
            }
            let message = damage(
                &mut random,
                clients[client].message(name, &reply.response.unwrap()),
                0.5,
            );
            frame = if is_raw {
                message
            } else {
                authenticate(version as i16, message)
            };
        };
        assert_eq!(serves_metadata(&mut sasl), is_logged_in, "case {case}");
        assert!(!is_logged_in || client == 0 || name == "OAUTHBEARER", "case {case}");
        served[mechanism] += u64::from(is_logged_in);
    }
    assert!(served.iter().all(|count| *count > 0), "{served:?}");
}

#[test]
fn a_damaged_hello_gives_no_plaintext() {
    let (realm, mut random) = (realm(1), Random::new(1, "hellos"));
    let hellos = [hello(&rustls::version::TLS12), hello(&rustls::version::TLS13)];
    for hello in hellos.iter().cycle().take(cases() as usize / 30) {
        let (mut tls, mut plaintext) = (realm.tls().unwrap(), BytesMut::new());
        let session = tls.receive(&damage(&mut random, hello.clone(), 0.8), &mut plaintext);
        assert!(plaintext.is_empty() && !matches!(session, Ok(Some(_))));
    }
}

#[test]
fn no_surrounding_text_hides_a_password() {
    let (mut redactor, mut random) = (realm(1).redactor(), Random::new(1, "output"));
    for _ in 0..cases() / 3 {
        let text = damage(&mut random, format!("{} {PASSWORD}\n{PASSWORD}", token()).into(), 0.8);
        let (first, second) = text.split_at(random.within(0..=text.len() as u64) as usize);
        let output = [redactor.push(first), redactor.push(second), redactor.finish()].concat();
        assert!(!String::from_utf8_lossy(&output).contains(PASSWORD), "{text:?}");
    }
}
