//! Reads the scripts that `init` names.

use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::databases::Error;

/// Extensions that the official images run but Trial cannot. Such files are an error, since skipping them would
/// silently leave out part of a schema.
const UNSUPPORTED: [&str; 5] = ["sh", "gz", "xz", "zst", "bz2"];
/// The size limit of a script. It matters because every trial reads the scripts to detect changes.
const MAX_BYTES: u64 = 16 << 20;
/// The maximum number of files that one script may include. This also stops include cycles.
const MAX_INCLUDED: usize = 256;
/// The folder that holds the init scripts in the official images. Scripts may include each other by this path.
const INIT_FOLDER: &str = "/docker-entrypoint-initdb.d/";

pub(crate) struct Script {
    pub path: PathBuf,
    /// The script with its included files inlined, so that a change to one of them rebuilds the template.
    pub contents: Vec<u8>,
    pub included: Vec<PathBuf>,
}

impl Script {
    fn append(&mut self, path: &Path, directory: &Path) -> io::Result<()> {
        for line in contents(path)?.split_inclusive(|byte| *byte == b'\n') {
            let Some(included) = self.included_by(line, path, directory) else {
                self.contents.extend_from_slice(line);
                continue;
            };
            if self.included.len() == MAX_INCLUDED || self.contents.len() as u64 > MAX_BYTES {
                let limits = format!("{MAX_INCLUDED} files or {} MiB", MAX_BYTES >> 20);
                return Err(io::Error::other(format!("it includes itself, or more than {limits}")));
            }
            self.included.push(included.clone());
            self.append(&included, directory)?;
            // The end of a file also ends its last statement.
            let is_ended = self.contents.trim_ascii_end().ends_with(b";");
            self.contents.extend_from_slice(if is_ended { b"\n" } else { b"\n;\n" });
        }
        Ok(())
    }

    /// The file that `line`, from the file at `path`, includes. `None` also if that file is missing, which the database
    /// client then reports.
    fn included_by(&self, line: &[u8], path: &Path, directory: &Path) -> Option<PathBuf> {
        let (command, name) = str::from_utf8(line).ok()?.trim().split_once([' ', '\t'])?;
        let base = match command {
            "\\ir" | "\\include_relative" => path.parent()?,
            "\\i" | "\\include" | "\\." | "source" | "SOURCE" => directory,
            _ => return None,
        };
        let name = name.trim_matches([' ', '\t', ';', '\'']);
        let beside = self.path.with_file_name(name.trim_start_matches(INIT_FOLDER));
        [base.join(name), beside].into_iter().find(|file| file.is_file())
    }
}

pub(crate) fn read(init: &[String], directory: &Path, extension: &'static str) -> Result<Vec<Script>, Error> {
    let unusable = |path: &Path, cause| Error::Script {
        path: path.to_owned(),
        cause,
        extension,
    };
    let mut scripts = Vec::new();
    for entry in init.iter().map(|entry| directory.join(entry)) {
        for path in files(&entry, extension).map_err(|cause| unusable(&entry, cause))? {
            let mut script = Script {
                path: path.clone(),
                contents: Vec::new(),
                included: Vec::new(),
            };
            script
                .append(&path, directory)
                .map_err(|cause| unusable(&path, cause))?;
            scripts.push(script);
        }
    }
    Ok(scripts)
}

fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    path.extension()
        .is_some_and(|found| extensions.iter().any(|extension| found == *extension))
}

/// `path` itself if it is a file, or else the folder's scripts sorted by name. Flyway migrations are sorted in Flyway's
/// order.
pub(crate) fn files(path: &Path, extension: &str) -> io::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = fs::read_dir(path)?
        .map(|entry| Ok(entry?.path()))
        .collect::<io::Result<Vec<_>>>()?;
    files.retain(|file| has_extension(file, &[extension]) || has_extension(file, &UNSUPPORTED));
    files.sort();
    if files.iter().all(|file| Migration::of(file).is_some()) {
        files.retain(|file| Migration::of(file) != Some(Migration::Undo));
        files.sort_by_cached_key(|file| Migration::of(file));
    }
    Ok(files)
}

/// The kind of a Flyway migration, according to its file name.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Migration {
    Versioned(Vec<u64>),
    Repeatable,
    Undo,
}

impl Migration {
    fn of(path: &Path) -> Option<Migration> {
        let (prefix, _) = path.file_name()?.to_str()?.split_once("__")?;
        let (letter, version) = prefix.split_at_checked(1)?;
        let numbers = version.split(['.', '_']).map(|number| number.parse().ok());
        match (letter, numbers.collect()) {
            ("V", Some(numbers)) => Some(Migration::Versioned(numbers)),
            ("U", Some(_)) => Some(Migration::Undo),
            _ => (prefix == "R").then_some(Migration::Repeatable),
        }
    }
}

fn contents(path: &Path) -> io::Result<Vec<u8>> {
    if has_extension(path, &UNSUPPORTED) {
        return Err(io::Error::other("shell scripts and compressed files are not run"));
    }
    let metadata = fs::metadata(path)?;
    if !metadata.is_file() || metadata.len() > MAX_BYTES {
        return Err(io::Error::other(format!(
            "it is not a file of at most {} MiB",
            MAX_BYTES >> 20
        )));
    }
    let bytes = fs::read(path)?;
    Ok(bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes).to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates `files` in an `init` folder, and returns the text that the database client would get.
    fn input(files: &[(&str, &str)]) -> Result<String, Error> {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir_all(folder.path().join("init/parts")).unwrap();
        for (name, text) in files {
            fs::write(folder.path().join("init").join(name), text).unwrap();
        }
        let scripts = read(&["init".to_owned()], folder.path(), "sql")?.into_iter();
        Ok(String::from_utf8(scripts.flat_map(|script| script.contents).collect()).unwrap())
    }

    #[test]
    fn only_flyways_names_are_ordered_by_version() {
        let migrations = [
            ("R__a.sql", "d"),
            ("U2__a.sql", "!"),
            ("V10__a.sql", "c"),
            ("V2_1__a.sql", "b"),
            ("V2__a.sql", "a"),
        ];
        assert_eq!(input(&migrations).unwrap(), "abcd");
        assert_eq!(input(&[("10.sql", "a"), ("2.sql", "b")]).unwrap(), "ab");
    }

    #[test]
    fn included_files_become_part_of_a_script() {
        let files = [
            ("a.sql", "\\i /docker-entrypoint-initdb.d/parts/b.sql\nsource text"),
            ("parts/b.sql", "\\ir 'c.sql'\nB;"),
            ("parts/c.sql", "C"),
        ];
        assert_eq!(input(&files).unwrap(), "C\n;\nB;\nsource text");
        let error = input(&[("a.sql", "\\ir a.sql")]).unwrap_err();
        assert!(error.to_string().contains("includes itself"), "{error}");
    }
}
