//! Combines the findings of the checks with the scenario's expectations into a verdict.

use reports::record::Measured;
use reports::record_counts::{Count, RecordCounts};
use reports::requirements::Kind;
use sim_events::checks::{Check, Finding, Findings, Ruling, Word};
use sim_events::history::SimTime;
use sim_scenario::scenario::{Expectation, Scenario};

use super::limits::{LimitInputs, amount, misses};
use super::signature::Signature;

/// The result of a trial's checks, regardless of what its scenario expects.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// No check was violated.
    Pass,
    /// At least one check was violated.
    Violation {
        /// The [signature](sim_events::checks::Finding::signature) of the earliest violation.
        signature: String,
    },
    /// The trial could not be judged, usually because it hit a limit.
    Inconclusive {
        /// The reason why there is no verdict.
        reason: String,
    },
}

impl Verdict {
    /// Derives the verdict from the findings. A violation takes precedence over `undecided`, since it stands even if
    /// the trial ended early.
    pub(crate) fn of(findings: &Findings, undecided: Option<String>) -> Verdict {
        if let Some(reason) = sim_check::model_defect(findings) {
            return Verdict::Inconclusive { reason };
        }
        let violations = findings
            .kept()
            .iter()
            .filter(|finding| finding.ruling == Ruling::Violation);
        match (violations.min_by_key(|finding| finding_order(finding)), undecided) {
            (Some(first), _) => Verdict::Violation {
                signature: first.signature(),
            },
            (None, Some(reason)) => Verdict::Inconclusive { reason },
            (None, None) => Verdict::Pass,
        }
    }
}

/// The sort key for findings: earliest first, since that is nearest to the cause, and within one event the more severe
/// check first.
pub(super) fn finding_order(finding: &Finding) -> (SimTime, u64, Check) {
    (finding.at.time, finding.at.step, finding.check)
}

/// The result of a trial relative to what its scenario expects.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Judgement {
    /// The verdict, as it appears in `--json` and stored results.
    pub word: Word,
    /// The signature of the earliest finding that decides the verdict, or the reason that there is no verdict. Failures
    /// with the same cause have the same signature.
    pub signature: Option<String>,
    /// The structured form of `signature`.
    #[doc(hidden)]
    pub cause: Option<Signature>,
    /// One sentence about what happened; may be empty.
    pub evidence: String,
    /// The expected anomalies that the trial showed.
    pub found: Vec<&'static str>,
}

impl Judgement {
    /// Judges a trial of `scenario` whose measures have the values `measured`. Record counts are not taken into
    /// account.
    #[must_use]
    pub fn of(scenario: &Scenario, findings: &Findings, verdict: &Verdict, measured: &[Measured]) -> Judgement {
        let seen = LimitInputs {
            findings,
            measured,
            counts: &RecordCounts::default(),
            is_cut_off: false,
        };
        Judgement::ignoring_accepted(scenario, seen, verdict, |_| false)
    }

