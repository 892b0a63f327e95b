//! Small requests stay cheap to handle, whatever lengths they claim or keys they repeat.

use super::requests::batch;
use super::*;
use crate::{MAX_FIELDS, MAX_KEYS};

const MALFORMED: Outcome = Outcome::Refused(Refusal::Malformed);

/// A request frame with a valid header and the given raw body.
fn raw<Q: Request + Default>(version: i16, body: &[u8]) -> Bytes {
    let full = frame(version, &Q::default());
    let header = full.len() - Q::default().compute_size(version).unwrap();
    [&full[..header], body].concat().into()
}

/// Without the length check in `bounded`, decoding these frames would allocate hundreds of gigabytes and abort.
#[test]
fn an_array_that_claims_a_huge_length_is_malformed() {
    let mut host = Host::new();
    let padding = vec![0; 1 << 20];
    for padding in [&[][..], &padding] {
        for (version, length) in [
            (8, &[0x7f, 0xff, 0xff, 0xff][..]),
            (9, &[0xff, 0xff, 0xff, 0xff, 0x0f]),
            (9, &[0xff, 0xff, 0xff, 0xff, 0xff]),
            // Small varints with redundant bytes, whose last bytes look like a large varint.
            (9, &[0x82, 0x80, 0x80, 0x80, 0x70]),
            (9, &[0x82, 0x80, 0x80, 0x80, 0x80, 0x7f]),
        ] {
            let frame = raw::<kafka::MetadataRequest>(version, &[length, padding].concat());
            assert_eq!(host.exchange(frame), MALFORMED, "{length:x?}");
        }
    }
}

#[test]
fn a_boolean_may_be_any_byte_and_hides_no_length() {
    let mut host = Host::new();
    for boolean in [0x01, 0x80, 0xff] {
        // No groups, the boolean, and the number of tagged fields.
        let plain = host.exchange(raw::<kafka::DescribeGroupsRequest>(5, &[1, boolean, 0]));
        assert!(matches!(plain, Outcome::Response(_)), "{boolean}: {plain:?}");
        for length in [&[0xff, 0xff, 0xff, 0xff, 0x0f][..], &[0x80, 0x80, 0x80, 0x80, 0x0f]] {
            let body = [&[1, boolean], length, &[0; 64]].concat();
            assert_eq!(host.exchange(raw::<kafka::DescribeGroupsRequest>(5, &body)), MALFORMED);
        }
    }
}

#[test]
fn long_byte_strings_pass_and_long_strings_do_not() {
    let (mut host, mut names) = Host::populated();
    // With the batch overhead, these sizes straddle the cap that `bounded` puts on lengths.
    for size in (MAX_FIELDS - 80..MAX_FIELDS - 68).chain([1_000_000]) {
        for version in [8, 9] {
            let records = batch(&[&vec![1; size]]).bytes().clone();
            let response = host.call(version, &names.produce(version, 1, records));
            assert_eq!(response.responses[0].partition_responses[0].error_code, 0, "{size}");
        }
    }
    names.idle = "g".repeat(32_767);
    assert_eq!(host.call(8, &names.fetch_offsets(8)).groups[0].error_code, 0);
    names.idle.push('g');
    assert_eq!(host.exchange(frame(8, &names.fetch_offsets(8))), MALFORMED);
}

#[test]
fn too_many_fields_or_keys_close_the_connection() {
    let (mut host, names) = Host::populated();
    let mut request = names.fetch_offsets(7);
    request.topics.as_mut().unwrap()[0].partition_indexes = vec![0; MAX_FIELDS];
    assert_eq!(host.exchange(frame(7, &request)), MALFORMED);
    for key_type in [0, 1] {
        let request = message!(kafka::FindCoordinatorRequest {
            key_type: key_type,
            coordinator_keys: vec![name("g"); MAX_KEYS + 1],
        });
        assert_eq!(
            host.exchange(frame(4, &request)),
            Outcome::Refused(Refusal::TooManyKeys)
        );
    }
}

