use super::*;

fn desired(owner: &Owner, name: &str, value: &str) -> DesiredValue {
    DesiredValue {
        owner: owner.clone(),
        name: name.to_owned(),
        value: value.to_owned(),
        is_inherited: false,
    }
}

/// Imports the first file and applies the values. Returns the patch, and the number of values that could not be
/// applied.
fn patch(files: &[(&str, &str)], desired: &[DesiredValue]) -> (Patch, usize) {
    patch_for(3, files, desired)
}

fn patch_for(brokers: usize, files: &[(&str, &str)], desired: &[DesiredValue]) -> (Patch, usize) {
    let read = &|path: &Path| match files.iter().find(|(name, _)| normal(path) == Path::new(name)) {
        Some((_, text)) => Ok(text.as_bytes().to_vec()),
        None => Err(io::ErrorKind::NotFound.into()),
    };
    let arguments = [files[0].0.to_owned()];
    let (patch, missing) = Files::open(&arguments, &[], read).unwrap().change(desired, brokers);
    (patch, missing.len())
}

/// The removed and the added lines.
#[track_caller]
fn changes(files: &[(&str, &str)], desired: &[DesiredValue]) -> Vec<String> {
    let (patch, missing) = patch(files, desired);
    assert_eq!(missing, 0);
    let text = patch.text(|path| path.display().to_string());
    let is_change = |line: &&str| line.starts_with(['+', '-']) && !line.starts_with("---") && !line.starts_with("+++");
    text.lines().filter(is_change).map(str::to_owned).collect()
}

fn min_isr() -> [DesiredValue; 1] {
    [desired(&Owner::Nodes, "min.insync.replicas", "2")]
}

fn compose(service: &str) -> String {
    format!("services:\n  kafka:\n    image: confluentinc/cp-kafka\n{service}  other:\n    image: nginx\n")
}

#[test]
fn a_variable_is_added_in_the_style_of_its_neighbours() {
    for (service, added) in [
        (
            "    environment:\n      KAFKA_NODE_ID: 1\n",
            "+      KAFKA_MIN_INSYNC_REPLICAS: 2",
        ),
        (
            "    environment:\n    - KAFKA_NODE_ID=1\n    ports: []\n",
            "+    - KAFKA_MIN_INSYNC_REPLICAS=2",
        ),
        (
            "    environment: &shared\n      KAFKA_NODE_ID: 1\n",
            "+      KAFKA_MIN_INSYNC_REPLICAS: 2",
        ),
        (
            "    environment: { KAFKA_NODE_ID: 1 }\n",
            "+    environment: { KAFKA_MIN_INSYNC_REPLICAS: 2, KAFKA_NODE_ID: 1 }",
        ),
        (
            "    environment: []\n",
            "+    environment: [\"KAFKA_MIN_INSYNC_REPLICAS=2\"]",
        ),
        ("    environment:\n", "+      KAFKA_MIN_INSYNC_REPLICAS: 2"),
        ("", "+      KAFKA_MIN_INSYNC_REPLICAS: 2"),
    ] {
        let changed = changes(&[("compose.yml", &compose(service))], &min_isr());
        assert_eq!(changed.last().unwrap(), added, "{service}");
    }
}

#[test]
fn a_placeholder_is_changed_where_it_gets_its_value() {
    let with = |value: &str, dot_env: &str| {
        let service = format!("    environment:\n      KAFKA_MIN_INSYNC_REPLICAS: {value}\n");
        changes(&[("compose.yml", &compose(&service)), (".env", dot_env)], &min_isr())
            .pop()
            .unwrap()
    };
    assert_eq!(with("${ISR:-3}", "ISR=3 # all\n"), "+ISR=2 # all");
    assert_eq!(with("'${ISR:-3}'", ""), "+      KAFKA_MIN_INSYNC_REPLICAS: '${ISR:-2}'");
}

#[test]
fn a_variable_that_another_setting_shares_stays() {
    let service =
        "    environment:\n      KAFKA_MIN_INSYNC_REPLICAS: ${N}\n      KAFKA_DEFAULT_REPLICATION_FACTOR: ${N}\n";
    assert_eq!(
        changes(&[("compose.yml", &compose(service)), (".env", "N=3\n")], &min_isr()),
        [
            "-      KAFKA_MIN_INSYNC_REPLICAS: ${N}",
            "+      KAFKA_MIN_INSYNC_REPLICAS: 2"
        ]
    );
}

#[test]
fn the_first_variable_of_apaches_image_would_drop_its_defaults() {
    let text = "services:\n  kafka:\n    image: apache/kafka\n";
    assert_eq!(patch(&[("compose.yml", text)], &min_isr()).1, 1);
}

#[test]
fn a_command_gets_a_flag() {
    let text = "services:\n  kafka:\n    image: strimzi/kafka\n    command: bin/kafka-server-start.sh config/server.properties\n";
    let changed = changes(&[("compose.yml", text)], &min_isr());
    assert!(
        changed[1].ends_with("server.properties --override min.insync.replicas=2"),
        "{changed:?}"
    );
}

