//! Runs the Java client through a situation, over loopback. `main.py` puts both processes in virtual time.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};

use broker_core::config::BrokerConfig;
use broker_core::trace::{Event, PartitionChanged, TopicCreated};
use broker_core::types::{LeaderEpoch, NodeId, Offset, PartitionEpoch};
use bytes::{Buf, Bytes, BytesMut};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use wire::{Action, Catalog, Context, Session};

use crate::cluster::{BROKERS, Cluster, Reply, TOPIC};
use crate::situation::{Situation, property};
use crate::transcript::Transcript;

/// The delay before each response. Trial's client sees the same delay.
const LATENCY: Duration = Duration::from_millis(1);

/// The JVM that runs `Application.java`, with one client after another. It exits when its stdin closes.
pub struct Jvm {
    process: Child,
    output: Receiver<String>,
    /// The number of the current situation's client, which prefixes its lines. An earlier client may still print while
    /// it closes.
    application: u64,
}

impl Jvm {
    pub fn start(command: &[String]) -> io::Result<Jvm> {
        let mut process = Command::new(&command[0])
            .args(&command[1..])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let mut lines = BufReader::new(process.stdout.take().expect("the output is piped")).lines();
        // The first line says that the JVM is ready.
        lines.next().ok_or(ErrorKind::UnexpectedEof)??;
        let (sender, output) = mpsc::channel();
        std::thread::spawn(move || lines.map_while(Result::ok).try_for_each(|line| sender.send(line)));
        Ok(Jvm {
            process,
            output,
            application: 0,
        })
    }

    /// Runs a situation. Each step lasts exactly as long as it does for Trial's client.
    pub fn run(&mut self, situation: &Situation) -> io::Result<Transcript> {
        self.application += 1;
        let prefix = format!("{} ", self.application);
        let mut server = Server::new(situation.version)?;
        let mut commands = vec![opening_command(situation, &server.ports)];
        let mut transcript = Transcript::new();
        let mut end = Duration::ZERO;
        for step in &situation.steps {
            server.cluster.begin_step();
            let for_application = step.commands().filter(|command| !server.cluster.command(command));
            commands.extend(for_application.map(|words| words.join(" ")));
            server.update_catalog();
            self.send_command(&commands.join(";"))?;
            commands.clear();
            end += step.duration();
            server.serve_until(end)?;
            for line in self.output.try_iter() {
                if let Some(text) = line.strip_prefix(&prefix) {
                    server.cluster.observe(text.to_owned());
                }
            }
            transcript.push((step.0.clone(), server.cluster.lanes(end)));
        }
        self.send_command("dispose")?;
        Ok(transcript)
    }

    fn send_command(&mut self, command: &str) -> io::Result<()> {
        let input = self.process.stdin.as_mut().expect("the input is piped");
        input.write_all(format!("{} {command}\n", self.application).as_bytes())
    }
}

impl Drop for Jvm {
    fn drop(&mut self) {
        // `wait` closes stdin first, which makes the JVM exit.
        _ = self.process.wait();
    }
}

/// The command that creates the situation's client.
fn opening_command(situation: &Situation, ports: &[u16]) -> String {
    let addresses: Vec<String> = ports
        .iter()
        .map(|port| format!("{}:{port}", Ipv4Addr::LOCALHOST))
        .collect();
    let settings = situation.config.iter();
    let mut command = format!("{:?} bootstrap.servers={}", situation.client, addresses.join(","));
    command.extend(settings.map(|(key, value)| format!(" {key}={}", property(value))));
    command
}

/// Serves a [`Cluster`] over TCP.
struct Server {
    cluster: Cluster,
    listeners: Vec<TcpListener>,
    ports: Vec<u16>,
    catalog: Catalog,
    config: BrokerConfig,
    connections: BTreeMap<u64, Connection>,
    /// The last id given to a connection or a frame.
    count: u64,
    started: Instant,
}

struct Connection {
    broker: NodeId,
    stream: TcpStream,
    input: BytesMut,
    /// A session for each frame that has no response yet, by frame id. Separate sessions let the cluster see a
    /// pipelined request as soon as it is sent.
    sessions: BTreeMap<u64, Session>,
}

impl Server {
    fn new(transaction_version: u16) -> io::Result<Server> {
        let (mut listeners, mut ports) = (Vec::new(), Vec::new());
        for _ in BROKERS {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
            listener.set_nonblocking(true)?;
            ports.push(listener.local_addr()?.port());
            listeners.push(listener);
        }
        let mut server = Server {
            cluster: Cluster::new(transaction_version),
            listeners,
            ports,
            catalog: Catalog::new(0),
            config: BrokerConfig {
                transaction_version,
                ..BrokerConfig::default()
            },
            connections: BTreeMap::new(),
            count: 0,
            started: Instant::now(),
        };
        server.update_catalog();
        Ok(server)
    }

