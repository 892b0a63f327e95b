//! Runs the lines of a script. `tests/kafka/README.md` describes the language.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures::future::{Either, select};

use super::context::{Call, Context, DISCONNECTED, Exit, POLL_INTERVAL, listed, ok, yes_or_no};
use super::steps;

const STEP_TIMEOUT: Duration = Duration::from_secs(90);
const TIMEOUT: &str = "timeout";

/// The observations of all rounds of an experiment.
#[derive(Default)]
pub struct Observations {
    pub facts: BTreeMap<String, BTreeSet<String>>,
    pub timers: BTreeMap<String, Vec<f64>>,
}

impl Observations {
    pub fn extend(&mut self, other: Observations) {
        for (name, results) in other.facts {
            self.facts.entry(name).or_default().extend(results);
        }
        for (name, seconds) in other.timers {
            self.timers.entry(name).or_default().extend(seconds);
        }
    }
}

pub struct Round {
    context: Rc<Context>,
    /// The fraction of the experiment's rounds that ran before this round.
    share: f64,
    mark: Cell<Duration>,
    /// The results of the spawned steps that have ended.
    results: RefCell<BTreeMap<String, String>>,
}

impl Round {
    pub fn new(context: Rc<Context>, share: f64) -> Rc<Round> {
        Rc::new(Round {
            mark: Cell::new(context.host.now()),
            context,
            share,
            results: RefCell::default(),
        })
    }

    /// Runs the script, and returns its observations. Fails if a step that sets up the situation fails.
    pub async fn run(self: &Rc<Round>, script: &str) -> Result<Observations, String> {
        let mut seen = Observations::default();
        let mut variables = BTreeMap::from([("$name".to_owned(), self.context.name.clone())]);
        for line in script.lines().filter(|line| !line.starts_with('#')) {
            // Substitute in reverse order, so that a name is replaced before any name that is its prefix.
            let replace = |line: String, (name, value): (&String, &String)| line.replace(name, value);
            let line = variables.iter().rev().fold(line.to_owned(), replace);
            match line.split_whitespace().collect::<Vec<_>>()[..] {
                ["see", name, "=", ref step @ ..] => {
                    let result = self.within(STEP_TIMEOUT, step).await;
                    seen.facts.entry(name.to_owned()).or_default().insert(result);
                }
                ["time", name] => seen
                    .timers
                    .entry(name.to_owned())
                    .or_default()
                    .push(self.elapsed().as_secs_f64()),
                ["spawn", name, "=", ref step @ ..] => self.spawn(name.to_owned(), step.join(" ")),
                ["let", name, "=", ref step @ ..] => {
                    drop(variables.insert(format!("${name}"), self.require(step).await?))
                }
                ref step => drop(self.require(step).await?),
            }
        }
        Ok(seen)
    }

    /// Ends the round's consumers and faults, and waits until every broker sees all the others.
    pub async fn heal(self: &Rc<Round>) -> Result<(), String> {
        for consumer in self.context.consumers.borrow_mut().values_mut() {
            consumer.exit = Some(Exit::Crash);
        }
        let brokers = 1..=self.context.brokers;
        let mut lines: Vec<String> = self
            .context
            .faults
            .borrow()
            .iter()
            .map(|(end, _)| end.clone())
            .collect();
        lines.extend(
            brokers
                .clone()
                .map(|at| format!("until {} brokers at={at}", listed(brokers.clone()))),
        );
        self.run(&lines.join("\n")).await.map(drop)
    }

    fn elapsed(&self) -> Duration {
        self.context.host.now() - self.mark.get()
    }

    fn spawn(self: &Rc<Round>, name: String, step: String) {
        let round = Rc::clone(self);
        self.context.host.spawn(async move {
            let result = round.evaluate(&step.split(' ').collect::<Vec<_>>()).await;
            round.results.borrow_mut().insert(name, result);
            round.context.host.notify();
        });
    }

    async fn require(&self, step: &[&str]) -> Result<String, String> {
        let result = self.within(STEP_TIMEOUT, step).await;
        let is_error = result
            .chars()
            .all(|letter| letter.is_ascii_uppercase() || letter == '_');
        if is_error || result == TIMEOUT || result == DISCONNECTED {
            return Err(format!("`{}`: {result}", step.join(" ")));
        }
        Ok(result)
    }

    async fn within(&self, limit: Duration, step: &[&str]) -> String {
        match select(pin!(self.evaluate(step)), pin!(self.context.host.sleep(limit))).await {
            Either::Left((result, _)) => result,
            Either::Right(_) => TIMEOUT.to_owned(),
        }
    }

    async fn evaluate(&self, words: &[&str]) -> String {
        let host = &self.context.host;
        let evaluate = |step| Box::pin(self.evaluate(step));
        let is_among = |results: &str, result: &str| results.split('|').any(|one| one == result);
        match *words {
            [] => {}
            ["within", limit, ref step @ ..] => return Box::pin(self.within(seconds(limit), step)).await,
            ["until", results, ref step @ ..] => {
                while !is_among(results, &evaluate(step).await) {
                    host.sleep(POLL_INTERVAL).await;
                }
            }
            ["while", results, ref step @ ..] => loop {
                let result = evaluate(step).await;
                if !is_among(results, &result) {
                    return result;
                }
                host.sleep(POLL_INTERVAL).await;
            },
            ["watch", length, ref step @ ..] => {
                let (end, mut seen) = (host.now() + seconds(length), vec![evaluate(step).await]);
                while host.now() < end {
                    host.sleep(POLL_INTERVAL).await;
                    seen.push(evaluate(step).await);
                }
                seen.dedup();
                return seen.join(">");
            }
            ["times", count, ref step @ ..] => {
                for _ in 0..count.parse::<u32>().unwrap() {
                    let result = evaluate(step).await;
                    if result != ok() {
                        return result;
                    }
                }
            }
            ["is", expected, ref step @ ..] => return yes_or_no(evaluate(step).await == expected),
            ["await", name] => return host.until(|| self.results.borrow().get(name).cloned()).await,
            ["mark"] => self.mark.set(host.now()),
            ["over", limit] => return yes_or_no(self.elapsed() > seconds(limit)),
            ["sleep", length] => host.sleep(seconds(length)).await,
            ["sleep_until", end] => host.sleep(seconds(end).saturating_sub(self.elapsed())).await,
            ["stagger", period] => {
                host.sleep(Duration::from_secs_f64(seconds(period).as_secs_f64() * self.share))
                    .await
            }
            [name, ref arguments @ ..] => {
                let options = arguments.iter().filter_map(|argument| argument.split_once('='));
                let words = arguments.iter().filter(|argument| !argument.contains('='));
                let call = Call {
                    context: Rc::clone(&self.context),
                    words: words.map(ToString::to_string).collect(),
                    options: options.map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
                };
                return steps::run(name, call).await.unwrap_or_else(|error| error);
            }
        }
        ok()
    }
}

fn seconds(text: &str) -> Duration {
    Duration::from_secs_f64(text.parse().unwrap())
}
