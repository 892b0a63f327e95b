//! The fault budget: a partition keeps what is committed as long as fewer of its replicas lose records at one time than
//! `min.insync.replicas` says (KIP-966). A trial that goes beyond that says less of durability.

use super::model::{Model, Partition};
use super::nodes::{DiskLoss, Nodes};

/// The first partition whose budget is exceeded now, in words.
pub(super) fn exceeded(model: &Model, nodes: &Nodes) -> Option<String> {
    let written = model
        .partitions
        .iter()
        .filter(|partition| partition.deleted.is_none() && !partition.ledger.batches.is_empty());
    let (partition, count) = written
        .map(|partition| (partition, losers(partition, nodes)))
        .find(|(partition, count)| *count >= partition.effective_min_isr())?;
    Some(format!(
        "{count} of the replicas of {} may have lost records, and min.insync.replicas covers {}",
        partition.label,
        partition.effective_min_isr().saturating_sub(1)
    ))
}

/// How many replicas have lost records and not got them back, or may have and are still down.
fn losers(partition: &Partition, nodes: &Nodes) -> u32 {
    let losers = partition.replicas.iter().filter(|replica| {
        let log = &replica.mirror;
        let takes_records = |loss: &DiskLoss| match loss {
            DiskLoss::Nothing => false,
            DiskLoss::Unflushed(bytes) => *bytes > 0 && log.flushed < partition.ledger.end().min(log.end()),
            DiskLoss::Damaged | DiskLoss::Everything => true,
        };
        log.lost
            .as_ref()
            .is_some_and(|lost| lost.start < partition.ledger.end())
            || nodes.crashes_since(replica.node, log.life).iter().any(takes_records)
    });
    losers.count() as u32
}

#[cfg(test)]
mod tests {
    use crate::outcome::OVER_BUDGET;
    use crate::scenario::parse::parse;
    use crate::trial::{Wanted, run};

    #[test]
    fn two_replicas_that_lose_records_at_one_time_are_too_many() {
        for (fault, second_at, is_over) in [("kill", 5, false), ("power_loss", 5, true), ("power_loss", 25, false)] {
            let text = format!(
                r#"duration = "30s"
                topics = [{{ name = "orders", replication_factor = 3, config = {{ "min.insync.replicas" = 2 }} }}]
                producers = [{{ name = "checkout", topic = "orders", rate = 20 }}]
                faults = [
                    {{ at = "5s", for = "1s", wipe = "broker 1" }},
                    {{ at = "{second_at}s", for = "1s", {fault} = "broker 2" }},
                ]"#
            );
            let scenario = parse("budget", "budget.toml", &text).expect("it is valid").scenario;
            let untested = run(&scenario, 0, Wanted::default()).untested;
            assert_eq!(
                untested.iter().any(|line| line.starts_with(OVER_BUDGET)),
                is_over,
                "{fault} at {second_at} s"
            );
        }
    }
}
