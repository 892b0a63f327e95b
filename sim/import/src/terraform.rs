//! Explains how to import Terraform files by hand. Trial does not read them, since their values come from modules and
//! variables.

use crate::source::Source;
use crate::syntax;

/// The steps for Amazon MSK. They list the defaults from the MSK Developer Guide that differ from Kafka's and matter in
/// a drill.
const MSK_ADVICE: &str = "copy the lines of `server_properties` into server.properties, and import that. First add \
    `process.roles=broker`, and MSK's defaults for what the lines lack: `unclean.leader.election.enable=true`, \
    `auto.create.topics.enable=false`, `default.replication.factor=3` and `min.insync.replicas=2`, or 2 and 1 with two \
    zones. With two brokers, add `offsets.topic.replication.factor=2`. Then set three keys in the scenario's \
    `[cluster]`: `brokers` to `number_of_broker_nodes`, `zones` to a name for each of `client_subnets`, and `version` \
    to \"3.9\" if `kafka_version` is below 4";

const TOPICS_ADVICE: &str = "copy each topic's `config` into NAME.properties, as lines such as `min.insync.replicas=2`, and \
    import it with `--from topic=NAME.properties`. Then set its `partitions` and `replication_factor` in the scenario";

const RUNNING_CLUSTER_ADVICE: &str =
    "If the cluster is running, import the `--describe` output of Kafka's tools instead";

/// Instructions for a manual import, if the source is a Terraform file with brokers or topics.
pub(crate) fn advice(source: &Source) -> Option<String> {
    if !syntax::is_terraform(&source.path) {
        return None;
    }
    let text = String::from_utf8_lossy(&source.bytes);
    let has_msk = ["aws_msk_", "msk-", "server_properties"]
        .iter()
        .any(|word| text.contains(word));
    let steps = match (has_msk, text.contains("kafka_topic") || text.contains("msk_topic")) {
        (true, true) => format!("{MSK_ADVICE}. Also {TOPICS_ADVICE}"),
        (true, false) => MSK_ADVICE.to_owned(),
        (false, true) => TOPICS_ADVICE.to_owned(),
        (false, false) => return None,
    };
    Some(format!("{steps}. {RUNNING_CLUSTER_ADVICE}"))
}
