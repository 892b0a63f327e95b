use core::time::Duration;

use broker_core::protocol::ApiKey;
use proptest::prelude::*;

use super::*;
use crate::faults::drop::Drop;
use crate::faults::hold::Hold;
use crate::faults::link::Link;
use crate::faults::partition::Partition;
use crate::faults::pause::Pause;
use crate::faults::power_loss::PowerLoss;
use crate::scenario::parse::parse;

fn scenario(brokers: u32, dedicated: u32, nemesis: &str) -> Scenario {
    let text = format!(
        "duration = \"60s\"\n[cluster]\nbrokers = {brokers}\ndedicated_controllers = {dedicated}\n\
         [[topics]]\nname = \"orders\"\npartitions = 4\n\
         [[faults]]\nat = \"20s\"\nfor = \"10s\"\nkill = \"broker 1\"\n[nemesis]\n{nemesis}"
    );
    parse("test", "test.toml", &text)
        .expect("the scenario is valid")
        .scenario
}

/// The maximum number of nodes affected at once, computed independently of the nemesis's bookkeeping.
fn max_affected(plan: &FaultPlan) -> u32 {
    let holds = |moment: Duration| {
        plan.iter()
            .filter(move |planned| planned.at <= moment && planned.until.is_none_or(|until| until >= moment))
    };
    let count = |moment| holds(moment).map(|planned| planned.fault.affects(0).0).sum();
    plan.iter().map(|planned| count(planned.at)).max().unwrap_or(0)
}

#[test]
fn a_weight_of_zero_is_never_drawn_and_every_other_kind_is() {
    let scenario = scenario(
        5,
        0,
        "interval = \"100ms\"\nduration = \"1ms\"\nweights = { pause = 1, link = 1 }",
    );
    let plan = plan(&scenario, 7);
    let drawn: Vec<_> = plan
        .iter()
        .filter(|planned| planned.until != Some(Duration::from_secs(30)))
        .collect();
    let pauses = drawn
        .iter()
        .filter(|planned| planned.fault.of_kind::<Pause>().is_some())
        .count();
    let links = drawn
        .iter()
        .filter(|planned| planned.fault.of_kind::<Link>().is_some())
        .count();
    assert!(pauses > 50 && links > 50, "{pauses} pauses and {links} links");
    assert_eq!(pauses + links, drawn.len());
}

#[test]
fn removing_a_weight_leaves_the_times_as_they_were() {
    let with = scenario(5, 0, "max_concurrent = 100\nweights = { pause = 1, kill = 1 }");
    let without = scenario(5, 0, "max_concurrent = 100\nweights = { pause = 1 }");
    let times = |scenario: &Scenario| -> Vec<_> {
        plan(scenario, 3)
            .iter()
            .map(|planned| (planned.at, planned.until))
            .collect()
    };
    assert_eq!(times(&with), times(&without));
}

#[test]
fn without_a_nemesis_the_plan_is_the_fixed_faults() {
    let mut scenario = scenario(3, 0, "");
    scenario.nemesis = None;
    assert_eq!(plan(&scenario, 1), scenario.faults);
}

#[test]
fn messages_of_every_api_are_drawn_between_those_who_speak_it() {
    let nemesis = "interval = \"10ms\"\nduration = \"1ms\"\nweights = { hold_any = 1, drop_any = 1 }\n\
                   [[producers]]\nname = \"app\"\ntopic = \"orders\"\nrate = 1\n\
                   [[workers]]\nname = \"billing\"\ncount = 2\ntopics = [\"orders\"]";
    let plan = plan(&scenario(3, 0, nemesis), 7);
    let faults = || plan.iter().map(|planned| &planned.fault);
    let held: Vec<_> = faults().filter_map(|fault| Some(&fault.of_kind::<Hold>()?.0)).collect();
    let lost: Vec<_> = faults().filter_map(|fault| Some(&fault.of_kind::<Drop>()?.0)).collect();
    for drawn in [held, lost] {
        let senders = |api: ApiKey, response: bool| {
            let of_api = drawn.iter().filter(|one| one.api == api && one.response == response);
            let mut senders: Vec<_> = of_api.map(|one| one.ends.from.to_string()).collect();
            senders.sort();
            senders.dedup();
            senders
        };
        // `ApiKey` lists the admin and transaction APIs after ApiVersions. The nemesis must not draw faults for them,
        // because that would change the plans of existing scenarios.
        let is_drawn = |api: ApiKey| api <= ApiKey::ApiVersions && api != ApiKey::DeleteRecords;
        assert!(drawn.iter().all(|one| is_drawn(one.api)));
        for api in ApiKey::ALL.iter().filter(|api| is_drawn(**api)) {
            assert!(!senders(*api, false).is_empty(), "{api:?}");
            assert_eq!(senders(*api, true), ["all"], "{api:?}");
        }
        assert_eq!(senders(ApiKey::Produce, false), ["client app/1"]);
        assert_eq!(
            senders(ApiKey::LeaveGroup, false),
            ["client billing/1", "client billing/2"]
        );
    }
}

