//! One entry of `[[requests]]`: its target, its schedule, and the meaning of its response statuses.

use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};
use std::{io, thread};

use sim_events::requests::{RequestOutcome, RequestResult};
use sim_scenario::scenario::request_text::Url;
use sim_scenario::scenario::{RateCurve, Request};

use super::Plan;
use super::response::Response;
use super::session::Session;

/// The maximum length of a captured id, in bytes.
const MAX_ID_LEN: usize = 1 << 10;
const DEFAULT_CONCURRENCY: u32 = 64;
const PROBE_INTERVAL: Duration = Duration::from_millis(250);
const OVERTIME_INTERVAL: Duration = Duration::from_secs(2);

pub(super) struct Entry<'a> {
    pub request: &'a Request,
    pub url: Url<'a>,
    /// Resolved once, so that nothing that happens in the trial can send a request elsewhere.
    pub address: SocketAddr,
    pub in_flight: u32,
    curve: RateCurve,
    /// When the next request is due, relative to the start of the load.
    due: Option<Duration>,
    stop: Duration,
    /// The time until which the entry keeps sending after `stop`, as long as its last request failed. `None` if the
    /// scenario stops the entry early.
    overtime_end: Option<Duration>,
    was_ever_accepted: bool,
    /// The highest number of any finished request. An older request that finishes later says less about the server's
    /// current state.
    newest: u64,
    /// When request `newest` finished, if it was not accepted.
    failed: Option<Duration>,
}

impl<'a> Entry<'a> {
    /// Resolves the request's URL, and waits until the server listens.
    pub fn connect(request: &'a Request, plan: &Plan, deadline: Instant) -> io::Result<Entry<'a>> {
        let url = Url::parse(&request.url).map_err(|(message, _)| io::Error::other(message))?;
        let failure = |what: &str| {
            let name = &request.name;
            io::Error::other(format!("{} {what}; check the `url` of {name}", url.authority))
        };
        let resolved = (url.host, url.port).to_socket_addrs();
        let mut addresses = Vec::from_iter(resolved.map_err(|_| failure("has an unknown host"))?);
        // IPv4 comes first, whatever this machine's resolver prefers.
        addresses.sort();
        let listens = |address: &&SocketAddr| {
            // Also check `SO_ERROR`: in virtual time, `connect_timeout` returns `Ok` even if the connect has failed.
            let socket = TcpStream::connect_timeout(address, request.timeout);
            matches!(socket.and_then(|socket| socket.take_error()), Ok(None))
        };
        let address = loop {
            match addresses.iter().find(listens) {
                Some(address) => break *address,
                None if Instant::now() < deadline => thread::sleep(PROBE_INTERVAL),
                None => return Err(failure("accepts no connections")),
            }
        };
        let stop = request.stop.map_or(plan.duration, |stop| stop.min(plan.duration));
        Ok(Entry {
            request,
            url,
            address,
            in_flight: 0,
            curve: RateCurve::new(request.rate.unwrap_or_default(), &request.schedule),
            due: None,
            stop,
            overtime_end: (stop == plan.duration).then_some(stop + plan.overtime),
            was_ever_accepted: false,
            newest: 0,
            failed: None,
        })
    }

    pub fn begin(&mut self) {
        self.due = self.time_after(self.request.start, 0.0);
    }

    /// When the next request is due. `None` if there is none, or if the concurrency limit is reached.
    pub fn next_send(&self) -> Option<Duration> {
        let concurrency = self.request.concurrency.unwrap_or(DEFAULT_CONCURRENCY);
        let due = self.due.or_else(|| self.due_in_overtime());
        due.filter(|_| self.in_flight < concurrency)
    }

    /// When the next extra request after `stop` is due. Faults may last until the end of the load, so only such
    /// requests can show that the server has recovered.
    fn due_in_overtime(&self) -> Option<Duration> {
        let due = self.failed?.max(self.stop) + OVERTIME_INTERVAL;
        (self.was_ever_accepted && self.in_flight == 0 && due < self.overtime_end?).then_some(due)
    }

    pub fn request_ended(&mut self, now: Duration, number: u64, is_accepted: bool) {
        self.in_flight -= 1;
        self.was_ever_accepted |= is_accepted;
        if number > self.newest {
            self.newest = number;
            self.failed = (!is_accepted).then_some(now);
        }
    }

    /// If a request is to be sent `now`, returns when it was due.
    pub fn take_due(&mut self, now: Duration) -> Option<Duration> {
        self.due.take_if(|_| now >= self.stop);
        let due = self.next_send().filter(|due| *due <= now)?;
        self.due = self.due.and_then(|due| self.time_after(due, 1.0));
        Some(due)
    }

    fn time_after(&self, from: Duration, requests: f64) -> Option<Duration> {
        let time = self
            .curve
            .time_of(requests, from.as_nanos() as u64, self.stop.as_nanos() as u64);
        time.map(Duration::from_nanos)
    }

    /// The result of a request, of which `sent` bytes were written.
    pub fn result(&self, sent: usize, response: &io::Result<Response>) -> RequestResult {
        let mut result = RequestResult::default();
        result.name.clone_from(&self.request.name);
        result.status = response.as_ref().ok().map(|response| response.status);
        result.error = response.as_ref().err().map(describe);
        result.outcome = match result.status {
            Some(status) => outcome(self.request, status),
            None if sent == 0 => RequestOutcome::Refused,
            None => RequestOutcome::Unknown,
        };
        result
    }

    /// Extracts the captures from a response. Those of a load (a request with a `rate`) are ids, and go into `result`.
    /// Others may be tokens, and stay in `session`.
    pub fn take_values(
        &self,
        response: &Response,
        session: &mut Session,
        result: &mut RequestResult,
    ) -> Result<(), String> {
        session.keep_cookies(self.url.host, response);
        let mut missing = None;
        for (name, capture) in &self.request.capture {
            match response.capture(capture) {
                Some(value) if self.request.rate.is_none() => drop(session.values.named.insert(name.clone(), value)),
                Some(value) if value.len() <= MAX_ID_LEN => result.captured.push((name.clone(), value)),
                _ => missing = Some(format!("{result}, but `{capture}` found no value in the response")),
            }
        }
        missing.map_or(Ok(()), Err)
    }
}

/// Classifies a response status. A redirect is ambiguous: it may lead to a new order's page or to a login form. It
/// counts as accepted only for a request without a `rate`, such as a login, since later requests show whether that
/// login worked.
pub(super) fn outcome(request: &Request, status: u16) -> RequestOutcome {
    match status {
        _ if request.accept.contains(&status) => RequestOutcome::Accepted,
        200..=299 if request.accept.is_empty() => RequestOutcome::Accepted,
        301..=303 if request.accept.is_empty() && request.rate.is_none() => RequestOutcome::Accepted,
        400..=499 => RequestOutcome::Refused,
        _ => RequestOutcome::Unknown,
    }
}

/// Describes an error in words that do not depend on the C library.
fn describe(error: &io::Error) -> String {
    error
        .get_ref()
        .map_or_else(|| error.kind().to_string(), ToString::to_string)
}
