//! Recognises the client library bugs in `docs/found.md` that can be detected on the wire.

use sim_check::{Distinct, FailedStep};
use sim_events::checks::Check;
use sim_runner::observers::observation::Observation;

/// The library's name and a link to the bug's section of the manual, if the program uses that library and shows the
/// symptom.
pub(super) fn known_bug(distinct: &Distinct, observation: &Observation) -> Option<String> {
    let program = distinct.program.as_deref()?;
    let instances = observation
        .clients
        .iter()
        .filter(|(name, _)| name.split('/').next() == Some(program));
    let names = Vec::from_iter(instances.flat_map(|(_, client)| &client.software));
    let uses = |library: &str| names.iter().any(|name| name.contains(library));
    let (library, section) = match (distinct.finding.check, &distinct.step) {
        (Check::StaleOwnerCommit, _) if uses("segmentio/kafka-go") => {
            ("kafka-go", "kafka-go-commits-a-message-of-an-earlier-generation")
        }
        (Check::StaleOwnerCommit, _) if uses("platformatic") => (
            "@platformatic/kafka",
            "platformatickafka-delivers-and-commits-records-of-lost-partitions",
        ),
        (Check::StaleOwnerCommit, _) if uses("apache-kafka-java") => (
            "Spring Kafka, if the program uses its batch listeners",
            "spring-kafka-commits-a-retried-batch-for-lost-partitions",
        ),
        (_, Some(FailedStep::OffsetsNotSent)) if uses("rdkafka") || uses("confluent-kafka") => {
            ("librdkafka", "librdkafka-hangs-in-send_offsets_to_transaction")
        }
        _ => return None,
    };
    Some(format!("{library} (docs/found.md#{section})"))
}
