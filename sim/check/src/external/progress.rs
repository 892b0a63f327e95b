//! Real programs keep running, fail over with the cluster, and catch up after the heal.

use core::time::Duration;

use broker_core::protocol::{Request, Response};
use broker_core::sorted::SortedSet;
use broker_core::trace::Event;
use broker_core::types::NodeId;
use reports::units::show_seconds;
use sim_events::history::{At, Entry, Environment, What};

use super::availability::{self, Availability, Judgement};
use super::backlog::{self, Task};
use super::causes::{self, Causes};
use super::crashes::{CATEGORY, CRASHES, CrashLoops};
use super::evictions::{self, Evictions};
use super::late_failures::LateFailures;
use super::quiet::Quiet;
use super::refetches::{self, Refetches};
use super::stalls::{self, Stalls, last_progress};
use super::{races, stuck_commits};
use crate::Finish;
use crate::model::external::Claim;
use crate::model::witness::{Line, Subject};
use crate::model::{Context, Evidence, Model};
use crate::readers::log_line::{error_line, log_message};
use crate::readers::race_reports::Report;
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::Check;

/// Checks for command-failed, crash-loop, data-race, late-failure, slow-poll, stalled-consumer and stuck-commit, and L5
/// for HTTP requests.
#[derive(Default)]
pub(crate) struct Programs {
    availability: Availability,
    causes: Causes,
    crash_loops: CrashLoops,
    /// The last failure of a program that is restarted.
    last_failure: Option<Line>,
    stalls: Stalls,
    refetches: Refetches,
    evictions: Evictions,
    quiet: Quiet,
    late_failures: LateFailures,
    /// The commits that were overdue when the programs were asked to stop.
    overdue_commits: Option<stuck_commits::Overdue>,
    /// The instances that have a violation. Findings that are only suspected are not reported for them as well.
    failing: SortedSet<NodeId>,
    has_stalled: bool,
    /// The furthest that the trial fell behind real time. Clients were kept waiting then, and are not to blame for the
    /// consequences.
    lag: Duration,
    pub(super) races: Vec<Report>,
    /// What could not be checked.
    pub unchecked: Vec<String>,
    /// Why the trial cannot count as a pass, although the programs had no findings.
    pub undecided: Option<String>,
}

impl Rule for Programs {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn broker_responded(
        &mut self,
        ctx: &mut Context<'_>,
        _: &Model,
        sent_request: Option<(At, &Request)>,
        response: &Response,
    ) {
        self.stalls.on_response(ctx.node, response);
        self.quiet.on_response(ctx, response);
        self.causes
            .on_response(ctx, sent_request.map(|(_, request)| request), response);
    }

    fn client_received(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        _: NodeId,
        _: At,
        _: &Request,
        response: &Response,
    ) {
        if let Some(evidence) = self.refetches.received(ctx, model, response)
            && !self.has_stalled
        {
            self.has_stalled = true;
            self.blame(ctx, Check::StalledConsumer, refetches::CATEGORY, evidence);
        }
    }

    fn client_requested(&mut self, ctx: &mut Context<'_>, model: &Model, request: &Request) {
        self.refetches.on_request(ctx.node, request);
        if let Some(evidence) = self.evictions.on_request(ctx, model, request) {
            self.blame(ctx, Check::SlowPoll, evictions::CATEGORY, evidence);
        }
    }

    fn event(&mut self, ctx: &mut Context<'_>, model: &Model, event: &Event) {
        if let Event::MemberRemoved(removal) = event {
            self.evictions.removed(ctx, model, removal);
        }
    }

    fn entry(&mut self, ctx: &mut Context<'_>, model: &Model, entry: &Entry) {
        if !model.contract.is_from_wire {
            return;
        }
        self.stalls.entry(model, entry);
        if let What::Environment(event) = &entry.what {
            self.availability.apply(ctx.at, event);
        }
        match &entry.what {
            What::Environment(Environment::Failed(failure)) => self.report_failure(ctx, model, failure),
            What::Environment(Environment::HostLagged(lag)) => self.lag = self.lag.max(*lag),
            What::Environment(Environment::Stopping) => {
                self.stalls.stopping(ctx, model);
                self.overdue_commits = Some(stuck_commits::overdue(ctx, model, &self.quiet, &self.stalls));
            }
            What::Environment(Environment::Ended | Environment::Killed) => self.evictions.stopped(model, ctx.node),
            _ => {}
        }
    }

    fn tick(&mut self, ctx: &mut Context<'_>, model: &Model, _: &[NodeId], _: &[NodeId]) {
        if !model.contract.is_from_wire {
            return;
        }
        self.quiet.tick(ctx, model);
        self.late_failures.tick(ctx, model, &self.quiet, &self.stalls);
        if let Some((category, task)) = self.stalls.tick(ctx, model)
            && !self.has_stalled
        {
            self.report_stall(ctx, model, category, &task);
        }
    }

