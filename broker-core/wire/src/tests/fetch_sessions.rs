//! Fetch sessions in the Fetch versions that identify topics by name.

use super::*;

const BY_NAME: i16 = 12;
const EVICTED: i16 = ErrorCode::FetchSessionIdNotFound as i16;

/// Opens a fetch session at the end of the topic. Returns the next incremental request, which lists no partitions.
fn open(host: &mut Host, names: &Names) -> kafka::FetchRequest {
    let mut request = names.fetch(BY_NAME);
    request.topics[0].partitions[0].fetch_offset = 2;
    let session = host.call(BY_NAME, &request).session_id;
    assert_ne!(session, 0);
    request.topics.clear();
    request.with_session_id(session).with_session_epoch(1)
}

#[test]
fn a_session_remembers_its_partitions() {
    let (mut host, names) = Host::populated();
    let next = open(&mut host, &names);
    host.call(9, &names.produce(9, -1, requests::batch(&[b"c"]).bytes().clone()));
    let topic = host.call(BY_NAME, &next).responses.remove(0);
    assert_eq!(topic.topic.as_str(), names.topic);
    assert_eq!(topic.partitions[0].high_watermark, 3);
}

#[test]
fn a_session_is_evicted_when_its_topic_is_recreated() {
    let (mut host, mut names) = Host::populated();
    let next = open(&mut host, &names);
    let deletion = kafka::DeleteTopicsRequest::default().with_topic_names(vec![name(&names.topic)]);
    host.call(5, &deletion.with_timeout_ms(1_000));
    names.new_topic.clone_from(&names.topic);
    host.call(7, &names.create_topics());
    assert_eq!(host.call(BY_NAME, &next).error_code, EVICTED);
    let topic = host.call(BY_NAME, &names.fetch(BY_NAME)).responses.remove(0);
    assert_eq!(topic.partitions[0].high_watermark, 0);
}

#[test]
fn no_session_drops_an_unknown_topic_silently() {
    let (mut host, names) = Host::populated();
    let mut full = names.fetch(BY_NAME);
    full.topics.extend(Names::unknown().fetch(BY_NAME).topics);
    assert_eq!(host.call(BY_NAME, &full).session_id, 0);
    let next = open(&mut host, &names).with_topics(full.topics);
    assert_eq!(host.call(BY_NAME, &next).error_code, EVICTED);
}