#[test]
fn only_the_meant_topic_of_a_script_or_a_list_changes() {
    let wanted = [desired(&Owner::Topic("b".to_owned()), REPLICAS, "3")];
    let listed = compose("    environment:\n      KAFKA_CREATE_TOPICS: a:1:1,b:1:1:compact\n");
    assert!(changes(&[("compose.yml", &listed)], &wanted)[1].ends_with("a:1:1,b:1:3:compact"));

    let init =
        "  init:\n    image: confluentinc/cp-kafka\n    command: sh /init.sh\n    volumes: ['./init.sh:/init.sh']\n";
    let script = "kafka-topics --create --topic a --replication-factor 1\nkafka-topics --create --topic b --replication-factor=1\n";
    let changed = changes(&[("compose.yml", &compose(init)), ("init.sh", script)], &wanted);
    assert_eq!(
        changed[1..],
        ["+kafka-topics --create --topic b --replication-factor=3"]
    );
}

#[test]
fn a_spring_producer_gets_springs_keys_and_leaves_the_consumer_alone() {
    let owner = Owner::Client(Kind::Producer, "application.yml".to_owned());
    let text = "spring:\n    kafka:\n        properties:\n            request.timeout.ms: 60000\nserver.port: 80\n";
    let both = [
        desired(&owner, "acks", "all"),
        desired(&owner, "request.timeout.ms", "30000"),
    ];
    assert_eq!(
        changes(&[("application.yml", text)], &both),
        [
            "+        producer:",
            "+            acks: all",
            "+            properties:",
            "+                request.timeout.ms: 30000"
        ]
    );
}

#[test]
fn no_line_with_a_secret_is_shown() {
    let with = |text: &str| patch(&[("server.properties", text)], &min_isr());
    let (before, _) = with("ssl.key.password=\\\n  hunter2\nmin.insync.replicas=3\nnode.id=1\n");
    let (after, _) = with("node.id=1\nmin.insync.replicas=3\nssl.key.password=hunter2\n");
    let (last, _) = with("node.id=1\nssl.key.password=hunter2");
    for patch in [&before, &after, &last] {
        let text = patch.text(|_| String::new());
        assert!(
            text.contains("+min.insync.replicas=2") && !text.contains("hunter2"),
            "{text}"
        );
    }
    assert_eq!([before.lacks_context, after.lacks_context], [false, true]);

    let line = "kind: Kafka\nspec: { kafka: { replicas: 3, config: { min.insync.replicas: 3, ssl.key.password: hunter2 } } }\n";
    let (patch, missing) = patch(&[("kafka.yaml", line)], &min_isr());
    assert_eq!((patch.paths().count(), missing), (0, 1));
}

#[test]
fn a_topic_that_inherits_the_cure_is_not_changed() {
    let topic = |config: &str| format!("kind: KafkaTopic\nmetadata: {{ name: t }}\nspec:\n  replicas: 3\n{config}");
    let inherited = [DesiredValue {
        is_inherited: true,
        ..desired(&Owner::Topic("t".to_owned()), "min.insync.replicas", "2")
    }];
    assert_eq!(changes(&[("t.yaml", &topic(""))], &inherited), [""; 0]);
    let own = topic("  config:\n    min.insync.replicas: 3\n");
    assert_eq!(
        changes(&[("t.yaml", &own)], &inherited)[1],
        "+    min.insync.replicas: 2"
    );
}

#[test]
fn a_variable_that_another_service_shares_stays() {
    let service =
        "    environment:\n      KAFKA_MIN_INSYNC_REPLICAS: ${N}\n  jobs:\n    image: jobs\n    scale: ${N}\n";
    let changed = changes(&[("compose.yml", &compose(service)), (".env", "N=3\n")], &min_isr());
    assert_eq!(changed[1..], ["+      KAFKA_MIN_INSYNC_REPLICAS: 2"]);
}

#[test]
fn a_cure_for_an_active_profile_leaves_the_others_alone() {
    let owner = Owner::Client(Kind::Producer, "application.properties".to_owned());
    let files = [
        (
            "application.properties",
            "spring.profiles.active=prod\nspring.kafka.producer.acks=1\n",
        ),
        ("application-prod.properties", "spring.kafka.producer.acks=0\n"),
    ];
    let cures = [("acks", "all"), ("enable.idempotence", "true"), ("retries", "99")];
    let (patch, missing) = patch(&files, &cures.map(|(name, value)| desired(&owner, name, value)));
    assert_eq!(
        (Vec::from_iter(patch.paths()), missing),
        (vec![Path::new(files[1].0)], 0)
    );
    assert!(!patch.text(|_| String::new()).contains("idempotence"));
}

