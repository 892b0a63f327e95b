//! Counts what happened to the records of each topic and group. Unlike a rule, it asks for no excuse.
//!
//! Nearly everything is read from the model when the trial ends. Only what the model overwrites or forgets is noted on
//! the way, in a few bits for each record.

mod groups;
mod topics;
mod undone;

use std::collections::BTreeMap;

use reports::account::{Account, Count, Mark};

use crate::history::{At, Uid};
use crate::model::{Model, grown};
use crate::rules::Rules;

#[derive(Default)]
pub(crate) struct Counter {
    pub topics: topics::Topics,
    pub readers: groups::Readers,
}

impl Counter {
    /// The sends must have been placed. Unless `is_drained`, records may still have been on their way.
    pub fn finish(self, model: &Model, rules: &Rules, is_drained: bool) -> Account {
        let mut account = Account::default();
        self.topics.finish(model, is_drained, &mut account);
        self.readers.finish(model, rules, is_drained, &mut account);
        account
    }
}

/// By kind and second.
#[derive(Default)]
struct Marks(BTreeMap<(Count, u64), Mark>);

impl Marks {
    #[cold]
    fn add(&mut self, kind: Count, at: At) {
        let millis = at.time.0 / 1_000_000;
        let first = Mark::new(kind, millis as f64 / 1e3, 0);
        let mark = self.0.entry((kind, millis / 1_000)).or_insert(first);
        mark.at = mark.at.min(first.at);
        mark.records += 1;
    }
}

/// A set of records. Uids are consecutive, so it takes one bit for each.
#[derive(Default)]
struct UidSet(Vec<u64>);

impl UidSet {
    /// Returns whether the record is new to the set.
    #[inline]
    fn insert(&mut self, uid: Uid) -> bool {
        let is_new = !self.contains(uid);
        *grown(&mut self.0, (uid.0 / 64) as usize) |= 1 << (uid.0 % 64);
        is_new
    }

    fn remove(&mut self, uid: Uid) {
        if let Some(word) = self.0.get_mut((uid.0 / 64) as usize) {
            *word &= !(1 << (uid.0 % 64));
        }
    }

    #[inline]
    fn contains(&self, uid: Uid) -> bool {
        self.0
            .get((uid.0 / 64) as usize)
            .is_some_and(|word| (word >> (uid.0 % 64)) & 1 == 1)
    }

    fn len(&self) -> u64 {
        self.0.iter().map(|word| u64::from(word.count_ones())).sum()
    }
}
