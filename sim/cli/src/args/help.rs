//! The layout of `--help`: groups the subcommands, for which clap has no headings, and sorts the flags under headings.

use clap::{Command, Subcommand};

use super::TrialCommand;
use crate::exit::Exit;

const GROUPS: [(&str, &[&str]); 6] = [
    ("Write a scenario", &["init", "lint", "list", "explain"]),
    ("Run trials", &["run", "play", "drill", "mutate", "hunt", "capacity"]),
    ("Understand a failure", &["replay", "shrink", "why", "confirm"]),
    ("Serve a cluster to your own tests", &["serve", "fault"]),
    ("Use stored results", &["report", "merge", "acls"]),
    ("Other commands", &["doctor", "schema", "completions", "man", "quirks"]),
];

/// The commands that have too many flags for one list.
const GROUPED: [&str; 10] = [
    "run", "serve", "hunt", "drill", "mutate", "capacity", "replay", "shrink", "why", "confirm",
];

/// Each heading with the long names of its flags, in the order in which they are printed.
const HEADINGS: [(&str, &str); 11] = [
    (
        "What to run",
        "shipped filter kafka kafka-version only skip every-broker all-topics full-load no-cures guided corpus \
         regressions",
    ),
    (
        "Seeds and limits",
        "seed seeds digest trials for reruns nearby fail-fast no-fail-fast wall-limit jobs",
    ),
    ("Changing the scenario", "set vary duration quirk"),
    (
        "Real programs",
        "exec real-time no-snapshots odd-inputs only-faults skip-faults",
    ),
    (
        "Addresses",
        "port bind advertise advertise-ports registry-port control-port control-bind",
    ),
    (
        "Passing and failing",
        "allow accept known strict no-strict baseline tolerance no-verdict verify verify-every",
    ),
    ("Shrinking", "shrink-for no-shrink to"),
    ("Events", "trace follow since until"),
    ("Terminal output", "verbose quiet json reached managed"),
    ("Files", "out records keep no-keep keep-at-most no-plots no-write"),
    ("CI", "profile shard junit markdown annotations"),
];

const EXAMPLES: &str = "\
Examples:
  trial run shipped:tour                      run the built-in tour
  trial play                                  watch it in the browser, and ask what if
  trial init                                  write scenario.toml, to edit
  trial run scenario.toml --trials 100        run it with 100 seeds
  trial replay scenario.toml --seed 7         look into one of them
  trial drill scenario.toml                   find which failures it survives
  trial mutate scenario.toml                  find which weak settings it would miss

  trial init --exec -- python3 service.py     write a scenario for your service
  trial run scenario.toml --exec              run the service once
  trial hunt scenario.toml --exec --for 5m    search for faults that break it

  trial help hunt                             print the flags of a command";

pub(super) fn template() -> String {
    let subcommands = TrialCommand::augment_subcommands(Command::new("trial"));
    let header = subcommands.get_styles().get_header();
    let literal = subcommands.get_styles().get_literal();
    let mut text = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (title, names) in GROUPS {
        text += &format!("\n{header}{title}:{header:#}\n");
        for name in names {
            let about = subcommands.find_subcommand(name).and_then(Command::get_about);
            text += &format!(
                "  {literal}{name:<12}{literal:#} {}\n",
                about.expect("each verb is documented")
            );
        }
    }
    text + &format!("\n{header}Options:{header:#}\n{{options}}{{after-help}}")
}

pub(super) fn epilogue() -> String {
    format!("{EXAMPLES}\n\n{}", Exit::MEANINGS)
}

/// Whether `subcommand` has the flag with this long name.
pub(super) fn has_flag(subcommand: &str, flag: &str) -> bool {
    let subcommands = TrialCommand::augment_subcommands(Command::new("trial"));
    let subcommand = subcommands.find_subcommand(subcommand);
    subcommand.is_some_and(|subcommand| subcommand.get_arguments().any(|arg| arg.get_long() == Some(flag)))
}

/// Sorts the flags of a command under their headings. A flag has the same heading in every command.
pub(super) fn group_flags(mut subcommand: Command) -> Command {
    if !GROUPED.contains(&subcommand.get_name()) {
        return subcommand;
    }
    for (heading, flags) in HEADINGS {
        for (order, flag) in flags.split_whitespace().enumerate() {
            let arg = subcommand.get_arguments().find(|arg| arg.get_long() == Some(flag));
            if let Some(id) = arg.map(|arg| arg.get_id().clone()) {
                // `mut_arg` also moves the flag to the end, and clap prints headings in the order of their first flags.
                subcommand = subcommand.mut_arg(id, |arg| arg.help_heading(heading).display_order(order));
            }
        }
    }
    subcommand
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::args::CommandLine;

    #[test]
    fn every_flag_of_a_grouped_command_has_a_heading() {
        let line = CommandLine::command();
        for name in GROUPED {
            let subcommand = line.find_subcommand(name).expect("a command");
            for arg in subcommand.get_arguments().filter(|arg| !arg.is_positional()) {
                assert!(arg.get_help_heading().is_some(), "{name} {:?}", arg.get_long());
            }
        }
    }

    #[test]
    fn every_flag_under_a_heading_exists() {
        for flag in HEADINGS.iter().flat_map(|(_, flags)| flags.split_whitespace()) {
            assert!(GROUPED.iter().any(|subcommand| has_flag(subcommand, flag)), "{flag}");
        }
    }
}
