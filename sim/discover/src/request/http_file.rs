//! The `.http` files of JetBrains' IDEs, Visual Studio and VS Code's REST Client.

use std::collections::BTreeMap;

use serde_json::Value;
use sim_import::Message;
use sim_import::folder;

use super::dynamic::DynamicVariables;
use super::{BYTE_ORDER_MARK, FORM, Read, SampleRequest, basic, curl, included};

/// The environments to use if `http-client.env.json` has several, in order of preference.
const ENVIRONMENTS: [&str; 4] = ["local", "localhost", "dev", "development"];
/// A header that instructs the REST Client extension, and is not meant for the server.
const REQUEST_TYPE: &str = "X-Request-Type";
/// This limit and `MAX_EXPANDED` stop the expansion of variables that refer to themselves.
const MAX_REPLACEMENTS: usize = 1_000;
const MAX_EXPANDED: usize = 1 << 20;

/// A line with its number.
type Line<'a> = (usize, &'a str);

pub(super) fn parse(path: &str, text: &str, read: Read<'_>) -> Result<Vec<SampleRequest>, Message> {
    let mut file = File {
        path,
        read,
        variables: environment(path, read),
        has_earlier_request: false,
        dynamic: DynamicVariables::default(),
    };
    let lines: Vec<Line<'_>> = (1..).zip(text.lines()).collect();
    let mut requests = Vec::new();
    for block in lines.split(|(_, line)| line.trim_start().starts_with("###")) {
        requests.extend(file.block(block)?);
        file.has_earlier_request = !requests.is_empty();
    }
    if requests.is_empty() {
        return Err(Message::new(
            path,
            "the file has no request",
            "write a line such as `POST http://localhost:8080/orders`",
        ));
    }
    for request in &mut requests {
        file.dynamic.add_to(request);
    }
    Ok(requests)
}

/// Loads the variables of the nearest environment files, searching upwards from `path`. If a file cannot be read, its
/// variables are reported as missing where they are used.
fn environment(path: &str, read: Read<'_>) -> BTreeMap<String, String> {
    let mut environments: BTreeMap<String, BTreeMap<String, Value>> = BTreeMap::new();
    for name in ["http-client.env.json", "http-client.private.env.json"] {
        let nearest = folder(path)
            .ancestors()
            .find_map(|folder| included(&folder.join(name), path, read).ok());
        let text = nearest.unwrap_or_default();
        let listed: BTreeMap<String, BTreeMap<String, Value>> =
            serde_json::from_str(text.trim_start_matches(BYTE_ORDER_MARK)).unwrap_or_default();
        for (name, variables) in listed {
            environments.entry(name).or_default().extend(variables);
        }
    }
    let shared = environments.remove("$shared");
    let only = environments.values().next().filter(|_| environments.len() == 1);
    let chosen = only.or_else(|| ENVIRONMENTS.iter().find_map(|name| environments.get(*name)));
    let variables = shared.iter().chain(chosen).flatten();
    variables
        .map(|(name, value)| {
            (
                name.clone(),
                value.as_str().map_or_else(|| value.to_string(), str::to_owned),
            )
        })
        .collect()
}

struct File<'a> {
    path: &'a str,
    read: Read<'a>,
    variables: BTreeMap<String, String>,
    has_earlier_request: bool,
    dynamic: DynamicVariables,
}

