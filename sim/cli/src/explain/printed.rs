//! Text that a user has copied from Trial's output, such as `forbid: lost`, `acks=1` or `39 lost, as expected`.

use reports::requirements::Kind;
use sim_events::checks::Check;
use sim_runner::trial::outcome::Signature;

const UNITS: [&str; 5] = ["ms", "s", "min", "h", "%"];

/// Says what a failure with this signature means.
pub fn signature(text: &str) -> Option<String> {
    let meaning = match Signature::from(with_ids(text)) {
        Signature::Count(Kind::AtMost, _) | Signature::AtMost(_) => {
            "A trial had more of these than the scenario's `at_most` permits."
        }
        Signature::Count(Kind::AtLeast, _) | Signature::AtLeast(_) => {
            "A trial had fewer of these than the scenario's `at_least` requires."
        }
        Signature::Count(Kind::Expect, _) => "A trial had such records, which the scenario's `expect` asks for.",
        Signature::Count(..) => "A trial had such records, and the scenario's `forbid` rules them out.",
        Signature::Finding(_, category) if category.is_empty() => return None,
        Signature::Finding(..) => "The check before the colon was violated, in the way that the rest describes.",
        Signature::Measure(_) => "A trial missed the bound of this entry in the scenario's `measures`.",
        Signature::Inconclusive(_) => "A trial could not be judged, for the reason after the colon.",
        Signature::Internal(_) => "Trial itself failed, at this place in its code.",
        _ => return None,
    };
    Some(format!("{text} (signature)\n  {meaning}\n"))
}

/// Replaces check titles with ids: a printed signature has a check's id and name, but a stored one has only the id.
fn with_ids(signature: &str) -> String {
    let parts = signature.split(": ").map(|part| {
        let check = Check::ALL.iter().find(|check| check.title() == part);
        check.map_or(part, |check| check.id())
    });
    Vec::from_iter(parts).join(": ")
}

/// The phrases of `text` that may be names, without their numbers, values and arguments.
pub fn phrases(text: &str) -> Vec<String> {
    let phrase = |part: &str| {
        let name = part.split(['=', '(']).next().unwrap_or(part);
        let words = Vec::from_iter(name.split_whitespace());
        let is_number = |index: usize| words[index].starts_with(|c: char| c.is_ascii_digit());
        let is_unit = |index: usize| index > 0 && is_number(index - 1) && UNITS.contains(&words[index]);
        let kept = (0..words.len()).filter(|index| !is_number(*index) && !is_unit(*index));
        Vec::from_iter(kept.map(|index| words[index])).join(" ")
    };
    // Strip the `FAILED: ` prefix of an outcome, so that it is not mistaken for the count `failed`.
    let text = with_ids(text.trim_start_matches("FAILED: "));
    let parts = text.split([':', ';']).flat_map(|part| part.split(", "));
    parts.map(phrase).filter(|phrase| !phrase.is_empty()).collect()
}
