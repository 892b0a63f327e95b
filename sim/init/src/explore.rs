//! Runs a draft until its inputs arrive somewhere, or nothing is left to try.
//!
//! The first run is against an empty cluster. Each further one has the topics, servers and inputs that the last
//! suggested. A run costs seconds, so one is only repeated if its flow may be incomplete.

use reports::escape::terminal;
use sim_engine::observers::observation::Refused;
use sim_engine::sweep::story;
use sim_history::requests::{RequestOutcome, RequestResult};
use sim_scenario::scenario::Request;

use super::draft::{Draft, Purpose};
use super::error::Error;
use super::flow::Reason;
use super::inference::{refined, used_topics};
use super::load::{self, Load};
use super::places::Survey;
use super::rate;
use super::report::joined;
use super::runs::{Run, Runner};

const MOST_RUNS: usize = 24;
/// How many refused addresses are tried as a broker's.
const MOST_ADDRESSES: usize = 3;
const TOO_MANY_REQUESTS: u16 = 429;

/// Refines the draft, and returns the run that shows the most hops. An experiment may also make things worse.
pub(super) fn explore(draft: &mut Draft, runner: &mut Runner<'_>) -> Result<(Run, Survey), Error> {
    let mut tried = Vec::new();
    let mut best: Option<(Draft, Run, Survey)> = None;
    loop {
        let run = runner.run(draft, Purpose::Explore, &summary(draft, tried.last()))?;
        let survey = Survey::of(draft, &run);
        let mut learned = refined(draft, &run, &survey);
        let has_lacked = lacked_something(draft, &learned, &run);
        let mut next = learned.clone();
        let mut goes_on = has_lacked || experiment(draft, &mut next, &run, &survey, runner)?;
        learned.rate = next.rate;
        tried.push(draft.clone());
        if goes_on && (tried.contains(&next) || tried.len() == MOST_RUNS) {
            runner
                .console
                .report("warning: each run asked for another change, so the search was cut short".to_owned());
            goes_on = false;
        }
        for Refused {
            program, host, port, ..
        } in run.refusals().filter(|_| goes_on)
        {
            runner
                .console
                .remark(terminal(&format!("  {program} was refused at {host}:{port}")));
        }
        let better = best
            .take()
            .filter(|(_, _, other)| other.flow.hops.len() >= survey.flow.hops.len().max(1));
        if !goes_on {
            let (chosen, run, survey) = better.unwrap_or((learned, run, survey));
            *draft = chosen;
            return Ok((run, survey));
        }
        // Only another choice of unique values is taken back. Other runs add knowledge.
        let is_gamble = next.load != learned.load;
        best = better.or(is_gamble.then_some((learned, run, survey)));
        *draft = next;
    }
}

/// Whether `next` has a server, a topic or an input that the run did not have.
fn lacked_something(draft: &Draft, next: &Draft, run: &Run) -> bool {
    (&next.hosts, &next.inputs, &next.records, &next.load) != (&draft.hosts, &draft.inputs, &draft.records, &draft.load)
        || next.topic_settings != draft.topic_settings
        || next.share_groups != draft.share_groups
        || !(&next.topics - &draft.topics).is_subset(&used_topics(run))
}

