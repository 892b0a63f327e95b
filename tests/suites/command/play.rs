//! Tests the server of `trial play`: who may call it, and what it rejects. `tests/browser` tests its page.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Stdio};

use serde_json::{Value, json};
use tests::text::AssertText as _;

use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    play_ends_in_a_file_with_the_same_digest,
    play_keeps_draws_or_says_that_it_fixes_them,
    play_answers_only_its_own_page,
    text_from_the_page_starts_no_program_and_reads_no_file,
    play_refuses_a_run_beyond_its_limits,
    a_new_change_cancels_the_last,
    #[ignore = "long"]
    undoing_an_edit_of_the_tour_gives_the_first_scenario,
    #[ignore = "long"]
    undoing_an_edit_of_a_generated_scenario_gives_the_first,
    undoing_an_edit_keeps_the_others_and_restores_the_text,
    another_library_keeps_the_settings_that_the_file_states,
    play_says_when_a_forbid_is_met_by_luck,
];

const SHOP: &str = r#"duration = "10s"
warm_start = true
topics = [{ name = "orders", replicas = [[1, 2, 3]] }]
producers = [{ name = "shop", topic = "orders", rate = 10 }]
"#;

struct Server {
    process: Child,
    host: String,
    token: String,
}

impl Server {
    fn start(dir: &TestDir) -> Server {
        dir.write("shop.toml", SHOP);
        Server::of(dir, "play shop.toml --no-open")
    }

    fn of(dir: &TestDir, line: &str) -> Server {
        let mut command = dir.command(line);
        let mut process = command
            .env("TRIAL_STAND_IN", "real")
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut line = String::new();
        BufReader::new(process.stdout.as_mut().unwrap())
            .read_line(&mut line)
            .unwrap();
        let (host, token) = line
            .trim()
            .strip_prefix("open http://")
            .unwrap()
            .split_once('/')
            .unwrap();
        assert!(host.starts_with("127.0.0.1:"), "{line}");
        let (host, token) = (host.to_owned(), token.trim_end_matches('/').to_owned());
        Server { process, host, token }
    }

    fn send(&self, line: &str, headers: &str, body: &str) -> TcpStream {
        let mut stream = TcpStream::connect(&self.host).unwrap();
        let length = body.len();
        write!(
            stream,
            "{line} HTTP/1.1\r\n{headers}\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
        )
        .unwrap();
        stream
    }

    fn request(&self, route: &str, text: &str, change: &Value) -> TcpStream {
        self.post(route, &json!({ "text": text }), change)
    }

    /// Posts a change to the scenario in the previous response `last`, as the page does.
    fn post(&self, route: &str, last: &Value, change: &Value) -> TcpStream {
        let (text, history) = (&last["text"], &last["history"]);
        let body = json!({ "name": "shop", "text": text, "history": history, "seed": "3", "change": change });
        self.send(
            &format!("POST /{}/{route}", self.token),
            &format!("Host: {}", self.host),
            &body.to_string(),
        )
    }

    fn edit(&self, last: &Value, change: &Value) -> Result<Value, String> {
        match response(self.post("edit", last, change)) {
            (200, body) => Ok(serde_json::from_str(&body).unwrap()),
            (_, refusal) => Err(refusal),
        }
    }

