//! Hashes that identify a scenario, a sweep and a build of Trial.

use std::fs::File;
use std::io::{self, Read as _, Seek as _};
use std::sync::OnceLock;

use crate::load::files::Loaded;
use sim_scenario::scenario::write::to_toml;
use sim_scenario::toml_file::sources::Sources;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// A hash of several texts as 16 hex digits, the same on every machine.
pub fn hash<'a>(parts: impl IntoIterator<Item = &'a str>) -> String {
    let hash = parts
        .into_iter()
        .fold(0, |hash, part| xxh3_64_with_seed(part.as_bytes(), hash));
    format!("{hash:016x}")
}

/// Version of this executable and a fingerprint of its bytes: two builds of one version may behave differently.
pub fn build() -> &'static str {
    static BUILD: OnceLock<String> = OnceLock::new();
    BUILD.get_or_init(|| {
        let version = env!("CARGO_PKG_VERSION");
        match std::env::current_exe()
            .and_then(File::open)
            .and_then(executable_fingerprint)
        {
            Ok(fingerprint) => format!("{version}+{:08x}", fingerprint >> 32),
            // Fall back to the version alone: the executable may have been deleted while it runs.
            Err(_) => version.to_owned(),
        }
    })
}

/// A hash that identifies an executable. If its first page has a build id, the linker has already hashed the rest.
fn executable_fingerprint(mut file: File) -> io::Result<u64> {
    /// The type and name of the ELF note that holds the build id.
    const BUILD_ID: &[u8] = b"\x03\0\0\0GNU\0";
    let mut page = Vec::new();
    (&mut file).take(4096).read_to_end(&mut page)?;
    if page.windows(BUILD_ID.len()).any(|bytes| bytes == BUILD_ID) {
        return Ok(xxh3_64_with_seed(&page, file.metadata()?.len()));
    }
    file.rewind()?;
    fingerprint(file)
}

/// A hash of a file's contents.
pub fn fingerprint(mut file: File) -> io::Result<u64> {
    const CHUNK: u64 = 1 << 16;
    let (mut hash, mut chunk) = (0, Vec::new());
    while (&mut file).take(CHUNK).read_to_end(&mut chunk)? > 0 {
        hash = xxh3_64_with_seed(&chunk, hash);
        chunk.clear();
    }
    Ok(hash)
}

/// A hash of everything that a scenario's results depend on, other than the seed.
pub fn scenario_key(loaded: &Loaded) -> String {
    let Loaded { scenario, sources, .. } = loaded;
    let attachments = attachments(sources);
    let overrides = scenario.quirks.iter().chain(&scenario.allow).map(String::as_str);
    hash(
        [build(), &scenario.name]
            .into_iter()
            .chain(sources.texts())
            .chain(attachments.iter().map(String::as_str))
            .chain(overrides),
    )
}

/// A hash of a scenario as parsed. Unlike [`scenario_key`], this ignores the build, the seeds and the wording.
pub fn scenario_fingerprint(loaded: &Loaded) -> String {
    let mut scenario = loaded.scenario.clone();
    scenario.seeds = 0..1;
    scenario.teaches.clear();
    let text = to_toml(&scenario);
    let attachments = attachments(&loaded.sources);
    hash([&text].into_iter().chain(&attachments).map(String::as_str))
}

/// A hash of all files of a scenario.
pub fn source(sources: &Sources) -> String {
    hash(sources.texts().chain(attachments(sources).iter().map(String::as_str)))
}

/// The hash of each attached data file.
fn attachments(sources: &Sources) -> Vec<String> {
    let contents = sources
        .attachments()
        .filter_map(|attachment| attachment.content.as_ref().ok());
    contents.map(|content| format!("{:016x}", xxh3_64(content))).collect()
}
