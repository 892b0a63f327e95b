//! Stores the progress of a sweep on disk, so that an interrupted sweep can resume.
//!
//! `sweep.jsonl` has one line for each finished range of seeds, with its counters. Lines are only appended, each with a
//! single write. A killed sweep therefore leaves at most one torn line at the end, which the next run truncates. Each
//! line has a key made of scenario, quirks and build ([`super::identity::scenario_key`]). Lines with other keys are
//! left alone.

use core::ops::Range;
use core::time::Duration;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use sim_runner::sweep::counters::Counters;
use sim_runner::sweep::wall::Stopwatch;

pub const FILE: &str = "sweep.jsonl";

/// Finished seeds are written after at most this much time, or `FLUSH_TRIALS` trials.
const FLUSH_EVERY: Duration = Duration::from_secs(1);
const FLUSH_TRIALS: u64 = 256;

/// A range of finished seeds, stored as one line.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
struct Stretch {
    key: String,
    from: u64,
    to: u64,
    tally: Counters,
}

/// The fields of a [`Stretch`] that have the same format in every build.
#[derive(Deserialize)]
struct Header {
    key: String,
    from: u64,
    to: u64,
}

/// The progress file, and the results that are not written to it yet.
pub struct SweepFile {
    path: PathBuf,
    /// The folders that were created for the file, innermost first.
    created: Vec<PathBuf>,
    file: File,
    before: Vec<Stretch>,
    /// The key and seed range of every line, including lines whose counters are in another build's format.
    headers: Vec<Header>,
    pending: Option<Stretch>,
    flushed: Stopwatch,
}

/// The unfinished part of a range of seeds, and the counters of the finished part.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Remaining {
    /// The seeds that are not finished, in order.
    pub seeds: Vec<Range<u64>>,
    pub finished: Counters,
}

impl SweepFile {
    /// Opens the file in `folder`, creating the folder if necessary.
    pub fn open(folder: &Path) -> io::Result<SweepFile> {
        let above = folder
            .ancestors()
            .take_while(|above| !above.as_os_str().is_empty() && !above.exists());
        let mut created: Vec<PathBuf> = above.map(Path::to_owned).collect();
        fs::create_dir_all(folder)?;
        let path = folder.join(FILE);
        if path.exists() {
            // The interrupted sweep created this folder, so remove it on completion too.
            created.push(folder.to_owned());
        }
        let mut file = OpenOptions::new().create(true).read(true).append(true).open(&path)?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        let intact = bytes
            .iter()
            .rposition(|byte| *byte == b'\n')
            .map_or(0, |newline| newline + 1);
        if intact < bytes.len() {
            file.set_len(intact as u64)?;
        }
        let lines = bytes[..intact].split(|byte| *byte == b'\n');
        // Skip lines that cannot be parsed: their seeds are simply run again.
        let headers = lines
            .clone()
            .filter_map(|line| serde_json::from_slice(line).ok())
            .collect();
        let before = lines.filter_map(|line| serde_json::from_slice(line).ok()).collect();
        Ok(SweepFile {
            path,
            created,
            file,
            before,
            headers,
            pending: None,
            flushed: Stopwatch::start(),
        })
    }

    /// The part of `seeds` that is still to be run under `key`.
    pub fn remaining(&self, key: &str, seeds: Range<u64>) -> Remaining {
        let inside = |stretch: &&Stretch| {
            stretch.key == key && stretch.from >= seeds.start && stretch.to <= seeds.end && stretch.from < stretch.to
        };
        let mut stretches: Vec<&Stretch> = self.before.iter().filter(inside).collect();
        stretches.sort_by_key(|stretch| (stretch.from, stretch.to));
        let mut remaining = Remaining::default();
        let mut next = seeds.start;
        for stretch in stretches {
            // Two commands in one folder may have run the same seeds.
            if stretch.from < next {
                continue;
            }
            if stretch.from > next {
                remaining.seeds.push(next..stretch.from);
            }
            remaining.finished.merge(stretch.tally.clone());
            next = stretch.to;
        }
        if next < seeds.end {
            remaining.seeds.push(next..seeds.end);
        }
        remaining
    }

    /// How many finished trials the file has under keys other than these.
    pub fn trials_of_other_keys(&self, keys: &[String]) -> u64 {
        let others = self.headers.iter().filter(|header| !keys.contains(&header.key));
        others.fold(0, |sum, header| {
            sum.saturating_add(header.to.saturating_sub(header.from))
        })
    }

    /// Records that `seed` is finished. The write may be delayed so that consecutive seeds share a line.
    pub fn note(&mut self, key: &str, seed: u64, counters: Counters) -> io::Result<()> {
        let continues = self
            .pending
            .as_ref()
            .is_some_and(|pending| pending.key == key && pending.to == seed);
        if !continues {
            self.flush()?;
        }
        let pending = self.pending.get_or_insert_with(|| Stretch {
            key: key.to_owned(),
            from: seed,
            to: seed,
            tally: Counters::default(),
        });
        pending.to = seed + 1;
        pending.tally.merge(counters);
        if pending.to - pending.from >= FLUSH_TRIALS || self.flushed.elapsed() >= FLUSH_EVERY {
            self.flush()?;
        }
        Ok(())
    }

