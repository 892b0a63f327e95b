//! Environment variables: `.env` files, and the names that Kafka's images give to settings.

use std::collections::BTreeMap;

use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::kafka_keys::definitions::matches;

use super::message::Message;
use super::placeholders::{Syntax, UNRESOLVED, resolve};
use super::properties::{self, Property};
use super::source::Source;

/// Variables by name, each with its location.
pub type Variables = BTreeMap<String, Property>;

pub const PREFIX: &str = "KAFKA_";
pub const BITNAMI_PREFIX: &str = "KAFKA_CFG_";

/// The variables that the images' own scripts read, which are not Kafka settings, as patterns of setting names.
const IMAGE_VARIABLES: &str = "opts *.opts jmx.* log4j.* tools.* *cluster.id enable.kraft version tls.* ssl.* *.user *.users \
                         *.password *.passwords client.listener.name *host.name port advertised.port rest.*";

/// Reads a `.env` file as Compose does. Placeholders may refer to variables from earlier lines.
pub fn parse(source: &Source) -> Result<Variables, Message> {
    parse_with(source, &|text, earlier| {
        resolve(Syntax::Compose, text, &|name| Some(&earlier.get(name)?.value))
    })
}

/// Reads an env file in Compose's `raw` format, in which quotes and `$` have no special meaning.
pub fn parse_raw(source: &Source) -> Result<Variables, Message> {
    let text = properties::text(&source.path, &source.bytes)?;
    let variable = |(line, text): (usize, &str)| {
        let (name, value) = text
            .trim_start()
            .split_once('=')
            .filter(|(name, _)| !name.starts_with('#'))?;
        Some((name.to_owned(), variable_at(source, line, name, value)))
    };
    Ok((1..).zip(text.lines()).filter_map(variable).collect())
}

/// Trims the values, since Kafka and Spring ignore the spaces around a setting's value.
pub fn trimmed(mut variables: Variables) -> Variables {
    for variable in variables.values_mut() {
        variable.value = variable.value.trim().to_owned();
    }
    variables
}

/// Like [`parse`]. `interpolate` gets each value, and the variables of the lines before it.
pub fn parse_with(source: &Source, interpolate: &dyn Fn(&str, &Variables) -> String) -> Result<Variables, Message> {
    let text = properties::text(&source.path, &source.bytes)?;
    let (mut lines, mut variables) = ((1..).zip(text.lines()), Variables::new());
    while let Some((line, first)) = lines.next() {
        let Some((name, rest)) = assignment(first) else {
            // A name without a value passes the variable through from the environment.
            let name = first.trim();
            if name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
                let value = interpolate(&format!("${{{name}-}}"), &variables);
                if !value.is_empty() && value != UNRESOLVED {
                    variables.insert(name.to_owned(), variable_at(source, line, name, &value));
                }
            }
            continue;
        };
        let quote = rest.trim_start().chars().next().filter(|c| matches!(c, '"' | '\''));
        let mut value = match quote {
            None => rest
                .replace('\t', " ")
                .split(" #")
                .next()
                .unwrap_or_default()
                .trim()
                .to_owned(),
            Some(quote) => {
                let parts = [&rest.trim_start()[1..]]
                    .into_iter()
                    .chain(lines.by_ref().map(|(_, next)| next));
                let unclosed = || {
                    Message::new(
                        format!("{}:{line}", source.path),
                        "this quote is never closed",
                        "close it",
                    )
                };
                quoted(quote, parts).ok_or_else(unclosed)?
            }
        };
        if quote != Some('\'') {
            value = interpolate(&value, &variables);
        }
        variables.insert(name.to_owned(), variable_at(source, line, name, &value));
    }
    Ok(variables)
}

fn variable_at(source: &Source, line: usize, name: &str, value: &str) -> Property {
    Property {
        is_continued: value.contains('\n'),
        ..Property::stated(&source.path, line, name, value)
    }
}

/// Splits a line that sets a variable into the name and the rest.
pub fn assignment(line: &str) -> Option<(&str, &str)> {
    let (name, rest) = line.split_once(['=', ':'])?;
    let name = name.trim().trim_start_matches("export ").trim_start();
    name.chars()
        .all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-'))
        .then_some((name, rest))
}

/// The text up to the closing quote, which may be on a later line.
fn quoted<'a>(quote: char, lines: impl Iterator<Item = &'a str>) -> Option<String> {
    let (mut chars, mut text) = (lines.flat_map(|line| line.chars().chain(['\n'])), String::new());
    loop {
        match chars.next()? {
            c if c == quote => return Some(text),
            '\\' => match chars.next()? {
                c if c == quote => text.push(c),
                c if quote == '\'' => text.extend(['\\', c]),
                'n' => text.push('\n'),
                'r' => text.push('\r'),
                't' => text.push('\t'),
                '\\' => text.push('\\'),
                '$' => text.push_str("$$"),
                c => text.extend(['\\', c]),
            },
            c => text.push(c),
        }
    }
}

/// The setting that a variable stands for: `_` is a dot, `__` an underscore and `___` a hyphen.
pub fn setting(variable: &Property) -> Option<Property> {
    let name = variable
        .name
        .strip_prefix(BITNAMI_PREFIX)
        .or(variable.name.strip_prefix(PREFIX))?;
    let name = name
        .to_lowercase()
        .replace('_', ".")
        .replace("...", "-")
        .replace("..", "_");
    let is_setting = Kind::ALL.iter().any(|kind| kind.has(&name))
        || !IMAGE_VARIABLES.split(' ').any(|pattern| matches(pattern, &name));
    is_setting.then(|| Property {
        name,
        ..variable.clone()
    })
}

/// The variable that stands for a setting.
pub fn name_of(prefix: &str, setting: &str) -> String {
    let name = setting.replace('_', "__").replace('-', "___").replace('.', "_");
    format!("{prefix}{}", name.to_uppercase())
}

/// Whether the settings include one that only a running node needs.
pub fn starts_node(settings: &[Property]) -> bool {
    const NAMES: [&str; 5] = [
        "process.roles",
        "node.id",
        "listeners",
        "advertised.listeners",
        "controller.quorum.voters",
    ];
    settings.iter().any(|it| NAMES.contains(&it.name.as_str()))
}
