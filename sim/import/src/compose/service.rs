//! A service's keys, merged from its definitions as Compose merges them.

use std::collections::{BTreeMap, BTreeSet};

use crate::yaml::Node;

/// The definitions of a service. Later ones override earlier ones.
#[derive(Default)]
pub struct Service(pub(super) Vec<Node>);

impl Service {
    /// The paths of the files that define the service.
    pub fn paths(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(Node::path)
    }

    /// The definition to which a patch adds variables: the last one with an `environment`, or else the last one.
    pub(crate) fn home(&self) -> Node {
        let with_variables = self.0.iter().rfind(|layer| layer.get("environment").is_some());
        with_variables.unwrap_or(&self.0[self.0.len() - 1]).clone()
    }

    /// The service's name in messages.
    pub fn title(&self, name: &str) -> String {
        format!("{}, service {name}", self.0[0].path())
    }

    /// The keys that have a value.
    pub fn keys(&self) -> BTreeSet<&str> {
        let keys = self.0.iter().flat_map(Node::entries).map(|(key, _)| key.as_str());
        keys.filter(|key| self.get(key).is_some()).collect()
    }

    /// The last value at a path such as `deploy.replicas`.
    pub fn get(&self, path: &str) -> Option<&Node> {
        self.all(path).pop().filter(|node| !node.is_null())
    }

    /// The values at `path` in all definitions, in merge order, starting from the last one that replaces earlier
    /// values.
    pub fn all(&self, path: &str) -> Vec<&Node> {
        path.split('.').fold(Vec::from_iter(&self.0), |parents, key| {
            let mut nodes = Vec::from_iter(parents.into_iter().filter_map(|parent| parent.get(key)));
            nodes.split_off(nodes.iter().rposition(|node| node.replaces).unwrap_or(0))
        })
    }

    /// The items of the list `key`, merged across the definitions.
    pub fn items(&self, key: &str) -> Vec<&Node> {
        self.all(key).into_iter().flat_map(Node::items).collect()
    }

    /// The services that `depends_on` names, each with its condition.
    pub fn dependencies(&self) -> BTreeMap<&str, Option<&str>> {
        let mut conditions = BTreeMap::new();
        for node in self.all("depends_on") {
            conditions.extend(node.items().iter().filter_map(Node::text).map(|name| (name, None)));
            for (name, entry) in node.entries() {
                let earlier = conditions.remove(name.as_str()).flatten();
                if !(entry.replaces && entry.is_null()) {
                    conditions.insert(name, entry.text_at("condition").or(earlier));
                }
            }
        }
        conditions
    }
}
