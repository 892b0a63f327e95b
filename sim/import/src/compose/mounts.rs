//! The files and folders that a service mounts into its container.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::compose::{Project, Service};
use crate::source::Source;
use crate::yaml::Node;

pub struct Mount<'a> {
    /// The mount's entry in the Compose file.
    pub node: &'a Node,
    origin: Origin<'a>,
    pub target: String,
}

enum Origin<'a> {
    /// A host path or a volume name, with placeholders not yet replaced.
    Volume(&'a str),
    /// An entry of the top-level `configs`.
    Config(Option<&'a Node>),
}

impl<'a> Mount<'a> {
    /// The entries of `volumes` and `configs`. A nested mount comes before the outer mounts that it shadows.
    pub fn all(service: &'a Service, project: &'a Project<'_>) -> Vec<Mount<'a>> {
        let volumes = service.items("volumes").into_iter().filter_map(|node| {
            let (source, target) = match node.text() {
                Some(text) => {
                    // A placeholder in the source may contain a colon too.
                    let (source, rest) = text.split_at(text.rfind(":/")?);
                    (source, rest.split(':').nth(1)?)
                }
                None => (node.text_at("source")?, node.text_at("target")?),
            };
            Some((node, Origin::Volume(source), target.to_owned()))
        });
        let configs = service.items("configs").into_iter().filter_map(|node| {
            let name = project.text(node.get("source").unwrap_or(node))?;
            let target = node.text_at("target").map_or(format!("/{name}"), str::to_owned);
            Some((node, Origin::Config(project.configs.get(&name)), target))
        });
        // A later entry replaces one with the same target.
        let mut by_target = BTreeMap::new();
        for (node, origin, target) in volumes.chain(configs) {
            let target = project.interpolate(node, target.trim_end_matches('/'));
            by_target.insert(target.clone(), Mount { node, origin, target });
        }
        by_target.into_values().rev().collect()
    }

    /// The file or folder that is mounted, if there is one.
    pub fn source(&self, project: &Project<'_>) -> Option<PathBuf> {
        match self.origin {
            Origin::Volume(source) => project.locate(self.node, source),
            Origin::Config(config) => project.path(config?.get("file")?),
        }
    }

    /// The container's `path` relative to this mount. Empty if the mount is the file itself, and `None` if the path is
    /// outside the mount.
    ///
    /// The working directory is unknown, so a relative path matches the end of the target.
    pub fn relative_path<'p>(&self, path: &'p str) -> Option<&'p Path> {
        let path = Path::new(path.trim_start_matches("./"));
        let is_target = |start: &&Path| start.file_name().is_some() && Path::new(&self.target).ends_with(start);
        path.strip_prefix(path.ancestors().find(is_target)?).ok()
    }

    /// The file that the container has at `path`, if this mount supplies it and it can be read.
    pub fn open(&self, path: &str, project: &Project<'_>) -> Option<Source> {
        let rest = self.relative_path(path)?;
        if let Origin::Config(config) = self.origin
            && let Some(content) = config?.get("content")
        {
            return Some(Source {
                path: content.location(),
                kind: None,
                bytes: project.text(content)?.into(),
                is_from_folder: false,
            });
        }
        let mut name = self.source(project)?;
        name.extend(rest);
        // A mounted data folder often belongs to the container's user, so ignore read errors.
        project.options.open(&name).ok()?
    }
}
