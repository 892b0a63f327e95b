//! Dead letters, and the ways in which a record is archived without one.

use alloc::string::String;

use super::*;

const ENABLED: (&str, &str) = ("errors.deadletterqueue.group.enable", "true");
const TOPIC_KEY: &str = "errors.deadletterqueue.topic.name";
const TOPIC: &str = "dlq.jobs";

impl Queue {
    fn with_dead_letter_topic(topic_configs: &[(&str, &str)]) -> Queue {
        let copies = ("errors.deadletterqueue.copy.record.enable", "true");
        let limit = ("share.delivery.count.limit", "2");
        let mut queue = Queue::new(config(), &[EARLIEST, (TOPIC_KEY, TOPIC), copies, limit]);
        queue.cluster.create_topic(TOPIC);
        queue.configure(ConfigResource::Topic, TOPIC, topic_configs);
        queue
    }

    fn reject_one(&mut self) {
        self.produce(&["poison"]);
        let (offset, ..) = self.fetch(1)[0];
        assert_eq!(self.acknowledge(1, offset, &[Reject]), []);
        self.cluster.pass(SECOND);
    }

    /// The value and the header values of each dead letter.
    fn dead_letters(&mut self) -> Vec<String> {
        let (partition, leader) = self.locate(TOPIC);
        let batches = self.cluster.events.iter().filter_map(|(node, event)| match event {
            Event::Appended(event) if *node == leader && event.partition == partition => Some(&event.batch),
            _ => None,
        });
        let describe = |record: Record| {
            let fields = record
                .value
                .iter()
                .chain(record.headers.iter().filter_map(|header| header.value.as_ref()));
            Vec::from_iter(fields.map(|field| String::from_utf8_lossy(field))).join(" ")
        };
        batches
            .flat_map(RecordBatch::records)
            .map(|record| describe(record.unwrap()))
            .collect()
    }
}

#[test]
fn rejected_and_exhausted_records_are_copied_in_batches_that_fit() {
    let mut queue = Queue::with_dead_letter_topic(&[ENABLED, ("max.message.bytes", "400")]);
    queue.produce(&["a", "b", "c", "d"]);
    queue.fetch(1);
    queue.acknowledge(1, 0, &[Accept, Reject, Reject, Release]);
    queue.cluster.pass(SECOND);
    assert_eq!(queue.fetch(1), [(3, 3, 2)]);
    // Closing the last session unloads the share partition, which must still finish dead-lettering the record.
    queue.cluster.close(queue.leader, 1);
    queue.cluster.pass(SECOND);
    assert_eq!(queue.fetch(2), []);
    let expected = [
        "b jobs 0 1 workers 1 Offset rejected by client.",
        "c jobs 0 2 workers 1 Offset rejected by client.",
        "d jobs 0 3 workers 2 Offset delivery count exceeded the threshold.",
    ];
    assert_eq!(queue.dead_letters(), expected);
}

#[test]
fn an_unsuitable_topic_gets_no_dead_letter() {
    let mut queue = Queue::with_dead_letter_topic(&[]);
    queue.configure(ConfigResource::Topic, "jobs", &[ENABLED]);
    for topic in [TOPIC, "dlq.missing", "jobs"] {
        queue.configure(ConfigResource::Group, GROUP, &[(TOPIC_KEY, topic)]);
        queue.reject_one();
        assert_eq!(
            queue.last_cause(),
            Some(RecordCause::DeadLetterFailed(ErrorCode::InvalidConfig)),
            "{topic}"
        );
    }
}

#[test]
fn only_a_change_of_leader_is_retried_and_not_for_ever() {
    let mut queue = Queue::with_dead_letter_topic(&[ENABLED]);
    queue.refuse(ApiKey::Produce, ErrorCode::NotEnoughReplicas);
    queue.reject_one();
    assert_eq!(
        queue.last_cause(),
        Some(RecordCause::DeadLetterFailed(ErrorCode::NotEnoughReplicas))
    );
    queue.refuse(ApiKey::Produce, ErrorCode::NotLeaderOrFollower);
    queue.reject_one();
    queue.cluster.pass(20 * SECOND);
    assert_eq!(queue.last_cause(), Some(RecordCause::Rejected));
    queue.cluster.pass(20 * SECOND);
    assert_eq!(
        queue.last_cause(),
        Some(RecordCause::DeadLetterFailed(ErrorCode::NotLeaderOrFollower))
    );
}

#[test]
fn a_new_leader_writes_the_dead_letters_that_were_in_progress() {
    let mut queue = Queue::with_dead_letter_topic(&[ENABLED]);
    queue.refuse(ApiKey::Produce, ErrorCode::NotLeaderOrFollower);
    queue.reject_one();
    queue.cluster.forger = None;
    queue.kill_leader();
    assert_eq!(queue.fetch(1), []);
    assert_eq!(
        queue.dead_letters(),
        ["poison jobs 0 0 workers 1 Offset rejected by client."]
    );
}

#[test]
fn the_broker_may_create_the_topic_and_by_default_writes_only_headers() {
    let config = BrokerConfig {
        errors_deadletterqueue_auto_create_topics_enable: true,
        ..config()
    };
    let mut queue = Queue::new(config, &[EARLIEST, (TOPIC_KEY, TOPIC)]);
    queue.reject_one();
    queue.cluster.pass(3 * SECOND);
    assert_eq!(queue.dead_letters(), ["jobs 0 0 workers 1 Offset rejected by client."]);
}

#[test]
fn a_lost_request_times_out_and_is_retried() {
    let mut queue = Queue::with_dead_letter_topic(&[ENABLED]);
    let (_, destination) = queue.locate(TOPIC);
    // The first attempt is refused, so that the acknowledgement is stored before the link fails.
    queue.refuse(ApiKey::Produce, ErrorCode::NotLeaderOrFollower);
    queue.reject_one();
    queue.cluster.forger = None;
    queue.cluster.cut.insert((queue.leader, destination));
    queue.cluster.pass(3 * SECOND);
    queue.cluster.cut.clear();
    queue.cluster.pass(10 * SECOND);
    assert_eq!(queue.dead_letters().len(), 0);
    queue.cluster.pass(60 * SECOND);
    assert_eq!(queue.dead_letters().len(), 1);
}
