//! Extracts a broker's settings from a service's `entrypoint` and `command`.

use crate::compose::Member;
use crate::compose::script::values;
use crate::placeholders::{Syntax, UNRESOLVED, resolve};
use crate::properties::Property;

#[derive(Default)]
pub(super) struct Command {
    /// The file that the command starts the broker with, if it bypasses the image's script.
    pub config_file: Option<String>,
    /// The arguments of `--override`.
    pub overrides: Vec<Property>,
    /// Whether the command may change a properties file before it starts the broker.
    pub edits_file: bool,
    /// Whether that change may affect the replication factors of the internal topics.
    pub may_replace_defaults: bool,
}

impl Command {
    pub fn of(member: &Member) -> Command {
        let mut command = Command::default();
        let Some(origin) = ["command", "entrypoint", "build"]
            .iter()
            .find_map(|key| member.service.get(key))
        else {
            return command;
        };
        let words = member.commands.concat();
        // `--set` is Redpanda's flag. Redpanda's settings have other names, so they are reported as left out.
        for (name, value) in values(&words, &["--override", "--set"])
            .iter()
            .filter_map(|entry| entry.split_once('='))
        {
            let is_complete = !value.ends_with(',') && !value.contains('`');
            let value = if is_complete { value } else { UNRESOLVED };
            command.overrides.push(Property {
                value: resolve(Syntax::Compose, value, &|name| Some(&member.variables.get(name)?.value)),
                is_continued: false,
                ..origin.property(name)
            });
        }
        if !member.mentions(&["docker/configure", "kafka/setup.sh"]) {
            let mut arguments = words
                .iter()
                .skip_while(|word| !word.contains("kafka-server-start"))
                .skip(1);
            command.config_file = arguments.find(|word| !word.starts_with('-')).cloned();
        }
        for words in &member.commands {
            let line = words.join(" ");
            let has =
                |tools: &[&str]| line.contains(".properties") && words.iter().any(|word| tools.contains(&&**word));
            let redirection = line
                .rsplit_once('>')
                .filter(|(_, target)| target.contains(".properties"));
            let overwrites = has(&["cp", "mv", "tee"]) || redirection.is_some_and(|(before, _)| !before.ends_with('>'));
            let edits = overwrites || redirection.is_some() || has(&["sed"]);
            command.edits_file |= edits;
            command.may_replace_defaults |= overwrites || edits && member.mentions(&["replication.factor"]);
        }
        command
    }
}
