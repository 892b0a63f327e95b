//! Causes related to broker disks: too little space, and ephemeral storage that is lost with its pod.

use reports::numbers::{size, time};
use sim_scenario::scenario::Scenario;

use super::CauseSearch;
use crate::cure::Cure;
use crate::disks::{Disk, Forecast, Logs, NEARLY_FULL};
use crate::kind::Kind;
use crate::layout::{is_ephemeral, is_only_on_ephemeral};
use crate::prerequisites::{PERSISTENT, PERSISTENT_PRICE, persistent_volumes, volumes_for};
use crate::results::{Harm, Subject};

impl CauseSearch<'_> {
    /// Returns the causes if disks explain the harm. These take precedence, since other cures assume that disks survive
    /// and have space.
    pub(super) fn disk_causes(self) -> Option<Vec<Cure>> {
        let scenario = self.scenario;
        let has_ephemeral = scenario.described.disks.iter().any(|disk| disk.ephemeral);
        match (self.failure.kind, &self.cell.subject) {
            (Kind::DiskFills, Subject::Topic(topic)) => Some(Vec::from_iter(filling_cause(scenario, topic))),
            (Kind::DiskFills, _) => Some(risks(scenario)),
            (Kind::EphemeralStorage, _) if has_ephemeral => Some(vec![ephemeral_cause()]),
            (Kind::PowerLoss, Subject::Topic(topic)) if is_only_on_ephemeral(scenario, topic) => {
                Some(vec![ephemeral_cause()])
            }
            // Disabling unclean elections would not help: the partition would wait for a leader that may return with an
            // empty disk.
            (Kind::LagAndCrash, _) if self.cell.has(Harm::Loss) && self.fails_ephemeral() => {
                Some(vec![ephemeral_cause()])
            }
            _ => None,
        }
    }

    fn fails_ephemeral(self) -> bool {
        let mut brokers = self.failure.domain.brokers.iter();
        brokers.any(|broker| is_ephemeral(self.scenario, *broker))
    }
}

fn ephemeral_cause() -> Cure {
    let text =
        "ephemeral storage: a broker loses its data with its pod or container, and all is lost if those go together";
    Cure::cause("storage", text)
        .with(PERSISTENT, [persistent_volumes()])
        .price(PERSISTENT_PRICE)
}

fn filling_cause(scenario: &Scenario, topic: &str) -> Option<Cure> {
    let forecast = Forecast::of(scenario);
    let disk = forecast.fullest()?;
    let kept = amount(forecast.peak(disk));
    let when = match (forecast.time_to_fill(disk), disk.used) {
        (Some(seconds), Some(_)) => format!("in about {}", time(seconds * 1e3)),
        (Some(seconds), None) => format!("from empty in about {}", time(seconds * 1e3)),
        (None, _) => "before retention.bytes is reached".to_owned(),
    };
    let text = format!(
        "retention keeps {kept} on broker {}, whose disk of {} fills {when}",
        disk.broker,
        bytes(disk.size)
    );
    let cause = Cure::cause("disk", text).graded(forecast.speed(disk));
    let Some(budget) = forecast.budget_per_replica() else {
        return Some(by_larger_volumes(cause, &forecast));
    };
    let logs = forecast.logs.iter().find(|logs| logs.topic == topic)?;
    let (retention, segment) = logs.limits_within(budget)?;
    let mut values = Vec::new();
    if logs.config.retention_bytes.get() != Some(retention) {
        values.push(("retention.bytes", retention));
    }
    if segment < logs.config.segment_bytes {
        values.push(("segment.bytes", segment));
    }
    let cure = cause.on_topic(topic, &values);
    Some(cure.price(retention_price(logs, retention as f64)))
}

fn retention_price(logs: &Logs, retention: f64) -> String {
    let span = |held: f64| {
        if held.is_infinite() {
            "everything".to_owned()
        } else if logs.rate > 0.0 {
            time(held / logs.rate * 1e3)
        } else {
            bytes(held)
        }
    };
    if retention >= logs.retained() {
        return "more segment files".to_owned();
    }
    format!(
        "a partition keeps {} of records instead of {}, and the rest is deleted for good; larger volumes keep more",
        span(retention),
        span(logs.retained())
    )
}

fn by_larger_volumes(cause: Cure, forecast: &Forecast) -> Cure {
    let peak = forecast
        .disks
        .iter()
        .map(|disk| forecast.peak(disk))
        .fold(0.0, f64::max);
    if peak.is_infinite() {
        return Cure::advise(
            cause,
            "No volume is large enough: limit the retention, and enlarge the volumes.",
        );
    }
    let (change, step) = volumes_for(peak);
    cause.with(change, [step]).price("disk space")
}

/// The risks to the disks when no trial has shown them filling up.
fn risks(scenario: &Scenario) -> Vec<Cure> {
    let mut risks = Vec::new();
    for disk in scenario.described.disks.iter().filter(|disk| disk.offline) {
        let broker = disk.broker;
        let text = format!("broker {broker} has an offline log directory");
        let cause = Cure::cause(&format!("broker {broker}: log.dirs"), text);
        risks.push(Cure::advise(
            cause,
            "Repair or replace that disk, and restart the broker.",
        ));
    }
    let forecast = Forecast::of(scenario);
    for disk in &forecast.disks {
        if disk.usage() >= NEARLY_FULL {
            let (broker, percent) = (disk.broker, disk.usage() * 100.0);
            let text = format!("the disk of broker {broker} is {percent:.0} % full");
            // Usage varies from day to day, so grade it in steps of 5 % to keep baseline comparisons stable.
            let cause = Cure::cause(&format!("broker {broker}: usage"), text).graded(percent as u64 / 5);
            risks.push(Cure::advise(
                cause,
                "Enlarge the volume, or lower the retention, before you move replicas to it.",
            ));
        }
    }
    let share = |disk: &Disk| forecast.allowed(disk) / disk.size;
    if let Some(disk) = forecast.disks.iter().rev().max_by(|a, b| share(a).total_cmp(&share(b)))
        && share(disk) >= NEARLY_FULL
        && (share(disk).is_finite() || !forecast.fills(disk))
    {
        let text = format!(
            "retention allows {} on broker {}, whose disk has {}",
            amount(forecast.allowed(disk)),
            disk.broker,
            bytes(disk.size)
        );
        risks.push(Cure::advise(
            Cure::cause("disk", text),
            "Enlarge the volumes, or lower the retention.",
        ));
    }
    risks
}

fn amount(kept: f64) -> String {
    if kept.is_finite() {
        bytes(kept)
    } else {
        "every record".to_owned()
    }
}

fn bytes(bytes: f64) -> String {
    size(bytes as u64)
}
