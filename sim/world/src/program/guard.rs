//! Wraps a program's tasks, so that a panic ends only its process, and its `tracing` events carry its name and the
//! time.

use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll};

use tracing::Dispatch;
use tracing::subscriber::NoSubscriber;

use super::shared_state::Shared;
use crate::panics;
use crate::traced::PROGRAM;

/// A dummy second subscriber. While only one exists, `tracing` lets the first thread that reaches a callsite decide for
/// all threads whether it is enabled. An untraced trial would then silence a traced one that runs in parallel.
static SECOND_SUBSCRIBER: LazyLock<Dispatch> = LazyLock::new(|| Dispatch::new(NoSubscriber::new()));

/// A task of a program. If the task panics, it asks the world to end the process, and then stays pending forever.
pub(super) struct Guarded<F> {
    task: Pin<Box<F>>,
    has_panicked: bool,
    shared: Shared,
    program: usize,
    name: Arc<str>,
}

impl<F: Future> Guarded<F> {
    /// Wraps `task`, which belongs to the program with this index and name.
    pub(super) fn new(shared: Shared, (program, name): (usize, Arc<str>), task: F) -> Guarded<F> {
        LazyLock::force(&SECOND_SUBSCRIBER);
        Guarded {
            task: Box::pin(task),
            has_panicked: false,
            shared,
            program,
            name,
        }
    }
}

impl<F: Future> Future for Guarded<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        if self.has_panicked {
            return Poll::Pending;
        }
        // Detach from the executor's spans, whose task ids differ from run to run.
        let span = tracing::info_span!(
            target: PROGRAM,
            parent: None,
            "program",
            node = &*self.name,
            time = %self.shared.time().precise()
        );
        let _running = span.entered();
        let task = self.task.as_mut();
        panics::catch(|| task.poll(context)).unwrap_or_else(|panic| {
            self.has_panicked = true;
            self.shared.lock().panicked.push((self.program, panic));
            Poll::Pending
        })
    }
}
