//! `[security]`: how real clients connect and log in. It holds no secret, so every copy of a scenario can be shared.

use core::time::Duration;

use crate::toml_file::keys::Rule;
use crate::toml_file::reader::Value;
use crate::toml_file::section::{section, tables, value};
use crate::toml_file::writer::{list, text};

/// Declares an enum whose variants have Kafka's names in a file. The first is the default.
macro_rules! named {
    ($(#[$doc:meta])* $enum:ident { $($variant:ident = $name:literal),+ }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
        pub enum $enum {
            #[default]
            $(#[doc = concat!("`", $name, "`")] $variant),+
        }

        impl $enum {
            const NAMES: &[&str] = &[$($name),+];

            /// The name that Kafka's settings use.
            pub fn name(self) -> &'static str {
                Self::NAMES[self as usize]
            }

            fn read(value: &Value<'_>) -> Option<$enum> {
                let word = value.word()?;
                [$($enum::$variant),+].into_iter().find(|one| one.name() == word)
            }
        }
    };
}

named! {
    /// Kafka's `security.protocol`, other than `PLAINTEXT`.
    SecurityProtocol { SaslSsl = "SASL_SSL", SaslPlaintext = "SASL_PLAINTEXT", Ssl = "SSL" }
}

named! {
    /// A SASL mechanism.
    Mechanism { Plain = "PLAIN", ScramSha256 = "SCRAM-SHA-256", ScramSha512 = "SCRAM-SHA-512", OAuthBearer = "OAUTHBEARER" }
}

named! {
    /// Kafka's `ssl.client.auth`.
    ClientAuth { None = "none", Requested = "requested", Required = "required" }
}

impl SecurityProtocol {
    /// Whether connections are encrypted.
    pub fn has_tls(self) -> bool {
        self != SecurityProtocol::SaslPlaintext
    }

    /// Whether clients log in with SASL.
    pub fn has_sasl(self) -> bool {
        self != SecurityProtocol::Ssl
    }
}

section! {
    /// What the brokers demand of real clients.
    pub struct Security is SECURITY {
        name: "security",
        meaning: "TLS and SASL for real clients; simulated clients and brokers connect without them",
        rules: &[],
    }

    protocol: SecurityProtocol => value(SecurityProtocol::read, |protocol| Some(text(protocol.name()))),
        key("protocol", Word(SecurityProtocol::NAMES), Value("\"SASL_SSL\""), "the clients' `security.protocol`");
    mechanisms: Vec<Mechanism> => value(
        read_mechanisms,
        |all: &Vec<Mechanism>| Some(list(all.iter().map(|one| text(one.name())))),
    ),
        key("mechanisms", NonEmpty(&Word(Mechanism::NAMES)), Value("[\"PLAIN\", \"SCRAM-SHA-256\", \"SCRAM-SHA-512\"]"),
            "Kafka's `sasl.enabled.mechanisms`; `OAUTHBEARER` accepts unsigned tokens, which anyone can make");
    client_auth: ClientAuth => value(ClientAuth::read, |demand| Some(text(demand.name()))),
        key("client_auth", Word(ClientAuth::NAMES), Value("\"none\""),
            "whether clients present a certificate: Kafka's `ssl.client.auth`");
    max_reauth: Option<Duration>,
        key("max_reauth", PositiveDuration, Words("none: only a token's expiry ends a session"),
            "how long a SASL session lasts unless its client authenticates again: Kafka's `connections.max.reauth.ms`");
    users: Vec<User> => tables(|table| Some(User::read(table)), User::write),
        key("users", Tables(&USER), Value("[]"), "the users who can log in; at most 100");
}

fn read_mechanisms(value: &Value<'_>) -> Option<Vec<Mechanism>> {
    let names = value.list()?;
    if names.is_empty() {
        value.problem("`mechanisms` is empty", "name one, or remove this key");
    }
    names.iter().map(Mechanism::read).collect()
}

impl Security {
    pub const MAX_USERS: usize = 100;

    /// Whether every client needs a password or a private key to connect.
    pub fn requires_secret(&self) -> bool {
        self.client_auth == ClientAuth::Required
            || self.protocol.has_sasl() && !self.mechanisms.contains(&Mechanism::OAuthBearer)
    }
}

section! {
    /// A user that real clients can log in as.
    pub struct User is USER {
        name: "security.users",
        meaning: "a user, whose password and certificate are in the folder `$TRIAL_CREDENTIALS`",
        rules: &[Rule::Refused(&[(
            "password",
            "a scenario cannot hold a password, because each kept trial has a copy of it",
            "write `password_env = \"KAFKA_PASSWORD\"`, and set that variable",
        )])],
    }

    name: String,
        key("name", String, Required, "the SASL user name, the subject of tokens, and the certificate's common name");
    password_env: Option<String>,
        key("password_env", String, Words("none: Trial generates the password"),
            "the environment variable with the password; if the variable is not set, Trial generates a password and \
             passes it to programs in that variable");
}

impl User {
    /// The maximum length of a certificate's common name.
    pub(super) const MAX_NAME_LEN: usize = 64;

    /// Whether this is a valid user name. The name is also used for the user's files and certificate.
    pub fn is_valid_name(name: &str) -> bool {
        let is_legal = |letter: char| letter.is_ascii_alphanumeric() || "._-@$".contains(letter);
        (1..=User::MAX_NAME_LEN).contains(&name.len()) && name.chars().all(is_legal)
    }
}