#[test]
fn what_is_asked_for_repeatedly_is_answered_once() {
    let (mut host, names) = Host::populated();
    let groups = message!(kafka::DescribeGroupsRequest {
        groups: vec![name(&names.classic); 1_000]
    });
    assert_eq!(host.call(5, &groups).groups.len(), 1);
    let groups = message!(kafka::ConsumerGroupDescribeRequest {
        group_ids: vec![name(&names.modern); 1_000]
    });
    assert_eq!(host.call(1, &groups).groups.len(), 1);

    let mut configs = names.describe_configs(4);
    configs.resources = configs.resources.iter().cycle().take(1_000).cloned().collect();
    assert_eq!(host.call(4, &configs).results.len(), 2);

    let mut offsets = names.fetch_offsets(8);
    offsets.groups[0].topics.as_mut().unwrap()[0].partition_indexes = vec![0; 1_000];
    offsets.groups.resize(1_000, offsets.groups[1].clone());
    let [partitions, all] = &host.call(8, &offsets).groups[..] else {
        panic!("not two groups")
    };
    assert_eq!(partitions.topics[0].partitions.len(), 1);
    assert_eq!(all.error_code, ErrorCode::InvalidRequest as i16);
}

#[test]
fn a_topic_that_is_named_twice_is_not_changed() {
    let (mut host, names) = Host::populated();
    let invalid = [ErrorCode::InvalidRequest as i16];
    let mut topics = names.create_topics();
    topics.topics.extend_from_within(..);
    assert_eq!(
        Vec::from_iter(host.call(7, &topics).topics.iter().map(|it| it.error_code)),
        invalid
    );
    let mut partitions = names.create_partitions(3);
    partitions.topics.extend_from_within(..);
    assert_eq!(
        Vec::from_iter(host.call(3, &partitions).results.iter().map(|it| it.error_code)),
        invalid
    );
    let mut configs = names.alter_config("retention.ms", "1");
    configs.resources.extend_from_within(..);
    assert_eq!(
        Vec::from_iter(host.call(1, &configs).responses.iter().map(|it| it.error_code)),
        invalid
    );
    let catalog = host.context().catalog;
    assert_eq!(
        (catalog.id(&names.new_topic), catalog.partition_count(&names.topic)),
        (None, Some(2))
    );
}

#[test]
fn one_request_creates_at_most_10_000_partitions() {
    let (mut host, names) = Host::populated();
    let refused = ErrorCode::PolicyViolation as i16;
    let mut topics = names.create_topics();
    topics.topics.push(
        topics.topics[0]
            .clone()
            .with_name(name("large"))
            .with_num_partitions(9_999),
    );
    assert_eq!(
        Vec::from_iter(host.call(7, &topics).topics.iter().map(|it| it.error_code)),
        [refused; 2]
    );
    assert_eq!(
        host.call(3, &names.create_partitions(10_003)).results[0].error_code,
        refused
    );
}

#[test]
fn a_message_that_quotes_a_long_value_still_fits() {
    let (mut host, names) = Host::populated();
    let response = host.call(0, &names.alter_config("retention.ms", &"é".repeat(16_383)));
    assert_eq!(response.responses[0].error_code, ErrorCode::InvalidConfig as i16);
}

#[test]
fn a_commit_or_a_subscription_too_large_to_store_is_refused() {
    let (mut host, mut names) = Host::populated();
    let refused = ErrorCode::UnknownServerError as i16;
    let mut join = names.join(9);
    join.protocols[0].metadata = vec![0; 5 << 20].into();
    assert_eq!(host.call(9, &join).error_code, refused);

    // Every offset record repeats the group id, so this commit would write 1.6 GB.
    (names.generation, names.member) = (-1, String::new());
    let mut commit = names.commit(5, &"g".repeat(32_000));
    let partitions = &mut commit.topics[0].partitions;
    partitions.resize(50_000, partitions[0].clone());
    assert_eq!(host.call(5, &commit).topics[0].partitions[0].error_code, refused);
}
