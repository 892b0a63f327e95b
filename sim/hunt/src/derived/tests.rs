use broker_core::protocol::ApiKey;
use sim_events::history::SimTime;
use sim_runner::observers::observation::{Call, Client, Step, Updates};
use sim_runner::trial::{Wanted, run};
use sim_scenario::scenario::parse::parse;
use sim_scenario::scenario::write::to_toml;

use super::kinds::{Frequency, Kind, Weight};
use super::*;

const SCENARIO: &str = r#"
duration = "20s"
time = "virtual"
cluster = { zones = ["a", "b", "c"] }
topics = [{ name = "orders", partitions = 3 }, { name = "invoices" }]
producers = [{ name = "checkout", topic = "orders", rate = 10, keys = { distribution = "uniform", count = 5 }, value = '{"id": ${id}}' }]
programs = [{ name = "billing", command = "billing" }, { name = "db", command = "db" }]
"#;

fn at(second: u64) -> SimTime {
    SimTime::after(seconds(second))
}

fn step(last: u64, count: u32) -> Step {
    Step {
        first: at(1),
        last: at(last),
        count,
    }
}

fn updates(count: u32) -> Updates {
    Updates {
        step: step(20, count),
        changes: 2,
        last_change: at(20),
    }
}

/// An observation of a transactional service that joins once and then works until the end. For each record, it reads
/// one row and inserts two.
fn observation() -> Observation {
    let steady = [ApiKey::Fetch, ApiKey::Produce, ApiKey::EndTxn].map(|api| (api, step(20, 40)));
    let call = |label: &str| Call {
        server: "db/1".to_owned(),
        label: Some(label.into()),
    };
    let [insert, select, post] = ["INSERT", "SELECT", "POST /audit"].map(call);
    let billing = Client {
        steps: steady.into_iter().chain([(ApiKey::JoinGroup, step(1, 2))]).collect(),
        calls: [(insert, step(20, 400)), (select, step(20, 200)), (post, step(20, 20))].into(),
        groups: ["billing".to_owned()].into(),
        transactional_ids: ["billing-1".to_owned()].into(),
        reads: (0..3).map(|partition| ("orders".to_owned(), partition)).collect(),
        writes: [("invoices".to_owned(), 0)].into(),
        session_timeout: Some(seconds(6)),
        timeouts: [seconds(60)].into(),
        state: Some(updates(200)),
        replaced_files: [("totals.json".to_owned(), updates(5))].into(),
        syncs: true,
        ..Client::default()
    };
    let database = Client {
        file_writes: (0..20).map(at).collect(),
        ..Client::default()
    };
    let mut observation = Observation::default();
    observation.clients = [("billing/1".to_owned(), billing), ("db/1".to_owned(), database)].into();
    observation.healed = Some(at(20));
    observation
}

fn scenario(text: &str) -> Scenario {
    parse("billing", "billing.toml", text)
        .unwrap_or_else(|error| panic!("{}", error.render(false)))
        .scenario
}

fn search_in(text: &str, observation: &Observation) -> Search {
    Search::new(&scenario(text), observation, &Options::default()).unwrap()
}

fn search(options: &Options) -> Search {
    Search::new(&scenario(SCENARIO), &observation(), options).unwrap()
}

fn seeded(seed: u64) -> Search {
    search(&Options {
        seed,
        ..Options::default()
    })
}

fn trials(search: &Search) -> impl Iterator<Item = Derived> {
    (0..2 * search.order.trials.len() as u64).map(|number| search.trial(number, &mut Random::new(number, "test")))
}

fn trial_with(search: &Search, name: &str) -> Scenario {
    let derived = trials(search).find(|derived| derived.names.iter().any(|other| other == name));
    derived.unwrap_or_else(|| panic!("no trial has {name}")).scenario
}

fn kinds(search: &Search) -> BTreeSet<Kind> {
    search.attempts.iter().map(|attempt| attempt.kind).collect()
}

fn is_left_out(search: &Search, reason: &str) -> bool {
    search.left_out.iter().any(|line| line.contains(reason))
}

