"""`trial init --exec` writes a scenario that a correct service passes."""

import os
import re
import shlex
import signal
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Any

import pytest

from harness import HERE, ROOT, TRIAL

SERVICE = [ROOT / "target/programs/python/bin/python", HERE / "init/service.py"]
PIPELINE = {"input": "orders", "outputs": ["invoices"], "match": "json:id", "guarantee": "at-least-once"}
# The counter has the same values as the ids, and the likelier name.
SCHEMA = "CREATE TABLE booked (id serial, reference integer UNIQUE)"


def init(folder: Path, flags: list[str], habits: str, *warnings: str) -> dict[str, Any]:
    """Returns the scenario. `init` warns unless its last run passes."""
    done = subprocess.run(
        [TRIAL, "init", "--exec", *flags, "--", *SERVICE, *habits.split()], cwd=folder, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stderr
    assert done.stderr.count("warning") == 0 or warnings, done.stderr
    for warning in warnings:
        assert warning in done.stderr
    return tomllib.loads((folder / "scenario.toml").read_text())


def assert_pinned(folder: Path, name: str) -> None:
    """Compares the scenario's text with a file in `init/pinned`. TRIAL_UPDATE_PINS=1 rewrites that file."""
    text = (folder / "scenario.toml").read_text().replace(str(ROOT), "ROOT")
    text = re.sub(r"(?m)^wall_clock = .*\n", "", text)
    pin = HERE / f"init/pinned/{name}.txt"
    if "TRIAL_UPDATE_PINS" in os.environ:
        pin.write_text(text)
    assert text == pin.read_text()


def test_a_slow_service_creates_its_input_on_a_fixed_broker(tmp_path: Path) -> None:
    scenario = init(
        tmp_path,
        [],
        "--create-input --delay 0.4 --brokers events:7777",
        "writes to invoices, which only this scenario creates",
    )
    assert scenario["pipelines"] == [PIPELINE]
    assert scenario["producers"][0]["rate"] == 1
    assert "events:7777" in scenario["cluster"]["aliases"]
    assert_pinned(tmp_path, "slow-service")


def test_a_topic_that_sounds_like_a_refusal_is_written_as_a_guess(tmp_path: Path) -> None:
    scenario = init(tmp_path, ["--topic", "cancellations", "--topic", "archive"], "", "")
    assert scenario["pipelines"] == [{**PIPELINE, "declined": ["cancellations"]}]


@pytest.mark.parametrize("flags", [[], ["--records", "orders.jsonl"]])
def test_ids_are_uuids(flags: list[str], tmp_path: Path) -> None:
    (tmp_path / "orders.jsonl").write_text('{"id": "3f2b8c1e-7a4d-4e6b-9c0f-5d1a2b3c4d01"}\n')
    scenario = init(tmp_path, flags, "--parse-uuid")
    assert scenario["pipelines"] == [PIPELINE]
    assert scenario["producers"][0]["rate"] == 10


@pytest.mark.parametrize(
    ("habits", "warning", "remedy"),
    [
        ("--list-topics", "an output topic is probably missing", ["--topic", "invoices"]),
        (
            "--call http://rates:7100",
            "was refused at rates:7100",
            ["--program", f"rates={sys.executable} -m http.server 7100 -b 127.0.0.1 -d $TRIAL_STATE"],
        ),
    ],
)
def test_the_hint_leads_to_a_pipeline(habits: str, warning: str, remedy: list[str], tmp_path: Path) -> None:
    assert "pipelines" not in init(tmp_path, [], habits, warning, remedy[0])
    (tmp_path / "scenario.toml").unlink()
    assert init(tmp_path, remedy, habits)["pipelines"] == [PIPELINE]


def test_a_refused_database_is_started_and_becomes_the_sink(tmp_path: Path) -> None:
    (tmp_path / "schema.sql").write_text(SCHEMA)
    scenario = init(tmp_path, ["--sql", "schema.sql"], "--database postgresql://shop:secret@db/sales")
    service, database = scenario["programs"]
    assert service["depends_on"] == ["db"]
    assert database["env"] == {"POSTGRES_USER": "shop", "POSTGRES_DB": "sales"}
    assert scenario["pipelines"][0]["sink"] == {"database": "db", "query": "SELECT reference FROM booked"}
    assert_pinned(tmp_path, "refused-database")


def test_compose_gives_names_variables_and_start_order(tmp_path: Path) -> None:
    (tmp_path / "compose.yml").write_text(
        """services:
          broker: { image: apache/kafka, environment: ["KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://broker:7777"] }
          cache: { image: "redis:7", hostname: sessions }
          mail: { image: newsletter, depends_on: [cache], expose: [8025] }
          billing: { build: ., environment: ["BROKERS=broker:7777"], depends_on: [broker, mail] }"""
    )
    scenario = init(tmp_path, ["--from", "compose.yml"], "", "left as comments: mail")
    service, cache = scenario["programs"]
    assert (service["name"], service["env"], service["depends_on"]) == (
        "billing",
        {"BROKERS": "broker:7777"},
        ["cache"],
    )
    assert cache == {"name": "cache", "database": "redis", "aliases": ["sessions"]}
    assert scenario["pipelines"] == [PIPELINE]
    assert "# ready = { port = 8025 }" in (tmp_path / "scenario.toml").read_text()
    assert_pinned(tmp_path, "compose")


def test_every_id_of_the_samples_is_made_unique(tmp_path: Path) -> None:
    (tmp_path / "orders.jsonl").write_text('{"event_id": "e1", "id": 1}\n{"event_id": "e2", "id": 2}\n')
    scenario = init(tmp_path, ["--records", "orders.jsonl"], "")
    assert scenario["producers"][0]["other_ids"] == {"event_id": "e1${id:7}"}
    assert scenario["pipelines"] == [PIPELINE]


def test_assumed_partitions_give_way_to_a_reader_of_the_first(tmp_path: Path) -> None:
    scenario = init(tmp_path, [], "--first-partition")
    assert {topic["name"]: topic["partitions"] for topic in scenario["topics"]} == {"orders": 1, "invoices": 3}
    assert scenario["pipelines"] == [PIPELINE]


def test_stated_partitions_fail_a_reader_of_the_first(tmp_path: Path) -> None:
    (tmp_path / "compose.yml").write_text(
        "services: { kafka: { image: apache/kafka, environment: [KAFKA_NUM_PARTITIONS=3] } }"
    )
    scenario = init(tmp_path, ["--from", "compose.yml"], "--first-partition", "that is a bug")
    assert [pipeline["outputs"] for pipeline in scenario["pipelines"]] == [["invoices"]]
    assert {topic["partitions"] for topic in scenario["topics"]} == {3}


def test_a_retry_topic_that_nobody_reads_is_no_output(tmp_path: Path) -> None:
    stranded, routed = tmp_path / "stranded", tmp_path / "routed"
    stranded.mkdir()
    routed.mkdir()
    assert init(stranded, [], "--divert orders-retry", "your first bug")["pipelines"] == [PIPELINE]
    assert init(routed, [], "--divert receipts", "")["pipelines"] == [{**PIPELINE, "outputs": ["invoices", "receipts"]}]


def test_a_service_that_drops_inputs_gets_a_pipeline_that_fails(tmp_path: Path) -> None:
    assert init(tmp_path, [], "--drop", "your first bug")["pipelines"] == [PIPELINE]


def test_dead_letters_are_no_output(tmp_path: Path) -> None:
    assert "pipelines" not in init(tmp_path, [], "--output orders.dlq", "Every input failed")


def test_a_deployment_that_feeds_itself_gets_no_producer(tmp_path: Path) -> None:
    source = f"source={shlex.join(map(str, SERVICE))} --generate"
    scenario = init(tmp_path, ["--program", source], "")
    assert "producers" not in scenario
    assert [program.get("stops_with_load") for program in scenario["programs"]] == [None, True]
    assert scenario["pipelines"] == [PIPELINE]


LOGIN = """curl localhost:8000/login --json '{"password": "open-sesame"}'"""
ORDER = (
    """curl localhost:8000/orders -H 'Authorization: Bearer stale-token' --json '{"name": "Ada", "customer": "ada"}'"""
)


def init_shop(folder: Path, *requests: str) -> subprocess.CompletedProcess[str]:
    (folder / "schema.sql").write_text("CREATE TABLE orders (id text, status text)")
    shop = shlex.join(map(str, [SERVICE[0], HERE / "init/shop.py"]))
    flags = [f"--program={role}={shop} {role}" for role in ["api", "worker"]]
    flags += [f"--request={request}" for request in requests]
    command = [str(TRIAL), "init", "--exec", "--sql=schema.sql", *flags]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True)


