//! Normalizes the values in which two correct clusters may differ, such as ids, times and list order. The README lists
//! these rules.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use crate::batch::DAY;
use crate::tree::{int, items, string};

/// Topics whose replicas the controller assigns. The last two names collide, because Kafka treats `.` and `_` as equal.
pub(crate) const PLACED: [&str; 3] = ["placed", "placed.x", "placed_x"];

/// Fields that hold human-readable text, which is not compared.
const MESSAGE_FIELDS: [&str; 4] = [
    "error_message",
    "acknowledge_error_message",
    "batch_index_error_message",
    "documentation",
];
/// Lists whose order matters. Other lists are sorted.
const ORDERED: [&str; 3] = ["replica_nodes", "records", "synonyms"];
const HOUR: i64 = DAY / 24;

/// Maps the ids and times that a cluster chose to stable placeholder names.
pub(crate) struct Symbols<'a> {
    addresses: &'a BTreeMap<i32, String>,
    pub prefix: String,
    /// The time that record timestamps are relative to: one hour before the sequence began.
    pub origin: i64,
    /// The kind and value of each id, in the order in which they were learned.
    ids: Vec<(&'static str, Value)>,
}

impl<'a> Symbols<'a> {
    pub fn new(addresses: &'a BTreeMap<i32, String>, prefix: String, now: i64) -> Symbols<'a> {
        Symbols {
            addresses,
            prefix,
            origin: now - HOUR,
            ids: Vec::new(),
        }
    }

    /// Remembers an id that the cluster chose. A numeric id is replaced only in fields whose name contains `kind`.
    pub fn learn(&mut self, kind: &'static str, id: &Value) {
        let entry = (kind, id.clone());
        if !id.is_null() && id != "" && !self.ids.contains(&entry) {
            self.ids.push(entry);
        }
    }

    /// Puts topics in an order that does not depend on their ids.
    pub fn sort_topics(&self, topics: &mut Value) {
        if let Value::Array(topics) = topics {
            topics.sort_by_key(|topic| self.ids.iter().position(|(_, id)| *id == topic["topic_id"]));
        }
    }

    pub fn normalize_request(&self, request: &mut Value) {
        walk("", request, &|field, value| {
            self.rename(field, value);
            prune(value);
        });
    }

    /// `coordinator` is the broker that a FindCoordinator response should name.
    pub fn normalize_response(&self, api: &str, coordinator: i32, response: &mut Value) {
        walk("", response, &|field, value| {
            self.rename(field, value);
            match value {
                Value::Object(fields) => {
                    fields.retain(|name, _| !MESSAGE_FIELDS.contains(&name.as_str()));
                    trim_aborted(fields);
                    self.name_roles(api, coordinator, fields);
                }
                Value::Array(all) if field == "configs" => *value = by_name(all),
                Value::Array(all) if !ORDERED.contains(&field) && api != "DescribeTopicPartitions" => {
                    if api == "Fetch" && field == "responses" {
                        merge_topics(all);
                    }
                    sort(all);
                }
                Value::Array(all) if field == "isr_nodes" => sort(all),
                _ => {}
            }
            prune(value);
        });
    }

    fn rename(&self, field: &str, value: &mut Value) {
        let mut ids = self.ids.iter().zip(1..);
        if let Some(((kind, _), number)) =
            ids.find(|((kind, id), _)| id == value && (id.is_string() || field.contains(kind)))
        {
            *value = format!("<{kind} {number}>").into();
        } else if let Value::String(text) = value {
            *text = text.replace(&self.prefix, "");
        } else if let Some(time) = value.as_i64().map(|time| time.saturating_sub(self.origin))
            && (field.ends_with("timestamp") || ["log_append_time_ms", "transaction_start_time_ms"].contains(&field))
            && (-9 * DAY..9 * DAY).contains(&time)
        {
            *value = match (HOUR - 60_000..2 * HOUR).contains(&time) {
                true => "<now>".into(),
                false => format!("T{time:+}").into(),
            };
        }
    }

    /// Replaces brokers by their roles where the cluster chose them.
    fn name_roles(&self, api: &str, coordinator: i32, fields: &mut Map<String, Value>) {
        let get = |name: &str| fields.get(name).cloned().unwrap_or_default();
        let [node, broker, controller] = ["node_id", "broker_id", "controller_id"].map(|name| int(&get(name)));
        let (address, cluster) = (format!("{}:{}", string(&get("host")), get("port")), get("cluster_id"));
        let is_placed = string(&get("name")).starts_with(PLACED[0]);
        let is_led_by_other = api == "JoinGroup" && int(&get("generation_id")) > 0 && get("leader") != get("member_id");
        let offsets_partitions = (get("topic") == "__consumer_offsets").then(|| items(&get("partitions")).len());
        if self.addresses.get(&node.max(broker)) == Some(&address) {
            fields.remove("host");
            fields.insert("port".into(), "<its address>".into());
        }
        if api == "FindCoordinator" && node == coordinator {
            fields.insert("node_id".into(), "<coordinator>".into());
        }
        if self.addresses.contains_key(&controller) {
            fields.insert("controller_id".into(), "<a broker>".into());
        }
        if let Some(count) = offsets_partitions {
            fields.insert("partitions".into(), format!("<{count} of them>").into());
        }
        if is_led_by_other {
            fields.insert("leader".into(), "<another member>".into());
        }
        if string(&cluster).len() == 22 {
            fields.insert("cluster_id".into(), "<cluster>".into());
        }
        if is_placed && let Some(Value::Array(partitions)) = fields.get_mut("partitions") {
            partitions.iter_mut().for_each(name_replicas);
            sort(partitions);
        }
    }
}

/// Visits each value after its children, passing the name of the field that holds it.
pub(crate) fn walk(field: &str, value: &mut Value, visit: &impl Fn(&str, &mut Value)) {
    match value {
        Value::Object(fields) => fields.iter_mut().for_each(|(name, part)| walk(name, part, visit)),
        Value::Array(all) => all.iter_mut().for_each(|item| walk(field, item, visit)),
        _ => {}
    }
    visit(field, value);
}

/// Keeps only the aborted transactions that begin by the last returned record, since a client ignores the others. Kafka
/// may list more.
fn trim_aborted(fields: &mut Map<String, Value>) {
    if let Some(Value::Array(mut aborted)) = fields.remove("aborted_transactions") {
        let number = |value: &Value| value.as_i64().unwrap_or(0);
        let last = fields.get("records").and_then(|batches| items(batches).last());
        let last = last.map(|batch| number(&batch["offset"]) + number(&batch["last_offset_delta"]));
        aborted.retain(|of| Some(number(&of["first_offset"])) <= last);
        fields.insert("aborted_transactions".into(), aborted.into());
    }
}

/// Removes the fields that hold the zero value of their type, which loses no information. Nulls are kept.
fn prune(value: &mut Value) {
    if let Value::Object(fields) = value {
        fields.retain(|_, value| match value {
            Value::Null => true,
            Value::Bool(value) => *value,
            Value::Number(value) => value.as_i64() != Some(0),
            Value::String(value) => !value.is_empty(),
            Value::Array(all) => !all.is_empty(),
            Value::Object(all) => !all.is_empty(),
        });
    }
}

fn sort(all: &mut Vec<Value>) {
    const KEYS: [&str; 9] = [
        "resource_name",
        "resource_type",
        "name",
        "topic",
        "topic_id",
        "group_id",
        "partition_index",
        "index",
        "member_id",
    ];
    all.sort_by_cached_key(|item| (KEYS.map(|key| item[key].to_string()), item.to_string()));
    all.dedup();
}

/// Replaces each broker of a partition by its index among the replicas.
fn name_replicas(partition: &mut Value) {
    let replicas = items(&partition["replica_nodes"]).to_vec();
    walk("", partition, &|field, value| {
        if let Some(index) = replicas.iter().position(|replica| replica == value)
            && ["leader_id", "replica_nodes", "isr_nodes"].contains(&field)
        {
            *value = format!("<replica {index}>").into();
        } else if let (Value::Array(all), "isr_nodes") = (value, field) {
            sort(all);
        }
    });
}

/// Merges the entries of each topic. A Fetch response may list a topic several times, each time with some of its
/// partitions.
fn merge_topics(topics: &mut Vec<Value>) {
    sort(topics);
    topics.dedup_by(|next, first| {
        let is_same = (&next["topic"], &next["topic_id"]) == (&first["topic"], &first["topic_id"]);
        if is_same {
            let mut partitions = [items(&first["partitions"]), items(&next["partitions"])].concat();
            sort(&mut partitions);
            first["partitions"] = partitions.into();
        }
        is_same
    });
}

/// Turns a list of configs into an object keyed by name, so that the path of a difference includes the config's name.
fn by_name(configs: &mut [Value]) -> Value {
    let entry = |config: &mut Value| {
        let name = config.as_object_mut().and_then(|fields| fields.remove("name"));
        (string(&name.unwrap_or_default()), config.take())
    };
    Value::Object(configs.iter_mut().map(entry).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn normalized(mut response: Value) -> Value {
        let addresses = BTreeMap::from([(1, "h:91".into()), (2, "h:92".into())]);
        let mut symbols = Symbols::new(&addresses, "r1-".into(), 100 * DAY);
        symbols.learn("session_id", &json!(7));
        symbols.normalize_response("Metadata", 2, &mut response);
        response
    }

    #[test]
    fn only_what_a_cluster_may_choose_is_replaced() {
        let placed = |leader, replicas| json!({"name": "r1-placed", "partitions": [{"leader_id": leader, "replica_nodes": replicas}]});
        let broker = |id, port| json!({"node_id": id, "host": "h", "port": port});
        let aborted = |list| json!({"records": [{"offset": 2, "last_offset_delta": 1}], "aborted_transactions": list});
        for (one, other, is_equal) in [
            (placed(1, [1, 2]), placed(2, [2, 1]), true),
            (placed(1, [1, 2]), placed(1, [2, 1]), false),
            (broker(1, 91), broker(1, 92), false),
            (json!({"isr_nodes": [1, 2]}), json!({"isr_nodes": [2, 1]}), true),
            (
                json!({"replica_nodes": [1, 2]}),
                json!({"replica_nodes": [2, 1]}),
                false,
            ),
            (json!({"error_message": "a"}), json!({"error_message": null}), true),
            (json!({"metadata": ""}), json!({"metadata": null}), false),
            (json!({"session_id": 7}), json!({"session_id": 0}), false),
            (json!({"offset": 7}), json!({"offset": 8}), false),
            (aborted(json!([{"first_offset": 4}])), aborted(Value::Null), true),
            (aborted(json!([{"first_offset": 3}])), aborted(Value::Null), false),
            (
                json!({"timestamp": 100 * DAY}),
                json!({"timestamp": 100 * DAY + 9}),
                true,
            ),
            (
                json!({"timestamp": 99 * DAY}),
                json!({"timestamp": 99 * DAY + 9}),
                false,
            ),
        ] {
            let (one, other) = (normalized(one), normalized(other));
            assert_eq!(one == other, is_equal, "{one} and {other}");
        }
    }
}
