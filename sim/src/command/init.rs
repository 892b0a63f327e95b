//! `trial init`: writes a starter scenario and its schema.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use reports::escape;

use super::exit::Exit;
use super::voice::Voice;
use crate::scenario::schema;

/// The scenario's file name when the user names a folder, or nothing.
pub const SCENARIO_FILE: &str = "scenario.toml";

/// The schema's file name, as the first line of [`STARTER`] has it.
const SCHEMA_FILE: &str = "trial.schema.json";

const STARTER: &str = include_str!("starter.toml");

/// Writes the starter scenario to `path`, or into it unless it ends in `.toml`. No existing file is replaced.
pub fn init(path: &Path) -> Exit {
    let mut voice = Voice::new(false, false);
    let show = |path: &Path| escape::terminal(&path.to_string_lossy());
    let scenario = scenario_path(path);
    let schema = scenario.with_file_name(SCHEMA_FILE);
    let schema_text = format!("{:#}\n", schema::schema());

    let files = [(&scenario, STARTER), (&schema, &schema_text)];
    for (file, text) in files {
        match create(file, text) {
            Ok(true) => voice.say(format!("wrote {}", show(file))),
            Ok(false) if *file == scenario => {
                voice.report(format!(
                    "error: {} already exists\n  hint: name another file, as in `trial init other.toml`",
                    show(file)
                ));
                return voice.end(Exit::Usage);
            }
            Ok(false) if fs::read(file).is_ok_and(|old| old == text.as_bytes()) => {}
            Ok(false) => voice.say(format!(
                "kept {}, which differs from this version's schema; `trial schema` prints that",
                show(file)
            )),
            Err(error) => {
                voice.report(format!(
                    "error: failed to write {}: {error}\n  hint: name a folder that you can write to",
                    show(file)
                ));
                return voice.end(Exit::Internal);
            }
        }
    }
    let word = scenario.to_string_lossy();
    voice.say(format!("run it with: trial run {}", escape::shell_word(&word)));
    voice.end(Exit::AsExpected)
}

fn scenario_path(path: &Path) -> PathBuf {
    if path.extension().is_some_and(|extension| extension == "toml") && !path.is_dir() {
        path.to_owned()
    } else {
        path.join(SCENARIO_FILE)
    }
}

/// Creates a file and its folders. Returns `false` if the file exists.
fn create(path: &Path, text: &str) -> io::Result<bool> {
    if let Some(folder) = path.parent() {
        fs::create_dir_all(folder)?;
    }
    match File::create_new(path) {
        Ok(mut file) => file.write_all(text.as_bytes()).map(|()| true),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(false),
        Err(error) => Err(error),
    }
}