@pytest.mark.timeout(900)
def test_a_request_is_followed_to_a_charge_a_mail_and_an_update(tmp_path: Path) -> None:
    done = init_shop(tmp_path, LOGIN, ORDER)
    for line in [
        "POST /orders -> api -> topic orders: 40 of 40",
        "POST /orders -> api -> orders in db: 40 of 40, exactly-once",
        "topic orders -> worker -> orders in db (status is paid): 40 of 40",
        "topic orders -> worker -> bank-example: 40 of 40, at-least-once",
        "topic orders -> worker -> mail: 40 of 40, exactly-once",
        "`name` stays as it is",
        "a refused connection was meant for postgresql at db:5432",
        "a refused connection was meant for the mail server `mail`",
    ]:
        assert line in done.stdout, done.stdout + done.stderr
    written = done.stdout + done.stderr + (tmp_path / "scenario.toml").read_text()
    assert "open-sesame" not in written
    assert "stale-token" not in written
    assert "several calls" not in written
    assert_pinned(tmp_path, "shop")

    for variables, verdict in [({}, "pass"), ({"SKIP_UPDATE": "1"}, "violation: missing-output")]:
        env = os.environ | {"SECRET_PASSWORD": "open-sesame"} | variables
        command = [str(TRIAL), "run", "scenario.toml", "--exec", "--no-plots"]
        done = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True)
        assert f"\n{verdict}" in f"\n{done.stdout}", done.stdout + done.stderr


