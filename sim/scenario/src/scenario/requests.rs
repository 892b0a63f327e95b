//! `[[requests]]`: HTTP requests to the real programs.

use core::fmt;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::clients::CLIENTS_NAME;
use super::programs::{PROGRAM, ProgramGroup, Ready, Restart};
use super::rate::{self, RATE_CHANGE, RateChange, RateCurve, nanos};
use super::request_text::{self, Segment, Url};
use crate::toml_file::keys::Section;
use crate::toml_file::reader::Value;
use crate::toml_file::section::{Binding, flag, section, tables, value};
use crate::toml_file::writer::{list, named, quoted};

const SCHEDULE: Section = Section {
    name: "requests.schedule",
    ..RATE_CHANGE
};

section! {
    /// An HTTP request, which is sent once or at a rate.
    #[derive(Serialize, Deserialize)]
    pub struct Request is REQUEST {
        name: "requests",
        meaning: "an HTTP request to a real program: a load if it has a `rate`, and otherwise sent once before the load",
        rules: &[],
    }

    name: String,
        key("name", Form(&CLIENTS_NAME), Required, "its name, for a pipeline's `source` and for reports");
    url: String => value(read_url, |url| Some(quoted(url))),
        key("url", String, Required, "such as `http://api:8080/orders`. Its path and query are a template like `body`");
    body: Option<String> => value(|value| read_text(value).map(Some), |body| body.as_deref().map(quoted)),
        key("body", String, Words("none"),
            "a template: `${id}`, `${id:6}`, `${uuid}`, `${time}` and `${random}` are as for producers, `${name}` is a \
             value that an earlier request has captured, `${NAME}` an environment variable, and `$$` a dollar \
             sign");
    method: String => value(read_method, |method| Some(quoted(method)))
        .or(if body.is_some() { "POST" } else { "GET" }.to_owned()),
        key("method", String, Words("`POST` with a `body`, else `GET`"), "the HTTP method");
    headers: Vec<(String, String)> => value(read_headers, |headers| named(headers)),
        key("headers", Strings, Value("{}"), "headers by name, each a template like `body`");
    capture: Vec<(String, Capture)> => value(read_captures, |captures| named(captures)),
        key("capture", Strings, Value("{}"),
            "values to take from the response, by name: `json:FIELD.PATH`, `header:NAME`, `cookie:NAME`, the whole \
             `body`, or the last segment of its `location`");
    accept: Vec<u16> => value(
        |value| value.list()?.iter().map(Value::count).collect(),
        |statuses: &Vec<u16>| (!statuses.is_empty()).then(|| list(statuses.iter().map(u16::to_string))),
    ),
        key("accept", List(&Whole(200, 599)), Words("200 to 299, and also 301 to 303 without a `rate`"),
            "the status codes that mean that the service has accepted the request");
    timeout: Duration,
        key("timeout", PositiveDuration, Value("\"15s\""), "how long to wait for a response");
    before_each: bool => flag(),
        key("before_each", Boolean, Value("false"),
            "instead of once, send it before each request of the next entry that has a `rate`, with the same `${id}`");
    rate: Option<f64>,
        key("rate", Number(0.0, 100_000.0), Words("none: it is sent once"), "requests per second, evenly spaced");
    schedule: Vec<RateChange> => value(rate::read, |changes| rate::write(changes)),
        key("schedule", Tables(&SCHEDULE), Value("[]"), "how the rate changes: steps, ramps and bursts");
    concurrency: Option<u32>,
        key("concurrency", Whole(1, 512), Words("64"), "the most requests in flight; the next one waits its turn");
    start: Duration,
        key("start", Duration, Value("\"0s\""), "when the load begins");
    stop: Option<Duration>,
        key("stop", Duration, Words("the end of the scenario's duration"), "when it stops");
}

impl Request {
    /// The name of the program that sends all of a scenario's requests.
    pub const HOST: &str = "requests";

    /// Whether the request is sent once, before any load.
    pub fn is_one_off(&self) -> bool {
        self.rate.is_none() && !self.before_each
    }

    /// The approximate number of requests that this load sends in a scenario of this duration.
    pub fn count(&self, duration: Duration) -> f64 {
        self.count_between(Duration::ZERO, duration)
    }

    /// The approximate number of requests that this load sends between two times.
    pub fn count_between(&self, from: Duration, until: Duration) -> f64 {
        let until = self.stop.map_or(until, |stop| stop.min(until));
        let from = from.max(self.start).min(until);
        RateCurve::new(self.rate.unwrap_or_default(), &self.schedule).records(nanos(from), nanos(until))
    }

    /// The request's templates, each with the name of its key.
    pub fn texts(&self) -> impl Iterator<Item = (&'static str, &String)> {
        let body = self.body.iter().map(|body| ("body", body));
        let headers = self.headers.iter().map(|(_, value)| ("headers", value));
        body.chain([("url", &self.url)]).chain(headers)
    }

    /// The template for the request's id, used by a pipeline that does not give one.
    pub fn default_id(&self) -> Option<String> {
        match &self.capture[..] {
            [(name, _)] => Some(format!("${{{name}}}")),
            _ => self.texts().find_map(|(_, text)| request_text::unique_word(text)),
        }
    }
}

