//! Random bytes, and the keys and key exchanges that need them.
//!
//! By default, rustls and rcgen use the system's randomness. That would break determinism: a program's memory, and so
//! its behaviour in virtual time, depends on what it receives, down to the length of a signature. `ring` does not
//! accept a custom generator, so these operations use `p256` and `x25519-dalek`.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use p256::ecdsa::signature::Signer as _;
use p256::ecdsa::{self, DerSignature};
use p256::elliptic_curve::sec1::ToSec1Point;
use p256::pkcs8::EncodePrivateKey;
use p256::{PublicKey, Sec1Point, SecretKey, ecdh};
use ring::hmac;
use ring::rand::SystemRandom;
use rustls::crypto::{ActiveKeyExchange, CryptoProvider, GetRandomFailed, SharedSecret, SupportedKxGroup};
use rustls::sign::{Signer, SigningKey};
use rustls::{NamedGroup, PeerMisbehaved, SignatureAlgorithm, SignatureScheme};
use x25519_dalek::{X25519_BASEPOINT_BYTES, x25519};

/// A stream of random bytes: HMAC in counter mode. Clones share one stream.
#[derive(Clone, Debug)]
pub struct Entropy(Arc<(hmac::Key, AtomicU64)>);

impl Entropy {
    /// A stream that anyone who knows the seed can repeat.
    pub fn from_seed(seed: u64) -> Entropy {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &seed.to_le_bytes());
        Entropy(Arc::new((key, AtomicU64::new(0))))
    }

    /// A stream that nobody can predict.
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

    /// 128 random bits as a hex string.
    pub(crate) fn hex_string(&self) -> String {
        let half = *self.block().first_chunk().expect("a block is longer");
        format!("{:032x}", u128::from_le_bytes(half))
    }

    fn p256_key(&self) -> SecretKey {
        // Retry, because one block in 2^32 is not a valid scalar.
        loop {
            if let Ok(secret) = SecretKey::from_slice(&self.block()) {
                return secret;
            }
        }
    }

    /// A crypto provider with `ring`'s cipher suites that draws from this stream. rustls requires static references, so
    /// a few hundred bytes are leaked.
    #[expect(
        deprecated,
        reason = "it lacks post-quantum key exchange, which a test cluster does not need"
    )]
    pub(crate) fn provider(&self) -> CryptoProvider {
        CryptoProvider {
            kx_groups: vec![
                Box::leak(Box::new(X25519(self.clone()))),
                Box::leak(Box::new(P256(self.clone()))),
            ],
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
struct X25519(Entropy);

struct X25519Exchange {
    secret: [u8; 32],
    public: [u8; 32],
}

impl SupportedKxGroup for X25519 {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, rustls::Error> {
        let secret = self.0.block();
        let public = x25519(secret, X25519_BASEPOINT_BYTES);
        Ok(Box::new(X25519Exchange { secret, public }))
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::X25519
    }
}

impl ActiveKeyExchange for X25519Exchange {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, rustls::Error> {
        let peer = peer.try_into().map_err(|_| PeerMisbehaved::InvalidKeyShare)?;
        let shared = x25519(self.secret, peer);
        // A point of small order gives zero, which must be refused (RFC 8446, 7.4.2).
        if shared == [0; 32] {
            return Err(PeerMisbehaved::InvalidKeyShare.into());
        }
        Ok(shared[..].into())
    }

    fn pub_key(&self) -> &[u8] {
        &self.public
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::X25519
    }
}

#[derive(Debug)]
struct P256(Entropy);

struct P256Exchange {
    secret: SecretKey,
    public: Sec1Point,
}

impl SupportedKxGroup for P256 {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, rustls::Error> {
        let secret = self.0.p256_key();
        let public = secret.public_key().to_sec1_point(false);
        Ok(Box::new(P256Exchange { secret, public }))
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::secp256r1
    }
}

impl ActiveKeyExchange for P256Exchange {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, rustls::Error> {
        // TLS allows only the uncompressed form (RFC 8446, 4.2.8.2).
        if peer.len() != self.public.len() {
            return Err(PeerMisbehaved::InvalidKeyShare.into());
        }
        let peer = PublicKey::from_sec1_bytes(peer).map_err(|_| PeerMisbehaved::InvalidKeyShare)?;
        let shared = ecdh::diffie_hellman(self.secret.to_nonzero_scalar(), peer.as_affine());
        Ok(shared.raw_secret_bytes()[..].into())
    }

    fn pub_key(&self) -> &[u8] {
        self.public.as_bytes()
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::secp256r1
    }
}

/// An ECDSA P-256 key for rcgen and rustls. Its signatures are deterministic (RFC 6979). Ed25519 is not used because
/// Java 11 lacks it.
#[derive(Clone, Debug)]
pub(crate) struct Key {
    secret: ecdsa::SigningKey,
    public: Sec1Point,
}

impl Key {
    pub fn generate(entropy: &Entropy) -> Key {
        let secret = ecdsa::SigningKey::from(entropy.p256_key());
        let public = secret.verifying_key().to_sec1_point(false);
        Key { secret, public }
    }

    pub fn to_pkcs8(&self) -> Vec<u8> {
        let document = SecretKey::from(&self.secret).to_pkcs8_der();
        document.expect("a valid key can be encoded").as_bytes().to_vec()
    }

    fn signature(&self, message: &[u8]) -> Vec<u8> {
        let signature: DerSignature = self.secret.sign(message);
        signature.as_bytes().to_vec()
    }
}

impl rcgen::PublicKeyData for Key {
    fn der_bytes(&self) -> &[u8] {
        self.public.as_bytes()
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
