//! Reads sample HTTP requests for `trial init --request`: `curl` commands and `.http` files. Nothing is ever run.
//!
//! `words` splits a command as its shell would, `curl` interprets the options, and `http_file` reads the
//! editors' format. Whatever Trial would send differently is refused, or listed in [`SampleRequest::differences`].

mod curl;
mod dynamic;
mod http_file;
mod words;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use reports::encoding::{NotText, decode};
use sim_import::Message;

/// Headers that describe a single transfer, and that the client therefore sets anew for each request.
const TRANSFER_HEADERS: [&str; 6] = [
    "accept-encoding",
    "connection",
    "content-length",
    "expect",
    "te",
    "transfer-encoding",
];
const ILLEGAL_IN_URL: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>');
const FORM: &str = "application/x-www-form-urlencoded";
pub const BYTE_ORDER_MARK: char = '\u{feff}';

type Read<'a> = &'a dyn Fn(&Path) -> io::Result<Vec<u8>>;

/// An HTTP request. All fields are literal text, not templates.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SampleRequest {
    /// The method, in upper case.
    pub method: String,
    /// Starts with `http://` or `https://`, and has no login or fragment.
    pub url: String,
    /// The headers, except transfer headers such as `Content-Length`. Repeated names differ in case, so all spellings
    /// are unique.
    pub headers: Vec<(String, String)>,
    pub body: Option<String>,
    /// The sample values substituted for an editor's dynamic variables, each with the template that generates new
    /// values.
    pub generated: Vec<(String, String)>,
    /// One phrase for each way in which Trial's request differs from what curl or the editor would send.
    pub differences: BTreeSet<String>,
}

/// Parses `argument`, which is a `curl` command, or the path of an `.http` file or of a file of commands. Returns at
/// least one request.
pub fn requests(argument: &str, read: &dyn Fn(&Path) -> io::Result<Vec<u8>>) -> Result<Vec<SampleRequest>, Message> {
    const FLAG: &str = "--request";
    if curl::is_command(argument) {
        return curl::parse(FLAG, &argument.replace("\r\n", "\n"), read);
    }
    let hint = "give a command that starts with `curl`, in quotes, or the path of an `.http` file";
    let bytes = read(Path::new(argument)).map_err(|error| {
        // Quote the argument only if it looks like a path, since a command may contain a token.
        let is_path = !argument.contains([' ', ':', '\n']);
        let text = format!("this is neither a curl command nor a readable file: {error}");
        Message::new(if is_path { argument } else { FLAG }, text, hint)
    })?;
    let text = decode(&bytes).map_err(|error| Message::new(argument, error.to_string(), NotText::HINT))?;
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    if curl::is_command(&text) && !argument.ends_with(".http") && !argument.ends_with(".rest") {
        curl::parse(argument, &text, read)
    } else {
        http_file::parse(argument, &text, read)
    }
}

impl SampleRequest {
    fn header(&self, name: &str) -> Option<&str> {
        let found = self.headers.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }

    fn add_header(&mut self, line: &str, location: &str) -> Result<(), Message> {
        let parts = line.split_once(':').map(|(name, value)| (name.trim(), value.trim()));
        let Some((name, value)) = parts.filter(|(name, value)| is_token(name) && !value.contains(['\r', '\n', '\0']))
        else {
            let hint = "write `Name: value` on one line; in an `.http` file, a blank line comes before the body";
            return Err(Message::new(location, "this is not a header", hint));
        };
        self.headers.push((name.to_owned(), value.to_owned()));
        Ok(())
    }

    fn remove_header(&mut self, name: &str) -> Option<String> {
        let removed = self
            .headers
            .extract_if(.., |(known, _)| known.eq_ignore_ascii_case(name));
        removed.last().map(|(_, value)| value)
    }

    fn note(&mut self, difference: impl Into<String>) {
        self.differences.insert(difference.into());
    }

    fn add_default_header(&mut self, name: &str, value: &str) {
        if self.header(name).is_none() {
            self.headers.push((name.to_owned(), value.to_owned()));
        }
    }

