//! Helpers for the unit tests.

use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::parse::parse;

use crate::kind::Kind;
use crate::results::{Cell, Harm, Load, Row, Subject};

#[track_caller]
pub(crate) fn scenario(text: &str) -> Scenario {
    match parse("test", "test.toml", text) {
        Ok(parsed) => parsed.scenario,
        Err(error) => panic!("{}", error.render(false)),
    }
}

/// A row with these cells. Each name is a topic, unless it starts with `group `.
pub(crate) fn row(kind: Kind, cells: &[(&str, &[Harm])]) -> Row {
    let mut row = Row::new(kind, "broker 1".into(), Load::Probe, "trial/0".into());
    for (name, harms) in cells {
        let mut cell = Cell::new(match name.strip_prefix("group ") {
            Some(group) => Subject::Group(group.into()),
            None => Subject::Topic((*name).into()),
        });
        cell.harms.extend(*harms);
        row.cells.push(cell);
    }
    row
}
