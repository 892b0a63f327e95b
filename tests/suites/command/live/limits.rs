//! Tests of malformed frames, resource limits, and a host that cannot keep up with real time.

use std::io::Write;
use std::process::Command;
use std::time::Duration;

use kafka_protocol::messages::{ApiVersionsRequest, ProduceRequest};
use rustix::process::Signal;

use super::client::{Client, batch, produce};
use super::{CLUSTER, Server, real};
use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    bad_frames_close_only_their_connections_under_a_memory_cap,
    a_server_stops_at_its_limit_and_says_so,
    #[ignore = "long"]
    a_host_that_falls_behind_is_named,
    a_port_that_is_taken_is_a_usage_error,
];

fn framed(body: &[u8]) -> Vec<u8> {
    [&(body.len() as u32).to_be_bytes(), body].concat()
}

fn bad_frames_close_only_their_connections_under_a_memory_cap(dir: &TestDir) {
    // Cap the address space at 1.5 GiB, while the frames claim far more.
    let mut capped = Command::new("sh");
    capped
        .args(["-c", r#"ulimit -v 1572864; exec "$0" serve --port 0 --out out"#])
        .arg(std::env::current_exe().unwrap());
    capped
        .current_dir(&dir.0)
        .env("TRIAL_STAND_IN", "real")
        .env("MALLOC_ARENA_MAX", "1");
    let server = Server::of(capped);
    let connect = || Client::connect(&server.brokers[0]);
    let mut bystander = connect();

    let huge = i32::MAX.to_be_bytes();
    for (name, bytes) in [
        ("an oversized frame", huge.to_vec()),
        ("a negative size", vec![0xff; 4]),
        ("an empty frame", framed(&[])),
        ("HTTP", b"GET / HTTP/1.1\r\n\r\n".to_vec()),
        ("an unknown API", framed(&[3, 0xe7, 0, 0, 0, 0, 0, 1, 0, 0])),
        (
            "Produce version 2",
            framed(&[0, 0, 0, 2, 0, 0, 0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0]),
        ),
        (
            "a long array",
            framed(&[&[0, 3, 0, 1, 0, 0, 0, 1, 0, 0][..], &huge].concat()),
        ),
        (
            "a long compact array",
            framed(&[0, 3, 0, 12, 0, 0, 0, 1, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0x07]),
        ),
    ] {
        let mut client = connect();
        client.0.write_all(&bytes).unwrap();
        assert!(client.is_closed(), "{name}");
    }

    // Send 90 MiB of each of twenty incomplete frames, which together exceed the cap.
    let (chunk, mut hoarders) = (vec![0; 1 << 20], Vec::new());
    for _ in 0..20 {
        let mut client = connect();
        client.0.write_all(&(100_i32 << 20).to_be_bytes()).unwrap();
        let _ = (0..90).try_for_each(|_| client.0.write_all(&chunk));
        hoarders.push(client);
    }
    assert!(hoarders[0].is_closed());
    assert_eq!(bystander.call(3, &versions()).error_code, 0);
    drop(hoarders);
    let output = server.stop().ended(0);
    output.prints_err("256 MiB");
    output.prints_err("malformed");
}

fn versions() -> ApiVersionsRequest {
    ApiVersionsRequest::default()
        .with_client_software_name("tests".into())
        .with_client_software_version("1".into())
}

fn a_server_stops_at_its_limit_and_says_so(dir: &TestDir) {
    let server = Server::start(dir, Some(&format!("{CLUSTER}\n[limits]\nrecords = 2")));
    let mut client = Client::connect(&server.brokers[server.leader("orders")]);
    client.send(9, &produce("orders", -1, &batch(&["a", "b", "c"])));
    assert!(client.receive::<ProduceRequest>(9).is_err());
    let output = server.wait().ended(2);
    output.prints_err("more than 2 records");
}

fn a_host_that_falls_behind_is_named(dir: &TestDir) {
    let server = Server::of(super::real(dir, "serve --port 0 --out out --json --verbose"));
    server.signal(Signal::STOP);
    std::thread::sleep(Duration::from_secs(2));
    server.signal(Signal::CONT);
    assert_eq!(Client::connect(&server.brokers[0]).call(3, &versions()).error_code, 0);
    let output = server.stop().ended(0);
    output.prints_err("could not keep up with real time");

    // The command suspends Trial, and then fails like a client whose requests have timed out.
    dir.write("empty.toml", "");
    let command = "kill -STOP $PPID; sleep 2; kill -CONT $PPID; sleep 0.2; exit 1";
    let output =
        CommandOutput::by(real(dir, "run empty.toml --exec --real-time --out out -- sh -c").arg(command)).ended(2);
    output.prints_out("could not keep up with real time");
}

fn a_port_that_is_taken_is_a_usage_error(dir: &TestDir) {
    let server = Server::start(dir, None);
    let (_, port) = server.brokers[0].split_once(':').unwrap();
    let output = dir.real(&format!("serve --port {port} --out second")).ended(64);
    output.prints_err(port);
    output.prints_err("--port");
}
