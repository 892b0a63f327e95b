//! What the fault `stall` does to one thread of a real program.

use core::fmt;
use core::time::Duration;

use reports::units::show_seconds;
use serde::{Deserialize, Serialize};

/// A thread is held before a system call, while the others run.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Default, Serialize, Deserialize)]
pub struct ThreadStall {
    /// Its number within the program, and its name: `5 (python3)`.
    pub thread: String,
    /// The call, and what it acts on: "`write` on its output".
    pub call: String,
    /// A signal may end the stall earlier.
    pub length: Duration,
    /// Whether the call only waits or wakes another thread, and moves no data.
    pub is_wait: bool,
}

/// Continues the program's name.
impl fmt::Display for ThreadStall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let length = show_seconds(self.length);
        write!(
            f,
            "had thread {} stalled for {length} before {}",
            self.thread, self.call
        )
    }
}
