//! The points at which faults can be injected into a program: each request and response, to Kafka or to another server.

use core::cmp::Reverse;
use core::time::Duration;

use broker_core::protocol::ApiKey;
use sim_runner::observers::observation::{Call, Step};
use sim_scenario::faults::drop::Drop;
use sim_scenario::faults::hold::Hold;
use sim_scenario::faults::trigger::TriggerCounter;
use sim_scenario::faults::{Calls, Disposition, Ends, ExchangeFault, Fault, Messages, PlannedFault, Target, Trigger};

use super::equivalence::Effect;
use super::{Catalog, lasting};
use crate::derived::attempt::Importance;
use crate::derived::subjects::Subject;

/// The maximum number of distinct calls targeted per program.
const MAX_CALLS: usize = 24;
/// The maximum number of consecutive calls with the same label (or none) that are targeted separately.
const MAX_REPEATS: u64 = 4;

pub(super) struct Point {
    pub name: String,
    pub role: Role,
    pub effect: Effect,
    pub is_response: bool,
    /// Whether the call reads from another program, so that the caller may act on the reply.
    pub is_read: bool,
    pub importance: Importance,
    /// The interval at which the program reaches this point, or `None` if it does so only at start-up, rebalance or
    /// shutdown.
    pub period: Option<Duration>,
    /// Fires when the program reaches this point.
    trigger: Trigger,
    /// Fires at the preceding call. Set if that call has the same label as this one.
    previous: Option<Trigger>,
    lose: Fault,
    lose_one: Fault,
    hold: Fault,
}

/// The purpose of a request from the point of view of the application.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Fetch,
    Output,
    Commit,
    /// An exchange with another program.
    Call,
    Other,
}

impl Point {
    /// Schedules a fault for `delay` after the program reaches this point.
    pub fn then(&self, delay: Duration, fault: PlannedFault) -> PlannedFault {
        self.after(1, delay, fault)
    }

    /// Schedules a fault for `delay` after the program has reached this point `times` times.
    pub fn after(&self, times: u32, delay: Duration, mut fault: PlannedFault) -> PlannedFault {
        fault.timing.when = Some(Trigger {
            counter: self.trigger.counter.clone(),
            bound: self.trigger.bound * u64::from(times),
        });
        fault.timing.delay = delay;
        fault
    }

    pub fn lost(&self, at: Duration, length: Duration) -> PlannedFault {
        self.after_previous(lasting(at, length, self.lose.clone()))
    }

    /// Like [`Point::lost`], but leaves the program's other connections working.
    pub fn lost_on_one_connection(&self, at: Duration, length: Duration) -> PlannedFault {
        self.after_previous(lasting(at, length, self.lose_one.clone()))
    }

    pub fn held(&self, at: Duration, length: Duration) -> PlannedFault {
        self.after_previous(lasting(at, length, self.hold.clone()))
    }

    fn after_previous(&self, mut fault: PlannedFault) -> PlannedFault {
        fault.timing.when.clone_from(&self.previous);
        fault
    }
}

