//! Sends a scenario's `[[requests]]`: first the one-off requests in their order, and then all loads together.
//!
//! The sender prints a [`LoadReport`] for each request, and logs the requests that were not accepted. It never retries,
//! follows a redirect or uses a proxy. One thread polls all sockets, because each system call is costly under the
//! supervisor.

mod entry;
mod escape;
mod exchange;
mod plan;
mod response;
mod session;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::env;
use std::io::{self, ErrorKind, Write};
use std::time::{Duration, Instant, SystemTime};

use broker_core::random::Random;
use mio::{Events, Poll, Token};
use sim_events::requests::{LoadReport, RequestOutcome};

use entry::Entry;
use exchange::Exchange;
pub use plan::Plan;
use response::Response;
use session::Session;

/// The name that selects this program in [`run`](crate::builtin::run).
pub const KIND: &str = "load";

/// How many responses are reported with their bodies.
const SAMPLED_RESPONSES: u64 = 100;

pub(crate) fn run(input: &[u8]) -> io::Result<()> {
    let seed = env::var("TRIAL_SEED").ok().and_then(|seed| seed.parse().ok());
    send_all(
        &serde_json::from_slice(input)?,
        seed.unwrap_or_default(),
        &mut io::stdout(),
    )
}

fn send_all(plan: &Plan, seed: u64, output: &mut dyn Write) -> io::Result<()> {
    let origin = Instant::now();
    let connect = |request| Entry::connect(request, plan, origin + plan.patience);
    let mut load = Load {
        entries: plan.requests.iter().map(connect).collect::<io::Result<_>>()?,
        session: Session::default(),
        random: Random::new(seed, "requests"),
        poll: Poll::new()?,
        in_flight: BTreeMap::new(),
        origin,
        output,
    };
    load.session.values.named.clone_from(&plan.variables);
    for (index, _) in plan
        .requests
        .iter()
        .enumerate()
        .filter(|(_, request)| request.is_one_off())
    {
        load.start(index, origin.elapsed())?;
        load.drive()?;
    }
    load.report(&LoadReport::Ready)?;
    load.origin = Instant::now();
    load.entries.iter_mut().for_each(Entry::begin);
    load.drive()
}

struct Load<'a> {
    entries: Vec<Entry<'a>>,
    /// The values and cookies captured by the one-off requests.
    session: Session,
    random: Random,
    poll: Poll,
    in_flight: BTreeMap<Token, (Sequence, Exchange)>,
    /// The instant that all times are relative to.
    origin: Instant,
    output: &'a mut dyn Write,
}

/// One request in progress, together with the `before_each` requests that precede it.
struct Sequence {
    /// The index of the entry that is being sent.
    current: usize,
    last: usize,
    session: Session,
    due: Duration,
    deadline: Duration,
}

impl Load<'_> {
    /// Returns when no request is in flight or yet to be sent.
    fn drive(&mut self) -> io::Result<()> {
        let mut events = Events::with_capacity(1_024);
        loop {
            let now = self.origin.elapsed();
            let overdue = self
                .in_flight
                .extract_if(.., |_, (sequence, _)| sequence.deadline <= now);
            for (_, (sequence, exchange)) in Vec::from_iter(overdue) {
                self.finish(sequence, exchange.sent, Err(ErrorKind::TimedOut.into()))?;
            }
            for index in 0..self.entries.len() {
                while let Some(due) = self.entries[index].take_due(now) {
                    self.start(index, due)?;
                }
            }
            let deadlines = self.in_flight.values().map(|(sequence, _)| sequence.deadline);
            let Some(next) = self.entries.iter().filter_map(Entry::next_send).chain(deadlines).min() else {
                return Ok(());
            };
            match self.poll.poll(&mut events, Some(next.saturating_sub(now))) {
                Err(error) if error.kind() != ErrorKind::Interrupted => return Err(error),
                _ => events.iter().try_for_each(|event| self.advance(event.token()))?,
            }
        }
    }

    fn start(&mut self, last: usize, due: Duration) -> io::Result<()> {
        let values = &mut self.session.values;
        values.number += 1;
        values.random = self.random.next_u64();
        values.time_ms = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as i64;
        self.entries[last].in_flight += 1;
        let steps = self.entries[..last]
            .iter()
            .rev()
            .take_while(|entry| entry.request.before_each);
        self.send(Sequence {
            current: last - steps.count(),
            last,
            session: self.session.clone(),
            due,
            deadline: Duration::MAX,
        })
    }

    fn send(&mut self, mut sequence: Sequence) -> io::Result<()> {
        let entry = &self.entries[sequence.current];
        sequence.deadline = self.origin.elapsed() + entry.request.timeout;
        let token = Token(sequence.session.values.number as usize);
        let message = sequence.session.encode(entry.request, entry.url)?;
        match Exchange::open(entry.address, message, self.poll.registry(), token) {
            Ok(exchange) => drop(self.in_flight.insert(token, (sequence, exchange))),
            Err(error) => self.finish(sequence, 0, Err(error))?,
        }
        Ok(())
    }

    fn advance(&mut self, token: Token) -> io::Result<()> {
        let Some((sequence, exchange)) = self.in_flight.get_mut(&token) else {
            return Ok(());
        };
        let Some(response) = exchange
            .advance(&self.entries[sequence.current].request.method)
            .transpose()
        else {
            return Ok(());
        };
        let (sequence, exchange) = self.in_flight.remove(&token).expect("it is in flight");
        self.finish(sequence, exchange.sent, response)
    }

    /// Reports the result of a request, of which `sent` bytes were written, and continues its sequence.
    fn finish(&mut self, mut sequence: Sequence, sent: usize, response: io::Result<Response>) -> io::Result<()> {
        let now = self.origin.elapsed();
        let entry = &self.entries[sequence.current];
        let request = entry.request;
        let mut result = entry.result(sent, &response);
        result.number = sequence.session.values.number;
        result.latency = now.saturating_sub(sequence.due);
        let is_accepted = result.outcome == RequestOutcome::Accepted;
        let problem = match &response {
            Ok(response) if is_accepted => entry.take_values(response, &mut sequence.session, &mut result).err(),
            Ok(response) if !response.excerpt().is_empty() => Some(format!(
                "{result}: {}",
                sequence
                    .session
                    .redact(response.excerpt())
                    .replace(char::is_control, " ")
            )),
            _ => Some(result.to_string()),
        };

        let sampled = response.as_ref().ok().filter(|_| result.number <= SAMPLED_RESPONSES);
        self.report(&LoadReport::Ended {
            result: Box::new(result),
            body: sampled.map_or("", Response::excerpt).to_owned(),
            location: sampled
                .and_then(|response| response.header("Location"))
                .map(str::to_owned),
        })?;
        match &problem {
            Some(problem) if request.is_one_off() => return Err(io::Error::other(problem.as_str())),
            Some(problem) => io::stderr().write_all(format!("{problem}\n").as_bytes())?,
            None if request.is_one_off() => self.session.clone_from(&sequence.session),
            None => {}
        }

        if sequence.current == sequence.last {
            self.entries[sequence.last].request_ended(now, sequence.session.values.number, is_accepted);
            Ok(())
        } else if problem.is_some() {
            sequence.current = sequence.last;
            let error = io::Error::other(format!("it was not sent, because {} had failed", request.name));
            self.finish(sequence, 0, Err(error))
        } else {
            sequence.current += 1;
            sequence.due = now;
            self.send(sequence)
        }
    }

    fn report(&mut self, report: &LoadReport) -> io::Result<()> {
        self.output
            .write_all((serde_json::to_string(report)? + "\n").as_bytes())
    }
}