    /// Like [`Judgement::of`], but also uses record counts. Findings for which `is_accepted` holds do not fail the
    /// trial.
    pub(in crate::trial) fn ignoring_accepted(
        scenario: &Scenario,
        seen: LimitInputs<'_>,
        verdict: &Verdict,
        is_accepted: fn(&Finding) -> bool,
    ) -> Judgement {
        let findings = seen.findings;
        let expected = scenario.expect.names();
        let is_expected = |check: Check| expected.iter().any(|name| name == check.id());
        let is_found = |check: Check| findings.found(check) > 0;
        let found = Check::ALL.iter().copied();
        let found = found.filter(|check| is_expected(*check) && is_found(*check));
        let mut counts = Vec::from_iter(expected.iter().filter_map(|name| Count::from_name(name)));
        counts.retain(|count| amount(scenario, seen, *count).0.records > 0);
        let found = Vec::from_iter(found.map(Check::id).chain(counts.iter().map(|count| count.key())));
        if let Some(reason) = sim_check::model_defect(findings) {
            return Judgement::inconclusive(&reason, found);
        }
        let earliest = |predicate: &dyn Fn(&Finding) -> bool| {
            let matching = findings.kept().iter().filter(|finding| predicate(finding));
            matching.min_by_key(|finding| finding_order(finding))
        };
        if let Some(finding) = earliest(&|finding| Judgement::is_failed_by(scenario, finding) && !is_accepted(finding))
        {
            return Judgement::violation(scenario, finding, found);
        }
        // If a limit ended the trial early, what was observed still counts, but what is missing might yet have
        // happened.
        let is_complete = !matches!(verdict, Verdict::Inconclusive { .. });
        let misses = misses(scenario, seen, is_complete);
        if let Some((first, _)) = misses.first() {
            let evidence = Vec::from_iter(misses.iter().map(|(_, reason)| reason.as_str()));
            return Judgement::new(first.verdict(), Some(first.clone()), evidence.join("; "), found);
        }
        if let Verdict::Inconclusive { reason } = verdict {
            return Judgement::inconclusive(reason, found);
        }
        let shown = earliest(&|finding| is_expected(finding.check) && !matches!(finding.ruling, Ruling::Unknown(_)));
        if let Some(finding) = shown {
            return Judgement::by(Word::Found, finding, found);
        }
        if let Some(&count) = counts.first() {
            let evidence = seen.counts.sentence(count).unwrap_or_default();
            return Judgement::new(
                Word::Found,
                Some(Signature::Count(Kind::Expect, count)),
                evidence,
                found,
            );
        }
        let is_allowed = Check::ALL.iter().any(|check| findings.allowed(*check) > 0);
        let word = if is_allowed { Word::Allowed } else { Word::Pass };
        Judgement::new(word, None, String::new(), found)
    }

    /// Whether a finding fails a trial of `scenario`.
    #[doc(hidden)]
    #[must_use]
    pub fn is_failed_by(scenario: &Scenario, finding: &Finding) -> bool {
        let is_among = |names: &[String]| names.iter().any(|name| name == finding.check.id());
        match finding.ruling {
            Ruling::Violation => !matches!(&scenario.expect, Expectation::Finds(names) if is_among(names)),
            Ruling::Allowed(_) => is_among(&scenario.forbid),
            Ruling::Unknown(_) => false,
        }
    }

    pub(super) fn violation(scenario: &Scenario, finding: &Finding, found: Vec<&'static str>) -> Judgement {
        let mut judgement = Judgement::by(Word::Violation, finding, found);
        let is_forbidden = scenario.forbid.iter().any(|name| name == finding.check.id());
        if scenario.admits_real_clients() && may_be_on_purpose(finding.check) && !is_forbidden {
            let name = finding.check.name();
            judgement.evidence += &format!("; if this is on purpose, use `--allow {name}` or `allow = [\"{name}\"]`");
        }
        judgement
    }

    fn inconclusive(reason: &str, found: Vec<&'static str>) -> Judgement {
        // The text after the colon is specific to this seed, so it is left out of the signature.
        let (head, rest) = reason.split_once(": ").unwrap_or((reason, ""));
        let cause = Signature::Inconclusive(head.to_owned());
        Judgement::new(Word::Inconclusive, Some(cause), rest.to_owned(), found)
    }

    /// The judgement for an internal error in Trial itself.
    #[must_use]
    pub fn error(signature: String, evidence: String) -> Judgement {
        Judgement::new(Word::Error, Some(Signature::Internal(signature)), evidence, Vec::new())
    }

    pub(crate) fn new(word: Word, cause: Option<Signature>, evidence: String, found: Vec<&'static str>) -> Judgement {
        Judgement {
            word,
            signature: cause.as_ref().map(Signature::to_string),
            cause,
            evidence,
            found,
        }
    }

    /// The signature, if the trial did not come out as expected.
    #[doc(hidden)]
    pub fn failure(&self) -> Option<&Signature> {
        self.cause.as_ref().filter(|_| !self.word.is_as_expected())
    }

    /// Whether a failed self-check kept the trial from judging a user's programs.
    #[doc(hidden)]
    pub fn is_model_defect(&self) -> bool {
        matches!(&self.cause, Some(Signature::Inconclusive(reason)) if reason == sim_check::MODEL_DEFECT)
    }

    /// The verdict and the signature, for display.
    #[doc(hidden)]
    pub fn headline(&self) -> String {
        match (&self.cause, self.word) {
            (None, word) => word.to_string(),
            (Some(signature), Word::Inconclusive) => signature.to_string(),
            (Some(signature), word) => format!("{word}: {}", signature.readable()),
        }
    }

