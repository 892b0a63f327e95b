use super::*;
use crate::layout::Domain;
use crate::testing::{row, scenario};

/// A scenario in which the topic `pair` has no replica to spare, and shares its producer with `orders`.
fn weak() -> Scenario {
    scenario(
        "cluster.config = { 'min.insync.replicas' = 2 }
        topics = [
          { name = 'orders', replicas = [[1, 2, 3]] },
          { name = 'pair', replicas = [[1, 2]] },
          { name = 'clicks', replicas = [[1, 2, 3]] },
        ]
        producers = [
          { name = 'shop', topics = ['orders', 'pair'], rate = 1, config = { acks = 1 } },
          { name = 'web', topic = 'clicks', rate = 1, config = { acks = 1 } },
        ]
        workers = [{ name = 'billing', topics = ['pair'] }]",
    )
}

fn treatment<'a>(base: &'a Scenario, cells: &[(&str, &[Harm])]) -> Treatment<'a> {
    let failure = Failure::on(Kind::BrokerCrash, Domain::of(&[1]));
    Treatment::new(base, &failure, row(Kind::BrokerCrash, cells))
}

fn cures(row: &Row, index: usize) -> Vec<&str> {
    let causes = row.cells[index].causes.iter();
    causes.filter_map(|cause| cause.cure.as_deref()).collect()
}

#[test]
fn independent_cures_share_a_rerun() {
    let base = weak();
    let mut treatment = treatment(&base, &[("clicks", &[Harm::Loss]), ("orders", &[Harm::Loss])]);
    assert_eq!(treatment.next_batches().len(), 1);
    assert!(treatment.next_batches().is_empty());
}

#[test]
fn a_topic_is_not_rerun_with_the_cure_of_its_group() {
    let base = weak();
    let mut treatment = treatment(&base, &[("pair", &[Harm::Loss]), ("group billing", &[Harm::Outage])]);
    let factors = treatment
        .next_batches()
        .into_iter()
        .map(|batch| batch.cured.topics[1].replication_factor);
    assert_eq!(Vec::from_iter(factors), [2, 3]);
}

#[test]
fn a_cure_that_stops_another_topic_needs_the_cure_for_that() {
    let base = weak();
    let mut treatment = treatment(&base, &[("orders", &[Harm::Loss]), ("pair", &[])]);
    let first = treatment.next_batches().remove(0);
    let stopped = row(Kind::BrokerCrash, &[("orders", &[]), ("pair", &[Harm::Outage])]);
    treatment.take_rerun(&base, &first, &stopped);
    assert_eq!(treatment.verified().count(), 0);

    let second = treatment.next_batches().remove(0);
    treatment.take_rerun(
        &base,
        &second,
        &row(Kind::BrokerCrash, &[("orders", &[]), ("pair", &[])]),
    );
    let mut procedures = Vec::new();
    let row = treatment.finish(&mut procedures);
    assert!(cures(&row, 0)[0].starts_with("acks=all") && cures(&row, 0)[1].starts_with("reassign"));
    assert_eq!(procedures[1].subjects, BTreeSet::from([Subject::Topic("pair".into())]));
    let Operation::Reassign { moves, .. } = &procedures[1].operations[0] else {
        panic!("{procedures:?}");
    };
    assert_eq!((&moves[0].from[..], &moves[0].to[..]), (&[1, 2][..], &[1, 2, 3][..]));
}

#[test]
fn a_cure_may_leave_a_lesser_harm_but_no_outage() {
    for (left, is_printed) in [(Harm::FailedSends, true), (Harm::Outage, false)] {
        let base = weak();
        let mut treatment = treatment(&base, &[("clicks", &[Harm::Loss])]);
        let batch = treatment.next_batches().remove(0);
        treatment.take_rerun(&base, &batch, &row(Kind::BrokerCrash, &[("clicks", &[left])]));
        assert_eq!(
            cures(&treatment.finish(&mut Vec::new()), 0).len(),
            usize::from(is_printed)
        );
    }
}
