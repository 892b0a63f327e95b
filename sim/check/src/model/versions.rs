//! The history of values in the metadata log. A response may reflect any value since its request was sent.

use broker_core::sorted::SortedMap;
use broker_core::types::Offset;
use sim_events::history::SimTime;

/// For each key, its values with the offset and the time of their commit, oldest first.
pub(crate) struct Versions<K, V>(SortedMap<K, Vec<(Offset, SimTime, V)>>);

impl<K: Ord, V> Default for Versions<K, V> {
    fn default() -> Self {
        Versions(SortedMap::new())
    }
}

impl<K: Ord, V> Versions<K, V> {
    /// Adds the value of a metadata record, unless another node has already applied that record.
    pub fn add(&mut self, key: K, offset: Offset, now: SimTime, value: V) {
        let versions = self.0.entry(key).or_default();
        if versions.last().is_none_or(|(last, ..)| *last < offset) {
            versions.push((offset, now, value));
        }
    }

    /// The value of `key` at `time` (`None` if it had none yet), followed by all later values.
    pub fn since(&self, key: &K, time: SimTime) -> impl Iterator<Item = Option<&V>> {
        let versions = self.0.get(key).map_or(&[][..], Vec::as_slice);
        let (earlier, later) = versions.split_at(versions.partition_point(|(_, at, _)| *at < time));
        let all = [earlier.last()].into_iter().chain(later.iter().map(Some));
        all.map(|version| version.map(|(.., value)| value))
    }
}
