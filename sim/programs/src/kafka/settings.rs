//! Converts settings to the key-value text that Kafka reads.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::Value;

/// The settings whose values differ from those in `defaults`.
pub(crate) fn changed<T: Serialize>(config: &T, defaults: &T) -> BTreeMap<String, String> {
    let [config, defaults] =
        [config, defaults].map(|all| serde_json::to_value(all).expect("settings are plain values"));
    let entries = config.as_object().into_iter().flatten();
    let changed = entries.filter(|(key, value)| **value != defaults[key.as_str()] && !value.is_null());
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    changed.map(|(key, value)| (key.clone(), text(value))).collect()
}

/// Formats `settings` as a Java properties file. Values are escaped, since the file is read as Latin-1, and a zone or a
/// path may contain any character.
pub(crate) fn properties(settings: &BTreeMap<String, String>) -> String {
    let mut text = String::new();
    for (key, value) in settings {
        text += &format!("{key}=");
        for unit in value.encode_utf16() {
            match u8::try_from(unit) {
                Ok(byte) if byte.is_ascii_graphic() && byte != b'\\' => text.push(byte.into()),
                _ => text += &format!("\\u{unit:04x}"),
            }
        }
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use broker_core::config::BrokerConfig;

    use super::*;

    #[test]
    fn only_changed_settings_are_written_and_values_stay_values() {
        let config = BrokerConfig {
            broker_rack: Some("z\u{fc}rich\nlog.dirs=\\".to_owned()),
            replica_lag_time_max_ms: 5_000,
            ..BrokerConfig::default()
        };
        assert_eq!(
            properties(&changed(&config, &BrokerConfig::default())),
            "broker.rack=z\\u00fcrich\\u000alog.dirs=\\u005c\nreplica.lag.time.max.ms=5000\n"
        );
    }
}