    /// Normalizes the request so that the invariants documented on its fields hold.
    fn normalized(mut self, location: &str) -> Result<SampleRequest, Message> {
        if !is_token(&self.method) {
            return Err(Message::new(
                location,
                "the method is not one word",
                "write one such as `POST`",
            ));
        }
        if self.method.contains(char::is_lowercase) {
            self.method.make_ascii_uppercase();
            self.note("the method is in upper case");
        }
        let written = self.url.split('#').next().unwrap_or_default().trim();
        let url = utf8_percent_encode(written, ILLEGAL_IN_URL).to_string();
        if url != written {
            self.note("the URL is percent-encoded");
        }
        let (scheme, rest) = url
            .split_once("://")
            .filter(|(scheme, _)| is_token(scheme))
            .unwrap_or(("http", &url));
        let scheme = scheme.to_ascii_lowercase();
        let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let (login, host) = authority.rsplit_once('@').unwrap_or(("", authority));
        if !matches!(&*scheme, "http" | "https") || !is_host_and_port(host) {
            let hint = "write one such as `http://localhost:8080/orders`";
            return Err(Message::new(location, "this is not an HTTP URL", hint));
        }
        if !login.is_empty() {
            let login = percent_encoding::percent_decode_str(login).decode_utf8_lossy();
            self.add_default_header("Authorization", &basic(&login));
        }
        self.url = format!("{scheme}://{host}/{}", target.strip_prefix('/').unwrap_or(target));
        for name in TRANSFER_HEADERS {
            if self.remove_header(name).is_some() && !matches!(name, "connection" | "content-length") {
                self.note(format!("`{name}` is left out"));
            }
        }
        if self.body.is_some() && self.header("Content-Type").is_none() {
            self.note("`content-type` is added");
        }
        self.respell_repeated_headers(location)?;
        Ok(self)
    }

    /// Gives repeated headers distinct spellings, such as `X-ROLE` and `x-ROLE`. A scenario's headers are a sorted
    /// table, and HTTP ignores case, so this keeps both lines in order.
    fn respell_repeated_headers(&mut self, location: &str) -> Result<(), Message> {
        let names = BTreeSet::from_iter(self.headers.iter().map(|(name, _)| name.to_ascii_uppercase()));
        for mut spelling in names {
            let mut lines = Vec::from_iter(
                self.headers
                    .iter_mut()
                    .filter(|(name, _)| name.eq_ignore_ascii_case(&spelling)),
            );
            let [(first, _), later @ ..] = &mut lines[..] else {
                continue;
            };
            if !later.is_empty() {
                first.clone_from(&spelling);
            }
            for (name, _) in later {
                let Some(index) = spelling.find(char::is_uppercase) else {
                    let text = format!("the header `{name}` is repeated too often");
                    return Err(Message::new(location, text, "join its values with commas"));
                };
                spelling[index..=index].make_ascii_lowercase();
                name.clone_from(&spelling);
            }
        }
        Ok(())
    }
}

fn is_token(text: &str) -> bool {
    !text.is_empty()
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte))
}

fn is_host_and_port(text: &str) -> bool {
    let (host, port) = text
        .rsplit_once(':')
        .filter(|_| !text.ends_with(']'))
        .unwrap_or((text, "80"));
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"-._[]:".contains(&byte);
    !host.is_empty() && host.bytes().all(is_legal) && port.parse::<u16>().is_ok()
}

fn basic(login: &str) -> String {
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    format!("Basic {}", STANDARD.encode(format!("{user}:{password}")))
}

/// Reads a file from which the request at `location` takes its body or headers.
fn included(path: &Path, location: &str, read: Read<'_>) -> Result<String, Message> {
    if path == Path::new("-") {
        let hint = "save the text in a file, and write `@FILE`";
        return Err(Message::new(location, "the command reads its standard input", hint));
    }
    let name = path.display();
    let bytes = read(path).map_err(|error| {
        let hint = "curl's paths start at the current folder, and those of an `.http` file at its own";
        Message::new(location, format!("failed to read {name}: {error}"), hint)
    })?;
    // Accept only UTF-8: transcoding would send different bytes than the file has.
    String::from_utf8(bytes)
        .ok()
        .filter(|text| !text.contains('\0'))
        .ok_or_else(|| {
            let hint = "save it as UTF-8; to send binary data, make the load one of the `[[programs]]`";
            Message::new(location, format!("{name} is not UTF-8 text"), hint)
        })
}
