//! Records where each value of an imported scenario came from, so that a cure can be applied there.

use crate::toml_file::keys::Type;
use crate::toml_file::reader::Value;
use crate::toml_file::section::{Field, section, strings};
use crate::toml_file::writer;

/// How an import learned a value.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Provenance {
    /// A file states the value.
    #[default]
    Stated,
    /// The value is a default of the brokers, an image, a framework or a library.
    Inherited,
    /// A file states the value under a name that means something else in a trial, such as ZooKeeper's session timeout.
    Translated,
    /// No file has the value, so the import assumed it.
    Assumed,
}

const PROVENANCES: &[&str] = &["stated", "inherited", "translated", "assumed"];

impl Field for Provenance {
    fn read(value: &Value<'_>) -> Option<Provenance> {
        let word = value.word()?;
        let all = [
            Provenance::Stated,
            Provenance::Inherited,
            Provenance::Translated,
            Provenance::Assumed,
        ];
        all.into_iter().find(|how| PROVENANCES[*how as usize] == word)
    }

    fn write(&self, _: Type) -> Option<String> {
        Some(writer::text(PROVENANCES[*self as usize]))
    }
}

section! {
    /// The origin of a value. It belongs to the brokers unless it names a topic or a client.
    #[derive(Default)]
    pub struct Origin is ORIGIN {
        name: "described.origins",
        meaning: "where a value of the brokers, a topic or a client came from",
        rules: &[],
    }

    topic: Option<String>,
        key("topic", String, Words("none"), "the topic that has the value");
    producer: Option<String>,
        key("producer", String, Words("none"), "the entry of `[[producers]]` that has the value");
    consumer: Option<String>,
        key("consumer", String, Words("none"), "the entry of `[[workers]]` that has the value");
    setting: Option<String>,
        key("setting", String, Words("all keys without an entry of their own"),
            "the value's key in the scenario: a Kafka setting, `replication_factor`, `count`, or `name` for a topic \
             that the import made up");
    how: Provenance,
        key("how", Word(PROVENANCES), Required,
            "how the import learned the value: from a file (`stated`), from a default (`inherited`), from a related \
             setting (`translated`), or by a guess (`assumed`)");
    at: Option<String>,
        key("at", String, Words("none"), "the file that the value came from, with its line or section");
    name: Option<String>,
        key("name", String, Words("that of the setting"), "the setting's name in that file");
}

section! {
    /// The files of an import that a user edits.
    #[derive(Default)]
    pub struct Imported is IMPORTED {
        name: "described.imported",
        meaning: "the files for which a drill's runbook has a patch",
        rules: &[],
    }

    folder: String,
        key("folder", String, Value("\".\""), "the folder in which the import ran, relative to the scenario's folder");
    files: Vec<String> => strings(),
        key("files", List(&String), Value("[]"), "the files, as `--from` takes them");
    profiles: Vec<String> => strings(),
        key("profiles", List(&String), Value("[]"), "the active profiles of Spring and Compose");
}
