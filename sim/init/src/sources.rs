//! Reads the files of `--from`.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use sim_import::{Message, Source};
use sim_scenario::toml_file::kafka_keys::Kind;

/// The limit of a file that `--from` names, which may describe thousands of topics.
const MAX_SOURCE_MIB: u64 = 64;

pub fn read_all(arguments: &[PathBuf]) -> Result<Vec<Source>, Message> {
    arguments.iter().map(|argument| read(argument)).collect()
}

/// Reads `FILE` or `KIND=FILE`.
fn read(argument: &Path) -> Result<Source, Message> {
    let named = argument.to_str().and_then(|text| text.split_once('='));
    let (kind, path) = match named.map(|(kind, path)| (Kind::named(kind), path)) {
        Some((Some(kind), path)) if !argument.exists() => (Some(kind), Path::new(path)),
        _ => (None, argument),
    };
    let name = path.display().to_string();
    let hint = "give a file such as `server.properties`, `compose.yml` or `application.yml`";
    match read_up_to(path, MAX_SOURCE_MIB) {
        Err(error) => Err(Message::new(name, format!("failed to read it: {error}"), hint)),
        Ok(bytes) => Ok(Source {
            path: name,
            kind,
            bytes,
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
