//! The text of a scenario that includes a user's file, and adds a standard failure after that file's own faults.

use core::time::Duration;
use std::collections::BTreeSet;

use sim_scenario::faults::slow_program::SlowProgram;
use sim_scenario::faults::{PlannedFault, Target};
use sim_scenario::scenario::{self, Scenario};
use sim_scenario::toml_file::writer::{duration, text, texts};

use crate::failure::Failure;
use crate::faults::Script;
use crate::kind::Kind;
use crate::layout::Domain;
use crate::timing::has_short_retention;

/// The cluster gets this long to recover from the file's own faults, and from the added ones.
const CALM: Duration = Duration::from_secs(20);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Variant {
    pub kind: Kind,
    /// `the leader of orders/0 crashes`
    pub title: String,
    /// Keys that lift the requirements which the file itself does not keep in this failure.
    waivers: String,
    body: String,
}

impl Variant {
    /// `None` if the failure does not apply. It is timed for `weakened`, whose timeouts and commits it must outlast.
    pub fn new(original: &Scenario, weakened: &Scenario, kind: Kind, aim: &Target) -> Option<Variant> {
        let mut failure = Failure::of(kind);
        if let Target::Zone(zone) = aim {
            failure.domain = Domain::zone(&original.cluster, zone);
        }
        let own_end = original
            .faults
            .iter()
            .map(|fault| fault.until.unwrap_or(fault.at))
            .max();
        let start = own_end.unwrap_or(original.warm_up) + CALM;
        let start = Duration::from_secs(start.as_secs());
        let script = Script::aimed(&failure, aim.clone(), weakened, start, &BTreeSet::new());
        if script.faults.is_empty() {
            return None;
        }
        let end = Duration::from_secs((script.end + CALM).as_secs()).max(original.duration);
        let mut body = String::new();
        if end > original.duration {
            body += &format!("duration = {}\n", duration(end));
        }
        // A real failure can come at any point between two of a broker's checks.
        if kind == Kind::ConsumerHang && weakened.topics.iter().any(has_short_retention) {
            body += "cluster.config.\"log.retention.check.interval.ms\" = 10000\n";
        }
        for producers in &original.producers {
            if producers.stop.is_some_and(|stop| stop < end) {
                body += &format!(
                    "\n[[producers]]\nname = {}\nstop = {}\n",
                    text(&producers.name),
                    duration(end)
                );
            }
        }
        for workers in &original.workers {
            let is_slowed = |planned: &PlannedFault| {
                let slowed = planned.fault.of_kind::<SlowProgram>().map(|slow| &slow.0);
                matches!(slowed, Some(Target::Client(member)) if member.split('/').next() == Some(&workers.name))
            };
            // A handler that takes no time would never have a record in progress.
            if workers.processing.is_zero() && script.faults.iter().any(is_slowed) {
                body += &format!("\n[[workers]]\nname = {}\nprocessing = \"1ms\"\n", text(&workers.name));
            }
        }
        for planned in &script.faults {
            body += &format!("\n{}", scenario::write_fault(planned).concise_item());
        }
        let who = match aim {
            _ if kind == Kind::LostResponses || kind.hits_consumers() => failure.target(),
            Target::LeaderOf(..) if kind.has_lagging_followers() => format!("followers lag, and the {aim}"),
            Target::LeaderOf(..) => format!("the {aim}"),
            _ => aim.to_string(),
        };
        Some(Variant {
            kind,
            title: format!("{who} {}", kind.verb()),
            waivers: String::new(),
            body,
        })
    }

    /// The same with another `forbid`, or without measures.
    pub fn waiving(&self, forbid: Option<&[String]>, drops_measures: bool) -> Variant {
        let mut waivers = String::new();
        if let Some(forbid) = forbid {
            waivers += &format!(
                "forbid = {}    # the others cannot hold in this failure\n",
                texts(forbid)
            );
        }
        if drops_measures {
            waivers += "measures = []    # their bounds are for other faults\n";
        }
        Variant {
            waivers,
            ..self.clone()
        }
    }

    pub fn text(&self, included: &str) -> String {
        let teaches = text(&format!("What happens when {}.", self.title));
        format!(
            "include = {}\nteaches = {teaches}\n{}{}",
            text(included),
            self.waivers,
            self.body
        )
    }
}
