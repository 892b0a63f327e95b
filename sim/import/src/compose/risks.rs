//! Weaknesses of Compose services that no trial can show.

use super::{Member, Project, Role};
use crate::message::some_of;

/// The suffixes of the variables that set the replication factor of the internal topics of servers such as Kafka
/// Connect and ksqlDB.
const FACTORS: [&str; 3] = ["REPLICATION_FACTOR", "TOPIC_REPLICATION", "_REPLICAS"];

pub(super) fn of(members: &[Member], project: &Project<'_>) -> Vec<String> {
    let mut risks = Vec::new();
    let nodes = members
        .iter()
        .filter(|member| matches!(member.role, Role::Broker | Role::ZooKeeper));
    let staying_down = nodes.filter(|member| !is_restarted(member, project));
    if let Some(names) = some_of(&Vec::from_iter(staying_down.map(|member| member.name.as_str()))) {
        risks.push(format!(
            "nothing restarts {names} after a crash or a reboot; set `restart: unless-stopped`"
        ));
    }
    for member in members.iter().filter(|member| member.role != Role::Broker) {
        let mut single = Vec::new();
        for (name, variable) in &member.variables {
            let is_of_topic = name.contains("TOPIC") || name.contains("REPLICATION");
            if is_of_topic && FACTORS.iter().any(|end| name.ends_with(end)) && variable.value.trim() == "1" {
                single.push(name.as_str());
            }
        }
        if let Some(variables) = some_of(&single) {
            risks.push(format!(
                "{} creates topics with one replica, which are offline with their broker; raise {variables}",
                member.name
            ));
        }
    }
    risks
}

fn is_restarted(member: &Member, project: &Project<'_>) -> bool {
    let text = |path| project.text(member.service.get(path)?);
    if member.service.get("deploy.restart_policy").is_some() {
        return text("deploy.restart_policy.condition").as_deref() != Some("none");
    }
    text("restart").is_some_and(|policy| !matches!(policy.as_str(), "" | "no" | "false"))
}
