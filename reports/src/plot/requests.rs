//! The throughput and the latency of HTTP requests.

use super::operations::{Chart, Unit};

pub const CHARTS: &[Chart] = &[
    Chart {
        file: "requests",
        title: "HTTP requests",
        subtitle: "by outcome",
        unit: Unit::RequestsPerSecond,
        lines: |record| record.operations.request_rates(record.bucket_seconds),
    },
    Chart {
        file: "request-latency",
        title: "HTTP latency",
        subtitle: "until a response or a failure",
        unit: Unit::Millis,
        lines: |record| record.operations.request_latencies(),
    },
];
