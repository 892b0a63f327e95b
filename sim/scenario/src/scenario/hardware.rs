//! `[cluster.hardware]` and `[cluster.network]`: what the nodes run on.

use core::time::Duration;

use crate::toml_file::section::section;

/// The names of the built-in hardware profiles.
pub(super) const PROFILES: &[&str] = &["linkedin-2014", "i3en.2xlarge", "m5.xlarge", "laptop"];

section! {
    /// Costs of one node's hardware.
    ///
    /// A cost that is `None` or zero is not simulated. With no optional costs set, a node handles one message at a
    /// time, its network card sends one at a time, and a write waits for the disk.
    pub struct Hardware is HARDWARE {
        name: "cluster.hardware",
        meaning: "costs of one node's hardware",
        rules: &[],
        also: key("profile", Word(PROFILES), Words("none"),
            "a known machine, whose figures are the defaults of the other keys"),
    }

    cpu_per_request: Duration,
        key("cpu_per_request", Duration, Value("\"20us\""), "CPU time of one request or response");
    cpu_per_byte_ns: f64,
        key("cpu_per_byte", Nanoseconds, Value("\"1ns\""),
            "CPU time per byte of a message; may be a fraction of a nanosecond; codecs (`compression.type`) cost \
             extra");
    kafka_cpu_factor: Option<f64>,
        key("kafka_cpu_factor", Number(0.0, 1_000.0), Words("none: Produce and Fetch cost as much as any message"),
            "a broker's CPU time for Produce and Fetch, as a multiple of the time measured on Kafka per request, \
             partition, record and byte. A request costs at least `cpu_per_request`");
    cores: Option<u32>,
        key("cores", Whole(1, 1_024), Words("none: a node works on one message after the other"),
            "how many messages a broker processes at once, with at most one per connection and within its thread \
             limits (`num.network.threads`, `num.io.threads`). If this is set, `cpu_per_byte` does not apply to \
             clients");
    cpu_per_sent_record: Duration,
        key("cpu_per_sent_record", Duration, Value("\"0s\""),
            "time that one of `[[producers]]` takes to send a record, which limits its rate");
    cpu_per_read_record: Duration,
        key("cpu_per_read_record", Duration, Value("\"0s\""),
            "time that one of `[[consumers]]` takes to read a record");
    nic_bytes_per_sec: u64,
        key("nic", Bandwidth, Value("\"125MB/s\""), "bandwidth of the network card, each way");
    nic_is_shared: bool,
        key("shared_nic", Boolean, Value("false"),
            "whether connections share a network card's bandwidth, as with TCP; otherwise messages pass one at a time");
    disk_bytes_per_sec: u64,
        key("disk", Bandwidth, Value("\"200MB/s\""), "bandwidth of a disk");
    disks: u32,
        key("disks", Whole(1, 64), Value("1"),
            "how many disks share a node's I/O; a new partition goes to the disk with the fewest. Faults affect all \
             of them");
    dirty_limit: Option<u64>,
        key("dirty_limit", Bytes(0, u64::MAX), Words("none: writes go at the disk's bandwidth"),
            "how much unwritten data the page cache holds before writers wait (Linux `vm.dirty_ratio`). If it is set, \
             fsyncs do not wait for each other. `slow_disk` slows writers down, but `stuck_disk` does not stop them");
    /// [`Hardware::page_cache_bytes`] applies the default.
    page_cache: Option<u64>,
        key("page_cache", Bytes(0, u64::MAX), Words("five times `dirty_limit`, or none without it"),
            "how much recently written or read data stays in memory. Other data is read from the disk, which delays \
             writes. In addition, the newest `log.tail.cache.bytes` of each partition stay in memory");
    disk_size: Option<u64>,
        key("disk_size", Bytes(1, u64::MAX), Words("no limit"),
            "total disk capacity: a broker that fills it halts, and starts again with more room when all faults are \
             over");
    disk_price: Option<f64>,
        key("disk_price", Number(0.0, f64::MAX), Words("none"),
            "the monthly price of a GB of disk, in any currency, from which `trial capacity` estimates the cost of \
             storage");
    fsync: Duration,
        key("fsync", Duration, Value("\"2ms\""),
            "time of one fsync, in addition to writing its bytes; the median, if `fsync_p99` is set");
    /// Fsync times are log-normally distributed.
    fsync_p99: Option<Duration>,
        key("fsync_p99", PositiveDuration, Words("none: every fsync takes the same time"),
            "99th percentile of fsync time");
    stall_every: Option<Duration>,
        key("stall_every", PositiveDuration, Words("never"),
            "mean time between stalls of a process, such as those caused by garbage collection or a noisy neighbour");
    stall: Duration,
        key("stall", PositiveDuration, Value("\"10ms\""),
            "median time of a stall; one in a hundred lasts ten times as long");
}

impl Hardware {
    /// The size of the page cache. By default, Linux lets a fifth of the available memory be dirty.
    pub fn page_cache_bytes(&self) -> u64 {
        let implied = self.dirty_limit.map(|limit| limit.saturating_mul(5));
        self.page_cache.or(implied).unwrap_or(0)
    }
}

impl Default for Hardware {
    /// A small server with one flash disk and a 1 Gbit/s network card.
    fn default() -> Hardware {
        HARDWARE.defaults(Hardware::read)
    }
}

section! {
    /// The network between nodes.
    pub struct Network is NETWORK { name: "cluster.network", meaning: "the network between nodes", rules: &[] }

    latency_min: Duration,
        key("latency_min", Duration, Value("\"200us\""), "the shortest one-way latency");
    latency_mean: Duration,
        key("latency_mean", Duration, Value("\"500us\""),
            "the mean one-way latency; the excess is exponentially distributed");
}

impl Default for Network {
    /// A network within one data centre.
    fn default() -> Network {
        NETWORK.defaults(Network::read)
    }
}
