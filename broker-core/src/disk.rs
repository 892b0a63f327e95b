//! The durability contract between a machine and its disk.
//!
//! - Operations on one file take effect in the order in which they were issued. There is no ordering between files.
//! - A [`DiskOp::Write`] is in the page cache once the host has taken it. It survives a killed process. A power loss
//!   may lose it, keep it, or keep some of its sectors.
//! - A successful [`DiskOp::Sync`] makes all earlier writes to the file durable, and also the entries of its directory:
//!   after a power loss, files written there earlier exist (possibly empty) and removed files do not. A failed sync
//!   guarantees nothing about earlier writes ("fsyncgate"), so the log goes offline.
//! - A file written under the name of a removed file is a different file: a power loss leaves the old one or the new
//!   one, never a mix.
//! - [`DiskOp::Replace`] is atomic, and durable once it has replied: after a power loss the file has all of the old
//!   content or all of the new.
//! - A sector is 512 bytes, and is written atomically.
//!
//! Every failed operation gets a reply. On success, `List`, `Read`, `Sync` and `Replace` get a reply; `Write`,
//! `Truncate`, `Link` and `Remove` do not, since nothing waits for them.

use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;

use bytes::Bytes;

use crate::types::{Offset, PartitionIndex, TopicPartition};

/// The size of an atomic write, in bytes.
pub const SECTOR: u64 = 512;

/// Identifies a disk operation within one machine.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct OpId(pub u64);

/// A file on a node's disk. `Display` gives its path relative to the data directory, and `FromStr` parses that path.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FileName {
    /// `quorum-state`: epoch, vote and leader of the metadata quorum.
    QuorumState,
    /// `replication-offset-checkpoint`: the high watermark of every partition. Only a hint.
    HighWatermarkCheckpoint,
    /// `.kafka_cleanshutdown`: the broker epoch in which the broker last shut down cleanly.
    CleanShutdown,
    /// `<partition>/<base offset, 20 digits>.log`: record batches, one after the other.
    Segment {
        partition: TopicPartition,
        /// The offset of the first record that the segment may hold.
        base_offset: Offset,
    },
    /// `<partition>/<base offset, 20 digits>.index`: the positions of a segment's batches. Only a hint.
    SegmentIndex {
        partition: TopicPartition,
        base_offset: Offset,
    },
    /// `<partition>/log-beginning`: the state that a log retains from its deleted segments.
    LogBeginning { partition: TopicPartition },
    /// `<partition>/<number>.deleted`: a former segment that waits for `file.delete.delay.ms`. Nothing reads it.
    Deleted {
        partition: TopicPartition,
        /// Distinguishes the deleted segments of a log.
        number: u64,
    },
    /// `<partition>/<number>.stray`: a segment of a replica that was unassigned from the broker while the broker was
    /// down. Nothing reads or removes it.
    Stray {
        partition: TopicPartition,
        /// Distinguishes the stray segments of a partition.
        number: u64,
    },
}

impl fmt::Display for FileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FileName::CleanShutdown => f.write_str(".kafka_cleanshutdown"),
            FileName::QuorumState => f.write_str("quorum-state"),
            FileName::HighWatermarkCheckpoint => f.write_str("replication-offset-checkpoint"),
            FileName::Segment { partition, base_offset } => write!(f, "{partition}/{:020}.log", base_offset.0),
            FileName::SegmentIndex { partition, base_offset } => write!(f, "{partition}/{:020}.index", base_offset.0),
            FileName::LogBeginning { partition } => write!(f, "{partition}/log-beginning"),
            FileName::Deleted { partition, number } => write!(f, "{partition}/{number}.deleted"),
            FileName::Stray { partition, number } => write!(f, "{partition}/{number}.stray"),
        }
    }
}

impl fmt::Debug for FileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The path is not one that [`FileName`] writes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("not a file of a broker's data folder")]
pub struct UnknownFile;

impl FromStr for FileName {
    type Err = UnknownFile;

    fn from_str(path: &str) -> Result<FileName, UnknownFile> {
        match path {
            ".kafka_cleanshutdown" => return Ok(FileName::CleanShutdown),
            "quorum-state" => return Ok(FileName::QuorumState),
            "replication-offset-checkpoint" => return Ok(FileName::HighWatermarkCheckpoint),
            _ => {}
        }
        let (folder, file) = path.split_once('/').ok_or(UnknownFile)?;
        let partition = if folder == "__cluster_metadata-0" {
            TopicPartition::CLUSTER_METADATA
        } else {
            let (topic, index) = folder.rsplit_once('-').ok_or(UnknownFile)?;
            TopicPartition {
                topic: topic.parse().map_err(|_| UnknownFile)?,
                partition: PartitionIndex(index.parse().map_err(|_| UnknownFile)?),
            }
        };
        if file == "log-beginning" {
            return Ok(FileName::LogBeginning { partition });
        }
        if let Some(number) = file.strip_suffix(".deleted") {
            let number = number.parse().map_err(|_| UnknownFile)?;
            return Ok(FileName::Deleted { partition, number });
        }
        if let Some(number) = file.strip_suffix(".stray") {
            let number = number.parse().map_err(|_| UnknownFile)?;
            return Ok(FileName::Stray { partition, number });
        }
        let (base, kind) = file.split_once('.').ok_or(UnknownFile)?;
        if base.len() != 20 || !base.bytes().all(|digit| digit.is_ascii_digit()) {
            return Err(UnknownFile);
        }
        let base_offset = Offset(base.parse().map_err(|_| UnknownFile)?);
        match kind {
            "log" => Ok(FileName::Segment { partition, base_offset }),
            "index" => Ok(FileName::SegmentIndex { partition, base_offset }),
            _ => Err(UnknownFile),
        }
    }
}

