//! The HTTP routes of `trial play`, and their access control.
//!
//! | route, below `/TOKEN/` | returns |
//! | --- | --- |
//! | `GET` | the page |
//! | `POST edit` | the text and the controls after a change |
//! | `POST run` | the text, the controls and the result of one trial |
//! | `POST seeds` | the results of up to twenty trials |
//! | `GET reports/N` | the report of a recent `run` |

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind};
use std::net::TcpListener;
use std::os::fd::AsRawFd as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;

use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Token, Waker};
use sim_programs::http::Peer;
use sim_programs::http::message::{Connection, Request, Response};
use sim_runner::sweep::wall::Stopwatch;
use sim_world::gauge::Gauge;
use sim_world::panics;
use subtle::ConstantTimeEq as _;

use super::text::Refusal;
use super::trials::{self, PageRequest, Reply};
use crate::trial::Simulator;

const LISTENER: Token = Token(0);
const WAKER: Token = Token(1);
const MAX_CONNECTIONS: usize = 64;
/// The maximum size of a request in bytes, including the scenario's text.
const MAX_REQUEST_BYTES: usize = 2 << 20;
/// How many reports stay in memory. The page shows only the newest, but a browser may reload one.
const KEPT_REPORTS: usize = 4;
const WALL_LIMIT: Duration = Duration::from_secs(60);
const TICK: Duration = Duration::from_millis(200);

pub(super) struct Site {
    pub port: u16,
    pub token: String,
    pub page: String,
}

enum Route {
    Page,
    Report(usize),
    Change(PageRequest, trials::Work),
    Seeds(PageRequest),
}

/// The request whose trials are running. A newer change cancels it.
struct Job {
    number: usize,
    connection: Token,
    gauge: Arc<Gauge>,
    since: Stopwatch,
}

struct Server<'a> {
    site: &'a Site,
    simulator: Simulator,
    connections: BTreeMap<Token, Connection>,
    job: Option<Job>,
    jobs: usize,
    reports: VecDeque<(usize, String)>,
    replies: mpsc::Sender<(usize, Result<Reply, Refusal>)>,
    waker: Arc<Waker>,
}

/// Serves until `stop` is set.
pub(super) fn serve(site: &Site, listener: &TcpListener, simulator: Simulator, stop: &AtomicBool) -> io::Result<()> {
    let mut poll = Poll::new()?;
    listener.set_nonblocking(true)?;
    poll.registry()
        .register(&mut SourceFd(&listener.as_raw_fd()), LISTENER, Interest::READABLE)?;
    let (replies, finished) = mpsc::channel();
    let mut server = Server {
        site,
        simulator,
        connections: BTreeMap::new(),
        job: None,
        jobs: 0,
        reports: VecDeque::new(),
        replies,
        waker: Arc::new(Waker::new(poll.registry(), WAKER)?),
    };
    let mut events = Events::with_capacity(64);
    let mut next_token = WAKER.0;
    while !stop.load(Ordering::Relaxed) {
        match poll.poll(&mut events, Some(TICK)) {
            Err(error) if error.kind() != ErrorKind::Interrupted => return Err(error),
            _ => {}
        }
        while let Ok((stream, _)) = listener.accept() {
            stream.set_nonblocking(true)?;
            stream.set_nodelay(true)?;
            next_token += 1;
            let peer = Peer::new(stream.into(), poll.registry(), Token(next_token))?;
            server.accept(Token(next_token), Connection::new(peer, MAX_REQUEST_BYTES));
        }
        for (number, reply) in finished.try_iter() {
            server.finish(number, reply);
        }
        if server.job.as_ref().is_some_and(|job| job.since.elapsed() > WALL_LIMIT) {
            server.cancel(
                422,
                "it takes more than a minute; download the file, and use `trial run`",
            );
        }
        for token in Vec::from_iter(server.connections.keys().copied()) {
            server.handle_requests(token);
        }
        server.connections.retain(|_, connection| connection.is_open());
    }
    server.cancel(503, "the server has stopped");
    Ok(())
}

