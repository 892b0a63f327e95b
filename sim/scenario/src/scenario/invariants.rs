//! `[[invariants]]`: commands that judge the records and the programs' state.

use super::pipelines::{read_topics, write_topics};
use super::programs::Command;
use crate::toml_file::section::{section, value};

section! {
    /// A user-defined check of a trial with real programs.
    pub struct Invariant is INVARIANT {
        name: "invariants",
        meaning: "a command that judges a trial once its programs have caught up; only `--exec` runs it",
        rules: &[],
    }

    name: String,
        key("name", String, Required, "its name in findings");
    command: Command => value(Command::read, |command| Some(command.write())),
        key("command", Either(&[String, NonEmpty(&String)]), Required,
            "a command that gets the committed records as JSON Lines on standard input. It exits with 0 if the invariant \
             holds, and otherwise prints why and exits with 1");
    topics: Vec<String> => value(read_topics, |topics| write_topics(topics)),
        key("topics", NonEmpty(&String), Words("all but Kafka's internal topics"), "the topics whose records it gets");
}

impl Invariant {
    /// Whether the command receives the records of this topic.
    pub fn reads(&self, topic: &str) -> bool {
        self.topics.is_empty() || self.topics.iter().any(|name| name == topic)
    }
}
