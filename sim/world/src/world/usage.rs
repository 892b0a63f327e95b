//! How busy the hardware of a node was.

/// What the hardware of a node has done since the trial began. Times in nanoseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Usage {
    /// Requests and responses that it has received.
    pub messages: u64,
    /// Bytes that its network card has sent.
    pub sent_bytes: u64,
    /// Bytes that its network card has received.
    pub received_bytes: u64,
    /// The CPU has worked on messages; of several cores the mean.
    pub cpu: u64,
    /// The process has waited for the page cache to take what it wrote.
    pub writes: u64,
    /// The threads that read requests have done so; of several the mean. Only where there are cores.
    pub network_threads: u64,
    /// The threads that carry out requests have done so, or waited for the page cache meanwhile; of several the mean. Only where
    /// there are cores.
    pub io_threads: u64,
    /// The disks have read and synced, and written what the page cache had for them; of several the mean.
    pub disk: u64,
}
