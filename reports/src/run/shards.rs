//! Which shards a merged run lacks.

use std::collections::BTreeSet;

use super::RunSummary;

impl RunSummary {
    /// Sets [`RunSummary::missing_shards`] to the shards that are needed to complete the run.
    pub fn find_missing_shards(&mut self) {
        let present: BTreeSet<(u16, u16)> = self.shards.iter().copied().collect();
        let counts: BTreeSet<u16> = present.iter().map(|(_, n)| *n).collect();
        let all = counts.into_iter().flat_map(|n| (1..=n).map(move |m| (m, n)));
        self.missing_shards = all.filter(|shard| !present.contains(shard)).collect();
    }

    /// Lists the missing shards in the syntax of Slurm's `--array`: `shards 2,5-7 of 8 are missing`. There is one
    /// sentence for each total shard count.
    pub fn missing_shards_text(&self) -> Vec<String> {
        let of_run = |missing: &[(u16, u16)]| {
            let ranges = missing.chunk_by(|one, next| one.0.checked_add(1) == Some(next.0));
            let ranges = ranges.map(|range| match range {
                [(first, _), .., (last, _)] => format!("{first}-{last}"),
                _ => range[0].0.to_string(),
            });
            let (list, n) = (ranges.collect::<Vec<_>>().join(","), missing[0].1);
            match missing.len() {
                1 => format!("shard {list} of {n} is missing"),
                _ => format!("shards {list} of {n} are missing"),
            }
        };
        let runs = self.missing_shards.chunk_by(|one, next| one.1 == next.1);
        runs.map(of_run).collect()
    }
}
