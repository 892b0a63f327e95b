//! Renders results for the terminal, the browser and CI. All formats have the same tables and weaknesses.

mod ci;
mod page;
mod phrases;
mod tables;
mod text;
mod weaknesses;

use std::io;
use std::path::Path;

use reports::atomic_file;
use reports::html::index;

use crate::results::Results;
use crate::{runbook, stored};
pub use ci::{annotations, junit};
pub use phrases::{caveats, statement};
pub use text::{markdown, replay, terminal};

/// Writes `drill.json`, `drill.md`, `index.html` and the runbook.
pub fn save(results: &Results, folder: &Path) -> io::Result<()> {
    let json = serde_json::to_string(results)? + "\n";
    atomic_file::write(&folder.join(stored::FILE), json.as_bytes())?;
    atomic_file::write(&folder.join("drill.md"), markdown(results).as_bytes())?;
    atomic_file::write(&folder.join(index::FILE), page::page(results).as_bytes())?;
    let numbered = Vec::from_iter(weaknesses::weaknesses(results).iter().map(|weakness| weakness.text));
    runbook::save(results, &numbered, folder)
}