    fn by(word: Word, finding: &Finding, found: Vec<&'static str>) -> Judgement {
        let forbidden = match (word, &finding.ruling) {
            (Word::Violation, Ruling::Allowed(_)) => "; the contract allows it, and the scenario forbids it",
            _ => "",
        };
        let (time, step) = (finding.at.time, finding.at.step);
        let cause = Signature::Finding(finding.check, finding.shape.clone());
        let evidence = format!("{}{forbidden} (at {time}, step {step})", finding.evidence);
        Judgement::new(word, Some(cause), evidence, found)
    }
}

/// Whether Kafka permits what this check reports, so that a client, such as a test fixture, may do it deliberately.
/// Missing and duplicate outputs are excluded: allowing them would hide every later bug in a pipeline.
fn may_be_on_purpose(check: Check) -> bool {
    use Check as C;
    matches!(
        check,
        C::UndeliveredCommit | C::StaleOwnerCommit | C::OverlappingOwners | C::StalledConsumer | C::AbortedRead
    )
}

#[cfg(test)]
mod tests {
    use sim_events::history::At;
    use sim_scenario::scenario::parse::parse;

    use super::*;

    const EXPECTS_LOSS: &str = "expect = ['lost-write']";
    const EXPECTS_TWO: &str = "expect = ['duplicate']\nat_least = { duplicate = 2 }";
    const ONLY_DUPLICATES: &str = "expect = ['duplicate']\nforbid = ['lost-write']";
    const AT_MOST_ONE: &str = "at_most = { duplicate = 1 }";
    const AT_LEAST_TWO: &str = "at_least = { duplicate = 2 }";

    /// Test cases: scenario text, findings (in brackets if the contract allows them), why the trial ended early, and
    /// the expected verdict.
    const JUDGED: &[(&str, &str, &str, Word)] = &[
        ("", "", "", Word::Pass),
        ("", "[lost-write]", "", Word::Allowed),
        ("", "lost-write", "", Word::Violation),
        ("", "", "a limit", Word::Inconclusive),
        ("", "lost-write", "a limit", Word::Violation),
        // A check's descriptive name is equivalent to its id.
        ("forbid = [\"isr-member-lacks-committed\"]", "[R3]", "", Word::Violation),
        ("expect = [\"isr-member-lacks-committed\"]", "R3", "", Word::Found),
        ("expect = [\"isr-member-lacks-committed\"]", "R6", "", Word::Violation),
        ("at_most = { livelock = 1 }", "[L11] [L11]", "", Word::Missed),
        (EXPECTS_LOSS, "", "", Word::Pass),
        (EXPECTS_LOSS, "[duplicate]", "", Word::Allowed),
        (EXPECTS_LOSS, "lost-write", "", Word::Found),
        (EXPECTS_LOSS, "[lost-write] [duplicate]", "", Word::Found),
        (EXPECTS_LOSS, "lost-write duplicate", "", Word::Violation),
        (EXPECTS_LOSS, "[lost-write]", "a limit", Word::Inconclusive),
        ("forbid = [\"lost-write\"]", "[duplicate]", "", Word::Allowed),
        ("forbid = [\"lost-write\"]", "[lost-write]", "", Word::Violation),
        ("forbid = [\"lost-write\"]", "[lost-write]", "a limit", Word::Violation),
        (ONLY_DUPLICATES, "[duplicate] [lost-write]", "", Word::Violation),
        (ONLY_DUPLICATES, "[duplicate]", "", Word::Found),
        (AT_MOST_ONE, "[duplicate]", "", Word::Allowed),
        (AT_MOST_ONE, "[duplicate] [duplicate]", "", Word::Missed),
        (AT_MOST_ONE, "[duplicate] [duplicate]", "a limit", Word::Missed),
        (AT_MOST_ONE, "duplicate", "", Word::Violation),
        (AT_MOST_ONE, "duplicate [duplicate]", "", Word::Violation),
        (AT_LEAST_TWO, "[duplicate] [duplicate]", "", Word::Allowed),
        (AT_LEAST_TWO, "[duplicate]", "", Word::Missed),
        (AT_LEAST_TWO, "", "", Word::Missed),
        // The second duplicate might have occurred had the trial not ended early.
        (AT_LEAST_TWO, "[duplicate]", "a limit", Word::Inconclusive),
        ("at_least = { duplicate = 1 }", "lost-write", "", Word::Violation),
        (EXPECTS_TWO, "duplicate [duplicate]", "", Word::Found),
        (EXPECTS_TWO, "duplicate", "", Word::Missed),
    ];

