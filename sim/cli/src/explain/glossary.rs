//! Trial's terms, read from the manual's glossary.

/// Each entry is a `## term` heading and its text. A link stands on a line of its own, as `See [title](page).`
const PAGE: &str = include_str!("../../../../docs/glossary.md");

pub fn names() -> impl Iterator<Item = &'static str> {
    entries().map(|(term, _)| term)
}

/// The entry for a term, or every entry for `glossary`.
pub fn named(name: &str) -> Vec<String> {
    let name = name.to_lowercase().replace('-', " ");
    entries()
        .filter(|(term, _)| name == term.replace('-', " ") || name == "glossary")
        .map(|(term, text)| render(term, text))
        .collect()
}

fn entries() -> impl Iterator<Item = (&'static str, &'static str)> {
    let sections = PAGE.split("\n## ").skip(1);
    sections.filter_map(|section| section.split_once(['\r', '\n']))
}

fn render(term: &str, text: &str) -> String {
    let mut lines = vec![format!("{term} (term)")];
    for line in text.lines().filter(|line| !line.is_empty()) {
        let link = line.strip_prefix("See [").and_then(|rest| rest.split_once("]("));
        lines.push(match link {
            Some((_, page)) => format!("See docs/{}.", page.trim_end_matches(").")),
            None => line.to_owned(),
        });
    }
    lines.join("\n  ") + "\n"
}
