//! Renders results for the terminal, the browser and CI. All formats have the same tables and weaknesses.

mod ci;
mod page;
mod tables;
mod text;
mod weaknesses;
mod words;

use std::io;
use std::path::Path;

use reports::html::index;
use reports::whole;

use crate::results::Results;
use crate::{runbook, stored};
pub use ci::{annotations, junit};
pub use text::{markdown, replay, terminal};
pub use words::{caveats, statement};

/// Writes `drill.json`, `drill.md`, `index.html` and the runbook.
pub fn save(results: &Results, folder: &Path) -> io::Result<()> {
    let json = serde_json::to_string(results)? + "\n";
    whole::write(&folder.join(stored::FILE), json.as_bytes())?;
    whole::write(&folder.join("drill.md"), markdown(results).as_bytes())?;
    whole::write(&folder.join(index::FILE), page::page(results).as_bytes())?;
    let numbered = Vec::from_iter(weaknesses::weaknesses(results).iter().map(|weakness| weakness.text));
    runbook::save(results, &numbered, folder)
}
