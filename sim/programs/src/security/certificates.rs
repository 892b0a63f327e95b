//! A trial's certificate authority.

use base64::prelude::{BASE64_STANDARD, Engine};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyIdMethod, KeyUsagePurpose, date_time_ymd,
};
use rustls::pki_types::CertificateDer;

use crate::security::entropy::{Entropy, Key};

/// The CA. Its private key is never written to disk, and is dropped before the trial starts.
pub(crate) struct Authority<'a> {
    issuer: CertifiedIssuer<'static, Key>,
    entropy: &'a Entropy,
}

/// A certificate with its key.
pub(crate) struct Identity {
    pub certificate: CertificateDer<'static>,
    pub key: Key,
    pub key_pem: String,
}

impl<'a> Authority<'a> {
    pub fn new(entropy: &'a Entropy) -> Result<Authority<'a>, rcgen::Error> {
        let mut params = params("Trial CA", &[], entropy)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let issuer = CertifiedIssuer::self_signed(params, Key::generate(entropy))?;
        Ok(Authority { issuer, entropy })
    }

    pub fn certificate(&self) -> &CertificateDer<'static> {
        self.issuer.der()
    }

    /// Issues the brokers' certificate for `names` and localhost, because clients verify both the bootstrap host and
    /// the advertised host.
    pub fn brokers(&self, names: &[&str]) -> Result<Identity, rcgen::Error> {
        let hosts = [names, &["localhost", "127.0.0.1", "::1"]].concat();
        self.issue("Trial broker", &hosts, ExtendedKeyUsagePurpose::ServerAuth)
    }

    pub fn client(&self, user: &str) -> Result<Identity, rcgen::Error> {
        self.issue(user, &[], ExtendedKeyUsagePurpose::ClientAuth)
    }

    fn issue(&self, name: &str, hosts: &[&str], purpose: ExtendedKeyUsagePurpose) -> Result<Identity, rcgen::Error> {
        let mut params = params(name, hosts, self.entropy)?;
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![purpose];
        params.use_authority_key_identifier_extension = true;
        let key = Key::generate(self.entropy);
        Ok(Identity {
            certificate: params.signed_by(&key, &self.issuer)?.into(),
            key_pem: pem("PRIVATE KEY", &key.to_pkcs8()),
            key,
        })
    }
}

fn params(name: &str, hosts: &[&str], entropy: &Entropy) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(hosts.iter().map(ToString::to_string).collect::<Vec<_>>())?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    // Valid at every time that a scenario's wall clock can show.
    (params.not_before, params.not_after) = (date_time_ymd(1970, 1, 1), date_time_ymd(2262, 1, 1));
    params.serial_number = Some(entropy.block()[..16].to_vec().into());
    params.key_identifier_method = KeyIdMethod::PreSpecified(entropy.block()[..20].to_vec());
    Ok(params)
}

pub(crate) fn pem(label: &str, der: &[u8]) -> String {
    let lines: Vec<String> = der.chunks(48).map(|line| BASE64_STANDARD.encode(line)).collect();
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}
