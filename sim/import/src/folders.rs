//! Selects the files of a folder that an import reads. An unrecognised file in a folder is skipped, whereas one that
//! the user names is an error.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use reports::numbers::counted;
use sim_scenario::toml_file::kafka_keys::Kind;

use crate::compose::OVERRIDES;
use crate::message::{Message, first_of, some_of};
use crate::source::{Found, Source, folder, normal, stem};
use crate::unread::is_kafka_config;
use crate::yaml::Node;
use crate::{describe, keda, logged, properties, syntax, terraform};

/// The extensions of the files that may be read. The empty string matches files without an extension.
pub const EXTENSIONS: [&str; 12] = [
    "",
    "txt",
    "out",
    "log",
    "md",
    "json",
    "yml",
    "yaml",
    "properties",
    "env",
    "conf",
    "config",
];

/// The maximum number of skipped files that the summary names.
const MAX_NAMED: usize = 30;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Use {
    Read,
    Compose,
    Variables,
    /// The file is opened by the reader of another file, if that file refers to it or implies it.
    Implied,
    Skipped,
    /// The file seems to configure Kafka, but in an unsupported format.
    Unreadable,
}

pub(crate) struct Selection<'a> {
    /// The files to read: those that the user named, and those in folders that are about Kafka.
    pub read: Vec<&'a Source>,
    others: Vec<(&'a Source, Use)>,
}

pub(crate) fn select(sources: &[Source]) -> Result<Selection<'_>, Message> {
    let mut uses = Vec::from_iter(sources.iter().map(|source| (source, use_of(source))));
    let referring = uses.iter().filter(|(_, usage)| *usage == Use::Compose);
    let referring = Vec::from_iter(referring.map(|(source, _)| *source));
    for (source, usage) in &mut uses {
        if *usage == Use::Compose && referring.iter().any(|other| refers_to(other, source)) {
            *usage = Use::Implied;
        }
    }
    add_workloads(&mut uses);
    let compose = uses.iter().filter(|(_, usage)| *usage == Use::Compose);
    let compose = Vec::from_iter(compose.map(|(source, _)| source.path.as_str()));
    if let [first, second, ..] = compose[..] {
        let text = format!("the folder has another Compose file, {first}");
        return Err(Message::new(
            second,
            text,
            "name the files that you deploy, each with `--from`",
        ));
    }
    let (read, others): (Vec<_>, _) = uses.into_iter().partition(|(_, usage)| match usage {
        Use::Read | Use::Compose => true,
        // With a Compose file, Compose decides which variable files a service gets.
        Use::Variables => compose.is_empty(),
        Use::Implied | Use::Skipped | Use::Unreadable => false,
    });
    if read.is_empty()
        && let Some(names) = some_of(&Vec::from_iter(sources.iter().map(|source| source.path.as_str())))
    {
        let text = format!("the folder has no file that Trial reads: it skipped {names}");
        let hint = sources.iter().find_map(terraform::advice);
        return Err(Message::new("", text, hint.as_deref().unwrap_or(syntax::FORMATS)));
    }
    let read = read.into_iter().map(|(source, _)| source).collect();
    Ok(Selection { read, others })
}

/// Also selects the files that define the workload of a `ScaledObject`.
fn add_workloads(uses: &mut [(&Source, Use)]) {
    let read = uses.iter().filter(|(_, usage)| *usage == Use::Read);
    let mut objects = Vec::from_iter(read.flat_map(|(source, _)| resources(source, "ScaledObject")));
    objects.retain(keda::is_resource);
    if objects.is_empty() {
        return;
    }
    let is_related = |resource: &Node| {
        keda::may_be_related(resource) && objects.iter().any(|object| keda::is_related(object, resource))
    };
    for (source, usage) in uses.iter_mut().filter(|(_, usage)| *usage != Use::Read) {
        if resources(source, "kind").iter().any(is_related) {
            *usage = Use::Read;
        }
    }
}

/// The resources in a YAML file. Empty unless the file is valid and contains `word`.
fn resources(source: &Source, word: &str) -> Vec<Node> {
    let path = source.path.as_str();
    let text = properties::text(path, &source.bytes).unwrap_or_default();
    if !text.contains(word) || !syntax::is_yaml(path, &text) || syntax::foreign(path, &text).is_some() {
        return Vec::new();
    }
    syntax::resources(&syntax::yaml_documents(path, &text).unwrap_or_default())
}

/// Whether a Compose file mentions the path of `other`, as in `extends` or `include`.
fn refers_to(file: &Source, other: &Source) -> bool {
    let (text, expected) = (String::from_utf8_lossy(&file.bytes), normal(Path::new(&other.path)));
    let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
    let mut words = lines.flat_map(|line| line.split([' ', '"', '\'', ',', '[', ']', '{', '}']));
    file.path != other.path && words.any(|word| normal(&folder(&file.path).join(word)) == expected)
}

