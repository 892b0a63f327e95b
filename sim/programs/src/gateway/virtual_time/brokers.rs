//! Real Kafka nodes under the supervisor, and the gateway's connections to them.
//!
//! The simulated network carries only a description of each message, while the message's bytes are held here.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{self, ErrorKind, Read, Write};
use std::net::Shutdown;
use std::path::{Path, PathBuf};
use std::time::Duration;

use broker_core::broker::Roles;
use broker_core::machine::RequestId;
use broker_core::protocol::Request;
use broker_core::trace::Event;
use broker_core::types::{ClientId, NodeId};
use bytes::{Buf, Bytes, BytesMut};
use sim_supervisor::{Attachment, Host, HostId, Supervisor, Topology};
use sim_world::world::external::{Arrival, BrokerCommand, BrokerEvent, DiskCommand, ProcessCommand};
use socket2::Socket;

use crate::gateway::command::{Command, Watch};
use crate::gateway::listener::register;
use crate::gateway::server::Server;
use crate::kafka::{CLIENT_PORT, Cluster, Codec, Monitor, Pending, is_error_response, login};

/// The folder for the nodes' files, relative to the supervisor's folder.
const FOLDER: &str = "kafka";
/// The first poll token for connections to nodes (`Link`). Lower tokens are for the output pipes of processes.
const FIRST_TOKEN: usize = 1 << 20;

pub(super) struct Brokers {
    cluster: Cluster,
    folder: PathBuf,
    /// The process index of the first node, which is also its host id.
    first_process: usize,
    codec: Codec,
    monitor: Monitor,
    /// The brokers whose ports are open.
    listening: BTreeSet<NodeId>,
    /// The broker that each connection of a real client goes to.
    destinations: BTreeMap<u64, NodeId>,
    /// The request frames of real clients that are still in transit in the simulated network.
    requests: BTreeMap<RequestId, Bytes>,
    responses: BTreeMap<RequestId, Bytes>,
    relayed: u64,
    links: BTreeMap<u64, Link>,
    /// The links that may have something to read or write.
    touched: BTreeSet<u64>,
    events: Vec<BrokerEvent>,
}

/// A connection to a node, on behalf of one client.
struct Link {
    broker: NodeId,
    socket: Socket,
    is_real: bool,
    client_id: Option<ClientId>,
    /// The number of outstanding responses to the gateway's own login requests. They are not forwarded to the client.
    login_responses: usize,
    pending: VecDeque<(RequestId, Pending)>,
    unsent: BytesMut,
    received: BytesMut,
    is_closing: bool,
}

impl Brokers {
    /// Writes the nodes' files, and adds their commands and hosts. Their output goes to the folder `logs`.
    pub fn set_up(
        cluster: Cluster,
        logs: &Path,
        supervisor: &mut Supervisor,
        commands: &mut Vec<Option<Command>>,
        topology: &mut Topology,
    ) -> io::Result<Brokers> {
        let folder = supervisor.folder().join(FOLDER);
        let first_process = commands.len();
        let mut monitor = Monitor::new(&cluster)?;
        for node in &cluster.nodes {
            let directory = cluster.format(node, &folder)?;
            monitor.disk_formatted(node.id, &directory)?;
            supervisor.add_disk(HostId(commands.len()), &[directory], false);
            let argv = cluster.configure(node, &folder, &supervisor.inner_folder().join(FOLDER))?;
            let log = logs.join(format!("kafka.{}.log", node.name.replace(' ', "-")));
            commands.push(Some(Command {
                directory: Some("/".into()),
                watch: Watch::KafkaNode,
                ..Command::new(node.name.clone(), argv, log)
            }));
            let host = Host::new(node.host_name(), Vec::new(), Attachment::Linked);
            topology.hosts.push(host);
            topology
                .redirected
                .extend((node.roles != Roles::Controller).then_some(node.advertised_port));
        }
        cluster.nominate_controller(&folder)?;
        Ok(Brokers {
            codec: Codec::new(&cluster),
            cluster,
            folder,
            first_process,
            monitor,
            listening: BTreeSet::new(),
            destinations: BTreeMap::new(),
            requests: BTreeMap::new(),
            responses: BTreeMap::new(),
            relayed: 0,
            links: BTreeMap::new(),
            touched: BTreeSet::new(),
            events: Vec::new(),
        })
    }