/// Changes `next` if that may show more of the flow. Returns whether it is worth a run.
fn experiment(
    draft: &Draft,
    next: &mut Draft,
    run: &Run,
    survey: &Survey,
    runner: &mut Runner<'_>,
) -> Result<bool, Error> {
    if !run.has_reached_cluster() && find_broker(next, run, runner)? {
        return Ok(true);
    }
    let was_unprepared = next.consumers != draft.consumers || next.topics != draft.topics;
    let (accepted, others) = run.load_results();
    if let Some(load) = &mut next.load {
        if accepted.is_empty() {
            if !was_unprepared {
                fix_load(load, draft, run, runner)?;
            }
            return Ok(true);
        }
        let is_repeat = |result: &&RequestResult| result.status != Some(TOO_MANY_REQUESTS);
        // The sample itself is accepted once if it has an id that was not recognised.
        if accepted.len() == 1 && others.iter().any(is_repeat) && load.widen() {
            return Ok(true);
        }
        let mut omitted = survey.flow.omitted.iter();
        let have_all_failed =
            omitted.any(|omitted| omitted.reason == Reason::DeadLetters && omitted.reached == omitted.inputs);
        if have_all_failed && load.fix_all() || survey.untraced().any(|place| load.trace(place)) {
            return Ok(true);
        }
    }
    let flow = &survey.flow;
    let has_omitted = |reason| flow.omitted.iter().any(|omitted| omitted.reason == reason);
    let is_partial = has_omitted(Reason::Partial) || has_omitted(Reason::LateStart);
    let is_complete = !flow.hops.is_empty() && !is_partial && survey.unchecked_programs(run).is_empty();
    let is_slowed = next.rate.is_none() && fit_rate(next, run, runner)?;
    if is_complete || survey.places.iter().all(|place| place.rows.is_empty()) {
        return Ok(!is_complete && was_unprepared);
    }
    if flow.hops.is_empty() && !was_unprepared {
        let has_other_ids = match &mut next.load {
            Some(load) => flow.omitted.is_empty() && survey.written().next().is_some() && load.widen(),
            None => (draft.is_patient || survey.written().next().is_some()) && next.records.try_other_ids(),
        };
        if has_other_ids {
            return Ok(true);
        }
    }
    next.starts_late |= has_omitted(Reason::LateStart) && !was_unprepared;
    next.is_patient |= run.failure().is_none() || !flow.hops.is_empty();
    Ok(is_slowed || was_unprepared || next.starts_late != draft.starts_late || next.is_patient != draft.is_patient)
}

/// Finds the values whose change made the API refuse every request.
fn fix_load(load: &mut Load, draft: &Draft, run: &Run, runner: &mut Runner<'_>) -> Result<(), Error> {
    let mut results = run.observation.requests.iter();
    let Some(mut refusal) = results
        .rfind(|result| result.outcome != RequestOutcome::Accepted)
        .cloned()
    else {
        let log = run.output(Request::HOST);
        let reasons = run.failure().into_iter().chain(log.lines().last().map(terminal));
        let mut reasons = Vec::from_iter(reasons).join("\n  ");
        if reasons.is_empty() {
            reasons = story::evidence(&run.finished.outcome);
        }
        return Err(Error::Unsent(load.redact(&reasons)));
    };
    if let Some(probe) = load.probe().filter(|_| run.observation.requests.len() > load.len()) {
        let probing = Draft {
            load: Some(probe),
            starts_late: false,
            ..draft.clone()
        };
        let run = runner.run(&probing, Purpose::Measure, "to find out why no request was accepted")?;
        match load.fix_refused(&run.observation.requests) {
            Ok(()) => return Ok(()),
            Err(unchanged) => refusal = unchanged.cloned().unwrap_or(refusal),
        }
    }
    let answer = match refusal.status {
        Some(status) => format!("status {status}: {}", refusal.body.trim()),
        None => format!("no response: {}", refusal.error.unwrap_or_default()),
    };
    let request = terminal(&load.title(&refusal.name));
    let answer = [terminal(&load.redact(&answer))]
        .into_iter()
        .chain(run.failure().map(|failure| load.redact(&failure)));
    Err(Error::Refused(request, Vec::from_iter(answer).join("\n  ")))
}

/// Tries whether programs that have not reached the cluster expect a broker at an address that was refused.
fn find_broker(draft: &mut Draft, run: &Run, runner: &mut Runner<'_>) -> Result<bool, Error> {
    let known = draft.hosts.brokers.len();
    for Refused { host, port, .. } in run.refusals().take(MOST_ADDRESSES) {
        let mut attempt = draft.clone();
        attempt.hosts.add_broker(host, *port);
        let run = runner.run(&attempt, Purpose::Measure, &format!("with a broker at {host}:{port}"))?;
        if run.has_reached_cluster() {
            draft.hosts.add_broker(host, *port);
        }
    }
    Ok(draft.hosts.brokers.len() > known)
}

