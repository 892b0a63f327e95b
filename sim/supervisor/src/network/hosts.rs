//! The hosts of a trial, their names and their addresses.
//!
//! Every name resolves to an address in 127.1.0.0/16, so a program that uses such an address cannot leave the machine.

use std::net::Ipv4Addr;

const FIRST_ADDRESS: u32 = Ipv4Addr::new(127, 1, 0, 1).to_bits();
/// Once this many names have addresses, unknown names no longer resolve.
const MAX_NAMES: usize = 60_000;

/// An index into [`Topology::hosts`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct HostId(pub usize);

/// A simulated machine that runs programs. Each host has its own ports.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Host {
    /// The name that `gethostname` returns.
    pub name: String,
    /// The host's other names, which several hosts may share.
    pub aliases: Vec<String>,
    /// Where this host's connections to [`Topology::forwarded`] addresses go: ports that the supervisor's caller has
    /// claimed. Any open one may be used.
    pub forwards_to: Vec<u16>,
    pub attachment: Attachment,
}

impl Host {
    /// Creates a host without forwarded addresses.
    pub fn new(name: String, aliases: Vec<String>, attachment: Attachment) -> Host {
        Host {
            name,
            aliases,
            forwards_to: Vec::new(),
            attachment,
        }
    }
}

/// How a host is connected to the others.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Attachment {
    /// The supervisor's caller simulates the network between this host and other linked hosts.
    Linked,
    /// Connections have no delay, and cannot fail.
    Direct,
    /// Like `Direct`, but `localhost` means the given host, and never another one with the same aliases.
    Inside(HostId),
}

/// The network that programs see.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Topology {
    pub hosts: Vec<Host>,
    /// The (host name, port) addresses that are forwarded to [`Host::forwards_to`], unless a program has listened
    /// there.
    pub forwarded: Vec<(String, u16)>,
    /// Like `forwarded`, but each address goes to one fixed claimed port, whichever host connects.
    pub services: Vec<((String, u16), u16)>,
    /// Ports of `localhost` that are redirected, each to the port at the same index of [`Host::forwards_to`].
    pub redirected: Vec<u16>,
    /// Published ports of `localhost` and `host.docker.internal`, each with the (host name, port) that it maps to.
    pub published: Vec<(u16, (String, u16))>,
    /// Whether unknown names resolve too, so that a refused connection can be reported with its port.
    pub resolves_any_name: bool,
}

impl Default for Topology {
    fn default() -> Topology {
        let host = Host::new(LOCALHOST.to_owned(), Vec::new(), Attachment::Direct);
        Topology {
            hosts: vec![host],
            forwarded: Vec::new(),
            services: Vec::new(),
            redirected: Vec::new(),
            published: Vec::new(),
            resolves_any_name: false,
        }
    }
}

pub const LOCALHOST: &str = "localhost";
/// The name by which a Docker container reaches the machine that runs it.
pub const DOCKER_HOST: &str = "host.docker.internal";
/// The address of [`DOCKER_HOST`], above those of all other names.
const DOCKER_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 1, 255, 254);

pub struct Hosts {
    topology: Topology,
    /// The resolvable names, in lower case and in address order.
    names: Vec<String>,
}

impl Host {
    fn names(&self) -> impl Iterator<Item = &String> {
        [&self.name].into_iter().chain(&self.aliases)
    }
}

impl Hosts {
    pub fn new(topology: Topology) -> Hosts {
        let services = topology.services.iter().map(|(address, _)| address);
        let forwarded = topology.forwarded.iter().chain(services).map(|(name, _)| name);
        let names = topology.hosts.iter().flat_map(Host::names).chain(forwarded);
        let mut names: Vec<String> = names.map(|name| name.to_ascii_lowercase()).collect();
        names.retain(|name| name != LOCALHOST && name.parse::<Ipv4Addr>().is_err());
        names.sort();
        names.dedup();
        Hosts { topology, names }
    }

