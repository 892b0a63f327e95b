//! Converts a `curl` command to the request that it would send.

use std::collections::BTreeMap;
use std::path::Path;

use sim_import::Message;

use super::words::{self, Word};
use super::{BYTE_ORDER_MARK, FORM, Read, SampleRequest, basic, included};

const BOUNDARY: &str = "trial-form-boundary";
const JSON: &str = "application/json";

/// The effect of a curl option on the request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    /// No effect: the option only concerns the output or the transfer.
    Ignored,
    IgnoredWithValue,
    /// Trial cannot imitate the option, and reports this difference.
    Differs(&'static str),
    Retry,
    NoGlobs,
    PathAsIs,
    Get,
    Head,
    Method,
    Url,
    Query,
    Header,
    /// (header name, value prefix): the option's value goes into that header, unless `-H` sets it.
    HeaderValue(&'static str, &'static str),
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
        "-A" | "--user-agent" => Effect::HeaderValue("User-Agent", ""),
        "-e" | "--referer" => Effect::HeaderValue("Referer", ""),
        "--oauth2-bearer" => Effect::HeaderValue("Authorization", "Bearer "),
        "-b" | "--cookie" => Effect::Cookie,
        "-u" | "--user" => Effect::User,
        "-d" | "--data" | "--data-ascii" => Effect::Data,
        "--data-binary" => Effect::Binary,
        "--data-raw" => Effect::Raw,
        "--data-urlencode" => Effect::Encoded,
        "--json" => Effect::Json,
        "-F" | "--form" => Effect::Form,
        "--form-string" => Effect::FormString,
        "-g" | "--globoff" => Effect::NoGlobs,
        "--path-as-is" => Effect::PathAsIs,
        "-L" | "--location" => Effect::Differs("no redirect is followed"),
        "--compressed" => Effect::Differs("`accept-encoding` is left out"),
        "-0" | "--http1.0" | "--http2" => Effect::Differs("HTTP/1.1 is used"),
        "-s" | "--silent" | "-S" | "--show-error" | "-v" | "--verbose" | "-i" | "--include" | "--show-headers"
        | "-k" | "--insecure" | "-f" | "--fail" | "--fail-with-body" | "-N" | "--no-buffer" | "-#" | "--progress-bar"
        | "--no-progress-meter" | "--basic" | "-O" | "--remote-name" | "-4" | "--ipv4" | "-6" | "--ipv6" | "-q"
        | "--disable" | "--http1.1" | "--retry-connrefused" | "--retry-all-errors" | "--no-keepalive"
        | "--" => Effect::Ignored,
        "--retry" => Effect::Retry,
        "-o" | "--output" | "-w" | "--write-out" | "-m" | "--max-time" | "--connect-timeout" | "-D" | "--dump-header"
        | "-c" | "--cookie-jar" | "--retry-delay" | "--retry-max-time" | "--max-redirs" | "--noproxy"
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
            if matches!(
                effect,
                Effect::Ignored | Effect::Differs(_) | Effect::NoGlobs | Effect::PathAsIs | Effect::Get | Effect::Head
            ) {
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

/// Splits an argument such as `-sXPOST` into its possible options, each with the rest of the argument as its possible
/// value.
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

/// The request that the options have built so far.
#[derive(Default)]
struct Transfer {
    request: SampleRequest,
    url_location: Option<String>,
    query: Vec<String>,
    data: Option<String>,
    form_parts: Vec<String>,
    cookies: Vec<String>,
    /// The headers set by options other than `-H`. The last such option wins.
    default_headers: BTreeMap<&'static str, String>,
    /// The lowercase names of the headers removed with `-H 'Name:'`.
    removed_headers: Vec<String>,
    effects: Vec<Effect>,
}

impl Transfer {
    fn apply(&mut self, effect: Effect, value: &str, location: &str, read: Read<'_>) -> Result<(), Message> {
        let refuse = |text, hint| Err(Message::new(location, text, hint));
        let content = || match value.strip_prefix('@') {
            Some(path) => included(Path::new(path), location, read),
            None => Ok(value.to_owned()),
        };
        self.effects.push(effect);
        match effect {
            Effect::Ignored
            | Effect::IgnoredWithValue
            | Effect::NoGlobs
            | Effect::PathAsIs
            | Effect::Get
            | Effect::Head => {}
            Effect::Differs(difference) => self.request.note(difference),
            Effect::Retry => self.request.note("no request is retried"),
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
                    self.add_header(line.trim_start_matches(BYTE_ORDER_MARK), location)?;
                }
            }
            Effect::Header => self.add_header(value, location)?,
            Effect::HeaderValue(name, prefix) => {
                // Strip `;auto`, a suffix of `--referer` that only affects redirects.
                self.default_headers
                    .insert(name, format!("{prefix}{}", value.trim_end_matches(";auto")));
            }
            Effect::Cookie if !value.contains('=') => {
                let hint = "write `-b NAME=VALUE`, or remove it and give the login as an earlier request";
                return refuse("cookies are not read from a file", hint);
            }
            Effect::Cookie => self.cookies.push(value.to_owned()),
            Effect::User if !value.contains(':') => {
                return refuse("curl would ask for a password", "write `-u USER:PASSWORD`");
            }
            Effect::User => drop(self.default_headers.insert("Authorization", basic(value))),
            Effect::Data if value.starts_with('@') => self.add_data("&", &content()?.replace(['\r', '\n'], "")),
            Effect::Data | Effect::Raw => self.add_data("&", value),
            Effect::Binary => self.add_data("&", &content()?),
            Effect::Json => self.add_data("", &content()?),
            Effect::Encoded => self.add_data("&", &encoded(value, location, read)?),
            Effect::Form | Effect::FormString => self.form_parts.push(form_part(effect, value, location)?),
        }
        Ok(())
    }

    /// `Name:` removes one of curl's own headers, and `Name;` sends an empty one.
    fn add_header(&mut self, line: &str, location: &str) -> Result<(), Message> {
        match (line.trim_end().split_once(':'), line.strip_suffix(';')) {
            (Some((name, "")), _) => self.removed_headers.push(name.to_ascii_lowercase()),
            (None, Some(name)) => self.request.add_header(&format!("{name}:"), location)?,
            _ => self.request.add_header(line, location)?,
        }
        Ok(())
    }

    fn add_data(&mut self, separator: &str, text: &str) {
        let data = self.data.get_or_insert_default();
        if !data.is_empty() {
            data.push_str(separator);
        }
        data.push_str(text);
    }

    fn finish(mut self, location: &str) -> Result<SampleRequest, Message> {
        let Some(url_location) = self.url_location.take() else {
            let hint = "put the whole command in quotes: `--request 'curl -d @order.json localhost:8080/orders'`";
            return Err(Message::new(location, "the command has no URL", hint));
        };
        self.finish_url(&url_location)?;
        self.finish_body(location)?;
        self.finish_headers(location)?;
        if self.request.method.is_empty() {
            self.request.method += match self.request.body {
                _ if self.effects.contains(&Effect::Head) => "HEAD",
                Some(_) => "POST",
                None => "GET",
            };
        }
        self.request.normalized(&url_location)
    }

    fn finish_url(&mut self, location: &str) -> Result<(), Message> {
        let url = &mut self.request.url;
        if !self.effects.contains(&Effect::NoGlobs) {
            *url = without_globs(url).ok_or_else(|| {
                let hint = "write one value in its place, or add `--globoff` to send the brackets";
                Message::new(location, "curl would expand the `{…}` or `[…]` in this URL", hint)
            })?;
        }
        url.truncate(url.find('#').unwrap_or(url.len()));
        if self.effects.contains(&Effect::Get)
            && let Some(data) = self.data.take()
        {
            self.query = vec![data];
        }
        // curl 7.88 disregards `--path-as-is` when it adds a query.
        let keeps_dots = self.effects.contains(&Effect::PathAsIs) && self.query.is_empty();
        let mut segments = url.split('?').next().unwrap_or_default().split('/');
        if segments.any(|segment| matches!(segment, "." | "..")) && !keeps_dots {
            let hint = "write the path without it";
            return Err(Message::new(
                location,
                "curl would remove the `.` or `..` from this path",
                hint,
            ));
        }
        for parameter in &self.query {
            if !url.ends_with(['?', '&']) {
                url.push(if url.contains('?') { '&' } else { '?' });
            }
            url.push_str(parameter);
        }
        Ok(())
    }

    fn finish_body(&mut self, location: &str) -> Result<(), Message> {
        let request = &mut self.request;
        request.body = self.data.take();
        let content_type = if !self.form_parts.is_empty() {
            if request.body.is_some() {
                return Err(Message::new(location, "`-F` and `-d` exclude each other", "remove one"));
            }
            request.body = Some(format!("{}--{BOUNDARY}--\r\n", self.form_parts.concat()));
            let given = request.remove_header("Content-Type");
            if given.is_some_and(|given| !given.starts_with("multipart/form-data")) {
                request.note("`content-type` is `multipart/form-data`");
            }
            format!("multipart/form-data; boundary={BOUNDARY}")
        } else if self.effects.contains(&Effect::Json) {
            self.default_headers.insert("Accept", JSON.to_owned());
            JSON.to_owned()
        } else if request.body.is_some() {
            FORM.to_owned()
        } else {
            return Ok(());
        };
        self.default_headers.insert("Content-Type", content_type);
        Ok(())
    }

    fn finish_headers(&mut self, location: &str) -> Result<(), Message> {
        self.default_headers.insert("Cookie", self.cookies.join("; "));
        for (name, value) in std::mem::take(&mut self.default_headers) {
            if self.request.header(name).is_none() && !self.removed_headers.contains(&name.to_ascii_lowercase()) {
                self.add_header(&format!("{name}: {value}"), location)?;
            }
        }
        for name in &self.removed_headers {
            if matches!(name.as_str(), "accept" | "host" | "user-agent") {
                self.request.note(format!("`{name}` is added"));
            }
        }
        Ok(())
    }
}