/// An operation that a machine requests from its disk. Positions and lengths are in bytes.
#[derive(Clone, Debug, Hash)]
pub enum DiskOp {
    /// Lists the files and their lengths. The reply is [`DiskReply::Files`].
    List,
    /// Reads up to `len` bytes from `at`, fewer at the end of the file. The reply is [`DiskReply::Data`].
    Read {
        /// A missing file reads as empty.
        file: FileName,
        at: u64,
        len: u64,
    },
    /// Writes `bytes` at `at`, which is never past the end of the file. Creates the file if needed.
    Write { file: FileName, at: u64, bytes: Bytes },
    /// Makes all earlier writes to the file durable. The reply is [`DiskReply::Done`].
    Sync { file: FileName },
    /// Cuts the file to `len` bytes. Durable with the next `Sync`.
    Truncate {
        file: FileName,
        /// The new length, at most the old one.
        len: u64,
    },
    /// Replaces the whole content, atomically and durably. The reply is [`DiskReply::Done`].
    Replace { file: FileName, bytes: Bytes },
    /// Creates a hard link if the file exists, so that its content stays on disk when the file is removed or replaced.
    /// The link may not survive a power loss until it is synced.
    Link {
        file: FileName,
        /// The name of the link, which must not be in use.
        link: FileName,
    },
    /// Removes the file, if it is there.
    Remove { file: FileName },
}

impl DiskOp {
    /// The file that the operation acts on. `None` for `List`.
    pub fn file(&self) -> Option<FileName> {
        match self {
            DiskOp::List => None,
            DiskOp::Read { file, .. }
            | DiskOp::Write { file, .. }
            | DiskOp::Sync { file }
            | DiskOp::Truncate { file, .. }
            | DiskOp::Replace { file, .. }
            | DiskOp::Link { file, .. }
            | DiskOp::Remove { file } => Some(*file),
        }
    }
}

/// The result of a successful disk operation.
#[derive(Clone, Debug, Hash)]
pub enum DiskReply {
    /// The files and their lengths in bytes, ordered by name.
    Files(Vec<(FileName, u64)>),
    Data(Bytes),
    Done,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, thiserror::Error)]
pub enum DiskError {
    /// The device failed (EIO).
    #[error("input/output error")]
    Io,
    /// No space is left (ENOSPC).
    #[error("no space left on the device")]
    NoSpace,
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;
    use crate::types::TopicId;

    #[test]
    fn paths_read_back() {
        let partition = TopicPartition::new(TopicId(100), 3);
        for (name, path) in [
            (FileName::QuorumState, "quorum-state"),
            (
                FileName::Stray { partition, number: 7 },
                "AAAAAAAAAAAAAAAAAAAAZA-3/7.stray",
            ),
            (FileName::CleanShutdown, ".kafka_cleanshutdown"),
            (FileName::HighWatermarkCheckpoint, "replication-offset-checkpoint"),
            (
                FileName::Deleted {
                    partition: TopicPartition::CLUSTER_METADATA,
                    number: 7,
                },
                "__cluster_metadata-0/7.deleted",
            ),
            (
                FileName::Segment {
                    partition,
                    base_offset: Offset(42),
                },
                "AAAAAAAAAAAAAAAAAAAAZA-3/00000000000000000042.log",
            ),
            (
                FileName::SegmentIndex {
                    partition,
                    base_offset: Offset(42),
                },
                "AAAAAAAAAAAAAAAAAAAAZA-3/00000000000000000042.index",
            ),
            (
                FileName::LogBeginning { partition },
                "AAAAAAAAAAAAAAAAAAAAZA-3/log-beginning",
            ),
            (
                FileName::Segment {
                    partition: TopicPartition::CLUSTER_METADATA,
                    base_offset: Offset(0),
                },
                "__cluster_metadata-0/00000000000000000000.log",
            ),
        ] {
            assert_eq!(name.to_string(), path);
            assert_eq!(path.parse(), Ok(name));
        }
        for path in [
            "",
            "x",
            "AAAAAAAAAAAAAAAAAAAAZA-0/1.log",
            "AAAAAAAAAAAAAAAAAAAAZA-0/00000000000000000042.timeindex",
            "-0/00000000000000000042.log",
            "AAAAAAAAAAAAAAAAAAAAZA-0/0000000000000000004x.log",
        ] {
            assert_eq!(path.parse::<FileName>(), Err(UnknownFile), "{path}");
        }
    }
}
