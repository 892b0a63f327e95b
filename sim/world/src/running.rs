//! Which program runs on this thread, and at which simulated time: used to attribute panics.

use std::cell::{Cell, RefCell};

use broker_core::sorted::SortedMap;
use madsim::plugin;
use madsim::task::NodeId as HostId;
use madsim::time::TimeHandle;
use sim_events::history::SimTime;

thread_local! {
    /// While programs run on this thread, an upper bound on their simulated time. `None` otherwise.
    static RUNNING: Cell<Option<SimTime>> = const { Cell::new(None) };
    /// The name of the program on each madsim node.
    static NAMES: RefCell<SortedMap<HostId, String>> = const { RefCell::new(SortedMap::new()) };
}

/// The program that was running when a panic happened, and the time.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PanicOrigin {
    pub program: String,
    pub time: SimTime,
}

/// Resets this thread's state for a new trial.
pub fn reset() {
    RUNNING.set(None);
    NAMES.take();
}

/// Registers the name of the program on `node`.
pub fn set_name(node: HostId, name: String) {
    NAMES.with_borrow_mut(|names| names.insert(node, name));
}

/// Records that programs are running, at `time` or earlier. `None` means that they have stopped.
#[inline]
pub fn set_time(time: Option<SimTime>) {
    RUNNING.set(time);
}

/// The program that is currently running on this thread, and the simulated time.
pub fn running_program() -> Option<PanicOrigin> {
    // A timer may have woken the program before the upper bound in `RUNNING`, so also read madsim's clock.
    let elapsed = SimTime::after(TimeHandle::try_current()?.elapsed());
    let time = RUNNING.get()?.min(elapsed);
    let program = NAMES.with_borrow(|names| names.get(&plugin::node()).cloned())?;
    Some(PanicOrigin { program, time })
}
