//! Classifies each service by its image, Dockerfile and command. Variables count only if those are inconclusive,
//! because services often share variables.

use std::collections::{BTreeMap, BTreeSet};

use sim_scenario::scenario::{DatabaseKind, StubKind};
use sim_scenario::toml_file::kafka_keys::Kind;

use crate::compose::script::file_name;
use crate::compose::{Member, Project};
use crate::placeholders::UNRESOLVED;
use crate::variables::{self, starts_node};

/// The names of broker images, without registry and namespace.
const BROKERS: &str =
    "kafka kafka-native cp-kafka cp-server cp-enterprise-kafka confluent-local fast-data-dev redpanda";
/// The image names of dashboards and of collectors of metrics, logs and traces, without registry and namespace.
const DASHBOARDS: &str = "adminer akhq alertmanager aspire-dashboard cadvisor cloudbeaver cmak conduktor-console \
    conduktor-platform cp-enterprise-control-center cp-enterprise-control-center-next-gen debezium-ui dozzle grafana \
    jaeger kafdrop kafka-connect-ui kafka-exporter kafka-lag-exporter kafka-manager kafka-topics-ui kafka-ui kibana \
    kouncil kowl mongo-express mongodb_exporter mysqld-exporter node-exporter opensearch-dashboards \
    opentelemetry-collector opentelemetry-collector-contrib pgadmin4 pgweb phpmyadmin portainer portainer-ce \
    postgres-exporter prometheus redis-commander redis_exporter redisinsight schema-registry-ui swagger-ui zipkin \
    zipkin-slim zoonavigator";
/// Dashboard images that are matched by path, because their name alone is too common a word.
const DASHBOARD_PATHS: [&str; 5] = [
    "/grafana/",
    "/jaegertracing/",
    "/prom/",
    "/redpandadata/console",
    "/vectorized/console",
];
const SERVERS: &str = "postgres mysqld mariadbd redis-server valkey-server mongod";
/// Commands that run their arguments.
const WRAPPERS: &str = "docker-entrypoint.sh entrypoint.sh env";
/// Executables and images that do one task, and exit.
const ONE_OFF: &str = "alembic curl dbmate flyway goose liquibase mariadb mc migrate mongo mongoimport mongorestore \
                       mongosh mysql pg_restore psql redis-cli wget";

/// The role of a service in a scenario.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Role {
    /// A node of Kafka or Redpanda.
    Broker,
    /// The metadata store of an old cluster.
    ZooKeeper,
    /// A schema registry.
    Registry,
    /// Kafka's image, running a tool such as `kafka-topics`.
    KafkaTool,
    /// A server that Trial can query.
    Database(DatabaseKind),
    /// A mail catcher.
    Mail,
    /// A dashboard or collector, which only observes the deployment.
    Dashboard,
    /// A task that runs once, such as a migration.
    Job,
    /// Any other service.
    Application,
}

/// Assigns each member its role. `programs` names the services for which the user supplied a command, so Trial replaces
/// none of these.
pub(crate) fn assign(members: &mut [Member], programs: &[&str], project: &Project<'_>) {
    let mut awaited = BTreeSet::new();
    let mut uses = BTreeMap::new();
    for member in &*members {
        for (name, condition) in member.service.dependencies() {
            if condition == Some("service_completed_successfully") {
                awaited.insert(name);
            }
        }
        for variable in member.variables.values() {
            *uses.entry((&*variable.name, &*variable.value)).or_insert(0) += 1;
        }
    }
    let has_broker = members.iter().any(|member| by_image(member) == Some(Role::Broker));
    let role_of = |member: &Member| {
        let is_job = awaited.contains(&*member.name) || runs_once(member, project);
        let program = if is_job { Role::Job } else { Role::Application };
        match by_image(member) {
            _ if programs.contains(&&*member.name) => program,
            Some(Role::Application) => program,
            Some(role) => role,
            None if is_custom_broker(member, has_broker, &uses) => Role::Broker,
            None => custom_database(member, project).map_or(program, Role::Database),
        }
    };
    let roles = Vec::from_iter(members.iter().map(role_of));
    for (member, role) in members.iter_mut().zip(roles) {
        member.role = role;
    }
}

fn is_among(names: &str, name: &str) -> bool {
    names.split(' ').any(|other| other == name)
}

fn by_image(member: &Member) -> Option<Role> {
    let product = member.product();
    let path = format!("/{}", member.repository);
    Some(if member.mentions(&["kafka-server-start", "start-kafka.sh"]) {
        Role::Broker
    } else if product.ends_with("zookeeper") || member.mentions(&["zookeeper-server-start"]) {
        Role::ZooKeeper
    } else if is_among(BROKERS, product) {
        in_kafka_image(member)
    } else if product.ends_with("schema-registry") {
        Role::Registry
    } else if StubKind::of_product(product) == Some(StubKind::Smtp) {
        Role::Mail
    } else if is_among(DASHBOARDS, product) || DASHBOARD_PATHS.iter().any(|part| path.contains(part)) {
        Role::Dashboard
    } else {
        let kind = DatabaseKind::of_product(product)?;
        member
            .server_arguments()
            .map_or(Role::Application, |_| Role::Database(kind))
    })
}

