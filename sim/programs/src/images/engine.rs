//! Exports an image that the user's docker or podman already has.

use std::fs::File;
use std::io;
use std::process::{Command, Stdio};

use crate::images::digest;
use crate::images::error::Error;

const ENGINES: [&str; 2] = ["docker", "podman"];
/// The phrases with which docker and podman report a missing image.
const MISSING: [&str; 4] = [
    "no such image",
    "no such object",
    "image not known",
    "failed to find image",
];

/// The first engine that has the image, and the image's id there.
pub(crate) fn find(name: &str) -> Result<(&'static str, String), Error> {
    let mut refusals = Vec::new();
    for engine in ENGINES {
        let error = match run(
            engine,
            &["image", "inspect", "--format", "{{.Id}}", name],
            Stdio::piped(),
        ) {
            Ok(id) if digest::digits(&id).is_some() => return Ok((engine, id)),
            Ok(output) => Error::Engine {
                command: format!("{engine} image inspect {name}"),
                message: format!("it printed no id, but: {output:.100}"),
            },
            // The engine is not installed. `PermissionDenied` comes from an unreadable folder on the PATH.
            Err(Error::Io(cause))
                if matches!(cause.kind(), io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied) =>
            {
                continue;
            }
            Err(Error::Engine { message, .. })
                if MISSING.iter().any(|words| message.to_lowercase().contains(words)) =>
            {
                let name = name.to_owned();
                Error::NotPulled { engine, name }
            }
            Err(error) => error,
        };
        refusals.push(error);
    }
    Err(match refusals.first() {
        None => Error::NoEngine(name.to_owned()),
        Some(Error::NotPulled { .. }) => refusals.remove(0),
        Some(_) => Error::EnginesFailed(refusals),
    })
}

/// Writes an image to `archive`. Takes an id, since a name may meanwhile refer to another image.
pub(crate) fn save(engine: &str, id: &str, archive: &File) -> Result<(), Error> {
    run(engine, &["image", "save", id], archive.try_clone()?.into()).map(drop)
}

fn run(engine: &str, arguments: &[&str], stdout: Stdio) -> Result<String, Error> {
    let output = Command::new(engine).args(arguments).stdout(stdout).output()?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned());
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    let last_line = errors.trim().lines().next_back();
    Err(Error::Engine {
        command: format!("{engine} {}", arguments.join(" ")),
        message: last_line.map_or_else(|| output.status.to_string(), str::to_owned),
    })
}