#[test]
fn a_value_of_an_unknown_key_is_no_context() {
    for line in [
        "app.sk=sk_live_abc",
        "db.pw=hunter",
        "# hook=https://example.com/Xq81hZ",
        "pin=4711",
    ] {
        let text = format!("node.id=1\n{line}\nmin.insync.replicas=3\nnum.partitions=6\n");
        let patch = patch(&[("server.properties", &text)], &min_isr()).0;
        let text = patch.text(|_| String::new());
        assert!(text.contains(" num.partitions=6") && !text.contains(line), "{text}");
    }
}

#[test]
fn a_poll_interval_goes_where_every_spring_boot_reads_it() {
    let owner = Owner::Client(Kind::Consumer, "application.properties".to_owned());
    let raw = "spring.kafka.consumer.properties.max.poll.interval.ms";
    for stated in [
        "",
        "spring.kafka.consumer.max-poll-interval=10m\n",
        &format!("{raw}=600000\n"),
    ] {
        let text = format!("spring.kafka.consumer.group-id=billing\n{stated}");
        let cure = [desired(&owner, "max.poll.interval.ms", "10000")];
        let changed = changes(&[("application.properties", &text)], &cure);
        assert_eq!(changed.last(), Some(&format!("+{raw}=10000")), "{stated}");
    }
}

#[test]
fn a_value_that_needs_more_brokers_is_left_out_with_those_that_rely_on_it() {
    let files = [("server.properties", "node.id=1\noffsets.topic.replication.factor=1\n")];
    let cures = [
        ("min.insync.replicas", "2"),
        ("offsets.topic.replication.factor", "3"),
        ("transaction.state.log.min.isr", "2"),
        ("broker.session.timeout.ms", "9000"),
    ]
    .map(|(name, value)| desired(&Owner::Nodes, name, value));
    for (brokers, unapplied) in [(1, 3), (2, 3), (3, 0)] {
        let (patch, missing) = patch_for(brokers, &files, &cures);
        let text = patch.text(|_| String::new());
        assert_eq!(missing, unapplied, "{text}");
        assert!(text.contains("+broker.session.timeout.ms=9000"), "{text}");
        assert_eq!(text.contains("+min.insync.replicas=2"), unapplied == 0, "{text}");
    }
}

/// In each file, the last value shares its line with a secret, so it cannot be changed.
#[test]
fn a_value_is_left_out_with_one_that_it_relies_on() {
    let producer = Owner::Client(Kind::Producer, "application.yml".to_owned());
    let topic = Owner::Topic("t".to_owned());
    for (file, owner, values) in [
        (
            (
                "application.yml",
                "spring.kafka.properties:\n  enable.idempotence: false\n\
                 spring.kafka.producer: { acks: 1, properties: { ssl.key.password: hunter2 } }\n",
            ),
            &producer,
            [("enable.idempotence", "true"), ("acks", "all")],
        ),
        (
            (
                "t.yaml",
                "kind: KafkaTopic\nmetadata: { name: t }\nspec:\n  replicas: 1 # password=hunter2\n  config:\n    min.insync.replicas: 1\n",
            ),
            &topic,
            [("min.insync.replicas", "2"), (REPLICAS, "3")],
        ),
    ] {
        let cures = values.map(|(name, value)| desired(owner, name, value));
        assert_eq!(patch(&[file], &cures[..1]).1, 0, "{file:?}");
        let (patch, missing) = patch(&[file], &cures);
        assert_eq!((patch.paths().count(), missing), (0, 2), "{file:?}");
    }
}

#[test]
fn a_setting_of_librdkafka_is_changed_under_the_name_that_its_file_has() {
    let owner = Owner::Client(Kind::Producer, "producer.properties".to_owned());
    let files = [("producer.properties", "request.required.acks=1\nmax.in.flight=100\n")];
    let cures = [("acks", "all"), ("max.in.flight.requests.per.connection", "5")];
    assert_eq!(
        changes(&files, &cures.map(|(name, value)| desired(&owner, name, value))),
        [
            "-request.required.acks=1",
            "-max.in.flight=100",
            "+request.required.acks=all",
            "+max.in.flight=5"
        ]
    );
}

#[test]
fn a_clients_cure_does_not_depend_on_a_variable_that_no_file_sets() {
    let owner = Owner::Client(Kind::Producer, "application.yml".to_owned());
    let files = [("application.yml", "spring.kafka.producer:\n  acks: ${KAFKA_ACKS:1}\n")];
    assert_eq!(changes(&files, &[desired(&owner, "acks", "all")])[1], "+  acks: all");
}

#[test]
fn a_topic_with_assigned_replicas_gets_neither_a_factor_nor_a_higher_minimum() {
    let cures = [
        desired(&Owner::Topic("audit".to_owned()), REPLICAS, "3"),
        desired(&Owner::Nodes, "min.insync.replicas", "2"),
    ];
    for (flags, unapplied) in [("--replica-assignment 1,2,3", 2), ("--partitions 3", 0)] {
        let init =
            format!("  init:\n    image: apache/kafka\n    command: kafka-topics.sh --create --topic audit {flags}\n");
        assert_eq!(
            patch(&[("compose.yml", &compose(&init))], &cures).1,
            unapplied,
            "{flags}"
        );
    }
}
