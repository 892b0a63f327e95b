use super::*;

#[test]
fn the_last_line_and_the_exit_code_agree() {
    use Exit::{AsExpected, Inconclusive, Violation};
    use Status::{Met, Missed, NotChecked};
    for (exit, statuses, is_strict, expected_exit, expected_line) in [
        (AsExpected, &[][..], true, AsExpected, ""),
        (AsExpected, &[Met], true, AsExpected, "passed; 1 requirement met"),
        (
            AsExpected,
            &[Met, NotChecked],
            false,
            AsExpected,
            "passed; 1 requirement not checked",
        ),
        (
            AsExpected,
            &[Met, NotChecked],
            true,
            Inconclusive,
            "inconclusive; 1 requirement not checked",
        ),
        (
            AsExpected,
            &[Missed],
            true,
            AsExpected,
            "passed with known failures; 1 requirement missed",
        ),
        (
            Violation,
            &[Missed, NotChecked],
            true,
            Violation,
            "failed; 1 requirement missed, 1 not checked",
        ),
        (
            Violation,
            &[NotChecked],
            true,
            Violation,
            "failed; a trial had a violation; 1 requirement not checked",
        ),
        (Violation, &[Met], false, Violation, "failed; a trial had a violation"),
        (
            Inconclusive,
            &[Met],
            false,
            Inconclusive,
            "inconclusive; not everything had a verdict",
        ),
    ] {
        let mut requirements = Requirements::default();
        for (index, status) in statuses.iter().enumerate() {
            let mut requirement = Requirement::open(Kind::Forbid, index.to_string());
            requirement.status = *status;
            requirements.set(requirement);
        }
        let (exit, line) = Conclusion::new(exit, Listing::of(requirements)).decide(is_strict);
        assert_eq!((exit, &*line.unwrap_or_default()), (expected_exit, expected_line));
    }
}

#[test]
fn a_statement_gives_way_to_a_worse_exit_code() {
    let stated = || Conclusion::new(Exit::AsExpected, Listing::default()).with_statement("passed: no loss".to_owned());
    assert_eq!(stated().decide(true).1.unwrap(), "passed: no loss");
    let mut unwritten = stated();
    unwritten.worsen(Exit::Internal);
    assert_eq!(unwritten.decide(true).1.unwrap(), "failed; see the error above");
}
