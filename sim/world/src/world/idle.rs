//! Waiting until no task is ready, which madsim cannot be asked.
//!
//! Each poll of a task moves its clock a little, and a timer rings once the clock has passed it. Only with nothing left to run does
//! madsim ring the next timer first, and move the clock there afterwards. So the time at which a timer rings says which it was.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use madsim::time::{Sleep, TimeHandle};

/// Of one task, which always is the one that waits.
pub(super) struct Idle {
    timer: Pin<Box<Sleep>>,
    alarm: Arc<Alarm>,
    waker: Waker,
}

/// Notes the time, and wakes the task.
struct Alarm {
    time: TimeHandle,
    /// In nanoseconds since the runtime began.
    rang_at: AtomicU64,
    task: OnceLock<Waker>,
}

impl Wake for Alarm {
    fn wake(self: Arc<Self>) {
        self.rang_at.store(self.time.elapsed().as_nanos() as u64, Relaxed);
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
            rang_at: AtomicU64::new(0),
            task: OnceLock::new(),
        });
        Idle {
            timer,
            waker: Arc::clone(&alarm).into(),
            alarm,
        }
    }

    /// Lets the other tasks run for so long by madsim's clock, which is more than zero. Whether all of them wait by then.
    pub async fn comes_within(&mut self, ahead: Duration) -> bool {
        let Idle { timer, alarm, waker } = self;
        let due = alarm.time.elapsed() + ahead;
        timer.as_mut().reset(alarm.time.now_instant() + ahead);
        poll_fn(|context| {
            alarm.task.get_or_init(|| context.waker().clone());
            timer.as_mut().poll(&mut Context::from_waker(waker))
        })
        .await;
        Duration::from_nanos(alarm.rang_at.load(Relaxed)) < due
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
                assert!(!idle.comes_within(Duration::from_micros(1)).await);
            }
            assert!(idle.comes_within(Duration::from_secs(1)).await);
            assert!(busy.is_finished());
        });
    }
}
