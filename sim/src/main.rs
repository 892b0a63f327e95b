//! The `trial` command. Its verbs are in the crate `sim-command`.

use core::ffi::{c_int, c_long};

/// A trial makes and drops many small things: this one is quicker at that than the system's.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// `mi_option_purge_delay` in `mimalloc.h`. The Rust bindings do not name it.
const PURGE_DELAY: c_int = 15;

// SAFETY: this is its signature in `mimalloc.h`. It checks the option's range, and is called before any thread starts.
unsafe extern "C" {
    safe fn mi_option_set_default(option: c_int, value: c_long);
}

fn main() -> std::process::ExitCode {
    // The next trial needs the memory of the last, so keep it, unless MIMALLOC_PURGE_DELAY says otherwise.
    mi_option_set_default(PURGE_DELAY, -1);
    sim::command::main()
}
