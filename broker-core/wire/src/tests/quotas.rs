//! Dynamic broker configs and client quotas, as administrators and throttled clients see them.

use super::requests::batch;
use super::*;

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const SET: i8 = 0;
const DELETE: i8 = 1;

impl Host {
    fn alter(&mut self, (kind, resource): (i8, &str), operation: i8, key: &str, value: &str) -> i16 {
        let mut request = Names::unknown().alter_config(key, value);
        let changed = &mut request.resources[0];
        (changed.resource_type, changed.resource_name) = (kind, name(resource));
        changed.configs[0].config_operation = operation;
        self.call(1, &request).responses[0].error_code
    }

    /// The value of a config, and its synonyms as `key=value@source`.
    fn describe(&mut self, (kind, resource): (i8, &str), key: &str) -> String {
        let resource = message!(kafka::describe_configs_request::DescribeConfigsResource {
            resource_type: kind,
            resource_name: name(resource),
            configuration_keys: Some(vec![name(key)]),
        });
        let request = message!(kafka::DescribeConfigsRequest {
            resources: vec![resource.clone()],
            include_synonyms: true,
        });
        let response = self.call(4, &request);
        let entry = &response.results[0].configs[0];
        let value = |value: &Option<StrBytes>| value.as_deref().unwrap_or("null").to_owned();
        let synonyms = entry.synonyms.iter();
        let synonyms = synonyms.map(|synonym| format!("{}={}@{}", synonym.name, value(&synonym.value), synonym.source));
        format!("{}: {}", value(&entry.value), synonyms.collect::<Vec<_>>().join(" "))
    }

    fn set_quota(&mut self, (kind, entity): (&str, Option<&str>), key: &str, rate: Option<f64>) -> i16 {
        use kafka::alter_client_quotas_request::{EntityData, EntryData, OpData};
        let request = message!(kafka::AlterClientQuotasRequest {
            entries: vec![message!(EntryData {
                entity: vec![message!(EntityData {
                    entity_type: name(kind),
                    entity_name: entity.map(name),
                })],
                ops: vec![message!(OpData {
                    key: name(key),
                    value: rate.unwrap_or_default(),
                    remove: rate.is_none(),
                })],
            })],
        });
        self.call(1, &request).entries[0].error_code
    }
}

#[test]
fn a_config_comes_from_the_topic_the_broker_the_cluster_or_the_default() {
    let (mut host, names) = Host::populated();
    let topic = (TOPIC, names.topic.as_str());
    let oversized = names.produce(9, 1, batch(&[&[0; 2_000]]).bytes().clone());
    let is_refused = |host: &mut Host| host.call(9, &oversized).responses[0].partition_responses[0].error_code != 0;
    let mut hidden = "message.max.bytes=1048588@5".to_owned();
    for (resource, key, value, source) in [
        ((BROKER, ""), "message.max.bytes", 1_000, 3),
        ((BROKER, "1"), "message.max.bytes", 3_000, 2),
        (topic, "max.message.bytes", 1_500, 1),
    ] {
        assert_eq!(host.alter(resource, SET, key, &value.to_string()), 0);
        hidden = format!("{key}={value}@{source} {hidden}");
        assert_eq!(host.describe(topic, "max.message.bytes"), format!("{value}: {hidden}"));
        assert_eq!(is_refused(&mut host), value < 2_000, "{resource:?}");
    }
    assert_eq!(
        host.describe((BROKER, ""), "message.max.bytes"),
        "1000: message.max.bytes=1000@3"
    );
    assert_eq!(host.alter(topic, DELETE, "max.message.bytes", ""), 0);
    assert!(!is_refused(&mut host));
    assert_eq!(host.alter((BROKER, "1"), DELETE, "message.max.bytes", ""), 0);
    assert!(is_refused(&mut host));
}