impl Server<'_> {
    /// Adds a connection. At the limit, the oldest is dropped, so that idle connections cannot lock the page out.
    fn accept(&mut self, token: Token, connection: Connection) {
        if self.connections.len() >= MAX_CONNECTIONS {
            let busy = self.job.as_ref().map(|job| job.connection);
            if let Some(oldest) = self.connections.keys().copied().find(|token| Some(*token) != busy) {
                self.connections.remove(&oldest);
            }
        }
        self.connections.insert(token, connection);
    }

    fn handle_requests(&mut self, token: Token) {
        while let Some(request) = self.connections.get_mut(&token).and_then(Connection::receive) {
            match request.and_then(|request| self.site.route(&request)) {
                Err((status, reason)) => self.respond(token, refused(status, &Refusal::from(reason))),
                Ok(Route::Page) => self.respond(token, page(self.site.page.clone())),
                Ok(Route::Report(number)) => {
                    let report = self.reports.iter().find(|(kept, _)| *kept == number);
                    let gone = || refused(404, &Refusal::from("this report is no longer kept".to_owned()));
                    let response = report.map_or_else(gone, |(_, report)| page(report.clone()));
                    self.respond(token, response);
                }
                Ok(Route::Change(input, work)) => self.start(token, input, work),
                // The page requests more seeds automatically, which must not cancel a trial that the user is waiting
                // for.
                Ok(Route::Seeds(_)) if self.job.is_some() => {
                    self.respond(
                        token,
                        refused(409, &Refusal::from("other trials are running".to_owned())),
                    );
                }
                Ok(Route::Seeds(input)) => self.start(token, input, trials::try_seeds),
            }
        }
    }

    fn start(&mut self, connection: Token, input: PageRequest, work: trials::Work) {
        self.cancel(409, "a newer change has replaced this one");
        self.jobs += 1;
        let job = self.job.insert(Job {
            number: self.jobs,
            connection,
            gauge: Arc::default(),
            since: Stopwatch::start(),
        });
        let (number, gauge, simulator) = (job.number, Arc::clone(&job.gauge), self.simulator);
        let (replies, waker) = (self.replies.clone(), Arc::clone(&self.waker));
        #[expect(clippy::disallowed_methods, reason = "the server answers while a trial runs")]
        thread::spawn(move || {
            let reply = panics::catch(|| work(&input, simulator, &gauge));
            let reply = reply.unwrap_or_else(|panic| Err(format!("Trial itself failed: {}", panic.message).into()));
            // Sending and waking fail only after the server has stopped.
            let _ = replies.send((number, reply));
            let _ = waker.wake();
        });
    }

    fn cancel(&mut self, status: u16, reason: &str) {
        if let Some(job) = self.job.take() {
            job.gauge.cut_off(reason.to_owned());
            self.respond(job.connection, refused(status, &Refusal::from(reason.to_owned())));
        }
    }

    fn finish(&mut self, number: usize, reply: Result<Reply, Refusal>) {
        let Some(job) = self.job.take_if(|job| job.number == number) else {
            return;
        };
        let response = match reply {
            Ok(Reply { mut json, report }) => {
                if let Some(report) = report {
                    json["report"] = format!("reports/{number}").into();
                    self.reports.push_front((number, report));
                    self.reports.truncate(KEPT_REPORTS);
                }
                Response::new(200, json.to_string())
            }
            Err(refusal) => refused(422, &refusal),
        };
        self.respond(job.connection, response);
    }

    fn respond(&mut self, token: Token, response: Response) {
        if let Some(connection) = self.connections.get_mut(&token) {
            let response = response
                .with("Content-Type", "application/json")
                .with("Cache-Control", "no-store")
                .with("Referrer-Policy", "no-referrer")
                .with("X-Content-Type-Options", "nosniff")
                .with("Content-Security-Policy", "frame-ancestors 'self'");
            connection.respond(response);
        }
    }
}

impl Site {
    fn route(&self, request: &Request) -> Result<Route, (u16, String)> {
        // Check `Host` to prevent DNS rebinding: another site's name can resolve to this address, and its pages then
        // count as same-origin.
        let hosts = ["127.0.0.1", "localhost"].map(|host| format!("{host}:{}", self.port));
        let host = request
            .header("host")
            .filter(|host| hosts.iter().any(|allowed| allowed == host));
        let is_same_origin = |origin: &str| origin.strip_prefix("http://") == host;
        let site = request.header("sec-fetch-site");
        // A link on another site may open the page, but not use it.
        let is_foreign = request.method != "GET" && site.is_some_and(|site| site != "same-origin");
        if host.is_none() || is_foreign || !request.header("origin").is_none_or(is_same_origin) {
            return Err((403, "only the page of `trial play` may call this server".to_owned()));
        }
        let target = request
            .target
            .strip_prefix('/')
            .and_then(|target| target.split_once('/'));
        // Compare in constant time.
        let is_secret = |token: &str| bool::from(token.as_bytes().ct_eq(self.token.as_bytes()));
        let Some((_, path)) = target.filter(|(token, _)| is_secret(token)) else {
            return Err((403, "open the whole address that `trial play` printed".to_owned()));
        };
        let input = || serde_json::from_slice(&request.body).map_err(|error| (400, error.to_string()));
        let report = path.strip_prefix("reports/").and_then(|number| number.parse().ok());
        match (request.method.as_str(), path, report) {
            ("GET", "", _) => Ok(Route::Page),
            ("GET", _, Some(number)) => Ok(Route::Report(number)),
            ("POST", "edit", _) => Ok(Route::Change(input()?, trials::edit)),
            ("POST", "run", _) => Ok(Route::Change(input()?, trials::run)),
            ("POST", "seeds", _) => input().map(Route::Seeds),
            _ => Err((404, "there is no such route".to_owned())),
        }
    }
}

fn page(html: String) -> Response {
    Response::new(200, html).with("Content-Type", "text/html; charset=utf-8")
}

fn refused(status: u16, refusal: &Refusal) -> Response {
    Response::new(
        status,
        serde_json::to_string(refusal).expect("numbers and texts are JSON"),
    )
}
