//! TLS and SASL.

use super::*;

const BROKER: (&str, &str) = (
    "server.properties",
    r#"listeners=INNER://:1,MUTUAL://:2,LOGIN://:3,CONTROLLER://:4
listener.security.protocol.map=INNER:PLAINTEXT,MUTUAL:SSL,LOGIN:SASL_SSL,CONTROLLER:SASL_PLAINTEXT
controller.listener.names=CONTROLLER
num.partitions=2
ssl.client.auth=required
listener.name.login.sasl.enabled.mechanisms=PLAIN, SCRAM-SHA-512
listener.name.login.plain.connections.max.reauth.ms=60000
listener.name.login.plain.sasl.jaas.config=Module required user_alice="\\" user_hunter2=x " user_bob=hunter2;
"#,
);

/// Imports the first `given` files, and summarizes the resulting `[security]`, followed by the warnings.
fn security(given: usize, files: &[(&str, &str)]) -> String {
    let import = import_first(given, files, &[]).unwrap();
    assert!(!format!("{import:?}").contains("hunter2"), "{import:#?}");
    let scenario = parse("s", "s.toml", &import.scenario).unwrap().scenario;
    let mut words = Vec::new();
    if let Some(security) = &scenario.security {
        words.push(security.protocol.name());
        if security.protocol.has_sasl() {
            words.extend(security.mechanisms.iter().map(|mechanism| mechanism.name()));
        }
        words.push(security.client_auth.name());
        words.extend(security.users.iter().map(|user| user.name.as_str()));
    }
    words.extend(import.warnings.iter().map(|warning| warning.text.as_str()));
    words.join(" ")
}

#[test]
fn the_listener_is_that_of_the_clients_or_else_the_strictest() {
    let login = "SASL_SSL PLAIN SCRAM-SHA-512 none alice bob";
    assert_eq!(security(1, &[BROKER]), login);
    assert_eq!(
        imported(&[BROKER]).1.security.unwrap().max_reauth.unwrap().as_secs(),
        60
    );
    let with_client = |text| security(2, &[BROKER, ("client.properties", text)]);
    assert_eq!(with_client("client.id=a"), "");
    assert_eq!(with_client("security.protocol=ssl"), "SSL required app");
    assert_eq!(
        with_client("security.protocol=SASL_PLAINTEXT"),
        format!("{login} this client cannot connect on Kafka: the brokers have no SASL_PLAINTEXT listener")
    );
    assert!(with_client("security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-256").contains("is not among"));
}

#[test]
fn every_format_gives_its_users_without_their_passwords() {
    let spring = "spring.kafka:
      security.protocol: SASL_SSL
      properties: { sasl.mechanism: PLAIN, sasl.jaas.config: M required username='shop' password='hunter2'; }";
    let bitnami = "services:
      kafka:
        image: bitnami/kafka
        volumes: [./jaas.conf:/etc/jaas.conf]
        environment:
          KAFKA_CFG_LISTENERS: SASL_HOST://${HOST}:9092
          KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: SASL_HOST:SASL_PLAINTEXT
          KAFKA_CFG_LISTENER_NAME_SASL_HOST_SASL_ENABLED_MECHANISMS: PLAIN
          KAFKA_CLIENT_USERS: a,b
          KAFKA_CLIENT_PASSWORDS: hunter2,hunter2
          KAFKA_OPTS: -Djava.security.auth.login.config=/etc/jaas.conf";
    let jaas = "KafkaServer { M required\n// user_old=\"hunter2\"\nuser_c = \"hunter2\"; };";
    let strimzi = "kind: Kafka
spec: { kafka: { replicas: 3, listeners: [{ tls: true, authentication: { type: scram-sha-512 } }] } }
---
{ kind: KafkaUser, metadata: { name: billing } }";
    for (file, expected) in [
        (("app.yml", spring), "SASL_SSL PLAIN none shop"),
        (("compose.yml", bitnami), "SASL_PLAINTEXT PLAIN none a b c"),
        (("kafka.yaml", strimzi), "SASL_SSL SCRAM-SHA-512 none billing"),
        (
            ("producer.properties", "acks=all\nsecurity.protocol=SASL_SSL"),
            "left out SASL and TLS, because the mechanism is unknown or not supported",
        ),
    ] {
        assert_eq!(security(1, &[file, ("jaas.conf", jaas)]), expected);
    }
}

#[test]
fn an_authorizer_and_its_acls_are_left_out_with_a_warning() {
    let warnings = |file| lines(&try_import(&[file]).unwrap().warnings).join("\n");
    let strimzi = "kind: Kafka\nspec: {kafka: {replicas: 3, authorization: {type: simple}}}\n---\n\
                   kind: KafkaUser\nspec: {authorization: {acls: [{operations: [Read]}]}}\n";
    let said = warnings(("kafka.yaml", strimzi));
    assert!(
        said.contains("kafka.yaml:2: left out `spec.kafka.authorization`"),
        "{said}"
    );
    assert!(said.contains("kafka.yaml:5: left out `spec.authorization`"), "{said}");
    let said = warnings(("server.properties", "num.partitions=2\nauthorizer.class.name=Standard"));
    assert!(said.contains("left out `authorizer.class.name`"), "{said}");
    assert_eq!(
        warnings(("server.properties", "num.partitions=2\nauthorizer.class.name=")),
        ""
    );
}
