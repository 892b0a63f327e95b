//! Converts a service's `volumes`, `configs` and `secrets` to the volumes of a program.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use sim_import::compose::{Found, Node, Project, Service};
use sim_scenario::scenario::Volume;

/// Folders with the host's devices and sockets, such as Docker's, which a trial cannot use.
const HOST_ONLY_FOLDERS: [&str; 5] = ["/dev", "/proc", "/run", "/sys", "/var/run"];

struct Entry {
    /// A host path, a volume name, or `None` for an anonymous volume.
    source: Option<String>,
    target: String,
    is_read_only: bool,
}

/// The service's mounts, with host paths relative to the working directory.
pub(super) fn read(service: &Service, project: &Project<'_>, found: &mut Found) -> Vec<Volume> {
    // A later entry replaces one with the same target.
    let mut by_target = BTreeMap::new();
    for key in ["volumes", "configs", "secrets"] {
        for node in service.items(key) {
            let volume = match key {
                "volumes" => volume(node, project),
                "configs" => file(node, &project.configs, "/", project),
                _ => file(node, &project.secrets, "/run/secrets", project),
            };
            let Some(volume) = volume else {
                let why = "only files, folders and volumes can be mounted; add a replacement to `volumes`";
                found.leave_out(&node.location(), &format!("this entry of `{key}`"), why);
                continue;
            };
            if node.text_at("volume.subpath").is_some() {
                found.leave_out(
                    &node.location(),
                    "`subpath`",
                    "the whole volume is mounted, so check the paths in it",
                );
            }
            let target = volume.target.trim_end_matches('/');
            let text = match volume.source {
                Some(source) if volume.is_read_only => format!("{source}:{target}:ro"),
                Some(source) => format!("{source}:{target}"),
                None => target.to_owned(),
            };
            match Volume::parse(&text) {
                Ok(volume) => drop(by_target.insert(volume.target.clone(), volume)),
                Err(problem) => found.leave_out(&node.location(), &format!("this entry of `{key}`"), &problem),
            }
        }
    }
    by_target.into_values().collect()
}

fn volume(node: &Node, project: &Project<'_>) -> Option<Entry> {
    let expand = |text: &str| {
        let text = text.replace("${PWD}", ".").replace("$PWD", ".");
        let in_home = text.strip_prefix("~/").map(|rest| format!("${{HOME}}/{rest}"));
        project.interpolate(node, &in_home.unwrap_or(text))
    };
    let field = |key: &str| node.text_at(key).map(expand);
    let mut volume = match node.text() {
        Some(text) => short(&expand(text)),
        None => Entry {
            source: field("source"),
            target: field("target")?,
            is_read_only: field("read_only").is_some_and(|value| value == "true"),
        },
    };
    let is_bind = match field("type").as_deref() {
        Some("bind") => true,
        Some("volume") => false,
        Some(_) => return None,
        None => volume
            .source
            .as_ref()
            .is_some_and(|source| source.starts_with(['.', '/'])),
    };
    if is_bind {
        let path = project.locate(node, &volume.source?.replace('$', "$$"))?;
        volume.source = Some(bind_source(&path)?);
    }
    Some(volume)
}

/// Parses Compose's short syntax, `[SOURCE:]TARGET[:OPTIONS]`.
fn short(text: &str) -> Entry {
    let (source, rest) = text
        .split_once(':')
        .filter(|(_, rest)| rest.starts_with('/'))
        .unwrap_or(("", text));
    let (target, options) = rest.split_once(':').unwrap_or((rest, ""));
    Entry {
        source: (!source.is_empty()).then(|| source.to_owned()),
        target: target.to_owned(),
        is_read_only: options.split(',').any(|option| option == "ro"),
    }
}

/// The mount of a config or secret. A relative target is resolved against `folder`.
fn file(node: &Node, declared: &BTreeMap<String, Node>, folder: &str, project: &Project<'_>) -> Option<Entry> {
    let name = project.text(node.get("source").unwrap_or(node))?;
    let path = project.path(declared.get(&name)?.get("file")?)?;
    let target = node.get("target").and_then(|target| project.text(target));
    Some(Entry {
        source: Some(bind_source(&path)?),
        target: Path::new(folder).join(target.unwrap_or(name)).display().to_string(),
        is_read_only: true,
    })
}

fn bind_source(path: &Path) -> Option<String> {
    if HOST_ONLY_FOLDERS.iter().any(|folder| path.starts_with(folder)) {
        return None;
    }
    let path = PathBuf::from_iter(Path::new(".").join(path).components());
    path.to_str().map(str::to_owned)
}
