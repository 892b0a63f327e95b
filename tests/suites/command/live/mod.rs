//! `trial serve` and `trial run --exec`, over loopback.

pub mod admin;
pub mod billing;
#[cfg(virtual_time)]
pub mod checked;
mod client;
pub mod exec;
pub mod faults;
pub mod findings;
#[cfg(virtual_time)]
pub mod hunts;
pub mod limits;
#[cfg(virtual_time)]
pub mod matching;
#[cfg(virtual_time)]
pub mod portable;
#[cfg(virtual_time)]
pub mod progress;
#[cfg(virtual_time)]
pub mod races;
pub mod recorded;
pub mod routes;
pub mod rskafka;
#[cfg(virtual_time)]
pub mod run_exec;
#[cfg(virtual_time)]
pub mod sequences;
#[cfg(virtual_time)]
pub mod services;
pub mod serving;
pub mod shipping;
pub mod sweeps;
#[cfg(virtual_time)]
pub mod values;
#[cfg(virtual_time)]
pub mod virtual_time;

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::test_dir::{CommandOutput, TestDir};

/// A cluster with three replicas, fast failovers and a small offsets topic.
const CLUSTER: &str = r#"
[cluster]
brokers = 3
config = { "broker.session.timeout.ms" = 2000, "broker.heartbeat.interval.ms" = 300, "offsets.topic.num.partitions" = 1, "group.initial.rebalance.delay.ms" = 0 }

[[topics]]
name = "orders"
partitions = 1
replication_factor = 3
config = { "min.insync.replicas" = 2 }
"#;

/// A running `trial serve`, which is killed on drop.
struct Server {
    child: Option<Child>,
    /// The address of each broker, from broker 1 on.
    brokers: Vec<String>,
    control: String,
}

fn real(dir: &TestDir, arguments: &str) -> Command {
    let mut command = dir.command(arguments);
    command.env("TRIAL_STAND_IN", "real").env_remove("TRIAL_CONTROL");
    command
}

/// Reads one line without consuming anything after it.
pub fn line(pipe: impl Read) -> String {
    let mut line = String::new();
    BufReader::with_capacity(1, pipe).read_line(&mut line).unwrap();
    line.trim_end().to_owned()
}

/// Polls `attempt` until it returns `Some`, and panics after a minute or more.
#[track_caller]
fn eventually<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    for _ in 0..3_000 {
        if let Some(result) = attempt() {
            return result;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    panic!("it never happened that {what}");
}

impl Server {
    fn start(dir: &TestDir, scenario: Option<&str>) -> Server {
        dir.write("cluster.toml", scenario.unwrap_or_default());
        let file = if scenario.is_some() { "cluster.toml" } else { "" };
        Server::of(real(dir, &format!("serve {file} --port 0 --out out --json")))
    }

    fn of(mut command: Command) -> Server {
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let (control, servers) = (
            line(child.stderr.as_mut().unwrap()),
            line(child.stdout.as_mut().unwrap()),
        );
        let server = Server {
            child: Some(child),
            brokers: servers
                .trim_start_matches("bootstrap.servers=")
                .split(',')
                .map(str::to_owned)
                .collect(),
            control: control.trim_start_matches("control=http://").to_owned(),
        };
        assert!(
            servers.starts_with("bootstrap.servers=127.0.0.1:"),
            "{control}\n{servers}"
        );
        server
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(self.child.as_ref().unwrap()), signal).unwrap();
    }

    /// Sends SIGINT, as Ctrl-C does, and waits for the server to exit.
    fn stop(self) -> CommandOutput {
        self.signal(Signal::INT);
        self.wait()
    }

    fn wait(mut self) -> CommandOutput {
        CommandOutput::of(self.child.take().unwrap().wait_with_output().unwrap())
    }

    /// Sends a request to the control endpoint, and returns the status and the body.
    fn http(&self, line: &str, headers: &str, body: &str) -> (u16, Value) {
        let mut stream = TcpStream::connect(&self.control).unwrap();
        let request = format!(
            "{line} HTTP/1.1\r\n{headers}Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        stream.write_all(request.as_bytes()).unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        (head[9..12].parse().unwrap(), serde_json::from_str(body).unwrap())
    }

    fn post(&self, path: &str, body: &str) -> Value {
        let (status, state) = self.http(
            &format!("POST {path}"),
            "Host: localhost\r\nContent-Type: application/json\r\n",
            body,
        );
        assert_eq!(status, 200, "{state}");
        state
    }

    fn state(&self) -> Value {
        self.http("GET /state", "Host: localhost\r\n", "").1
    }

    /// The state of partition 0 of a topic.
    fn partition(&self, topic: &str) -> Value {
        let state = self.state();
        let mut partitions = state["partitions"].as_array().unwrap().iter();
        partitions
            .find(|partition| partition["topic"] == topic)
            .cloned()
            .unwrap_or_default()
    }

    /// The leader of partition 0 of a topic, as an index into `brokers`.
    fn leader(&self, topic: &str) -> usize {
        eventually("the topic has a leader", || self.partition(topic)["leader"].as_u64()) as usize - 1
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
