//! The keys of share groups.

use super::*;

fn file(version: &str, config: &str, worker: &str) -> String {
    format!(
        "cluster = {{ version = '{version}' }}\ntopics = [{{ name = 'jobs' }}]\n\
         producers = [{{ name = 'app', topic = 'jobs', rate = 0.01 }}]\n\
         [[groups]]\nname = 'queue'\n[groups.config]\n{config}\n\
         [[workers]]\nname = 'queue'\ntopics = ['jobs']\n{worker}\n"
    )
}

#[test]
fn workers_begin_at_the_earliest_record_unless_their_group_says_otherwise() {
    for (config, reset) in [("", "earliest"), ("share.auto.offset.reset = 'latest'", "latest")] {
        let scenario = read(&file("4.4", config, "share = {}"));
        reads_back(&scenario);
        assert_eq!(
            scenario.group_configs()[0].config,
            [("share.auto.offset.reset".to_owned(), reset.to_owned())]
        );
    }
    assert!(read(&file("4.4", "", "")).group_configs()[0].config.is_empty());
}

#[test]
fn impossible_settings_are_refused_at_their_place() {
    let files = [
        ("4.1", "", "share = {}"),
        ("4.1", "share.delivery.count.limit = 3", ""),
        (
            "4.4",
            "share.delivery.count.limit = 3\nshare.record.lock.duration.ms = 100",
            "",
        ),
        ("4.4", "share.record.lock.duration.ms = '20s'", ""),
        ("4.4", "'share.delivery.limit' = 3", ""),
        ("4.4", "share.isolation.level = ['read_committed']", ""),
        ("4.4", "[[groups]]\nname = 'queue'", ""),
        ("4.4", "", "share = {}\nprogram = 'batch'\ncommit = 'none'"),
        ("4.4", "", "share = {}\nconsumer = { 'auto.offset.reset' = 'latest' }"),
        ("4.4", "", "share = { renew = '1ms' }"),
        (
            "4.4",
            "",
            "share = { renew = '5s' }\nconsumer = { 'share.acknowledgement.mode' = 'implicit' }",
        ),
        ("4.4", "", "share = { on_failure = 'reject' }\ncommit = 'before'"),
        (
            "4.4",
            "",
            "share = {}\n[[workers]]\nname = 'old'\ngroup = 'queue'\ntopics = ['jobs']",
        ),
    ];
    let errors = files.map(|(version, config, worker)| refused(&file(version, config, worker)));
    insta::assert_snapshot!("share", errors.join("=====\n"));
}

#[test]
fn lost_dead_letters_and_short_locks_get_warnings() {
    for (config, worker, warning) in [
        ("", "share = {}\ngroup = 'queues'", Some("uses the group `queue`")),
        ("", "share = {}\ngroup = 'billing'", Some("uses the group `queue`")),
        ("", "share = {}\ncount = 8\nprocessing = '29s'", None),
        ("", "share = {}\nprocessing = '30s'", Some("its lock ends after 30s")),
        ("", "share = { renew = '10s' }\nprocessing = '30s'", None),
        (
            "share.record.lock.duration.ms = 40000",
            "share = {}\nprocessing = '30s'",
            None,
        ),
        (
            "errors.deadletterqueue.topic.name = 'dlq.jobs'",
            "share = {}",
            Some("takes no dead letters"),
        ),
    ] {
        let text = format!("teaches = 'locks'\n{}", file("4.4", config, worker));
        let warnings: String = warnings_of(&text).into_iter().map(|warning| warning.message).collect();
        match warning {
            Some(warning) => assert!(warnings.contains(warning), "{warnings}"),
            None => assert_eq!(warnings, ""),
        }
    }
}
