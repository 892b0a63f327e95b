//! Reads what a Dockerfile adds to its base image. Only the last build stage counts.

use std::path::PathBuf;

use super::project::split_image;
use super::script::words;
use super::{Project, Service};
use crate::properties;

#[derive(Default)]
pub struct Dockerfile {
    /// The repository of the base image, without the tag.
    pub base: String,
    /// The base image, including its tag.
    pub base_image: String,
    pub env: Vec<(String, String)>,
    /// The copied files and folders, as (source, path in the image).
    pub copies: Vec<(PathBuf, String)>,
    /// The arguments of `ENTRYPOINT` and `CMD`.
    pub argv: Vec<String>,
    pub has_run_steps: bool,
}

impl Dockerfile {
    /// The service's build context directory.
    pub(super) fn context(service: &Service, project: &Project<'_>) -> Option<PathBuf> {
        let builds = service.all("build");
        let context = builds
            .iter()
            .rev()
            .find_map(|build| project.path(build.get("context").unwrap_or(build)));
        context.or_else(|| project.locate(service.get("build")?, "."))
    }

    /// Parses the service's Dockerfile. `None` if the service is not built, or the file cannot be read.
    pub(super) fn of(service: &Service, project: &Project<'_>) -> Option<Dockerfile> {
        let context = Dockerfile::context(service, project)?;
        let value = |key: &str| project.text(service.get(key)?);
        let text = value("build.dockerfile_inline").or_else(|| {
            let path = context.join(value("build.dockerfile").as_deref().unwrap_or("Dockerfile"));
            let file = project.options.open(&path).ok()??;
            properties::text(&file.path, &file.bytes).ok()
        })?;

        let mut file = Dockerfile::default();
        for line in text.replace("\\\n", " ").lines() {
            let (instruction, rest) = line.trim().split_once([' ', '\t']).unwrap_or_default();
            let arguments: Vec<String> = serde_json::from_str(rest).unwrap_or_else(|_| words(rest));
            let flags = arguments.iter().take_while(|word| word.starts_with("--")).count();
            match (&*instruction.to_ascii_uppercase(), &arguments[flags..]) {
                ("FROM", [image, ..]) => {
                    file = Dockerfile {
                        base: split_image(image.split(":$").next().unwrap_or_default()).0.to_owned(),
                        base_image: image.clone(),
                        ..Dockerfile::default()
                    };
                }
                ("ENV", [name, value @ ..]) if !name.contains('=') => file.env.push((name.clone(), value.join(" "))),
                ("ENV", entries) => {
                    let pairs = entries.iter().filter_map(|entry| entry.split_once('='));
                    file.env
                        .extend(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())));
                }
                ("COPY" | "ADD", [sources @ .., target]) => {
                    let path = |source: &String| context.join(source.trim_start_matches("./").trim_start_matches('/'));
                    file.copies
                        .extend(sources.iter().map(|source| (path(source), target.clone())));
                }
                ("ENTRYPOINT" | "CMD", _) if rest.trim_start().starts_with('[') => file.argv.extend(arguments),
                ("ENTRYPOINT" | "CMD", _) => file.argv.extend(["sh", "-c", rest].map(str::to_owned)),
                ("RUN", _) => file.has_run_steps = true,
                _ => {}
            }
        }
        Some(file)
    }
}
