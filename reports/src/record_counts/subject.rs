//! The topic or group that a count or a result refers to.

use serde::{Deserialize, Serialize};

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Subject {
    Topic(String),
    /// A group, or consumers without a group.
    Group(String),
    /// The cluster as a whole, rather than one topic or group.
    #[default]
    Cluster,
}

impl Subject {
    /// The subject's name for use in a sentence.
    pub fn name(&self) -> &str {
        match self {
            Subject::Topic(name) | Subject::Group(name) => name,
            Subject::Cluster => "the cluster",
        }
    }
}
