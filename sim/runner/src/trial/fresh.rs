//! Runs every trial on a fresh thread.
//!
//! A reused thread would leak state between trials: std seeds a thread's hash maps once, `rand` seeds its generator
//! once, and programs' thread-locals persist. A new thread costs some tens of microseconds. Process-wide sources of
//! randomness cannot be reset this way, but `ahash` allows its source to be replaced.

use core::cell::Cell;
use std::panic::resume_unwind;
use std::sync::Once;
use std::thread::{Builder, scope};

use madsim::runtime::Runtime;
use tracing::dispatcher;

/// The stack size of a trial's thread, the same as a main thread's.
const STACK: usize = 8 << 20;

thread_local! {
    /// Whether this thread was created for a trial that has not begun yet.
    static IS_FRESH: Cell<bool> = const { Cell::new(false) };
    /// How many hashers `ahash` has seeded on this thread.
    static HASHERS: Cell<usize> = const { Cell::new(0) };
}

/// Runs `work` on a fresh thread: the current one if it was just created for a trial, or else a new one that inherits
/// the `tracing` subscriber.
///
/// # Panics
/// If `work` panics, or if no thread can be spawned.
pub fn on_fresh_thread<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    if IS_FRESH.replace(false) {
        return work();
    }
    let (thread, begin) = prepare(work);
    scope(|scope| {
        let thread = thread.spawn_scoped(scope, begin).expect("the system has threads");
        thread.join().unwrap_or_else(|panic| resume_unwind(panic))
    })
}

/// The settings of a trial's thread, and the function to spawn it with.
pub fn prepare<T>(work: impl FnOnce() -> T + Send) -> (Builder, impl FnOnce() -> T + Send) {
    seed_ahash();
    let subscriber = dispatcher::get_default(Clone::clone);
    let begin = move || {
        IS_FRESH.set(true);
        let done = dispatcher::with_default(&subscriber, work);
        IS_FRESH.set(false);
        done
    };
    (Builder::new().name("trial".to_owned()).stack_size(STACK), begin)
}

/// Makes `ahash` deterministic. By default it mixes process-wide keys with a global hasher count and an address. This
/// replaces both sources, unless the process created a hasher before its first trial: they can then no longer be
/// changed.
fn seed_ahash() {
    struct OfThread;
    impl ahash::random_state::RandomSource for OfThread {
        fn gen_hasher_seed(&self) -> usize {
            HASHERS.replace(HASHERS.get() + 1)
        }
    }
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        if ahash::random_state::set_random_source(OfThread).is_err() {
            return;
        }
        // The keys are drawn when the first hasher is created. Creating it inside a runtime makes them come from
        // madsim.
        let draw = || {
            Runtime::with_seed_and_config(0, madsim::Config::default()).block_on(async { ahash::RandomState::new() })
        };
        let thread = std::thread::Builder::new().spawn(draw).expect("the system has threads");
        thread.join().expect("nothing panics in there");
    });
}
