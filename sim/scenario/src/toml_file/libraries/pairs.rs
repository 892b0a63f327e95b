//! Settings that a library only accepts together with a companion setting. A resolved config does not record which
//! values were set explicitly, so these rules are checked on the TOML table. Tables that Trial writes get the
//! companions added.

use core::time::Duration;

use broker_core::config::{Library, millis};
use reports::units;
use toml::{Table, Value};

use super::{Given, title};
use crate::toml_file::settings::{Client, KafkaSettings};

const FRANZ_GO_IN_FLIGHT: &str = "MaxProduceRequestsInflightPerBroker";
/// franz-go's default of `MetadataMinAge`.
const METADATA_MIN_AGE: Duration = Duration::from_secs(5);
/// librdkafka's default of `message.max.bytes`.
const MESSAGE_MAX_BYTES: i64 = 1_000_000;

/// The `given` settings that the library would reject, as (setting name, message, hint). `texts` holds all entries of
/// the table, and `config` is the resolved config.
pub(crate) fn refusals_of_table<'a>(
    library: Library,
    given: &[Given<'a>],
    texts: &[(&str, &str)],
    config: &Table,
) -> Vec<(&'a str, String, String)> {
    let is_given = |key: &str| given.iter().any(|setting| setting.key == key);
    let text = |name: &str| texts.iter().find(|(other, _)| *other == name).map(|(_, text)| *text);
    let refusal = |setting: &Given<'a>| {
        let value = setting.value.as_integer()?;
        let hint = match (library, setting.key) {
            (Library::FranzGo, "max.in.flight.requests.per.connection") => {
                let is_idempotent = config["enable.idempotence"] == Value::Boolean(true);
                (is_idempotent && value != 1).then(|| "remove it, or set `DisableIdempotentWrite = true`".to_owned())
            }
            // kafka-go's `Reader` rejects `MinBytes` above `MaxBytes`, and an unset `MaxBytes` counts as 0 in that
            // check.
            (Library::KafkaGo, "fetch.min.bytes") => (value > 0 && !is_given("max.partition.fetch.bytes"))
                .then(|| format!("set `MaxBytes` too, to at least {value}")),
            (Library::FranzGo, "metadata.max.age.ms") if !config.contains_key("trial.metadata.backoff.ms") => {
                let min = text("MetadataMinAge").map_or(Ok(METADATA_MIN_AGE), units::duration);
                let min = min
                    .ok()
                    .filter(|min| i64::try_from(min.as_millis()).is_ok_and(|min| value < min));
                min.map(|min| format!("at least `MetadataMinAge`, which is {}", units::show_duration(min)))
            }
            (Library::Librdkafka, "fetch.max.bytes") => {
                let explicit = text("message.max.bytes").and_then(|text| text.parse().ok());
                let min = explicit.unwrap_or(MESSAGE_MAX_BYTES);
                (value < min).then(|| format!("at least `message.max.bytes`, which is {min}"))
            }
            (Library::Librdkafka, "request.timeout.ms") if config.contains_key("transactional.id") => {
                let max = config["transaction.timeout.ms"].as_integer()? + 100;
                (value > max).then(|| format!("at most `transaction.timeout.ms` + 100 = {max}"))
            }
            _ => None,
        }?;
        let message = format!("{} refuses this `{}`", title(library), setting.name);
        Some((setting.name, message, hint))
    };
    given.iter().filter_map(refusal).collect()
}

/// The extra setting that must accompany `settings` for the library to accept them and produce `config`.
pub(super) fn companion<T: KafkaSettings>(config: &T, settings: &[(&str, Value)]) -> Option<(&'static str, Value)> {
    let has = |name: &str| settings.iter().any(|(other, _)| *other == name);
    match config.as_client()? {
        Client::Producer(config) => {
            (config.enable_idempotence && has(FRANZ_GO_IN_FLIGHT)).then(|| (FRANZ_GO_IN_FLIGHT, 1.into()))
        }
        Client::Consumer(config) if has("MinBytes") && !has("MaxBytes") => {
            Some(("MaxBytes", i64::from(config.max_partition_fetch_bytes).into()))
        }
        Client::Consumer(config) if has("MetadataMaxAge") => {
            let age = millis(config.metadata_max_age_ms);
            (age < METADATA_MIN_AGE).then(|| ("MetadataMinAge", units::show_duration(age).into()))
        }
        Client::Consumer(config) => {
            let bytes = i64::from(config.fetch_max_bytes);
            let is_small = config.trial_client == Library::Librdkafka && bytes < MESSAGE_MAX_BYTES;
            (is_small && has("fetch.max.bytes")).then(|| ("message.max.bytes", bytes.into()))
        }
    }
}
