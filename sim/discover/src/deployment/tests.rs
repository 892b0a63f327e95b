use std::io;
use std::path::Path;

use sim_scenario::scenario::{Command, Database, DatabaseKind, Ready, Restart};

use super::*;

const COMPOSE: &str = r#"
services:
  broker:
    image: apache/kafka:4.1.0
    environment:
      KAFKA_ADVERTISED_LISTENERS: INSIDE://broker:29092,OUTSIDE://localhost:9094
  topics:
    image: apache/kafka:4.1.0
    command: sh -c "kafka-topics.sh --create --topic invoices"
  registry: { image: confluentinc/cp-schema-registry }
  db:
    image: postgres:16-alpine
    container_name: shop-db
    command: postgres -c wal_level=logical -c listen_addresses=*
    ports: ["127.0.0.1:15432:5432"]
    environment: { POSTGRES_PASSWORD: example }
    volumes:
      - data:/var/lib/postgresql/data
      - ./a.sql:/docker-entrypoint-initdb.d/2.sql:ro
      - { type: bind, source: ./b.sql, target: /docker-entrypoint-initdb.d/1.sql }
  cache:
    image: redis
    command: --port 7000 --requirepass ${CACHE_PASSWORD}
  migrate:
    image: postgres:16
    command: psql -U postgres -f schema.sql
  worker:
    build: .
    env_file: .env
    depends_on: { migrate: { condition: service_completed_successfully } }
    environment:
      DATABASE_URL: postgres://postgres:example@shop-db/postgres
      CACHE_URL: redis://:${CACHE_PASSWORD}@cache:7000
      OTHER: https://me:hunter2@api/?token=hunter2&page=1
      API_KEY: hunter2
      PAYMENT_KEY: hunter2
      DSN: shop:hunter2@tcp(mysql:3306)/shop
      MAX_TOKENS: 512
      REGISTRY: http://registry:8081
      INPUT_TOPIC: orders
"#;

fn read(path: &str, text: &str) -> Result<Deployment, Message> {
    read_folder(&[(path, text), (".env", "CACHE_PASSWORD=hunter2")], &[])
}

/// Reads the first of `files` as the Compose file. The others are in the same folder.
fn read_folder(files: &[(&str, &str)], shell: &[(&str, &str)]) -> Result<Deployment, Message> {
    read_for(Origin::Host(&[]), files, shell)
}

fn read_for(origin: Origin<'_>, files: &[(&str, &str)], shell: &[(&str, &str)]) -> Result<Deployment, Message> {
    let source = Source {
        path: files[0].0.to_owned(),
        kind: None,
        bytes: files[0].1.into(),
        is_from_folder: false,
    };
    let options = Options {
        client: None,
        profiles: &[],
        read: &|path| {
            let file = files.iter().find(|(name, _)| path == Path::new(name));
            Ok(file.ok_or(io::ErrorKind::NotFound)?.1.into())
        },
    };
    let shell = shell.iter().map(|&(name, value)| (name.into(), value.into()));
    read_with(shell.collect(), &[source], options, origin)
}

/// Reads a Compose file with one service that has these keys. Returns its program and the warnings.
fn service(keys: &str) -> (Program, String) {
    let mut deployment = read("compose.yml", &format!("services:\n  a: {{ {keys} }}")).unwrap();
    (deployment.programs.remove(0), warnings(&deployment))
}

fn warnings(deployment: &Deployment) -> String {
    Vec::from_iter(deployment.warnings.iter().map(|warning| warning.text.as_str())).join("; ")
}

#[test]
fn services_keep_their_names_ports_and_order() {
    let deployment = read("shop/compose.yml", COMPOSE).unwrap();
    assert_eq!(
        Vec::from_iter(deployment.brokers),
        [("broker".into(), 29_092), ("localhost".into(), 9094)]
    );
    assert_eq!(Vec::from_iter(deployment.topics), ["invoices", "orders"]);
    let [cache, db, migrate, worker] = deployment.programs.try_into().unwrap();
    assert_eq!(cache.group.database.unwrap().port, 7000);
    assert_eq!(db.group.ports, [(15_432, 5432)]);
    let database = db.group.database.unwrap();
    assert_eq!(database.init, ["shop/b.sql", "shop/a.sql"]);
    assert_eq!(database.args, ["-c", "wal_level=logical"]);
    assert!(migrate.group.is_job() && migrate.group.database.is_none());
    assert_eq!(worker.group.depends_on, ["cache", "db", "migrate"]);
    assert_eq!(worker.group.variable("REGISTRY").unwrap(), "${SCHEMA_REGISTRY_URL}");
}