#[test]
fn requests_of_transactions_are_drawn_for_transactional_programs() {
    let nemesis = "interval = \"10ms\"\nduration = \"1ms\"\nweights = { hold_transaction = 1 }\n\
                   [[producers]]\nname = \"app\"\ntopic = \"orders\"\nrate = 1\n\
                   [[producers]]\nname = \"job\"\ntopic = \"orders\"\nrate = 1\nconfig = { \"transactional.id\" = \"t\" }\n\
                   [[workers]]\nname = \"copy\"\ntopics = [\"orders\"]\ncommit = \"transaction\"";
    let plan = plan(&scenario(3, 0, nemesis), 7);
    let senders = |api: ApiKey| {
        let held = plan
            .iter()
            .filter_map(|planned| Some(&planned.fault.of_kind::<Hold>()?.0));
        let requests = held.filter(|one| one.api == api && !one.response);
        let senders: std::collections::BTreeSet<_> = requests.map(|one| one.ends.from.to_string()).collect();
        Vec::from_iter(senders)
    };
    assert_eq!(senders(ApiKey::EndTxn), ["client copy/1", "client job/1"]);
    assert_eq!(senders(ApiKey::TxnOffsetCommit), ["client copy/1"]);
    assert_eq!(senders(ApiKey::WriteTxnMarkers), ["all"]);
    assert_eq!(
        senders(ApiKey::AddPartitionsToTxn),
        ["all", "client copy/1", "client job/1"]
    );
}

#[test]
fn a_partial_partition_is_between_two_nodes() {
    let plan = plan(
        &scenario(5, 0, "interval = \"1s\"\nweights = { partial_partition = 1 }"),
        7,
    );
    let drawn: Vec<_> = plan
        .iter()
        .filter_map(|planned| planned.fault.of_kind::<Partition>())
        .collect();
    assert!(!drawn.is_empty());
    for Partition(groups) in drawn {
        assert_eq!(groups.iter().map(Vec::len).collect::<Vec<_>>(), [1, 1]);
        assert_ne!(groups[0], groups[1]);
    }
}

#[test]
fn some_that_lose_power_are_neither_one_nor_all() {
    let nemesis = "interval = \"100ms\"\nduration = \"1ms\"\nweights = { power_loss_of_some = 1 }";
    for (capacity, max) in [(3, 3), (9, 4)] {
        let plan = plan(&scenario(5, 0, &format!("{nemesis}\nmax_concurrent = {capacity}")), 7);
        let drawn = plan.iter().filter_map(|planned| planned.fault.of_kind::<PowerLoss>());
        let counts = drawn.map(|loss| loss.0.each().len());
        assert_eq!((counts.clone().min(), counts.max()), (Some(2), Some(max)));
        assert!(max_affected(&plan) <= capacity);
    }
}

proptest! {
    #[test]
    fn a_plan_keeps_its_bounds(
        seed in any::<u64>(),
        brokers in 1u32..8,
        dedicated in 0u32..4,
        start in 0u64..30,
        length in 1u64..30,
        interval in 50u64..20_000,
        holds in 1u64..30_000,
        max_concurrent in 1u32..6,
        power_loss in 0u32..3,
    ) {
        let stop = start + length;
        let spec = format!(
            "start = \"{start}s\"\nstop = \"{stop}s\"\ninterval = \"{interval}ms\"\nduration = \"{holds}ms\"\n\
             max_concurrent = {max_concurrent}\n\
             weights = {{ kill = 3, power_loss = {power_loss}, restart = 1, pause = 1, partition = 4, one_way = 1, slow_disk = 1, link = 1 }}"
        );
        let scenario = scenario(brokers, dedicated, &spec);
        let first = plan(&scenario, seed);
        prop_assert_eq!(&first, &plan(&scenario, seed), "one seed, one plan");
        prop_assert!(first.is_sorted_by_key(|planned| planned.at));
        let drawn: FaultPlan = first.iter().filter(|planned| !scenario.faults.contains(planned)).cloned().collect();
        for planned in &drawn {
            let until = planned.until.expect("the nemesis lets go");
            prop_assert!(planned.at >= Duration::from_secs(start) && planned.at < Duration::from_secs(stop));
            prop_assert!(until > planned.at && until <= Duration::from_secs(stop));
            prop_assert!(until - planned.at <= Duration::from_millis(holds * 3 / 2 + 1));
            if power_loss == 0 {
                prop_assert!(planned.fault.of_kind::<PowerLoss>().is_none());
            }
        }
        prop_assert!(max_affected(&first) <= max_concurrent, "{:?}", first);
    }
}
