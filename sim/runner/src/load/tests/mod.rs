//! Scenario files on the disk and in the binary.

mod files;
mod shipped;

use std::path::PathBuf;

use sim_scenario::scenario::lint::warnings;
use sim_scenario::scenario::notes::{Note, notes};
use sim_scenario::scenario::parse::parse;
use sim_scenario::scenario::write::to_toml;

use super::files::{find, load};

/// The shortest valid scenario: everything else has a default.
const TOPIC: &str = "[[topics]]\nname = \"orders\"\n";

#[test]
#[ignore = "long"]
fn the_shipped_scenarios_are_valid_have_no_warnings_and_read_back() {
    let root = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../scenarios");
    let found = find(&[root]).expect("there are scenarios");
    assert!(found.len() >= 16);
    for found in found {
        let loaded = load(&found).unwrap_or_else(|error| panic!("{}", error.render(false)));
        assert_eq!(warnings(&loaded.scenario, &loaded.spans), [], "{}", found.name);
        assert_ne!(loaded.scenario.teaches.trim(), "", "{} needs `teaches`", found.name);
        let mut notes = notes(&loaded.scenario, &loaded.spans).into_iter();
        // Ignore warnings about differences from Kafka, which the file cannot avoid.
        let is_avoidable = |note: &Note| note.level.is_warning() && !note.to_string().contains("docs/kafka.md");
        assert_eq!(notes.find(is_avoidable), None, "{}", found.name);

        let mut scenario = loaded.scenario.case(0).into_owned();
        let text = to_toml(&scenario);
        // The written case has only explicit faults, so none are left to draw.
        scenario.undrawn_faults.clear();
        match parse(&scenario.name, "written.toml", &text) {
            Ok(parsed) => assert_eq!(parsed.scenario, scenario, "{text}"),
            Err(error) => panic!("{text}\n{}", error.render(false)),
        }
    }
}
