//! The files and folders that a service mounts into its container.

use std::path::Path;

use crate::compose::{Project, Service};
use crate::source::{Options, Source};
use crate::yaml::Node;

pub(crate) struct Mount<'a> {
    /// Its entry in the Compose file.
    pub node: &'a Node,
    /// A path relative to that file, or the name of a volume.
    pub source: String,
    pub target: String,
}

impl<'a> Mount<'a> {
    /// The entries of `key`, which is `volumes` or `configs`, in the short and the long syntax.
    pub fn all(service: &'a Service, key: &str, project: &Project<'_>) -> Vec<Mount<'a>> {
        let expand = |text: &str| project.interpolate(&text.replace("${PWD}", ".").replace("$PWD", "."));
        let mount = |node: &'a Node| {
            let (source, target) = match node.text() {
                Some(text) => {
                    // A placeholder in the source may contain a colon too.
                    let (source, rest) = text.split_at(text.rfind(":/")?);
                    (source, rest.split(':').nth(1)?)
                }
                None => (node.text_at("source")?, node.text_at("target")?),
            };
            Some(Mount {
                node,
                source: expand(source).trim_start_matches("./").to_owned(),
                target: expand(target),
            })
        };
        service
            .all(key)
            .into_iter()
            .flat_map(Node::items)
            .filter_map(mount)
            .collect()
    }

    /// The rest of the container's `path` below this mount. It is empty if the mount is that very file.
    ///
    /// The working directory is unknown, so a relative path matches the end of the target.
    pub fn rest_of<'p>(&self, path: &'p str) -> Option<&'p Path> {
        let path = Path::new(path.trim_start_matches("./"));
        let is_target = |start: &&Path| start.file_name().is_some() && Path::new(&self.target).ends_with(start);
        path.strip_prefix(path.ancestors().find(is_target)?).ok()
    }

    /// The file that the container has at `path`, if this mount supplies it and it can be read.
    pub fn open(&self, path: &str, options: Options<'_>) -> Option<Source> {
        let mut name = Path::new(&self.source).to_owned();
        name.extend(self.rest_of(path)?);
        // A mounted data folder often belongs to the container's user, so a failure to read is no error.
        options.beside(self.node.path(), name.to_str()?).ok()?
    }
}
