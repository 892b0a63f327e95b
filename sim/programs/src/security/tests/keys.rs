//! Tests the seeded keys against `ring`, as an independent implementation.

use rcgen::SigningKey;
use ring::rand::SystemRandom;
use ring::signature::{
    ECDSA_P256_SHA256_ASN1, ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, KeyPair, UnparsedPublicKey,
};
use rustls::crypto::ring::kx_group::{SECP256R1, X25519};

use crate::security::entropy::{Entropy, Key};

#[test]
fn each_key_exchange_repeats_and_agrees_with_its_peer() {
    for (index, group) in [X25519, SECP256R1].into_iter().enumerate() {
        let [ours, again] = [1, 1].map(|seed| Entropy::from_seed(seed).provider().kx_groups[index].start().unwrap());
        let peer = group.start().unwrap();
        assert_eq!(ours.group(), peer.group());
        let secret = ours.complete(peer.pub_key()).unwrap();
        assert_eq!(
            secret.secret_bytes(),
            peer.complete(again.pub_key()).unwrap().secret_bytes()
        );
    }
}

#[test]
fn invalid_key_shares_are_refused() {
    let compressed = [&[2], &SECP256R1.start().unwrap().pub_key()[1..33]].concat();
    for group in Entropy::from_seed(1).provider().kx_groups {
        for share in [&[0; 32][..], &[4; 65], &compressed] {
            assert!(group.start().unwrap().complete(share).is_err(), "{share:?}");
        }
    }
}

#[test]
fn an_exported_key_verifies_the_signatures() {
    let key = Key::generate(&Entropy::from_seed(1));
    let pair =
        EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, &key.to_pkcs8(), &SystemRandom::new()).unwrap();
    let public = UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, pair.public_key());
    assert_eq!(public.verify(b"hello", &key.sign(b"hello").unwrap()), Ok(()));
}
