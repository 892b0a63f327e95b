//! Runs the Java client through a situation, in real time and over loopback.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use broker_core::config::BrokerConfig;
use broker_core::trace::{Event, PartitionChanged, TopicCreated};
use broker_core::types::{LeaderEpoch, NodeId, Offset, PartitionEpoch};
use bytes::{Buf, Bytes, BytesMut};
use wire::{Action, Catalog, Context, Session};

use crate::cluster::{BROKERS, Cluster, Reply, TOPIC};
use crate::situation::{Situation, property};
use crate::transcript::Transcript;

const TICK: Duration = Duration::from_millis(4);

/// How much longer a step may take on a busy machine.
const PATIENCE: Duration = Duration::from_secs(2);

/// What each application has seen, by its number.
type Seen = Arc<Mutex<BTreeMap<u64, Vec<String>>>>;

/// The process of `Application.java`, which runs any number of clients. It ends with its input.
pub struct Jvm {
    process: Child,
    input: Mutex<Option<ChildStdin>>,
    seen: Seen,
    applications: AtomicU64,
}

impl Jvm {
    pub fn start(command: &[String]) -> io::Result<Jvm> {
        let mut process = Command::new(&command[0])
            .args(&command[1..])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let output = BufReader::new(process.stdout.take().expect("it is piped"));
        let seen = Seen::default();
        let shared = Arc::clone(&seen);
        std::thread::spawn(move || {
            for line in output.lines().map_while(Result::ok) {
                if let Some((Ok(number), text)) = line.split_once(' ').map(|(number, text)| (number.parse(), text)) {
                    let mut seen = shared.lock().expect("nobody panics with it");
                    seen.entry(number).or_default().push(text.to_owned());
                }
            }
        });
        let input = Mutex::new(process.stdin.take());
        Ok(Jvm {
            process,
            input,
            seen,
            applications: AtomicU64::new(0),
        })
    }

    fn tell(&self, application: u64, command: &str) -> io::Result<()> {
        let mut input = self.input.lock().expect("nobody panics with it");
        let input = input.as_mut().expect("it is open until the end");
        input.write_all(format!("{application} {command}\n").as_bytes())
    }

    /// A step lasts as long as for Trial's client. If Java's lines are not `expected` by then, it gets more time.
    pub fn run(&self, situation: &Situation, expected: &Transcript) -> io::Result<Transcript> {
        let (mut server, number) = (
            Server::new(situation.version)?,
            self.applications.fetch_add(1, Ordering::Relaxed),
        );
        let addresses = server
            .ports
            .iter()
            .map(|port| format!("{}:{port}", Ipv4Addr::LOCALHOST));
        let mut open = format!(
            "{:?} bootstrap.servers={}",
            situation.client,
            addresses.collect::<Vec<_>>().join(",")
        );
        open.extend(
            situation
                .config
                .iter()
                .map(|(key, value)| format!(" {key}={}", property(value))),
        );
        let (start, mut transcript, mut open) = (Instant::now(), Transcript::new(), Some(open));
        for (step, (_, expected)) in situation.steps.iter().zip(expected) {
            server.cluster.begin_step();
            let commands = step.commands().filter(|command| !server.cluster.command(command));
            let commands: Vec<String> = open
                .take()
                .into_iter()
                .chain(commands.map(|words| words.join(" ")))
                .collect();
            server.update_catalog();
            self.tell(number, &commands.join(";"))?;
            let end = start.elapsed() + step.duration();
            let lanes = loop {
                std::thread::sleep(TICK);
                let now = start.elapsed();
                server.serve(now)?;
                let seen = self.seen.lock().expect("nobody panics with it").remove(&number);
                seen.into_iter().flatten().for_each(|line| server.cluster.observe(line));
                if let Some(lanes) = (now >= end).then(|| server.cluster.lanes(now))
                    && (lanes == *expected || now >= end + PATIENCE)
                {
                    break lanes;
                }
            };
            transcript.push((step.0.clone(), lanes));
        }
        self.tell(number, "dispose")?;
        Ok(transcript)
    }
}

impl Drop for Jvm {
    fn drop(&mut self) {
        self.input = Mutex::new(None);
        _ = self.process.wait();
    }
}

/// The sockets of a [`Cluster`].
struct Server {
    cluster: Cluster,
    listeners: Vec<TcpListener>,
    ports: Vec<u16>,
    catalog: Catalog,
    config: BrokerConfig,
    connections: BTreeMap<u64, Connection>,
    /// Counts connections and frames.
    count: u64,
}

struct Connection {
    broker: NodeId,
    stream: TcpStream,
    input: BytesMut,
    /// One for each frame without a response, so that the cluster sees a request as soon as it is sent.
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
            host: &host,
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
    /// Reads what has arrived; false if the client has closed the connection.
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
                    // The next read notices a connection that is gone.
                    _ = self.stream.write_all(&response.unwrap_or_default());
                    return;
                }
                Action::Close(refusal) => panic!("the Java client sent a request that is refused: {refusal}"),
            }
        }
        self.sessions.insert(frame, session);
    }
}
