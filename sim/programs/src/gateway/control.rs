//! The control endpoint: JSON over HTTP, one request per connection. Without a [`Token`], it listens only on loopback.
//!
//! A web page must not be able to inject faults. So a request is refused if it has a browser's `Origin` or
//! `Sec-Fetch-Site` header, or a `Host` that is not loopback (DNS rebinding). A body must be `application/json`, which
//! a page cannot send to another site without a preflight.

use std::io::{self, Read, Write};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::time::Duration;

use serde_json::{Value, json};
use sim_world::world::external::{Control, State};
use subtle::ConstantTimeEq;

use crate::http::message::{Rejection, Request, Response};

/// The environment variable that holds the token. A command-line flag would be visible to every user of the machine.
pub const TOKEN_VARIABLE: &str = "TRIAL_CONTROL_TOKEN";

/// A secret that each request must carry as `Authorization: Bearer TOKEN`.
#[derive(Clone)]
pub struct Token(String);

impl Token {
    /// The token in [`TOKEN_VARIABLE`], unless it is missing, short, or unfit for a header.
    pub fn from_environment() -> Option<Token> {
        // A secret that comes from a file often ends with a newline.
        let text = std::env::var(TOKEN_VARIABLE).ok()?.trim().to_owned();
        (text.len() >= 16 && text.bytes().all(|byte| byte.is_ascii_graphic())).then_some(Token(text))
    }

    fn is_in(&self, request: &Request) -> bool {
        let authorization = request.header("authorization").unwrap_or_default();
        let (scheme, secret) = authorization.split_once(' ').unwrap_or_default();
        scheme.eq_ignore_ascii_case("Bearer") && secret.trim_ascii().as_bytes().ct_eq(self.0.as_bytes()).into()
    }
}

/// Authorizes an HTTP request, and parses it into a command for the world.
pub(crate) fn parse(request: &Request, token: Option<&Token>) -> Result<Control, Rejection> {
    if token.is_some_and(|token| !token.is_in(request)) {
        let why = "send the server's TRIAL_CONTROL_TOKEN as `Authorization: Bearer TOKEN`";
        return Err((401, why.to_owned()));
    }
    refuse_web_pages(request, token)?;
    let Request {
        method, target, body, ..
    } = request;
    let media_type = request.header("content-type").and_then(|kind| kind.split(';').next());
    if method == "POST" && media_type.is_none_or(|kind| !kind.eq_ignore_ascii_case("application/json")) {
        return Err((415, "send `Content-Type: application/json`".to_owned()));
    }
    match (
        method.as_str(),
        target.as_str(),
        target.strip_prefix("/faults/").map(str::parse),
    ) {
        ("GET", "/state", _) => Ok(Control::State),
        ("POST", "/faults", _) => fault_text(body).map(Control::Inject).map_err(|why| (400, why)),
        ("POST", "/heal", _) => Ok(Control::Heal(None)),
        ("DELETE", _, Some(Ok(id))) => Ok(Control::Heal(Some(id))),
        _ => Err((
            404,
            "use GET /state, POST /faults, DELETE /faults/ID or POST /heal".to_owned(),
        )),
    }
}

/// Rejects requests from browsers, and those whose `Host` is not loopback. With a `token`, any host name is allowed.
pub(crate) fn refuse_web_pages(request: &Request, token: Option<&Token>) -> Result<(), Rejection> {
    let is_host_allowed = token.is_some() || request.header("host").is_some_and(is_loopback);
    if request.header("origin").or(request.header("sec-fetch-site")).is_some() || !is_host_allowed {
        let why = "requests from web pages, or for another host than loopback, are refused";
        return Err((403, why.to_owned()));
    }
    Ok(())
}

fn is_loopback(host: &str) -> bool {
    let name = host
        .rsplit_once(':')
        .filter(|(_, port)| port.parse::<u16>().is_ok())
        .map_or(host, |(name, _)| name);
    name.eq_ignore_ascii_case("localhost")
        || name
            .trim_matches(['[', ']'])
            .parse()
            .is_ok_and(|ip: IpAddr| ip.is_loopback())
}