/// Removes the backslashes that escape a URL's brackets. `None` if the URL uses curl's globbing, with a list or a
/// range.
fn without_globs(url: &str) -> Option<String> {
    let mut plain = String::new();
    for (index, character) in url.char_indices() {
        match character {
            '[' | ']' | '{' | '}' if plain.ends_with('\\') => plain.truncate(plain.len() - 1),
            '{' => return None,
            '[' if url[index..].split(']').next()?.contains('-') => return None,
            _ => {}
        }
        plain.push(character);
    }
    Some(plain)
}

fn form_part(effect: Effect, field: &str, location: &str) -> Result<String, Message> {
    let Some((name, mut text)) = field
        .split_once('=')
        .filter(|(name, _)| !name.contains(['"', '\r', '\n']))
    else {
        return Err(Message::new(
            location,
            "this is not a field of a form",
            "write `-F NAME=VALUE`",
        ));
    };
    if effect == Effect::Form {
        if text.starts_with(['@', '<', '(']) || text.contains([';', '\\']) {
            let problem = "files, types and escapes in a form are not supported";
            return Err(Message::new(location, problem, "write `--form-string NAME=TEXT`"));
        }
        text = text.trim();
        if let Some((quoted, _)) = text.strip_prefix('"').and_then(|rest| rest.split_once('"')) {
            text = quoted;
        }
    }
    Ok(format!(
        "--{BOUNDARY}\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{text}\r\n"
    ))
}

/// Encodes the argument of `--data-urlencode`: `TEXT`, `NAME=TEXT` or `NAME@FILE`.
fn encoded(value: &str, location: &str, read: Read<'_>) -> Result<String, Message> {
    let (name, text) = match (value.split_once('='), value.split_once('@')) {
        (Some((name, text)), _) => (name, text.to_owned()),
        (None, Some((name, path))) => (name, included(Path::new(path), location, read)?),
        (None, None) => ("", value.to_owned()),
    };
    let text: String = form_urlencoded::byte_serialize(text.as_bytes()).collect();
    // curl encodes `*` and `~` differently from browsers.
    let text = text.replace('*', "%2A").replace("%7E", "~");
    Ok(if name.is_empty() {
        text
    } else {
        format!("{name}={text}")
    })
}
