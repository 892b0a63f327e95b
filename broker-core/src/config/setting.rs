//! Descriptions of settings and their types, for help texts and schema validation.

use alloc::string::String;
use alloc::vec::Vec;

use serde::de::{DeserializeOwned, IntoDeserializer};

use super::{
    AcknowledgementMode, AcksSetting, AcquireMode, AutoOffsetReset, CleanupPolicy, GroupProtocol, IsolationLevel,
    Library, Limit, MigrationPolicy, Partitioner, Ratio, ReplicaSelector, TopicCompression,
};
use crate::types::{Compression, TimestampType};

/// The description of one Kafka setting.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Setting {
    pub key: &'static str,
    /// The type of the setting's value.
    pub takes: SettingType,
    /// The help text.
    pub meaning: &'static str,
}

/// The type of a setting's value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SettingType {
    /// An integer from 0 to this maximum.
    Integer(u64),
    /// A non-negative integer, or -1 for no limit.
    Limit,
    /// A number from 0 to 1.
    Ratio,
    /// `true` or `false`.
    Boolean,
    /// Any string.
    String,
    /// One of these words.
    Word(&'static [&'static str]),
    /// One of the listed words, or any string with the given prefix.
    WordOr(&'static [&'static str], &'static str),
    /// A list of strings.
    List,
}

/// A Rust type that can hold a setting.
pub(super) trait Typed {
    const TYPE: SettingType;
}

/// Parses a value from its text in a Kafka configuration.
pub(super) fn parse<T: Typed + DeserializeOwned>(text: &str) -> Option<T> {
    fn from<'de, T: DeserializeOwned>(value: impl IntoDeserializer<'de>) -> Option<T> {
        T::deserialize(value.into_deserializer()).ok()
    }
    match T::TYPE {
        SettingType::Integer(_) | SettingType::Limit => from(text.parse::<i64>().ok()?),
        SettingType::Ratio => from(text.parse::<f64>().ok()?),
        SettingType::Boolean => from(text.to_ascii_lowercase().parse::<bool>().ok()?),
        SettingType::Word(_) | SettingType::WordOr(..) => from(text.replace(' ', "")),
        SettingType::String => from(text),
        SettingType::List => from(text.split(',').map(str::trim).collect::<Vec<_>>()),
    }
}

impl Typed for u16 {
    const TYPE: SettingType = SettingType::Integer(u16::MAX as u64);
}

impl Typed for u32 {
    const TYPE: SettingType = SettingType::Integer(u32::MAX as u64);
}

impl Typed for u64 {
    const TYPE: SettingType = SettingType::Integer(i64::MAX as u64);
}

impl Typed for Option<u64> {
    const TYPE: SettingType = u64::TYPE;
}

impl Typed for Limit {
    const TYPE: SettingType = SettingType::Limit;
}

impl Typed for Option<Limit> {
    const TYPE: SettingType = SettingType::Limit;
}

impl Typed for Ratio {
    const TYPE: SettingType = SettingType::Ratio;
}

impl Typed for CleanupPolicy {
    const TYPE: SettingType = SettingType::Word(&["delete", "compact", "compact,delete", "delete,compact"]);
}

impl Typed for TimestampType {
    const TYPE: SettingType = SettingType::Word(&["CreateTime", "LogAppendTime"]);
}

impl Typed for Compression {
    const TYPE: SettingType = SettingType::Word(&["none", "gzip", "snappy", "lz4", "zstd"]);
}

impl Typed for Library {
    const TYPE: SettingType = SettingType::Word(Library::NAMES);
}

impl Typed for Partitioner {
    const TYPE: SettingType = SettingType::Word(&["murmur2", "crc32", "fnv1a"]);
}

impl Typed for TopicCompression {
    const TYPE: SettingType = SettingType::Word(&["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"]);
}

impl Typed for Option<ReplicaSelector> {
    const TYPE: SettingType = SettingType::Word(&["org.apache.kafka.common.replica.RackAwareReplicaSelector"]);
}

impl Typed for bool {
    const TYPE: SettingType = SettingType::Boolean;
}

impl Typed for String {
    const TYPE: SettingType = SettingType::String;
}

impl Typed for Option<String> {
    const TYPE: SettingType = SettingType::String;
}

impl Typed for Vec<String> {
    const TYPE: SettingType = SettingType::List;
}

impl Typed for AcksSetting {
    const TYPE: SettingType = SettingType::Word(&["all", "0", "1", "-1"]);
}

impl Typed for MigrationPolicy {
    const TYPE: SettingType = SettingType::Word(&["disabled", "downgrade", "upgrade", "bidirectional"]);
}

impl Typed for AcknowledgementMode {
    const TYPE: SettingType = SettingType::Word(&["implicit", "explicit"]);
}

impl Typed for AcquireMode {
    const TYPE: SettingType = SettingType::Word(&["batch_optimized", "record_limit"]);
}

impl Typed for GroupProtocol {
    const TYPE: SettingType = SettingType::Word(&["classic", "consumer"]);
}

impl Typed for IsolationLevel {
    const TYPE: SettingType = SettingType::Word(&["read_uncommitted", "read_committed"]);
}

impl Typed for AutoOffsetReset {
    const TYPE: SettingType = SettingType::WordOr(&["earliest", "latest", "none"], "by_duration:");
}