    /// Writes the pending range as one line.
    pub fn flush(&mut self) -> io::Result<()> {
        self.flushed = Stopwatch::start();
        let Some(stretch) = self.pending.take() else {
            return Ok(());
        };
        let mut line = serde_json::to_vec(&stretch)?;
        line.push(b'\n');
        self.file.write_all(&line)
    }

    /// Ends the sweep: removes the file, and any folders created for it that are now empty. Another command that used
    /// the same folder may already have removed the file.
    pub fn complete(self) -> io::Result<()> {
        match fs::remove_file(&self.path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
        // This fails for a folder that contains results, which should stay.
        let _ = self.created.iter().try_for_each(fs::remove_dir);
        Ok(())
    }
}

#[cfg(test)]
#[expect(clippy::single_range_in_vec_init, reason = "lists of ranges are what is tested")]
mod tests {
    use super::*;

    fn scratch(name: &str) -> PathBuf {
        let folder = std::env::temp_dir().join(format!("trial-resume-{name}-{}", std::process::id()));
        let _ = fs::remove_dir_all(&folder);
        folder
    }

    fn counters(trials: u64) -> Counters {
        Counters {
            trials,
            records_acked: 10 * trials,
            ..Counters::default()
        }
    }

    #[test]
    fn finished_seeds_are_left_out_and_their_counters_kept() {
        let remaining = |seeds, trials| Remaining {
            seeds,
            finished: counters(trials),
        };
        let folder = scratch("finished");
        let mut file = SweepFile::open(&folder).expect("opens");
        assert_eq!(file.remaining("a", 0..10), remaining(vec![0..10], 0));
        for seed in [0, 1, 2, 5, 6] {
            file.note("a", seed, counters(1)).expect("is written");
        }
        file.note("b", 3, counters(1)).expect("is written");
        file.flush().expect("is written");
        drop(file);
        let file = SweepFile::open(&folder).expect("opens again");
        assert_eq!(file.remaining("a", 0..10), remaining(vec![3..5, 7..10], 5));
        assert_eq!(file.remaining("a", 0..7), remaining(vec![3..5], 5));
        // A stored range that is only partly requested cannot be used, because its counters cover all of it.
        assert_eq!(file.remaining("a", 1..7).seeds, [1..5]);
        assert_eq!(file.remaining("c", 0..2).seeds, [0..2]);
        assert_eq!(file.trials_of_other_keys(&["b".to_owned()]), 5);
        file.complete().expect("is removed");
        assert!(!folder.exists(), "the interrupted sweep had made it");
        fs::create_dir(&folder).expect("is made");
        let inner = folder.join("a/b");
        SweepFile::open(&inner).expect("opens").complete().expect("is removed");
        assert!(folder.is_dir() && !folder.join("a").exists());
        fs::remove_dir(&folder).expect("is empty");
    }

    #[test]
    fn of_two_sweeps_in_one_folder_both_complete() {
        let folder = scratch("two");
        let mut fast = SweepFile::open(&folder).expect("opens");
        let mut slow = SweepFile::open(&folder).expect("opens too");
        fast.note("a", 0, counters(1)).expect("is written");
        fast.complete().expect("is removed");
        slow.note("a", 0, counters(1)).expect("is written");
        slow.flush().expect("is written");
        slow.complete().expect("has nothing left to remove");
        assert!(!folder.exists());
    }

    #[test]
    fn a_torn_line_is_cut_off_and_its_seeds_are_run_again() {
        let folder = scratch("torn");
        let mut file = SweepFile::open(&folder).expect("opens");
        file.note("a", 0, counters(1)).expect("is written");
        file.flush().expect("is written");
        file.note("a", 1, counters(1)).expect("is written");
        file.flush().expect("is written");
        drop(file);
        let path = folder.join("sweep.jsonl");
        let bytes = fs::read(&path).expect("is there");
        for cut in 0..bytes.len() {
            fs::write(&path, &bytes[..cut]).expect("is written");
            let mut file = SweepFile::open(&folder).expect("opens");
            let intact = bytes[..cut].iter().filter(|byte| **byte == b'\n').count() as u64;
            assert_eq!(file.remaining("a", 0..2).finished.trials, intact, "cut at {cut}");
            file.note("a", 1, counters(1)).expect("is written");
            file.flush().expect("is written");
            drop(file);
            let after = SweepFile::open(&folder).expect("opens").remaining("a", 0..2);
            assert_eq!(after.finished.trials, intact + 1, "cut at {cut}");
        }
        fs::remove_dir_all(&folder).expect("is removed");
    }
}