    fn finish(&mut self, ctx: &mut Context<'_>, model: &Model, end: &Finish<'_>) {
        if !model.contract.is_from_wire {
            return;
        }
        self.note_unchecked(model);
        for race in &self.races {
            races::judge(race, ctx, model);
        }
        if let Some(healed) = model.external.healed
            && end.cut_off.is_none()
        {
            self.judge_remaining_work(ctx, model, healed);
            self.report_suspicions(ctx, model);
        }
    }
}

impl Programs {
    fn judge_remaining_work(&mut self, ctx: &mut Context<'_>, model: &Model, healed: At) {
        let nodes = ctx.nodes;
        let contract = &model.contract;
        let is_service = |node| nodes.is_up(node) || contract.real_clients.contains(&node) && contract.is_service(node);
        if let Some(mut evidence) = self.crash_loops.unresolved(model) {
            evidence.text += "; that happened twice, and the record was never committed";
            return self.blame(ctx, Check::CrashLoop, CATEGORY, evidence);
        }
        if let Some(evidence) = self.evictions.unresolved(model) {
            return self.blame(ctx, Check::SlowPoll, evictions::CATEGORY, evidence);
        }
        for judgement in self.availability.judge(healed) {
            match judgement {
                Judgement::Violation(evidence) => self.blame(ctx, Check::L5, availability::CATEGORY, *evidence),
                Judgement::Undecided(text) => self.undecided = Some(text),
                Judgement::Unchecked(text) => self.unchecked.push(text),
            }
        }
        let tasks = backlog::unconsumed(model, nodes, ctx.at);
        let abandoned = self.stalls.abandoned(ctx, model);
        let overdue = tasks
            .iter()
            .find(|task| self.stalls.is_overdue_at_end(ctx, model, task));
        if let Some(task) = overdue.or(abandoned.as_ref()) {
            if !self.has_stalled {
                self.report_stall(ctx, model, stalls::STOPPED, task);
            }
        } else if let Some(task) = tasks.first() {
            let text = self.explain(ctx, model, task).text;
            self.undecided = Some(format!("`settle` ended before the programs had caught up: {text}"));
        } else if let Some(task) = backlog::uncommitted(model, nodes, is_service).first() {
            let mut text = self.explain(ctx, model, task).text;
            if causes::are_commits_one_short(model) {
                text = format!(
                    "the commits are one record short, as when a program commits a record's own offset instead of the \
                     next: {text}"
                );
            }
            self.undecided.get_or_insert(format!(
                "a group still had work to commit: {text}; if it delays retries or commits on purpose, raise `settle`"
            ));
        }
    }

    fn report_suspicions(&mut self, ctx: &mut Context<'_>, model: &Model) {
        if !self.lag.is_zero() {
            return;
        }
        let overdue = self
            .overdue_commits
            .get_or_insert_with(|| stuck_commits::overdue(ctx, model, &self.quiet, &self.stalls));
        let failing = SortedSet::from_iter(self.failing.iter().flat_map(|node| model.peers_of(*node)));
        overdue.retain(|(group, _)| model.external.claims.users(group).all(|node| !failing.contains(&node)));
        stuck_commits::report(ctx, model, overdue);
        core::mem::take(&mut self.late_failures).report(ctx, &self.stalls, &failing);
    }

    /// The evidence for an unfinished task, including what held up its client.
    fn explain(&self, ctx: &Context<'_>, model: &Model, task: &Task) -> Evidence {
        let is_selected = |node| match task.node {
            Some(owner) => model.groups.workers.is_one_program(owner, node),
            None => model.contract.is_under_test(node),
        };
        // A client keeps fetching after its application has got stuck, so count errors from its last commit.
        let claims = model
            .external
            .claims
            .all()
            .filter(|claim| is_selected(claim.node) && claim.uncommitted(model).is_some());
        let last_commit = |claim: &Claim| {
            let commit = model.external.reads.last_commit(&claim.group, claim.partition);
            commit.map_or(claim.since, |(_, at)| at)
        };
        let since = claims
            .map(last_commit)
            .min()
            .or_else(|| last_progress(model))
            .unwrap_or_default();
        let until = model.external.handling.stopping.unwrap_or(ctx.at);
        let failure = self.last_failure.clone().filter(|failure| failure.at >= since);
        let causes = Vec::from_iter(
            failure
                .into_iter()
                .chain(self.causes.stall_causes(ctx, is_selected, since)),
        );
        let mut clauses = vec![task.text.clone()];
        clauses.extend(task.node.and_then(|node| causes::missing_join(ctx, model, node)));
        clauses.extend(causes::last_request(ctx, model, is_selected, until));
        clauses.extend(causes.first().map(|cause| cause.text.clone()));
        let subject = Subject {
            nodes: task.node.into_iter().collect(),
            records: causes::oldest_uncommitted(model, is_selected).into_iter().collect(),
            is_stall: true,
            cause: task.node.and_then(|node| self.causes.missing_reset(ctx, node)),
            ..Subject::during(since.min(until)..until)
        };
        Evidence::from(clauses.join("; ")).and(causes).about(subject)
    }

