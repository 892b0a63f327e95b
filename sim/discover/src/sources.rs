//! Reads the files of `--from`.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use sim_import::{EXTENSIONS, Message, Source};
use sim_scenario::toml_file::kafka_keys::Kind;

/// The size limit of a file that `--from` names. Such a file may describe thousands of topics.
const MAX_SOURCE_MIB: u64 = 64;

/// The maximum number of files in a folder.
const MAX_FILES: usize = 100_000;
/// Folders of build output or third-party code, which are skipped.
const GENERATED: [&str; 4] = ["target", "build", "node_modules", "vendor"];
/// A folder with one of these files is skipped: it is a drill's output, which has modified copies of resources, or a
/// broker's log directory.
const SKIP_MARKERS: [&str; 2] = ["drill.json", "meta.properties"];

pub fn read_all(arguments: &[PathBuf]) -> Result<Vec<Source>, Message> {
    let mut sources = Vec::new();
    for argument in arguments {
        let (kind, path) = split(argument);
        if !path.is_dir() {
            sources.push(read(path, kind, false)?);
            continue;
        }
        let mut files = Vec::new();
        let failed = |text: String| Message::new(path.display().to_string(), text, "name a folder with Kafka's files");
        list(path, &mut BTreeSet::new(), &mut files).map_err(|error| failed(format!("failed to read it: {error}")))?;
        if files.is_empty() {
            return Err(failed("the folder has no file that Trial reads".to_owned()));
        }
        files.sort();
        for file in files.iter().filter(|file| !arguments.contains(file)) {
            sources.push(match read_file(file) {
                _ if has_known_extension(file) => read(file, kind, true)?,
                // The import only lists such a file by name, so treat one that is too large or unreadable as binary.
                bytes => Source {
                    path: file.display().to_string(),
                    kind,
                    bytes: bytes.unwrap_or_else(|_| vec![0]),
                    is_from_folder: true,
                },
            });
        }
    }
    Ok(sources)
}

fn has_known_extension(path: &Path) -> bool {
    let extension = path.extension().unwrap_or_default().to_string_lossy().to_lowercase();
    EXTENSIONS.contains(&extension.as_str())
}

/// Adds the files below `folder`, recursively. `visited` guards against symlink cycles.
fn list(folder: &Path, visited: &mut BTreeSet<PathBuf>, files: &mut Vec<PathBuf>) -> io::Result<()> {
    if !visited.insert(fs::canonicalize(folder)?) {
        return Ok(());
    }
    let mut entries = fs::read_dir(folder)?.collect::<io::Result<Vec<_>>>()?;
    entries.sort_by_key(|entry| (entry.path().is_symlink(), entry.file_name()));
    for entry in entries {
        let (path, name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
        if name.starts_with('.') && name != ".env" {
            continue;
        }
        if path.is_dir() {
            // Maven and Gradle package nothing from `src/test`.
            let is_deployed = !GENERATED.contains(&name.as_str()) && !path.ends_with("src/test");
            if is_deployed && !SKIP_MARKERS.iter().any(|marker| path.join(marker).exists()) {
                list(&path, visited, files)?;
            }
        } else if path.is_file() {
            files.push(path);
        }
        if files.len() > MAX_FILES {
            return Err(io::Error::other(format!("it has more than {MAX_FILES} files")));
        }
    }
    Ok(())
}

/// Splits `PATH` or `KIND=PATH`.
fn split(argument: &Path) -> (Option<Kind>, &Path) {
    match argument.to_str().map(Source::split) {
        Some((Some(kind), path)) if !argument.exists() => (Some(kind), Path::new(path)),
        _ => (None, argument),
    }
}

fn read(path: &Path, kind: Option<Kind>, is_from_folder: bool) -> Result<Source, Message> {
    let name = path.display().to_string();
    let hint = "give a file such as `server.properties`, `compose.yml` or `application.yml`";
    match read_up_to(path, MAX_SOURCE_MIB) {
        Err(error) => Err(Message::new(name, format!("failed to read it: {error}"), hint)),
        Ok(bytes) => Ok(Source {
            path: name,
            kind,
            bytes,
            is_from_folder,
        }),
    }
}

pub fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    read_up_to(path, 1)
}

fn read_up_to(path: &Path, mebibytes: u64) -> io::Result<Vec<u8>> {
    let limit = mebibytes << 20;
    let mut bytes = Vec::new();
    if File::open(path)?.take(limit + 1).read_to_end(&mut bytes)? as u64 > limit {
        return Err(io::Error::other(format!("the file is larger than {mebibytes} MiB")));
    }
    Ok(bytes)
}
