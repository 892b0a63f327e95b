//! Reads the data that a `report.html` embeds.

use std::fs;
use std::path::Path;

use serde_json::Value;

/// The data of a report, as `reports/page/data.d.ts` describes it.
pub struct Report(pub Value);

impl Report {
    /// Reads the report in a trial's folder. Like a browser, it assumes that the data ends at the first `</script`.
    pub fn read(folder: &Path) -> Report {
        let page = fs::read_to_string(folder.join("report.html")).expect("a report");
        let (_, rest) = page.split_once("id=\"data\">").expect("its data");
        let (json, _) = rest.split_once("</script").expect("the end of its data");
        Report(serde_json::from_str(json).expect("JSON"))
    }

    /// Every event as `node: text`.
    pub fn events(&self) -> Vec<String> {
        let count = list(&self.0["timeline"]["events"]["time"]).len();
        (0..count).map(|event| self.event(&event.into())).collect()
    }

    /// The event with this index as `node: text`.
    pub fn event(&self, event: &Value) -> String {
        let timeline = &self.0["timeline"];
        let column = |name: &str| &timeline["events"][name][index(event)];
        let node = column("node").is_u64().then(|| self.node(column("node")));
        let sentence = text(&timeline["strings"][index(column("text"))]);
        format!("{}: {sentence}", node.unwrap_or("simulator"))
    }

    /// The name of the node with this index.
    pub fn node(&self, node: &Value) -> &str {
        text(&self.0["timeline"]["nodes"][index(node)]["name"])
    }

    /// The events that the witness of the first finding, which decides the verdict, refers to.
    pub fn witness(&self) -> Vec<String> {
        let lines = list(&self.0["findings"][0]["witness"]).iter();
        lines.map(|line| self.event(&line["event"])).collect()
    }

    /// The events of the messages that led to the witnesses.
    pub fn causes(&self) -> Vec<String> {
        let messages = &self.0["timeline"]["messages"];
        let causes = list(&messages["witness"]).iter();
        causes.map(|one| self.event(&messages["event"][index(one)])).collect()
    }

    /// The value of `field` in each object of the top-level list `name`.
    pub fn each(&self, name: &str, field: &str) -> Vec<&str> {
        list(&self.0[name]).iter().map(|one| text(&one[field])).collect()
    }
}

pub fn list(value: &Value) -> &[Value] {
    value.as_array().expect("a list")
}

/// Asserts that each of `parts` occurs in some line, in this order.
#[track_caller]
pub fn assert_in_order(lines: &[String], parts: &[&str]) {
    let mut rest = lines.iter();
    for part in parts {
        let shown = &lines[..lines.len().min(60)];
        assert!(rest.any(|line| line.contains(part)), "`{part}` is missing: {shown:#?}");
    }
}

fn index(value: &Value) -> usize {
    value.as_u64().expect("an index") as usize
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a text")
}
