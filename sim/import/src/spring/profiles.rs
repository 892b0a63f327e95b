//! The files and documents of an application that its active profiles select.

use std::collections::BTreeSet;

use super::environment::{Environment, is_spring};
use crate::message::Message;
use crate::placeholders::is_unresolved;
use crate::properties::{self, Property};
use crate::source::{Found, Options, Source, stem};
use crate::variables::Variables;
use crate::{syntax, unread, yaml};

const BASE: &str = "application";
/// File extensions, from lowest to highest precedence.
const EXTENSIONS: [&str; 3] = ["yaml", "yml", "properties"];
const MAX_PROFILES: usize = 64;

struct Document {
    properties: Vec<Property>,
    /// Profile expressions. The document applies if one of them holds, or if there are none.
    conditions: Vec<String>,
}

/// Whether the file has a standard name, so that Spring loads it together with the other such files in its folder.
pub(super) fn is_standard(file: &Source) -> bool {
    (stem(&file.path) == BASE || profile(file).is_some())
        && EXTENSIONS.iter().any(|it| file.path.ends_with(&format!(".{it}")))
}

fn profile(file: &Source) -> Option<&str> {
    stem(&file.path).strip_prefix(BASE)?.strip_prefix('-')
}

pub(super) fn environment(
    files: &[&Source],
    variables: &Variables,
    options: Options<'_>,
    found: &mut Found,
) -> Result<Environment, Message> {
    let first = files[0];
    let mut read = Vec::new();
    let mut named = |stem: &str| -> Result<Vec<Document>, Message> {
        let mut all = Vec::new();
        for extension in EXTENSIONS.iter().filter(|_| is_standard(first)) {
            if let Some(file) = options.beside(&first.path, &format!("{stem}.{extension}"))? {
                all.extend(documents(&file)?);
                read.push(file.path);
            }
        }
        Ok(all)
    };
    let mut all = if is_standard(first) {
        named(BASE)?
    } else {
        documents(first)?
    };
    let unconditional = all
        .iter()
        .filter(|it| it.conditions.is_empty())
        .flat_map(|it| &it.properties);
    let mut active = active(&Environment::of(unconditional, variables), files, options.profiles);
    if active.extract_if(.., |name| is_unresolved(name)).count() > 0 {
        found.leave_out(
            &first.path,
            "an active profile",
            "its name is a placeholder; give it with `--active-profile`",
        );
    }
    for profile in &active {
        all.extend(named(&format!("{BASE}-{profile}"))?);
    }
    let mentioned = all
        .iter()
        .flat_map(|it| &it.conditions)
        .flat_map(|it| it.split([' ', '!', '&', '|', '(', ')']));
    let known: BTreeSet<&str> = mentioned
        .chain(read.iter().filter_map(|path| Some(stem(path).split_once('-')?.1)))
        .collect();
    if !options.profiles.is_empty() && !active.iter().any(|name| known.contains(name.as_str())) {
        found.misread.push(Message::new(
            &first.path,
            "no document or file has the active profiles",
            "check the name after `--active-profile`",
        ));
    }
    let from = if read.len() > 1 {
        format!("; read {}", read.join(", "))
    } else {
        String::new()
    };
    found.notes.push(format!(
        "{}: Spring's active profiles: {}{from}",
        first.path,
        active.join(", ")
    ));

    let applies =
        |it: &Document| it.conditions.is_empty() || it.conditions.iter().any(|condition| holds(condition, &active, 0));
    for skipped in all.extract_if(.., |it| !applies(it)) {
        if skipped.properties.iter().any(|it| it.name.contains("kafka")) {
            let what = format!("the document for `{}`", skipped.conditions.join(", "));
            found.leave_out(
                &skipped.properties[0].location(),
                &what,
                "its profile is not active; `--active-profile` selects it",
            );
        }
    }
    let properties = Vec::from_iter(all.iter().flat_map(|it| &it.properties));
    let is_used = |name: &str| {
        let placeholder = format!("${{{name}");
        is_spring(name) || properties.iter().any(|it| it.value.contains(&placeholder))
    };
    let mut local = properties.clone();
    local.retain(|it| unread::is_setting(&it.name) && !is_used(&it.name));
    unread::report(&local, found);
    Ok(Environment::of(properties, variables))
}

fn documents(file: &Source) -> Result<Vec<Document>, Message> {
    let text = properties::text(&file.path, &file.bytes)?;
    let parts: Vec<Vec<Property>> = if syntax::is_yaml(&file.path, &text) {
        syntax::yaml_documents(&file.path, &text)?
            .iter()
            .map(yaml::Node::flattened)
            .collect()
    } else {
        let separators = (1..)
            .zip(text.lines())
            .filter(|(_, line)| matches!(line.trim_end(), "#---" | "!---"));
        let separators = Vec::from_iter(separators.map(|(number, _)| Some(number)));
        let part = |it: &Property| separators.partition_point(|line| *line < it.line);
        properties::parse(&file.path, &file.bytes)?
            .chunk_by(|a, b| part(a) == part(b))
            .map(<[_]>::to_vec)
            .collect()
    };
    let document = |properties: Vec<Property>| {
        let local = Environment::of(&properties, &Variables::new());
        // A cloud platform is selected like a profile.
        let keys = [
            "spring.config.activate.on-profile",
            "spring.profiles",
            "spring.config.activate.on-cloud-platform",
        ];
        let conditions = keys
            .iter()
            .map(|key| local.list(key))
            .find(|list| !list.is_empty())
            .unwrap_or_default();
        Document { properties, conditions }
    };
    Ok(parts.into_iter().map(document).collect())
}

/// The active profiles, from the lowest precedence to the highest.
fn active(base: &Environment, files: &[&Source], chosen: &[String]) -> Vec<String> {
    let of_files = files
        .iter()
        .filter_map(|file| profile(file))
        .map(str::to_owned)
        .collect();
    let first = |lists: [Vec<String>; 3]| lists.into_iter().find(|list| !list.is_empty()).unwrap_or_default();
    let stated = [
        base.list("spring.profiles.include"),
        first([chosen.to_vec(), of_files, base.list("spring.profiles.active")]),
    ];
    let mut pending = first([
        stated.concat(),
        base.list("spring.profiles.default"),
        vec!["default".to_owned()],
    ]);
    pending.reverse();
    let mut active = Vec::new();
    while let Some(name) = pending.pop().filter(|_| active.len() < MAX_PROFILES) {
        if !active.contains(&name) {
            pending.extend(base.list(&format!("spring.profiles.group.{name}")).into_iter().rev());
            active.push(name);
        }
    }
    active
}

/// Evaluates an expression such as `prod & !(eu | us)`.
fn holds(expression: &str, active: &[String], depth: usize) -> bool {
    let (expression, inner) = (expression.trim(), |part: &str| {
        depth < MAX_PROFILES && holds(part, active, depth + 1)
    });
    let split = |operator: char| {
        let mut open = 0;
        expression.split_once(|c: char| {
            open += i32::from(c == '(') - i32::from(c == ')');
            open == 0 && c == operator
        })
    };
    if let Some((left, right)) = split('|') {
        inner(left) || inner(right)
    } else if let Some((left, right)) = split('&') {
        inner(left) && inner(right)
    } else if let Some(rest) = expression.strip_prefix('!') {
        !inner(rest)
    } else if let Some(rest) = expression.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')) {
        inner(rest)
    } else {
        active.iter().any(|name| name == expression)
    }
}
