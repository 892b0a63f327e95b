//! Tables of Kafka that the core has too. A rule that used the core's tables would share their mistakes.

use broker_core::config::TopicCompression;
use broker_core::protocol::ErrorCode;

/// Whether the exception of an error code is a `RetriableException` (`Errors.java`).
pub(crate) fn is_retriable(error: ErrorCode) -> bool {
    matches!(
        error as i16,
        2 | 3 | 5..=7 | 9 | 13..=16 | 19 | 20 | 41 | 51 | 56 | 70..=72 | 74 | 75 | 78 | 80 | 83 | 84 | 88 | 89 | 100
    )
}

/// The codec id in the attributes of a topic's batches, unless the producer chooses it.
pub(crate) fn codec_id(compression: TopicCompression) -> Option<i16> {
    match compression {
        TopicCompression::Producer => None,
        TopicCompression::Uncompressed => Some(0),
        TopicCompression::Gzip => Some(1),
        TopicCompression::Snappy => Some(2),
        TopicCompression::Lz4 => Some(3),
        TopicCompression::Zstd => Some(4),
    }
}

/// The topic config for which a broker config is the default, if a topic has one of that name
/// (`ServerTopicConfigSynonyms`).
pub(crate) fn topic_key(broker_key: &str) -> &str {
    match broker_key {
        "log.cleaner.min.cleanable.ratio" => "min.cleanable.dirty.ratio",
        "log.flush.interval.messages" => "flush.messages",
        "log.flush.interval.ms" => "flush.ms",
        "log.index.size.max.bytes" => "segment.index.bytes",
        "log.roll.jitter.ms" => "segment.jitter.ms",
        "log.roll.ms" => "segment.ms",
        "log.segment.delete.delay.ms" => "file.delete.delay.ms",
        "message.max.bytes" => "max.message.bytes",
        key => key.trim_start_matches("log.").trim_start_matches("cleaner."),
    }
}