#[test]
fn secrets_stay_behind_and_logins_still_match() {
    let deployment = read("compose.yml", COMPOSE).unwrap();
    assert!(!format!("{deployment:?}").contains("hunter2"));
    let [cache, db, _, worker] = deployment.programs.try_into().unwrap();
    assert_eq!(cache.group.variable("REDIS_PASSWORD").unwrap(), "trial");
    assert_eq!(worker.group.variable("CACHE_URL").unwrap(), "redis://:trial@cache:7000");
    assert_eq!(db.group.variable("POSTGRES_PASSWORD").unwrap(), "example");
    assert_eq!(
        worker.group.variable("DATABASE_URL").unwrap(),
        "postgres://postgres:example@shop-db/postgres"
    );
    assert_eq!(worker.group.variable("MAX_TOKENS").unwrap(), "512");
    assert_eq!(worker.group.variable("DSN").unwrap(), "shop:trial@tcp(mysql:3306)/shop");
    assert_eq!(
        worker.group.variable("OTHER").unwrap(),
        "https://me:trial@api/?token=trial&page=1"
    );
}

#[test]
fn commands_and_variables_agree_on_a_secret() {
    let compose = "services:
      app:
        image: shop
        entrypoint: [sh, -c, 'app --password=$$PASSWORD -pkept-as-it-is']
        command: [--db, 'postgres://shop:made-up-1@db/shop', --token, made-up-2]
        environment: { DB: 'postgres://shop:made-up-1@db/shop', PASSWORD: kept-as-it-is, TOKEN: made-up-2 }";
    let table = with_images(compose, &[]).programs[0].group.write().concise();
    for (text, count) in [
        ("made-up", 0),
        ("shop:trial@db", 2),
        ("kept-as-it-is", 2),
        ("$PASSWORD", 1),
    ] {
        assert_eq!(table.matches(text).count(), count, "{text} in {table}");
    }
}

#[test]
fn other_formats_are_refused() {
    let error = read("server.properties", "node.id=1").unwrap_err();
    assert!(error.text.contains("Compose"), "{error}");
}

#[test]
fn included_and_override_files_have_their_own_folders_and_variables() {
    let files = [
        ("compose.yml", "include: [db/stack.yml]"),
        (
            "compose.override.yaml",
            "services: { app: { scale: 2, restart: 'no', links: ['db:store'] } }",
        ),
        (".env", "NAME=outer"),
        ("db/.env", "NAME=inner\nOWNER=inner"),
        (
            "db/stack.yml",
            "configs: { schema: { file: a.sql } }\nservices:
              db:
                image: postgres
                environment: [POSTGRES_DB=$NAME-$OWNER]
                configs: [{ source: schema, target: /docker-entrypoint-initdb.d/a.sql }]",
        ),
    ];
    let [app, db] = read_folder(&files, &[]).unwrap().programs.try_into().unwrap();
    assert_eq!((app.group.count, app.group.restart), (2, Some(Restart::Never)));
    assert!(app.group.depends_on == ["db"] && db.group.is_named("store"));
    assert_eq!(db.group.variable("POSTGRES_DB").unwrap(), "outer-inner");
    assert_eq!(db.group.database.unwrap().init, ["db/a.sql"]);

    let error = read("compose.yml", "include: [compose.yml]").unwrap_err();
    assert!(error.hint.contains("includes itself"), "{error}");
    assert!(warnings(&read("compose.yml", "include: [gone.yml]").unwrap()).contains("`include`"));
}

#[test]
fn the_shells_values_are_named_and_its_secrets_are_not_copied() {
    let text =
        "services: { db: { image: postgres, environment: [SK, POSTGRES_PASSWORD=$P, A=$API_TOKEN, B=$TIER$NONE] } }";
    let shell = [
        ("SK", "hunter2"),
        ("P", "hunter2"),
        ("API_TOKEN", "hunter2"),
        ("TIER", "dev"),
    ];
    let deployment = read_folder(&[("compose.yml", text)], &shell).unwrap();
    assert!(!format!("{deployment:?}").contains("hunter2"));
    assert_eq!(deployment.programs[0].group.variable("B").unwrap(), "dev");
    for expected in ["values of P, SK, TIER", "no value: NONE", "stands in for API_TOKEN"] {
        assert!(warnings(&deployment).contains(expected), "{expected}");
    }
}