#[test]
fn every_attempt_is_tried_alone_in_a_valid_scenario() {
    let search = search(&Options {
        odd: Odd::ALL.to_vec(),
        ..Options::default()
    });
    assert_eq!(search.left_out, [""; 0]);
    let missing = Vec::from_iter(Kind::ALL.iter().filter(|kind| !kinds(&search).contains(kind)));
    assert_eq!(missing, [&Kind::ServiceStaysDown]);
    let mut alone = Vec::new();
    for derived in trials(&search) {
        let text = to_toml(&derived.scenario);
        assert_eq!(scenario(&text), derived.scenario, "{text}");
        for group in &derived.groups {
            let areas = group.iter().map(|index| search.attempts[*index].kind.area());
            assert!(areas.filter(|area| *area == Area::Cluster).count() <= 1, "{text}");
            alone.extend((group.len() == 1).then(|| group[0]));
        }
    }
    alone.sort_unstable();
    assert_eq!(alone, Vec::from_iter(0..search.attempts.len()));
}

#[test]
fn a_job_is_no_target_even_if_it_uses_kafka() {
    let mut observation = observation();
    let client = observation.clients["billing/1"].clone();
    observation.clients.insert("seed/1".to_owned(), client);
    for (ready, is_target) in [("exit = 0", false), ("port = 80", true)] {
        let seed = format!("programs = [{{ name = 'seed', command = 'seed', ready = {{ {ready} }} }}, ");
        let subjects = Subjects::of(&scenario(&SCENARIO.replace("programs = [", &seed)), &observation).unwrap();
        assert_eq!(subjects.with_instance("seed/1").is_some(), is_target);
    }
}

#[test]
fn an_http_load_builds_backlogs_behind_its_server_and_is_never_a_target() {
    let producers = SCENARIO.lines().find(|line| line.starts_with("producers")).unwrap();
    let text = SCENARIO.replace(
        producers,
        "requests = [{ name = 'checkout', url = 'http://api', rate = 10 }]",
    );
    let base = scenario(&text.replace("programs = [", "programs = [{ name = 'api', command = 'api' }, "));
    let call = Call {
        server: "api/1".to_owned(),
        label: None,
    };
    let mut observation = observation();
    let clients = &mut observation.clients;
    clients.entry("api/1".into()).or_default().steps = [(ApiKey::Produce, step(20, 200))].into();
    clients.entry("requests/1".into()).or_default().calls = [(call, step(20, 200))].into();
    let search = Search::new(&base, &observation, &Options::default()).unwrap();

    let backlog = trial_with(
        &search,
        &format!("{} at billing: a backlog", Kind::BacklogFillsPoll.name()),
    );
    assert!(backlog.requests[0].count(backlog.duration) > 1_800.0);
    let mut names = search.attempts.iter().map(Attempt::name);
    assert!(names.all(|name| !name.contains("api: a backlog")));
    for derived in trials(&search) {
        let text = to_toml(&derived.scenario);
        assert_eq!(scenario(&text), derived.scenario, "{text}");
        assert!(!text.contains("requests/1"), "{text}");
    }
}

#[test]
fn names_are_unique_and_reach_every_partition_and_call() {
    let search = seeded(0);
    let names: BTreeSet<String> = search.attempts.iter().map(Attempt::name).collect();
    assert_eq!(names.len(), search.attempts.len());
    assert!(names.contains("leader-crashes at the leaders of orders (leader of orders/2, once)"));
    let text = to_toml(&trial_with(
        &search,
        "kill-after-call at billing: db/1 INSERT request #2",
    ));
    assert!(text.contains("calls(billing/1, db/1, INSERT) >= 2"), "{text}");
}

