//! Topic configs that count in a trial's digest, and take space in a metadata record, only when they are set.
//!
//! A trial that does not set them thus has the same digest and message sizes as if these configs did not exist.

use core::hash::{Hash, Hasher};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::TopicConfig;

/// The values of the optional topic configs.
#[derive(PartialEq, Hash, Serialize, Deserialize)]
pub(crate) struct OptionalConfigs {
    max_decompressed_message_bytes: u32,
    errors_deadletterqueue_group_enable: bool,
}

impl OptionalConfigs {
    fn of(config: &TopicConfig) -> OptionalConfigs {
        OptionalConfigs {
            max_decompressed_message_bytes: config.max_decompressed_message_bytes,
            errors_deadletterqueue_group_enable: config.errors_deadletterqueue_group_enable,
        }
    }

    /// `None` if all have their defaults.
    pub fn if_set(config: &TopicConfig) -> Option<OptionalConfigs> {
        Some(OptionalConfigs::of(config)).filter(|values| *values != OptionalConfigs::default())
    }

    pub fn apply(self, config: &mut TopicConfig) {
        config.max_decompressed_message_bytes = self.max_decompressed_message_bytes;
        config.errors_deadletterqueue_group_enable = self.errors_deadletterqueue_group_enable;
    }
}

impl Default for OptionalConfigs {
    fn default() -> OptionalConfigs {
        OptionalConfigs::of(&TopicConfig::default())
    }
}

impl Hash for TopicConfig {
    fn hash<H: Hasher>(&self, state: &mut H) {
        macro_rules! hash {
            ($($field:ident)*) => {
                let TopicConfig {
                    $($field,)* max_decompressed_message_bytes: _, errors_deadletterqueue_group_enable: _
                } = self;
                $($field.hash(state);)*
            };
        }
        hash! {
            min_insync_replicas segment_bytes segment_index_bytes index_interval_bytes segment_ms segment_jitter_ms
            retention_ms retention_bytes file_delete_delay_ms cleanup_policy min_cleanable_dirty_ratio
            delete_retention_ms min_compaction_lag_ms max_compaction_lag_ms message_timestamp_type
            message_timestamp_before_max_ms message_timestamp_after_max_ms flush_messages flush_ms compression_type
            max_message_bytes unclean_leader_election_enable
        }
        if let Some(values) = OptionalConfigs::if_set(self) {
            values.hash(state);
        }
    }
}

/// Writes the value in text formats only. A metadata record has [`OptionalConfigs`] at its end instead.
pub(super) fn serialize<T: Serialize, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
    if serializer.is_human_readable() {
        value.serialize(serializer)
    } else {
        serializer.serialize_unit()
    }
}

pub(super) fn deserialize<'de, T, D>(deserializer: D) -> Result<T, D::Error>
where
    T: Deserialize<'de> + Default,
    D: Deserializer<'de>,
{
    if deserializer.is_human_readable() {
        T::deserialize(deserializer)
    } else {
        <()>::deserialize(deserializer).map(|()| T::default())
    }
}
