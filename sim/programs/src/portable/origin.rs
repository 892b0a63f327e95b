//! A scenario's `origin`: the path of its file within the project, which lets any clone locate the programs.
//!
//! All paths here are canonical, and `current` is the working directory.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};

/// Stands for the origin's folder in arguments and variables.
const PLACEHOLDER: &str = "${origin}";

pub(super) fn repository(path: &Path) -> Option<&Path> {
    path.ancestors().find(|folder| folder.join(".git").exists())
}

/// A file's path from the root of its repository, or else from the folder that it shares with `current`.
pub(super) fn of<'a>(file: &'a Path, current: &Path) -> &'a Path {
    let mut roots = repository(current).unwrap_or(current).ancestors();
    roots.find_map(|root| file.strip_prefix(root).ok()).unwrap_or(file)
}

/// Searches for the origin near `file`, which refers to it, and then near `current`.
pub(super) fn find(origin: &Path, file: &Path, current: &Path) -> Option<PathBuf> {
    // This copy of the project may be rooted deeper than the original, so also try each suffix of the path.
    let suffixes: Vec<PathBuf> = (0..origin.iter().count())
        .map(|skipped| origin.iter().skip(skipped).collect())
        .collect();
    // A hunt may run in a sibling folder that has its own scenario of the same name. So try the origin's full path from
    // each ancestor folder before any shorter suffix.
    let workspace = repository(current).unwrap_or(current);
    let full_path_from = |folder: &Path| {
        let levels = if folder == workspace && suffixes.len() > 1 {
            usize::MAX
        } else {
            1
        };
        Vec::from_iter(folder.ancestors().take(levels).map(|root| root.join(origin)))
    };
    let mut candidates = Vec::new();
    for start in [file, current] {
        if let Some(root) = repository(start) {
            let folders = || start.ancestors().take_while(|folder| folder.starts_with(root));
            candidates.extend(full_path_from(root));
            candidates.extend(
                suffixes
                    .iter()
                    .flat_map(|suffix| folders().map(move |folder| folder.join(suffix))),
            );
        } else {
            // Stop at shared folders such as `/tmp`: a finding downloaded there has nothing to do with the files around
            // it.
            let folders = start
                .ancestors()
                .take_while(|folder| *folder == current || !is_shared(folder));
            for folder in folders {
                candidates.extend(full_path_from(folder));
                candidates.extend(suffixes.iter().map(|suffix| folder.join(suffix)));
            }
        }
    }
    candidates.into_iter().find(|candidate| is_original(candidate))
}

/// The folder that the origin would be in, for a project that no longer has that file.
pub(super) fn find_folder(origin: &Path, file: &Path, current: &Path) -> Option<PathBuf> {
    let folder = origin.parent()?;
    let roots = [repository(file), repository(current), Some(current)]
        .into_iter()
        .flatten();
    roots.map(|root| root.join(folder)).find(|folder| folder.is_dir())
}

fn is_shared(folder: &Path) -> bool {
    const STICKY: u32 = 0o1000;
    fs::metadata(folder).is_ok_and(|metadata| metadata.permissions().mode() & STICKY != 0)
}

/// Whether `file` exists and has no `origin` of its own. The name is not enough: a kept trial also has a
/// `scenario.toml`, and a finding may be named like its origin.
fn is_original(file: &Path) -> bool {
    let has_origin = |text: String| {
        text.parse::<toml::Table>()
            .is_ok_and(|table| table.contains_key("origin"))
    };
    file.is_file() && !fs::read_to_string(file).is_ok_and(has_origin)
}

/// The relative path from the folder `from` to `to`. `None` if they share only the file system root, and so would not
/// be moved together.
pub fn relative(from: &Path, to: &Path) -> Option<PathBuf> {
    let shared = from
        .components()
        .zip(to.components())
        .take_while(|(one, other)| one == other)
        .count();
    let up = from.components().skip(shared).map(|_| Component::ParentDir);
    (shared >= 2).then(|| up.chain(to.components().skip(shared)).collect())
}

/// Replaces absolute paths into the project with `${origin}` paths, in text such as `--config=/home/me/shop/a.yml` or a
/// class path.
pub(super) fn detach(text: &str, folder: &Path) -> String {
    let project = repository(folder).unwrap_or(folder);
    let Some(prefix) = project
        .to_str()
        .filter(|_| project.parent().is_some() && !is_shared(project))
    else {
        return text.to_owned();
    };
    let up = "/..".repeat(folder.iter().count() - project.iter().count());
    let parts = text
        .split_inclusive(['=', ':'])
        .map(|part| match part.strip_prefix(prefix) {
            Some(rest) if rest.is_empty() || rest.starts_with(['/', ':']) => format!("{PLACEHOLDER}{up}{rest}"),
            _ => part.to_owned(),
        });
    parts.collect()
}

/// The inverse of [`detach`].
pub(super) fn attach(text: &str, folder: &Path) -> String {
    let mut parts = text.split(PLACEHOLDER);
    let mut attached = parts.next().unwrap_or_default().to_owned();
    for mut part in parts {
        let mut folder = folder;
        while let Some(rest) = part
            .strip_prefix("/..")
            .filter(|rest| rest.is_empty() || rest.starts_with(['/', ':']))
        {
            folder = folder.parent().unwrap_or(folder);
            part = rest;
        }
        attached.extend([&folder.to_string_lossy(), part]);
    }
    attached
}
