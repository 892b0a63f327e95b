//! A list that knows which of its items are active, so that periodic checks can skip the idle ones.

use core::ops::{Deref, Index, IndexMut};

/// A list that derefs to a slice. An item becomes active whenever it is borrowed mutably, so no change goes unnoticed,
/// and stays active until [`Activity::mark_idle`] finds it idle.
pub(crate) struct Activity<T> {
    items: Vec<T>,
    is_active: Vec<bool>,
}

impl<T> Activity<T> {
    pub fn new() -> Activity<T> {
        Activity {
            items: Vec::new(),
            is_active: Vec::new(),
        }
    }

    /// Adds an active item at the end.
    pub fn push(&mut self, item: T) {
        self.items.push(item);
        self.is_active.push(true);
    }

    /// Iterates over all items, and marks them active.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.is_active.fill(true);
        self.items.iter_mut()
    }

    /// The active items with their indexes, in order.
    pub fn active(&self) -> impl Iterator<Item = (usize, &T)> {
        self.items
            .iter()
            .enumerate()
            .filter(|(index, _)| self.is_active[*index])
    }

    /// The item at `index`, if it is active.
    pub fn if_active(&self, index: usize) -> Option<&T> {
        self.is_active[index].then(|| &self.items[index])
    }

    /// Deactivates the items for which `is_idle` holds. The predicate must depend only on the item, and not on the
    /// time.
    pub fn mark_idle(&mut self, is_idle: impl Fn(&T) -> bool) {
        for (item, is_active) in self.items.iter().zip(&mut self.is_active) {
            *is_active = *is_active && !is_idle(item);
        }
    }
}

impl<T> Deref for Activity<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        &self.items
    }
}

impl<T> Index<usize> for Activity<T> {
    type Output = T;

    #[inline]
    fn index(&self, index: usize) -> &T {
        &self.items[index]
    }
}

impl<T> IndexMut<usize> for Activity<T> {
    #[inline]
    fn index_mut(&mut self, index: usize) -> &mut T {
        self.is_active[index] = true;
        &mut self.items[index]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idle_item_is_skipped_until_it_is_borrowed_mutably() {
        let active = |list: &Activity<u32>| list.active().map(|(index, _)| index).collect::<Vec<_>>();
        let mut list = Activity::new();
        for item in [0, 1, 0] {
            list.push(item);
        }
        assert_eq!(active(&list), [0, 1, 2]);
        list.mark_idle(|item| *item == 0);
        assert_eq!((list[0], list.if_active(0)), (0, None));
        list.mark_idle(|_| false);
        assert_eq!(active(&list), [1]);
        list[2] += 1;
        assert_eq!(active(&list), [1, 2]);
        list.iter_mut().for_each(|item| *item += 1);
        assert_eq!(active(&list), [0, 1, 2]);
    }
}