impl Selection<'_> {
    /// Reports each file that is not in `opened`. One that may configure Kafka is reported as not checked.
    pub fn name_unread(&self, opened: &[PathBuf], found: &mut Found) {
        let opened = BTreeSet::from_iter(opened.iter().map(|path| normal(path)));
        let mut skipped = Vec::new();
        for (source, usage) in &self.others {
            let path = source.path.as_str();
            let is_telling = || properties::text(path, &source.bytes).is_ok_and(|text| is_kafka_config(&text));
            match usage {
                _ if opened.contains(&normal(Path::new(path))) => {}
                Use::Unreadable => {
                    let why = terraform::advice(source).unwrap_or(format!(
                        "name it with `--from` if it has a format that Trial reads; otherwise {}",
                        syntax::FORMATS
                    ));
                    found.leave_out(path, &format!("{path}, which seems to configure Kafka"), &why);
                }
                Use::Implied | Use::Variables if is_telling() => {
                    let why = "if you deploy it, name it with `--from`, or its profile with `--active-profile`";
                    found.leave_out(path, &format!("{path}, which no other file selects"), why);
                }
                _ => skipped.push(path),
            }
        }
        if let Some(names) = first_of(&skipped, MAX_NAMED) {
            let count = counted(skipped.len() as u64, "file");
            found
                .notes
                .push(format!("skipped {count} without Kafka's settings: {names}"));
        }
    }
}

fn use_of(source: &Source) -> Use {
    if !source.is_from_folder {
        return Use::Read;
    }
    let path = source.path.as_str();
    let Ok(text) = properties::text(path, &source.bytes) else {
        return Use::Skipped;
    };
    let extension = syntax::extension(path);
    // Settings quoted in a README are usually examples, which must not override the real files.
    if !EXTENSIONS.contains(&extension.as_str()) || stem(path).eq_ignore_ascii_case("readme") {
        let is_unreadable =
            is_kafka_config(&text) || describe::output(&text).is_some() || terraform::advice(source).is_some();
        return if is_unreadable { Use::Unreadable } else { Use::Skipped };
    }
    let name = Path::new(path).file_name().unwrap_or_default();
    let has_line = |start: &str| text.lines().any(|line| line.starts_with(start));
    // Empty files and error messages are left by failed commands. Select them, so that they are reported as errors
    // later.
    let is_failed = syntax::is_blank(&text) || describe::failure(path, &text).is_some();
    if describe::output(&text).is_some() || is_failed && matches!(extension.as_str(), "txt" | "out") {
        return Use::Read;
    }
    if OVERRIDES.iter().any(|other| name == *other) || stem(path).starts_with("application-") {
        return Use::Implied;
    }
    let is_yaml = matches!(extension.as_str(), "yml" | "yaml");
    let is_spring = stem(path) == "application" && (is_yaml || extension == "properties");
    if is_yaml && (is_failed && stem(path) != "application" || has_strimzi_resource(&text))
        || is_yaml && has_kind(&text, &["ScaledObject"]) && text.contains("consumerGroup")
        || is_spring && text.contains("kafka")
    {
        return Use::Read;
    }
    if is_yaml && (has_line("services:") || has_line("include:") && stem(path).contains("compose")) {
        let mentions_kafka = has_line("include:") || text.to_lowercase().contains("kafka");
        return if mentions_kafka { Use::Compose } else { Use::Skipped };
    }
    if !is_yaml && syntax::is_variables(path, &text) && text.contains("KAFKA_") {
        return Use::Variables;
    }
    if matches!(extension.as_str(), "properties" | "conf" | "config") && has_setting(source) {
        return Use::Read;
    }
    match logged::count(&text) {
        0 => {}
        1 => return Use::Read,
        _ => return Use::Unreadable,
    }
    // Tool output with a prefix on each line, or the settings in a broker's log.
    if [
        "CURRENT-OFFSET",
        "PartitionCount:",
        "sensitive=false",
        "KafkaConfig values:",
    ]
    .iter()
    .any(|word| text.contains(word))
    {
        return Use::Unreadable;
    }
    // Dashboards and schemas mention settings without configuring anything.
    let is_about_settings = text.contains("\"$schema\"") || text.contains("\"panels\"");
    let has_settings = is_kafka_config(&text) && !is_about_settings;
    // A resource in JSON, or a patch of one.
    let has_resource =
        (text.contains("KafkaTopic") || text.contains("KafkaNodePool") || text.contains("kafka.strimzi.io/"))
            && (extension == "json" || stem(path) == "kustomization")
            && !text.contains("\"$schema\"")
            && !text.contains("CustomResourceDefinition");
    if extension != "log" && (has_settings || has_resource) {
        return Use::Unreadable;
    }
    Use::Skipped
}

fn has_strimzi_resource(text: &str) -> bool {
    text.contains("kafka.strimzi.io/") && has_kind(text, &["Kafka", "KafkaNodePool", "KafkaTopic", "KafkaUser"])
}

/// Whether the text has a resource of one of these kinds. It searches the raw text, so that invalid YAML is reported as
/// an error instead of skipped.
fn has_kind(text: &str, expected: &[&str]) -> bool {
    let mut kinds = text
        .lines()
        .filter_map(|line| line.trim_start_matches([' ', '-']).strip_prefix("kind:"));
    let is_expected = |kind: &str| {
        let kind = kind.split('#').next().unwrap_or_default();
        expected.contains(&kind.trim_matches([' ', '"', '\'']))
    };
    !text.contains("kind: CustomResourceDefinition") && kinds.any(is_expected)
}

fn has_setting(source: &Source) -> bool {
    let properties = properties::parse(&source.path, &source.bytes).unwrap_or_default();
    let is_known = |name: &str| name.starts_with("spring.kafka.") || Kind::ALL.iter().any(|kind| kind.has(name));
    properties.iter().any(|property| is_known(&property.name))
}
