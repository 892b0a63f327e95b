//! Validates the subjects and times of measures.

use super::{Validator, nearest, show_duration};
use crate::scenario::measures::{Measure, SubjectKind};

impl Validator<'_> {
    pub(super) fn measures(&mut self) {
        for (index, measure) in self.scenario.measures.iter().enumerate() {
            let path = format!("measures.{index}");
            self.measured_names(&path, measure);
            self.measured_time(&path, measure);
        }
    }

    fn measured_names(&mut self, path: &str, measure: &Measure) {
        let scenario = self.scenario;
        let Some(of) = &measure.of else { return };
        let topics = scenario.topics.iter().map(|topic| topic.name.as_str());
        let groups = scenario.workers.iter().map(|group| group.group.as_str());
        let producers = scenario.producers.iter().map(|group| group.name.as_str());
        let consumers = scenario.consumers.iter().map(|group| group.name.as_str());
        let workers = scenario.workers.iter().map(|group| group.name.as_str());
        let brokers: Vec<String> = scenario.cluster.ids().iter().map(|id| format!("broker {id}")).collect();
        let programs = self.user_programs.iter().map(|(name, _)| name.as_str());
        let programs = programs.chain(scenario.programs.iter().map(|group| group.name.as_str()));
        let (what, known): (_, Vec<&str>) = match measure.quantity.subject_kind() {
            SubjectKind::Topic => ("topic has", topics.collect()),
            SubjectKind::Programs => (
                "programs have",
                producers.chain(consumers).chain(workers).chain(programs).collect(),
            ),
            SubjectKind::ProgramsOrTopic => (
                "programs and no topic have",
                producers
                    .chain(consumers)
                    .chain(workers)
                    .chain(programs)
                    .chain(topics)
                    .collect(),
            ),
            SubjectKind::Readers => (
                "consumer group or consumers have",
                groups.chain(consumers).chain(programs).collect(),
            ),
            SubjectKind::Group => ("consumer group has", groups.collect()),
            SubjectKind::Broker => ("broker has", brokers.iter().map(String::as_str).collect()),
        };
        // Programs choose their group names at run time, and real clients their topic names, so these cannot be
        // validated here. If the name never appears during the trial, the measure is missed.
        let is_named_at_run_time = match measure.quantity.subject_kind() {
            SubjectKind::Readers | SubjectKind::Group => {
                !self.user_programs.is_empty() || scenario.admits_real_clients()
            }
            SubjectKind::Topic | SubjectKind::ProgramsOrTopic => scenario.admits_real_clients(),
            SubjectKind::Programs | SubjectKind::Broker => false,
        };
        if is_named_at_run_time || known.contains(&of.as_str()) {
            return;
        }
        let hint = match nearest(of, known.iter().copied()) {
            Some(near) => format!("did you mean `{}({near})`?", measure.quantity.name()),
            None if known.is_empty() => "the scenario has none".to_owned(),
            None => format!("there are: {}", known.join(", ")),
        };
        self.add(&format!("{path}.that"), format!("no {what} the name `{of}`"), hint);
    }

    fn measured_time(&mut self, path: &str, measure: &Measure) {
        let (duration, settle) = (self.scenario.duration, self.scenario.settle);
        if measure.from > duration {
            let key = if measure.until == Some(measure.from) {
                "at"
            } else {
                "from"
            };
            self.add(
                &format!("{path}.{key}"),
                format!(
                    "a trial may be over by {}: load and faults last {}",
                    show_duration(measure.from),
                    show_duration(duration)
                ),
                "measure earlier, or raise `duration`",
            );
        }
        let period = measure.end(duration).saturating_sub(measure.from);
        if measure.within().is_none() && measure.sustained.is_some_and(|sustained| sustained >= period) {
            self.add(
                &format!("{path}.for"),
                format!(
                    "this bound cannot be missed: the measured period is only {}",
                    show_duration(period)
                ),
                "shorten `for`, or measure for longer",
            );
        }
        if let Some(until) = measure
            .until
            .filter(|until| measure.from <= duration && *until > duration + settle)
        {
            self.add(
                &format!("{path}.until"),
                format!("no trial lasts until {}", show_duration(until)),
                format!(
                    "at most `duration` and `settle` together, {}",
                    show_duration(duration + settle)
                ),
            );
        }
    }
}
