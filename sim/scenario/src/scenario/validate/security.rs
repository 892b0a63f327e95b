//! Validates `[security]`.

use super::Validator;
use crate::scenario::{ClientAuth, Mechanism, Security, User};

impl Validator<'_> {
    pub(super) fn security(&mut self) {
        let Some(security) = &self.scenario.security else {
            return;
        };
        let (protocol, users) = (security.protocol, &security.users);
        let use_both = "write `protocol = \"SASL_SSL\"`, or remove this key";
        if !protocol.has_tls() && security.client_auth != ClientAuth::None {
            self.add("security.client_auth", "client certificates need TLS", use_both);
        }
        if !protocol.has_sasl() && security.max_reauth.is_some() {
            self.add("security.max_reauth", "only SASL sessions expire", use_both);
        }
        if security.max_reauth.is_some_and(|lifetime| lifetime.as_millis() == 0) {
            self.add("security.max_reauth", "a session lasts at least 1 ms", "write `\"1h\"`");
        }
        let needs_password = protocol.has_sasl() && !security.mechanisms.contains(&Mechanism::OAuthBearer);
        if users.is_empty() && (needs_password || security.client_auth == ClientAuth::Required) {
            self.add(
                "security",
                "nobody can log in",
                "add `users = [{ name = \"billing\" }]`",
            );
        }
        if users.len() > Security::MAX_USERS {
            return self.add(
                "security.users",
                format!("there are more than {} users", Security::MAX_USERS),
                "remove some",
            );
        }
        let is_variable = |text: &str| !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        for (index, user) in users.iter().enumerate() {
            let path = format!("security.users.{index}.name");
            // User names become file names, possibly on a case-insensitive file system.
            if !User::is_valid_name(&user.name) {
                let hint = format!("use 1 to {} ASCII letters, digits and `._-@$`", User::MAX_NAME_LEN);
                self.add(&path, "this cannot be the name of a user", hint);
            } else if users[..index]
                .iter()
                .any(|other| other.name.eq_ignore_ascii_case(&user.name))
            {
                self.add(&path, format!("`{}` is named twice", user.name), "remove one");
            }
            if user.password_env.as_ref().is_some_and(|name| !is_variable(name)) {
                self.add(
                    &format!("security.users.{index}.password_env"),
                    "this is not the name of an environment variable",
                    "write the name alone: `\"KAFKA_PASSWORD\"`",
                );
            }
        }
    }
}