    #[test]
    fn what_is_out_of_bounds_is_reported_with_its_numbers() {
        let text = "at_most = { duplicate = 1_000 }\nat_least = { lost-write = 1 }\ntopics = [{ name = \"orders\" }]";
        let scenario = parse("s", "s.toml", text).expect("a scenario").scenario;
        let mut findings = Findings::default();
        for _ in 0..1_001 {
            findings.add(finding_at(0, Check::Duplicate, Ruling::Allowed("a clause".to_owned())));
        }
        let judgement = Judgement::of(&scenario, &findings, &Verdict::Pass, &[]);
        assert_eq!(judgement.signature.as_deref(), Some("at_most: duplicate"));
        assert_eq!(
            judgement.evidence,
            "duplicate: 1,001 records, at most 1,000 wanted; lost-write: 0 records, at least 1 wanted"
        );
    }

    #[test]
    fn the_headline_is_the_earliest_finding_that_fails_the_trial() {
        let text = "expect = [\"duplicate\"]\ntopics = [{ name = \"orders\" }]";
        let scenario = parse("s", "s.toml", text).expect("a scenario").scenario;
        let mut findings = Findings::default();
        for (check, step) in [
            (Check::LostWrite, 9),
            (Check::R11, 5),
            (Check::R3, 5),
            (Check::Duplicate, 2),
        ] {
            findings.add(finding_at(step, check, Ruling::Violation));
        }
        let judgement = Judgement::of(&scenario, &findings, &Verdict::of(&findings, None), &[]);
        assert_eq!(judgement.signature.as_deref(), Some("R3: a shape"));
    }

    #[test]
    fn a_program_is_blamed_only_for_what_precedes_a_defect_of_the_model() {
        let scenario = parse("s", "s.toml", "topics = [{ name = 'orders' }]").unwrap().scenario;
        for (lost_at, word) in [(4, Word::Violation), (5, Word::Inconclusive), (6, Word::Inconclusive)] {
            let mut findings = Findings::default();
            let defect = Ruling::Unknown(sim_check::MODEL_DEFECT.to_owned());
            findings.add(finding_at(5, Check::R8, defect));
            findings.add(finding_at(lost_at, Check::MissingOutput, Ruling::Violation));
            let judgement = Judgement::of(&scenario, &findings, &Verdict::of(&findings, None), &[]);
            assert_eq!(judgement.word, word);
            assert_eq!(judgement.is_model_defect(), word == Word::Inconclusive);
        }
    }

    fn finding_at(step: u64, check: Check, ruling: Ruling) -> Finding {
        let time = SimTime(step);
        Finding {
            check,
            ruling,
            clause: None,
            shape: "a shape".to_owned(),
            evidence: "evidence".to_owned(),
            at: At { step, time },
            witness: Vec::new(),
        }
    }

    #[test]
    fn every_trial_has_one_word() {
        for (says, finds, end, word) in JUDGED {
            let text = format!("{says}\ntopics = [{{ name = \"orders\" }}]");
            let scenario = parse("s", "s.toml", &text).expect("a scenario").scenario;
            let mut findings = Findings::default();
            for name in finds.split_whitespace() {
                let ruling = match name.starts_with('[') {
                    true => Ruling::Allowed("a clause".to_owned()),
                    false => Ruling::Violation,
                };
                let check = Check::from_name(name.trim_matches(['[', ']'])).expect("a check");
                findings.add(finding_at(0, check, ruling));
            }
            let verdict = Verdict::of(&findings, Some((*end).to_owned()).filter(|end| !end.is_empty()));
            let judgement = Judgement::of(&scenario, &findings, &verdict, &[]);
            assert_eq!(judgement.word, *word, "{says}: {finds} {end}");
            let is_plain = matches!(word, Word::Pass | Word::Allowed);
            assert_eq!(judgement.signature.is_none(), is_plain, "{says}: {finds} {end}");
        }
    }
}
