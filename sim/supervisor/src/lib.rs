//! Runs unmodified programs one thread at a time, on a virtual clock. Linux only: elsewhere the crate is empty.
//!
//! A seccomp filter stops a thread at each system call that can block, read the time or reach the outside world, and
//! ptrace hands the stop to the [`Supervisor`]. A thread that would block stays stopped. A call is only passed to the
//! kernel once it cannot block, so files, pipes and epoll stay real. When every thread is waiting, the clock jumps to
//! the earliest deadline.
//!
//! | module | contents |
//! |---|---|
//! | `clock`, `scheduler`, `futexes`, `timers`, `process_ids`, `credentials`, `journal` | pure state: no system calls |
//! | `kernel` | ptrace, the filter, the vDSO, namespaces and the watchdog; only its `sys` and `arch` are `unsafe` |
//! | `root`, `containers` | root file systems from container images: overlays, volumes and bind mounts |
//! | `disk` | the unsynced changes of each host, and how a power loss undoes them |
//! | `network` | hosts, their names and ports, and the relay between TCP sockets |
//! | `snapshot` | saving and restoring the memory, descriptors and threads of processes |
//! | `supervisor` | the main loop; `calls` handles each system call, and `snapshots` starts programs from snapshots |
//!
//! The supervisor is not a security sandbox. This crate is internal to Trial: depend on `sim`, which re-exports the
//! stable API.
#![cfg(virtual_time)]
#![deny(unsafe_code)]

mod clock;
mod containers;
mod credentials;
mod disk;
mod futexes;
mod journal;
mod kernel;
mod network;
mod process_ids;
mod root;
mod scheduler;
mod snapshot;
mod supervisor;
mod timers;

pub use clock::{Clock, Clocks, Nanos};
pub use containers::{STATE, TEMPORARY};
pub use disk::{ChangeKind, DiskEvent, DiskSettings, FileChange, Loss, Undone};
pub use journal::{Difference, Journal};
pub use kernel::launcher::{Launch, MOUNT_POINT, on_isolated_thread, probe_host};
pub use network::{Attachment, ConnectionId, Delivery, Host, HostId, Refusal, Side, Topology, Traffic};
pub use root::{Mount, Root, Source, User};
pub use supervisor::{Event, FileUse, Options, ProgramId, RunReport, Snapshots, Stall, Supervisor};