impl Catalog<'_> {
    pub(super) fn kafka_points(&self, subject: &Subject) -> Vec<Point> {
        let apis = subject.client.steps.keys();
        apis.filter_map(|api| self.exchange(subject, *api)).flatten().collect()
    }

    /// The request and response points of an API, if the subject uses it.
    pub(super) fn exchange(&self, subject: &Subject, api: ApiKey) -> Option<[Point; 2]> {
        let step = subject.client.steps.get(&api)?;
        Some([false, true].map(|is_response| self.kafka_point(subject, api, step, is_response)))
    }

    pub(super) fn points(&mut self, subject: &Subject) -> Vec<Point> {
        let mut points = self.kafka_points(subject);
        let mut calls = Vec::from_iter(&subject.client.calls);
        if calls.len() > MAX_CALLS {
            calls.sort_by_key(|(_, step)| Reverse(step.count));
            calls.truncate(MAX_CALLS);
            let reason = format!("only the {MAX_CALLS} most frequent are aimed at");
            self.omit(&format!("the rarest calls of {}", subject.name), &reason);
        }
        for (call, step) in calls {
            let inputs = self.subjects.inputs / subject.instances.len() as f64;
            let repeats = match call.label {
                _ if inputs > 0.0 => (f64::from(step.count) / inputs).round() as u64,
                Some(_) => 1,
                None => u64::from(step.count),
            };
            for number in 1..=repeats.clamp(1, MAX_REPEATS) {
                points
                    .extend([false, true].map(|is_response| self.call_point(subject, call, step, number, is_response)));
            }
        }
        points
    }

    fn kafka_point(&self, subject: &Subject, api: ApiKey, step: &Step, is_response: bool) -> Point {
        let (role, importance) = match api {
            ApiKey::Produce => (Role::Output, Importance::Primary),
            ApiKey::OffsetCommit | ApiKey::EndTxn | ApiKey::ShareAcknowledge => (Role::Commit, Importance::Primary),
            ApiKey::TxnOffsetCommit => (Role::Commit, Importance::Secondary),
            ApiKey::Fetch | ApiKey::ShareFetch if is_response => (Role::Fetch, Importance::Primary),
            ApiKey::ShareFetch if subject.client.acknowledged.contains_key(&api) => (Role::Commit, Importance::Primary),
            ApiKey::Fetch | ApiKey::ShareFetch => (Role::Fetch, Importance::Secondary),
            ApiKey::ApiVersions | ApiKey::Metadata | ApiKey::FindCoordinator | ApiKey::ListOffsets => {
                (Role::Other, Importance::Incidental)
            }
            _ => (Role::Other, Importance::Minor),
        };
        let counted = if is_response {
            TriggerCounter::ResponsesTo
        } else {
            TriggerCounter::RequestsOf
        };
        let messages = Messages {
            ends: ends(subject.target(), Target::All, is_response),
            api,
            response: is_response,
        };
        Point {
            name: format!("{}: {api:?} {}", subject.name, direction(is_response)),
            role,
            effect: Effect::of_api(api),
            is_read: false,
            is_response,
            importance,
            period: self.subjects.period(subject, step),
            trigger: Trigger {
                counter: counted(api, subject.instance.clone()),
                bound: 1,
            },
            previous: None,
            lose: Drop(messages.clone()).into(),
            lose_one: Drop(messages.clone()).on_one_connection(),
            hold: Hold(messages).into(),
        }
    }

    /// The point at the `number`th of several identical consecutive calls.
    fn call_point(&self, subject: &Subject, call: &Call, step: &Step, number: u64, is_response: bool) -> Point {
        let label = call.label.as_deref().map(str::to_owned);
        let calls = Calls::new(subject.instance.clone(), call.server.clone(), label.clone());
        let counted = if is_response {
            TriggerCounter::Replies
        } else {
            TriggerCounter::Calls
        };
        let ends = ends(subject.target(), Target::Client(call.server.clone()), is_response);
        let fault = |outcome| ExchangeFault::new(ends.clone(), label.clone(), is_response, outcome);
        let period = self.subjects.period(subject, step);
        let ordinal = if number > 1 {
            format!(" #{number}")
        } else {
            String::new()
        };
        let what = label.as_deref().unwrap_or("any");
        Point {
            name: format!(
                "{}: {} {what} {}{ordinal}",
                subject.name,
                call.server,
                direction(is_response)
            ),
            role: Role::Call,
            effect: Effect::of_call(what),
            is_read: label.as_deref().is_none_or(is_read),
            is_response,
            importance: period.map_or(Importance::Minor, |_| importance_of_call(what)),
            period: period.map(|period| period * number as u32),
            trigger: Trigger {
                counter: counted(calls.clone()),
                bound: number,
            },
            previous: (number > 1).then(|| Trigger {
                counter: TriggerCounter::Replies(calls),
                bound: number - 1,
            }),
            lose: fault(Disposition::Lost).into(),
            lose_one: fault(Disposition::Lost).on_one_connection().into(),
            hold: fault(Disposition::Held).into(),
        }
    }
}

/// The importance of a call. Unless it is known to be a read, it is assumed to change something.
fn importance_of_call(label: &str) -> Importance {
    match label.split(' ').next() {
        Some("PING" | "BEGIN" | "hello" | "EHLO" | "HELO" | "MAIL" | "RCPT" | "DATA" | "NOOP") => Importance::Minor,
        _ if is_read(label) => Importance::Secondary,
        // An SMTP client may mistake a failure after sending its mail for a failure to send it.
        Some("QUIT" | "RSET") => Importance::Secondary,
        _ => Importance::Primary,
    }
}

fn is_read(label: &str) -> bool {
    const READS: &str = "GET HEAD SELECT MGET EXISTS TTL GETBIT HGET HMGET HGETALL HEXISTS SISMEMBER SMISMEMBER SMEMBERS \
                         SCARD LPOS LRANGE LINDEX LLEN ZSCORE ZRANK ZRANGE ZCARD find count aggregate";
    let verb = label.split(' ').next();
    READS.split(' ').any(|read| Some(read) == verb)
}

fn ends(client: Target, server: Target, is_response: bool) -> Ends {
    let (from, to) = if is_response {
        (server, client)
    } else {
        (client, server)
    };
    Ends { from, to }
}

fn direction(is_response: bool) -> &'static str {
    if is_response { "response" } else { "request" }
}