/// The part of a response from which a value is captured.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Capture {
    /// The whole body.
    Body,
    /// The field at this dotted path of a JSON body.
    Json(String),
    /// The header of this name.
    Header(String),
    /// The cookie of this name that the response sets.
    Cookie(String),
    /// The last path segment of the `Location` header.
    Location,
}

impl Capture {
    fn read(value: &Value<'_>) -> Option<Capture> {
        let text = value.text()?;
        match text.split_once(':').filter(|(_, name)| !name.is_empty()) {
            None if text == "body" => Some(Capture::Body),
            None if text == "location" => Some(Capture::Location),
            Some(("json", path)) => Some(Capture::Json(path.to_owned())),
            Some(("header", name)) => Some(Capture::Header(name.to_owned())),
            Some(("cookie", name)) => Some(Capture::Cookie(name.to_owned())),
            _ => {
                let hint = "write `json:order.id`, `header:NAME`, `cookie:NAME`, `body` or `location`";
                value.reject(format!("`{text}` is not a part of a response"), hint)
            }
        }
    }
}

impl fmt::Display for Capture {
    /// As in a scenario file: `json:order.id`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Capture::Body => f.write_str("body"),
            Capture::Json(path) => write!(f, "json:{path}"),
            Capture::Header(name) => write!(f, "header:{name}"),
            Capture::Cookie(name) => write!(f, "cookie:{name}"),
            Capture::Location => f.write_str("location"),
        }
    }
}

/// Binds the `programs` key. The load generator for `requests` is appended when reading, and omitted when writing.
pub(super) fn programs(requests: &[Request]) -> Binding<'static, Vec<ProgramGroup>> {
    let has_requests = !requests.is_empty();
    let add = move |mut programs: Vec<ProgramGroup>| {
        programs.extend(has_requests.then(|| load_generator(&programs)));
        programs
    };
    let remove = |programs: &Vec<ProgramGroup>| programs.iter().filter(|group| !group.is_load).cloned().collect();
    tables(|table| Some(ProgramGroup::read(table)), ProgramGroup::write).map(add, remove)
}

/// The program that sends the requests. It becomes ready last, so that its load and the scenario's faults start their
/// clocks together.
fn load_generator(programs: &[ProgramGroup]) -> ProgramGroup {
    ProgramGroup {
        name: Request::HOST.to_owned(),
        restart: Some(Restart::Never),
        ready: Some(Ready::Output("Ready".to_owned())),
        depends_on: programs.iter().map(|group| group.name.clone()).collect(),
        is_load: true,
        ..PROGRAM.defaults(ProgramGroup::read)
    }
}

fn read_text(value: &Value<'_>) -> Option<String> {
    let text = value.text_such_as("put it in quotes; JSON goes in single quotes, as in `'{\"id\": ${id}}'`")?;
    if let Err(error) = request_text::segments(text) {
        let hint =
            "write `${id}`, `${uuid}`, a captured `${name}` or a variable's `${NAME}`, and `$$` for a dollar sign";
        value.problem(error.to_string(), hint);
    }
    Some(text.to_owned())
}

fn read_url(value: &Value<'_>) -> Option<String> {
    let url = read_text(value)?;
    if let Err((message, hint)) = Url::parse(&url) {
        value.problem(message, hint);
    }
    Some(url)
}

/// Whether HTTP allows a text as a method or as the name of a header.
fn is_token(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
    !text.is_empty() && text.bytes().all(is_allowed)
}

fn read_method(value: &Value<'_>) -> Option<String> {
    let method = value.text()?;
    if !is_token(method) {
        value.problem(format!("`{method}` is not an HTTP method"), "write one such as `PUT`");
    }
    Some(method.to_ascii_uppercase())
}

fn read_headers(value: &Value<'_>) -> Option<Vec<(String, String)>> {
    let mut headers = Vec::new();
    for header in value.named("Authorization = \"Bearer ${token}\"")? {
        if !is_token(header.name) {
            let message = format!("`{}` is not the name of a header", header.name);
            header.problem(message, "use letters, digits and `-`");
        }
        let text = read_text(&header.value)?;
        if text.contains(['\r', '\n', '\0']) {
            header
                .value
                .problem("a header cannot contain a line break or NUL", "remove it");
        }
        headers.push((header.name.to_owned(), text));
    }
    headers.sort();
    Some(headers)
}

/// Reads the captures, sorted by name so that their order survives rewriting the file.
fn read_captures(value: &Value<'_>) -> Option<Vec<(String, Capture)>> {
    let mut captures = Vec::new();
    for entry in value.named("order = \"json:id\"")? {
        if !matches!(request_text::placeholder(entry.name), Ok(Segment::Captured(_))) {
            let hint =
                "choose a lower-case name such as `order_id`; `id`, `uuid`, `time`, `random` and `origin` are taken";
            entry.problem(format!("a captured value cannot be named `{}`", entry.name), hint);
        }
        captures.push((entry.name.to_owned(), Capture::read(&entry.value)?));
    }
    captures.sort_by(|(one, _), (other, _)| one.cmp(other));
    Some(captures)
}
