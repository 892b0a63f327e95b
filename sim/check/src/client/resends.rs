//! L5 for batches: a producer gives one up once `delivery.timeout.ms` is over (KIP-91), however often it was refused. L11:
//! between two attempts it pauses, each time for longer (KIP-580).

use core::time::Duration;

use broker_core::sorted::SortedMap;
use broker_core::trace::{BatchCompleted, BatchSent};
use broker_core::types::{NodeId, Sequence, TopicPartition};

use crate::deadline::{Excuses, Who, slack};
use crate::history::{SendPromise, SimTime};
use crate::model::witness::Notes;
use crate::model::{Model, Partition, Scene};
use crate::verdict::Check;

/// One attempt without a pause may have had a reason: the same node leads again, in another epoch.
const HASTY: u32 = 4;

/// What producers have sent, and may have to send again.
#[derive(Default)]
pub(crate) struct Resends {
    /// Numbered batches that were sent more than once, and have not ended.
    batches: SortedMap<(NodeId, TopicPartition), Vec<Resent>>,
    /// When each producer last sent any batch.
    sent: SortedMap<NodeId, SimTime>,
}

struct Resent {
    first: Sequence,
    attempts: u32,
    /// When it was sent for the second time.
    since: SimTime,
    /// When it was sent last, and to whom.
    last: (SimTime, NodeId),
    /// How often in a row it was sent too soon.
    hasty: u32,
}

impl Resends {
    /// A producer that promises this sent a batch.
    pub fn sent(&mut self, scene: &mut Scene<'_>, fact: &BatchSent, promise: Option<SendPromise>) {
        self.sent.insert(scene.node, scene.at.time);
        if fact.attempt < 2 || fact.base_sequence == Sequence::NONE {
            return;
        }
        let batches = self.batches.entry((scene.node, fact.partition)).or_default();
        batches.retain(|batch| batch.since >= scene.nodes.started_at(scene.node).time);
        // A number may be given again.
        let known = |batch: &&mut Resent| (batch.first, batch.attempts + 1) == (fact.base_sequence, fact.attempt);
        let Some(batch) = batches.iter_mut().rfind(known) else {
            batches.push(Resent {
                first: fact.base_sequence,
                attempts: fact.attempt,
                since: scene.at.time,
                last: (scene.at.time, fact.to),
                hasty: 0,
            });
            return;
        };
        batch.attempts = fact.attempt;
        let elapsed = |since| scene.nodes.clocks.elapsed(scene.node, since, scene.at.time);
        let tried = elapsed(batch.since);
        let (last, to) = core::mem::replace(&mut batch.last, (scene.at.time, fact.to));
        let pause = elapsed(last);
        let Some(promise) = promise else { return };
        let is_hasty = to == fact.to && pause < promise.least_pause(fact.attempt - 1);
        batch.hasty = if is_hasty { batch.hasty + 1 } else { 0 };
        if batch.hasty == HASTY {
            let (node, to) = (scene.name(), scene.nodes.named(to));
            let shape = "a producer retries a batch sooner than its back-off allows";
            scene.violation(Check::L11, shape, &Notes::default(), || {
                let attempt = fact.attempt;
                format!("{node} sent a batch to {to} once more after {pause:?}, in attempt {attempt}")
            });
        }

        let timeout = promise.within;
        // A producer that was paused sends what is ready before it looks at its timers, as Kafka's sender does.
        let has_just_woken = scene.undisturbed_for(Who::Node(scene.node), Excuses::Downtime) <= Some(Duration::ZERO);
        if tried <= timeout + slack::PROGRESS || has_just_woken {
            return;
        }
        let node = scene.name();
        let shape = "a producer does not expire a batch in time";
        scene.violation(Check::L5, shape, &Notes::default(), || {
            let (tried, attempt, timeout) = (tried.as_secs(), fact.attempt, timeout.as_millis());
            format!(
                "{node} still sends a batch after {tried} s, in attempt {attempt}; its delivery.timeout.ms is {timeout}"
            )
        });
    }

    /// Whether a producer has sent nothing for long. Others may have more to send than they can, and give up what they never
    /// got to.
    fn is_idle(&self, scene: &Scene<'_>) -> bool {
        let last = self.sent.get(&scene.node).copied().unwrap_or_default();
        Duration::from_nanos(scene.at.time.0 - last.0) > slack::RECOVERY
    }

    /// A batch ended, which its producer could try for so long. The quorum has had its leader since `led_since`: after that
    /// brokers may have to wait once more for the ends of their old sessions.
    pub fn completed(
        &mut self,
        scene: &mut Scene<'_>,
        model: &Model,
        fact: &BatchCompleted,
        timeout: Option<Duration>,
        led_since: SimTime,
    ) {
        if fact.error.is_retriable()
            && (fact.attempts >= 2 || self.is_idle(scene))
            && let Some(timeout) = timeout
        {
            given_up(scene, model, fact, timeout, led_since);
        }
        let Some(batches) = self.batches.get_mut(&(scene.node, fact.partition)) else {
            return;
        };
        if fact.attempts == 0 {
            // It had no numbers.
        } else if fact.error.is_ok() {
            batches.retain(|batch| batch.attempts != fact.attempts);
        } else {
            // Those behind it may get its numbers.
            batches.clear();
        }
    }
}

/// A producer gave a batch up for which it had that much time.
fn given_up(scene: &mut Scene<'_>, model: &Model, fact: &BatchCompleted, timeout: Duration, led_since: SimTime) {
    let (node, error) = (scene.name(), fact.error);
    // A broker that has started again waits for the end of its old session, and asks for that once in each interval.
    let config = &model.config;
    let returns = Duration::from_millis(config.broker_session_timeout_ms + 2 * config.broker_heartbeat_interval_ms);
    let after = slack::RECOVERY.max(returns + slack::PROGRESS);
    let led_for = Duration::from_nanos(scene.at.time.0.saturating_sub(led_since.0));
    if let Some(calm) = scene.undisturbed_for(Who::ServersAnd(scene.node), Excuses::AnyFault) {
        if calm.min(led_for) > after.max(timeout / 2) {
            let shape = "a producer gave up on a batch although nothing disturbed it";
            scene.violation(Check::L5, shape, &Notes::default(), || {
                let calm = calm.as_secs();
                format!("{node} gave up on a batch ({error:?}), though the cluster had been whole for {calm} s")
            });
        }
        return;
    }
    // Some are down, and it has had time to find out who leads instead of them, also by asking others that are down.
    let partition = model.find(fact.partition);
    let Some((partition, works)) = partition.and_then(|found| Some((found, found.works_for(scene, scene.node)?)))
    else {
        return;
    };
    // Requests wait behind those for other partitions of the same leader.
    let leader = |of: &Partition| Some(of.replicas[of.state.as_ref()?.leader?].node);
    let beside = model
        .partitions
        .iter()
        .filter(|other| other.deleted.is_none() && leader(other) == leader(partition));
    if beside
        .map(|other| other.works_for(scene, scene.node))
        .all(|works| works > Some(timeout * 2 + after))
    {
        let shape = "a producer does not find the leader of a partition";
        scene.violation(Check::L5, shape, &partition.notes, || {
            let (label, works) = (&partition.label, works.as_secs());
            format!(
                "{node} gave up on a batch for {label} ({error:?}), though the partition had had a leader for {works} s"
            )
        });
    }
}