#[test]
fn topics_keep_their_partitions_and_configs() {
    let compose = "services:
      kafka: { image: apache/kafka, environment: [KAFKA_NUM_PARTITIONS=4, 'KAFKA_CREATE_TOPICS=listed:2:1:compact'] }
      topics: { image: apache/kafka, command: bash /scripts/topics.sh, volumes: ['./bin:/scripts'] }";
    let script = r#"
        # It's not run: kafka-topics --create --topic comment
        N=5; TOPICS=(
          "a" b
        )
        for topic in "${TOPICS[@]}"; do
          kafka-topics.sh --create --topic "shop.$topic" \
            --partitions $N --config retention.ms=1000 --config typo=1
        done
        kafka-topics --create --topic=plain && rpk topic create -p 6 c d > /dev/null
        kafka-topics --create --topic $(cat name)
        bash /scripts/topics.sh"#;
    let deployment = read_folder(&[("compose.yml", compose), ("bin/topics.sh", script)], &[]).unwrap();
    let settings = &deployment.topic_settings;
    let partitions = deployment
        .topics
        .iter()
        .map(|name| (name.as_str(), settings.partitions(name).unwrap()));
    assert_eq!(
        Vec::from_iter(partitions),
        [
            ("c", 6),
            ("d", 6),
            ("listed", 2),
            ("plain", 4),
            ("shop.a", 5),
            ("shop.b", 5)
        ]
    );
    assert!(settings.table("shop.a").contains(r#""retention.ms" = 1000"#));
    assert!(settings.table("listed").contains(r#""cleanup.policy" = "compact""#));
    assert_eq!(
        warnings(&deployment),
        "left out a topic whose name a script computes; left out `typo` of `shop.a`; left out `typo` of `shop.b`"
    );
}

#[test]
fn a_health_check_becomes_a_probe_of_the_service_itself() {
    let curl = Command::Argv(
        "curl -fsS --noproxy * http://localhost:81/up"
            .split(' ')
            .map(str::to_owned)
            .collect(),
    );
    for (test, expected) in [
        ("[CMD, wget, --spider, 'http://api:81/up']", Some(Ready::Command(curl))),
        ("'curl -f -u a:b http://localhost:81/'", Some(Ready::Port(81))),
        ("'nc -z 127.0.0.1 82 || exit 1'", Some(Ready::Port(82))),
        ("'curl -f http://other:81/'", None),
        ("'test -f /tmp/up'", None),
    ] {
        let text = format!(
            "services:
              api: {{ healthcheck: {{ test: {test} }} }}
              app: {{ depends_on: {{ api: {{ condition: service_healthy }} }} }}"
        );
        let api = read("compose.yml", &text).unwrap().programs.remove(0);
        assert_eq!(api.left_out.contains("healthcheck"), expected.is_none());
        assert_eq!(api.group.ready, expected, "{test}");
    }
}

#[test]
fn a_servers_arguments_stay_whole() {
    for (keys, expected) in [
        (
            "image: postgres, command: [postgres, -c, 'log_line_prefix=%m [%p] ']",
            ["-c", "log_line_prefix=%m [%p] "],
        ),
        (
            "image: postgres, command: '-c \"search_path=a, b\"'",
            ["-c", "search_path=a, b"],
        ),
        (
            "image: redis, command: [--notify-keyspace-events, '']",
            ["--notify-keyspace-events", ""],
        ),
        (
            "image: redis, environment: [M=1mb], command: [sh, -c, 'exec redis-server --maxmemory $$M']",
            ["--maxmemory", "1mb"],
        ),
    ] {
        assert_eq!(service(keys).0.group.database.unwrap().args, expected);
    }
}

#[test]
fn custom_images_of_databases_are_told_from_their_clients() {
    for (keys, expected) in [
        (
            "image: debezium/example-postgres, ports: ['5433:5432']",
            Some(DatabaseKind::Postgresql),
        ),
        (
            "image: shop/shop-mysql8, environment: [MYSQL_ROOT_PASSWORD=a]",
            Some(DatabaseKind::Mysql),
        ),
        (
            "image: shop/api-mysql, environment: [MYSQL_ROOT_PASSWORD=a], ports: [8080]",
            None,
        ),
        (
            "image: pgbouncer, environment: [POSTGRES_PASSWORD=a, DB_HOST=db], ports: [5432]",
            None,
        ),
        ("image: postgres, command: pg_dump -U postgres", None),
    ] {
        let (program, warnings) = service(keys);
        assert_eq!(program.group.database.map(|database| database.kind), expected, "{keys}");
        assert_eq!(warnings.contains("custom image"), expected.is_some());
    }
    let dockerfile = "FROM mysql:8\nENV MYSQL_DATABASE shop\nCOPY b.sql a.sql /docker-entrypoint-initdb.d/";
    let files = [
        ("compose.yml", "services: { db: { build: db } }"),
        ("db/Dockerfile", dockerfile),
    ];
    let db = read_folder(&files, &[]).unwrap().programs.remove(0);
    assert_eq!(db.group.variable("MYSQL_DATABASE").unwrap(), "shop");
    assert_eq!(db.group.database.unwrap().init, ["db/a.sql", "db/b.sql"]);
}

#[test]
fn values_keep_their_form() {
    let text = r#"services:
      registry: { image: confluentinc/cp-schema-registry }
      app:
        image: app
        command: "run --channel #orders --verbose"
        stdin_open: true
        tty: false
        environment:
          KAFKA_BOOTSTRAP_SERVERS: '["kafka:9092"]'
          PATTERN: $${HOME}/$${spring.name}
          SUBJECTS: -Durl=http://registry:8081/subjects"#;
    let app = with_images(text, &[]).programs.remove(0);
    assert_eq!(app.group.argv(), ["run", "--channel", "#orders", "--verbose"]);
    assert_eq!(
        Vec::from_iter(app.group.env.iter().map(|(_, value)| value)),
        [
            r#"["kafka:9092"]"#,
            "$${HOME}/${spring.name}",
            "-Durl=${SCHEMA_REGISTRY_URL}/subjects"
        ]
    );
    assert_eq!(Vec::from_iter(app.left_out), ["stdin_open"]);
}

#[test]
fn a_command_ends_where_compose_ends_it() {
    let deployment = with_images("services: { a: { image: app, command: run 'a && b' && c } }", &[]);
    assert_eq!(deployment.programs[0].group.argv(), ["run", "a && b"]);
    assert_eq!(warnings(&deployment), "left out the end of `command`");
}

#[test]
fn a_job_runs_on_the_host_only_if_it_just_calls_clients() {
    let command = |script: &str| {
        let text = format!(
            "services:
              a: {{ image: alpine, command: [sh, -c, '{script}'], volumes: ['./conf:/conf'] }}
              b: {{ depends_on: {{ a: {{ condition: service_completed_successfully }} }} }}"
        );
        let job = read("shop/compose.yml", &text).unwrap().programs.remove(0).group;
        job.explicit_command().map(|command| command.argv().remove(2))
    };
    let expected = "until grep up shop/conf/a >/dev/null 2>&1; do sleep 1; done";
    assert_eq!(
        command(&expected.replace("shop", "")).as_deref(),
        virtual_time::IS_SUPPORTED.then_some(expected)
    );
    for script in [
        "apk add curl",
        "cat /etc/app.json",
        "echo a > b",
        "A=$$(mkdir b)",
        "echo $$(mkdir b)",
    ] {
        assert_eq!(command(script), None, "{script}");
    }
}

#[test]
fn a_mail_catcher_becomes_the_mail_server() {
    let (program, _) = service("image: axllent/mailpit, environment: ['MP_SMTP_BIND_ADDR=0.0.0.0:1125']");
    assert!(program.group.stub.unwrap().ports.contains(&1125));
}

#[test]
fn keys_without_a_counterpart_are_listed() {
    let (program, _) = service("build: ., labels: [a], stop_signal: SIGINT, secrets: [key], environment: [PATH=/a]");
    assert_eq!(Vec::from_iter(program.left_out), ["PATH", "secrets", "stop_signal"]);
}

fn with_images(text: &str, shell: &[(&str, &str)]) -> Deployment {
    read_for(Origin::Images, &[("My Shop/compose.yml", text)], shell).unwrap()
}

fn image_of(keys: &str) -> Program {
    let mut deployment = with_images(&format!("services:\n  a: {{ {keys} }}"), &[]);
    deployment.programs.remove(0)
}

#[test]
fn a_built_image_has_the_name_that_compose_gives_it() {
    assert_eq!(image_of("build: .").group.image.unwrap().to_string(), "myshop-a");
    assert_eq!(image_of("build: .").other_image.unwrap().to_string(), "myshop_a");
    assert_eq!(
        image_of("build: ., image: 'api:${TAG:-1}'")
            .group
            .image
            .unwrap()
            .to_string(),
        "api:1"
    );
    for (shell, expected) in [(&[][..], "sales-a"), (&[("COMPOSE_PROJECT_NAME", "ci")], "ci-a")] {
        let deployment = with_images("name: sales\nservices: { a: { build: . } }", shell);
        assert_eq!(
            deployment.programs[0].group.image.as_ref().unwrap().to_string(),
            expected
        );
    }
}

#[test]
fn a_service_keeps_the_settings_of_its_container() {
    let text = r#"
services:
  a:
    image: api
    entrypoint: ""
    command: sh -c 'echo $$HOME'
    user: 1000
    working_dir: /app
    environment: [PATH=/app/bin, REGION]
    healthcheck: { test: test -e /up }
    secrets: [key]
    volumes:
      - .:/app/:cached
      - /app/node_modules
      - data:/data:z,ro
      - { type: bind, source: conf, target: /etc/api, read_only: true }
      - /var/run/docker.sock:/var/run/docker.sock
  b: { image: web, depends_on: { a: { condition: service_healthy }, c: { condition: service_healthy } } }
  c: { image: web }
secrets: { key: { file: ./key.txt } }
"#;
    let deployment = with_images(text, &[("REGION", "north")]);
    let program = &deployment.programs[0];
    let image = &program.group;
    assert_eq!(image.entrypoint, Some(Vec::new()));
    assert_eq!(image.argv(), ["sh", "-c", "echo $HOME"]);
    assert_eq!(image.user.as_deref(), Some("1000"));
    assert_eq!(image.working_dir.as_deref(), Some("/app"));
    assert_eq!(
        Vec::from_iter(image.volumes.iter().map(ToString::to_string)),
        [
            "./My Shop:/app",
            "/app/node_modules",
            "data:/data:ro",
            "./My Shop/conf:/etc/api:ro",
            "./My Shop/key.txt:/run/secrets/key:ro"
        ]
    );
    assert!(deployment.warnings[0].to_string().contains("this entry of `volumes`"));
    assert_eq!(
        Vec::from_iter(program.group.env.iter().map(|(_, value)| value)),
        ["/app/bin", "${REGION}"]
    );
    let probe = ["/bin/sh", "-c", "test -e /up"].map(str::to_owned);
    assert_eq!(program.group.ready, Some(Ready::Command(Command::Argv(probe.into()))));
    assert!(program.left_out.is_empty());
    let images = deployment.programs.iter();
    assert_eq!(
        Vec::from_iter(images.map(|image| image.needs_health_check)),
        [false, false, true]
    );
}

#[test]
fn a_database_leaves_its_options_and_scripts_to_its_image() {
    let deployment = with_images(COMPOSE, &[]);
    let program = deployment
        .programs
        .iter()
        .find(|program| program.group.name == "db")
        .unwrap();
    assert_eq!(program.group.database, Some(Database::new(DatabaseKind::Postgresql)));
    let image = &program.group;
    assert_eq!(
        image.argv().join(" "),
        "postgres -c wal_level=logical -c listen_addresses=*"
    );
    assert_eq!(
        image.volumes[0].to_string(),
        "./My Shop/b.sql:/docker-entrypoint-initdb.d/1.sql"
    );
}

#[test]
fn dashboards_are_told_from_applications() {
    for (keys, expected) in [
        ("image: 'provectuslabs/kafka-ui:latest'", true),
        ("image: mirror.example/redpandadata/console", true),
        ("build: { dockerfile_inline: FROM grafana/grafana }", true),
        ("image: shop/console", false),
        ("image: shop/invoice-exporter", false),
        (
            "image: apache/kafka, command: bin/connect-distributed.sh worker.properties",
            false,
        ),
    ] {
        assert_eq!(image_of(keys).is_commented_out, expected, "{keys}");
    }
}

#[test]
fn a_server_keeps_its_own_password_and_no_other() {
    let variables = "{ MINIO_ROOT_PASSWORD: long-enough, SMTP_PASSWORD: hunter2 }";
    let deployment = with_images(
        &format!("services:\n  s3: {{ image: minio/minio, environment: {variables} }}"),
        &[],
    );
    assert_eq!(
        Vec::from_iter(deployment.programs[0].group.env.iter().map(|(_, value)| value)),
        ["long-enough", STAND_IN]
    );
}
