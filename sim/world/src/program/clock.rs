//! The clock that programs see: true simulated time, the same for all of them.
//!
//! A program's node also has its own monotonic and wall clocks, which may be skewed and which faults may change. The
//! Kafka clients use those: the monotonic clock for timeouts, sessions and back-offs, and the wall clock for record
//! timestamps. The program can read the node's wall clock with [`super::Env::timestamp`]. [`Clock`], `std::time` and
//! tokio's timers always use simulated time instead.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use sim_events::history::SimTime;

use super::shared_state::{Shared, SleeperId};

/// Simulated time, for programs.
#[derive(Clone)]
pub struct Clock {
    shared: Shared,
}

impl Clock {
    pub(super) fn new(shared: Shared) -> Clock {
        Clock { shared }
    }

    /// The time since the trial began.
    #[must_use]
    pub fn now(&self) -> SimTime {
        self.shared.lock().at.time
    }

    /// Waits for `duration`.
    pub fn sleep(&self, duration: Duration) -> Sleep {
        let nanos = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        self.sleep_until(SimTime(self.now().0.saturating_add(nanos)))
    }

    /// Waits until `time`, or not at all if it has passed.
    pub fn sleep_until(&self, time: SimTime) -> Sleep {
        Sleep {
            shared: self.shared.clone(),
            time,
            id: None,
        }
    }

    /// Waits until the scenario's topics exist.
    pub async fn topics_exist(&self) {
        std::future::poll_fn(|context| match self.shared.lock().topics_ready(context.waker()) {
            true => Poll::Ready(()),
            false => Poll::Pending,
        })
        .await;
    }
}

/// The future of [`Clock::sleep`].
#[must_use = "futures do nothing unless awaited"]
pub struct Sleep {
    shared: Shared,
    time: SimTime,
    id: Option<SleeperId>,
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let this = &mut *self;
        let mut shared = this.shared.lock();
        if this.id.is_none() && this.time <= shared.at.time {
            return Poll::Ready(());
        }
        let id = *this.id.get_or_insert_with(|| shared.sleeper(this.time));
        match shared.has_fired(id, context.waker()) {
            true => Poll::Ready(()),
            false => Poll::Pending,
        }
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        if let Some(id) = self.id {
            self.shared.lock().cancel_sleep(id);
        }
    }
}