/// Sets the rate, and returns whether that is below the rate of the `usual` run.
fn fit_rate(draft: &mut Draft, usual: &Run, runner: &mut Runner<'_>) -> Result<bool, Error> {
    let before = draft.rate();
    let throughput = if draft.load.is_some() {
        // An auto-commit comes up to 5 s late, so only a clear backlog counts.
        rate::request_throughput(usual).filter(|throughput| throughput * 2.0 < load::RATE)
    } else if draft.inputs.is_empty() || usual.failure().is_some() {
        return Ok(false);
    } else {
        draft.rate = Some(rate::OVERLOAD);
        let run = runner.run(draft, Purpose::Measure, "to measure its throughput")?;
        draft.rate = Some(before);
        // A service that commits once a poll may not finish a large one in time.
        [&run, usual].into_iter().find_map(|run| rate::throughput(draft, run))
    };
    let Some((throughput, rate)) = throughput.zip(throughput.and_then(rate::sustainable)) else {
        return Ok(false);
    };
    draft.rate = Some(rate);
    runner.console.remark(format!(
        "  it handles {throughput:.1} inputs a second, so it is sent {rate}"
    ));
    Ok(true)
}

/// What the first run has, or what is new in a later one.
fn summary(draft: &Draft, previous: Option<&Draft>) -> String {
    let Some(previous) = previous else {
        return format!("with {}", main_parts(draft).join("; "));
    };
    let [known, mut parts] = [previous, draft].map(|draft| [main_parts(draft), details(draft)].concat());
    parts.retain(|part| !known.contains(part));
    parts.extend((draft.records != previous.records).then(|| "other fields or ids in the records".to_owned()));
    if parts.is_empty() {
        parts.push(
            if draft.load == previous.load {
                "another start order"
            } else {
                "changed requests"
            }
            .to_owned(),
        );
    }
    format!("now with {}", parts.join("; "))
}

fn details(draft: &Draft) -> Vec<String> {
    let mut parts = vec![format!("{} inputs a second", draft.rate())];
    let mut list = |label: &str, names: String| parts.extend((!names.is_empty()).then(|| format!("{label} {names}")));
    if !draft.inputs.is_empty() {
        list("the topics", joined(&draft.topics));
    }
    list("one partition in", joined(&draft.topic_settings.unpartitioned));
    list("the share groups", joined(&draft.share_groups));
    list("a wait for", joined(draft.consumers.keys()));
    parts.extend(
        draft
            .hosts
            .brokers
            .iter()
            .map(|(host, port)| format!("a broker at {host}:{port}")),
    );
    for (program, database) in draft.hosts.databases() {
        let settings = program.env.iter().map(|(name, _)| name).chain(&database.args);
        parts.extend(settings.map(|setting| format!("{setting} for {}", program.name)));
    }
    parts.extend(draft.starts_late.then(|| "later inputs".to_owned()));
    parts
}

fn main_parts(draft: &Draft) -> Vec<String> {
    let inputs = joined(&draft.inputs);
    let mut parts = Vec::from_iter(draft.load.iter().map(Load::summary));
    parts.push(match draft.topics.len() {
        _ if !inputs.is_empty() => format!("records in {inputs}"),
        0 => "an empty cluster".to_owned(),
        count => reports::numbers::counted(count as u64, "topic"),
    });
    parts.extend(draft.hosts.servers().map(|(_, title)| title));
    parts.extend(draft.is_patient.then(|| "a wait for late outputs".to_owned()));
    parts.extend(draft.is_thorough.then(|| "more inputs".to_owned()));
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_run_says_what_is_new() {
        let mut first = Draft::default();
        first.hosts.serve("api/1", "db", 5432);
        assert_eq!(summary(&first, None), "with an empty cluster; postgresql at db:5432");
        let mut second = first.clone();
        second.hosts.serve("api/1", "localhost", 587);
        second
            .hosts
            .admit_clients(|_| r#"FATAL:  database "sales" does not exist"#.to_owned());
        assert_eq!(
            summary(&second, Some(&first)),
            "now with the mail server `mail`; POSTGRES_DB for db"
        );
    }
}
