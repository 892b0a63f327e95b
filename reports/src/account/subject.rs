//! A topic or a group, as what a count or a result is about.

use serde::{Deserialize, Serialize};

/// What a result is about.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Subject {
    /// A topic.
    Topic(String),
    /// A group, or consumers without one.
    Group(String),
    /// No single topic or group.
    #[default]
    Cluster,
}

impl Subject {
    /// Its name in a sentence.
    pub fn name(&self) -> &str {
        match self {
            Subject::Topic(name) | Subject::Group(name) => name,
            Subject::Cluster => "the cluster",
        }
    }
}
