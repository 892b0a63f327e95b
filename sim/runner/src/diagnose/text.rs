//! Formats the results of shrinking and of `why` for a terminal.

use reports::diagnosis::{FailureRate, PartKind, PartRemoval, Shrunk, Size, Why};
use reports::escape::terminal;
use reports::numbers::{counted, thousands};

/// The width of a bar in the plot at probability 1, in characters.
const BAR: f64 = 30.0;

/// Formats the shrunk scenario, and its size before and after shrinking.
pub fn shrunk(shrunk: &Shrunk) -> String {
    let row = |name: &str, size: Size| {
        let [faults, records, events] = [size.faults, size.records, size.events].map(thousands);
        format!(
            "{name:<8} {faults:>6} {records:>9} {events:>10} {:>9.1} s",
            size.sim_seconds
        )
    };
    let mut lines: Vec<String> = shrunk.scenario.lines().map(str::to_owned).collect();
    lines.extend([
        String::new(),
        format!(
            "{:<8} {:>6} {:>9} {:>10} {:>11}",
            "", "faults", "records", "events", "sim time"
        ),
        row("original", shrunk.before),
        row("shrunk", shrunk.after),
    ]);
    let trials = counted(shrunk.trials, "trial");
    lines.push(match shrunk.is_minimal {
        true => format!("{trials}; no single fault can be removed"),
        false => format!("the budget ended after {trials}, so it may shrink further"),
    });
    join(&lines)
}

/// Lists what shrinking removed, as an introduction to the output of `why` on the shrunk trial.
pub fn removed(shrunk: &Shrunk) -> String {
    let (before, after) = (shrunk.before, shrunk.after);
    let mut lines = vec![format!(
        "shrunk from {} to {}, and from {} to {}; what follows is about the shrunk trial",
        before.faults,
        counted(after.faults, "fault"),
        thousands(before.events),
        counted(after.events, "event")
    )];
    let removed = shrunk
        .parts
        .iter()
        .filter(|one| !one.is_kept && one.part.kind != PartKind::Setting);
    lines.extend(removed.map(|one| format!("  removed  {}", one.part.text)));
    join(&lines).trim_end().to_owned()
}

/// Formats which parts the failure needs, its probability over time, and the events at which that jumps.
pub fn why(why: &Why) -> String {
    let mut lines = vec![format!("with fresh randomness, {} reruns fail", of(why.baseline))];
    if why.baseline.failed == 0 {
        lines.push("the failure depends on rare timing, so a part may only seem needed; raise the reruns".to_owned());
    }
    let (needed, mut others): (Vec<&PartRemoval>, Vec<&PartRemoval>) =
        why.parts.iter().partition(|need| need.is_needed);
    let is_fault = |need: &PartRemoval| need.part.kind == PartKind::Fault;
    lines.push(String::new());
    lines.push(match needed.first() {
        Some(need) => format!("needed (without it, {} trials fail):", of(need.without)),
        None => "no single fault or setting is needed".to_owned(),
    });
    lines.extend(needed.iter().copied().map(part));
    if !needed.iter().any(|need| is_fault(need)) && others.iter().filter(|need| is_fault(need)).count() > 1 {
        lines.push("no single fault is needed, because the others can cause such a failure too:".to_owned());
        lines.extend(others.extract_if(.., |need| is_fault(need)).map(part));
    }
    let (settings, others): (Vec<&PartRemoval>, Vec<&PartRemoval>) =
        others.into_iter().partition(|need| need.part.kind == PartKind::Setting);
    if !others.is_empty() || !settings.is_empty() {
        lines.push("not needed (it fails without it too):".to_owned());
    }
    lines.extend(others.into_iter().map(part));
    if !settings.is_empty() {
        lines.push(format!("  {}", counted(settings.len() as u64, "other setting")));
    }

    lines.push(String::new());
    lines.push("chance of the failure from each moment, if every later fault occurs in half of the reruns:".to_owned());
    for (index, moment) in why.timeline.iter().enumerate() {
        let jump = why.jumps.iter().find(|jump| jump.to == *moment);
        let is_edge = jump.is_some() || why.jumps.iter().any(|jump| jump.from == *moment);
        if !is_edge && index > 0 && why.timeline[index - 1].chance == moment.chance {
            continue;
        }
        let events = jump.into_iter().flat_map(|jump| &jump.events);
        lines.extend(events.map(|event| format!("{:>20} {event}", "↓")));
        let share = moment.chance.share();
        let bar = "█".repeat((share * BAR).round() as usize);
        lines.push(format!("{:>9.3} s {:>4.0} % {bar}", moment.seconds, share * 100.0));
    }
    join(&lines)
}

fn part(need: &PartRemoval) -> String {
    let kind = match need.part.kind {
        PartKind::Fault => "fault",
        PartKind::Setting => "setting",
        PartKind::Quirk => "quirk",
    };
    format!("  {kind:<8} {}", need.part.text)
}

fn of(chance: FailureRate) -> String {
    format!("{} of {}", chance.failed, chance.trials)
}

fn join(lines: &[String]) -> String {
    lines.iter().map(|line| terminal(line.trim_end()) + "\n").collect()
}