@pytest.mark.timeout(900)
def test_a_second_charge_without_faults_gets_a_warning(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CHARGES", "2")
    assert "bank-example received several calls" in init_shop(tmp_path, LOGIN, ORDER).stderr


def test_a_request_that_is_always_refused_stops_init(tmp_path: Path) -> None:
    done = init_shop(tmp_path, ORDER)
    assert done.returncode == 64
    assert 'status 401: {"error": "Bearer [redacted] has expired"}' in done.stderr
    assert not (tmp_path / "scenario.toml").exists()
    assert "to find out why" not in done.stderr
    kept = {path.name: path.read_text() for path in (tmp_path / "scenario.init").rglob("*.*")}
    assert kept["draft.toml"].startswith("# UNCHECKED")
    assert "api-1.log" in kept
    assert "stale-token" not in "".join(kept.values())


@pytest.mark.parametrize("stop", [signal.SIGTERM, signal.SIGKILL])
def test_an_interrupted_init_leaves_its_draft_and_logs(stop: signal.Signals, tmp_path: Path) -> None:
    (tmp_path / "scenario.init").write_text("the user's")
    command = [str(word) for word in [TRIAL, "init", "--exec", "--topic=orders", "--topic=invoices", "--", *SERVICE]]
    with subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout
        assert any("to check the result" in line for line in process.stdout)
        process.send_signal(stop)
        process.communicate()
    assert process.returncode != 0
    assert not (tmp_path / "scenario.toml").exists()
    assert (tmp_path / "scenario.init").read_text() == "the user's"
    assert tomllib.loads((tmp_path / "scenario.init-2/draft.toml").read_text())["pipelines"] == [PIPELINE]
    assert (tmp_path / "scenario.init-2/run-2/service-1.log").exists()


def test_a_deployment_that_sends_no_record_does_not_pass(tmp_path: Path) -> None:
    api = f"--program=api={sys.executable} -m http.server 8000 -b 127.0.0.1 -d $TRIAL_STATE"
    flags = [api, "--topic=orders", "--topic=invoices", "--request=curl localhost:8000/"]
    init(tmp_path, flags, "", "topic orders is read by service, but nothing wrote to it", "no record was sent")
    command = [str(TRIAL), "run", "scenario.toml", "--exec", "--seed=0", "--no-plots"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert done.returncode == 1, done.stdout + done.stderr
    assert "missed" in done.stdout
    with (tmp_path / "scenario.toml").open("a") as scenario:
        scenario.write("""[[producers]]\nname = "shop"\ntopic = "orders"\nrate = 1\nvalue = '{"id": ${id}}'\n""")
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.timeout(900)
def test_a_saga_with_a_stuck_partition_gets_a_file_that_passes_only_once_it_is_fixed(tmp_path: Path) -> None:
    def trial(bug: str, *arguments: str) -> str:
        env = os.environ | {"BUG": bug}
        done = subprocess.run([TRIAL, *arguments, "--exec"], cwd=tmp_path, env=env, capture_output=True, text=True)
        return f"\n{done.stdout}{done.stderr}"

    (tmp_path / "schema.sql").write_text("CREATE TABLE orders (id serial, note text, status text DEFAULT 'pending')")
    saga = shlex.join(map(str, [SERVICE[0], HERE / "init/saga.py"]))
    flags = [f"--program={role}={saga} {role}" for role in ["api", "stock", "shipping"]]
    flags += ["--sql=schema.sql", "--topic=created", "--topic=reserved", "--request=curl localhost:8000/orders -d tea"]
    assert "topic reserved -> shipping -> orders in db (status is shipped)" in trial("stuck", "init", *flags)

    run = ["run", "scenario.toml", "--seed=0", "--no-plots"]
    assert "\nviolation: stalled-consumer" in trial("stuck", *run)
    assert "\nviolation: missing-output" in trial("unsent", *run)
    assert "\npass" in trial("", *run)

    # Without its pipeline, `reserved` may be a retry topic of the group that both consumers are in.
    scenario = tmp_path / "scenario.toml"
    scenario.write_text(scenario.read_text().partition("[[pipelines]]")[0])
    assert "\ninconclusive: a group still had work to commit" in trial("stuck", *run)
