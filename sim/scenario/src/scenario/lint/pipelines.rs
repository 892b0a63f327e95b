//! Warnings about pipelines whose input records cannot be told apart.

use super::Lint;
use crate::scenario::{Envelope, Keys, Match, ProducerGroup, Template};

impl Lint<'_> {
    pub(super) fn pipelines(&mut self) {
        let scenario = self.scenario;
        for (index, pipeline) in scenario.pipelines.iter().enumerate() {
            // The keys of an aggregate are meant to repeat.
            if pipeline.aggregate.is_some() {
                continue;
            }
            let producers = scenario.producers.iter();
            for group in producers.filter(|group| group.highest_rate() > 0.0 && group.topics.contains(&pipeline.input))
            {
                if let Some((reason, hint)) = mismatch(&pipeline.matches, group) {
                    let (name, input) = (&group.name, &pipeline.input);
                    let message =
                        format!("results cannot be matched to the records of `{name}` in `{input}`: {reason}");
                    self.add(&format!("pipelines.{index}.match"), message, hint);
                }
            }
        }
    }
}

/// Why `matches` cannot identify the records of these producers, and a hint on how to fix that.
fn mismatch(matches: &Match, group: &ProducerGroup) -> Option<(String, String)> {
    const BY_ID: &str = "give the producers `value = '{\"id\": ${id}}'`, and write `match = \"json:id\"`";
    let envelopes = group.given_envelopes();
    let has_ids = |has_id: &dyn Fn(&Envelope) -> bool| group.envelopes.is_some() && envelopes.iter().all(has_id);
    match matches {
        Match::Contains(_) => None,
        Match::Key if has_ids(&|envelope| envelope.key.as_ref().is_some_and(Template::has_id)) => None,
        Match::Header(name)
            if has_ids(&|envelope| {
                envelope
                    .headers
                    .iter()
                    .any(|(header, value)| header == name && value.has_id())
            }) =>
        {
            None
        }
        Match::Key if group.keys.distribution == Keys::None && envelopes.is_empty() => {
            Some(("they have no keys".into(), BY_ID.into()))
        }
        Match::Key => Some((
            "their keys repeat, so one result can hide the loss of another".into(),
            BY_ID.into(),
        )),
        Match::Header(name) => {
            let is_numbered = (1..=group.headers).any(|number| *name == format!("header-{number}"));
            let mut templates = group.header_values.iter();
            let has_id = templates.any(|(header, template)| header == name && template.has_id());
            (!is_numbered && !has_id).then(|| {
                (
                    format!("they have no header `{name}` with `${{id}}` in it"),
                    format!("give the producers `header_values = {{ \"{name}\" = \"${{id}}\" }}`"),
                )
            })
        }
        Match::Value => (group.has_templates() && !group.templates().iter().all(Template::has_id))
            .then(|| ("their values repeat".into(), BY_ID.into())),
        // `values_file` has not been loaded yet, so its values cannot be checked.
        Match::Json(_) if group.values_file.is_some() => None,
        Match::Json(path) => {
            let field = |id| {
                let value = group.templates().first()?.render(id, b"key-1", 0, 0);
                let json: serde_json::Value = serde_json::from_slice(&value).ok()?;
                // A number in the path may be an index into an array.
                let steps = path.iter().map(|step| step.replace('~', "~0").replace('/', "~1"));
                json.pointer(&format!("/{}", steps.collect::<Vec<_>>().join("/")))
                    .cloned()
            };
            (field(1) == field(2)).then(|| {
                let example = path
                    .iter()
                    .rfold("${id}".to_owned(), |inner, step| format!("{{\"{step}\": {inner}}}"));
                (
                    format!(
                        "their values are not JSON with `${{id}}` in the field `{}`",
                        path.join(".")
                    ),
                    format!("give the producers `value = '{example}'`"),
                )
            })
        }
    }
}
