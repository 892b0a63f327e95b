//! Executor timers (`tokio::time` in user code), which wake programs between the world's events.
//!
//! A program that a timer wakes between two of the world's events must see the timer's time, and its requests must
//! reach the world at that time. So its first access to the shared state advances that state's clock, and wakes the
//! world's loop.

use std::task::Waker;

use madsim::time::TimeHandle;
use sim_events::history::SimTime;

use super::{Shared, SharedState};

/// The state while the world's loop is suspended, and programs run on the executor's timers.
pub(super) struct TimerMode {
    /// The executor's clock.
    time: TimeHandle,
    /// The time of the world's next event.
    until: SimTime,
    /// The waker of the world's loop.
    main: Option<Waker>,
    /// Whether a program has accessed the shared state.
    entered: bool,
}

impl Shared {
    /// Lets programs run on their timers until [`Shared::take_back`].
    pub(crate) fn enter_timer_mode(&self, time: TimeHandle, until: SimTime) {
        self.lock_raw().timer_mode = Some(TimerMode {
            time,
            until,
            main: None,
            entered: false,
        });
    }

    /// Whether a program has accessed the shared state. If not, `main` is woken when one does.
    pub(crate) fn was_entered(&self, main: &Waker) -> bool {
        let mut state = self.lock_raw();
        let timer_mode = state.timer_mode.as_mut().expect("the world looks away");
        timer_mode.main.get_or_insert_with(|| main.clone());
        timer_mode.entered
    }

    /// Returns control to the world's loop. True if a program accessed the shared state meanwhile.
    pub(crate) fn take_back(&self) -> bool {
        let timer_mode = self.lock_raw().timer_mode.take();
        timer_mode.is_some_and(|timer_mode| timer_mode.entered)
    }
}

impl SharedState {
    /// The current time: the executor's in timer mode, and otherwise the world's.
    pub(super) fn time(&self) -> SimTime {
        match &self.timer_mode {
            // Each poll of a task advances the executor's clock a little, possibly past the next event.
            Some(timer_mode) => {
                let elapsed = SimTime::after(timer_mode.time.elapsed()).min(timer_mode.until);
                self.at.time.max(elapsed)
            }
            None => self.at.time,
        }
    }

    /// Handles a program's access in timer mode: advances the clock, and wakes the world's loop.
    #[cold]
    pub(super) fn enter(&mut self) {
        self.at.time = self.time();
        let Some(timer_mode) = &mut self.timer_mode else {
            return;
        };
        if !timer_mode.entered {
            timer_mode.entered = true;
            if let Some(main) = timer_mode.main.take() {
                main.wake();
            }
        }
    }
}
