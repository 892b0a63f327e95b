//! The ports of a service.

use std::ops::RangeInclusive;

use sim_import::compose::{Project, Service};

/// The usual ports of the debuggers of Java, Python, Node and Go.
const DEBUGGERS: [u16; 5] = [5005, 5678, 9229, 2345, 40_000];
/// The most ports that are taken from one range.
const MAX_RANGE: usize = 64;

/// A TCP port of a container.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Port {
    /// Where the service listens.
    pub target: u16,
    /// The port of the host that leads there.
    pub published: Option<u16>,
}

/// Whether a name stands for the machine that runs the containers.
#[must_use]
pub fn is_docker_host(host: &str) -> bool {
    let names = ["localhost", "0.0.0.0", "[::1]", "::1", "host.docker.internal"];
    host.starts_with("127.") || names.iter().any(|name| name.eq_ignore_ascii_case(host))
}

pub(super) fn read(service: &Service, project: &Project<'_>) -> Vec<Port> {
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
        let targets = ranges.next().flatten().into_iter().flatten();
        let mut published = ranges.next().flatten().into_iter().flatten();
        for target in targets.take(MAX_RANGE) {
            let port = Port {
                target,
                published: published.next(),
            };
            if !ports.contains(&port) {
                ports.push(port);
            }
        }
    }
    ports
}

fn range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Some(first.parse().ok().filter(|first| *first > 0)?..=last.parse().ok()?)
}

/// The first port that is not a debugger's.
pub(super) fn main_port(ports: &[Port]) -> Option<u16> {
    let mut targets = ports.iter().map(|port| port.target);
    targets.find(|port| !DEBUGGERS.contains(port) || ports.len() == 1)
}
