//! Machines whose figures are known, and the networks between them.
//!
//! What a device does has its source beside it. The CPU time of Produce and Fetch was measured on Kafka
//! (`tests/kafka/costs`), and is used unscaled. The rest is *fitted*, once for each machine, to the figures that
//! `scenarios/benchmarks/published.csv` marks so.

use core::time::Duration;

use super::hardware::{Hardware, Network, PROFILES};

/// A machine, and the network between machines of its kind.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Profile {
    /// What its work costs.
    pub hardware: Hardware,
    /// What messages between two of them suffer.
    pub network: Network,
}

impl Profile {
    /// What they are called in a scenario file.
    pub const NAMES: &[&str] = PROFILES;

    /// The profile of this name.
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
            // Fitted: 1 producer with acks=all. Kafka 0.8 checksummed and copied each message on its own.
            cpu_per_byte_ns: 12.0,
            kafka_cpu_factor: Some(1.0),
            // Fitted: 1 producer with acks=1.
            cpu_per_sent_record: nanos(1_240),
            // The consumer was limited by its network card.
            cpu_per_read_record: Duration::ZERO,
            // 1 Gbit/s, of which TCP has 1448 of 1538 bytes.
            nic_bytes_per_sec: 117_500_000,
            nic_is_shared: true,
            disks: 6,
            // Published: linear writes on all six take 822 MB/s.
            disk_bytes_per_sec: 137_000_000,
            // Benchmarks do not fill their disks.
            disk_size: None,
            disk_price: None,
            // Linux: `vm.dirty_ratio` is 20 % of the memory.
            dirty_limit: Some(6_400_000_000),
            page_cache: Some(32_000_000_000),
            // Half a turn and a mean seek: 4.2 ms and 8.5 ms.
            fsync: micros(12_700),
            fsync_p99: None,
            // Fitted: the p99.9 of the end-to-end latency.
            stall_every: Some(micros(2_400_000)),
            stall: micros(4_200),
        },
        // Fitted: p50 and p99 of the end-to-end latency. It includes the way through kernels and clients' threads.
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
            // Assumed. It applies to clients, and to other requests than Produce and Fetch.
            cpu_per_request: micros(30),
            cpu_per_byte_ns: 0.0,
            kafka_cpu_factor: Some(1.0),
            // Assumed: upper bounds, from the rates that the clients reached.
            cpu_per_sent_record: nanos(1_000),
            cpu_per_read_record: nanos(2_000),
            // 25 Gbit/s, of which TCP has 1448 of 1538 bytes.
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
            // Fitted: the publish latency with an fsync for each batch. Such disks are said to take 10 to 100 µs, and StreamNative
            // measured 1 to 6 ms for one of a hundred.
            fsync: micros(40),
            fsync_p99: Some(micros(1_600)),
            // Fitted: the p99.9 and p99.99 of the publish latency. Kafka's documentation (`ops.html`) has the same for a large
            // cluster: less than one collection a second, 21 ms at the ninetieth percentile.
            stall_every: Some(micros(10_000_000)),
            stall: micros(6_000),
        },
        // Fitted: the publish latency at 200,000 records a second.
        network: Network {
            latency_min: micros(45),
            latency_mean: micros(145),
        },
    }
}

/// A common node of a cloud (AWS m5.xlarge) with a network disk (gp3) as it comes: 4 virtual cores, 16 GB. Kafka's own work is
/// taken to cost what it does on an i3en.2xlarge.
fn m5_xlarge() -> Profile {
    let Profile { hardware, network } = i3en_2xlarge();
    Profile {
        hardware: Hardware {
            cores: Some(4),
            // What AWS grants for long: 1.25 Gbit/s.
            nic_bytes_per_sec: 147_000_000,
            disks: 1,
            // What AWS grants without a surcharge.
            disk_bytes_per_sec: 125_000_000,
            dirty_limit: Some(3_200_000_000),
            page_cache: Some(16_000_000_000),
            // Measured by klite: 2.6 ms. AWS promises milliseconds of one digit.
            fsync: micros(2_600),
            fsync_p99: Some(micros(9_000)),
            ..hardware
        },
        network,
    }
}

/// All nodes on one laptop of 8 cores and 16 GB, each as if it had the laptop to itself. Class figures but for the fsync; Kafka's
/// own work is taken to cost what it does on an i3en.2xlarge.
fn laptop() -> Profile {
    Profile {
        hardware: Hardware {
            nic_bytes_per_sec: 5_000_000_000,
            disks: 1,
            disk_bytes_per_sec: 2_000_000_000,
            dirty_limit: Some(3_200_000_000),
            page_cache: Some(16_000_000_000),
            // Flash disks without a capacitor were seen to take about 200 synced writes a second.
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