    fn update_catalog(&mut self) {
        let (offset, topic) = (Offset::ZERO, &self.cluster.topic);
        let created = TopicCreated {
            offset,
            name: TOPIC.into(),
            topic: topic.id,
            config: Box::default(),
        };
        self.catalog.observe(&Event::TopicCreated(created));
        for partition in topic.partitions() {
            self.catalog.observe(&Event::PartitionChanged(PartitionChanged {
                offset,
                partition,
                replicas: Vec::new(),
                isr: Vec::new(),
                elr: Box::default(),
                leader: None,
                leader_epoch: LeaderEpoch(0),
                partition_epoch: PartitionEpoch(0),
            }));
        }
    }

    fn serve_until(&mut self, end: Duration) -> io::Result<()> {
        loop {
            std::thread::sleep(LATENCY);
            let now = self.started.elapsed();
            if now >= end {
                return Ok(());
            }
            self.serve(now)?;
            let due = self.cluster.deadline().map_or(end, |deadline| deadline.min(end));
            self.wait_for_input(due.saturating_sub(now + LATENCY))?;
        }
    }

    fn wait_for_input(&self, timeout: Duration) -> io::Result<()> {
        let listeners = self
            .listeners
            .iter()
            .map(|listener| PollFd::new(listener, PollFlags::IN));
        let streams = self
            .connections
            .values()
            .map(|connection| PollFd::new(&connection.stream, PollFlags::IN));
        let mut sockets: Vec<PollFd<'_>> = listeners.chain(streams).collect();
        poll(
            &mut sockets,
            Some(&Timespec::try_from(timeout).map_err(io::Error::other)?),
        )?;
        Ok(())
    }

    fn serve(&mut self, now: Duration) -> io::Result<()> {
        for (broker, listener) in BROKERS.into_iter().zip(&self.listeners) {
            while let Ok((stream, _)) = listener.accept() {
                stream.set_nonblocking(true)?;
                stream.set_nodelay(true)?;
                self.count += 1;
                let (input, sessions) = Default::default();
                self.connections.insert(
                    self.count,
                    Connection {
                        broker,
                        stream,
                        input,
                        sessions,
                    },
                );
            }
        }
        let (cluster, host) = (&mut self.cluster, Ipv4Addr::LOCALHOST.to_string());
        let cx = Context {
            catalog: &self.catalog,
            config: &self.config,
            user: broker_core::config::ANONYMOUS,
            host: &host,
            brokers: &BROKERS,
            ports: &self.ports,
        };
        let mut closed = Vec::new();
        for (number, connection) in &mut self.connections {
            let is_open = connection.read();
            while let Some(frame) = connection.next_frame() {
                self.count += 1;
                let mut session = Session::new(connection.broker, self.count);
                session.on_frame(cx, frame);
                connection.drive((*number, self.count), session, cluster, now);
            }
            closed.extend((!is_open).then_some(*number));
        }
        for (number, reply) in cluster.poll(now) {
            let (Some(connection), Reply::Response { id, body }) = (self.connections.get_mut(&number), reply) else {
                closed.push(number);
                continue;
            };
            let mut session = connection.sessions.remove(&id).expect("each request has one");
            session.on_response(cx, *body);
            connection.drive((number, id), session, cluster, now);
        }
        for number in closed {
            self.connections.remove(&number);
            cluster.closed(number);
        }
        Ok(())
    }
}

impl Connection {
    /// Reads the available bytes. Returns `false` if the client has closed the connection.
    fn read(&mut self) -> bool {
        let mut buffer = [0; 4096];
        loop {
            match self.stream.read(&mut buffer) {
                Ok(0) => return false,
                Ok(count) => self.input.extend_from_slice(&buffer[..count]),
                Err(error) => return error.kind() == ErrorKind::WouldBlock,
            }
        }
    }

    fn next_frame(&mut self) -> Option<Bytes> {
        let size = u32::from_be_bytes(*self.input.first_chunk()?) as usize;
        (self.input.len() >= 4 + size).then(|| {
            self.input.advance(4);
            self.input.split_to(size).freeze()
        })
    }

    fn drive(&mut self, (connection, frame): (u64, u64), mut session: Session, cluster: &mut Cluster, now: Duration) {
        while let Some(action) = session.poll() {
            match action {
                Action::Request(_, request) => cluster.receive(connection, self.broker, frame, request, now),
                Action::Finished(response) => {
                    // If the connection is closed, the next read detects it.
                    _ = self.stream.write_all(&response.unwrap_or_default());
                    return;
                }
                Action::Close(refusal) => panic!("the Java client sent a request that is refused: {refusal}"),
            }
        }
        self.sessions.insert(frame, session);
    }
}
