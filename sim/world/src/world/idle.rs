//! Detects that no task is ready to run, for which madsim has no API.
//!
//! Each poll of a task advances madsim's clock a little, and a timer normally fires after the clock has passed its
//! deadline. Only when nothing is left to run does madsim fire the next timer first, and advance the clock afterwards.
//! So a timer that fires early means that the executor was idle.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use madsim::time::{Sleep, TimeHandle};

/// The idle detector. It must always be awaited by the same task.
pub(super) struct Idle {
    timer: Pin<Box<Sleep>>,
    alarm: Arc<Alarm>,
    waker: Waker,
}

/// A waker that records the time at which it is called, and then wakes the task.
struct Alarm {
    time: TimeHandle,
    /// When the timer fired, in nanoseconds since the runtime started.
    fired_at: AtomicU64,
    task: OnceLock<Waker>,
}

impl Wake for Alarm {
    fn wake(self: Arc<Self>) {
        self.fired_at.store(self.time.elapsed().as_nanos() as u64, Relaxed);
        if let Some(task) = self.task.get() {
            task.wake_by_ref();
        }
    }
}

impl Idle {
    pub fn new(time: TimeHandle) -> Idle {
        let timer = Box::pin(time.sleep(Duration::ZERO));
        let alarm = Arc::new(Alarm {
            time,
            fired_at: AtomicU64::new(0),
            task: OnceLock::new(),
        });
        Idle {
            timer,
            waker: Arc::clone(&alarm).into(),
            alarm,
        }
    }

    /// Lets the other tasks run for `ahead` (more than zero) on madsim's clock. Returns whether all of them are blocked
    /// by then.
    pub async fn is_idle_within(&mut self, ahead: Duration) -> bool {
        let Idle { timer, alarm, waker } = self;
        let due = alarm.time.elapsed() + ahead;
        timer.as_mut().reset(alarm.time.now_instant() + ahead);
        poll_fn(|context| {
            alarm.task.get_or_init(|| context.waker().clone());
            timer.as_mut().poll(&mut Context::from_waker(waker))
        })
        .await;
        Duration::from_nanos(alarm.fired_at.load(Relaxed)) < due
    }
}

#[cfg(test)]
mod tests {
    use madsim::runtime::Runtime;
    use madsim::task::{spawn, yield_now};

    use super::*;

    #[test]
    fn the_executor_is_idle_only_when_no_task_is_ready() {
        Runtime::new().block_on(async {
            let mut idle = Idle::new(TimeHandle::current());
            let busy = spawn(async {
                for _ in 0..100_000 {
                    yield_now().await;
                }
            });
            for _ in 0..1_000 {
                assert!(!idle.is_idle_within(Duration::from_micros(1)).await);
            }
            assert!(idle.is_idle_within(Duration::from_secs(1)).await);
            assert!(busy.is_finished());
        });
    }
}
