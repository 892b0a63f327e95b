//! When each topic had load, so that a fault that met none does not count as tested.

use core::ops::RangeInclusive;
use core::time::Duration;

use broker_core::sorted::{IndexedMap, SortedSet};
use broker_core::types::TopicName;

use crate::history::SimTime;

/// A fault can harm records for this long, however short it is, so shorter pauses in the load need not be known.
pub(crate) const AFTER_EFFECT: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct Activity {
    /// The periods in which records were sent to each topic, or waited there for a reader.
    periods: IndexedMap<TopicName, Vec<RangeInclusive<SimTime>>>,
    /// The partitions of each topic that got a record.
    written: IndexedMap<TopicName, SortedSet<i32>>,
    /// Whether a quota has slowed any client down.
    pub has_throttled: bool,
}

impl Activity {
    pub fn sent(&mut self, topic: &TopicName, now: SimTime) {
        let Some(periods) = self.periods.get_mut(topic) else {
            return drop(self.periods.insert(topic.clone(), vec![now..=now]));
        };
        match periods.last_mut() {
            Some(last) if now < *last.end() + AFTER_EFFECT => *last = *last.start()..=now,
            _ => periods.push(now..=now),
        }
    }

    /// A record that is read now has waited since the last send, or longer.
    pub fn read(&mut self, topic: &TopicName, now: SimTime) {
        if let Some(last) = self.periods.get_mut(topic).and_then(|periods| periods.last_mut()) {
            *last = *last.start()..=now;
        }
    }

    pub fn appended(&mut self, topic: &TopicName, partition: i32) {
        match self.written.get_mut(topic) {
            Some(partitions) => drop(partitions.insert(partition)),
            None => drop(self.written.insert(topic.clone(), SortedSet::from_iter([partition]))),
        }
    }

    /// Whether all records of a topic went to other partitions, as few records without keys may.
    pub fn is_left_empty(&self, topic: &str, partition: i32) -> bool {
        let mut written = self
            .written
            .iter()
            .filter(|(name, _)| *name.0 == *topic && !topic.starts_with("__"));
        written.any(|(_, partitions)| !partitions.contains(&partition))
    }

    /// The topics that had load at some time of a period.
    pub fn topics_during(&self, period: RangeInclusive<SimTime>) -> impl Iterator<Item = &str> {
        let overlaps =
            move |other: &RangeInclusive<SimTime>| other.start() <= period.end() && period.start() <= other.end();
        let loaded = self
            .periods
            .iter()
            .filter(move |(_, periods)| periods.iter().any(&overlaps));
        loaded.map(|(topic, _)| &*topic.0)
    }
}
