//! The line that announces a run.

use crate::draft::Draft;
use crate::load::Load;
use crate::report::joined;

/// Describes the setup of the first run, or what has changed since the `previous` one.
pub(super) fn summary(draft: &Draft, previous: Option<&Draft>) -> String {
    let Some(previous) = previous else {
        return format!("with {}", main_parts(draft).join("; "));
    };
    if draft.pipelines != previous.pipelines && !draft.pipelines.is_empty() {
        return "to check the result".to_owned();
    }
    let [known, mut parts] = [previous, draft].map(|draft| [main_parts(draft), details(draft)].concat());
    parts.retain(|part| !known.contains(part));
    parts.extend((draft.records != previous.records).then(|| "other fields or ids in the records".to_owned()));
    match parts[..] {
        [] if draft.load != previous.load => "now with changed requests".to_owned(),
        [] if draft.hosts != previous.hosts => "now with another start order".to_owned(),
        [] => "once more".to_owned(),
        _ => format!("now with {}", parts.join("; ")),
    }
}

fn details(draft: &Draft) -> Vec<String> {
    let mut parts = vec![format!("{} inputs a second", draft.rate())];
    let mut list = |label: &str, names: String| parts.extend((!names.is_empty()).then(|| format!("{label} {names}")));
    if !draft.inputs.is_empty() {
        list("the topics", joined(&draft.topics));
    }
    list("one partition in", joined(&draft.topic_settings.unpartitioned));
    list("the share groups", joined(&draft.share_groups));
    list("a wait for", joined(draft.consumers.keys()));
    parts.extend(
        draft
            .hosts
            .brokers
            .iter()
            .map(|(host, port)| format!("a broker at {host}:{port}")),
    );
    for (program, database) in draft.hosts.databases() {
        let settings = program.env.iter().map(|(name, _)| name).chain(&database.args);
        parts.extend(settings.map(|setting| format!("{setting} for {}", program.name)));
    }
    parts.extend(draft.starts_late.then(|| "later inputs".to_owned()));
    parts
}

fn main_parts(draft: &Draft) -> Vec<String> {
    let inputs = joined(&draft.inputs);
    let mut parts = Vec::from_iter(draft.load.iter().map(Load::summary));
    parts.push(match draft.topics.len() {
        _ if !inputs.is_empty() => format!("records in {inputs}"),
        0 => "an empty cluster".to_owned(),
        count => reports::numbers::counted(count as u64, "topic"),
    });
    parts.extend(draft.hosts.servers().map(|(_, title)| title));
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_run_says_what_is_new() {
        let mut first = Draft::default();
        first.hosts.serve("api/1", "db", 5432);
        assert_eq!(summary(&first, None), "with an empty cluster; postgresql at db:5432");
        let mut second = first.clone();
        second.hosts.serve("api/1", "localhost", 587);
        second
            .hosts
            .admit_clients(|_| r#"FATAL:  database "sales" does not exist"#.to_owned());
        assert_eq!(
            summary(&second, Some(&first)),
            "now with the mail server `mail`; POSTGRES_DB for db"
        );
    }
}
