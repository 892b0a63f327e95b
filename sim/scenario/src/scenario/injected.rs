//! Faults that are injected while a trial runs.

use core::time::Duration;

use toml::de::{DeTable, DeValue};

use super::{Scenario, faults};
use crate::faults::reassign::{Plan, Reassign};
use crate::faults::registry::{FAULT, NAMES, REGISTRY};
use crate::faults::{FaultContext, FaultPlan, PlannedFault};
use crate::nearest::nearest;
use crate::toml_file::keys::Type;
use crate::toml_file::reader::{MAX_DURATION, Notes, Table};
use crate::toml_file::writer::quoted;

/// The maximum number of faults that one text may expand to.
const MAX_FAULTS: usize = 1_000;
/// The maximum length of the text, in bytes.
const MAX_LENGTH: usize = 16 << 10;

const FORMS: &str = "write `kill leader of orders/0 for 5s`, or the keys of a `[[faults]]` table: \
                     `kill = \"broker 1\", for = \"5s\"`";

/// Parses a fault to inject now. The returned plan is sorted by time, and its times are relative to now.
///
/// `text` is either the keys of one `[[faults]]` table, on separate lines or separated by commas, or `KIND TARGET [for
/// DURATION]`. It may name topics and groups that the scenario does not declare, since real clients create them.
pub fn parse_fault(scenario: &Scenario, text: &str) -> Result<FaultPlan, String> {
    if text.len() > MAX_LENGTH {
        return Err(format!("a fault has at most {MAX_LENGTH} bytes; send one at a time"));
    }
    let planned = read(&long_form(text.trim())?)?;
    let fault_context = FaultContext {
        duration: Duration::MAX,
        has_real_clients: true,
        ..scenario.surroundings(&[])
    };
    if let Some(error) = planned.validation_errors(&fault_context).first() {
        return Err(format!("{}; {}", error.message, error.hint));
    }
    if matches!(
        planned.fault.of_kind(),
        Some(Reassign {
            plan: Plan::File(_),
            ..
        })
    ) {
        return Err("a running trial reads no files; write the plan as `partitions`, or use Kafka's tool".to_owned());
    }
    if planned.timing.every.is_some() && planned.timing.times.is_none() {
        return Err("the fault would repeat for ever; add `times = 10`".to_owned());
    }
    let occurrences = planned.occurrences(Duration::MAX).into_iter();
    let mut plan: FaultPlan = occurrences
        .flat_map(|one| one.fault.series(one.at, &fault_context).unwrap_or_else(|| vec![one]))
        .take(MAX_FAULTS + 1)
        .collect();
    if plan.len() > MAX_FAULTS {
        return Err("this is more than 1,000 faults; lower `times`".to_owned());
    }
    if plan.iter().any(|one| one.until.unwrap_or(one.at) > MAX_DURATION) {
        return Err("the fault would end more than 365 days from now; use shorter times".to_owned());
    }
    plan.sort_by_key(|one| one.at);
    Ok(plan)
}

/// Turns `KIND TARGET [for DURATION]` into TOML, and leaves TOML as it is.
fn long_form(text: &str) -> Result<String, String> {
    if text.is_empty() {
        return Err(format!("no fault is given; {FORMS}"));
    }
    if text.contains('=') {
        return Ok(text.to_owned());
    }
    let words: Vec<&str> = text.split_whitespace().collect();
    let (kind, rest) = words.split_first().expect("the trimmed text is not empty");
    let Some(entry) = REGISTRY.iter().find(|entry| entry.key.name == *kind) else {
        return Err(match nearest(kind, NAMES.iter().copied()) {
            Some(near) => format!("unknown fault `{kind}`; did you mean `{near}`?"),
            None => format!("unknown fault `{kind}`; the faults are {}", NAMES.join(", ")),
        });
    };
    if let (Type::Whole(..), [number]) = (entry.key.takes, rest) {
        return Ok(format!("{kind} = {number}"));
    }
    if !matches!(entry.key.takes, Type::Target | Type::String) {
        let example = entry.examples[0];
        return Err(format!("`{kind}` has no short form; write `{kind} = {example}`"));
    }
    let (target, length) = match rest.iter().rposition(|word| *word == "for") {
        Some(index) => (&rest[..index], Some(rest[index + 1..].join(" "))),
        None => (rest, None),
    };
    if target.is_empty() {
        let example = entry.examples[0].trim_matches('"');
        return Err(format!("`{kind}` needs a target; write `{kind} {example}`"));
    }
    let length = length.map_or(String::new(), |length| format!("for = {}", quoted(&length)));
    Ok(format!("{kind} = {}\n{length}", quoted(&target.join(" "))))
}

fn read(text: &str) -> Result<PlannedFault, String> {
    let inline = format!("{{ {} }}", text.trim_end_matches(','));
    let entries = match DeTable::parse(text) {
        Ok(document) => document.into_inner(),
        Err(error) => match DeValue::parse(&inline).map(toml::Spanned::into_inner) {
            Ok(DeValue::Table(entries)) => entries,
            // A single line is meant as an inline table, so report the error from parsing it as one. The error from
            // parsing it as a document would blame the first comma.
            Err(error) if !text.contains('\n') => return Err(not_toml(&error)),
            _ => return Err(not_toml(&error)),
        },
    };
    let notes = Notes::default();
    let table = Table::top(&notes, &entries, &FAULT);
    let planned = faults::read_at(&table, table.get("at").map_or(Some(Duration::ZERO), |at| at.duration()));
    match notes.finish().0.into_iter().next() {
        Some(problem) => Err(format!(
            "{}; {}",
            problem.message,
            problem.hint.as_deref().unwrap_or(FORMS)
        )),
        None => planned.ok_or_else(|| format!("this is not a fault; {FORMS}")),
    }
}

fn not_toml(error: &toml::de::Error) -> String {
    let reason = error.message().trim().replace('\n', ", ");
    format!("the fault is not valid TOML ({reason}); {FORMS}")
}
