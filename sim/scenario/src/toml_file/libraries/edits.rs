//! Setters for producer settings that depend on each other. Each also adjusts the settings that would conflict.

use broker_core::config::{AcksSetting, Library, ProducerConfig};

/// Idempotence needs `acks=all`, so any other value turns it off.
pub fn set_acks(config: &mut ProducerConfig, acks: AcksSetting) {
    config.acks = acks;
    config.enable_idempotence &= acks == AcksSetting::All;
}

/// Idempotence needs retries, so 0 turns it off.
pub fn set_retries(config: &mut ProducerConfig, retries: u32) {
    config.retries = retries;
    config.enable_idempotence &= retries > 0;
}

/// Turning idempotence on also sets `acks=all`, allows retries, and limits the requests in flight.
pub fn set_idempotence(config: &mut ProducerConfig, is_on: bool) {
    config.enable_idempotence = is_on;
    if is_on {
        // sarama allows an idempotent producer only one request in flight.
        let limit = if config.trial_client == Library::Sarama { 1 } else { 5 };
        config.acks = AcksSetting::All;
        config.max_in_flight_requests_per_connection = config.max_in_flight_requests_per_connection.min(limit);
        if config.retries == 0 {
            config.retries = ProducerConfig::default().retries;
        }
    }
}
