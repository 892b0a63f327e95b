"""`trial init --exec --from` reads Compose files as `docker compose config` does. No container engine is needed."""

import json
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Any

import pytest

from harness import HERE, TRIAL

Table = dict[str, Any]
POLICIES = {"no": "never", "unless-stopped": "always"}


def init(folder: Path, *arguments: str | Path) -> tuple[Table, str]:
    """Returns the scenario and the messages."""
    done = subprocess.run([TRIAL, "init", "--exec", *arguments], cwd=folder, capture_output=True, text=True)
    assert (folder / "scenario.toml").exists(), done.stderr
    return tomllib.loads((folder / "scenario.toml").read_text()), done.stderr


def facts_of_compose(files: list[Path]) -> dict[str, Table]:
    # Compose looks for an override file only if it is given no file.
    flags = [f"--file={file}" for file in files if len(files) > 1]
    output = subprocess.check_output(["docker-compose", *flags, "config", "--format=json"], cwd=files[0].parent)
    services = json.loads(output.replace(b"$$", b"$"))["services"]
    links = [link.split(":") for service in services.values() for link in service.get("links", [])]
    facts = {}
    for name, service in services.items():
        aliases = {service.get("hostname"), service.get("container_name")}
        aliases.update(link[-1] for link in links if link[0] == name)
        for network in service.get("networks", {}).values():
            aliases.update((network or {}).get("aliases", []))
        ports = [port for port in service.get("ports", []) if "published" in port and port["protocol"] == "tcp"]
        ports.sort(key=lambda port: int(port["published"]))
        policy = service.get("restart", "on-failure")
        facts[name] = {
            "count": service.get("deploy", {}).get("replicas", service.get("scale", 1)),
            "restart": POLICIES.get(policy, policy),
            "env": {key: value for key, value in service.get("environment", {}).items() if value is not None},
            "aliases": sorted(aliases - {name, None}),
            "ports": [f"{port['published']}:{port['target']}" for port in ports],
            "depends_on": sorted(service.get("depends_on", [])),
        }
    return {name: service for name, service in facts.items() if service["count"] > 0}


def facts_of_program(program: Table) -> Table:
    defaults = {"count": 1, "restart": None, "env": {}, "aliases": [], "ports": [], "depends_on": []}
    return {key: program.get(key, default) for key, default in defaults.items()}


