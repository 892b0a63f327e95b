//! The `trial` command. Its subcommands are in the crate `sim-cli`.

use core::alloc::{GlobalAlloc, Layout};
use core::ffi::{c_int, c_long, c_void};

use mimalloc::MiMalloc;

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

/// `mi_option_purge_delay` in `mimalloc.h`. The Rust bindings do not name it.
const PURGE_DELAY: c_int = 15;
/// `mi_option_generic_collect`.
const COLLECT_INTERVAL: c_int = 34;
/// `mi_option_minimal_purge_size`, in KiB.
const MIN_PURGE_SIZE: c_int = 44;
/// `mi_option_arena_max_object_size`, in KiB.
const MAX_OBJECT_SIZE: c_int = 45;

/// A trial's memory use peaks with allocations of this size, when a restarting broker reads a large segment.
const HUGE_BLOCK: usize = 16 << 20;

// SAFETY: these signatures match `mimalloc.h`.
unsafe extern "C" {
    /// Safe because mimalloc checks the option's range, and Trial only calls this before any thread starts.
    safe fn mi_option_set_default(option: c_int, value: c_long);
    safe fn mi_collect(force: bool);
    safe fn mi_malloc(size: usize) -> *mut c_void;
}

/// A wrapper around mimalloc, which is faster than the system allocator for a trial's many small allocations.
struct Allocator;

/// A huge allocation cannot reuse the memory freed by smaller ones, so return that memory to the OS first.
#[inline(always)]
fn collect_if_huge(size: usize) {
    if size >= HUGE_BLOCK {
        mi_collect(true);
    }
}

// SAFETY: each method passes its arguments on to mimalloc, and returns its result.
unsafe impl GlobalAlloc for Allocator {
    #[inline(always)]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        collect_if_huge(layout.size());
        // Fast path: every block is word-aligned anyway, and `MiMalloc` always takes the slower path for aligned
        // allocations.
        if layout.align() <= align_of::<usize>() {
            return mi_malloc(layout.size()).cast();
        }
        unsafe { MiMalloc.alloc(layout) }
    }

    #[inline(always)]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        collect_if_huge(layout.size());
        unsafe { MiMalloc.alloc_zeroed(layout) }
    }

    #[inline(always)]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        collect_if_huge(new_size);
        unsafe { MiMalloc.realloc(block, layout, new_size) }
    }

    #[inline(always)]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe { MiMalloc.dealloc(block, layout) }
    }
}

fn main() -> std::process::ExitCode {
    // Keep freed memory for five seconds before returning it to the OS, since the next trial will need it.
    mi_option_set_default(PURGE_DELAY, 5_000);
    // Returning less than a huge page would split it, and slow down every later access to the rest.
    mi_option_set_default(MIN_PURGE_SIZE, 2 << 10);
    // Return blocks above 4 MiB to the OS when they are freed. A restart reads whole segments, whose memory little else
    // could reuse.
    mi_option_set_default(MAX_OBJECT_SIZE, 4 << 10);
    // Collect rarely. A collection visits every page, which in a large trial is slow and frees little.
    mi_option_set_default(COLLECT_INTERVAL, 100_000);
    sim_cli::main(sim::SHIPPED)
}
