//! TLS 1.2 and 1.3 on byte buffers, without I/O.

use core::time::Duration;
use std::io::{self, Read, Write};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::time_provider::TimeProvider;
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, RootCertStore, ServerConfig,
    ServerConnection, SignatureScheme,
};
use sim_scenario::scenario::ClientAuth;

use crate::security::certificates::Authority;
use crate::security::entropy::Entropy;
use crate::security::users::{Failure, Session, User};

/// The broker's end of one connection. After each call, send the bytes that [`Tls::take_output`] returns.
pub struct Tls {
    connection: ServerConnection,
    users: Arc<[User]>,
}

impl Tls {
    pub(crate) fn new(config: &Arc<ServerConfig>, users: &Arc<[User]>) -> Tls {
        let mut connection = ServerConnection::new(Arc::clone(config)).expect("the fragment size is the default");
        // The caller limits the amount of unsent data.
        connection.set_buffer_limit(None);
        Tls {
            connection,
            users: Arc::clone(users),
        }
    }

    /// Decrypts the client's bytes and appends them to `plaintext`. Returns a session if they complete a handshake with
    /// a client certificate.
    pub fn receive(&mut self, mut input: &[u8], plaintext: &mut BytesMut) -> Result<Option<Session>, Failure> {
        let was_handshaking = self.connection.is_handshaking();
        let broken = |error: io::Error| Failure::Rejected(format!("TLS failed: {error}"));
        // Nothing is read after the client's `close_notify`.
        while !input.is_empty() && self.connection.read_tls(&mut input).map_err(broken)? > 0 {
            let (state, start) = (self.connection.process_new_packets().map_err(failure)?, plaintext.len());
            plaintext.resize(start + state.plaintext_bytes_to_read(), 0);
            self.connection
                .reader()
                .read_exact(&mut plaintext[start..])
                .map_err(broken)?;
        }
        let chain = self
            .connection
            .peer_certificates()
            .filter(|_| was_handshaking && !self.connection.is_handshaking());
        let user = chain.and_then(|chain| owner(&self.users, chain.first()?));
        Ok(user.map(|user| Session {
            user: format!("CN={}", user.name),
            lifetime: None,
        }))
    }

    /// Encrypts bytes for the client.
    pub fn send(&mut self, plaintext: &[u8]) {
        self.connection
            .writer()
            .write_all(plaintext)
            .expect("the buffer has no limit");
    }

    /// Announces the end of the connection.
    pub fn close(&mut self) {
        // Send no `close_notify` during the handshake: clients would take it for a rejection, and would not retry.
        if !self.connection.is_handshaking() {
            self.connection.send_close_notify();
        }
    }

    /// The bytes for the client.
    pub fn take_output(&mut self) -> Bytes {
        let mut output = Vec::new();
        while self.connection.wants_write() {
            self.connection
                .write_tls(&mut output)
                .expect("a vector takes everything");
        }
        output.into()
    }
}

fn failure(error: Error) -> Failure {
    if let Error::InvalidCertificate(CertificateError::Other(OtherError(cause))) = &error
        && let Some(revoked) = cause.downcast_ref::<Failure>()
    {
        return revoked.clone();
    }
    let hint = match error {
        Error::InvalidMessage(_) => "; check the client's `security.protocol`",
        Error::AlertReceived(_) => "; the client has to trust the trial's CA ($TRIAL_CA)",
        _ => "",
    };
    Failure::Rejected(format!("TLS failed: {error}{hint}"))
}

fn owner<'a>(users: &'a [User], certificate: &CertificateDer<'_>) -> Option<&'a User> {
    users.iter().find(|user| user.identity.certificate == *certificate)
}

pub(crate) fn config(
    authority: &Authority<'_>,
    hosts: &[&str],
    client_auth: ClientAuth,
    users: &Arc<[User]>,
    entropy: &Entropy,
) -> io::Result<ServerConfig> {
    let (provider, mut roots) = (Arc::new(entropy.provider()), RootCertStore::empty());
    roots.add(authority.certificate().clone()).map_err(io::Error::other)?;
    let chains = WebPkiClientVerifier::builder_with_provider(roots.into(), Arc::clone(&provider));
    let verifier = Verifier {
        chains: chains.build().map_err(io::Error::other)?,
        client_auth,
        users: Arc::clone(users),
    };
    let brokers = authority.brokers(hosts).map_err(io::Error::other)?;
    let identity = SingleCertAndKey::from(CertifiedKey::new(vec![brokers.certificate], Arc::new(brokers.key)));
    let mut config = ServerConfig::builder_with_details(provider, Arc::new(FixedTime))
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?
        .with_client_cert_verifier(Arc::new(verifier))
        .with_cert_resolver(Arc::new(identity));
    // A resumed session would skip the check for revocation.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}

/// The trial's certificates are always valid, so no clock is needed.
#[derive(Debug)]
struct FixedTime;

impl TimeProvider for FixedTime {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::from_secs(1_700_000_000)))
    }
}

/// Verifies client certificates as usual, and also rejects revoked users.
#[derive(Debug)]
struct Verifier {
    chains: Arc<dyn ClientCertVerifier>,
    client_auth: ClientAuth,
    users: Arc<[User]>,
}

impl ClientCertVerifier for Verifier {
    fn offer_client_auth(&self) -> bool {
        self.client_auth != ClientAuth::None
    }

    fn client_auth_mandatory(&self) -> bool {
        self.client_auth == ClientAuth::Required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.chains.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        // This error sends `certificate_unknown`, as Java does for any certificate that it does not trust.
        let refuse = |failure: Failure| CertificateError::Other(OtherError(Arc::new(failure)));
        let user = owner(&self.users, certificate).ok_or("the client's certificate is not of this trial".into());
        user.and_then(User::check_not_revoked).map_err(refuse)?;
        self.chains.verify_client_cert(certificate, intermediates, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}