    fn index_of(&self, node: NodeId) -> usize {
        let index = self.cluster.nodes.iter().position(|known| known.id == node);
        index.expect("the world has the same nodes")
    }

    fn node_of(&self, process: usize) -> Option<NodeId> {
        Some(self.cluster.nodes[process.checked_sub(self.first_process)?].id)
    }

    /// Replaces a real client's frame with its description.
    pub fn describe(&mut self, arrival: Arrival) -> Arrival {
        match arrival {
            Arrival::Connected { connection, broker, .. } => _ = self.destinations.insert(connection, broker),
            Arrival::Frame { connection, frame } => {
                self.relayed += 1;
                let id = RequestId(self.relayed);
                self.requests
                    .insert(id, [&(frame.len() as u32).to_be_bytes(), &frame[..]].concat().into());
                let request = self.codec.describe(self.destinations[&connection], frame);
                return Arrival::Broker(BrokerEvent::Requested {
                    connection,
                    id,
                    request,
                });
            }
            _ => {}
        }
        arrival
    }

    /// Updates the state after the world's order for `process`. Does nothing unless the process is a Kafka node.
    pub fn process_ordered(&mut self, process: usize, order: ProcessCommand) -> io::Result<()> {
        let Some(node) = self.node_of(process) else {
            return Ok(());
        };
        match order {
            ProcessCommand::Start => self.monitor.started(node),
            ProcessCommand::Kill => {
                self.listening.remove(&node);
                self.links.retain(|_, link| link.broker != node);
                self.monitor.ended(node)?;
            }
            ProcessCommand::Stop | ProcessCommand::LastStop | ProcessCommand::Pause | ProcessCommand::Resume => {}
        }
        self.collect_events();
        Ok(())
    }

    /// Updates the state after the supervisor has executed a disk order for `process`. Does nothing unless the process
    /// is a Kafka node.
    pub fn disk_ordered(&mut self, process: usize, order: DiskCommand) -> io::Result<()> {
        if let (Some(node), DiskCommand::LosePower { .. }) = (self.node_of(process), order) {
            self.monitor.power_lost(node)?;
            self.collect_events();
        }
        Ok(())
    }

    pub fn execute(
        &mut self,
        order: BrokerCommand,
        supervisor: &mut Supervisor,
        server: &mut Server,
    ) -> io::Result<()> {
        match order {
            BrokerCommand::Connect {
                link,
                broker,
                is_real,
                client_id,
            } => {
                let host = HostId(self.first_process + self.index_of(broker));
                let Ok(socket) = supervisor.dial(host, CLIENT_PORT).map(Socket::from) else {
                    self.events.push(BrokerEvent::Closed { link });
                    return Ok(());
                };
                register(
                    server.registry(),
                    &socket,
                    Server::owner_token(FIRST_TOKEN + link as usize),
                )?;
                let opened = Link {
                    broker,
                    socket,
                    is_real,
                    client_id,
                    login_responses: 0,
                    pending: VecDeque::new(),
                    unsent: BytesMut::new(),
                    received: BytesMut::new(),
                    is_closing: false,
                };
                self.links.insert(link, opened);
            }
            BrokerCommand::LogIn { link, user } => {
                if let Some(link) = self.links.get_mut(&link) {
                    let frames = login(&user).map_err(io::Error::other)?;
                    link.login_responses = frames.len();
                    link.unsent.extend(frames);
                    link.write();
                }
            }
            BrokerCommand::Forward { link, id, request } => self.forward(link, id, request)?,
            BrokerCommand::Close { link } => {
                if let Some(link) = self.links.get_mut(&link) {
                    link.is_closing = true;
                    link.write();
                }
            }
            BrokerCommand::Finish { connection, id } => server.sockets.finish(connection, self.responses.remove(&id)),
            BrokerCommand::Wipe(node) => {
                let directory = self
                    .cluster
                    .format(&self.cluster.nodes[self.index_of(node)], &self.folder)?;
                self.monitor.disk_formatted(node, &directory)?;
                supervisor.add_disk(HostId(self.first_process + self.index_of(node)), &[directory], false);
            }
        }
        Ok(())
    }

