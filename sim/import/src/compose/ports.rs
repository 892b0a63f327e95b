//! The ports of a service.

use std::ops::RangeInclusive;

use super::{Found, Project, Service};
use crate::placeholders::Syntax;

/// The usual ports of the debuggers of Java, Python, Node and Go.
pub(super) const DEBUGGERS: [u16; 5] = [5005, 5678, 9229, 2345, 40_000];
/// The maximum number of ports taken from one port range.
const MAX_RANGE: usize = 64;

/// A TCP port of a container.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Port {
    /// The port on which the service listens inside the container.
    pub target: u16,
    /// The host port that is mapped to `target`.
    pub published: Option<u16>,
}

pub(super) fn read(service: &Service, project: &Project<'_>, found: &mut Found) -> Vec<Port> {
    let mut ports = Vec::new();
    for node in [service.items("ports"), service.items("expose")].concat() {
        let field = |name| node.get(name).and_then(|node| project.text(node)).unwrap_or_default();
        // `IP:PUBLISHED:TARGET/PROTOCOL`, of which only the target is required.
        let short = project
            .text(node)
            .unwrap_or_else(|| format!("{}:{}/{}", field("published"), field("target"), field("protocol")));
        let mut ranges = short
            .trim_end_matches("tcp")
            .trim_end_matches('/')
            .rsplit(':')
            .map(range);
        let mut targets = ranges.next().flatten().into_iter().flatten();
        let mut published = ranges.next().flatten().into_iter().flatten();
        for target in targets.by_ref().take(MAX_RANGE) {
            let port = Port {
                target,
                published: published.next(),
            };
            if !ports.contains(&port) {
                ports.push(port);
            }
        }
        if project.syntax == Syntax::ComposeWithStandIns && (targets.next().is_some() || short.ends_with("/udp")) {
            found.notes.push(format!(
                "{}: only TCP ports are published, and {MAX_RANGE} of a range",
                node.location()
            ));
        }
    }
    ports
}

fn range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Some(first.parse().ok().filter(|first| *first > 0)?..=last.parse().ok()?)
}
