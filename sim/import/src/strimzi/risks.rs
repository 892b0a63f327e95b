//! Weaknesses of Strimzi's pods and volumes that no trial can show.

use super::{is_resource, volumes};
use crate::source::Source;
use crate::yaml::Node;

const ANTI_AFFINITY: &str = "affinity.podAntiAffinity";
const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";

pub(super) fn of(documents: &[(&Source, Node)]) -> Vec<String> {
    let of_kind = |kind| {
        let resources = documents.iter().map(|(_, node)| node);
        resources.filter(move |node| is_resource(node) && node.text_at("kind") == Some(kind))
    };
    let kafka = of_kind("Kafka").next();
    let inherited = kafka.and_then(|kafka| kafka.get("spec.kafka.template"));
    let name_of = |resource: &Node| resource.text_at("metadata.name").unwrap_or("the cluster").to_owned();
    // Each node set is (name, `spec`, pod template). Since Strimzi 0.49, a pool's template replaces only the properties
    // that it sets.
    let mut node_sets = Vec::new();
    for pool in of_kind("KafkaNodePool") {
        let own = pool.get("spec.template");
        let template = own.filter(|own| own.get("pod").is_some()).or(inherited).or(own);
        node_sets.extend(pool.get("spec").map(|spec| (name_of(pool), spec, template)));
    }
    if let Some(kafka) = kafka {
        if node_sets.is_empty() {
            node_sets.extend(kafka.get("spec.kafka").map(|spec| (name_of(kafka), spec, inherited)));
        }
        let zookeeper = kafka.get("spec.zookeeper");
        node_sets.extend(zookeeper.map(|spec| ("ZooKeeper".to_owned(), spec, spec.get("template"))));
    }

    let mut risks = Vec::new();
    for (name, spec, template) in node_sets {
        let is_known = kafka.is_some() || template.is_some();
        let pod = template.and_then(|template| template.get("pod"));
        if is_known && number(spec, "replicas") > 1 && !pod.is_some_and(is_spread) {
            let why = match pod.and_then(|pod| pod.get(ANTI_AFFINITY)) {
                Some(affinity) if affinity.get(REQUIRED).is_some() => "their anti-affinity avoids only other pods",
                Some(_) => "their anti-affinity is only preferred",
                None => "they have no anti-affinity",
            };
            risks.push(format!(
                "pods of {name} may share a Kubernetes node and fail together, since {why}; require it"
            ));
        }
        let mut claims = spec.get("storage").into_iter().flat_map(volumes::volumes);
        if claims.any(|volume| volume.text_at("deleteClaim") == Some("true")) {
            risks.push(format!(
                "with `deleteClaim: true`, deleting the resource of {name} deletes its volumes too"
            ));
        }
    }
    let evicted = inherited.map_or(0, |template| number(template, "podDisruptionBudget.maxUnavailable"));
    if evicted > 1 {
        risks.push(format!(
            "the disruption budget lets Kubernetes evict {evicted} pods at once, which is a double failure; set \
             `maxUnavailable: 1`"
        ));
    }
    risks
}

/// Whether Kubernetes leaves a pod pending rather than schedule it next to another pod of the same set.
fn is_spread(pod: &Node) -> bool {
    let required = pod.get(&format!("{ANTI_AFFINITY}.{REQUIRED}"));
    let mut constraints = pod.get("topologySpreadConstraints").into_iter().flat_map(Node::items);
    required.is_some_and(|terms| terms.items().iter().any(|term| selects_own_pods(term, pod)))
        || constraints.any(|constraint| {
            constraint.text_at("whenUnsatisfiable") == Some("DoNotSchedule") && number(constraint, "maxSkew") <= 1
        })
}

/// Whether an affinity term selects these pods, using only labels that Strimzi or the template gives them. A term
/// without a selector matches no pods.
fn selects_own_pods(term: &Node, pod: &Node) -> bool {
    let Some(selector) = term.get("labelSelector") else {
        return false;
    };
    let own = pod.get("metadata.labels").map_or(&[][..], Node::entries);
    let is_own = |key: &str, value: &str| match key {
        "strimzi.io/kind" => value == "Kafka",
        "app.kubernetes.io/name" => matches!(value, "kafka" | "zookeeper"),
        "app.kubernetes.io/part-of" | "app.kubernetes.io/managed-by" => value.starts_with("strimzi-"),
        "app.kubernetes.io/instance" => true,
        _ if key.starts_with("strimzi.io/") => true,
        _ => own.iter().any(|(name, text)| name == key && text.text() == Some(value)),
    };
    let mut labels = selector.get("matchLabels").into_iter().flat_map(Node::entries);
    let mut expressions = selector.get("matchExpressions").into_iter().flat_map(Node::items);
    labels.all(|(key, value)| is_own(key, value.text().unwrap_or_default()))
        && expressions.all(|expression| {
            let key = expression.text_at("key").unwrap_or_default();
            let mut values = expression
                .get("values")
                .into_iter()
                .flat_map(Node::items)
                .filter_map(Node::text);
            match expression.text_at("operator") {
                Some("In") => values.any(|value| is_own(key, value)),
                Some("Exists") => key.starts_with("strimzi.io/") || own.iter().any(|(name, _)| name == key),
                _ => !values.any(|value| is_own(key, value)),
            }
        })
}

fn number(node: &Node, path: &str) -> u32 {
    node.text_at(path).and_then(|text| text.parse().ok()).unwrap_or(0)
}
