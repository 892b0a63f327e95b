//! `[[schemas]]`: what the schema registry holds at the start.

use sim_schemas::Format;

use crate::toml_file::keys::Rule;
use crate::toml_file::reader::Table;
use crate::toml_file::section::{plain, section, strings, together, value};
use crate::toml_file::writer::{self};

/// Each format with its name in a scenario file and its file extension.
const FORMATS: [(Format, &str, &str); 3] = [
    (Format::Avro, "avro", ".avsc"),
    (Format::Protobuf, "protobuf", ".proto"),
    (Format::Json, "json", ".json"),
];

section! {
    /// A schema of keys or values.
    pub struct RecordSchema is SCHEMA {
        name: "schemas",
        meaning: "a schema that is registered at the start",
        rules: &[Rule::ExactlyOne(&["file", "text"])],
    }

    subject: String,
        key("subject", String, Required,
            "its subject, usually `TOPIC-value`; schemas with the same subject are versions of it");
    name: String => plain().or(subject.clone()),
        key("name", String, Words("its subject"),
            "the name by which producers and `references` refer to it; if several schemas share a name, the last one \
             is used");
    /// Loading a scenario replaces this field with `text`.
    file: Option<String>,
        key("file", String, Words("none: it or `text` must be given"), "the schema's file, relative to this file");
    text: Option<String> => value(|value| Some(Some(value.text()?.to_owned())), |text| text.as_deref().map(writer::quoted)),
        key("text", String, Words("none"), "the schema itself, instead of `file`");
    format: Format => together(read_format, |format, written| {
        let found = FORMATS.iter().find(|(other, ..)| other == format);
        written.put_some("format", found.map(|(_, word, _)| writer::text(word)));
    }),
        key("format", Word(&["avro", "protobuf", "json"]), Words("`protobuf` for a `.proto` file, `json` for `.json`, else `avro`"),
            "its language: Avro, Protobuf or JSON Schema");
    message: Option<String>,
        key("message", String, Words("the first"), "the Protobuf message that producers write");
    references: Vec<String> => strings(),
        key("references", List(&String), Value("[]"),
            "the earlier schemas that it uses, each named like its Avro type, Protobuf import or `$ref`");
}

fn read_format(table: &Table<'_>) -> Option<Format> {
    if table.given(&["file", "text"]).len() != 1 {
        table.problem(
            "a schema needs either `file` or `text`",
            "write `file = \"order.avsc\"`",
        );
    }
    let found = match table.get("format") {
        Some(format) => {
            let given = format.word()?;
            FORMATS.iter().find(|(_, word, _)| *word == given)
        }
        None => {
            let file = table.get("file")?.text()?.to_lowercase();
            FORMATS.iter().find(|(.., extension)| file.ends_with(extension))
        }
    };
    Some(found?.0)
}
