//! Process and thread ids that are the same in every run, for hosts that allow no PID namespace.
//!
//! Containers share one namespace, and each is shown its own first process as process 1.

use std::collections::BTreeMap;

/// Linux assigns no id this high. A real id that a program has found in `/proc` or in its C library thus stays valid,
/// and a shown id that reaches the kernel untranslated never names a process of the host.
///
/// This first id stands for every process outside the trial.
const OUTSIDE: i32 = 5_000_000;

/// Translates between the kernel's ids and those that programs are shown.
pub struct ProcessIds {
    is_enabled: bool,
    /// The real id of the first process in the container of the thread that runs.
    pub first: Option<i32>,
    last: i32,
    shown: BTreeMap<i32, i32>,
    real: BTreeMap<i32, i32>,
}

impl ProcessIds {
    pub fn new(is_enabled: bool) -> ProcessIds {
        ProcessIds {
            is_enabled,
            first: None,
            last: OUTSIDE,
            shown: BTreeMap::new(),
            real: BTreeMap::new(),
        }
    }

    /// Gives a new thread the next id. An id outlasts its thread, which may still be waited for or name a group.
    pub fn add(&mut self, real: i32) {
        if self.is_enabled {
            self.last += 1;
            self.assign(real, self.last);
        }
    }

    pub fn continue_after(&mut self, shown: i32) {
        self.last = shown;
    }

    pub fn assign(&mut self, real: i32, shown: i32) {
        if let Some(previous) = self.shown.insert(real, shown) {
            self.real.remove(&previous);
        }
        self.real.insert(shown, real);
    }

    pub fn translates(&self) -> bool {
        self.is_enabled || self.first.is_some()
    }

    pub fn shown(&self, real: i32) -> i32 {
        if self.first == Some(real) { 1 } else { self.unique(real) }
    }

    /// The id that is shown outside of the thread's container. It is valid inside too.
    pub fn unique(&self, real: i32) -> i32 {
        if !self.is_enabled || real <= 0 {
            return real;
        }
        self.shown.get(&real).copied().unwrap_or(OUTSIDE)
    }

    /// A negative id names a process group.
    pub fn real(&self, shown: i32) -> i32 {
        if let (1, Some(first)) = (shown, self.first) {
            return first;
        }
        self.real
            .get(&shown.wrapping_abs())
            .map_or(shown, |real| real * shown.signum())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_that_the_kernel_reuses_is_not_reached_by_its_old_name() {
        let mut ids = ProcessIds::new(true);
        ids.add(700);
        let old = ids.shown(700);
        assert_eq!([old, -old, 700, 0, -1].map(|id| ids.real(id)), [700, -700, 700, 0, -1]);
        ids.add(700);
        assert_eq!([old, old + 1].map(|id| ids.real(id)), [old, 700]);
    }
}
