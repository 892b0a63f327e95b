//! Real programs keep running, fail over with the cluster, and catch up after the heal.

use core::time::Duration;
use std::collections::BTreeSet;

use broker_core::config::millis;
use broker_core::protocol::{Request, Response};
use broker_core::types::NodeId;

use super::backlog::{self, Task};
use super::causes::{self, Causes};
use super::crashes::{CRASHES, CrashLoops, SHAPE};
use crate::Finish;
use crate::history::{At, Entry, Environment, What};
use crate::model::external::Claim;
use crate::model::witness::Line;
use crate::model::{Evidence, Model, Notes, Scene};
use crate::rule::{Rule, Tier};
use crate::units::show_seconds;
use crate::verdict::Check;

/// How long a program may do nothing after faults: clients back off for up to 30 s.
const AFTER_FAULTS: Duration = Duration::from_secs(30);
/// The same in a trial without any. While a broker is down, it has both.
const WITHOUT_FAULTS: Duration = Duration::from_secs(10);

/// command-failed, crash-loop and stalled-consumer.
#[derive(Default)]
pub(crate) struct Programs {
    causes: Causes,
    crash_loops: CrashLoops,
    /// The last failure of a program that is restarted.
    last_failure: Option<Line>,
    had_faults: bool,
    /// The nodes that were killed or stopped, and refuse connections. Clients notice that at once.
    refusing: BTreeSet<NodeId>,
    /// Since when programs have had work, and nothing has been wrong but that such brokers were down.
    failed_over: Option<At>,
    has_stalled: bool,
    /// How far the trial fell behind real time at most. Clients were kept waiting then, and are not to blame for what follows.
    lag: Duration,
    /// What could not be checked.
    pub unchecked: Vec<String>,
    /// Why the trial is no pass, although nothing was held against the programs.
    pub undecided: Option<String>,
}

impl Rule for Programs {
    const EVIDENCE: Tier = Tier::Brokers;

    fn client_answered(
        &mut self,
        scene: &mut Scene<'_>,
        _: &Model,
        asked: Option<(At, &Request)>,
        response: &Response,
    ) {
        self.causes.answered(scene, asked.map(|(_, request)| request), response);
    }

    fn entry(&mut self, scene: &mut Scene<'_>, model: &Model, entry: &Entry) {
        let What::Environment(event) = &entry.what else { return };
        self.failed_over = None;
        match event {
            Environment::Failed(failure) => self.report_failure(scene, model, failure),
            Environment::HostLagged(lag) => self.lag = self.lag.max(*lag),
            Environment::Started => _ = self.refusing.remove(&scene.node),
            Environment::Healed
            | Environment::Ended
            | Environment::Listed(_)
            | Environment::Stopping
            | Environment::SchemaRegistered(_) => {}
            _ => self.had_faults = true,
        }
        if matches!(event, Environment::Killed | Environment::Ended) && model.brokers.contains_key(&scene.node) {
            self.refusing.insert(scene.node);
        }
    }

    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, _: &[NodeId], _: &[NodeId]) {
        let is_watched = model.contract.is_from_wire && !self.has_stalled && self.has_failed_over(scene, model);
        let tasks = if is_watched {
            backlog::unconsumed(model, scene.nodes)
        } else {
            Vec::new()
        };
        // Whoever runs the command may stop polling at will, and a program that has done nothing yet may be starting.
        let task = tasks
            .iter()
            .find(|task| task.node.is_some_and(|node| model.contract.is_service(node)));
        let Some((task, progress)) = task.and_then(|task| Some((task, last_progress(model)?))) else {
            self.failed_over = None;
            return;
        };
        let since = progress.max(*self.failed_over.get_or_insert(scene.at));
        if scene.at.time.since(since.time) >= self.patience(scene, model).max(AFTER_FAULTS) + WITHOUT_FAULTS {
            self.report_stall(
                scene,
                model,
                "a program stood still although the cluster had failed over",
                task,
            );
        }
    }

    fn finish(&mut self, scene: &mut Scene<'_>, model: &Model, end: &Finish<'_>) {
        if !model.contract.is_from_wire {
            return;
        }
        self.note_unchecked(model);
        let (nodes, contract) = (scene.nodes, &model.contract);
        let Some(healed) = model.external.healed.filter(|_| end.cut_off.is_none()) else {
            return;
        };
        let idle = scene
            .at
            .time
            .since(healed.max(last_progress(model).unwrap_or_default()).time);
        let is_service = |node| nodes.is_up(node) || contract.real_clients.contains(&node) && contract.is_service(node);
        if let Some(mut evidence) = self.crash_loops.unresolved(model) {
            evidence.text += "; that happened twice, and the record was never committed";
            return self.blame(scene, Check::CrashLoop, SHAPE, evidence);
        }
        if let Some(task) = backlog::unconsumed(model, nodes).first() {
            if idle >= self.patience(scene, model) {
                return self.report_stall(scene, model, "a program stopped consuming", task);
            }
            let text = self.explain(scene, model, task).text;
            self.undecided = Some(format!("`settle` ended before the programs had caught up: {text}"));
        } else if let Some(task) = backlog::uncommitted(model, nodes, is_service).first() {
            let text = self.explain(scene, model, task).text;
            self.undecided.get_or_insert(format!(
                "a group still had work to commit: {text}; if it delays retries or commits on purpose, raise `settle`"
            ));
        }
    }
}

