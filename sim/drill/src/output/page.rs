//! The HTML page: a heat map of topics and groups against failures.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;

use reports::escape::xml;
use reports_html::page::{drill, href};
use reports_html::trial::REPORT;

use super::weaknesses::{Weakness, weaknesses};
use super::{tables, words};
use crate::results::{Cell, Harm, Load, Results, Row, Subject};

const LEGEND: &str = "<p class=\"legend\"><span class=\"loss\">loss</span> <span class=\"red\">lasting outage or missed bound</span> \
    <span class=\"amber\">lesser weakness</span> <span class=\"wait\">survives, after this wait</span> \
    <span class=\"ok\">hardly affected</span> <span class=\"untested\">untested</span> A cell opens the plots of its trial.</p>\n";

pub(super) fn page(results: &Results) -> String {
    let all = weaknesses(results);
    let headline = format!("Drill {}", words::headline(results));
    let mut body = format!(
        "<header>\n<h1>{}</h1>\n<p class=\"note\">{}, seed {}</p>\n",
        xml(&headline),
        xml(&results.file),
        results.seed
    );
    for (label, remark) in words::remarks(results) {
        body += &format!("<p class=\"note\"><b>{label}:</b> {}</p>\n", xml(&remark));
    }
    body += "</header>\n<main>\n";
    let commands = results
        .rows
        .iter()
        .map(|row| xml(&words::replay(results, row, Path::new(""))) + "\n");
    let commands = format!(
        "<p>From this folder. With <code>confirm</code> instead of <code>replay</code>, it runs on real Kafka.</p>\n<pre>{}</pre>\n",
        commands.collect::<String>()
    );
    for (title, content) in [
        ("What survives", heat_map(results)),
        ("Causes and cures", causes(&all)),
        ("Single failures", tables::single(results, &all, true).html()),
        (words::SEVERE, tables::severe(results, &all, true).html()),
        ("Replay", commands),
    ] {
        body += &format!("<section>\n<h2>{title}</h2>\n{content}</section>\n");
    }
    drill(&headline, &(body + "</main>\n"))
}

fn heat_map(results: &Results) -> String {
    let rows = &results.rows;
    let mut lines: BTreeMap<&Subject, Vec<Option<&Cell>>> = BTreeMap::new();
    for (column, row) in rows.iter().enumerate() {
        for cell in &row.cells {
            lines.entry(&cell.subject).or_insert_with(|| vec![None; rows.len()])[column] = Some(cell);
        }
    }
    let single = rows.iter().filter(|row| !row.kind.is_severe()).count();
    let mut lines = Vec::from_iter(lines);
    lines.sort_by_cached_key(|(_, cells)| {
        Reverse(cells[..single].iter().flatten().filter_map(|cell| cell.harm()).max())
    });

    let mut html = format!("{LEGEND}<div class=\"heat\"><table>\n<thead><tr><td></td>");
    for (columns, title) in [
        (single, "Single failures"),
        (rows.len() - single, "Double failures and worse"),
    ] {
        if columns > 0 {
            html += &format!("<th class=\"part\" colspan=\"{columns}\">{title}</th>");
        }
    }
    html += "</tr>\n<tr><td></td>";
    for row in rows {
        let probed = if row.load == Load::Probe { "*" } else { "" };
        html += &format!("<th scope=\"col\">{}{probed}</th>", xml(&row.title()));
    }
    html += "</tr></thead>\n<tbody>\n";
    for (subject, cells) in lines {
        let label = match subject {
            Subject::Topic(_) => "topic",
            Subject::Group(_) => "group",
            Subject::Cluster => "",
        };
        html += &format!("<tr><th scope=\"row\">{label} <b>{}</b></th>", xml(subject.name()));
        for (row, cell) in rows.iter().zip(cells) {
            let class = if row.kind.is_severe() { " class=\"severe\"" } else { "" };
            html += &format!(
                "<td{class}>{}</td>",
                cell.map(|cell| link(row, cell)).unwrap_or_default()
            );
        }
        html += "</tr>\n";
    }
    html + "</tbody>\n</table></div>\n"
}

fn link(row: &Row, cell: &Cell) -> String {
    let wait = cell.figures.unavailable.unwrap_or(0.0);
    let (class, text) = match cell.harm() {
        Some(Harm::Loss) => ("loss", format!("{} lost", cell.figures.lost)),
        Some(harm) if cell.is_red(row.kind) => ("red", words::harm(harm).to_owned()),
        Some(harm) => ("amber", words::harm(harm).to_owned()),
        None if row.inconclusive.is_some() => ("untested", "?".to_owned()),
        None if wait >= 2.0 => ("wait", words::seconds(wait)),
        None => ("ok", "ok".to_owned()),
    };
    let title = xml(&words::cell(cell));
    format!(
        "<a class=\"{class}\" href=\"{}\" title=\"{title}\">{text}</a>",
        plots(&row.folder)
    )
}

fn plots(folder: &str) -> String {
    format!("{}/{REPORT}#view=timeline", href(folder))
}

fn causes(all: &[Weakness<'_>]) -> String {
    let mut html = "<ol>\n".to_owned();
    for weakness in all {
        let badge = if weakness.is_severe() {
            "<span class=\"badge\">double or worse</span> "
        } else {
            ""
        };
        html += &format!(
            "<li><p>{badge}<b>{}.</b> {}",
            xml(&weakness.title(100)),
            xml(&weakness.sentences(all).join(" "))
        );
        if let Some((row, ..)) = weakness.cures().first()
            && let Some(cured) = &row.cured_folder
        {
            html += &format!(
                " Plots <a href=\"{}\">before</a> and <a href=\"{}\">after</a>.",
                plots(&row.folder),
                plots(cured)
            );
        }
        html += "</p></li>\n";
    }
    html + "</ol>\n"
}
