//! Imports the `--describe` output of `kafka-topics`, `kafka-consumer-groups`, `kafka-configs` and `kafka-log-dirs`.
//!
//! A file may hold any of these outputs, mixed with prompts and log lines. `topics`, `groups`, `configs` and `log_dirs`
//! each parse their own lines into one shared `description`. `current_state` captures the cluster's current state,
//! `reduce` shrinks a large cluster, and `brokers`, `settings` and `consumers` convert the description to the settings
//! that the other formats also produce.

mod brokers;
mod configs;
mod consumers;
mod current_state;
mod description;
mod failure;
mod groups;
mod line;
mod log_dirs;
mod merge;
mod observers;
mod reduce;
mod settings;
mod throttles;
mod topics;

use reports::escape::without_styles;
use reports::numbers::counted;

use crate::message::Message;
use crate::source::{Found, Source};
use description::Description;
pub(crate) use failure::failure;
use line::{Line, lines};

/// Strips terminal colour codes from `text`. `None` if it contains no output of these tools.
pub(crate) fn output(text: &str) -> Option<String> {
    let text = without_styles(text);
    let is_output = lines("", &text).any(|line| {
        topics::is_output(line) || groups::is_header(line) || configs::is_output(line) || log_dirs::is_output(line)
    });
    is_output.then_some(text)
}

/// Reads the outputs of one cluster. They take precedence over the settings that other files have given.
pub(crate) fn read(outputs: &[(&Source, String)], found: &mut Found) -> Result<(), Message> {
    let Some((first, _)) = outputs.first() else {
        return Ok(());
    };
    let mut description = Description::default();
    for (source, text) in outputs {
        check_failures(&source.path, text, found)?;
        topics::read(lines(&source.path, text), &mut description)?;
    }
    for (source, text) in outputs {
        configs::read(lines(&source.path, text), &mut description, found)?;
        groups::read(lines(&source.path, text), &mut description, found)?;
    }
    for (source, text) in outputs {
        log_dirs::read(lines(&source.path, text), &mut description, found)?;
    }
    found.notes.push(format!(
        "the outputs describe {}, {} and {}",
        counted(description.brokers.len() as u64, "broker"),
        counted(description.topics.len() as u64, "topic"),
        counted(description.groups.len() as u64, "group"),
    ));
    found.degraded = current_state::warnings(&description);
    throttles::take(&mut description, found);
    observers::adapt(&mut description, found);
    settings::adapt(&mut description, found);
    found.described.lags = current_state::lags(&description);
    let racks = brokers::add(&description, &first.path, found)?;
    reduce::reduce(&mut description, &racks, found);
    settings::add(description, found);
    Ok(())
}

/// Fails on a tool's fatal error, and warns about other errors. `kafka-consumer-groups` continues after failing to
/// describe a group, while the other tools stop.
fn check_failures(path: &str, text: &str, found: &mut Found) -> Result<(), Message> {
    let is_fatal = |line: &Line<'_>| {
        let starts = [
            "Error while executing topic",
            "Error while executing config",
            "Error: Executing consumer group",
        ];
        starts.iter().any(|start| line.text.starts_with(start))
    };
    let failures = Vec::from_iter(lines(path, text).filter(|line| line.is_failure()));
    if let Some(fatal) = failures.iter().copied().find(is_fatal) {
        let messages = Vec::from_iter(failures.iter().map(|line| line.text)).join("\n");
        return Err(failure::explain(fatal, &messages));
    }
    for line in failures {
        let hint = "the scenario lacks whatever it failed to describe";
        found
            .left_out
            .push(line.message("the tool reported an error here", hint));
    }
    Ok(())
}
