//! A trial's secrets, and the files and environment variables that pass them to clients.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use broker_core::config::KafkaVersion;
use reports::secrets::{Redactor, has_token};
use rustls::ServerConfig;
use sim_scenario::scenario::write::to_toml;
use sim_scenario::scenario::{ClientAuth, Mechanism, Scenario, Security};

use crate::security::certificates::{Authority, pem};
use crate::security::entropy::Entropy;
use crate::security::sasl::{Policy, Sasl};
use crate::security::tls::{self, Tls};
use crate::security::users::User;

/// The allowed password lengths, in bytes. Shorter passwords occur in ordinary output, which redaction would garble.
const PASSWORD_LENGTHS: core::ops::RangeInclusive<usize> = 8..=1_024;

/// The users and the certificate authority of one trial.
pub struct Realm {
    policy: Arc<Policy>,
    tls: Arc<ServerConfig>,
    ca_pem: String,
    /// Each `password_env` with its password.
    variables: Vec<(String, String)>,
}

/// The paths of the credential files that clients need to connect.
#[derive(Clone, Debug)]
pub struct Files {
    /// The folder with `USER.password` and `USER.pem`.
    pub folder: PathBuf,
    /// The CA certificate. `None` without TLS.
    pub ca: Option<PathBuf>,
}

impl Realm {
    /// Builds the realm from the scenario's `[security]` section, if any. `host` is the advertised host, and `variable`
    /// reads an environment variable.
    pub fn of(
        scenario: &Scenario,
        host: &str,
        entropy: Entropy,
        variable: impl Fn(&str) -> Option<OsString>,
    ) -> io::Result<Option<Realm>> {
        let Some(security) = &scenario.security else {
            return Ok(None);
        };
        let aliases = scenario.cluster.alias_addresses().map(|(name, _)| name);
        let hosts: Vec<&str> = [host].into_iter().chain(aliases).collect();
        let authority = Authority::new(&entropy).map_err(io::Error::other)?;
        let (mut users, mut variables, text) = (Vec::new(), Vec::<(String, String)>::new(), to_toml(scenario));
        if security.mechanisms.contains(&Mechanism::OAuthBearer) && has_token(&text) {
            return Err(invalid(
                "a token occurs in the scenario or its command, which are kept with each trial; pass it in a variable",
            ));
        }
        for user in &security.users {
            let mut password = entropy.hex_string();
            if let Some(name) = &user.password_env {
                if let Some((_, shared)) = variables.iter().find(|(known, _)| known == name) {
                    password.clone_from(shared);
                } else {
                    password = variable(name).map_or(Ok(password), |given| checked(name, given, &text))?;
                    variables.push((name.clone(), password.clone()));
                }
            }
            users.push(User {
                name: user.name.clone(),
                password,
                identity: authority.client(&user.name).map_err(io::Error::other)?,
                salt: entropy.block(),
                salted_passwords: Default::default(),
                is_revoked: false.into(),
            });
        }
        let users: Arc<[User]> = users.into();
        Ok(Some(Realm {
            tls: Arc::new(tls::config(&authority, &hosts, security.client_auth, &users, &entropy)?),
            ca_pem: pem("CERTIFICATE", authority.certificate()),
            variables,
            policy: Arc::new(Policy {
                security: security.clone(),
                allows_nonce_prefix: scenario.cluster.config.version == KafkaVersion::V3_9,
                users,
                entropy,
            }),
        }))
    }

    fn security(&self) -> &Security {
        &self.policy.security
    }

    /// The TLS state for a new connection. `None` if the protocol has no TLS.
    pub fn tls(&self) -> Option<Tls> {
        self.security()
            .protocol
            .has_tls()
            .then(|| Tls::new(&self.tls, &self.policy.users))
    }

    /// The SASL state for a new connection. `None` if the protocol has no SASL.
    pub fn sasl(&self) -> Option<Sasl> {
        self.security()
            .protocol
            .has_sasl()
            .then(|| Sasl::new(Arc::clone(&self.policy)))
    }

    /// Revokes or restores a user's credentials. Logins fail while they are revoked.
    pub fn set_revoked(&self, name: &str, is_revoked: bool) {
        if let Some(user) = self.policy.user(name) {
            user.is_revoked.store(is_revoked, Ordering::Relaxed);
        }
    }

    /// Creates `folder` with the clients' files. Secret files are readable only by their owner.
    pub fn write_files(&self, folder: &Path) -> io::Result<()> {
        fs::create_dir_all(folder)?;
        if let Some(path) = self.files(folder).ca {
            fs::write(path, &self.ca_pem)?;
        }
        let write = |name: String, text: &str| {
            let file = File::options()
                .write(true)
                .create_new(true)
                .mode(0o600)
                .open(folder.join(name));
            file?.write_all(text.as_bytes())
        };
        for User {
            name,
            password,
            identity,
            ..
        } in self.policy.users.iter()
        {
            if self.security().protocol.has_sasl() {
                write(format!("{name}.password"), password)?;
            }
            if self.security().client_auth != ClientAuth::None {
                let certificate = pem("CERTIFICATE", &identity.certificate);
                write(format!("{name}.pem"), &format!("{}{certificate}", identity.key_pem))?;
            }
        }
        Ok(())
    }

    /// The paths for clients that see the files in `folder`.
    pub fn files(&self, folder: &Path) -> Files {
        Files {
            folder: folder.to_owned(),
            ca: self.security().protocol.has_tls().then(|| folder.join("ca.crt")),
        }
    }

    /// The environment variables for programs that see the files in `folder`.
    pub fn variables(&self, folder: &Path) -> Vec<(OsString, OsString)> {
        let mut variables = vec![("TRIAL_CREDENTIALS".into(), folder.into())];
        variables.extend(self.files(folder).ca.map(|path| ("TRIAL_CA".into(), path.into())));
        let passwords = self.variables.iter();
        variables.extend(passwords.map(|(name, password)| (name.into(), password.into())));
        variables
    }

    /// A redactor that removes the realm's passwords and private keys from one output stream.
    pub fn redactor(&self) -> Redactor {
        Redactor::new(self.policy.users.iter().flat_map(|user| {
            // Match private keys line by line, because logs escape or indent line breaks.
            let key = user.identity.key_pem.lines().filter(|line| !line.starts_with('-'));
            key.chain([user.password.as_str()])
        }))
    }
}

fn invalid(message: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message.into())
}

fn checked(variable: &str, password: OsString, scenario: &str) -> io::Result<String> {
    let refuse = |why: &str, hint: &str| invalid(format!("the password in ${variable} {why}; {hint}"));
    let is_usable = |text: &String| PASSWORD_LENGTHS.contains(&text.len()) && !text.contains(char::is_control);
    let password = password.into_string().ok().filter(is_usable).ok_or_else(|| {
        refuse(
            "must be one line of 8 to 1,024 bytes, so that it can be redacted from logs",
            "choose another, or unset the variable to have one generated",
        )
    })?;
    if Redactor::new([password.as_str()]).has_password(scenario) {
        return Err(refuse(
            "occurs in the scenario or its command, which are kept with each trial",
            "let the program read the variable, or choose a password that is not an ordinary word",
        ));
    }
    Ok(password)
}
