//! The layout of `trial --help`. clap has headings for flags, but not for subcommands.

use clap::{Command, Subcommand};

use super::Verb;
use crate::exit::Exit;

const GROUPS: [(&str, &[&str]); 6] = [
    ("Write a scenario", &["init", "lint", "list", "explain"]),
    ("Run trials", &["run", "play", "drill", "mutate", "hunt", "capacity"]),
    ("Understand a failure", &["replay", "shrink", "why", "confirm"]),
    ("Serve a cluster to your own tests", &["serve", "fault"]),
    ("Use stored results", &["report", "merge", "acls"]),
    (
        "Other commands",
        &["doctor", "schema", "completions", "man", "quirks", "exec"],
    ),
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
    let verbs = Verb::augment_subcommands(Command::new("trial"));
    let header = verbs.get_styles().get_header();
    let literal = verbs.get_styles().get_literal();
    let mut text = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (title, names) in GROUPS {
        text += &format!("\n{header}{title}:{header:#}\n");
        for name in names {
            let about = verbs.find_subcommand(name).and_then(Command::get_about);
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
