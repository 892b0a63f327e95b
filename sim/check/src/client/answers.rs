//! unfounded-ack: what a producer takes for stored, some leader has said to be. answer-order: requests that come over one
//! connection are answered in their order. unanswered: each of them is, and has its time.

use core::time::Duration;

use broker_core::protocol::{Acks, ApiKey};
use broker_core::sorted::SortedMap;
use broker_core::trace::{BatchCompleted, ProduceAnswered};
use broker_core::types::{NodeId, Offset, TopicPartition};

use crate::deadline::{Excuses, Who};
use crate::history::{Neglect, SendPromise};
use crate::model::witness::Notes;
use crate::model::{Model, Scene};
use crate::units::show_duration;
use crate::verdict::Check;

/// The batches that leaders have said to be stored and whose producers may not know it yet, by their first offsets.
#[derive(Default)]
pub(crate) struct Answers(SortedMap<TopicPartition, Vec<Offset>>);

impl Answers {
    /// A leader answered a producer.
    pub fn given(&mut self, fact: &ProduceAnswered) {
        if let Some((first, _)) = fact.offsets.filter(|_| fact.error.is_ok() && fact.acks != Acks::None) {
            self.0.entry(fact.partition).or_default().push(first);
        }
    }

    /// A producer that promises this ended a batch.
    pub fn taken(&mut self, scene: &mut Scene<'_>, model: &mut Model, fact: &BatchCompleted, promise: SendPromise) {
        if !fact.error.is_ok() || promise.acks == Acks::None {
            return;
        }
        let given = self.0.entry(fact.partition).or_default();
        let answer = fact
            .base_offset
            .and_then(|base| given.iter().rposition(|first| *first == base));
        if let Some(answer) = answer {
            given.remove(answer);
            return;
        }
        let (node, partition) = (scene.name(), model.partition(fact.partition));
        let shape = "a producer reported a batch as stored that no leader acknowledged";
        scene.violation(Check::UnfoundedAck, shape, &partition.notes, || {
            let at = fact
                .base_offset
                .map_or_else(String::new, |base| format!(" at offset {base}"));
            format!(
                "{node} treated a batch as stored{at} in {}, but no leader acknowledged it",
                partition.label
            )
        });
    }
}

/// Most requests are answered at once, or when a disk or a majority has done its part.
const PATIENCE: Duration = Duration::from_secs(4);
/// How long a fault may have after-effects: the session of a broker that is gone has to end, and until then it counts as in sync.
const AFTER_EFFECTS: Duration = Duration::from_secs(30);

/// A node treated a request of `client` in a way that it does not expect.
pub(crate) fn neglected(scene: &mut Scene<'_>, client: NodeId, how: Neglect) {
    match how {
        Neglect::Overtaken => overtaken(scene, client),
        Neglect::Unanswered(api, waited) => unanswered(scene, client, api, waited),
        Neglect::GivenUpEarly(api, waited, timeout) => given_up_early(scene, client, api, (waited, timeout)),
    }
}

/// A request had this much of its time, and was answered as if all of it were over.
fn given_up_early(scene: &mut Scene<'_>, client: NodeId, api: ApiKey, (waited, timeout): (Duration, Duration)) {
    let (node, client) = (scene.name(), scene.nodes.named(client));
    let shape = "a request was answered as timed out too early";
    scene.violation(Check::Unanswered, shape, &Notes::default(), || {
        let shown = |time: Duration| show_duration(Duration::from_millis(time.as_millis() as u64));
        let (waited, timeout) = (shown(waited), shown(timeout));
        format!("{node} timed out a {api:?} request of {client} after {waited}, but its timeout is {timeout}")
    });
}

/// A request had no answer after so long, though nothing was wrong.
fn unanswered(scene: &mut Scene<'_>, client: NodeId, api: ApiKey, waited: Duration) {
    // Members of a group wait for each other, producers for followers, and readers for records.
    let may_wait = matches!(
        api,
        ApiKey::JoinGroup | ApiKey::SyncGroup | ApiKey::Produce | ApiKey::Fetch
    );
    let is_calm = scene
        .undisturbed_for(Who::ServersAnd(client), Excuses::AnyFault)
        .is_some_and(|calm| calm > waited + AFTER_EFFECTS);
    if may_wait || waited < PATIENCE || !is_calm {
        return;
    }
    let (node, client) = (scene.name(), scene.nodes.named(client));
    let shape = "a request was never answered";
    scene.violation(Check::Unanswered, shape, &Notes::default(), || {
        let waited = show_duration(Duration::from_millis(waited.as_millis() as u64));
        format!("{node} had not answered a {api:?} request of {client} after {waited}, when the client gave up")
    });
}

/// A node answered a request of `client` before an earlier one. Kafka's clients take the next answer for that to their
/// oldest request.
fn overtaken(scene: &mut Scene<'_>, client: NodeId) {
    let (node, client) = (scene.name(), scene.nodes.named(client));
    let shape = "a request was answered before an earlier one of its connection";
    scene.violation(Check::AnswerOrder, shape, &Notes::default(), || {
        format!(
            "{node} answered a request of {client} while an earlier one that had come over the same connection waited"
        )
    });
}
