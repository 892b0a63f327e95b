//! Turns failures of user-defined checks, and panics in a user's code, into findings.

use core::fmt;
use std::sync::Arc;

use broker_core::sorted::SortedMap;
use broker_core::trace;
use broker_core::types::NodeId;
use sim_events::checks::{Check, Finding, Findings, Ruling};
use sim_events::history::{At, Entry, Environment, Observer, What};
use sim_world::panics::{self, Panic};

use crate::trace::{Event, History};

/// The number of recent events in the witness of a user-defined check's finding.
const WITNESS: usize = 8;

type AtTheEnd = Arc<dyn Fn(&History) -> Result<(), String> + Send + Sync>;
type AtEachEvent = Arc<dyn Fn(&View<'_>) -> Result<(), String> + Send + Sync>;

/// The checks that a user has written.
#[derive(Clone, Default)]
pub(crate) struct UserChecks {
    checks: Vec<(String, AtTheEnd)>,
    invariants: Vec<(String, AtEachEvent)>,
}

/// The argument of an invariant: the newest event, and the history up to it.
#[derive(Clone, Copy, Debug)]
pub struct View<'a> {
    /// All events so far, ending with [`View::event`]. Scanning them at every event takes quadratic time, so test the
    /// newest event first.
    pub history: &'a History,
    /// The newest event.
    pub event: &'a Event,
}

impl UserChecks {
    /// Adds a check that runs at the end of the trial.
    pub(crate) fn check(&mut self, name: &str, check: impl Fn(&History) -> Result<(), String> + Send + Sync + 'static) {
        self.checks.push((name.to_owned(), Arc::new(check)));
    }

    /// Adds an invariant that is checked after each event.
    pub(crate) fn invariant(
        &mut self,
        name: &str,
        invariant: impl Fn(&View<'_>) -> Result<(), String> + Send + Sync + 'static,
    ) {
        self.invariants.push((name.to_owned(), Arc::new(invariant)));
    }
}

impl fmt::Debug for UserChecks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = |named: &[String]| named.join(", ");
        let checks: Vec<String> = self.checks.iter().map(|(name, _)| name.clone()).collect();
        let invariants: Vec<String> = self.invariants.iter().map(|(name, _)| name.clone()).collect();
        write!(f, "checks: {}; invariants: {}", names(&checks), names(&invariants))
    }
}

/// Runs the user-defined checks during one trial.
pub(crate) struct UserCheckRunner {
    checks: Vec<(String, AtTheEnd)>,
    /// The invariants that have not been violated yet.
    invariants: Vec<(String, AtEachEvent)>,
    /// Kept only if there is a check or an invariant to read it.
    history: Option<History>,
    names: SortedMap<NodeId, String>,
    findings: Vec<Finding>,
    last: At,
}

impl UserCheckRunner {
    pub(crate) fn new(user: &UserChecks, names: &SortedMap<NodeId, String>) -> UserCheckRunner {
        let is_read = !user.checks.is_empty() || !user.invariants.is_empty();
        UserCheckRunner {
            checks: user.checks.clone(),
            invariants: user.invariants.clone(),
            history: is_read.then(|| History::new(names)),
            names: names.clone(),
            findings: Vec::new(),
            last: At::default(),
        }
    }

    /// Adds a history entry, which concerns at most one send, and checks the invariants.
    fn line(&mut self, entry: &Entry) {
        let Some(history) = &mut self.history else {
            return;
        };
        if history.omits(entry) {
            return;
        }
        history.add(entry);
        let (history, findings) = (&*history, &mut self.findings);
        let event = history.events().last().expect("one was added");
        let view = View { history, event };
        // Drop an invariant after its first violation, since it would fail again at every event.
        self.invariants.retain(|(name, invariant)| {
            let result = panics::catch(|| invariant(&view));
            match user_finding(name, result, entry.at, history) {
                Some(finding) => {
                    findings.push(finding);
                    false
                }
                None => true,
            }
        });
    }

    pub(crate) fn findings(&self) -> &[Finding] {
        &self.findings
    }

    /// Runs the end-of-trial checks, and adds all findings to `findings`.
    pub(crate) fn finish(mut self, findings: &mut Findings) {
        if let Some(history) = &self.history {
            for (name, check) in &self.checks {
                let result = panics::catch(|| check(history));
                self.findings.extend(user_finding(name, result, self.last, history));
            }
        }
        for finding in self.findings {
            findings.add(finding);
        }
    }

    fn panicked(&mut self, entry: &Entry, location: &str, message: &str) {
        let program = self.names.get(&entry.process).map_or("a program", String::as_str);
        self.findings.push(panic_finding(program, location, message, entry.at));
    }
}

impl Observer for UserCheckRunner {
    fn event(&mut self, _at: At, _node: NodeId, event: &trace::Event) {
        if let (Some(history), trace::Event::TopicCreated(trace::TopicCreated { name, topic, .. })) =
            (&mut self.history, event)
        {
            history.name_topic(*topic, &name.0);
        }
    }

    fn entry(&mut self, entry: &Entry) {
        self.last = entry.at;
        if let What::Environment(Environment::Panicked {
            place: location,
            message,
        }) = &entry.what
        {
            self.panicked(entry, location, message);
        }
        // Hide Trial's internal clients and details from the user's checks.
        let is_ours = |name: &String| name == "probe" || name == "admin";
        let is_detail = matches!(&entry.what, What::Environment(what) if what.is_detail());
        if is_detail || matches!(entry.what, What::Exchange(_)) || self.names.get(&entry.process).is_some_and(is_ours) {
            return;
        }
        for entry in entry.split_sends() {
            self.line(&entry);
        }
    }
}

/// The finding for the result of a user-defined check or invariant. `None` if it passed.
fn user_finding(name: &str, result: Result<Result<(), String>, Panic>, at: At, history: &History) -> Option<Finding> {
    match result {
        Ok(Ok(())) => None,
        Ok(Err(evidence)) => {
            let events = history.events();
            let latest = events.iter().rev().take(WITNESS).rev();
            Some(Finding {
                check: Check::Own,
                ruling: Ruling::Violation,
                clause: None,
                shape: name.to_owned(),
                evidence,
                at,
                witness: latest.map(ToString::to_string).collect(),
            })
        }
        Err(panic) => Some(panic_finding(
            &format!("the check `{name}`"),
            &panic.location,
            &panic.message,
            at,
        )),
    }
}

/// The finding for a panic in a user's code. Panics at the same location are grouped as one cause.
pub(crate) fn panic_finding(who: &str, location: &str, message: &str, at: At) -> Finding {
    // Collapse multi-line assertion messages into one line.
    let message: Vec<&str> = message.split_whitespace().collect();
    let message = message.join(" ");
    Finding {
        check: Check::Panic,
        ruling: Ruling::Violation,
        clause: None,
        shape: location.to_owned(),
        evidence: format!("{who} panicked: {message}"),
        at,
        witness: Vec::new(),
    }
}
