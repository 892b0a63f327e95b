//! What the nodes run on: the costs of their hardware, and machines whose costs are known.

use core::time::Duration;

/// Costs of one node's hardware.
///
/// What is `None` or no time is left out of the simulation: without any of these a node works on one message after the
/// other, its network card passes one after the other, and a write waits for the disk.
#[derive(Clone, PartialEq, Debug)]
pub struct Hardware {
    /// CPU time of one request or response.
    pub cpu_per_request: Duration,
    /// CPU time of each byte in it, in nanoseconds.
    pub cpu_per_byte_ns: f64,
    /// How many messages a server works on at a time; of the requests of one connection it takes one after the other, as
    /// Kafka's `SocketServer` does.
    pub cores: Option<u32>,
    /// Time that a load takes to hand a record to its producer.
    pub cpu_per_sent_record: Duration,
    /// Time that a plain consumer takes to get a record from its library.
    pub cpu_per_read_record: Duration,
    /// NIC bandwidth in bytes a second, each way.
    pub nic_bytes_per_sec: u64,
    /// Whether connections share the network cards, as TCP's streams do.
    pub nic_is_shared: bool,
    /// How many disks it has; each partition lies on one of them.
    pub disks: u32,
    /// Bandwidth of each disk in bytes a second.
    pub disk_bytes_per_sec: u64,
    /// How many bytes of files there is room for on all disks together; none if there is always more.
    pub disk_size: Option<u64>,
    /// What a GB of disk costs for a month, in any currency; `trial capacity` reckons with it.
    pub disk_price: Option<f64>,
    /// How many written bytes the page cache takes before writers wait for the disk.
    pub dirty_limit: Option<u64>,
    /// The time of one fsync besides the bytes it has to write; with `fsync_p99` its median.
    pub fsync: Duration,
    /// The time that one fsync of a hundred exceeds; the times are log-normally distributed.
    pub fsync_p99: Option<Duration>,
    /// The mean time between two moments at which a process is paused: garbage collection, a neighbour on the machine.
    pub stall_every: Option<Duration>,
    /// The median time for which it does; one of a hundred lasts ten times as long.
    pub stall: Duration,
}
