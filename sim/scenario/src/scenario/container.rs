//! `image` and `volumes` of a program that runs from a container image.

use core::fmt;

use crate::toml_file::reader::Value;

/// The location of a container image. Paths are relative to the programs' folder.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ImageName {
    /// An image in the user's local docker or podman store.
    Engine(String),
    /// An OCI layout or an archive.
    File {
        /// `oci`, `oci-archive` or `docker-archive`.
        transport: &'static str,
        /// The folder or the file.
        path: String,
        /// Selects an image, if the layout or archive has several.
        tag: Option<String>,
    },
}

impl ImageName {
    const TRANSPORTS: [&str; 3] = ["oci", "oci-archive", "docker-archive"];
    pub(super) const HINT: &str = "write `\"postgres:16\"`, `\"oci:FOLDER:TAG\"` or `\"docker-archive:FILE\"`";

    /// Reads the value of `image`.
    pub fn parse(text: &str) -> Result<ImageName, String> {
        for transport in Self::TRANSPORTS {
            if let Some(rest) = text.strip_prefix(transport).and_then(|rest| rest.strip_prefix(':')) {
                let (path, tag) = rest.split_once(':').unwrap_or((rest, ""));
                if path.is_empty() || rest.contains(char::is_control) {
                    return Err(format!("`{transport}:` must be followed by a path"));
                }
                return Ok(ImageName::File {
                    transport,
                    path: path.to_owned(),
                    tag: (!tag.is_empty()).then(|| tag.to_owned()),
                });
            }
        }
        // The name is passed to docker as an argument, so it must not look like an option.
        let is_legal = |character: char| character.is_ascii_alphanumeric() || "._-/:@".contains(character);
        if !text.starts_with(|first: char| first.is_ascii_alphanumeric()) || !text.chars().all(is_legal) {
            return Err(format!("`{text}` is not the name of an image"));
        }
        Ok(ImageName::Engine(text.to_owned()))
    }
}

impl fmt::Display for ImageName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ImageName::Engine(name) => f.write_str(name),
            ImageName::File { transport, path, tag } => {
                write!(f, "{transport}:{path}")?;
                tag.iter().try_for_each(|tag| write!(f, ":{tag}"))
            }
        }
    }
}

/// A volume or a bind mount.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Volume {
    pub source: VolumeSource,
    /// The absolute path of the mount, as the program sees it.
    pub target: String,
    pub is_read_only: bool,
}

/// The source of a [`Volume`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum VolumeSource {
    /// A volume that is private to each instance.
    Anonymous,
    /// A volume shared by all programs that use this name.
    Named(String),
    /// A file or a folder of the host, relative to the programs' folder.
    Bind(String),
}

impl Volume {
    pub(super) const HINT: &str = "write `\"/data\"`, `\"NAME:/data\"` or `\"./FILE:/etc/app.conf:ro\"`";

    /// Reads an item of `volumes`.
    pub fn parse(text: &str) -> Result<Volume, String> {
        let writable = text.strip_suffix(":rw").unwrap_or(text);
        let read_only = text.strip_suffix(":ro");
        let (source, target) = match Vec::from_iter(read_only.unwrap_or(writable).split(':'))[..] {
            [target] => (VolumeSource::Anonymous, target),
            [path, target] if path.starts_with(['.', '/']) => (VolumeSource::Bind(path.to_owned()), target),
            [name, target] if super::hosts::is_host_name(name) => (VolumeSource::Named(name.to_owned()), target),
            [name, _] => {
                return Err(format!(
                    "`{name}` is neither a name nor a path that starts with `.` or `/`"
                ));
            }
            _ => return Err(format!("the mode of `{text}` is neither `ro` nor `rw`")),
        };
        let parts = Vec::from_iter(target.split('/').filter(|part| !matches!(*part, "" | ".")));
        if !target.starts_with('/') || parts.is_empty() || parts.contains(&"..") || text.contains('\0') {
            return Err(format!("`{target}` is not an absolute path below `/`"));
        }
        Ok(Volume {
            source,
            target: format!("/{}", parts.join("/")),
            is_read_only: read_only.is_some(),
        })
    }
}

impl fmt::Display for Volume {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let VolumeSource::Named(source) | VolumeSource::Bind(source) = &self.source {
            write!(f, "{source}:")?;
        }
        write!(f, "{}{}", self.target, if self.is_read_only { ":ro" } else { "" })
    }
}

pub(super) fn read_image(value: &Value<'_>) -> Option<ImageName> {
    let image = ImageName::parse(value.text_such_as(ImageName::HINT)?);
    image.map_err(|message| value.problem(message, ImageName::HINT)).ok()
}

pub(super) fn read_volumes(value: &Value<'_>) -> Option<Vec<Volume>> {
    let mut volumes: Vec<Volume> = Vec::new();
    for item in value.list()? {
        match Volume::parse(item.text_such_as(Volume::HINT)?) {
            Ok(volume) if volumes.iter().any(|earlier| earlier.target == volume.target) => {
                item.problem(format!("`{}` is mounted twice", volume.target), "remove one");
            }
            Ok(volume) => volumes.push(volume),
            Err(message) => item.problem(message, Volume::HINT),
        }
    }
    Some(volumes)
}
