//! The utilization of a node's hardware.

/// A node's hardware counters since the trial began. Times are in nanoseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Usage {
    /// The number of requests and responses received.
    pub messages: u64,
    pub sent_bytes: u64,
    pub received_bytes: u64,
    /// The CPU time spent on messages, averaged over the cores.
    pub cpu: u64,
    /// The time for which the process was blocked writing to the page cache.
    pub writes: u64,
    /// The busy time of the network threads, averaged over them. Only with `cores`.
    pub network_threads: u64,
    /// The time that I/O threads spent on requests, including waits for the page cache, averaged over them. Only with
    /// `cores`.
    pub io_threads: u64,
    /// The time that the disks spent on reads, syncs and write-back, averaged over them.
    pub disk: u64,
}
