//! Hints for the mistakes of new users.

use super::*;

const PRODUCER: &str = "[[producers]]\nname = 'p'\ntopic = 'orders'\nrate = 1\n";
const CONSUMER: &str = "[[consumers]]\nname = 'c'\ntopic = 'orders'\n";
const WORKER: &str = "[[workers]]\nname = 'w'\ntopics = ['orders']\n";
const FAULT: &str = "[[faults]]\nat = '5s'\n";

#[test]
fn the_hint_fits_the_mistake() {
    for (table, mistake, hint) in [
        ("", "brokers = 5", "`brokers` is a key of `cluster`"),
        ("", "acks = 1", "in `producers`, write `config = { \"acks\" = … }`"),
        ("", "[[topic]]", "did you mean `topics`?"),
        ("", "wrokers = []", "did you mean `workers`?"),
        ("", "name = 'orders'", "named after its file"),
        ("", "topics = ['orders']", "write `{ name = \"orders\" }`"),
        ("", "topics = [1]", "`[[topics]]`"),
        ("", "duration = 60s", "write `\"60s\"`"),
        ("", "topics:\n  - name: orders", "a scenario is TOML"),
        ("[cluster]\n", "partitions = 6", "`partitions` is a key of `topics`"),
        ("[cluster]\n", "latency = '1ms'", "`cluster.network`"),
        (TOPIC, "replicas = 5", "`replication_factor`"),
        (TOPIC, "min.insync.replicas = 2", "{ \"min.insync.replicas\" = … }"),
        (TOPIC, "retention = '7d'", "{ \"retention.ms\" = … }"),
        (TOPIC, "sausage = 1", "known keys: name, "),
        (PRODUCER, "linger_ms = 5", "{ \"linger.ms\" = … }"),
        (PRODUCER, "duration = '60s'", "above the first table's header"),
        (CONSUMER, "group = 'g'", "`[[workers]]`"),
        (WORKER, "consumers = 3", "`count`"),
        (FAULT, "kill = 1", "`\"broker 1\"`"),
        (FAULT, "type = 'kill'", "`kill = \"broker 1\"`"),
        (FAULT, "crash = 'broker 1'", "did you mean `kill`?"),
        (FAULT, "duration = '5s'", "`for` how long"),
        (FAULT, "partition = 'broker 1'", "a list of lists"),
    ] {
        let message = refused(&format!("{table}{mistake}"));
        let mut hints = message.lines().filter_map(|line| line.strip_prefix("  hint: "));
        assert!(hints.any(|given| given.contains(hint)), "{mistake}: {message}");
    }
}