    fn report_stall(&mut self, ctx: &mut Context<'_>, model: &Model, category: &str, task: &Task) {
        let (mut evidence, last) = (self.explain(ctx, model, task), last_progress(model));
        let idle = show_seconds(ctx.at.time.since(last.unwrap_or_default().time));
        // On real brokers, the scenario's simulated consumers are judged here too, but `last_progress` covers only
        // programs.
        if last.is_some() || !model.contract.has_real_brokers {
            evidence.text += &format!("; nothing was delivered, committed or produced for {idle}");
        }
        let text = "the last delivery, commit or output".to_owned();
        let evidence = evidence
            .and(last.map(|at| Line { at, text }))
            .because(ctx.at, &task.text);
        self.has_stalled = true;
        self.blame(ctx, Check::StalledConsumer, category, evidence);
    }

    fn report_failure(&mut self, ctx: &mut Context<'_>, model: &Model, failure: &str) {
        let name = match model.contract.is_service(ctx.node) {
            true => ctx.name().to_string(),
            false => "the command".to_owned(),
        };
        let (mut lines, (suspect, records), at) = (failure.lines(), causes::last_records(ctx, model), ctx.at);
        let mut text = format!("{name} {}", lines.next().unwrap_or_default());
        text.extend(
            error_line(lines.clone())
                .map(log_message)
                .map(|line| format!(" after printing `{line}`")),
        );
        text.extend(records.first().map(|record| format!("; {}", record.text)));
        if let Some(damage) = model.recent_disk_damage(ctx.node, at) {
            text = format!("{damage}. Then {text}");
        }
        let printed = lines
            .map(log_message)
            .map(|line| Line::new(at, format!("{name} printed: {line}")));
        let evidence = |did: &str| {
            let subject = Subject {
                summary: Some(format!("{name} {did}")),
                ..causes::subject_of_failure(ctx, model, suspect, failure)
            };
            Evidence::from(text.clone())
                .and(records.clone())
                .and(printed.clone())
                .about(subject)
        };
        if !model.contract.restarting.contains(&ctx.node) {
            let evidence = evidence("failed");
            return self.blame(ctx, Check::CommandFailed, "a command failed", evidence);
        }
        self.late_failures
            .crashed(ctx, model, &self.quiet, evidence("crashed long after any fault"));
        let evidence = evidence("keeps failing after its restarts");
        self.last_failure = Some(Line::new(at, evidence.text.clone()));
        if let Some(mut evidence) = self.crash_loops.failed(ctx, model, suspect, evidence) {
            evidence.text += &format!("; that happened {CRASHES} times in a row");
            self.blame(ctx, Check::CrashLoop, CATEGORY, evidence);
        }
    }

    fn blame(&mut self, ctx: &mut Context<'_>, check: Check, category: &str, evidence: Evidence) {
        self.failing.extend(evidence.nodes().iter().copied());
        match self.host_lag() {
            Some(lag) => self.undecided = Some(format!("{lag}; that may be why {}", evidence.text)),
            None => ctx.bare_violation(check, category, || evidence),
        }
    }

    fn host_lag(&self) -> Option<String> {
        let lag = show_seconds(self.lag);
        (!self.lag.is_zero()).then(|| format!("the host could not keep up with real time, and fell {lag} behind"))
    }

    fn note_unchecked(&mut self, model: &Model) {
        let (mut silent, paused) = model.active_and_paused_claims();
        silent.retain(|claim| model.contract.is_service(claim.node) && !claim.is_committing(model));
        for (claims, why) in [
            (paused, "seems to have paused on purpose"),
            (silent, "reads without ever committing"),
        ] {
            let notes = claims.iter().filter_map(|claim| {
                let topic = &model.topics[claim.uncommitted(model)?.topic?].name;
                Some(format!("progress in {topic}, which group {} {why}", claim.group))
            });
            self.unchecked.extend(notes.collect::<SortedSet<_>>());
        }
        self.unchecked.extend(
            self.host_lag()
                .map(|lag| format!("the timing of clients, because {lag}")),
        );
        self.unchecked.push(super::UNSEEN.to_owned());
    }
}
