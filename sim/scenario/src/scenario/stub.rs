//! `stub` of a program: a built-in server that stands in for an HTTP API or a mail server.

use serde::{Deserialize, Serialize};

use crate::toml_file::reader::Value;
use crate::toml_file::section::{section, value};
use crate::toml_file::writer::{list, named, text};

const SMTP_PORTS: [u16; 4] = [25, 587, 1025, 2525];

section! {
    /// A built-in server that records what it receives.
    #[derive(Serialize, Deserialize)]
    pub struct Stub is STUB {
        name: "programs.stub",
        meaning: "a built-in HTTP or mail server, which records what it receives for a pipeline's `sink`",
        rules: &[],
    }

    kind: StubKind => value(StubKind::read, |kind| Some(text(kind.name()))),
        key("kind", Word(&StubKind::NAMES), Required, "its protocol");
    ports: Vec<u16> => value(read_ports, |ports| Some(list(ports.iter().map(u16::to_string)))).or(kind.ports()),
        key("ports", NonEmpty(&Whole(1, 65_535)), Words("80 for `http`; 25, 587, 1025 and 2525 for `smtp`"),
            "the ports that it listens on");
    idempotency_header: Option<String> => value(read_token, |name| name.as_deref().map(text)),
        key("idempotency_header", String, Words("none"),
            "for `http`: a request that repeats an earlier value of this header gets the same response, and is not \
             recorded again");
    responses: Vec<StubResponse> => value(read_responses, |responses| write_responses(responses)),
        key("responses", Tables(&STUB_RESPONSE), Words("200 and `{}` for every request"),
            "for `http`: a request gets the first of these that matches it, or else a 404");
}

section! {
    /// A fixed response of an HTTP stub.
    #[derive(Serialize, Deserialize)]
    pub struct StubResponse is STUB_RESPONSE {
        name: "programs.stub.responses",
        meaning: "a fixed response, and the requests that get it",
        rules: &[],
    }

    method: Option<String> => value(read_token, |method| method.as_deref().map(text)),
        key("method", String, Words("any"), "the request's method");
    path: Option<String> => value(read_path, |path| path.as_deref().map(text)),
        key("path", String, Words("any"), "the request's path without its query; `*` stands for any text");
    status: u16,
        key("status", Whole(200, 599), Value("200"), "the response's status code");
    headers: Vec<(String, String)> => value(read_headers, |headers| named(headers)),
        key("headers", Strings, Value("{}"), "its headers; `Content-Type` is `application/json` unless it is given");
    body: String,
        key("body", String, Value("\"{}\""), "its body. Here and in a header, `${id}` is the number of the recorded request");
}

impl Stub {
    /// The text that a stub prints once it accepts connections.
    pub const READY_LINE: &str = "the stub is listening";

    /// A stub on its usual ports that accepts everything.
    pub fn new(kind: StubKind) -> Stub {
        Stub {
            kind,
            ports: kind.ports(),
            idempotency_header: None,
            responses: Vec::new(),
        }
    }

    pub(super) fn from_value(value: &Value<'_>) -> Option<Stub> {
        if !value.is_table() {
            return StubKind::read(value).map(Stub::new);
        }
        let table = value.table()?;
        let stub = Stub::read(&table);
        if stub.kind == StubKind::Smtp {
            for (key, _) in table.given(&["idempotency_header", "responses"]) {
                table.get(key)?.problem(
                    format!("`{key}` is only for an `http` stub"),
                    "remove it; a mail server accepts every mail",
                );
            }
        }
        Some(stub)
    }

    /// The value of the `stub` key.
    pub fn to_toml(&self) -> String {
        if *self == Stub::new(self.kind) {
            text(self.kind.name())
        } else {
            self.write().inline()
        }
    }
}

fn read_ports(value: &Value<'_>) -> Option<Vec<u16>> {
    let mut ports: Vec<u16> = value.list()?.iter().map(Value::count).collect::<Option<_>>()?;
    if ports.is_empty() {
        value.problem("`ports` names no port", "write at least one: `ports = [8080]`");
    }
    ports.sort_unstable();
    ports.dedup();
    Some(ports)
}

fn read_responses(value: &Value<'_>) -> Option<Vec<StubResponse>> {
    Some(value.tables().iter().map(StubResponse::read).collect())
}

fn write_responses(responses: &[StubResponse]) -> Option<String> {
    (!responses.is_empty()).then(|| list(responses.iter().map(|response| response.write().inline())))
}

fn is_token(text: &str) -> bool {
    !text.is_empty()
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}

fn read_token(value: &Value<'_>) -> Option<Option<String>> {
    let token = value.text()?;
    if !is_token(token) {
        value.problem(
            format!("`{}` must be one word", value.name()),
            "use only letters, digits, `-`, `_` and `.`",
        );
    }
    Some(Some(token.to_owned()))
}

fn read_path(value: &Value<'_>) -> Option<Option<String>> {
    let path = value.text()?;
    if !path.starts_with(['/', '*']) || path.contains('?') {
        value.problem(
            "a path starts with `/`, and has no query",
            "write one such as `/charges` or `/orders/*/refund`",
        );
    }
    Some(Some(path.to_owned()))
}

fn read_headers(value: &Value<'_>) -> Option<Vec<(String, String)>> {
    const EXAMPLE: &str = "{ Content-Type = \"text/xml\" }";
    let mut headers = Vec::new();
    for header in value.named(EXAMPLE)? {
        let text = header.value.text_such_as("put the value in quotes")?;
        if !is_token(header.name) || text.contains(char::is_control) {
            header.problem(
                "a header's name is one word, and its value one line",
                format!("write `{EXAMPLE}`"),
            );
        } else if matches!(
            &*header.name.to_ascii_lowercase(),
            "content-length" | "transfer-encoding"
        ) {
            header.problem("the stub states the length of a body itself", "remove this header");
        }
        headers.push((header.name.to_owned(), text.to_owned()));
    }
    Some(headers)
}

/// The protocol of a stub.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub enum StubKind {
    /// HTTP/1.1.
    #[default]
    Http,
    Smtp,
}

impl StubKind {
    pub(super) const NAMES: [&str; 2] = ["http", "smtp"];

    /// The kind's name in a scenario file.
    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    /// The kind of stub that can replace the product named in an image name or a host name.
    pub fn of_product(name: &str) -> Option<StubKind> {
        let servers = [
            "smtp",
            "mailhog",
            "mailpit",
            "maildev",
            "mailcatcher",
            "mailcrab",
            "smtp4dev",
        ];
        servers.contains(&name).then_some(Self::Smtp)
    }

    /// The usual protocol on a port. `None` for TLS ports.
    pub fn of_port(port: u16) -> Option<StubKind> {
        match port {
            80 | 3000 | 5000 | 8000 | 8080 => Some(Self::Http),
            _ => SMTP_PORTS.contains(&port).then_some(Self::Smtp),
        }
    }

    fn ports(self) -> Vec<u16> {
        match self {
            Self::Http => vec![80],
            Self::Smtp => SMTP_PORTS.to_vec(),
        }
    }

    fn read(value: &Value<'_>) -> Option<StubKind> {
        Some(if value.word()? == "http" {
            Self::Http
        } else {
            Self::Smtp
        })
    }
}
