//! Splits a trial into episodes: groups of faults and bursts with a pause between them.
//!
//! A trial with derived faults tries several unrelated faults in a row, and usually fails because of just one. Running
//! each episode alone finds that fault for about the cost of one full trial.

use core::time::Duration;

use super::document::{Document, Path, duration};
use super::edits::{Edit, length};

const PAUSE: Duration = Duration::from_secs(2);

/// For each episode, an edit that keeps only that episode and moves it to the start time of the first. The last episode
/// before the failure comes first.
pub(super) fn isolate_each(document: &Document, failed_at: Duration) -> Vec<Edit> {
    let faults = document.items("faults").map(|(path, _)| path);
    let paths: Vec<Path> = faults
        .chain(document.bursts().into_iter().map(|burst| burst.path))
        .collect();
    let time = |path: &Path, key: &str| document.get(&path.key_of(key)).and_then(duration).unwrap_or_default();
    let mut spans = Vec::from_iter(paths.iter().map(|path| (time(path, "at"), time(path, "for"))));
    spans.sort_unstable();
    let mut starts = Vec::new();
    let mut quiet_from = Duration::ZERO;
    for (at, length) in spans {
        if at >= quiet_from {
            starts.push(at);
        }
        quiet_from = quiet_from.max(at.saturating_add(length).saturating_add(PAUSE));
    }
    starts.push(length(document, "duration"));
    let episodes = starts.windows(2).rev().map(|pair| pair[0]..pair[1]);
    let isolate = |episode: core::ops::Range<Duration>| {
        let others = paths.iter().filter(|path| !episode.contains(&time(path, "at")));
        Edit::All(vec![
            Edit::Remove(others.cloned().collect()),
            Edit::EndAt(episode.end),
            Edit::Cut(starts[0], episode.start),
        ])
    };
    episodes
        .filter(|episode| episode.start <= failed_at)
        .map(isolate)
        .collect()
}
