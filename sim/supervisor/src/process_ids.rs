//! Process and thread ids that are the same in every run, for hosts that allow no PID namespace.
//!
//! Containers share one PID namespace, and each sees its own first process as process 1.

use std::collections::BTreeMap;

/// The ids shown to programs start here, above any id that Linux assigns, so shown and real ids never collide. A
/// program can thus still use a real id that it found in `/proc` or in its C library, and a shown id that reaches the
/// kernel untranslated never names a process of the host.
///
/// This id itself stands for every process outside the trial.
const OUTSIDE: i32 = 5_000_000;

/// Translates between the kernel's real ids and the ids shown to programs.
pub struct ProcessIds {
    is_enabled: bool,
    /// The real id of the first process in the running thread's container.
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

    /// Assigns the next id to a new thread. The mapping outlives the thread, because its id may still be waited for or
    /// name a process group.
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

    /// The shown id as seen from outside the thread's container. It is also valid inside.
    pub fn unique(&self, real: i32) -> i32 {
        if !self.is_enabled || real <= 0 {
            return real;
        }
        self.shown.get(&real).copied().unwrap_or(OUTSIDE)
    }

    /// Translates a shown id to the kernel's. A negative id names a process group.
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
