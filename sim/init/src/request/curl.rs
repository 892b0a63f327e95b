//! From the options of a `curl` command to the request that it would send.

use std::path::Path;

use sim_import::Message;

use super::words::{self, Word};
use super::{FORM, Read, SampleRequest, basic, included};

const BOUNDARY: &str = "trial-form-boundary";

/// What an option does to the request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    /// None: it concerns the output or the transfer.
    Ignored,
    IgnoredWithValue,
    Get,
    Head,
    Method,
    Url,
    Query,
    Header,
    /// Its value completes this header line.
    HeaderValue(&'static str),
    Cookie,
    User,
    Data,
    Binary,
    Raw,
    Encoded,
    Json,
    Form,
    FormString,
}

#[rustfmt::skip]
fn effect_of(option: &str) -> Option<Effect> {
    Some(match option {
        "-G" | "--get" => Effect::Get,
        "-I" | "--head" => Effect::Head,
        "-X" | "--request" => Effect::Method,
        "--url" => Effect::Url,
        "--url-query" => Effect::Query,
        "-H" | "--header" => Effect::Header,
        "-A" | "--user-agent" => Effect::HeaderValue("User-Agent:"),
        "-e" | "--referer" => Effect::HeaderValue("Referer:"),
        "--oauth2-bearer" => Effect::HeaderValue("Authorization: Bearer"),
        "-b" | "--cookie" => Effect::Cookie,
        "-u" | "--user" => Effect::User,
        "-d" | "--data" | "--data-ascii" => Effect::Data,
        "--data-binary" => Effect::Binary,
        "--data-raw" => Effect::Raw,
        "--data-urlencode" => Effect::Encoded,
        "--json" => Effect::Json,
        "-F" | "--form" => Effect::Form,
        "--form-string" => Effect::FormString,
        "-s" | "--silent" | "-S" | "--show-error" | "-v" | "--verbose" | "-i" | "--include" | "--show-headers"
        | "-L" | "--location" | "-k" | "--insecure" | "-f" | "--fail" | "--fail-with-body" | "--compressed"
        | "-g" | "--globoff" | "-N" | "--no-buffer" | "-#" | "--progress-bar" | "--no-progress-meter" | "--basic"
        | "-O" | "--remote-name" | "-4" | "--ipv4" | "-6" | "--ipv6" | "-q" | "--disable" | "--path-as-is"
        | "-0" | "--http1.0" | "--http1.1" | "--http2" | "--retry-connrefused" | "--retry-all-errors"
        | "--no-keepalive" | "--" => Effect::Ignored,
        "-o" | "--output" | "-w" | "--write-out" | "-m" | "--max-time" | "--connect-timeout" | "-D" | "--dump-header"
        | "-c" | "--cookie-jar" | "--retry" | "--retry-delay" | "--retry-max-time" | "--max-redirs" | "--noproxy"
        | "--cacert" | "--trace" | "--trace-ascii" | "--stderr" | "--limit-rate" => Effect::IgnoredWithValue,
        _ => return None,
    })
}

/// Whether `text` starts with `curl`, after any comments and a prompt.
pub(super) fn is_command(text: &str) -> bool {
    let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
    let mut words = lines.flat_map(str::split_whitespace);
    words.find(|word| !matches!(*word, "$" | "%")).is_some_and(is_curl)
}

fn is_curl(word: &str) -> bool {
    matches!(word, "curl" | "curl.exe") || word.ends_with("bin/curl")
}

pub(super) fn parse(origin: &str, text: &str, read: Read<'_>) -> Result<Vec<SampleRequest>, Message> {
    let commands = words::commands(origin, text)?;
    commands.iter().map(|words| request(words, read)).collect()
}

fn request(words: &[Word], read: Read<'_>) -> Result<SampleRequest, Message> {
    let (program, arguments) = words.split_first().expect("a command has a word");
    if !is_curl(&program.text) {
        let hint = "remove it, or end the line before it with `\\`";
        return Err(Message::new(
            &program.location,
            "another command than curl begins here",
            hint,
        ));
    }
    let mut transfer = Transfer::default();
    let mut arguments = arguments.iter();
    while let Some(Word { text, location }) = arguments.next() {
        if !text.starts_with('-') {
            transfer.apply(Effect::Url, text, location, read)?;
            continue;
        }
        for (option, attached) in options(text) {
            let effect = effect_of(&option).ok_or_else(|| {
                let hint = "remove it, or state what it sends with `-X`, `-H` and `-d`";
                Message::new(location, format!("the option `{option}` is not supported"), hint)
            })?;
            if matches!(effect, Effect::Ignored | Effect::Get | Effect::Head) {
                transfer.apply(effect, "", location, read)?;
                continue;
            }
            let value = attached.or_else(|| arguments.next().map(|word| word.text.as_str()));
            let value =
                value.ok_or_else(|| Message::new(location, format!("`{option}` has no value"), "add one after it"))?;
            transfer.apply(effect, value, location, read)?;
            break;
        }
    }
    transfer.finish(&program.location)
}

/// The options that a word such as `-sXPOST` may hold, each with the rest of the word.
fn options(word: &str) -> Vec<(String, Option<&str>)> {
    if word.starts_with("--") {
        let (name, value) = word.split_once('=').unzip();
        return vec![(name.unwrap_or(word).to_owned(), value)];
    }
    let letters = word.char_indices().skip(1).map(|(index, letter)| {
        let rest = &word[index + letter.len_utf8()..];
        (format!("-{letter}"), Some(rest).filter(|rest| !rest.is_empty()))
    });
    letters.collect()
}

