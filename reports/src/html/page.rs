//! Assembles pages from their styles, scripts and data.

use std::fmt::Write as _;

use serde::Serialize;

use crate::escape::xml;
use crate::outcome::Severity;

/// The file of a run's index.
pub(crate) const INDEX: &str = "index.html";

/// The concatenated contents of the given files in `page/`.
macro_rules! files {
    ($($name:literal),* $(,)?) => { concat!($(include_str!(concat!("../../page/", $name))),*) };
}

const SCRIPTS: &str = files![
    "dom.js",
    "format.js",
    "model.js",
    "state.js",
    "plot.js",
    "sequence.js",
    "flow.js",
    "picture/scene.js",
    "picture/narration.js",
    "picture/cards.js",
    "picture/links.js",
    "picture/player.js",
    "picture/view.js",
    "verdict.js",
    "scenario.js",
    "lanes.js",
    "timeline.js",
    "chance.js",
    "cluster.js",
    "logs.js",
    "messages.js",
    "events.js",
    "keys.js",
    "main.js",
];
const REPORT_STYLES: &str = files!["base.css", "controls.css", "page.css", "picture/picture.css"];
const PLAY_SCRIPTS: &str = files!["dom.js", "format.js", "play/compare.js", "play/play.js"];
const PLAY_STYLES: &str = files!["base.css", "controls.css", "play/play.css"];
const INDEX_STYLES: &str = files!["base.css", "index.css"];

/// The Content Security Policy, which forbids loading any external resource.
const POLICY: &str = "default-src 'none'; script-src 'unsafe-inline'; style-src 'unsafe-inline'; img-src data:; \
                      base-uri 'none'; form-action 'none'";

/// The report of a trial. Without JavaScript it shows only the title, the signature and the evidence.
pub(crate) fn report(title: &str, [signature, evidence]: [&str; 2], data: &impl Serialize) -> String {
    let fallback = format!(
        "<noscript><h1>{}</h1><p>{}</p><p>{}</p><p>The rest of this report needs JavaScript.</p></noscript>\n",
        xml(title),
        xml(signature),
        xml(evidence),
    );
    document(title, POLICY, REPORT_STYLES, &(fallback + &scripts(SCRIPTS, data)))
}

/// The page of `trial play`. It calls the server that it came from, and embeds reports from there.
pub fn play(data: &impl Serialize) -> String {
    let policy = format!("{POLICY}; connect-src 'self'; frame-src 'self'");
    let body = "<noscript>This page needs JavaScript.</noscript>\n".to_owned() + &scripts(PLAY_SCRIPTS, data);
    document("trial play", &policy, PLAY_STYLES, &body)
}

/// The `<script>` elements of a page: its data, and its scripts with indentation and comment lines stripped.
fn scripts(source: &str, data: &impl Serialize) -> String {
    // Escape `<`, so that no string can close the script element or open a comment in it.
    let json = serde_json::to_string(data).expect("numbers and texts are JSON");
    let json = json.replace('<', "\\u003c");
    let mut text =
        format!("<script type=\"application/json\" id=\"data\">{json}</script>\n<script>\n\"use strict\";\n");
    let mut is_in_comment = false;
    for line in source.lines().map(str::trim) {
        if is_in_comment || (line.starts_with("/**") && (line.ends_with("*/") || !line.contains("*/"))) {
            is_in_comment = !line.ends_with("*/");
        } else if !line.is_empty() && !line.starts_with("//") {
            text.extend([line, "\n"]);
        }
    }
    text + "</script>\n"
}

/// Wraps `body` in the page for a run's index.
pub(crate) fn index(title: &str, body: &str) -> String {
    document(title, POLICY, INDEX_STYLES, body)
}

/// Wraps `body` in the page for a drill.
pub fn drill(title: &str, body: &str) -> String {
    document(title, POLICY, files!["base.css", "index.css", "drill.css"], body)
}

fn document(title: &str, policy: &str, styles: &str, body: &str) -> String {
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <meta http-equiv=\"Content-Security-Policy\" content=\"{policy}\">\n\
         <link rel=\"icon\" href=\"data:,\">\n<title>{}</title>\n<style>\n{styles}</style>\n</head>\n\
         <body>\n{body}</body>\n</html>\n",
        xml(title)
    )
}

/// Percent-encodes a relative path, or the content of a data URL.
pub fn href(text: &str) -> String {
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"/.-_~=,".contains(&byte) {
            encoded.push(char::from(byte));
        } else {
            let _ = write!(encoded, "%{byte:02X}");
        }
    }
    encoded
}

/// The CSS class that gives an outcome its colour.
pub fn severity_class(severity: Severity) -> &'static str {
    match severity {
        Severity::Clean => "clean",
        Severity::Harmed => "harmed",
        Severity::Failed => "failed",
        _ => "disturbed",
    }
}

/// A build's version without its fingerprint, which differs between machines.
pub(crate) fn version(build: &str) -> &str {
    build.split_once('+').map_or(build, |(version, _)| version)
}