impl File<'_> {
    /// Parses the block between two `###` lines.
    fn block(&mut self, lines: &[Line<'_>]) -> Result<Vec<SampleRequest>, Message> {
        for (index, &(number, line)) in lines.iter().enumerate() {
            let line = line.trim();
            if line.is_empty() || is_comment(line) {
                continue;
            }
            if let Some((variable, value)) = line.strip_prefix('@').and_then(|rest| rest.split_once('=')) {
                // Expand a dynamic value now, so that all uses of the variable share it. Failure is fine, since the
                // value may refer to variables that are defined later.
                let mut value = value.to_owned();
                if value.contains("{{$") {
                    value = self.expand((number, &value)).unwrap_or(value);
                }
                self.variables
                    .insert(variable.trim().to_owned(), value.trim().to_owned());
            } else if line.starts_with("< ") {
                let hint = "remove it, and set its variables with `@name = value`";
                return Err(Message::new(self.location(number), "scripts are not run", hint));
            } else if curl::is_command(line) {
                // Pad with blank lines, so that error messages have the right line numbers.
                let mut text = "\n".repeat(number - 1);
                for line in &lines[index..] {
                    text += &(self.expand(*line)? + "\n");
                }
                return curl::parse(self.path, &text, self.read);
            } else {
                return Ok(vec![self.request((number, line), &lines[index + 1..])?]);
            }
        }
        Ok(Vec::new())
    }

    fn request(&mut self, first: Line<'_>, lines: &[Line<'_>]) -> Result<SampleRequest, Message> {
        let location = self.location(first.0);
        let is_about_response = |(_, line): &Line<'_>| {
            [">> ", ">>! ", "<> ", "> {%", ">{%"]
                .iter()
                .any(|start| line.starts_with(start))
                || line.starts_with("> ") && line.trim_end().ends_with(".js")
        };
        let lines = lines.split(is_about_response).next().unwrap_or_default();
        let mut parts = lines.splitn(2, |(_, line)| line.trim().is_empty());
        let mut request = SampleRequest::default();
        let mut request_line = self.expand(first)?;
        for &(number, line) in parts
            .next()
            .unwrap_or_default()
            .iter()
            .filter(|(_, line)| !is_comment(line))
        {
            let line = match self.expand((number, line.trim())) {
                // Use a dummy token. The editor takes the real one from a login's response, and so will `init`.
                Err(_)
                    if self.has_earlier_request && line.to_ascii_lowercase().starts_with("authorization: bearer ") =>
                {
                    "Authorization: Bearer token-of-the-login".to_owned()
                }
                expanded => expanded?,
            };
            if request.headers.is_empty() && (line.starts_with(['?', '&', '/']) || request_line.ends_with(['?', '&'])) {
                request_line += &line;
            } else {
                request.add_header(&line, &self.location(number))?;
            }
        }
        let request_line = request_line.split(" HTTP/").next().unwrap_or_default();
        let (method, url) = request_line.split_once([' ', '\t']).unwrap_or(("GET", request_line));
        request.method = method.to_ascii_uppercase();
        if !["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"].contains(&&*request.method) {
            let hint = "write a line such as `POST http://localhost:8080/orders`";
            return Err(Message::new(location, "this is not an HTTP request", hint));
        }
        url.trim().clone_into(&mut request.url);
        if request.url.starts_with('/')
            && let Some(host) = request.remove_header("Host")
        {
            request.url.insert_str(0, &host);
        }
        for (_, value) in request
            .headers
            .iter_mut()
            .filter(|(name, _)| name.eq_ignore_ascii_case("Authorization"))
        {
            if matches!(value.split(' ').next(), Some("Digest" | "AWS" | "COGNITO" | "NTLM")) {
                let hint = "use `Basic` or `Bearer`, or log in with an earlier request";
                return Err(Message::new(
                    location,
                    "the editor would compute this `Authorization`",
                    hint,
                ));
            }
            // Like the editors, Base64-encode a login that is given in plain text.
            if let Some((user, password)) = value
                .strip_prefix("Basic ")
                .and_then(|login| login.trim().split_once([' ', ':']))
            {
                *value = basic(&format!("{user}:{password}"));
            }
        }
        request.body = self.body(
            parts.next().unwrap_or_default(),
            request.header("Content-Type").unwrap_or_default(),
        )?;
        if request
            .header(REQUEST_TYPE)
            .is_some_and(|kind| kind.eq_ignore_ascii_case("GraphQL"))
        {
            request.remove_header(REQUEST_TYPE);
            request.body = request.body.as_deref().map(graphql);
        }
        request.normalized(&location)
    }

    fn body(&mut self, lines: &[Line<'_>], content_type: &str) -> Result<Option<String>, Message> {
        let mut texts = Vec::new();
        for &(number, line) in lines.iter().filter(|(_, line)| !is_comment(line)) {
            let content =
                |path: &str| included(&folder(self.path).join(path.trim()), &self.location(number), self.read);
            texts.push(match line.split_once(' ') {
                Some(("<", path)) => content(path)?,
                Some(("<@", path)) => self.expand((number, &content(path)?))?,
                _ => self.expand((number, line))?,
            });
        }
        let body = if content_type.starts_with(FORM) {
            texts
                .iter()
                .map(|text| text.trim().replace(" = ", "=").replace(" &", "&"))
                .collect()
        } else if content_type.starts_with("multipart/") {
            texts.join("\r\n").trim().to_owned() + "\r\n"
        } else {
            texts.join("\n").trim().to_owned()
        };
        Ok(Some(body).filter(|body| !body.is_empty()))
    }

    /// Replaces each `{{name}}` with the variable's value.
    fn expand(&mut self, (number, line): Line<'_>) -> Result<String, Message> {
        let mut text = line.to_owned();
        for _ in 0..MAX_REPLACEMENTS {
            let Some((before, (name, after))) = text
                .split_once("{{")
                .and_then(|(before, rest)| Some((before, rest.split_once("}}")?)))
            else {
                return Ok(text);
            };
            let name = name.trim();
            let Some(value) = self.variables.get(name).cloned().or_else(|| self.dynamic.sample(name)) else {
                let hint = "write a value in its place, or define it above with `@name = value`; scripts are not run, \
                            and responses are not read";
                return Err(Message::new(
                    self.location(number),
                    format!("`{{{{{name}}}}}` has no value"),
                    hint,
                ));
            };
            text = format!("{before}{value}{after}");
            if text.len() > MAX_EXPANDED {
                break;
            }
        }
        Err(Message::new(
            self.location(number),
            "the variables of this line grow too large",
            "check whether one refers to itself",
        ))
    }

    fn location(&self, number: usize) -> String {
        format!("{}:{number}", self.path)
    }
}

fn is_comment(line: &str) -> bool {
    let line = line.trim();
    line.starts_with('#') || line.starts_with("//")
}

/// The JSON body for a GraphQL query. In `text`, a blank line and a JSON object of variables may follow the query.
fn graphql(text: &str) -> String {
    let mut splits = text.match_indices("\n\n").map(|(index, _)| text.split_at(index));
    let split = splits.find(|(_, rest)| matches!(rest.parse(), Ok(Value::Object(_))));
    let (query, variables) = split.unwrap_or((text, "{}"));
    format!(
        r#"{{"query": {}, "variables": {}}}"#,
        Value::from(query),
        variables.trim()
    )
}