#[test]
fn a_share_consumer_is_hit_at_its_acknowledgements_and_beyond_its_lock() {
    let text = SCENARIO.replace("cluster = {", "cluster = { version = '4.4',")
        + "groups = [{ name = 'billing', config = { 'share.record.lock.duration.ms' = 60000 } }]";
    let search = |acknowledging: ApiKey| {
        let mut observation = observation();
        let billing = Client {
            steps: [ApiKey::ShareFetch, acknowledging]
                .map(|api| (api, step(20, 40)))
                .into(),
            share_groups: ["billing".to_owned()].into(),
            acknowledged: [(acknowledging, 200)].into(),
            ..Client::default()
        };
        observation.clients.insert("billing/1".to_owned(), billing);
        search_in(&text, &observation)
    };
    for api in [ApiKey::ShareFetch, ApiKey::ShareAcknowledge] {
        let search = search(api);
        let of_kind = |kind| search.attempts.iter().filter(move |attempt| attempt.kind == kind);
        assert_eq!(
            Vec::from_iter(of_kind(Kind::KillBeforeCommit).map(Attempt::name)),
            [format!("kill-before-commit at billing: {api:?} request")]
        );
        assert_eq!(of_kind(Kind::CoordinatorCrashes).count(), 3);
        let zombie = of_kind(Kind::Zombie).next().unwrap();
        assert!(zombie.doubled.is_some() && zombie.faults[0].until > Some(seconds(60)));
    }
}

