//! The Deployment, or other workload, that a `ScaledObject` scales.

use crate::source::Found;
use crate::yaml::Node;

pub(super) const HPA: &str = "HorizontalPodAutoscaler";

/// The definitions of one workload. Kustomize's overlays give it several.
pub(super) struct Workload<'a> {
    object: &'a Node,
    definitions: Vec<&'a Node>,
}

/// Whether a resource may be the workload of a `ScaledObject`, or a competing autoscaler.
pub(crate) fn may_be_related(resource: &Node) -> bool {
    let kind = resource.text_at("kind");
    matches!(kind, Some("Deployment" | "StatefulSet" | HPA))
        || kind.is_some() && resource.get("spec.template").is_some()
}

/// Whether a resource is the workload of a `ScaledObject`, or scales the same one.
pub(crate) fn is_related(object: &Node, resource: &Node) -> bool {
    is_target(object, resource) || has_same_target(object, resource)
}

pub(super) fn has_same_target(object: &Node, other: &Node) -> bool {
    target(object).is_some() && target(object) == target(other) && may_share_namespace(object, other)
}

/// The kind and the name of what an autoscaler scales.
fn target(autoscaler: &Node) -> Option<(&str, &str)> {
    let kind = autoscaler.text_at("spec.scaleTargetRef.kind").unwrap_or("Deployment");
    Some((kind, autoscaler.text_at("spec.scaleTargetRef.name")?))
}

fn is_target(object: &Node, resource: &Node) -> bool {
    let identity = resource.text_at("kind").zip(resource.text_at("metadata.name"));
    identity.is_some() && identity == target(object) && may_share_namespace(object, resource)
}

/// Whether two resources may be in one namespace. One that states none may be applied to any.
fn may_share_namespace(one: &Node, other: &Node) -> bool {
    let both = one
        .text_at("metadata.namespace")
        .zip(other.text_at("metadata.namespace"));
    both.is_none_or(|(one, other)| one == other)
}

impl<'a> Workload<'a> {
    pub fn of(object: &'a Node, resources: &'a [Node]) -> Workload<'a> {
        let definitions = resources.iter().filter(|node| is_target(object, node)).collect();
        Workload { object, definitions }
    }

    pub fn is_known(&self) -> bool {
        !self.definitions.is_empty()
    }

    pub fn get(&self, path: &str, found: &mut Found) -> Option<&'a Node> {
        let values = self.definitions.iter().filter_map(|node| node.get(path));
        agreed(values.collect(), path, found)
    }

    /// The value of a variable of the container whose environment KEDA reads, unless a ConfigMap or a Secret holds it.
    pub fn variable(&self, name: &str, found: &mut Found) -> Option<&'a Node> {
        let requested = self.object.text_at("spec.scaleTargetRef.envSourceContainerName");
        let value = |definition: &&'a Node| {
            let mut containers = definition.get("spec.template.spec.containers")?.items().iter();
            let container =
                containers.find(|container| requested.is_none() || container.text_at("name") == requested)?;
            let mut variables = container.get("env")?.items().iter();
            variables
                .rfind(|entry| entry.text_at("name") == Some(name))?
                .get("value")
        };
        agreed(self.definitions.iter().filter_map(value).collect(), name, found)
    }
}

fn agreed<'a>(values: Vec<&'a Node>, name: &str, found: &mut Found) -> Option<&'a Node> {
    let first = *values.first()?;
    if let Some(other) = values.iter().find(|other| other.text() != first.text()) {
        let why = format!(
            "{} has another value; give only the files that you deploy",
            first.location()
        );
        found.leave_out(&other.location(), &format!("`{name}`"), &why);
        return None;
    }
    Some(first)
}
