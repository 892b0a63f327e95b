//! Built-in hardware and network profiles.
//!
//! Each device figure has its source next to it. The CPU time of Produce and Fetch was measured on Kafka
//! (`tests/kafka/costs`), and is used unscaled. The other values are *fitted*: tuned once per machine, so that the
//! simulation reproduces the results that `scenarios/benchmarks/published.csv` marks as fitted.

use core::time::Duration;

use super::hardware::{Hardware, Network, PROFILES};

/// A machine, and the network between machines of its kind.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Profile {
    pub hardware: Hardware,
    /// The latencies between two such machines.
    pub network: Network,
}

impl Profile {
    /// The profiles' names in a scenario file.
    pub const NAMES: &[&str] = PROFILES;

    pub fn named(name: &str) -> Option<Profile> {
        match name {
            "linkedin-2014" => Some(linkedin_2014()),
            "i3en.2xlarge" => Some(i3en_2xlarge()),
            "m5.xlarge" => Some(m5_xlarge()),
            "laptop" => Some(laptop()),
            _ => None,
        }
    }
}

/// A broker of "Benchmarking Apache Kafka: 2 Million Writes Per Second (On Three Cheap Machines)" (J. Kreps, LinkedIn 2014):
/// Xeon of 2.5 GHz with 6 cores, 32 GB, six SATA disks of 7200 rpm, 1 Gbit/s.
fn linkedin_2014() -> Profile {
    Profile {
        hardware: Hardware {
            cores: Some(6),
            cpu_per_request: micros(30),
            // Fitted to the result for 1 producer with acks=all. Kafka 0.8 checksummed and copied each message
            // separately.
            cpu_per_byte_ns: 12.0,
            kafka_cpu_factor: Some(1.0),
            // Fitted to the result for 1 producer with acks=1.
            cpu_per_sent_record: nanos(1_240),
            // The benchmark's consumer was limited by its network card, so no CPU cost can be derived from it.
            cpu_per_read_record: Duration::ZERO,
            // 1 Gbit/s, with a TCP payload of 1448 in every 1538 bytes.
            nic_bytes_per_sec: 117_500_000,
            nic_is_shared: true,
            disks: 6,
            // Published: sequential writes to all six disks reach 822 MB/s.
            disk_bytes_per_sec: 137_000_000,
            // Benchmarks do not fill their disks.
            disk_size: None,
            disk_price: None,
            // Linux: `vm.dirty_ratio` is 20 % of the memory.
            dirty_limit: Some(6_400_000_000),
            page_cache: Some(32_000_000_000),
            // Half a rotation (4.2 ms) plus a mean seek (8.5 ms).
            fsync: micros(12_700),
            fsync_p99: None,
            // Fitted to the p99.9 of the end-to-end latency.
            stall_every: Some(micros(2_400_000)),
            stall: micros(4_200),
        },
        // Fitted to the p50 and p99 of the end-to-end latency. Includes time in the kernels and the clients' threads.
        network: Network {
            latency_min: micros(175),
            latency_mean: micros(310),
        },
    }
}

/// A broker of "Benchmarking Apache Kafka, Apache Pulsar, and RabbitMQ: Which is the Fastest?" (Confluent 2020): 8 virtual cores,
/// 64 GB, two NVMe disks, up to 25 Gbit/s.
fn i3en_2xlarge() -> Profile {
    Profile {
        hardware: Hardware {
            cores: Some(8),
            // Assumed. Applies to clients, and to requests other than Produce and Fetch.
            cpu_per_request: micros(30),
            cpu_per_byte_ns: 0.0,
            kafka_cpu_factor: Some(1.0),
            // Assumed: upper bounds, from the rates that the clients reached.
            cpu_per_sent_record: nanos(1_000),
            cpu_per_read_record: nanos(2_000),
            // 25 Gbit/s, with a TCP payload of 1448 in every 1538 bytes.
            nic_bytes_per_sec: 2_940_000_000,
            nic_is_shared: true,
            disks: 2,
            // Measured by StreamNative on the same machines.
            disk_bytes_per_sec: 328_000_000,
            // Benchmarks do not fill their disks.
            disk_size: None,
            disk_price: None,
            // Linux: `vm.dirty_ratio` is 20 % of the memory.
            dirty_limit: Some(12_800_000_000),
            page_cache: Some(64_000_000_000),
            // Fitted to the publish latency with an fsync per batch. Such disks reportedly take 10 to 100 µs, and
            // StreamNative measured a p99 of 1 to 6 ms.
            fsync: micros(40),
            fsync_p99: Some(micros(1_600)),
            // Fitted to the p99.9 and p99.99 of the publish latency. Kafka's documentation (`ops.html`) reports similar
            // pauses for a large cluster: less than one garbage collection per second, and 21 ms at p90.
            stall_every: Some(micros(10_000_000)),
            stall: micros(6_000),
        },
        // Fitted to the publish latency at 200,000 records per second.
        network: Network {
            latency_min: micros(45),
            latency_mean: micros(145),
        },
    }
}

/// A typical cloud node (AWS m5.xlarge) with a default gp3 network disk: 4 virtual cores, 16 GB. Kafka's CPU costs are
/// assumed to equal those on an i3en.2xlarge.
fn m5_xlarge() -> Profile {
    let Profile { hardware, network } = i3en_2xlarge();
    Profile {
        hardware: Hardware {
            cores: Some(4),
            // AWS's baseline bandwidth: 1.25 Gbit/s.
            nic_bytes_per_sec: 147_000_000,
            disks: 1,
            // The gp3 throughput that AWS includes at no extra cost.
            disk_bytes_per_sec: 125_000_000,
            dirty_limit: Some(3_200_000_000),
            page_cache: Some(16_000_000_000),
            // Measured by klite: 2.6 ms. AWS promises single-digit milliseconds.
            fsync: micros(2_600),
            fsync_p99: Some(micros(9_000)),
            ..hardware
        },
        network,
    }
}

/// All nodes on one laptop with 8 cores and 16 GB, each as if it had the laptop to itself. Except for fsync, the
/// figures are typical for such a machine. Kafka's CPU costs are assumed to equal those on an i3en.2xlarge.
fn laptop() -> Profile {
    Profile {
        hardware: Hardware {
            nic_bytes_per_sec: 5_000_000_000,
            disks: 1,
            disk_bytes_per_sec: 2_000_000_000,
            dirty_limit: Some(3_200_000_000),
            page_cache: Some(16_000_000_000),
            // SSDs without power-loss protection have been measured at about 200 synced writes per second.
            fsync: micros(5_000),
            fsync_p99: Some(micros(20_000)),
            ..i3en_2xlarge().hardware
        },
        network: Network {
            latency_min: micros(30),
            latency_mean: micros(60),
        },
    }
}

fn micros(count: u64) -> Duration {
    Duration::from_micros(count)
}

fn nanos(count: u64) -> Duration {
    Duration::from_nanos(count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_has_a_profile() {
        for name in Profile::NAMES {
            let profile = Profile::named(name).unwrap_or_else(|| panic!("{name} has none"));
            assert!(profile.network.latency_min <= profile.network.latency_mean);
            assert!(
                profile
                    .hardware
                    .fsync_p99
                    .is_none_or(|p99| p99 > profile.hardware.fsync)
            );
        }
    }
}
