//! Whether the logs of a node outlive its container.

use std::path::Path;

use super::Container;
use super::image::Image;
use crate::placeholders::is_unresolved;
use crate::source::{ConfiguredBy, Settings};
use crate::storage::{Medium, log_dirs};
use crate::yaml::Node;

impl Container<'_> {
    /// The least durable medium among the node's log directories.
    pub(super) fn medium(&self, settings: &Settings) -> Medium {
        let volumes = self.volumes();
        let medium_of = |directory: &str| {
            let holders = volumes
                .iter()
                .filter(|(target, _)| Path::new(directory).starts_with(target));
            match holders.max_by_key(|(target, _)| Path::new(target).components().count()) {
                Some((_, medium)) => *medium,
                None if self.may_have_other_volumes() || !directory.starts_with('/') => Medium::UnknownContainer,
                None => Medium::Ephemeral,
            }
        };
        let stated = log_dirs(|name| settings.text(name));
        if stated.iter().any(|directory| is_unresolved(directory))
            || stated.is_empty() && settings.configured_by == ConfiguredBy::Unknown
        {
            return Medium::UnknownContainer;
        }
        if let Some(weakest) = stated.into_iter().map(medium_of).max() {
            return weakest;
        }
        // This image names the directory after the host, so a new container does not find the old logs.
        if self.image == Image::Wurstmeister && self.service.get("hostname").is_none() {
            return Medium::Ephemeral;
        }
        let defaults = self.image.log_dirs().iter().map(|directory| medium_of(directory));
        defaults.min().unwrap_or(Medium::UnknownContainer)
    }

    fn may_have_other_volumes(&self) -> bool {
        let has = |key| self.service.get(key).is_some();
        self.image.volume().is_none() || has("build") || has("volumes_from")
    }

    /// The mount points, each with its medium. If two have the same path, the later one wins.
    fn volumes(&self) -> Vec<(String, Medium)> {
        let mut volumes = Vec::from_iter(
            self.image
                .volume()
                .map(|path| (path.to_owned(), Medium::AnonymousVolume)),
        );
        volumes.extend(
            self.service
                .items("volumes")
                .into_iter()
                .filter_map(|node| self.volume(node)),
        );
        for entry in self.project.texts(self.service, "tmpfs") {
            let target = entry.split(':').next().unwrap_or_default();
            volumes.push((target.to_owned(), Medium::Ephemeral));
        }
        volumes.retain(|(target, _)| target.starts_with('/'));
        volumes
    }

    /// The medium of a named volume, or of a folder of the host.
    fn medium_of(&self, source: &str) -> Medium {
        match self
            .project
            .volumes
            .get(source)
            .and_then(|volume| volume.text_at("driver_opts.type"))
        {
            Some("tmpfs" | "ramfs") => Medium::Ephemeral,
            _ => Medium::Persistent,
        }
    }

    /// The target of an entry of `volumes`, and what is mounted there.
    fn volume(&self, node: &Node) -> Option<(String, Medium)> {
        if let Some(text) = self.project.text(node) {
            return Some(match text.rfind(":/") {
                Some(colon) => (
                    text[colon + 1..].split(':').next()?.to_owned(),
                    self.medium_of(&text[..colon]),
                ),
                None => (text, Medium::AnonymousVolume),
            });
        }
        let medium = match (node.text_at("type"), node.text_at("source")) {
            (Some("tmpfs"), _) => Medium::Ephemeral,
            (_, Some(source)) => self.medium_of(source),
            (_, None) => Medium::AnonymousVolume,
        };
        Some((self.project.text(node.get("target")?)?, medium))
    }
}
