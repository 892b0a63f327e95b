//! A batch that is larger than a segment fails its sends.

use sim_events::checks::{Check, Findings};

use super::altered::{Altered, findings};

fn run(record_size: u32) -> Findings {
    let scenario = format!(
        r#"duration = "10s"
        topics = [{{ name = "orders", partitions = 1, config = {{ "segment.bytes" = 1024 }} }}]
        producers = [{{ name = "shop", topic = "orders", rate = 2, record_size = {record_size} }}]"#
    );
    findings(&scenario, Altered::Nothing)
}

#[test]
fn records_that_exceed_a_segment_fail() {
    let found = run(1000);
    assert!(found.violations(Check::FailedSends) > 0, "{found:#?}");
    assert!(found.worst().unwrap().evidence.contains("RECORD_LIST_TOO_LARGE"));
    assert!(run(900).is_clean());
}