/// What the options have said so far.
#[derive(Default)]
struct Transfer {
    request: SampleRequest,
    url_location: Option<String>,
    query: Vec<String>,
    data: Vec<String>,
    form_parts: Vec<String>,
    is_get: bool,
    is_json: bool,
}

impl Transfer {
    fn apply(&mut self, effect: Effect, value: &str, location: &str, read: Read<'_>) -> Result<(), Message> {
        let refuse = |text, hint| Err(Message::new(location, text, hint));
        let content = || match value.strip_prefix('@') {
            Some(path) => included(Path::new(path), location, read),
            None => Ok(value.to_owned()),
        };
        match effect {
            Effect::Ignored | Effect::IgnoredWithValue => {}
            Effect::Get => self.is_get = true,
            Effect::Head => self.request.method = "HEAD".to_owned(),
            Effect::Method => self.request.method = value.to_owned(),
            Effect::Url if self.url_location.is_some() => {
                let hint = "quote a value that has spaces; if your shell has removed the quotes, save the command in a \
                            file and give its path";
                return refuse("curl would take this word for a second URL", hint);
            }
            Effect::Url => {
                self.request.url = value.to_owned();
                self.url_location = Some(location.to_owned());
            }
            Effect::Query => self.query.push(match value.strip_prefix('+') {
                Some(literal) => literal.to_owned(),
                None => encoded(value, location, read)?,
            }),
            Effect::Header if value.starts_with('@') => {
                for line in content()?.lines().filter(|line| !line.trim().is_empty()) {
                    self.request.add_header(line, location)?;
                }
            }
            // Browsers write a header without a value as `Name;`.
            Effect::Header if value.ends_with(';') && !value.contains(':') => {}
            Effect::Header => self.request.add_header(value, location)?,
            Effect::HeaderValue(start) => self.request.add_header(&format!("{start} {value}"), location)?,
            Effect::Cookie if !value.contains('=') => {
                let hint = "write `-b NAME=VALUE`, or remove it and give the login as an earlier request";
                return refuse("cookies are not read from a file", hint);
            }
            Effect::Cookie => self.request.add_header(&format!("Cookie: {value}"), location)?,
            Effect::User if !value.contains(':') => {
                return refuse("curl would ask for a password", "write `-u USER:PASSWORD`");
            }
            Effect::User => self.request.add_default_header("Authorization", &basic(value)),
            Effect::Data if value.starts_with('@') => self.data.push(content()?.replace(['\r', '\n'], "")),
            Effect::Data | Effect::Raw => self.data.push(value.to_owned()),
            Effect::Binary | Effect::Json => {
                self.is_json |= effect == Effect::Json;
                self.data.push(content()?);
            }
            Effect::Encoded => self.data.push(encoded(value, location, read)?),
            Effect::Form | Effect::FormString => {
                let Some((name, mut text)) = value
                    .split_once('=')
                    .filter(|(name, _)| !name.contains(['"', '\r', '\n']))
                else {
                    return refuse("this is not a field of a form", "write `-F NAME=VALUE`");
                };
                if effect == Effect::Form {
                    if text.starts_with(['@', '<']) || text.contains([';', '\\']) {
                        return refuse(
                            "files, types and escapes in a form are not supported",
                            "write `--form-string NAME=TEXT`",
                        );
                    }
                    text = text
                        .strip_prefix('"')
                        .and_then(|rest| rest.strip_suffix('"'))
                        .unwrap_or(text);
                }
                self.form_parts.push(format!(
                    "--{BOUNDARY}\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{text}\r\n"
                ));
            }
        }
        Ok(())
    }

    fn finish(mut self, location: &str) -> Result<SampleRequest, Message> {
        let mut request = self.request;
        let Some(url_location) = self.url_location else {
            let hint = "put the whole command in quotes: `--request 'curl -d @order.json localhost:8080/orders'`";
            return Err(Message::new(location, "the command has no URL", hint));
        };
        if self.is_get {
            self.query.append(&mut self.data);
        }
        if !self.form_parts.is_empty() {
            if !self.data.is_empty() {
                return Err(Message::new(location, "`-F` and `-d` exclude each other", "remove one"));
            }
            request
                .headers
                .retain(|(name, _)| !name.eq_ignore_ascii_case("Content-Type"));
            request.add_default_header("Content-Type", &format!("multipart/form-data; boundary={BOUNDARY}"));
            request.body = Some(format!("{}--{BOUNDARY}--\r\n", self.form_parts.concat()));
        } else if self.is_json {
            request.add_default_header("Content-Type", "application/json");
            request.add_default_header("Accept", "application/json");
            request.body = Some(self.data.concat());
        } else if !self.data.is_empty() {
            request.add_default_header("Content-Type", FORM);
            request.body = Some(self.data.join("&"));
        }
        if request.method.is_empty() {
            request.method = if request.body.is_some() { "POST" } else { "GET" }.to_owned();
        }
        request.url.truncate(request.url.find('#').unwrap_or(request.url.len()));
        for parameter in self.query {
            request.url.push(if request.url.contains('?') { '&' } else { '?' });
            request.url += &parameter;
        }
        request.normalized(&url_location)
    }
}

/// The value of `--data-urlencode`: `TEXT`, `NAME=TEXT` or `NAME@FILE`.
fn encoded(value: &str, location: &str, read: Read<'_>) -> Result<String, Message> {
    let (name, text) = match (value.split_once('='), value.split_once('@')) {
        (Some((name, text)), _) => (name, text.to_owned()),
        (None, Some((name, path))) => (name, included(Path::new(path), location, read)?),
        (None, None) => ("", value.to_owned()),
    };
    let text: String = form_urlencoded::byte_serialize(text.as_bytes()).collect();
    Ok(if name.is_empty() {
        text
    } else {
        format!("{name}={text}")
    })
}