impl Programs {
    /// Whether some brokers refuse connections, others have taken over all of their partitions, and there is no other
    /// fault.
    fn has_failed_over(&self, scene: &Scene<'_>, model: &Model) -> bool {
        let (nodes, now) = (scene.nodes, scene.at.time);
        let is_fine = |node: &NodeId| self.refusing.contains(node) || nodes.was_stopped(*node) || nodes.is_awake(*node);
        let mut partitions = model.partitions.iter().filter(|partition| model.exists(partition));
        !self.refusing.is_empty()
            && model.contract.names.keys().all(is_fine)
            && nodes.disturbances.faults(now, now).next().is_none()
            && model.quorum.works(nodes, now)
            && partitions.all(|partition| partition.is_led_for(scene).is_some())
    }

    fn patience(&self, scene: &Scene<'_>, model: &Model) -> Duration {
        // A member that was killed keeps its partitions until its session expires.
        let members = &model.external.members;
        let session = members
            .longest_session
            .max(millis(model.config.group_consumer_session_timeout_ms));
        let was_killed = members.joined.keys().any(|(node, _)| scene.nodes.life(*node) > 0);
        match (was_killed, self.had_faults) {
            (true, _) => session + AFTER_FAULTS,
            (false, true) => AFTER_FAULTS,
            (false, false) => WITHOUT_FAULTS,
        }
    }

    /// A task that is not done, with what has held its client up.
    fn explain(&self, scene: &Scene<'_>, model: &Model, task: &Task) -> Evidence {
        let is_meant = |node| match task.node {
            Some(owner) => model.groups.workers.is_one_program(owner, node),
            None => model.contract.is_under_test(node),
        };
        // A client goes on fetching after its application has got stuck, so errors count from its last commit on.
        let claims = model
            .external
            .claims
            .all()
            .filter(|claim| is_meant(claim.node) && claim.uncommitted(model).is_some());
        let last_commit = |claim: &Claim| {
            let commit = model
                .external
                .reads
                .committed
                .get(&(claim.group.clone(), claim.partition));
            commit.map_or(claim.since, |(_, at)| *at)
        };
        let since = claims.map(last_commit).min().unwrap_or_default();
        let failure = self.last_failure.clone().filter(|failure| failure.at >= since);
        let causes = Vec::from_iter(failure.into_iter().chain(self.causes.of_stall(scene, is_meant, since)));
        let cause = causes.first().map(|cause| format!("; {}", cause.text));
        Evidence::from(task.text.clone() + &cause.unwrap_or_default()).and(causes)
    }

    fn report_stall(&mut self, scene: &mut Scene<'_>, model: &Model, shape: &str, task: &Task) {
        let (mut evidence, last) = (self.explain(scene, model, task), last_progress(model));
        let idle = show_seconds(scene.at.time.since(last.unwrap_or_default().time));
        evidence.text += &format!("; nothing was delivered, committed or produced for {idle}");
        let text = "the last delivery, commit or output".to_owned();
        let evidence = evidence
            .and(last.map(|at| Line { at, text }))
            .because(scene.at, &task.text);
        self.has_stalled = true;
        self.blame(scene, Check::StalledConsumer, shape, evidence);
    }

    fn report_failure(&mut self, scene: &mut Scene<'_>, model: &Model, failure: &str) {
        let name = match model.contract.is_service(scene.node) {
            true => scene.name().to_string(),
            false => "the command".to_owned(),
        };
        let (mut lines, (suspect, records), at) = (failure.lines(), causes::last_records(scene, model), scene.at);
        let mut text = format!("{name} {}", lines.next().unwrap_or_default());
        text.extend(causes::error_line(lines.clone()).map(|line| format!(" after printing `{line}`")));
        text.extend(records.first().map(|record| format!("; {}", record.text)));
        let printed = lines.map(|line| Line {
            at,
            text: format!("{name} printed: {line}"),
        });
        let evidence = Evidence::from(text).and(records).and(printed);
        if !model.contract.restarting.contains(&scene.node) {
            return self.blame(scene, Check::CommandFailed, "a command failed", evidence);
        }
        self.had_faults = true;
        self.last_failure = Some(Line {
            at,
            text: evidence.text.clone(),
        });
        if let Some(mut evidence) = self.crash_loops.failed(scene, model, suspect, evidence) {
            evidence.text += &format!("; that happened {CRASHES} times in a row");
            self.blame(scene, Check::CrashLoop, SHAPE, evidence);
        }
    }

    fn blame(&mut self, scene: &mut Scene<'_>, check: Check, shape: &str, evidence: Evidence) {
        match self.host_lag() {
            Some(lag) => self.undecided = Some(format!("{lag}; that may be why {}", evidence.text)),
            None => scene.violation(check, shape, &Notes::default(), || evidence),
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
            self.unchecked.extend(notes.collect::<BTreeSet<_>>());
        }
        self.unchecked.extend(
            self.host_lag()
                .map(|lag| format!("the timing of clients, because {lag}")),
        );
        self.unchecked.push(super::UNSEEN.to_owned());
    }
}

/// When the programs last received, committed or produced something new.
fn last_progress(model: &Model) -> Option<At> {
    let (external, is_program) = (&model.external, |node| model.contract.is_under_test(node));
    let cursors = external.reads.cursors.iter().filter(|((node, _), _)| is_program(*node));
    let deliveries = cursors.filter_map(|(_, cursor)| Some(cursor.delivered?.1));
    let commits = external
        .reads
        .committed
        .iter()
        .filter(|((group, _), _)| external.claims.users(group).any(is_program));
    let outputs = external.pipelines.iter().filter_map(|pipeline| pipeline.last_output);
    deliveries.chain(commits.map(|(_, (_, at))| *at)).chain(outputs).max()
}
