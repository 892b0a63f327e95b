//! Selects one image of a layout or an archive, by its tag and by this machine's platform.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use crate::blobs::Blobs;
use crate::config::Config;
use crate::digest;
use crate::error::Error;

const OCI_INDEX: &str = "index.json";
const DOCKER_INDEX: &str = "manifest.json";
const NAME_ANNOTATIONS: [&str; 2] = ["org.opencontainers.image.ref.name", "io.containerd.image.name"];
const MOST_NESTED_INDEXES: usize = 8;

pub(crate) struct Manifest {
    /// The digest of the configuration. It covers the uncompressed layers, so it is the same in every format.
    pub id: String,
    pub config: Config,
    /// From the lowest: the name of its blob, and its digest when uncompressed.
    pub layers: Vec<(String, String)>,
}

/// An item of `manifest.json`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Saved {
    config: String,
    repo_tags: Option<Vec<String>>,
    layers: Option<Vec<String>>,
}

/// An OCI index, or with a `config` an OCI manifest.
#[derive(Deserialize)]
struct Node {
    manifests: Option<Vec<Descriptor>>,
    config: Option<Descriptor>,
    layers: Option<Vec<Descriptor>>,
}

#[derive(Deserialize)]
struct Descriptor {
    digest: String,
    platform: Option<Platform>,
    annotations: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
struct Platform {
    os: String,
    architecture: String,
}

#[derive(Deserialize)]
struct Configuration {
    #[serde(flatten)]
    platform: Platform,
    #[serde(default)]
    config: Value,
    rootfs: RootFs,
}

#[derive(Deserialize)]
struct RootFs {
    diff_ids: Option<Vec<String>>,
}

pub(crate) fn select(blobs: &Blobs, tag: Option<&str>) -> Result<Manifest, Error> {
    if blobs.has(DOCKER_INDEX) {
        let (images, _) = blobs.document::<Vec<Saved>>(DOCKER_INDEX)?;
        let names = |image: &Saved| image.repo_tags.clone().unwrap_or_default();
        choose(images, tag, names, |image| {
            read(blobs, &image.config, image.layers.unwrap_or_default())
        })
    } else if blobs.has(OCI_INDEX) {
        let (index, _) = blobs.document::<Node>(OCI_INDEX)?;
        choose(index.manifests.unwrap_or_default(), tag, Descriptor::names, |top| {
            descend(blobs, top)
        })
    } else {
        Err(Error::NotAnImage)
    }
}

fn choose<T>(
    mut images: Vec<T>,
    tag: Option<&str>,
    names: impl Fn(&T) -> Vec<String>,
    read: impl Fn(T) -> Result<Manifest, Error>,
) -> Result<Manifest, Error> {
    let tags = Vec::from_iter(images.iter().flat_map(&names));
    if let Some(tag) = tag {
        images.retain(|image| names(image).iter().any(|name| short(name) == short(tag)));
    } else if !tags.is_empty() {
        // A layout keeps an image whose tag has moved to a newer build.
        images.retain(|image| !names(image).is_empty());
    }
    let mut chosen: Option<Manifest> = None;
    let mut foreign = None;
    for image in images {
        match read(image) {
            Ok(next) if chosen.as_ref().is_some_and(|first| first.id != next.id) => return Err(Error::Ambiguous(tags)),
            Ok(next) => chosen = Some(next),
            Err(error @ Error::Platform { .. }) => foreign = foreign.or(Some(error)),
            Err(error) => return Err(error),
        }
    }
    chosen.ok_or(foreign.unwrap_or(Error::NoSuchTag(tags)))
}

/// A name without the parts that docker and podman add to it.
fn short(name: &str) -> &str {
    let prefixes = ["docker.io/", "library/", "localhost/"].into_iter();
    prefixes.fold(name.trim_end_matches(":latest"), |name, prefix| {
        name.trim_start_matches(prefix)
    })
}

fn descend(blobs: &Blobs, top: Descriptor) -> Result<Manifest, Error> {
    let mut choices = vec![top];
    for _ in 0..MOST_NESTED_INDEXES {
        let fits = |choice: &&Descriptor| choice.platform.as_ref().is_none_or(Platform::is_native);
        let Some(choice) = choices.iter().find(fits) else {
            return Err(foreign(choices.iter().filter_map(|choice| choice.platform.as_ref())));
        };
        let (node, _) = blobs.document::<Node>(&choice.blob()?)?;
        if let Some(config) = node.config {
            let layers = node.layers.iter().flatten().map(Descriptor::blob);
            return read(blobs, &config.blob()?, layers.collect::<Result<_, _>>()?);
        }
        choices = node.manifests.unwrap_or_default();
        // An index also lists the platforms that were not pulled.
        choices.retain(|choice| choice.blob().is_ok_and(|blob| blobs.has(&blob)));
        if choices.is_empty() {
            break;
        }
    }
    Err(Error::Damaged("its index leads to no manifest".to_owned()))
}

fn read(blobs: &Blobs, config: &str, layers: Vec<String>) -> Result<Manifest, Error> {
    let (configuration, id) = blobs.document::<Configuration>(config)?;
    if !configuration.platform.is_native() {
        return Err(foreign([&configuration.platform].into_iter()));
    }
    let digests = configuration.rootfs.diff_ids.unwrap_or_default();
    if digests.len() != layers.len() {
        return Err(Error::Damaged(
            "its manifest and its configuration list different layers".to_owned(),
        ));
    }
    Ok(Manifest {
        id,
        config: Config::read(&configuration.config),
        layers: layers.into_iter().zip(digests).collect(),
    })
}

fn foreign<'a>(platforms: impl Iterator<Item = &'a Platform>) -> Error {
    let names = platforms.map(|platform| format!("{}/{}", platform.os, platform.architecture));
    Error::Platform {
        found: Vec::from_iter(names).join(", "),
        wanted: format!("linux/{}", native_architecture()),
    }
}

pub(crate) fn native_architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

impl Platform {
    fn is_native(&self) -> bool {
        self.os == "linux" && self.architecture == native_architecture()
    }
}

impl Descriptor {
    fn names(&self) -> Vec<String> {
        let name = |key: &str| self.annotations.as_ref()?.get(key).cloned();
        NAME_ANNOTATIONS.into_iter().filter_map(name).collect()
    }

    fn blob(&self) -> Result<String, Error> {
        let malformed = || Error::Damaged(format!("{:?} is not a SHA-256 digest", self.digest));
        Ok(format!(
            "blobs/sha256/{}",
            digest::digits(&self.digest).ok_or_else(malformed)?
        ))
    }
}