#[test]
fn broker_configs_are_refused_as_kafka_refuses_them() {
    let mut host = Host::new();
    for (resource, operation, key, error) in [
        ("1", SET, "replica.lag.time.max.ms", ErrorCode::InvalidRequest),
        ("2", SET, "log.retention.ms", ErrorCode::InvalidRequest),
        ("1", SET, "min.insync.replicas", ErrorCode::InvalidConfig),
        ("", DELETE, "min.insync.replicas", ErrorCode::InvalidConfig),
        ("", SET, "min.insync.replicas", ErrorCode::None),
        (
            "1",
            SET,
            "replica.alter.log.dirs.io.max.bytes.per.second",
            ErrorCode::None,
        ),
    ] {
        assert_eq!(
            host.alter((BROKER, resource), operation, key, "2"),
            error as i16,
            "{resource:?} {key}"
        );
    }
}

#[test]
fn quotas_are_set_listed_and_removed() {
    let mut host = Host::new();
    let invalid = ErrorCode::InvalidRequest as i16;
    for (entity, key, rate, error) in [
        (("user", None), "producer_byte_rate", Some(100.0), 0),
        (("user", Some("ann")), "consumer_byte_rate", Some(200.0), 0),
        (("client-id", Some("app")), "consumer_byte_rate", Some(300.0), 0),
        (("client-id", Some("app")), "consumer_byte_rate", None, 0),
        (("user", Some("")), "consumer_byte_rate", Some(1.0), invalid),
        (("user", None), "consumer_byte_rate", Some(0.0), invalid),
        (("user", None), "consumer_byte_rate", Some(1.5), invalid),
        (("user", None), "request_percentage", Some(1.0), invalid),
    ] {
        assert_eq!(host.set_quota(entity, key, rate), error, "{entity:?} {key} {rate:?}");
    }
    // Each case is an entity type, a match type, a name, and the expected rates.
    for (kind, match_type, entity, expected) in [
        ("user", 0, Some("ann"), &[200.0][..]),
        ("user", 1, None, &[100.0]),
        ("user", 2, None, &[100.0, 200.0]),
        ("client-id", 2, None, &[]),
    ] {
        let request = message!(kafka::DescribeClientQuotasRequest {
            components: vec![message!(kafka::describe_client_quotas_request::ComponentData {
                entity_type: name(kind),
                match_type: match_type,
                _match: entity.map(name),
            })],
        });
        let entries = host.call(1, &request).entries.unwrap();
        let rates: Vec<f64> = entries.iter().map(|entry| entry.values[0].value).collect();
        assert_eq!(rates, expected, "{kind} {match_type}");
    }
}

#[test]
fn a_throttled_produce_is_written_and_its_connection_is_not_read() {
    let (mut host, names) = Host::populated();
    assert_eq!(
        host.set_quota(("client-id", Some("app")), "producer_byte_rate", Some(100.0)),
        0
    );
    // The first ten seconds' worth of quota is not throttled. The excess needs a little over ten more seconds.
    let response = host.call(9, &names.produce(9, 1, batch(&[&[0; 2_000]]).bytes().clone()));
    assert_eq!(response.responses[0].partition_responses[0].base_offset, 2);
    assert!((10_000..13_000).contains(&response.throttle_time_ms), "{response:?}");
    assert_eq!(host.exchange(names.sample(ApiKey::Metadata, 9).frame), Outcome::Waiting);
}

#[test]
fn a_throttled_fetch_is_empty_and_does_not_count() {
    let (mut host, names) = Host::populated();
    assert_eq!(
        host.set_quota(("user", Some("ANONYMOUS")), "consumer_byte_rate", Some(10.0)),
        0
    );
    let throttle_times = [(); 2].map(|()| {
        let response = host.call(12, &names.fetch(12));
        assert_eq!((response.responses.len(), response.session_id), (0, 0));
        // This request times out on the muted connection, so the host opens a new connection.
        assert_eq!(host.exchange(names.sample(ApiKey::Metadata, 9).frame), Outcome::Waiting);
        response.throttle_time_ms
    });
    assert!(
        (1..=throttle_times[0]).contains(&throttle_times[1]),
        "{throttle_times:?}"
    );
}
