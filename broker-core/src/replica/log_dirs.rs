//! DescribeLogDirs.

use super::Replicas;
use crate::protocol::{DescribeLogDirsResponse, ErrorCode};

impl Replicas {
    /// The size of every log, whether this broker leads or follows it.
    pub(crate) fn describe_log_dirs(&self) -> DescribeLogDirsResponse {
        let sizes = self
            .partitions
            .iter()
            .map(|(id, partition)| (id, partition.log().size()));
        DescribeLogDirsResponse {
            error: ErrorCode::None,
            sizes: sizes.collect(),
        }
    }
}
