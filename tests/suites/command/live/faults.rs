//! Faults that are injected into a running server.

use std::io::ErrorKind;
use std::net::TcpStream;

use broker_core::protocol::RecordBatch;
use broker_core::types::{ProducerEpoch, ProducerId, Sequence};
use kafka_protocol::messages::{InitProducerIdRequest, MetadataRequest, ProduceRequest};
use tests::text::AssertText as _;

use super::client::{Client, batch, produce};
use super::{CLUSTER, Server, eventually, real};
use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    a_dead_broker_refuses_and_returns_with_its_port_and_data,
    #[ignore = "long"]
    a_request_is_applied_and_its_response_lost,
    #[ignore = "long"]
    a_retry_at_the_offset_of_a_lost_append_is_one_input,
    a_reused_sequence_is_blamed_on_its_client,
    a_web_page_cannot_call_the_control_endpoint,
    #[ignore = "long"]
    a_served_trial_replays_without_its_clients,
    a_recording_of_format_1_opens,
];

fn fault(dir: &TestDir, server: &Server, arguments: &[&str]) -> CommandOutput {
    CommandOutput::by(real(dir, "fault --control").arg(&server.control).args(arguments))
}

fn a_dead_broker_refuses_and_returns_with_its_port_and_data(dir: &TestDir) {
    let server = Server::start(dir, Some(CLUSTER));
    let leader = server.leader("orders");
    let address = &server.brokers[leader];
    let mut client = Client::connect(address);
    assert_eq!(client.produce("orders", -1, &batch(&["a", "b"])), Ok(0));

    let output = fault(dir, &server, &["kill leader of orders/0"]).ended(0);
    assert_eq!(
        output.out,
        format!("fault 0: kill broker {} (leader of orders/0)\n", leader + 1)
    );
    assert!(client.is_closed());
    assert_eq!(
        TcpStream::connect(address).unwrap_err().kind(),
        ErrorKind::ConnectionRefused
    );
    assert_eq!(server.state()["brokers"][leader]["state"], "down");
    let next = eventually("another broker leads", || {
        Some(server.leader("orders")).filter(|next| *next != leader)
    });

    fault(dir, &server, &["--heal"]).ended(0);
    let mut client = Client::from(eventually("the broker listens again", || {
        TcpStream::connect(address).ok()
    }));
    let metadata = client.call(12, &MetadataRequest::default().with_topics(None));
    assert_eq!(metadata.brokers.len(), 3, "it accepts clients only once it is unfenced");
    assert_eq!(Client::connect(&server.brokers[next]).fetch("orders", 0), ["a", "b"]);

    let output = fault(dir, &server, &["kill broker 9"]).ended(64);
    output.prints_err("broker 9");
    fault(dir, &server, &[r#"kill = "broker 1", at = "1h""#]).ended(0);
    let output = server.stop().ended(2);
    output.prints_err("1 of 2 faults took effect");
}

/// Sends a batch, drops the response, and sends the batch again. Returns the values in the log and the server's final
/// output.
fn retried(dir: &TestDir, is_idempotent: bool) -> (Vec<String>, CommandOutput) {
    let server = Server::start(dir, Some(CLUSTER));
    let address = &server.brokers[server.leader("orders")];
    let (mut client, mut batch) = (Client::connect(address), batch(&["once"]));
    if is_idempotent {
        batch = idempotent(&mut client, &batch);
    }
    server.post("/faults", r#"{"drop": {"from": "leader of orders/0", "to": "client external", "api": "Produce", "response": true}, "for": "1s"}"#);
    client.send(9, &produce("orders", -1, &batch));
    assert!(client.receive::<ProduceRequest>(9).is_err(), "the response is lost");
    let mut client = Client::connect(address);
    assert_eq!(client.fetch("orders", 0), ["once"], "the request was applied");
    client.produce("orders", -1, &batch).unwrap();
    (client.fetch("orders", 0), server.stop().ended(0))
}

fn a_request_is_applied_and_its_response_lost(dir: &TestDir) {
    let (log, output) = retried(dir, true);
    assert_eq!(log, ["once"]);
    output.err.assert_lacks("duplicate:");

    let (log, output) = retried(dir, false);
    assert_eq!(log, ["once", "once"]);
    output.prints_err("duplicate:");
    output.prints_err("suspected");
}

fn a_web_page_cannot_call_the_control_endpoint(dir: &TestDir) {
    let server = Server::start(dir, None);
    let json = "Content-Type: application/json\r\n";
    for (headers, status) in [
        (format!("Host: localhost\r\n{json}Origin: null\r\n"), 403),
        (format!("Host: localhost\r\n{json}Sec-Fetch-Site: cross-site\r\n"), 403),
        (format!("Host: rebound.example\r\n{json}"), 403),
        (format!("Host: 127.0.0.1.example\r\n{json}"), 403),
        ("Host: localhost\r\nContent-Type: text/plain\r\n".to_owned(), 415),
    ] {
        assert_eq!(
            server.http("POST /faults", &headers, r#"{"kill": "broker 1"}"#).0,
            status,
            "{headers}"
        );
    }
    assert_eq!(server.state()["faults"], serde_json::json!([]));
    assert_eq!(
        server.post("/faults", r#"{"kill": "broker 1"}"#)["brokers"][0]["state"],
        "down"
    );
    server.stop().ended(0);
}

fn a_served_trial_replays_without_its_clients(dir: &TestDir) {
    let server = Server::start(dir, Some(CLUSTER));
    let leader = server.leader("orders");
    let others: Vec<String> = (0..3)
        .filter(|broker| *broker != leader)
        .map(|broker| format!("broker {}", broker + 1))
        .collect();
    let sides = serde_json::json!({ "partition": [[format!("broker {}", leader + 1)], others] });
    server.post("/faults", &sides.to_string());
    assert_eq!(
        Client::connect(&server.brokers[leader]).produce("orders", 1, &batch(&["doomed"])),
        Ok(0)
    );
    eventually("another broker leads", || {
        (server.leader("orders") != leader).then_some(())
    });
    let served = server.stop().ended(0);
    served.prints_err("lost-write");
    served.prints_err("doomed");

    let replayed = dir.real("replay out/cluster/0 --json").ended(0);
    replayed.prints_err("lost-write");
    for field in ["digest", "verdict", "events", "records_acked"] {
        assert_eq!(replayed.json()[0][field], served.json()[0][field], "{field}");
    }

    let recording = dir.0.join("out/cluster/0/traffic.bin");
    let mut bytes = std::fs::read(&recording).unwrap();
    let at = bytes.windows(6).position(|window| window == b"doomed").unwrap();
    bytes[at] = b'z';
    std::fs::write(&recording, bytes).unwrap();
    let output = dir.real("replay out/cluster/0").ended(3);
    output.prints_out("not replayed exactly");
}

/// In this recording, the client created a topic and produced three records. Later versions may change the digest, but
/// must still read the file.
fn a_recording_of_format_1_opens(dir: &TestDir) {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/suites/command/live/recording-1");
    let output = CommandOutput::by(real(dir, "replay --json").arg(folder)).ended(0);
    // All recorded requests must be read. Whether a response arrives before the client exits depends on the version's
    // timing.
    let count = |field: &str| output.json()[0][field].as_u64().expect("a count");
    assert_eq!(count("records_acked") + count("records_unknown"), 3, "{}", output.err);
}

/// Gets a new producer id, and stamps `batch` as that producer's first batch.
fn idempotent(client: &mut Client, batch: &RecordBatch) -> RecordBatch {
    let request = InitProducerIdRequest::default().with_transactional_id(None);
    let id = eventually("it has an id", || {
        Some(client.call(4, &request)).filter(|id| id.error_code == 0)
    });
    batch
        .clone()
        .with_producer(ProducerId(id.producer_id.0), ProducerEpoch(0), Sequence(0))
}

fn a_reused_sequence_is_blamed_on_its_client(dir: &TestDir) {
    let server = Server::start(dir, Some(CLUSTER));
    let mut client = Client::connect(&server.brokers[server.leader("orders")]);
    let first = idempotent(&mut client, &batch(&["a"]));
    let second = batch(&["b"]).with_producer(first.producer_id(), ProducerEpoch(0), Sequence(0));
    for batch in [first, second] {
        assert_eq!(client.produce("orders", -1, &batch), Ok(0));
    }
    let output = server.stop().ended(1);
    assert_eq!(
        output.json()[0]["signature"],
        "lost-write: a client reused a sequence number"
    );
    output.prints_out("external used sequence 0");
}

fn a_retry_at_the_offset_of_a_lost_append_is_one_input(dir: &TestDir) {
    let pipeline = r#"
[[topics]]
name = "invoices"
partitions = 1

[[pipelines]]
input = "orders"
outputs = ["invoices"]
match = "key"
guarantee = "exactly-once"
"#;
    let server = Server::start(dir, Some(&format!("{CLUSTER}{pipeline}")));
    let deposed = server.leader("orders");
    let mut client = Client::connect(&server.brokers[deposed]);
    let order = idempotent(&mut client, &batch(&["1"]));
    let hold = format!(
        r#"{{"hold": {{"from": "broker {}", "to": "all", "api": "Fetch", "response": true}}}}"#,
        deposed + 1
    );
    server.post("/faults", &hold);
    let response = client.call(9, &produce("orders", -1, &order).with_timeout_ms(100));
    assert_eq!(
        response.responses[0].partition_responses[0].error_code, 7,
        "it was appended, and timed out"
    );
    server.post("/faults", r#"{"kill": "leader of orders/0"}"#);

    for (topic, batch) in [("orders", order), ("invoices", batch(&["1"]))] {
        let offset = eventually("another leader takes it", || {
            let leader = Some(server.leader(topic)).filter(|leader| *leader != deposed)?;
            Client::connect(&server.brokers[leader]).produce(topic, -1, &batch).ok()
        });
        assert_eq!(offset, 0);
    }
    let output = server.stop().ended(0);
    output.err.assert_lacks("missing-output");
    output.err.assert_lacks("had not been consumed");
}
