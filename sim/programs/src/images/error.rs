//! Errors about container images. Text from an image is printed with `{:?}`, which escapes control characters.

use std::io;
use std::path::PathBuf;

/// Why an image cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "{0:?} does not exist\n  hint: write it with `docker save -o FILE NAME` or `buildah push NAME oci:FOLDER:TAG`"
    )]
    NoFile(PathBuf),
    #[error(
        "neither docker nor podman is on the PATH\n  hint: install one, or run `skopeo copy docker://{0} oci:FOLDER:TAG` \
         and write `image = \"oci:FOLDER:TAG\"`"
    )]
    NoEngine(String),
    #[error(
        "{engine} does not have it\n  hint: run `{engine} pull {name}`, or build it with `{engine} compose build` or \
         `{engine} build -t {name} FOLDER`"
    )]
    NotPulled { engine: &'static str, name: String },
    #[error(
        "`{command}` failed: {message:?}\n  hint: make that command work, or write `image = \"docker-archive:FILE\"`"
    )]
    Engine { command: String, message: String },
    /// An engine that may have the image failed to respond. Holds the errors of all engines.
    #[error("{}", Vec::from_iter(.0.iter().map(Error::to_string)).join("\n  "))]
    EnginesFailed(Vec<Error>),
    #[error(
        "it has neither `index.json` nor `manifest.json`\n  hint: write it with `docker save`, not `docker export`"
    )]
    NotAnImage,
    #[error("no image there has that tag\n  hint: the tags are {0:?}")]
    NoSuchTag(Vec<String>),
    #[error("it has several images\n  hint: append `:` and one of {0:?}")]
    Ambiguous(Vec<String>),
    #[error(
        "it is built for {found:?}, and this machine needs {wanted}\n  hint: pull or build it with `--platform {wanted}`"
    )]
    Platform { found: String, wanted: String },
    #[error("it is damaged: {0}\n  hint: save or copy the image again")]
    Damaged(String),
    #[error(
        "a layer has the path {0:?}, which could lead out of the image\n  hint: rebuild the image from a source that you trust"
    )]
    Escape(PathBuf),
    #[error("it exceeds the limit of {0}\n  hint: leave data out of the image, and mount it with `volumes`")]
    TooLarge(String),
    #[error("the images in use exceed the cache's limit of {0}\n  hint: raise TRIAL_CONTAINER_CACHE_GIB")]
    CacheFull(String),
    #[error("its {file} has no {name:?}\n  hint: set `user` to a name from that file, or to a number")]
    NoSuchUser { file: &'static str, name: String },
    #[error("failed to unpack {0:?}: {1}")]
    Unpack(PathBuf, io::Error),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl Error {
    /// Whether the image has yet to be pulled, built or saved.
    pub fn is_missing(&self) -> bool {
        matches!(
            self,
            Error::NoFile(_) | Error::NoEngine(_) | Error::NotPulled { .. } | Error::NoSuchTag(_)
        )
    }

    /// Classifies a read error. Errors without an OS error code come from a decoder, and mean that the image is
    /// damaged.
    pub(crate) fn of_reading(cause: io::Error) -> Error {
        if cause.raw_os_error().is_some() {
            Error::Io(cause)
        } else {
            Error::Damaged(format!("{:.100}", cause.to_string().escape_debug().to_string()))
        }
    }

    pub(crate) fn beyond_bytes(limit: u64) -> Error {
        Error::TooLarge(indicatif::HumanBytes(limit).to_string())
    }
}
