//! The URLs, headers and bodies of `[[requests]]`, and their placeholders.

use super::hosts;
use super::template::{Template, TemplateError};

/// A segment of a URL, header or body template.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Segment {
    /// Literal text.
    Text(String),
    /// A placeholder that producers also have, such as `${id}`. Its values never need escaping.
    Generated(Template),
    /// `${lower_case}`: a value from a response.
    Captured(String),
    /// `${UPPER_CASE}`: an environment variable.
    Variable(String),
}

/// Splits a text at its placeholders. A lone `$` is literal, since it is common in GraphQL and OData.
pub fn segments(mut rest: &str) -> Result<Vec<Segment>, TemplateError> {
    let mut segments = Vec::new();
    while let Some((before, after)) = rest.split_once('$') {
        if let Some(opened) = after.strip_prefix('{') {
            let (name, after) = opened.split_once('}').ok_or(TemplateError::Unclosed)?;
            segments.extend([Segment::Text(before.to_owned()), placeholder(name)?]);
            rest = after;
        } else {
            segments.push(Segment::Text(format!("{before}$")));
            rest = after.strip_prefix('$').unwrap_or(after);
        }
    }
    segments.push(Segment::Text(rest.to_owned()));
    Ok(segments)
}

pub(super) fn placeholder(name: &str) -> Result<Segment, TemplateError> {
    let written = format!("${{{name}}}");
    // Trial puts these placeholders into the files that it derives, and replaces them before a run.
    if name.starts_with("secret:") || name == "origin" {
        return Ok(Segment::Text(written));
    }
    let is_name = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    match (written.parse(), name.bytes().next()) {
        (Ok(template), _) if name != "key" => Ok(Segment::Generated(template)),
        (_, Some(b'a'..=b'z')) if is_name => Ok(Segment::Captured(name.to_owned())),
        (_, Some(b'A'..=b'Z')) if is_name => Ok(Segment::Variable(name.to_owned())),
        _ => Err(TemplateError::Unknown(name.to_owned())),
    }
}

/// The first word of `text` that differs in every request, such as `ORD-${id:6}`.
pub(super) fn unique_word(text: &str) -> Option<String> {
    let is_boundary = |character: char| !character.is_alphanumeric() && !"-_.@".contains(character);
    segments(text).ok()?.windows(3).find_map(|window| match window {
        [Segment::Text(before), Segment::Generated(id), Segment::Text(after)] if id.has_id() => {
            let prefix = before.rsplit(is_boundary).next()?;
            let suffix = after.split(is_boundary).next()?;
            Some(format!("{prefix}{id}{suffix}"))
        }
        _ => None,
    })
}

/// The parts of a URL. Only `target` can have placeholders, so no substituted value can change where a request goes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Url<'a> {
    /// The host and the port, as written.
    pub authority: &'a str,
    /// A name or an IP address.
    pub host: &'a str,
    /// The port, 80 by default.
    pub port: u16,
    /// The rest of the URL after the host and the port.
    pub target: &'a str,
}

impl<'a> Url<'a> {
    /// Parses a URL. The error is a message and a hint.
    pub fn parse(url: &'a str) -> Result<Url<'a>, (&'static str, &'static str)> {
        let rest = url.strip_prefix("http://").ok_or((
            "the URL must start with `http://`",
            "write `http://api:8080/orders`; requests are sent without TLS",
        ))?;
        let (authority, target) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        if authority.contains('$') {
            return Err((
                "a URL's host and port cannot have placeholders",
                "write them out, followed by `/`",
            ));
        }
        if authority.contains('@') {
            return Err(("the URL has a login", "move it to an `Authorization` header"));
        }
        let address = match authority.strip_prefix("[::1]:") {
            Some(port) => port.parse().ok().map(|port| ("::1", port)),
            None if hosts::is_host_name(authority) => Some((authority, 80)),
            None => hosts::split_address(authority),
        };
        let (host, port) = address.ok_or(("the URL has no valid host and port", "write `http://api:8080/orders`"))?;
        Ok(Url {
            authority,
            host,
            port,
            target,
        })
    }
}