    pub fn topology(&self) -> &Topology {
        &self.topology
    }

    pub fn get(&self, host: HostId) -> &Host {
        &self.topology.hosts[host.0]
    }

    /// The host whose ports and name a program on `host` uses. Differs from `host` for [`Attachment::Inside`].
    pub fn home(&self, host: HostId) -> HostId {
        match self.get(host).attachment {
            Attachment::Inside(other) => other,
            Attachment::Linked | Attachment::Direct => host,
        }
    }

    pub fn resolve(&mut self, name: &str) -> Option<Ipv4Addr> {
        let name = name.to_ascii_lowercase();
        if name == LOCALHOST {
            return Some(Ipv4Addr::LOCALHOST);
        }
        if name == DOCKER_HOST && !self.names.contains(&name) {
            return Some(DOCKER_ADDRESS);
        }
        if self.topology.resolves_any_name && self.names.len() < MAX_NAMES && !self.names.contains(&name) {
            self.names.push(name.clone());
        }
        self.names.iter().position(|known| *known == name).map(address)
    }

    /// The name that resolves to `ip`, or else the address as text.
    pub fn name_of(&self, ip: Ipv4Addr) -> String {
        let index = ip.to_bits().wrapping_sub(FIRST_ADDRESS) as usize;
        match self.names.get(index) {
            Some(name) => name.clone(),
            None if ip == DOCKER_ADDRESS => DOCKER_HOST.to_owned(),
            None if ip.is_loopback() || ip.is_unspecified() => LOCALHOST.to_owned(),
            None => ip.to_string(),
        }
    }

    /// The hosts that `name` can refer to, for a program on `from`.
    pub fn named(&self, name: &str, from: HostId) -> Vec<HostId> {
        let home = self.home(from);
        let matches = |host: &HostId| {
            if name == LOCALHOST {
                home == from || *host == home || !self.are_same_service(*host, home)
            } else {
                self.get(*host).names().any(|known| known.eq_ignore_ascii_case(name))
            }
        };
        (0..self.topology.hosts.len()).map(HostId).filter(matches).collect()
    }

    /// Whether two hosts run instances of one service.
    pub fn are_same_service(&self, one: HostId, other: HostId) -> bool {
        self.get(one).aliases == self.get(other).aliases
    }

    pub fn is_forwarded(&self, name: &str, port: u16) -> bool {
        let mut addresses = self.topology.forwarded.iter();
        addresses.any(|address| self.is_same(address, name, port)) || self.service_port(name, port).is_some()
    }

    /// The claimed port behind one of the [`Topology::services`].
    pub fn service_port(&self, name: &str, port: u16) -> Option<u16> {
        let mut services = self.topology.services.iter();
        services.find_map(|(address, claimed)| self.is_same(address, name, port).then_some(*claimed))
    }

    fn is_same(&self, (host, known_port): &(String, u16), name: &str, port: u16) -> bool {
        let host = host
            .parse()
            .map_or_else(|_| host.to_ascii_lowercase(), |ip| self.name_of(ip));
        *known_port == port && host == name
    }

    /// The text of `/etc/hosts`. Keeps the loopback names of the machine's `real` file.
    pub fn hosts_file(&self, real: &str) -> String {
        let mut text = format!("127.0.0.1 {LOCALHOST}\n");
        for (index, name) in self.names.iter().enumerate() {
            text += &format!("{} {name}\n", address(index));
        }
        let loopback = real.lines().filter(|line| line.trim_start().starts_with("127."));
        let names = loopback.flat_map(|line| line.split('#').take(1).flat_map(str::split_whitespace).skip(1));
        for name in names.map(str::to_ascii_lowercase) {
            if name != LOCALHOST && !self.names.contains(&name) {
                text += &format!("127.0.0.1 {name}\n");
            }
        }
        text
    }
}

fn address(index: usize) -> Ipv4Addr {
    Ipv4Addr::from_bits(FIRST_ADDRESS + index as u32)
}
