//! `trial explain`: what a name means, what its keys are with their defaults and units, how it is written, and what is
//! allowed when.
//!
//! The texts come from the definitions of the checks, quirks, faults, keys, settings and scenarios. Only Kafka's terms
//! and the labels of tables are defined here.

mod absent;
mod concepts;
mod findings;
mod glossary;
mod keys;
mod labels;
mod libraries;
mod printed;
#[cfg(test)]
mod reference;
mod results;
mod scenarios;
mod search;
mod settings;
mod spelling;
#[cfg(test)]
mod tests;

use broker_core::config::{Library, Quirks};
use reports::record_counts::Count;
use sim_events::checks::{Check, Clause, Weakness};
use sim_runner::follow;
use sim_runner::load::shipped;
use sim_scenario::nearest::nearest;
use sim_scenario::scenario::keys::ALIASES;

use super::columns::columns;
use super::exit::Exit;
use super::explain_topics;
use super::printer::Printer;

/// Search terms that lead to `[security]`.
const SECURITY_TERMS: [&str; 8] = [
    "tls",
    "ssl",
    "mtls",
    "sasl",
    "scram",
    "oauth",
    "authentication",
    "encryption",
];

/// Explains what a name means. One name may mean several things.
pub fn explain(name: &str) -> Exit {
    let mut printer = Printer::new(false, false);
    match explanation(name) {
        Ok(text) => {
            printer.say(text);
            printer.end(Exit::AsExpected)
        }
        Err(hint) => {
            printer.report(format!("error: nothing is called `{name}`\n  hint: {hint}"));
            printer.end(Exit::Usage)
        }
    }
}

/// The explanation of `name`, or a hint if the name is unknown.
fn explanation(name: &str) -> Result<String, String> {
    let mut texts = meanings_of(name);
    texts.extend(labels::command(name));
    if texts.is_empty() {
        texts = meanings_of_printed(name);
    }
    texts.extend(findings::cause(name));
    // Nearly any everyday word is a setting of some client library, so also search for related names if nothing else
    // matched.
    if texts.len() == libraries::named(name).len() && !Library::NAMES.contains(&name) {
        if texts.is_empty() {
            texts = libraries::unmodelled(name);
        }
        let near_name = nearest(name, names());
        let others = names().filter(|other| *other != name);
        texts.extend(search::related(name, near_name, others, meanings_of));
    }
    if texts.is_empty() {
        concepts::within(name).ok_or_else(|| unknown(name))
    } else {
        Ok(texts.join("\n"))
    }
}

/// Explains the names within a longer text, such as a phrase copied from Trial's output.
fn meanings_of_printed(text: &str) -> Vec<String> {
    let phrases = printed::phrases(text);
    let signature = printed::signature(text);
    let respelled = |phrase: &String| {
        let lower = phrase.to_lowercase();
        let joined = [".", "_", "-"].map(|separator| lower.replace([' ', '-', '_', '.'], separator));
        let mut spellings = [phrase.clone(), lower].into_iter().chain(joined);
        spellings.find_map(|name| meanings_of(&name).into_iter().next())
    };
    // A signature's explanation already covers the word before its colon, unless that word is a check.
    let is_explained = signature.is_some() && phrases.first().is_some_and(|first| Check::from_name(first).is_none());
    let meanings = phrases.iter().skip(is_explained.into()).filter_map(respelled);
    signature.into_iter().chain(meanings).collect()
}

/// Everything that is called `name`, from the most common meaning to the rarest.
fn meanings_of(name: &str) -> Vec<String> {
    #[cfg(test)]
    shipped::install(sim::SHIPPED);
    // Accept the singular too.
    let name = if name == "measure" { "measures" } else { name };
    let aliased = ALIASES.iter().find(|(alias, _)| *alias == name);
    let name = aliased.map_or(name, |(_, key)| *key);
    let mut texts = Vec::new();
    texts.extend(glossary::named(name));
    texts.extend(concepts::named(name));
    texts.extend(absent::named(name));
    texts.extend(explain_topics::verdict(name));
    texts.extend(Count::from_name(name).map(findings::count));
    texts.extend((name == "counts").then(findings::counts));
    texts.extend(Check::from_name(name).map(findings::check));
    let is_match = |weakness: &Weakness| name == "weaknesses" || name == weakness.name();
    texts.extend(Weakness::ALL.iter().copied().filter(is_match).map(findings::weakness));
    texts.extend(findings::clause(name));
    texts.extend(findings::quirk(name));
    texts.extend(findings::covered(name));
    texts.extend(labels::named(name));
    texts.extend(results::result(name));
    texts.extend(keys::named(name));
    if SECURITY_TERMS.iter().any(|term| term.eq_ignore_ascii_case(name)) {
        texts.extend(keys::named("security"));
    }
    if ["authorization", "acl"]
        .iter()
        .any(|term| term.eq_ignore_ascii_case(name))
    {
        texts.extend(keys::named("authorizer"));
    }
    if name.eq_ignore_ascii_case("group configuration") {
        texts.extend(keys::named("groups"));
    }
    texts.extend(settings::named(name));
    texts.extend(explain_topics::of(name));
    if matches!(name, "absent" | "limits") {
        texts.push(absent::all());
    }
    if name == "follow" {
        let title = "follow: what `trial replay FILE --seed N --follow WHAT` prints";
        texts.push(columns(title, follow::FORMS));
    }
    texts.extend(results::case(name));
    texts.extend(scenarios::named(name));
    texts.extend(libraries::named(name));
    texts
}

fn names() -> impl Iterator<Item = &'static str> {
    #[cfg(test)]
    shipped::install(sim::SHIPPED);
    let topics = explain_topics::NAMES
        .iter()
        .copied()
        .chain(["counts", "follow", "weaknesses"]);
    let checks = Count::ALL.iter().map(|count| count.key()).chain(Check::names());
    let quirks = Quirks::ALL.iter().map(|(name, _)| *name);
    let shipped = shipped::all().iter().map(|(name, _)| *name);
    let keys = keys::names();
    let settings = settings::names();
    topics
        .chain(checks)
        .chain(Clause::ALL.iter().map(|clause| clause.name()))
        .chain(Weakness::NAMES.iter().copied())
        .chain(quirks)
        .chain(keys)
        .chain(settings)
        .chain(libraries::names())
        .chain(shipped)
        .chain(absent::names())
        .chain(glossary::names())
        .chain(labels::names())
        .chain(concepts::names())
        .chain(results::names())
}

fn unknown(name: &str) -> String {
    let short = shipped::all().iter().map(|(name, _)| scenarios::last_part(name));
    match nearest(name, names().chain(short)).filter(|_| !name.is_empty()) {
        Some(near) => format!("did you mean `{near}`?"),
        None => "`trial list` lists checks, quirks, faults and scenarios; `trial explain scenario` the keys of a \
                 scenario file; `trial explain absent` the Kafka features that Trial does not have"
            .to_owned(),
    }
}