/// Converts a JSON body to the TOML text of a `[[faults]]` entry. If its only key is `fault`, that value is already the
/// text.
fn fault_text(body: &[u8]) -> Result<String, String> {
    let hint = r#"send an object such as {"kill": "leader of orders/0", "for": "5s"}"#;
    let keys: toml::Table = serde_json::from_slice(body).map_err(|error| format!("{error}; {hint}"))?;
    if let (Some(toml::Value::String(text)), 1) = (keys.get("fault"), keys.len()) {
        return Ok(text.clone());
    }
    let lines = keys
        .into_iter()
        .map(|(key, value)| format!("{} = {value}\n", toml::Value::String(key)));
    Ok(lines.collect())
}

pub(crate) fn response(result: Result<State, Rejection>) -> Response {
    let (status, body) = match result {
        Ok(state) => (200, describe(&state)),
        Err((status, error)) => (status, json!({ "error": error })),
    };
    let response = Response::new(status, format!("{body}\n")).with("Content-Type", "application/json");
    if status == 401 {
        response.with("WWW-Authenticate", "Bearer")
    } else {
        response
    }
}

fn describe(state: &State) -> Value {
    let brokers = state
        .brokers
        .iter()
        .map(|(id, state)| json!({ "id": id, "state": state }));
    let partitions = state.partitions.iter().map(|of| {
        json!({ "topic": of.topic, "partition": of.partition, "leader": of.leader, "replicas": of.replicas, "isr": of.isr })
    });
    let faults = state.faults.iter().map(|(id, fault, is_active)| {
        json!({ "id": id, "name": fault.name, "from": fault.from.seconds(), "active": is_active, "took_effect": fault.fired })
    });
    json!({
        "time": state.time.seconds(),
        "injected": state.injected,
    "next_fault": state.next_fault,
        "controller": state.controller,
        "brokers": brokers.collect::<Value>(),
        "partitions": partitions.collect::<Value>(),
        "faults": faults.collect::<Value>(),
    })
}

/// The socket address in a control endpoint's URL. `None` unless it is a loopback address.
pub fn address(url: &str) -> Option<SocketAddr> {
    let host = url.strip_prefix("http://").unwrap_or(url).trim_end_matches('/');
    let address: SocketAddr = host.replacen("localhost", "127.0.0.1", 1).parse().ok()?;
    address.ip().is_loopback().then_some(address)
}

/// Calls a control endpoint, and returns the state or why the request was refused.
pub fn call(address: SocketAddr, token: Option<&Token>, control: &Control) -> io::Result<Result<Value, String>> {
    const TIMEOUT: Duration = Duration::from_secs(30);
    let (line, body) = match control {
        Control::State => ("GET /state".to_owned(), String::new()),
        Control::Inject(text) => ("POST /faults".to_owned(), json!({ "fault": text }).to_string()),
        Control::Heal(None) => ("POST /heal".to_owned(), String::new()),
        Control::Heal(Some(id)) => (format!("DELETE /faults/{id}"), String::new()),
    };
    let authorization = token.map_or_else(String::new, |Token(token)| format!("Authorization: Bearer {token}\r\n"));
    let headers = format!(
        "{authorization}Host: {address}\r\nContent-Type: application/json\r\nContent-Length: {}",
        body.len()
    );
    let mut stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(format!("{line} HTTP/1.1\r\n{headers}\r\n\r\n{body}").as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    let body = response
        .split_once("\r\n\r\n")
        .and_then(|(_, body)| serde_json::from_str::<Value>(body).ok());
    match body.unwrap_or_default() {
        state if state["brokers"].is_array() => Ok(Ok(state)),
        refusal if refusal["error"].is_string() => Ok(Err(refusal["error"].as_str().unwrap_or_default().to_owned())),
        _ => Err(io::Error::other("it is not the control endpoint of a trial")),
    }
}
