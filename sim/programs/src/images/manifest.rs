//! Selects one image of a layout or an archive, by its tag and by this machine's platform.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use crate::images::blobs::Blobs;
use crate::images::config::Config;
use crate::images::digest;
use crate::images::error::Error;

const OCI_INDEX: &str = "index.json";
const DOCKER_INDEX: &str = "manifest.json";
const NAME_ANNOTATIONS: [&str; 2] = ["org.opencontainers.image.ref.name", "io.containerd.image.name"];
const IMAGE_TYPES: [&str; 3] = [
    "",
    "application/vnd.oci.image.config.v1+json",
    "application/vnd.docker.container.image.v1+json",
];
const MAX_DESCRIPTORS: usize = 128;

pub(crate) struct Manifest {
    /// The digest of the configuration. It covers the uncompressed layers, so it is the same in every format.
    pub id: String,
    pub config: Config,
    /// The layers, lowest first, as (blob name, digest of the uncompressed layer).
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

/// An OCI index, or an OCI manifest if it has a `config`.
#[derive(Deserialize)]
struct Node {
    /// Set for artifacts that are not images, such as signatures.
    #[serde(rename = "artifactType")]
    artifact_type: Option<String>,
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
    variant: Option<String>,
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
    match (blobs.has(DOCKER_INDEX), blobs.has(OCI_INDEX)) {
        // Fall back to `index.json`: containerd's `manifest.json` lists only the exporting machine's platform, and not
        // every name.
        (true, true) => select_saved(blobs, tag).or_else(|error| select_indexed(blobs, tag).or(Err(error))),
        (true, false) => select_saved(blobs, tag),
        (false, true) => select_indexed(blobs, tag),
        (false, false) => Err(Error::NotAnImage),
    }
}

fn select_saved(blobs: &Blobs, tag: Option<&str>) -> Result<Manifest, Error> {
    let (images, _) = blobs.document::<Vec<Saved>>(DOCKER_INDEX)?;
    let names = |image: &Saved| image.repo_tags.clone().unwrap_or_default();
    choose(images, tag, names, |image| {
        read(blobs, &image.config, image.layers.unwrap_or_default())
    })
}

fn select_indexed(blobs: &Blobs, tag: Option<&str>) -> Result<Manifest, Error> {
    let (index, _) = blobs.document::<Node>(OCI_INDEX)?;
    choose(index.manifests.unwrap_or_default(), tag, Descriptor::names, |top| {
        descend(blobs, top)
    })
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
        // Ignore untagged images, since a layout keeps an image after its tag has moved to a newer build.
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

/// An image name without the default prefixes and tag that docker and podman add.
fn short(name: &str) -> &str {
    let prefixes = ["docker.io/", "library/", "localhost/"].into_iter();
    prefixes.fold(name.trim_end_matches(":latest"), |name, prefix| {
        name.trim_start_matches(prefix)
    })
}

/// Finds the first image for this machine's platform under an entry of `index.json`. An index need not state the
/// platforms of its images.
fn descend(blobs: &Blobs, top: Descriptor) -> Result<Manifest, Error> {
    let mut pending = vec![top];
    let mut others = Vec::new();
    for _ in 0..MAX_DESCRIPTORS {
        let Some(choice) = pending.pop() else { break };
        if let Some(platform) = choice.platform.as_ref().filter(|platform| !platform.is_native()) {
            others.push(platform.name());
            continue;
        }
        let (node, _) = blobs.document::<Node>(&choice.blob()?)?;
        if let Some(artifact) = node.artifact_type.filter(|kind| !IMAGE_TYPES.contains(&&**kind)) {
            others.push(artifact);
        } else if let Some(config) = node.config {
            let layers = node.layers.iter().flatten().map(Descriptor::blob);
            match read(blobs, &config.blob()?, layers.collect::<Result<_, _>>()?) {
                Err(Error::Platform { found, .. }) => others.push(found),
                result => return result,
            }
        }
        let mut choices = node.manifests.unwrap_or_default();
        choices.truncate(MAX_DESCRIPTORS);
        // Skip the platforms that the index lists but that were not pulled.
        choices.retain(|choice| choice.blob().is_ok_and(|blob| blobs.has(&blob)));
        // Prefer the lowest variant, which every machine can run, unlike `amd64/v3` for example.
        choices.sort_by_key(|choice| choice.platform.as_ref().and_then(|platform| platform.variant.clone()));
        pending.extend(choices.into_iter().rev());
    }
    if others.is_empty() {
        return Err(Error::Damaged("its index leads to no manifest".to_owned()));
    }
    Err(foreign(others.join(", ")))
}

fn read(blobs: &Blobs, config: &str, layers: Vec<String>) -> Result<Manifest, Error> {
    let (configuration, id) = blobs.document::<Configuration>(config)?;
    if !configuration.platform.is_native() {
        return Err(foreign(configuration.platform.name()));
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

fn foreign(found: String) -> Error {
    Error::Platform {
        found,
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
        self.os == "linux" && [native_architecture(), std::env::consts::ARCH].contains(&&*self.architecture)
    }

    fn name(&self) -> String {
        format!("{}/{}", self.os, self.architecture)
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
