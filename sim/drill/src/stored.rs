//! Reads and merges the `drill.json` of earlier drills.

use std::io;
use std::path::{Component, Path, PathBuf};

use serde::Deserialize;

use crate::migration::migrate;
use crate::results::{Results, Row};

pub const FILE: &str = "drill.json";
pub(crate) const SCHEMA_VERSION: u32 = 1;

#[derive(Debug, thiserror::Error)]
pub enum StoredError {
    #[error("failed to read {0}: {1}; name a folder that `trial drill --out` wrote")]
    Read(PathBuf, io::Error),
    #[error("{0} is damaged: {1}; run that drill again")]
    Damaged(PathBuf, String),
    #[error("{0} has version {1} of its format; use the Trial that wrote it")]
    Newer(PathBuf, u32),
    #[error("{0} is from another build, scenario, seed or selection; give only the shards of one drill")]
    OtherDrill(PathBuf),
    #[error("{0} has a failure that another folder has too; give each shard once")]
    Twice(PathBuf),
}

#[derive(Deserialize)]
struct Versioned {
    schema_version: u32,
}

impl Results {
    /// Loads results from a drill's folder, or directly from its `drill.json`.
    pub fn load(path: &Path) -> Result<Results, StoredError> {
        let path = if path.is_file() {
            path.to_owned()
        } else {
            path.join(FILE)
        };
        let text = reports::encoding::read(&path).map_err(|cause| StoredError::Read(path.clone(), cause))?;
        let damaged = |cause: serde_json::Error| StoredError::Damaged(path.clone(), cause.to_string());
        let Versioned { schema_version } = serde_json::from_str(&text).map_err(damaged)?;
        if schema_version > SCHEMA_VERSION {
            return Err(StoredError::Newer(path, schema_version));
        }
        let mut results: Results = serde_json::from_str(&text).map_err(damaged)?;
        migrate(&mut results);
        // A merge replaces these folders, so reject any path that could lead outside the drill's folder.
        for folder in results.rows.iter().flat_map(Row::folders) {
            let parts = Vec::from_iter(Path::new(folder).components());
            if !matches!(parts[..], [Component::Normal(_), Component::Normal(_)]) {
                return Err(StoredError::Damaged(
                    path,
                    format!("`{folder}` is not a trial's folder"),
                ));
            }
        }
        Ok(results)
    }

    /// Adds the shard that was read from `folder`.
    pub fn merge(&mut self, shard: Results, folder: &Path) -> Result<(), StoredError> {
        if (&self.build, &self.key, self.has_baseline) != (&shard.build, &shard.key, shard.has_baseline) {
            return Err(StoredError::OtherDrill(folder.to_owned()));
        }
        self.requirements.merge(shard.requirements);
        self.rows.extend(shard.rows);
        self.rows.sort_by_key(|row| row.number);
        if self.rows.windows(2).any(|pair| pair[0].number == pair[1].number) {
            return Err(StoredError::Twice(folder.to_owned()));
        }
        self.add_procedures(shard.procedures);
        Ok(())
    }
}

impl Row {
    /// The folders of all the row's trials, including reruns.
    pub fn folders(&self) -> impl Iterator<Item = &String> {
        let weaker = self.weaker_defaults.iter().map(|rerun| &rerun.folder);
        let first = self.has_trial().then_some(&self.folder).into_iter();
        first.chain(&self.cured_folder).chain(&self.other_reruns).chain(weaker)
    }
}
