//! Ctrl-C and SIGTERM.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;

/// A flag that the first SIGINT or SIGTERM sets. A second one ends the process, and with it its children.
pub fn interruption() -> Arc<AtomicBool> {
    let interrupted = Arc::default();
    for signal in [SIGINT, SIGTERM] {
        flag::register_conditional_default(signal, Arc::clone(&interrupted)).expect("these signals can be handled");
    }
    set_by_signals(interrupted)
}

/// Makes SIGINT and SIGTERM set `stop`. Setting the flag in another way does not count as a first signal.
pub fn set_by_signals(stop: Arc<AtomicBool>) -> Arc<AtomicBool> {
    for signal in [SIGINT, SIGTERM] {
        flag::register(signal, Arc::clone(&stop)).expect("these signals can be handled");
    }
    stop
}
