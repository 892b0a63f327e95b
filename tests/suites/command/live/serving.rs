//! The flags of `trial serve` for containers and for the test libraries.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::process::Stdio;

use kafka_protocol::messages::MetadataRequest;
use serde_json::{Value, json};

use super::client::Client;
use super::{Server, real};
use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    serving_with_control_bind_needs_a_token,
    serving_with_a_token_refuses_requests_without_it,
    serving_advertises_mapped_ports,
    serving_without_a_verdict_keeps_nothing,
    serving_managed_announces_the_variables_of_exec_and_ends_with_its_input,
];

const VARIABLE: &str = "TRIAL_CONTROL_TOKEN";
const TOKEN: &str = "Token-Of-This-Test";
const GUARDED: &str = "serve --port 0 --control-bind 127.0.0.1 --out out";

fn serving_with_control_bind_needs_a_token(dir: &TestDir) {
    for token in [None, Some(""), Some("short"), Some("long enough but with spaces")] {
        let mut command = real(dir, &format!("{GUARDED} --managed"));
        command.env_remove(VARIABLE).envs(token.map(|token| (VARIABLE, token)));
        let output = CommandOutput::by(command.stdin(Stdio::null())).ended(64);
        output.prints_err(VARIABLE);
    }
}

fn serving_with_a_token_refuses_requests_without_it(dir: &TestDir) {
    let mut command = real(dir, GUARDED);
    command.env(VARIABLE, format!("{TOKEN}\n"));
    let server = Server::of(command);
    let bearer = |token: &str| format!("Authorization: Bearer {token}\r\n");
    let wrong = ["", &TOKEN[..16], &TOKEN.to_lowercase(), &TOKEN.repeat(2)].map(bearer);
    for authorization in wrong.into_iter().chain([String::new()]) {
        let headers = format!("{authorization}Host: localhost\r\nContent-Type: application/json\r\n");
        for route in ["GET /state", "POST /faults", "POST /heal", "DELETE /faults/0"] {
            assert_eq!(server.http(route, &headers, "").0, 401, "{route} {authorization}");
        }
    }
    // Another container would use the service name as the `Host`.
    let headers = format!("{}Host: kafka:9091\r\n", bearer(TOKEN));
    let (status, state) = server.http("GET /state", &headers, "");
    assert_eq!((status, &state["faults"]), (200, &json!([])));
    assert_eq!(
        server.http("GET /state", &format!("{headers}Origin: null\r\n"), "").0,
        403
    );

    let mut fault = real(dir, &format!("fault --state --control {}", server.control));
    CommandOutput::by(fault.env_remove(VARIABLE)).ended(64);
    CommandOutput::by(fault.env(VARIABLE, TOKEN)).ended(0);
    let output = server.stop().ended(0);
    assert!(!(output.out + &output.err).contains(TOKEN));
    for file in std::fs::read_dir(dir.0.join("out/serve/0")).unwrap() {
        let content = std::fs::read(file.unwrap().path()).unwrap();
        assert!(!String::from_utf8_lossy(&content).contains(TOKEN));
    }
}

fn serving_advertises_mapped_ports(dir: &TestDir) {
    let scenario = "cluster = { brokers = 1, config = { \"offsets.topic.replication.factor\" = 1 } }";
    dir.write("one.toml", scenario);
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let serve = format!("serve one.toml --port {} --advertise-ports 19092", address.port());
    let server = Server::of(real(dir, &serve));
    assert_eq!(server.brokers, ["127.0.0.1:19092"]);
    let metadata = Client::connect(&address.to_string()).call(12, &MetadataRequest::default());
    assert_eq!(metadata.brokers[0].port, 19092);

    let output = CommandOutput::by(&mut real(dir, &format!("{serve},19093"))).ended(64);
    output.prints_err("one port for each broker: 1, not 2");
}

fn serving_without_a_verdict_keeps_nothing(dir: &TestDir) {
    let server = Server::of(real(dir, "serve --port 0 --no-verdict"));
    server.post("/faults", r#"{"kill": "all"}"#);
    let output = server.stop().ended(0);
    let (announcement, rest) = output.err.split_once('\n').unwrap();
    assert!(announcement.starts_with("schema.registry.url="), "{announcement}");
    assert_eq!((&*output.out, rest), ("", ""));
    assert!(!dir.0.join("trial-runs").exists());

    dir.write("limited.toml", "limits = { events = 100 }");
    let output = CommandOutput::by(&mut real(dir, "serve limited.toml --port 0 --no-verdict")).ended(2);
    output.prints_err("the cluster stopped early");
}

fn serving_managed_announces_the_variables_of_exec_and_ends_with_its_input(dir: &TestDir) {
    dir.write("cluster.toml", super::CLUSTER);
    let mut serve = real(dir, "serve cluster.toml --port 0 --managed --json");
    let output = CommandOutput::by(serve.stdin(Stdio::null())).ended(0);
    let lines: Vec<Value> = output.out.lines().map(|line| line.parse().unwrap()).collect();
    assert_eq!(lines[1]["verdict"], "pass");

    let mut exec = real(dir, "run cluster.toml --exec --real-time -- /usr/bin/env");
    let output = CommandOutput::by(exec.env_clear().env("TRIAL_STAND_IN", "real")).ended(0);
    let names = output.out.lines().map_while(|line| Some(line.split_once('=')?.0));
    let others = ["TRIAL_STAND_IN", "TRIAL_CHILD_", "TRIAL_PROGRAM", "__CF_"];
    let given: BTreeSet<_> = names
        .filter(|name| !others.iter().any(|other| name.starts_with(other)))
        .collect();
    let announced = lines[0]["environment"].as_object().unwrap().keys();
    assert_eq!(given, announced.map(String::as_str).collect());
}
