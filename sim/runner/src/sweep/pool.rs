//! Runs trials in parallel, and returns their results in plan order.

use core::ops::ControlFlow;
use core::sync::atomic::{AtomicBool, Ordering};
use std::collections::BTreeMap;
use std::panic::resume_unwind;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread;

/// How many jobs the fastest thread may run ahead of the slowest. This bounds the memory for results that wait to be
/// delivered in order.
const WINDOW: u64 = 1_024;

/// Runs `work` on every job with `threads` threads, and passes the results to `each` in job order, on the calling
/// thread. If `each` breaks, the running jobs finish and their results are discarded.
///
/// # Panics
/// When `work` panics.
pub fn in_order<J: Send, R: Send>(
    threads: usize,
    jobs: impl Iterator<Item = J> + Send,
    work: impl Fn(&J) -> R + Sync,
    mut each: impl FnMut(J, R) -> ControlFlow<()>,
) {
    let queue = JobQueue {
        state: Mutex::new(QueueState {
            jobs,
            given: 0,
            taken: 0,
            closed: false,
        }),
        moved: Condvar::new(),
    };
    let (sender, receiver) = mpsc::channel();
    thread::scope(|scope| {
        let mut workers = Vec::new();
        for _ in 0..threads.max(1) {
            let (sender, queue, work) = (sender.clone(), &queue, &work);
            workers.push(scope.spawn(move || {
                let _closing = CloseOnPanic(queue);
                while let Some((number, job)) = queue.next() {
                    let result = work(&job);
                    if sender.send((number, job, result)).is_err() {
                        break;
                    }
                }
            }));
        }
        drop(sender);
        let mut waiting = BTreeMap::new();
        let mut taken = 0;
        'results: for (number, job, result) in receiver {
            waiting.insert(number, (job, result));
            while let Some((job, result)) = waiting.remove(&taken) {
                taken += 1;
                queue.advance(taken);
                if each(job, result).is_break() {
                    queue.close();
                    break 'results;
                }
            }
        }
        for worker in workers {
            worker.join().unwrap_or_else(|panic| resume_unwind(panic));
        }
    });
}

/// Like [`in_order`], but starts no more jobs once a result satisfies `is_last`. Otherwise a thread would start its
/// next job before `each` has seen that result.
pub fn in_order_until<J: Send, R: Send>(
    threads: usize,
    jobs: impl Iterator<Item = J> + Send,
    work: impl Fn(&J) -> R + Sync,
    is_last: impl Fn(&R) -> bool + Sync,
    each: impl FnMut(J, R) -> ControlFlow<()>,
) {
    let is_ending = AtomicBool::new(false);
    let work = |job: &J| {
        let result = work(job);
        is_ending.fetch_or(is_last(&result), Ordering::Relaxed);
        result
    };
    in_order(
        threads,
        jobs.take_while(|_| !is_ending.load(Ordering::Relaxed)),
        work,
        each,
    );
}

/// The queue from which the threads take their jobs.
struct JobQueue<I> {
    state: Mutex<QueueState<I>>,
    moved: Condvar,
}

struct QueueState<I> {
    jobs: I,
    /// The number of jobs handed out.
    given: u64,
    /// The number of results consumed, in order. Invariant: `taken <= given <= taken + WINDOW`.
    taken: u64,
    closed: bool,
}

impl<J, I: Iterator<Item = J>> JobQueue<I> {
    fn next(&self) -> Option<(u64, J)> {
        let mut state = self.lock();
        while !state.closed && state.given >= state.taken + WINDOW {
            state = self.moved.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
        if state.closed {
            return None;
        }
        let job = state.jobs.next()?;
        state.given += 1;
        Some((state.given - 1, job))
    }

    fn advance(&self, taken: u64) {
        self.lock().taken = taken;
        self.moved.notify_all();
    }
}

impl<I> JobQueue<I> {
    fn close(&self) {
        self.lock().closed = true;
        self.moved.notify_all();
    }

    fn lock(&self) -> MutexGuard<'_, QueueState<I>> {
        // Poisoning is harmless: jobs are handed out one at a time, so a panic leaves no partial update.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Closes the queue when a thread panics, so that no other thread waits for a result that will never come.
struct CloseOnPanic<'a, I>(&'a JobQueue<I>);

impl<I> Drop for CloseOnPanic<'_, I> {
    fn drop(&mut self) {
        if thread::panicking() {
            self.0.close();
        }
    }
}

#[cfg(test)]
mod tests {
    use core::sync::atomic::{AtomicU64, Ordering};
    use core::time::Duration;

    use super::*;

    #[test]
    fn results_come_in_the_order_of_the_jobs() {
        for threads in [1, 2, 7] {
            let mut seen = Vec::new();
            let work = |job: &u64| {
                // Make the first of every ten jobs finish last.
                std::thread::sleep(Duration::from_micros(if job.is_multiple_of(10) { 500 } else { 1 }));
                job * 2
            };
            in_order(threads, 0..300, work, |job, result| {
                seen.push((job, result));
                ControlFlow::Continue(())
            });
            assert_eq!(
                seen,
                (0..300).map(|job| (job, job * 2)).collect::<Vec<_>>(),
                "{threads} threads"
            );
        }
    }

    #[test]
    fn it_ends_where_each_says_so() {
        let mut seen = 0;
        in_order(
            3,
            0u64..,
            |job| *job,
            |job, _| {
                seen += 1;
                if job == 100 {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                }
            },
        );
        assert_eq!(seen, 101);
    }

    #[test]
    fn the_fast_do_not_run_away_from_the_slow() {
        let begun = AtomicU64::new(0);
        let max = AtomicU64::new(0);
        let work = |job: &u64| {
            begun.fetch_add(1, Ordering::SeqCst);
            if *job == 0 {
                std::thread::sleep(Duration::from_millis(50));
                max.store(begun.load(Ordering::SeqCst), Ordering::SeqCst);
            }
        };
        in_order(2, 0..10_000u64, work, |_, ()| ControlFlow::Continue(()));
        assert_eq!(begun.load(Ordering::SeqCst), 10_000);
        assert!(
            max.load(Ordering::SeqCst) <= WINDOW + 2,
            "{max:?} were begun while the first one lasted"
        );
    }

    #[test]
    #[should_panic(expected = "job 50")]
    fn a_panic_of_the_work_comes_through() {
        in_order(
            2,
            0..100_000u64,
            |job| assert_ne!(*job, 50, "job 50"),
            |_, ()| ControlFlow::Continue(()),
        );
    }
}
