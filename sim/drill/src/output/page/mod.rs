//! The HTML page. Its first screen has the verdict, the present state and the worst lines of the heat map.

mod heat_map;

use std::path::Path;

use reports::escape::xml;
use reports::html::page::{drill, href};
use reports::html::trial::REPORT;
use reports::numbers::counted;

use super::weaknesses::{Weakness, weaknesses};
use super::{phrases, tables};
use crate::results::{Present, Results, Subject};
use crate::stored;

/// The maximum width of the names in a weakness's title, in characters.
const TITLE_WIDTH: usize = 100;
/// A double failure can harm every topic. Without this limit, topic names would make up most of a large cluster's page.
const MAX_NAMES_IF_SEVERE: usize = 500;

pub(super) fn page(results: &Results) -> String {
    let all = weaknesses(results);
    let headline = format!("Drill {}", phrases::headline(results));
    let severe = tables::severe(results, &all, true);
    let table = |requested: &str| {
        let found = severe.iter().find(|(heading, _)| *heading == requested);
        found.map(|(_, table)| table.html()).unwrap_or_default()
    };
    let sections = [
        ("survives", "What survives", heat_map::heat_map(results, &all)),
        ("causes", "Causes and cures", causes(&all)),
        ("single", "Single failures", tables::single(results, &all, true).html()),
        ("incurable", phrases::INCURABLE, table(phrases::INCURABLE)),
        ("severe", phrases::SEVERE, table(phrases::SEVERE)),
        ("notes", "Notes and assumptions", notes(results)),
        ("replay", "Replay", commands(results)),
    ];
    let mut links = Vec::new();
    if !results.procedures.is_empty() {
        links.push("<a href=\"runbook.md\"><b>Runbook</b></a>".to_owned());
    }
    let mut main = String::new();
    for (id, title, content) in sections.iter().filter(|(.., content)| !content.is_empty()) {
        if matches!(*id, "causes" | "notes") {
            links.push(format!("<a href=\"#{id}\">{title}</a>"));
        }
        main += &format!("<section id=\"{id}\">\n<h2>{title}</h2>\n{content}</section>\n");
    }
    let body = format!(
        "<header>\n<h1>{}</h1>\n<p class=\"note about\"><span>{}, seed {}</span> {}</p>\n{}</header>\n<main>\n{main}</main>\n",
        xml(&headline),
        xml(&results.file),
        results.seed,
        links.join(" "),
        present(&results.present) + &risks(results),
    );
    drill(&headline, &body)
}

/// Which brokers can be restarted now, and why the others cannot.
fn present(present: &Present) -> String {
    if !present.is_placed {
        return String::new();
    }
    let state = if present.is_degraded {
        "<span class=\"badge bad\">replicas are out of sync</span> "
    } else {
        ""
    };
    let ids = Vec::from_iter(present.restartable.iter().map(u32::to_string)).join(", ");
    let restartable = match present.restartable.len() {
        0 => "<b>No broker</b> can be restarted now".to_owned(),
        _ if present.blocked.is_empty() => "<b>Any one broker</b> can be restarted now".to_owned(),
        1 => format!("Only <b>broker {ids}</b> can be restarted now"),
        _ => format!("Any one of <b>brokers {ids}</b> can be restarted now"),
    };
    if present.blocked.is_empty() {
        return format!("<p>{state}{restartable}.</p>\n");
    }
    let question = if present.restartable.is_empty() {
        "Why not?"
    } else {
        "Why not the others?"
    };
    let mut html = format!(
        "<details class=\"present\"><summary>{state}{restartable}. <span class=\"more\">{question}</span></summary>\n<ul>\n"
    );
    for (broker, reason) in &present.blocked {
        html += &format!("<li><b>Broker {broker}:</b> {}</li>\n", xml(reason));
    }
    html + "</ul></details>\n"
}

fn risks(results: &Results) -> String {
    let items = String::from_iter(results.risks.iter().map(|risk| format!("<li>{}</li>\n", xml(risk))));
    if items.is_empty() {
        return items;
    }
    format!("<div class=\"risks\"><b>Risks that no trial shows</b>\n<ul>\n{items}</ul></div>\n")
}

fn causes(all: &[Weakness<'_>]) -> String {
    let mut html = String::new();
    for (number, weakness) in (1..).zip(all) {
        let kind = weakness.cells[0].0.kind;
        let badge = if kind.is_incurable() {
            "<span class=\"badge\">no cure</span> "
        } else if kind.is_severe() {
            "<span class=\"badge\">double or worse</span> "
        } else {
            ""
        };
        let (title, names) = title_and_names(weakness);
        html += &format!(
            "<li id=\"cause-{number}\"><p>{badge}<b>{}.</b> {}",
            xml(&title),
            xml(&weakness.sentences(all, true).join(" "))
        );
        if let Some((row, ..)) = weakness.cures().first()
            && let Some(cured) = &row.cured_folder
            && row.has_trial()
        {
            html += &format!(
                " Plots <a href=\"{}\">before</a> and <a href=\"{}\">after</a>.",
                plots(&row.folder),
                plots(cured)
            );
        }
        html += &format!("</p>{names}</li>\n");
    }
    if html.is_empty() {
        html
    } else {
        format!("<ol>\n{html}</ol>\n")
    }
}

/// The title of a weakness, and a separate list of the affected subjects if they do not fit in the title.
fn title_and_names(weakness: &Weakness<'_>) -> (String, String) {
    let title = weakness.title(TITLE_WIDTH);
    if title == weakness.title(usize::MAX) {
        return (title, String::new());
    }
    let subjects = weakness.subjects();
    let count = counted(subjects.len() as u64, subjects.first().copied().map_or("", noun));
    let names = if weakness.is_severe() && subjects.len() > MAX_NAMES_IF_SEVERE {
        format!("<p class=\"note\">{} names them.</p>", stored::FILE)
    } else {
        let names = xml(&phrases::names(subjects, usize::MAX));
        format!("<details><summary>Their names</summary><p class=\"names\">{names}</p></details>")
    };
    (format!("{count}: {}", weakness.cause()), names)
}

fn notes(results: &Results) -> String {
    let mut html = String::new();
    // Omit the risks and the restartable brokers, which the header already shows.
    let restartable = phrases::restartable(&results.present);
    let mut labelled = phrases::notes(results);
    labelled.retain(|(_, note)| Some(note) != restartable.as_ref() && !results.risks.contains(note));
    for (label, note) in labelled {
        html += &format!("<p class=\"note\"><b>{label}:</b> {}</p>\n", xml(&note));
    }
    html
}

fn commands(results: &Results) -> String {
    let rows = results.rows.iter().filter(|row| row.has_trial());
    let commands = String::from_iter(rows.map(|row| xml(&phrases::replay(results, row, Path::new(""))) + "\n"));
    if commands.is_empty() {
        return commands;
    }
    format!(
        "<p>From this folder. With <code>confirm</code> instead of <code>replay</code>, it runs on real Kafka.</p>\n<pre>{commands}</pre>\n"
    )
}

fn noun(subject: &Subject) -> &'static str {
    match subject {
        Subject::Topic(_) => "topic",
        Subject::Group(_) => "group",
        _ => "",
    }
}

fn plots(folder: &str) -> String {
    format!("{}/{REPORT}#view=timeline", href(folder))
}