@pytest.mark.parametrize(
    ("names", "shell"),
    [
        (["compose.yml"], {}),
        (["compose.yml", "deploy/dev.yml"], {}),
        (["compose.yml"], {"COMPOSE_PROFILES": "*", "TIER": "exported"}),
    ],
)
def test_programs_are_what_compose_would_start(
    names: list[str], shell: dict[str, str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, value in shell.items():
        monkeypatch.setenv(name, value)
    files = [HERE / "compose" / name for name in names]
    expected = facts_of_compose(files)
    # A service that only Trial takes for active would be reported as left out.
    programs = [f"--program={name}=sleep 600" for name in expected if name != "app"]
    sources = [f"--from={file}" for file in files]
    scenario, messages = init(tmp_path, *sources, *programs, "--service=app", "--", "sleep", "600")
    assert {program["name"]: facts_of_program(program) for program in scenario["programs"]} == expected
    assert "left as comments" not in messages


def test_databases_are_reached_at_published_ports_with_their_scripts(tmp_path: Path) -> None:
    (tmp_path / "init").mkdir()
    (tmp_path / "init/1.sql").write_text("CREATE TABLE paid (id int)")
    (tmp_path / "init/2.sh").write_text("echo ready")
    (tmp_path / "compose.yml").write_text(
        """services:
          db:
            image: postgres
            command: [postgres, -c, logging_collector=on, -c, "log_line_prefix=%m [%p] "]
            ports: ["15432:5432"]
            volumes: ["./init:/docker-entrypoint-initdb.d"]
          cache: { image: redis, command: --loglevel warning, ports: ["6379:6379"] }
          app: { build: ., depends_on: [db, cache], stop_signal: SIGINT }"""
    )
    script = """psql -XAt -h host.docker.internal -p 15432 -U postgres -c 'SELECT count(*) FROM paid' > replies
        redis-cli -h host.docker.internal PING >> replies; sleep 600"""
    scenario, messages = init(tmp_path, "--from=compose.yml", "--", "sh", "-c", script)
    assert (tmp_path / "replies").read_text().split() == ["0", "PONG"]
    assert {program["name"] for program in scenario["programs"]} == {"app", "cache", "db"}
    assert "init/2.sh" in messages
    assert "app (stop_signal)" in messages


def test_a_service_waits_for_the_health_check(tmp_path: Path) -> None:
    (tmp_path / "compose.yml").write_text(
        """services:
          app: { build: ., depends_on: { api: { condition: service_healthy } } }
          api:
            image: shop/api
            ports: ["7000:7000", "8080:8080"]
            healthcheck: { test: "wget --spider http://localhost:8080/up" }"""
    )
    api = f"api=cd $TRIAL_STATE; (sleep 3; echo healthy > up) & exec {sys.executable} -m http.server -b 127.0.0.1 8080"
    init(tmp_path, "--from=compose.yml", "--program", api, "--", "sh", "-c", "cat $TRIAL_STATE/up > seen; sleep 600")
    assert (tmp_path / "seen").read_text() == "healthy\n"

    (tmp_path / "scenario.toml").unlink()
    _, messages = init(tmp_path, "--from=compose.yml", "--program=api=sleep 600", "--", "sleep", "600")
    assert "api/1 was not ready" in messages


def test_an_old_deployment_keeps_its_topic_and_its_api_versions(tmp_path: Path) -> None:
    (tmp_path / "compose.yml").write_text(
        """services:
          kafka: { image: "confluentinc/cp-kafka:5.5.1" }
          topics: { image: confluentinc/cp-kafka, command: kafka-topics --create --topic orders --partitions 7 }"""
    )
    client = """import socket, struct, time
broker = socket.create_connection(("kafka", 9092))
broker.sendall(struct.pack(">ihhihii", 18, 19, 0, 1, -1, 0, 5000))
time.sleep(600)"""
    scenario, messages = init(tmp_path, "--from=compose.yml", "--", sys.executable, "-c", client)
    assert [(topic["name"], topic["partitions"]) for topic in scenario["topics"]] == [("orders", 7)]
    assert scenario["cluster"]["version"] == "3.9"
    assert "runs Kafka 2.5, so the scenario follows Kafka 3.9" in messages
    assert "version 0 of CreateTopics" not in messages


def test_a_replica_without_a_partition_becomes_ready(tmp_path: Path) -> None:
    (tmp_path / "compose.yml").write_text(
        """services:
          topics: { image: apache/kafka, command: kafka-topics.sh --create --topic orders --partitions 1 }
          billing: { build: ., scale: 3 }"""
    )
    scenario, messages = init(tmp_path, "--from=compose.yml", "--", sys.executable, HERE / "init/service.py")
    assert "without faults" not in messages
    assert scenario["programs"][0]["count"] == 3
    assert scenario["pipelines"][0]["outputs"] == ["invoices"]


def test_brokers_that_create_no_topics_stay_so(tmp_path: Path) -> None:
    (tmp_path / "compose.yml").write_text(
        'services: { kafka: { image: apache/kafka, environment: { KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false" } } }'
    )
    scenario, messages = init(tmp_path, "--from=compose.yml", "--", sys.executable, HERE / "init/service.py")
    assert scenario["cluster"]["config"]["auto.create.topics.enable"] is False
    assert "creates no topic, but writes to invoices" in messages


@pytest.mark.parametrize(
    ("server", "client"),
    [
        ("postgres, environment: [POSTGRES_DB=shop]", "psql -XAt -h db -U postgres shop -c"),
        ("mysql, environment: [MYSQL_DATABASE=shop, MYSQL_ROOT_PASSWORD=a]", "mysql -N -h db -u root -pa shop -e"),
    ],
    ids=["postgresql", "mysql"],
)
def test_seed_data_is_inserted_once_into_tables_that_appear_late(server: str, client: str, tmp_path: Path) -> None:
    (tmp_path / "compose.yml").write_text(
        f"services: {{ db: {{ image: {server} }}, app: {{ build: ., environment: [SQL={client}] }} }}"
    )
    (tmp_path / "seed.sql").write_text("INSERT INTO early VALUES (1); INSERT INTO late VALUES (2);")
    init(
        tmp_path,
        "--from=compose.yml",
        "--migrate=$SQL 'CREATE TABLE early (id int)'",
        "--program=app=sleep 0.5; $SQL 'CREATE TABLE late AS SELECT * FROM early'; sleep 600",
        "--seed-sql=db/shop=seed.sql",
        "--seed-command=$SQL 'SELECT early.id + late.id FROM early, late' > rows",
    )
    assert (tmp_path / "rows").read_text().split() == ["3"]


def test_waits_for_replaced_services_succeed(tmp_path: Path) -> None:
    (tmp_path / "compose.yml").write_text(
        """services:
          zookeeper: { image: zookeeper }
          second: { image: confluentinc/cp-zookeeper, environment: [ZOOKEEPER_CLIENT_PORT=32181] }
          registry:
            image: confluentinc/cp-schema-registry
            container_name: schemas
            ports: ["18085:8085"]
            environment: ["SCHEMA_REGISTRY_LISTENERS=http://0.0.0.0:8085"]"""
    )
    script = """exec >replies
        ask() { exec 3<>/dev/tcp/$1; printf $2 >&3; sleep 1; echo $3 >&3; cat <&3; echo; }
        ask zookeeper/2181 ru ok; ask second/32181 is ro; ask zookeeper/2181 du mp
        for host in registry:8085 schemas:8085 localhost:18085; do curl --noproxy '*' -f $host/subjects; echo; done
        curl --noproxy '*' -fI -o /dev/null registry:8085 && echo up
        sleep 600"""
    scenario, messages = init(tmp_path, "--from=compose.yml", "--", "bash", "-c", script)
    assert (tmp_path / "replies").read_text().split() == ["imok", "rw", "[]", "[]", "[]", "up"]
    assert scenario["cluster"]["zookeeper_aliases"] == ["second:32181", "zookeeper:2181"]
    assert "asked ZooKeeper for more than its health" in messages


def test_a_job_calls_its_service_from_the_host(tmp_path: Path) -> None:
    (tmp_path / "connector.txt").write_text("name=orders")
    (tmp_path / "compose.yml").write_text(
        """services:
          connect: { image: debezium/connect, expose: [8083], environment: [OFFSET_STORAGE_TOPIC=offsets] }
          register:
            image: curlimages/curl
            command: --noproxy * -G -d @/conf/a.txt http://connect:8083/connectors
            volumes: ["./connector.txt:/conf/a.txt"]
            depends_on: [connect]
          tables: { image: flyway/flyway, command: migrate }"""
    )
    connect = f"connect=sleep 2; exec {sys.executable} -m http.server -b 127.0.0.1 8083 2> calls"
    scenario, messages = init(tmp_path, "--from=compose.yml", "--program", connect)
    assert (tmp_path / "calls").read_text().count("GET /connectors?name=orders") == 1
    assert "need their containers, so they are left as comments: tables" in messages
    assert "topics" not in scenario