#[test]
fn races_get_several_cores_unless_the_file_sets_them() {
    let overtaken = "kill-when-overtaken at billing: Produce request";
    let trial = trial_with(&seeded(0), overtaken);
    assert_eq!([trial.programs[0].cores, trial.programs[1].cores], [Some(4), None]);
    assert!(to_toml(&trial).contains("one_connection = true"));
    let text = SCENARIO.replace(r#"command = "billing""#, "command = 'billing', cores = 1");
    let search = search_in(&text, &observation());
    assert_eq!(trial_with(&search, overtaken).programs[0].cores, Some(1));
}

#[test]
fn stalls_stay_far_below_the_session_timeout() {
    for (session, longest) in [(45, "200ms"), (3, "100ms")] {
        let mut observation = observation();
        observation.clients.get_mut("billing/1").unwrap().session_timeout = Some(seconds(session));
        let search = search_in(SCENARIO, &observation);
        let text = to_toml(&trial_with(&search, "threads-stall at billing: its threads"));
        assert!(text.contains(&format!("longest = \"{longest}\"")), "{text}");
    }
}

#[test]
fn the_manual_lists_every_kind() {
    let manual = include_str!("../../../../docs/services.md");
    for kind in Kind::ALL {
        assert!(manual.contains(&format!("`{}`", kind.name())), "{}", kind.name());
    }
}

#[test]
fn the_first_pass_has_every_kind_and_repeats_only_classic_ones() {
    for search in (0..5).map(seeded) {
        let mut seen = BTreeSet::new();
        for index in search.order.trials[..search.order.first_pass].concat() {
            let kind = search.attempts[index].kind;
            assert!(seen.insert(kind) || kind.weight() == Weight::Classic, "{kind:?}");
        }
        assert_eq!(seen, kinds(&search));
        assert!(
            search.order.first_pass <= Kind::ALL.len() * 5 / 9,
            "{}",
            search.order.first_pass
        );
    }
}

fn first_trial_of(search: &Search, kind: Kind) -> usize {
    let has_kind = |trial: &Vec<usize>| trial.iter().any(|index| search.attempts[*index].kind == kind);
    search.order.trials.iter().position(has_kind).unwrap()
}

#[test]
fn everyday_faults_and_a_combination_come_before_rare_faults() {
    for search in (0..3).map(seeded) {
        for kind in kinds(&search) {
            let number = first_trial_of(&search, kind);
            match kind.frequency() {
                Frequency::Routine => assert!(number < 5, "{kind:?} in {number}"),
                Frequency::Common => {}
                Frequency::Seldom => assert!(number >= order::OPENING.len(), "{kind:?} in {number}"),
            }
        }
        assert!(trials(&search).take(3).any(|derived| derived.recoveries > 0));
    }
}

#[test]
fn late_failures_are_forbidden_unless_the_file_names_them() {
    for line in [
        "allow = ['stuck-commit']",
        "expect = ['stuck-commit']",
        "at_most.stuck-commit = 1",
    ] {
        let search = search_in(&format!("{line}{SCENARIO}"), &observation());
        assert_eq!(trials(&search).next().unwrap().scenario.forbid, ["late-failure"]);
    }
}

#[test]
fn skipped_kinds_occur_in_no_trial() {
    for only in [Kind::RollingDeploy, Kind::KillAtFirstRecord] {
        let names = kind_names().map(|(name, _)| name);
        let search = search(&Options {
            skipped: names.filter(|name| *name != only.name()).collect(),
            ..Options::default()
        });
        assert_eq!(kinds(&search), [only].into());
        for number in 0..20 {
            let derived = search.trial(number, &mut Random::new(number, "test"));
            assert!(derived.names[0].starts_with(only.name()));
            assert_eq!(scenario(&to_toml(&derived.scenario)), derived.scenario);
        }
    }
}

#[test]
fn inputs_are_aborted_only_if_no_reader_would_see_them() {
    for reads_uncommitted in [false, true] {
        let mut observation = observation();
        observation.clients.get_mut("billing/1").unwrap().reads_uncommitted = reads_uncommitted;
        let search = search_in(SCENARIO, &observation);
        let trial = trial_with(&search, "offset-gaps at the records of checkout (transactions)");
        let abort_rate = trial.producers[0].transactions.as_ref().unwrap().abort_rate;
        assert_eq!(abort_rate > 0.0, !reads_uncommitted);
    }
}

#[test]
fn the_seed_orders_all_but_the_opening() {
    let [first, again, second] = [1, 1, 2].map(|seed| seeded(seed).order.trials);
    assert_eq!(first, again);
    assert_eq!(first[..order::OPENING.len()], second[..order::OPENING.len()]);
    assert_ne!(first[..order::OPENING.len() * 2], second[..order::OPENING.len() * 2]);
}

#[test]
fn faults_outlast_each_timeout() {
    let search = seeded(0);
    let at_commit = search
        .attempts
        .iter()
        .filter(|attempt| attempt.target == "billing: EndTxn response");
    let lost = at_commit.filter(|attempt| attempt.kind.action() == kinds::Action::Lose);
    let mut lengths: Vec<u64> = lost.map(|attempt| attempt.length.as_secs()).collect();
    lengths.sort_unstable();
    assert_eq!(lengths, [3, 10, 41, 64, 131, 331]);
}

#[test]
fn a_backlog_and_a_new_partition_get_the_time_that_they_need() {
    let backlog = trial_with(&seeded(0), "backlog-fills-buffer at billing: a backlog");
    assert!(backlog.producers[0].records(Duration::ZERO, backlog.duration) > 12_000.0);
    assert!(backlog.settle > seconds(1_200));
    assert!(trial_with(&seeded(0), "new-partition at orders gets a partition").settle > seconds(1_200));
}

#[test]
fn a_store_is_killed_only_if_it_keeps_its_data_or_the_user_asks() {
    for (writes, key, reason) in [
        (vec![0, 15], "", None),
        (vec![0, 21], "", Some("db was not seen to keep its data on disk")),
        (vec![], ", killable = true", None),
        (vec![0, 15], ", killable = false", Some("db has `killable = false`")),
    ] {
        let mut observation = observation();
        observation.clients.get_mut("db/1").unwrap().file_writes = writes.into_iter().map(at).collect();
        let text = SCENARIO.replace(r#"command = "db""#, &format!("command = 'db'{key}"));
        let search = search_in(&text, &observation);
        let mut restarted = search.attempts.iter().flat_map(Attempt::restarted);
        assert_eq!(restarted.any(|name| name == "db/1"), reason.is_none());
        assert!(reason.is_none_or(|reason| is_left_out(&search, reason)));
        assert!(kinds(&search).is_superset(&[Kind::DependencyFrozen, Kind::LongOutage].into()));
    }
}

#[test]
fn a_store_gets_disk_faults_only_if_it_promises_durability_or_the_user_asks() {
    let with_args = |kind: &str, args: &str| format!("database = {{ kind = '{kind}', args = [{args}] }}");
    for (keys, is_hit) in [
        (with_args("postgresql", ""), true),
        (with_args("postgresql", "'-c', 'synchronous_commit=off'"), false),
        (with_args("postgresql", "'--fsync=off', '-c', 'fsync=on'"), true),
        (with_args("postgresql", "") + ", durable = false", false),
        (with_args("postgresql", "") + ", killable = false", false),
        (with_args("mysql", ""), true),
        (with_args("mysql", "'--loose-innodb-flush-log-at-trx-commit=2'"), false),
        (with_args("redis", ""), false),
        (with_args("redis", "'--appendfsync', 'always'"), true),
        (with_args("mongodb", ""), false),
        ("command = 'db'".to_owned(), false),
        ("command = 'db', durable = true".to_owned(), true),
    ] {
        let mut observation = observation();
        observation.clients.get_mut("db/1").unwrap().state = Some(updates(200));
        let text = SCENARIO.replace(r#"command = "db""#, &keys);
        let search = search_in(&text, &observation);
        let has_faults = search.attempts.iter().any(|attempt| attempt.target == "db: the disk");
        assert_eq!(has_faults, is_hit, "{keys}");
        assert_eq!(is_left_out(&search, "faults of the disk of db"), !is_hit, "{keys}");
    }
}

#[test]
fn a_rare_rewrite_is_aimed_at_by_its_file() {
    let name = "kill-in-rewrite at billing: the disk (totals.json #1)";
    let text = to_toml(&trial_with(&seeded(0), name));
    assert!(text.contains("file_changes(billing/1, totals.json) >= 1"), "{text}");
}

#[test]
fn a_second_instance_runs_only_if_it_can() {
    let max = |search: &Search| trials(search).map(|derived| derived.scenario.programs[0].count).max();
    assert_eq!(max(&seeded(0)), Some(2));
    let doubled = with_second_instances(scenario(SCENARIO), |name| name == "billing");
    let reasons = |second: Client| {
        let mut observation = observation();
        observation.clients.insert("billing/2".to_owned(), second);
        single_instance_reasons(&doubled, &observation)
    };
    let failed = |last_request| Client {
        steps: [(ApiKey::Fetch, step(last_request, 2))].into(),
        last_failure: Some((at(3), "exited with code 1\nOSError: the lock is taken\nbye".to_owned())),
        ..Client::default()
    };
    assert_eq!(reasons(failed(20)), BTreeMap::new());
    for (second, reason) in [
        (
            failed(2),
            "billing/2 exited with code 1 after printing `OSError: the lock is taken`",
        ),
        (
            observation().clients["billing/1"].clone(),
            "both have the transactional id billing-1",
        ),
    ] {
        let search = search(&Options {
            single_instance: reasons(second),
            ..Options::default()
        });
        assert_eq!(max(&search), Some(1));
        assert!(is_left_out(&search, reason), "{:?}", search.left_out);
    }
}

#[test]
fn a_second_instance_runs_only_if_the_sink_sees_its_outputs() {
    for (volume, writes_files, is_single) in [
        ("/data", true, true),
        ("ids:/data", true, false),
        ("ids:/data', '/cache", true, false),
        ("/data', 'cache:/cache", true, true),
        // The sink reads a volume that only the image declares.
        ("cache:/cache", true, true),
        ("ids:/dat", true, true),
        ("ids:/ids", true, true),
        ("ids:/data/", true, false),
        ("/data", false, false),
    ] {
        let keys = format!("image = 'billing', count = 2, volumes = ['{volume}']");
        let text = SCENARIO.replace(r#"command = "billing""#, &keys)
            + "pipelines = [{ input = 'orders', match = 'json:id', \
               sink = { program = 'billing', command = 'cat /data/ids' } }]";
        let mut observation = observation();
        observation.clients.get_mut("billing/1").unwrap().state = writes_files.then(|| updates(200));
        let reasons = single_instance_reasons(&scenario(&text), &observation);
        assert_eq!(reasons.contains_key("billing"), is_single, "{volume}, {writes_files}");
    }
}

#[test]
fn faults_outlast_a_command_that_is_a_load_but_not_one_that_reads() {
    let mut scenario = scenario(&format!("{SCENARIO}command = {{ run = 'test' }}"));
    scenario.producers.clear();
    let mut observation = observation();
    let load = Search::new(&scenario, &observation, &Options::default()).unwrap();
    assert!(kinds(&load).contains(&Kind::ServiceStaysDown) && !is_left_out(&load, "the command"));
    let long = trial_with(&load, "output-fails at billing: Produce request (330 s)");
    assert!(long.duration > seconds(330));
    assert_eq!(long.command.unwrap().ends_trial, Some(false));

    let reader = Client {
        steps: [(ApiKey::Fetch, step(20, 40))].into(),
        reads: [("invoices".to_owned(), 0)].into(),
        ..Client::default()
    };
    observation.clients.insert("external".to_owned(), reader);
    let test = Search::new(&scenario, &observation, &Options::default()).unwrap();
    assert!(is_left_out(
        &test,
        "the command would be held up for longer than it runs"
    ));
    assert!(trials(&test).all(|derived| derived.scenario.duration == seconds(20)));
}

#[test]
fn a_trial_that_replaces_a_broker_has_a_spare_one() {
    let scenario = trial_with(&seeded(0), "broker-replaced at the cluster (broker 2)");
    assert_eq!(scenario.cluster.spare_brokers, 1);
    assert!(to_toml(&scenario).contains("drain = 2"));
}

/// Runs `count` trials of a hunt that continues from `table`, and returns the names of their faults.
fn continued(table: &mut FaultTable, seed: u64, count: usize, repeats_opening: bool) -> Vec<String> {
    let mut search = seeded(seed);
    search.list_in(table);
    table.begin_next_hunt();
    search.continue_from(table, seed, repeats_opening);
    let mut names: Vec<String> = trials(&search).take(count).flat_map(|derived| derived.names).collect();
    names.retain(|name| table.faults.contains_key(name));
    for name in &names {
        table.faults.get_mut(name).unwrap().tried.now += 1;
    }
    names
}

#[test]
fn hunts_on_one_table_try_every_fault_before_any_twice() {
    let mut table = FaultTable::default();
    let total = seeded(0).attempts.len();
    let hunts = (0..).flat_map(|seed| continued(&mut table, seed, 19, false));
    let names: Vec<String> = hunts.take(2 * total).collect();
    for pass in names.chunks(total) {
        assert_eq!(BTreeSet::from_iter(pass).len(), total);
    }
}

#[test]
fn changed_programs_get_the_opening_again_and_nothing_else() {
    let mut table = FaultTable::default();
    let opening = continued(&mut table, 0, order::OPENING.len(), false);
    let tried = [opening.clone(), continued(&mut table, 1, 10, false)].concat();
    let mut repeated = continued(&mut table, 2, 3 * order::OPENING.len(), true);
    repeated.retain(|name| tried.contains(name));
    assert_eq!(repeated, opening);
}

#[test]
fn the_first_pass_is_followed_by_overlaps_and_a_nemesis_that_spares_dependencies() {
    let search = seeded(0);
    let early: Vec<Derived> = trials(&search).skip(search.order.first_pass).take(4).collect();
    let mut groups = early.iter().flat_map(|derived| &derived.groups);
    assert!(groups.any(|group| group.len() > 1));
    assert!(early.iter().any(|derived| derived.groups.is_empty()));
    for derived in trials(&search).filter(|derived| derived.groups.is_empty()) {
        let text = to_toml(&derived.scenario);
        assert!(
            text.contains("client billing/") && !text.contains("client db/"),
            "{text}"
        );
    }
}

#[test]
fn a_right_is_revoked_in_the_scenarios_authorizer_or_in_one_that_allows_the_rest() {
    let name = "right-revoked at Read on topic orders is denied (12 s)";
    let added = trial_with(&seeded(0), name).authorizer.unwrap();
    assert!(added.allow_everyone_if_no_acl_found);
    assert_eq!(added.super_users, ["checkout"]);

    let acl = r#"{ user = "billing", allow = ["All"], topic = "ord", prefixed = true }"#;
    let base = scenario(&format!("{SCENARIO}authorizer.acls = [{acl}]"));
    let search = Search::new(&base, &observation(), &Options::default()).unwrap();
    let trial = trial_with(&search, name);
    assert_eq!(trial.authorizer, base.authorizer);
    assert!(to_toml(&trial).contains(&format!("revoke_acl = {acl}")));
    assert!(is_left_out(
        &search,
        "Write on topic invoices is denied, because no ACL"
    ));
}

#[test]
fn records_are_not_deleted_in_the_middle_of_a_pipeline() {
    let mut observation = observation();
    let billing = observation.clients.get_mut("billing/1").unwrap();
    billing.reads.insert(("invoices".to_owned(), 0));
    let is_spared = |end: &str| {
        let second = "{ input = 'invoices', sink = 'cat', match = 'key' }";
        let text = format!("{SCENARIO}pipelines = [{{ input = 'orders', {end}, match = 'key' }}, {second}]");
        is_left_out(&search_in(&text, &observation), "the deletion of records in invoices")
    };
    assert!(is_spared("sink = 'cat'"));
    assert!(!is_spared("outputs = ['invoices']"));
}

#[test]
fn faults_at_equivalent_steps_count_once() {
    let mut observation = observation();
    let billing = observation.clients.get_mut("billing/1").unwrap();
    billing
        .steps
        .extend([ApiKey::ApiVersions, ApiKey::Metadata].map(|api| (api, step(1, 1))));
    let search = search_in(SCENARIO, &observation);
    for (name, is_listed) in [
        ("message-lost at billing: Metadata request (2 s)", true),
        ("message-lost at billing: Metadata response (2 s)", false),
        ("message-late at billing: Metadata response (2 s)", true),
        ("message-late at billing: ApiVersions response (2 s)", false),
        ("message-lost at billing: JoinGroup response (2 s)", true),
        ("kill-before-request at billing: Metadata request", false),
        ("kill-before-request at billing: JoinGroup request", true),
    ] {
        let has_attempt = search.attempts.iter().any(|attempt| attempt.name() == name);
        assert_eq!(has_attempt, is_listed, "{name}");
    }
}

#[test]
fn more_faults_share_a_trial_if_starting_costs_more_than_working() {
    let first_pass = |fetches| {
        let mut observation = observation();
        let billing = observation.clients.get_mut("billing/1").unwrap();
        billing.steps.insert(ApiKey::Fetch, step(20, fetches));
        search_in(SCENARIO, &observation).order.first_pass
    };
    assert!(first_pass(40) < first_pass(40_000));
}

#[test]
fn a_service_that_falls_behind_its_load_gets_the_time_to_catch_up() {
    let settle = |last_write, name| {
        let mut observation = observation();
        observation.clients.get_mut("billing/1").unwrap().last_write = Some(at(last_write));
        let search = search_in(SCENARIO, &observation);
        trial_with(&search, name).settle.as_secs()
    };
    for (name, load) in [
        ("backlog-fills-buffer at billing: a backlog", 1_200),
        ("long-outage at billing: calls to db", 330),
    ] {
        assert!(settle(80, name) > 4 * load, "{name}");
        assert!(settle(21, name) < 2 * load, "{name}");
    }
}

#[test]
fn only_an_inconclusive_trial_that_used_up_its_settle_is_prolonged() {
    let derived = trials(&seeded(0)).next().unwrap();
    let planned = (derived.scenario.duration + derived.scenario.settle).as_secs_f64();
    let settle = |limits: &str, sim_seconds| {
        let mut outcome = run(&scenario(&format!("duration = '1s'\n{limits}")), 0, Wanted::default());
        outcome.sim_seconds = sim_seconds;
        derived.prolonged(&outcome).map(|scenario| scenario.settle)
    };
    assert!(settle("limits.events = 10", planned) > Some(derived.scenario.settle * 4));
    assert_eq!(settle("limits.events = 10", planned / 2.0), None);
    assert_eq!(settle("", planned), None);
}
