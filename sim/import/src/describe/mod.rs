//! What `kafka-topics`, `kafka-consumer-groups` and `kafka-configs` print with `--describe`.
//!
//! A file may hold any of these outputs, between prompts and log lines. `topics`, `groups` and `configs` each pick
//! their own lines from it, and add to one `description`. `reduce` shrinks a large cluster, and `brokers` and
//! `settings` turn it into the settings that the other formats give too.

mod brokers;
mod configs;
mod description;
mod groups;
mod line;
mod reduce;
mod settings;
mod topics;

use reports::numbers::counted;

use crate::message::Message;
use crate::source::{Found, Source};
use description::Description;
use line::{lines, without_colours};

/// The text without a terminal's colours, if it has output of one of the tools.
pub(crate) fn output(text: &str) -> Option<String> {
    let text = without_colours(text);
    let is_output =
        lines("", &text).any(|line| topics::is_output(line) || groups::is_header(line) || configs::is_output(line));
    is_output.then_some(text)
}

/// Reads the outputs of one cluster. They take precedence over the settings that other files have given.
pub(crate) fn read(outputs: &[(&Source, String)], found: &mut Found) -> Result<(), Message> {
    let Some((first, _)) = outputs.first() else {
        return Ok(());
    };
    let mut description = Description::default();
    for (source, text) in outputs {
        topics::read(lines(&source.path, text), &mut description)?;
    }
    for (source, text) in outputs {
        configs::read(lines(&source.path, text), &mut description, found)?;
        groups::read(lines(&source.path, text), &mut description, found)?;
        for line in lines(&source.path, text).filter(|line| line.is_failure()) {
            let hint = "the scenario lacks whatever it failed to describe";
            found
                .left_out
                .push(line.message("the tool reported an error here", hint));
        }
    }
    found.notes.push(format!(
        "the outputs describe {}, {} and {}",
        counted(description.brokers.len() as u64, "broker"),
        counted(description.topics.len() as u64, "topic"),
        counted(description.groups.len() as u64, "group"),
    ));
    settings::adapt(&mut description, found);
    let racks = brokers::add(&description, &first.path, found)?;
    reduce::reduce(&mut description, &racks, found);
    settings::add(description, found);
    Ok(())
}
