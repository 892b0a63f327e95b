//! Bit sets of records. Uids are consecutive, so each needs only one bit.

use broker_core::sorted::SortedMap;
use reports::record_counts::Cause;
use sim_events::history::Uid;

use super::get_or_grow;

#[derive(Default)]
pub(crate) struct UidSet(Vec<u64>);

/// A set of records, each with the first cause that was given for it.
#[derive(Default)]
pub(crate) struct RecordsByCause {
    all: UidSet,
    by_cause: SortedMap<Cause, UidSet>,
}

impl UidSet {
    /// Returns whether the record is new to the set.
    #[inline]
    pub fn insert(&mut self, uid: Uid) -> bool {
        let is_new = !self.contains(uid);
        *get_or_grow(&mut self.0, (uid.0 / 64) as usize) |= 1 << (uid.0 % 64);
        is_new
    }

    pub fn remove(&mut self, uid: Uid) {
        if let Some(word) = self.0.get_mut((uid.0 / 64) as usize) {
            *word &= !(1 << (uid.0 % 64));
        }
    }

    #[inline]
    pub fn contains(&self, uid: Uid) -> bool {
        self.0
            .get((uid.0 / 64) as usize)
            .is_some_and(|word| (word >> (uid.0 % 64)) & 1 == 1)
    }

    pub fn len(&self) -> u64 {
        self.0.iter().map(|word| u64::from(word.count_ones())).sum()
    }

    fn iter(&self) -> impl Iterator<Item = Uid> {
        let used_words = (0..).zip(&self.0).filter(|(_, word)| **word != 0);
        let candidates = used_words.flat_map(|(index, _)| index * 64..(index + 1) * 64);
        candidates.map(Uid).filter(|uid| self.contains(*uid))
    }
}

impl RecordsByCause {
    pub fn insert(&mut self, uid: Uid, cause: Cause) {
        if self.all.insert(uid) {
            self.by_cause.entry(cause).or_default().insert(uid);
        }
    }

    pub fn contains(&self, uid: Uid) -> bool {
        self.all.contains(uid)
    }

    pub fn cause(&self, uid: Uid) -> Option<Cause> {
        let mut sets = self.by_cause.iter();
        sets.find(|(_, uids)| uids.contains(uid)).map(|(cause, _)| *cause)
    }

    pub fn iter(&self) -> impl Iterator<Item = (Uid, Cause)> {
        let sets = self.by_cause.iter();
        sets.flat_map(|(cause, uids)| uids.iter().map(|uid| (uid, *cause)))
    }
}