    fn forward(&mut self, number: u64, id: RequestId, request: Request) -> io::Result<()> {
        let Some(link) = self.links.get_mut(&number) else {
            return Ok(());
        };
        let frame = if link.is_real {
            self.requests.remove(&id).expect("a request is delivered once")
        } else {
            self.codec
                .encode(&request, link.client_id.as_ref())
                .map_err(io::Error::other)?
        };
        self.monitor.request(link.broker, &request);
        if request.expects_response() {
            link.pending.push_back((id, Pending::new(request, &frame)));
        }
        link.unsent.extend_from_slice(&frame);
        link.write();
        Ok(())
    }

    /// Marks the link with this poll token as ready. Other tokens are ignored.
    pub fn touch(&mut self, token: usize) {
        self.touched
            .extend(token.checked_sub(FIRST_TOKEN).map(|link| link as u64));
    }

    /// Reads what the nodes have written to their logs and sent on their links.
    pub fn serve(&mut self, supervisor: &Supervisor) -> io::Result<()> {
        self.monitor.read_logs(&|node, path| {
            let index = self.cluster.nodes.iter().position(|known| known.id == node)?;
            supervisor.unsynced_from(HostId(self.first_process + index), path)
        })?;
        self.collect_events();
        while let Some(number) = self.touched.pop_first() {
            let Some(mut link) = self.links.remove(&number) else {
                continue;
            };
            link.write();
            let is_open = link.read();
            while link.login_responses > 0
                && let Some(frame) = link.next_frame()
            {
                if is_error_response(&frame) {
                    return Err(io::Error::other(format!(
                        "broker {} refused a client's login; see its log",
                        link.broker
                    )));
                }
                link.login_responses -= 1;
            }
            while let Some(frame) = link.next_frame()
                && let Some((id, pending)) = link.pending.pop_front()
            {
                let (response, frame) = self.codec.decode(&pending, frame).map_err(io::Error::other)?;
                self.responses.extend(link.is_real.then_some((id, frame)));
                self.monitor.response(link.broker, &pending.request, &response);
                self.collect_events();
                self.events.push(BrokerEvent::Responded {
                    link: number,
                    id,
                    response,
                });
            }
            if is_open {
                self.links.insert(number, link);
            } else {
                self.events.push(BrokerEvent::Closed { link: number });
            }
        }
        Ok(())
    }

    /// Detects the brokers that have opened their ports. Closing is not watched, since a broker that closes its port is
    /// about to exit.
    pub fn watch_ports(&mut self, supervisor: &mut Supervisor, now: Duration) {
        if Some(now) < self.cluster.layout.opens_at {
            return;
        }
        for (host, node) in (self.first_process..).map(HostId).zip(&self.cluster.nodes) {
            if !self.listening.contains(&node.id) && supervisor.is_listening(host, CLIENT_PORT) {
                self.listening.insert(node.id);
                self.events.push(BrokerEvent::Listening(node.id));
            }
        }
    }

    fn collect_events(&mut self) {
        for (node, event) in self.monitor.take() {
            self.codec.observe(&event);
            if let Event::TopicCreated(topic) = &event
                && let Some(change) = self.cluster.missing_config(topic)
            {
                self.events.push(BrokerEvent::ConfigNeeded(topic.name.clone(), change));
            }
            self.events.push(BrokerEvent::Event(node, event));
        }
    }

    pub fn arrivals(&mut self) -> impl Iterator<Item = Arrival> {
        self.events.drain(..).map(Arrival::Broker)
    }
}

impl Link {
    /// Writes the unsent bytes. Errors are ignored here, and surface when the socket is read.
    fn write(&mut self) {
        while !self.unsent.is_empty()
            && let Ok(count) = self.socket.write(&self.unsent)
        {
            self.unsent.advance(count);
        }
        // Shut down only the write half, and keep reading, so that the checks learn when the node has served its last
        // request. Do it only once, since each shutdown makes the socket ready again.
        if self.unsent.is_empty() && std::mem::take(&mut self.is_closing) {
            let _ = self.socket.shutdown(Shutdown::Write);
        }
    }

    /// Reads the available bytes, and returns whether the connection is still open.
    fn read(&mut self) -> bool {
        let mut bytes = Vec::new();
        let end = self.socket.read_to_end(&mut bytes);
        self.received.extend_from_slice(&bytes);
        end.is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
    }

    fn next_frame(&mut self) -> Option<Bytes> {
        let size: [u8; 4] = *self.received.first_chunk()?;
        let length = size.len() + u32::from_be_bytes(size) as usize;
        (length <= self.received.len()).then(|| self.received.split_to(length).freeze())
    }
}
