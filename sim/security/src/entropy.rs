//! Random bytes, and the keys and signatures that need them.
//!
//! rustls and rcgen would take these from the system. A program's memory, and so its course in virtual time, depends on
//! what it receives, down to the length of a signature.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ring::rand::{SecureRandom, SystemRandom};
use ring::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, KeyPair};
use ring::{agreement, hmac};
use rustls::crypto::{ActiveKeyExchange, CryptoProvider, GetRandomFailed, SharedSecret, SupportedKxGroup};
use rustls::sign::{Signer, SigningKey};
use rustls::{NamedGroup, PeerMisbehaved, SignatureAlgorithm, SignatureScheme};

/// A stream of random bytes: HMAC in counter mode. Clones share it.
#[derive(Clone, Debug)]
pub struct Entropy(Arc<(hmac::Key, AtomicU64)>);

impl Entropy {
    /// A stream that anyone who knows the seed can repeat.
    #[must_use]
    pub fn from_seed(seed: u64) -> Entropy {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &seed.to_le_bytes());
        Entropy(Arc::new((key, AtomicU64::new(0))))
    }

    /// A stream that nobody can predict.
    ///
    /// # Errors
    /// When the system gives no random bytes.
    pub fn from_system() -> io::Result<Entropy> {
        let key = hmac::Key::generate(hmac::HMAC_SHA256, &SystemRandom::new());
        let key = key.map_err(|_| io::Error::other("failed to get random bytes from the system"))?;
        Ok(Entropy(Arc::new((key, AtomicU64::new(0)))))
    }

    pub(crate) fn block(&self) -> [u8; 32] {
        let (key, counter) = &*self.0;
        let tag = hmac::sign(key, &counter.fetch_add(1, Ordering::Relaxed).to_le_bytes());
        tag.as_ref().try_into().expect("SHA-256 has 32 bytes")
    }

    /// 128 bits as text.
    pub(crate) fn word(&self) -> String {
        let half = *self.block().first_chunk().expect("a block is longer");
        format!("{:032x}", u128::from_le_bytes(half))
    }

    /// Runs an operation of `ring` that draws 32 bytes. One block in 2^32 is no valid scalar.
    #[expect(deprecated, reason = "`ring` has no other way to take random bytes from its caller")]
    fn supply<T, E>(&self, operation: impl Fn(&dyn SecureRandom) -> Result<T, E>) -> T {
        let attempt = |_| operation(&ring::test::rand::FixedSliceRandom { bytes: &self.block() }).ok();
        (0..8).find_map(attempt).expect("only the random bytes can be at fault")
    }

    /// `ring`'s cipher suites with this stream. rustls wants static references, so a few hundred bytes are leaked.
    #[expect(
        deprecated,
        reason = "it lacks post-quantum key exchange, which a test cluster does not need"
    )]
    pub(crate) fn provider(&self) -> CryptoProvider {
        let groups = [
            (NamedGroup::X25519, &agreement::X25519),
            (NamedGroup::secp256r1, &agreement::ECDH_P256),
        ];
        let groups = groups.map(|(name, algorithm)| -> &'static dyn SupportedKxGroup {
            let entropy = self.clone();
            Box::leak(Box::new(Group {
                name,
                algorithm,
                entropy,
            }))
        });
        CryptoProvider {
            kx_groups: groups.into(),
            secure_random: Box::leak(Box::new(self.clone())),
            ..rustls::crypto::ring::default_provider()
        }
    }
}

impl rustls::crypto::SecureRandom for Entropy {
    fn fill(&self, buffer: &mut [u8]) -> Result<(), GetRandomFailed> {
        for chunk in buffer.chunks_mut(32) {
            chunk.copy_from_slice(&self.block()[..chunk.len()]);
        }
        Ok(())
    }
}

#[derive(Debug)]
struct Group {
    name: NamedGroup,
    algorithm: &'static agreement::Algorithm,
    entropy: Entropy,
}

impl SupportedKxGroup for Group {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, rustls::Error> {
        let private = self
            .entropy
            .supply(|random| agreement::EphemeralPrivateKey::generate(self.algorithm, random));
        let public = private.compute_public_key().map_err(|_| GetRandomFailed)?;
        Ok(Box::new(KeyExchange {
            name: self.name,
            private,
            public,
        }))
    }

    fn name(&self) -> NamedGroup {
        self.name
    }
}

struct KeyExchange {
    name: NamedGroup,
    private: agreement::EphemeralPrivateKey,
    public: agreement::PublicKey,
}

impl ActiveKeyExchange for KeyExchange {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, rustls::Error> {
        let peer = agreement::UnparsedPublicKey::new(self.private.algorithm(), peer);
        let secret = agreement::agree_ephemeral(self.private, &peer, |secret| secret.into());
        secret.map_err(|_| PeerMisbehaved::InvalidKeyShare.into())
    }

    fn pub_key(&self) -> &[u8] {
        self.public.as_ref()
    }

    fn group(&self) -> NamedGroup {
        self.name
    }
}

/// An ECDSA key on P-256, for rcgen and rustls. Ed25519 needs no randomness to sign, but Java 11 lacks it.
#[derive(Clone, Debug)]
pub(crate) struct Key {
    pair: Arc<EcdsaKeyPair>,
    entropy: Entropy,
}

impl Key {
    /// Also returns it in PKCS #8.
    pub fn generate(entropy: &Entropy) -> (Key, Vec<u8>) {
        let algorithm = &ECDSA_P256_SHA256_ASN1_SIGNING;
        let pkcs8 = entropy.supply(|random| EcdsaKeyPair::generate_pkcs8(algorithm, random));
        let pair = Arc::new(entropy.supply(|random| EcdsaKeyPair::from_pkcs8(algorithm, pkcs8.as_ref(), random)));
        let entropy = entropy.clone();
        (Key { pair, entropy }, pkcs8.as_ref().to_vec())
    }

    fn signature(&self, message: &[u8]) -> Vec<u8> {
        self.entropy
            .supply(|random| self.pair.sign(random, message))
            .as_ref()
            .to_vec()
    }
}

impl rcgen::PublicKeyData for Key {
    fn der_bytes(&self) -> &[u8] {
        self.pair.public_key().as_ref()
    }

    fn algorithm(&self) -> &'static rcgen::SignatureAlgorithm {
        &rcgen::PKCS_ECDSA_P256_SHA256
    }
}

impl rcgen::SigningKey for Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        Ok(self.signature(message))
    }
}

impl SigningKey for Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&self.scheme()).then(|| Box::new(self.clone()) as _)
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rustls::Error> {
        Ok(self.signature(message))
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP256_SHA256
    }
}
