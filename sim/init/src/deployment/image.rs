//! How a service runs from its image.

use sim_import::Message;
use sim_import::compose::{Project, Service};
use sim_import::source::Found;
use sim_scenario::scenario::{Command, ImageName};

use super::dockerfile::Dockerfile;
use super::{Program, script, volumes};

/// The keys that only a program with an image follows.
const KEYS: [&str; 4] = ["configs", "secrets", "user", "volumes"];
/// Dashboards, and collectors of metrics, logs and traces: the last parts of their images' names.
const DASHBOARDS: &str = "adminer akhq alertmanager aspire-dashboard cadvisor cloudbeaver cmak conduktor-console \
    conduktor-platform cp-enterprise-control-center cp-enterprise-control-center-next-gen debezium-ui dozzle grafana \
    jaeger kafdrop kafka-connect-ui kafka-exporter kafka-lag-exporter kafka-manager kafka-topics-ui kafka-ui kibana \
    kouncil kowl mongo-express mongodb_exporter mysqld-exporter node-exporter opensearch-dashboards \
    opentelemetry-collector opentelemetry-collector-contrib pgadmin4 pgweb phpmyadmin portainer portainer-ce \
    postgres-exporter prometheus redis-commander redis_exporter redisinsight schema-registry-ui swagger-ui zipkin \
    zipkin-slim zoonavigator";
/// Those whose last part is too common a word.
const DASHBOARD_PATHS: [&str; 5] = [
    "/grafana/",
    "/jaegertracing/",
    "/prom/",
    "/redpandadata/console",
    "/vectorized/console",
];

/// Gives a program its service's image, and the settings that replace the image's own.
pub(super) fn read(
    program: &mut Program,
    service: &Service,
    project: &Project<'_>,
    found: &mut Found,
) -> Result<(), Message> {
    let text = |key: &str| project.text(service.get(key)?).filter(|text| !text.is_empty());
    let arguments = |key: &str| Some(script::arguments(service.get(key)?, project));
    let group = &mut program.group;
    let built = |separator: char| format!("{}{separator}{}", project.name(), group.name.to_lowercase());
    let name = match text("image") {
        Some(name) => name,
        None if program.is_built => {
            program.other_image = ImageName::parse(&built('_')).ok();
            built('-')
        }
        None => return Ok(()),
    };
    let invalid = |problem| Message::new(service.title(&group.name), problem, "check `image`, and its variables");
    group.image = Some(ImageName::parse(&name).map_err(invalid)?);
    group.entrypoint = arguments("entrypoint");
    if let Some(argv) = arguments("command").filter(|argv| !argv.is_empty()) {
        group.command = Command::Argv(argv);
    }
    // `${UID}:${GID}` is common, and shells export neither.
    group.user = text("user").filter(|user| user != ":");
    group.working_dir = text("working_dir");
    group.volumes = volumes::read(service, project, found);
    program.left_out.retain(|key| !KEYS.contains(&key.as_str()));
    let base = Dockerfile::of(service, project).map(|dockerfile| dockerfile.base);
    program.is_idle = base
        .or_else(|| project.repository(service))
        .is_some_and(|name| is_dashboard(&name));
    Ok(())
}

fn is_dashboard(repository: &str) -> bool {
    let path = format!("/{repository}");
    DASHBOARDS
        .split(' ')
        .any(|product| product == script::file_name(repository))
        || DASHBOARD_PATHS.iter().any(|part| path.contains(part))
}
