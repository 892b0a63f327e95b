//! Parses the text of a Kafka setting into its value.

use broker_core::config::{AutoOffsetReset, Setting, SettingType};
use toml::Value;

use super::kafka_keys::librdkafka::NEVER;
use super::settings::takes_list;

/// Whether this enables a coordinator's adaptive linger, which only waits for requests already queued. Trial's
/// coordinators have no queue, so it acts like 0.
pub(super) fn is_adaptive_linger(key: &str, text: &str) -> bool {
    text == "-1" && key.ends_with("coordinator.append.linger.ms")
}

/// Parses `text` into the TOML value that the setting's field deserializes from.
pub(super) fn value(setting: &Setting, text: &str) -> Option<Value> {
    let integer = |min: i64, max: u64| {
        let number = text.parse::<i64>().ok();
        let number = number.filter(|number| *number >= min && i128::from(*number) <= i128::from(max));
        number.map(Value::Integer)
    };
    match setting.takes {
        SettingType::Integer(_) if setting.key == "connections.max.idle.ms" && text == "-1" => value(setting, NEVER),
        SettingType::Integer(_) if is_adaptive_linger(setting.key, text) => Some(0.into()),
        SettingType::Integer(max) => integer(0, max),
        SettingType::Limit => integer(-1, u64::MAX),
        SettingType::Ratio => {
            let ratio = text.parse::<f64>().ok().filter(|ratio| (0.0..=1.0).contains(ratio));
            ratio.map(Value::Float)
        }
        SettingType::Boolean => text.to_ascii_lowercase().parse().ok().map(Value::Boolean),
        SettingType::String => Some(text.into()),
        SettingType::Word(_) if text.is_empty() && takes_list(setting) => Some(text.into()),
        SettingType::Word(words) => word(words, text).map(Value::from),
        SettingType::WordOr(words, prefix) => word(words, text).map(Value::from).or_else(|| {
            // Java parses the letters of a duration case-insensitively.
            let reset = format!("{prefix}{}", text.strip_prefix(prefix)?.to_ascii_uppercase());
            reset.parse::<AutoOffsetReset>().is_ok().then(|| reset.into())
        }),
        SettingType::List => Some(items(text).map(assignor).collect::<Vec<_>>().into()),
    }
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// Finds the entry of `words` that equals `text`, ignoring case and spaces around commas.
pub(super) fn word(words: &[&'static str], text: &str) -> Option<&'static str> {
    let text = items(text).collect::<Vec<_>>().join(",");
    words.iter().copied().find(|word| word.eq_ignore_ascii_case(&text))
}

/// Maps an assignor's class name in Java or Python to its protocol name, which Trial uses too.
fn assignor(name: &str) -> &str {
    match name.strip_prefix("org.apache.kafka.clients.consumer.").unwrap_or(name) {
        "RangeAssignor" | "RangePartitionAssignor" => "range",
        "RoundRobinAssignor" | "RoundRobinPartitionAssignor" => "roundrobin",
        "StickyAssignor" | "StickyPartitionAssignor" => "sticky",
        "CooperativeStickyAssignor" => "cooperative-sticky",
        _ => name,
    }
}
