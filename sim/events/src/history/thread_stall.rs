//! The history entry for the `stall` fault, which holds up one thread of a real program.

use core::fmt;
use core::time::Duration;

use reports::units::show_seconds;
use serde::{Deserialize, Serialize};

/// A thread was held before a system call, while the program's other threads kept running.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Default, Serialize, Deserialize)]
pub struct ThreadStall {
    /// The thread's number within the program and its name, such as `5 (python3)`.
    pub thread: String,
    /// The system call and its target, such as "`write` on its output".
    pub call: String,
    /// The planned length of the stall. A signal may end it earlier.
    pub length: Duration,
    /// Whether the call only waits or wakes another thread, and moves no data.
    pub is_wait: bool,
}

/// Completes a sentence whose subject is the program.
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
