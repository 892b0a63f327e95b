//! How a service runs from its image.

use sim_import::compose::{Project, Service};
use sim_import::source::Found;

use super::dockerfile::Dockerfile;
use super::{script, volumes};

/// The keys that only a program with an image follows.
pub(super) const KEYS: [&str; 4] = ["configs", "secrets", "user", "volumes"];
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

/// A service's image, and the settings that replace the image's own.
#[derive(Clone, PartialEq, Debug, Default)]
#[non_exhaustive]
pub struct Image {
    /// Its name in docker or podman.
    pub name: String,
    /// The name that podman-compose and Compose 1 give to a built image.
    pub other_name: Option<String>,
    /// Replaces `ENTRYPOINT`.
    pub entrypoint: Option<Vec<String>>,
    /// Replaces `CMD`, unless it is empty.
    pub command: Vec<String>,
    /// Replaces `USER`.
    pub user: Option<String>,
    /// Replaces `WORKDIR`.
    pub working_dir: Option<String>,
    /// Its mounts, in Compose's short syntax.
    pub volumes: Vec<String>,
    /// Whether a service waits for the image's `HEALTHCHECK`.
    pub needs_health_check: bool,
    /// Whether it only observes the deployment.
    pub is_dashboard: bool,
}

impl Image {
    /// `None` if the service has neither `image` nor `build`.
    pub(super) fn of(name: &str, service: &Service, project: &Project<'_>, found: &mut Found) -> Option<Image> {
        let text = |key: &str| project.text(service.get(key)?).filter(|text| !text.is_empty());
        let arguments = |key: &str| Some(script::arguments(service.get(key)?, project));
        let stated = text("image");
        let built = |separator: char| {
            let is_unnamed = stated.is_none() && service.get("build").is_some();
            is_unnamed.then(|| format!("{}{separator}{}", project.name(), name.to_lowercase()))
        };
        let base = Dockerfile::of(service, project).map(|dockerfile| dockerfile.base);
        let is_dashboard = base
            .or_else(|| project.repository(service))
            .is_some_and(|name| is_dashboard(&name));
        Some(Image {
            name: stated.clone().or_else(|| built('-'))?,
            other_name: built('_'),
            entrypoint: arguments("entrypoint"),
            command: arguments("command").unwrap_or_default(),
            // `${UID}:${GID}` is common, and shells export neither.
            user: text("user").filter(|user| user != ":"),
            working_dir: text("working_dir"),
            volumes: volumes::read(service, project, found),
            needs_health_check: false,
            is_dashboard,
        })
    }
}

fn is_dashboard(repository: &str) -> bool {
    let path = format!("/{repository}");
    DASHBOARDS
        .split(' ')
        .any(|product| product == script::file_name(repository))
        || DASHBOARD_PATHS.iter().any(|part| path.contains(part))
}