    /// The scenarios that the page offers.
    fn choices(&self) -> Vec<Value> {
        let line = format!("GET /{}/", self.token);
        let (_, page) = response(self.send(&line, &format!("Host: {}", self.host), ""));
        let (_, data) = page.split_once(r#"id="data">"#).unwrap();
        serde_json::from_str(data.split_once("</script>").unwrap().0).unwrap()
    }

    fn run(&self, text: &str, change: &Value) -> (u16, Value) {
        let (status, body) = response(self.request("run", text, change));
        (status, serde_json::from_str(&body).unwrap())
    }

    fn refusal(&self, text: &str) -> String {
        let (status, body) = self.run(text, &Value::Null);
        assert_eq!(status, 422, "{text}");
        body["error"].as_str().unwrap().to_owned()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

fn response(mut stream: TcpStream) -> (u16, String) {
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    let (head, body) = text.split_once("\r\n\r\n").unwrap();
    (head[9..12].parse().unwrap(), body.to_owned())
}

fn set(owner: &str, label: &str, value: &str) -> Value {
    json!({ "kind": "set", "owner": owner, "label": label, "value": value })
}

fn value_of<'a>(reply: &'a Value, owner: &str, label: &str) -> &'a Value {
    let mut controls = reply["controls"].as_array().unwrap().iter();
    &controls
        .find(|one| one["owner"] == owner && one["label"] == label)
        .unwrap()["value"]
}

fn play_ends_in_a_file_with_the_same_digest(dir: &TestDir) {
    let server = Server::start(dir);
    let crash = json!({ "kind": "add-fault", "action": "crash", "targets": ["broker 2"], "at": 4.5, "seconds": 2 });
    let (_, fault_free) = server.run(SHOP, &Value::Null);
    let (status, crashed) = server.run(SHOP, &crash);
    assert!(status == 200 && crashed["digest"] != fault_free["digest"], "{crashed}");
    let line = format!("GET /{}/{}", server.token, crashed["report"].as_str().unwrap());
    let (_, report) = response(server.send(&line, &format!("Host: {}", server.host), ""));
    report.assert_contains("kill broker 2");
    report.assert_contains(r#""is_playable":true"#);
    assert_eq!(dir.files(), ["shop.toml"]);

    for run in [fault_free, crashed] {
        dir.write("kept.toml", run["file"]["text"].as_str().unwrap());
        let lines = dir.real("run kept.toml --json --no-keep").ended(0).json();
        assert_eq!(lines.len(), 20, "the file keeps the seeds that the page tries");
        assert_eq!((&lines[3]["seed"], &lines[3]["digest"]), (&json!(3), &run["digest"]));
    }
}

fn play_keeps_draws_or_says_that_it_fixes_them(dir: &TestDir) {
    let server = Server::start(dir);
    let drawn = SHOP.replace("rate = 10", "rate = { choose = [5, 10] }");
    let (_, strict) = server.run(&drawn, &set("forbid", "lost", "true"));
    assert_eq!(strict["text"], format!("forbid = [\"lost\"]\n{drawn}"));
    let (_, fixed) = server.run(&drawn, &set("topic orders", "partitions", "2"));
    assert!(fixed["differences"].to_string().contains("+ partitions = 2"), "{fixed}");
    let (_, later) = server.run(fixed["text"].as_str().unwrap(), &set("topic orders", "partitions", "1"));
    assert!(later["notes"][0].to_string().contains("seed 3 drew"), "{later}");

    dir.write("drawn.toml", &drawn);
    dir.write("outer.toml", "include = 'drawn.toml'");
    dir.real("play outer.toml --no-open").ended(64).prints("pass --seed");
}

fn play_answers_only_its_own_page(dir: &TestDir) {
    let server = Server::start(dir);
    let Server { host, token, .. } = &server;
    let body = json!({ "name": "shop", "text": SHOP, "seed": "0" }).to_string();
    let same_origin = format!("Host: {host}\r\nOrigin: http://{host}");
    for (target, headers, expected) in [
        (format!("/{token}/run"), same_origin.clone(), 200),
        ("/run".to_owned(), same_origin.clone(), 403),
        (format!("/{}/run", &token[1..]), same_origin.clone(), 403),
        (
            format!("/{token}/run"),
            format!("Host: {host}\r\nOrigin: http://shop.example"),
            403,
        ),
        (
            format!("/{token}/run"),
            format!("Host: {host}\r\nSec-Fetch-Site: cross-site"),
            403,
        ),
        (format!("/{token}/run"), "Host: shop.example".to_owned(), 403),
    ] {
        let (status, _) = response(server.send(&format!("POST {target}"), &headers, &body));
        assert_eq!(status, expected, "{target} {headers}");
    }
    assert_ne!(Server::start(dir).token, *token);
}

fn text_from_the_page_starts_no_program_and_reads_no_file(dir: &TestDir) {
    let server = Server::start(dir);
    dir.write("rates.csv", "0,5\n5,10\n");
    dir.write("values.jsonl", "{\"id\": \"${id}\"}\n");
    let contents = r#"{"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[3,2,1]}]}"#;
    dir.write("plan.json", contents);
    for text in [
        "include = 'shop.toml'".to_owned(),
        SHOP.replace("rate = 10", "rate_file = { path = 'rates.csv' }"),
        SHOP.replace("rate = 10", "rate = 10, values_file = 'values.jsonl'"),
        format!("{SHOP}faults = [{{ at = '2s', reassign = {{ file = 'plan.json' }} }}]"),
    ] {
        dir.write("valid.toml", &text);
        dir.real("lint valid.toml").ended(0);
        server.refusal(&text);
    }
    let program = format!("{SHOP}programs = [{{ name = 'app', command = ['touch', 'started'] }}]");
    server.refusal(&program).assert_contains("starts no programs");
    assert!(!dir.0.join("started").exists());
}

fn play_refuses_a_run_beyond_its_limits(dir: &TestDir) {
    let server = Server::start(dir);
    let refusal = server.refusal(&SHOP.replace("rate = 10", "rate = 60000"));
    refusal.assert_starts_with("the scenario has 600,000 records");
    let growth = "faults = [{ at = '2s', create_partitions = { topic = 'orders', partitions = 2000 } }]";
    server
        .refusal(&format!("{SHOP}{growth}"))
        .assert_contains("6,000 replicas");
    let (status, error) = server.run(&SHOP.replace("rate = 10", "rate = 'fast'"), &Value::Null);
    assert_eq!((status, &error["line"]), (422, &json!(4)));
    dir.write("large.toml", &format!("{SHOP}cluster.brokers = 60"));
    dir.real("play large.toml --no-open").ended(64).prints("60 brokers");
}

fn a_new_change_cancels_the_last(dir: &TestDir) {
    let server = Server::start(dir);
    // These twenty trials would take minutes.
    let long = server.request(
        "seeds",
        &SHOP.replace("10s", "3000s").replace("rate = 10", "rate = 100"),
        &Value::Null,
    );
    let (status, refusal) = response(server.request("seeds", SHOP, &Value::Null));
    assert!(
        status == 409 && refusal.contains("other trials are running"),
        "{refusal}"
    );
    assert_eq!(server.run(SHOP, &Value::Null).0, 200);
    assert_eq!(response(long).0, 409);
}

fn undoing_an_edit_of_the_tour_gives_the_first_scenario(dir: &TestDir) {
    let server = Server::of(dir, "play --no-open");
    assert_edits_are_undone(&server, &server.choices());
}

fn undoing_an_edit_of_a_generated_scenario_gives_the_first(dir: &TestDir) {
    let generated = |seed| json!({ "name": seed, "text": tests::ordinary::scenario_with_incident(seed) });
    assert_edits_are_undone(&Server::start(dir), &Vec::from_iter((1..9).map(generated)));
}

/// Sets each control to each of its values and back, and asserts that the scenario is unchanged. Equal scenarios have
/// equal results, so no trial needs to run.
fn assert_edits_are_undone(server: &Server, choices: &[Value]) {
    let in_full = |reply: &Value| {
        let parsed = sim_scenario::scenario::parse::parse("shop", "shop.toml", reply["text"].as_str().unwrap());
        parsed.unwrap().scenario.case(3).write().to_string()
    };
    let (mut edits, mut broken) = (0, Vec::new());
    for choice in choices {
        let first = server.edit(choice, &Value::Null).unwrap();
        let expected = in_full(&first);
        for control in first["controls"].as_array().unwrap() {
            let [owner, label, original] = ["owner", "label", "value"].map(|key| control[key].as_str().unwrap());
            let values = control["values"].as_array().unwrap().iter().filter_map(Value::as_str);
            for value in values.filter(|value| *value != original) {
                // A refused edit, such as fewer brokers than replicas, changes nothing.
                let Ok(edited) = server.edit(&first, &set(owner, label, value)) else {
                    continue;
                };
                edits += 1;
                let mut controls = edited["controls"].as_array().unwrap().iter();
                let offered = controls.find(|one| one["owner"] == owner && one["label"] == label);
                let problem = match server.edit(&edited, &set(owner, label, original)) {
                    _ if !offered.unwrap()["values"]
                        .as_array()
                        .unwrap()
                        .contains(&original.into()) =>
                    {
                        "is not offered"
                    }
                    Err(_) => "is refused",
                    Ok(undone) if in_full(&undone) != expected => "gives another scenario",
                    Ok(_) => continue,
                };
                let name = &choice["name"];
                broken.push(format!("{name}, {owner}, {label}: after {value}, {original} {problem}"));
            }
        }
    }
    assert!(edits > 50 * choices.len(), "only {edits} edits were accepted");
    assert!(
        broken.is_empty(),
        "{}\n{} of {edits} edits",
        broken.join("\n"),
        broken.len()
    );
}

fn undoing_an_edit_keeps_the_others_and_restores_the_text(dir: &TestDir) {
    let server = Server::start(dir);
    let first = json!({ "text": format!("# A comment.\n{SHOP}") });
    let mut last = first.clone();
    for (label, value, acks, is_idempotent) in [
        ("acks", "1", "1", "false"),
        ("compression", "zstd", "1", "false"),
        ("idempotence", "true", "all", "true"),
        ("acks", "0", "0", "false"),
        ("acks", "all", "all", "true"),
        // Turning idempotence off keeps the last choice of `acks`.
        ("idempotence", "false", "all", "false"),
    ] {
        last = server.edit(&last, &set("producer shop", label, value)).unwrap();
        let values = ["acks", "idempotence"].map(|label| value_of(&last, "producer shop", label));
        assert_eq!(values, [acks, is_idempotent], "after {label}={value}");
    }
    assert_eq!(value_of(&last, "producer shop", "compression"), "zstd");
    for (label, value) in [("idempotence", "true"), ("compression", "none")] {
        last = server.edit(&last, &set("producer shop", label, value)).unwrap();
    }
    assert_eq!(last["text"], first["text"]);
}

fn another_library_keeps_the_settings_that_the_file_states(dir: &TestDir) {
    let server = Server::of(dir, "play --no-open");
    let stated = json!({ "text": SHOP.replace("rate = 10", "rate = 10, config = { acks = 'all' }") });
    for (first, producer, acks) in [
        (&json!({ "text": SHOP }), "producer shop", "1"),
        (&stated, "producer shop", "all"),
        (&server.choices()[0], "producer checkout", "all"),
    ] {
        // This edit rewrites the text without the values that are defaults.
        let edited = server.edit(first, &set("topic orders", "partitions", "2")).unwrap();
        let sarama = server.edit(&edited, &set(producer, "library", "sarama")).unwrap();
        assert_eq!(value_of(&sarama, producer, "acks"), acks, "{}", first["text"]);
    }
}

fn play_says_when_a_forbid_is_met_by_luck(dir: &TestDir) {
    let server = Server::start(dir);
    let strict = format!("forbid = ['lost']\n{SHOP}");
    let notes = |change: &Value| server.run(&strict, change).1["notes"].to_string();
    notes(&Value::Null).assert_lacks("does not promise");
    let hasty = notes(&set("producer shop", "acks", "1"));
    hasty.assert_contains("not checked: forbid lost: acks=1 in shop does not promise that");
}