/// The role of a service that uses a Kafka image. Besides brokers, these images run Kafka's tools, Kafka Connect, and
/// scripts that register connectors.
fn in_kafka_image(member: &Member) -> Role {
    let settings = Vec::from_iter(member.variables.values().filter_map(variables::setting));
    let runs_tool = member.mentions(&["kafka-topics", "kafka-configs", "kafka-console", "kafka-acls", "rpk"]);
    let runs_start = member.commands.iter().any(|command| match &command[..] {
        [first, ..] if first == "start" => true,
        words => words.join(" ").contains("redpanda start"),
    });
    // `run.sh` starts the broker, but an application that is built on the image may have its own `run.sh`.
    let script = if member.is_built() { "kafka/run.sh" } else { "run.sh" };
    if member.commands.is_empty() || runs_start || member.mentions(&["docker/run", script, "--override"]) {
        Role::Broker
    } else if member.mentions(&["connect-distributed", "connect-standalone", "/connectors"]) {
        Role::Application
    } else if runs_tool {
        Role::KafkaTool
    } else if starts_node(&settings) {
        Role::Broker
    } else if member.is_built() || member.mentions(&["curl", "wget"]) {
        Role::Application
    } else {
        Role::KafkaTool
    }
}

/// Whether a service with an unknown image is a broker. `uses` maps (variable, value) to the number of services that
/// set it.
fn is_custom_broker(member: &Member, has_broker: bool, uses: &BTreeMap<(&str, &str), u32>) -> bool {
    let is_named = [&member.name, member.product()]
        .into_iter()
        .any(|name| is_among("kafka broker controller", last_word(name)));
    let is_unnamed_image = !member.is_built() && matches!(&*member.repository, "" | UNRESOLVED);
    if has_broker && !is_named && !is_unnamed_image
        || member.mentions(&["kafka-topics", "kafka-configs", "kafka-console"])
    {
        return false;
    }
    let evidence = member
        .variables
        .values()
        .filter(|variable| is_named || uses[&(&*variable.name, &*variable.value)] == 1);
    let mut settings = Vec::from_iter(evidence.filter_map(variables::setting));
    settings.retain(|setting| Kind::Broker.has(&setting.name) && !Kind::Producer.has(&setting.name));
    if is_unnamed_image {
        return !settings.is_empty();
    }
    // Listeners alone do not prove a broker: an application may call its bootstrap servers `KAFKA_LISTENERS`.
    starts_node(&settings) && (is_named || settings.iter().any(|setting| !setting.name.ends_with("listeners")))
}

/// The last word of a name, without trailing digits: `mysql` for `shop-mysql8`.
fn last_word(name: &str) -> &str {
    let name = name.trim_end_matches(|letter: char| !letter.is_alphabetic());
    name.rsplit(['-', '_']).next().unwrap_or_default()
}

/// Detects a database server in an unknown image. Clients often share the server's name and variables, so two signs are
/// required.
fn custom_database(member: &Member, project: &Project<'_>) -> Option<DatabaseKind> {
    member.server_arguments()?;
    let names_host = |name: &String| name.ends_with("_HOST") && !name.ends_with("ROOT_HOST");
    let has_dependencies = !member.service.dependencies().is_empty() || member.service.get("links").is_some();
    let is_client = has_dependencies || member.variables.keys().any(names_host);
    let check = project.texts(&member.service, "healthcheck.test").join(" ");
    let servers = [
        (DatabaseKind::Postgresql, "POSTGRES_PASSWORD", "pg_isready"),
        (DatabaseKind::Mysql, "MYSQL_ROOT_PASSWORD", "mysqladmin"),
        (DatabaseKind::Redis, "REDIS_ARGS", "redis-cli"),
        (DatabaseKind::Mongodb, "MONGO_INITDB_ROOT_PASSWORD", "mongosh"),
    ];
    servers.into_iter().find_map(|(kind, variable, tool)| {
        let has_port = member.ports.iter().any(|port| port.target == kind.port());
        let signs = [
            has_port,
            DatabaseKind::of_product(last_word(member.product())) == Some(kind),
            !is_client && member.variables.contains_key(variable),
            !is_client && check.contains(tool),
        ];
        let count = signs.into_iter().filter(|sign| *sign).count();
        (count >= 2 && (has_port || member.ports.is_empty())).then_some(kind)
    })
}

/// The server options in `command`, or `None` if it does not start a database. The images pass a command of only
/// options to the server.
pub(crate) fn server_arguments(command: &[String]) -> Option<&[String]> {
    match command {
        [first, rest @ ..] if is_among(SERVERS, file_name(first)) => Some(rest),
        [first, rest @ ..] if is_among(WRAPPERS, file_name(first)) => server_arguments(rest),
        [first, _, rest @ ..] if first == "gosu" => server_arguments(rest),
        [first, ..] if !first.starts_with('-') && !first.ends_with(".conf") => None,
        options => Some(options),
    }
}

/// Whether a service is a one-off job: it has no ports, and its last command is a migration or a client tool.
fn runs_once(member: &Member, project: &Project<'_>) -> bool {
    let policy = project.texts(&member.service, "restart").pop().unwrap_or_default();
    let is_endless = |command: &Vec<String>| match &command[..] {
        [first, second, ..] if first == "while" => is_among("true : sleep", second),
        [first, second] if first == "sleep" => !second
            .trim_end_matches('s')
            .parse()
            .is_ok_and(|seconds: f64| seconds <= 60.0),
        words => words[0] == "tail",
    };
    if !member.ports.is_empty() || is_among("always unless-stopped", &policy) || member.commands.iter().any(is_endless)
    {
        return false;
    }
    let is_work = |command: &&Vec<String>| !is_among("done echo exit fi jq printf sleep true", &command[0]);
    let last = member.commands.iter().rfind(is_work).map_or(&[][..], Vec::as_slice);
    let executable = last.iter().find(|word| *word != "until" && !word.contains('='));
    let is_tool_image = is_among(ONE_OFF, member.product()) && !member.mentions(&[".sh"]);
    is_tool_image
        || executable.is_some_and(|word| is_among(ONE_OFF, file_name(word)))
        || last.last().is_some_and(|word| is_among("migrate db:migrate", word))
}
