use std::io;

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
    let source = Source {
        path: path.to_owned(),
        kind: None,
        bytes: text.into(),
    };
    let options = Options {
        client: None,
        profiles: &[],
        read: &|_| io::Result::Ok(b"CACHE_PASSWORD=hunter2".to_vec()),
    };
    deployment(&[source], options)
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
    assert_eq!(cache.database.unwrap().port, 7000);
    assert_eq!(db.published_port, Some(15_432));
    let database = db.database.unwrap();
    assert_eq!(database.init, ["shop/b.sql", "shop/a.sql"]);
    assert_eq!(database.args, ["-c", "wal_level=logical"]);
    assert!(migrate.is_job && migrate.database.is_none());
    assert_eq!(Vec::from_iter(worker.depends_on), ["cache", "db", "migrate"]);
    assert_eq!(worker.env["REGISTRY"], "${SCHEMA_REGISTRY_URL}");
}

#[test]
fn secrets_stay_behind_and_logins_still_match() {
    let deployment = read("compose.yml", COMPOSE).unwrap();
    assert!(!format!("{deployment:?}").contains("hunter2"));
    let [cache, db, _, worker] = deployment.programs.try_into().unwrap();
    assert_eq!(cache.env["REDIS_PASSWORD"], "trial");
    assert_eq!(worker.env["CACHE_URL"], "redis://:trial@cache:7000");
    assert_eq!(db.env["POSTGRES_PASSWORD"], "example");
    assert_eq!(
        worker.env["DATABASE_URL"],
        "postgres://postgres:example@shop-db/postgres"
    );
    assert_eq!(worker.env["MAX_TOKENS"], "512");
    assert_eq!(worker.env["DSN"], "shop:trial@tcp(mysql:3306)/shop");
    assert_eq!(worker.env["OTHER"], "https://me:trial@api/?token=trial&page=1");
}

#[test]
fn other_formats_are_refused() {
    let error = read("server.properties", "node.id=1").unwrap_err();
    assert!(error.text.contains("Compose"), "{error}");
}
