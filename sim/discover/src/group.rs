//! Helpers for editing a `[[programs]]` entry. They keep its lists sorted and free of duplicates.

use sim_scenario::scenario::{ProgramGroup, Ready};

pub(crate) trait GroupExt {
    fn named(name: &str) -> Self;
    /// Whether `host` is the program's name or one of its aliases.
    fn is_named(&self, host: &str) -> bool;
    /// Whether the program is a database or a stub.
    fn is_server(&self) -> bool;
    /// Whether the program runs once, before the load.
    fn is_job(&self) -> bool;
    fn variable(&self, name: &str) -> Option<&str>;
    fn set_variable(&mut self, name: &str, value: &str);
    /// Sets an environment variable unless it is already set.
    fn default_variable(&mut self, name: &str, value: &str);
    fn add_alias(&mut self, alias: &str);
    fn depend_on(&mut self, name: &str);
}

impl GroupExt for ProgramGroup {
    fn named(name: &str) -> ProgramGroup {
        ProgramGroup {
            name: name.to_owned(),
            ..ProgramGroup::blank()
        }
    }

    fn is_named(&self, host: &str) -> bool {
        let mut names = self.aliases.iter().chain([&self.name]);
        names.any(|name| name.eq_ignore_ascii_case(host))
    }

    fn is_server(&self) -> bool {
        self.database.is_some() || self.stub.is_some()
    }

    fn is_job(&self) -> bool {
        self.ready == Some(Ready::Exit)
    }

    fn variable(&self, name: &str) -> Option<&str> {
        let (_, value) = self.env.iter().find(|(other, _)| other == name)?;
        Some(value)
    }

    fn set_variable(&mut self, name: &str, value: &str) {
        self.env.retain(|(other, _)| other != name);
        insert(&mut self.env, (name.to_owned(), value.to_owned()));
    }

    fn default_variable(&mut self, name: &str, value: &str) {
        if self.variable(name).is_none() {
            self.set_variable(name, value);
        }
    }

    fn add_alias(&mut self, alias: &str) {
        if alias != self.name && !is_docker_host(alias) && is_host_name(alias) {
            insert(&mut self.aliases, alias.to_owned());
        }
    }

    fn depend_on(&mut self, name: &str) {
        insert(&mut self.depends_on, name.to_owned());
    }
}

fn insert<T: Ord>(sorted: &mut Vec<T>, item: T) {
    if let Err(index) = sorted.binary_search(&item) {
        sorted.insert(index, item);
    }
}

/// Whether a host name refers to the machine that runs the containers.
pub fn is_docker_host(host: &str) -> bool {
    let names = ["localhost", "0.0.0.0", "[::1]", "::1", "host.docker.internal"];
    host.starts_with("127.") || names.iter().any(|name| name.eq_ignore_ascii_case(host))
}

/// Whether `name` is a valid host name in a scenario file.
pub fn is_host_name(name: &str) -> bool {
    (1..=253).contains(&name.len()) && name.chars().all(is_in_host_name)
}

pub fn is_in_host_name(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || "._-".contains(letter)
}
