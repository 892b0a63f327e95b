//! The `trial` command. Its verbs are in the crate `sim-command`.

use core::ffi::{c_int, c_long};

/// A trial makes and drops many small things: this one is quicker at that than the system's.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// `mi_option_purge_delay` in `mimalloc.h`. The Rust bindings do not name it.
const PURGE_DELAY: c_int = 15;
/// `mi_option_arena_max_object_size`, in KiB.
const MAX_OBJECT_SIZE: c_int = 45;

// SAFETY: this is its signature in `mimalloc.h`. It checks the option's range, and is called before any thread starts.
unsafe extern "C" {
    safe fn mi_option_set_default(option: c_int, value: c_long);
}

fn main() -> std::process::ExitCode {
    // The next trial needs the memory of the last, so it goes back to the system only after five seconds.
    mi_option_set_default(PURGE_DELAY, 5_000);
    // Larger blocks go back to the system. A restart reads whole segments, whose memory little else could reuse.
    mi_option_set_default(MAX_OBJECT_SIZE, 4 << 10);
    sim::command::main()
}
