//! Detects a file's syntax from its name and text, and names the formats that Trial does not read.

use std::path::Path;

use super::message::Message;
use super::variables::assignment;
use super::yaml::{self, Node};

pub(crate) const FORMATS: &str = "give Kafka's properties, a Compose or `.env` file, Spring Boot's YAML or properties, \
     Strimzi's or KEDA's resources, or the `--describe` output of Kafka's tools";

pub(crate) fn refusal(path: &str, format: &str) -> Message {
    Message::new(
        path,
        format!("this looks like {format}, which Trial does not read"),
        FORMATS,
    )
}

pub(crate) fn extension(path: &str) -> String {
    Path::new(path)
        .extension()
        .unwrap_or_default()
        .to_string_lossy()
        .to_lowercase()
}

fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines()
        .map(str::trim_end)
        .filter(|line| !line.is_empty() && !line.trim_start().starts_with(['#', '!']))
}

/// Strips a line's log prefix: `service-1  | ` from `docker compose logs`, or a timestamp such as
/// `2027-01-04T10:15:00.123Z` from CI.
pub(crate) fn without_log_prefix(line: &str) -> &str {
    let is_service = |name: &str| {
        !name.is_empty()
            && name
                .chars()
                .all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter))
    };
    let line = match line.split_once(" | ") {
        Some((service, rest)) if is_service(service.trim_end()) => rest,
        _ => line,
    };
    let (word, rest) = line.split_once([' ', '\t']).unwrap_or((line, ""));
    let is_time = word.len() >= 20
        && word.as_bytes()[4] == b'-'
        && word.as_bytes()[10] == b'T'
        && word
            .chars()
            .all(|letter| letter.is_ascii_digit() || "-+:.TZ".contains(letter));
    if is_time { rest } else { line }
}

/// Whether a text has nothing but comments.
pub(crate) fn is_blank(text: &str) -> bool {
    lines(text).next().is_none()
}

/// The name of the file's format, if Trial does not read it. This check is needed because nearly any text is a valid
/// properties file.
pub(crate) fn foreign(path: &str, text: &str) -> Option<&'static str> {
    let first = lines(text).next().unwrap_or_default().trim_start();
    let is_section = |line: &str| line.starts_with('[') && line.ends_with(']') && !line.contains(['{', '"', ',']);
    // Shell prompts and log lines can start with a bracket too.
    let items = first.strip_prefix('[').map(str::trim_start);
    let is_array = items.is_some_and(|items| items.is_empty() || items.starts_with(['{', '[', '"']));
    Some(match extension(path).as_str() {
        "yml" | "yaml" => return None,
        "json" => "JSON",
        "toml" => "TOML",
        _ if is_terraform(path) => "Terraform's HCL",
        "java" | "kt" | "scala" | "py" | "js" | "ts" | "go" | "rs" | "cs" | "rb" | "gradle" => "source code",
        _ if first.starts_with('<') => "XML",
        _ if is_section(first) => "INI or TOML",
        _ if first.starts_with('{') && !first.starts_with("{{") || is_array => "JSON",
        "properties" => return None,
        _ if lines(text).any(|line| line.starts_with("FROM ")) => "a Dockerfile",
        _ if is_yaml(path, text) || is_variables(path, text) => return None,
        _ if text.starts_with("#!") => "a script",
        _ if lines(text).any(is_section) => "INI or TOML",
        _ if lines(text).any(|line| line.ends_with('{')) => "HOCON or JAAS",
        _ => return None,
    })
}

pub(crate) fn is_terraform(path: &str) -> bool {
    matches!(extension(path).as_str(), "tf" | "tfvars" | "hcl")
}

pub(crate) fn is_yaml(path: &str, text: &str) -> bool {
    let opens_block =
        |(line, next): (&str, &str)| line.ends_with(':') && !line.contains('=') && next.starts_with([' ', '-']);
    matches!(extension(path).as_str(), "yml" | "yaml") || lines(text).zip(lines(text).skip(1)).any(opens_block)
}

pub(crate) fn is_variables(path: &str, text: &str) -> bool {
    let names = || lines(text).filter_map(assignment).map(|(name, _)| name);
    let is_named = Path::new(path)
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .split('.')
        .any(|part| part == "env");
    let variables = names()
        .filter(|name| name.starts_with("KAFKA_") || name.starts_with("SPRING_"))
        .count();
    variables + usize::from(is_named) > names().filter(|name| name.contains('.') || *name == "acks").count()
}

/// Parses YAML as found in a repository, which may still contain a build's placeholders.
pub(crate) fn yaml_documents(path: &str, text: &str) -> Result<Vec<Node>, Message> {
    // Maven's `@name@` placeholders are not valid at the start of a YAML value, so replace them with an unresolved
    // placeholder.
    let quote = |line: &str| match line
        .split_once(": @")
        .and_then(|(key, rest)| Some((key, rest.split_once('@')?.1)))
    {
        Some((key, rest)) => format!("{key}: ${{}}{rest}\n"),
        None => format!("{line}\n"),
    };
    yaml::parse(path, &text.lines().map(quote).collect::<String>()).map_err(|error| {
        match lines(text).any(|line| line.trim_start().starts_with("{{") || line.contains(": {{")) {
            true => Message {
                hint: "render it first, as with `helm template`".to_owned(),
                ..refusal(path, "a Helm or Jinja template")
            },
            false => error,
        }
    })
}

/// The Kubernetes resources in YAML documents, flattening the lists that `kubectl get` prints.
pub(crate) fn resources(documents: &[Node]) -> Vec<Node> {
    let resources = documents
        .iter()
        .flat_map(|it| it.get("items").map_or(core::slice::from_ref(it), Node::items));
    resources.cloned().collect()
}

/// Describes YAML that Trial has no reader for, such as "a Helm chart's values".
pub(crate) fn foreign_yaml(documents: &[Node]) -> String {
    let has = |paths: &[&str]| {
        documents
            .iter()
            .any(|it| paths.iter().any(|path| it.get(path).is_some()))
    };
    match documents.iter().find_map(|it| it.text_at("kind")) {
        Some(kind) => format!("a Kubernetes {kind}"),
        None if has(&["quarkus", "mp.messaging"]) => "the configuration of Quarkus".to_owned(),
        None if has(&["micronaut"]) => "the configuration of Micronaut".to_owned(),
        None if has(&[
            "replicaCount",
            "controller",
            "broker.replicaCount",
            "kafka.replicaCount",
            "image",
        ]) =>
        {
            "a Helm chart's values".to_owned()
        }
        None => "YAML of another tool".to_owned(),
    }
}
