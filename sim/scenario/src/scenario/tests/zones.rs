//! Tests of zones: their members, invalid configurations, and zones as fault targets.

use super::*;

fn with_zones(rest: &str) -> Result<Scenario, ScenarioError> {
    let text = format!("[[topics]]\nname = \"orders\"\n[cluster]\nbrokers = 5\n{rest}");
    parse("test", "test.toml", &text).map(|loaded| loaded.scenario)
}

const ZONES: &str = "zones = [\"a\", \"b\", \"c\"]\n";
const READERS: &str = "[[consumers]]\nname = \"billing\"\ntopic = \"orders\"\n";

#[test]
fn servers_take_zones_in_turn_and_brokers_have_them_as_racks() {
    let scenario = with_zones(&format!("{ZONES}{READERS}zone = \"c\"")).unwrap();
    let nodes = [
        "broker 1",
        "broker 5",
        "controller 3",
        "billing/1",
        "billing/2 producer",
        "admin",
    ];
    assert_eq!(
        nodes.map(|node| scenario.zone_of(node).unwrap_or("-")),
        ["a", "b", "c", "c", "c", "-"]
    );
    assert_eq!(scenario.cluster.rack_of(7), Some("a"));
    let unaware = with_zones(&format!("{ZONES}rack_aware = false")).unwrap().cluster;
    assert_eq!((unaware.zone_of(2), unaware.rack_of(2)), (Some("b"), None));
}

#[test]
fn a_repeated_zone_gets_more_brokers_but_no_more_controllers() {
    let scenario = with_zones(
        "dedicated_controllers = 3\nzones = ['a', 'a', 'a', 'b', 'c']\n[[faults]]\nat = '1s'\nkill = 'zone a'",
    )
    .unwrap();
    let nodes = ["broker 3", "broker 4", "controller 2", "controller 3"];
    assert_eq!(nodes.map(|node| scenario.zone_of(node).unwrap()), ["a", "b", "b", "c"]);
    let (killed, _) = scenario.surroundings(&[]).affected_by(&scenario.faults[0].fault, 8);
    assert_eq!(killed, 4);
}

#[test]
fn impossible_zones_are_refused() {
    let fault = |fault: &str| format!("{ZONES}[[faults]]\nat = \"1s\"\n{fault}");
    for (rest, message) in [
        ("zones = [\"a\", \"a\"]".to_owned(), "two zones are called `a`"),
        ("zones = [\"a b\"]".to_owned(), "`a b` is not a valid zone name"),
        (format!("{ZONES}{READERS}zone = \"d\""), "there is no zone `d`"),
        (
            format!("{ZONES}config = {{ \"broker.rack\" = \"x\" }}"),
            "already gives each broker",
        ),
        (
            "[[measures]]\nthat = \"cross_zone()\"\nbelow = 1".to_owned(),
            "the cluster has no zones",
        ),
        (fault("kill = \"zone d\""), "there is no zone `d`"),
        (fault("wipe = \"zone a and zone b\""), "no majority would be left"),
        (
            fault("load_balancer = { clients = \"broker 1\", idle_timeout = \"1s\" }"),
            "`broker 1` is not a client",
        ),
    ] {
        let error = with_zones(&rest).unwrap_err().render(false);
        assert!(error.contains(message), "{error}");
    }
}

#[test]
fn a_zone_counts_as_all_of_its_nodes() {
    let drawn = |max_concurrent: u32| {
        let nemesis =
            format!("[nemesis]\ninterval = \"1s\"\nmax_concurrent = {max_concurrent}\nweights = {{ kill_zone = 1 }}");
        nemesis::plan(&with_zones(&format!("{ZONES}{nemesis}")).unwrap(), 1)
    };
    // Only zone c has a single broker.
    let alone = drawn(1);
    assert!(!alone.is_empty());
    assert!(
        alone
            .iter()
            .all(|planned| planned.fault.target() == Some(&Target::Zone("c".to_owned())))
    );
    let two_at_once = drawn(2);
    assert!(
        two_at_once
            .iter()
            .any(|planned| planned.fault.target() != Some(&Target::Zone("c".to_owned())))
    );
    assert!(
        two_at_once.windows(2).all(|pair| pair[0].until < Some(pair[1].at)),
        "no two zones fit"
    );
}
