"""`trial init --exec` writes a scenario that a correct service passes."""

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


def test_a_slow_service_creates_its_input_on_a_fixed_broker(tmp_path: Path) -> None:
    scenario = init(tmp_path, [], "--create-input --delay 0.4 --brokers events:7777")
    assert scenario["pipelines"] == [PIPELINE]
    assert scenario["producers"][0]["rate"] == 1
    assert "events:7777" in scenario["cluster"]["aliases"]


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
            "--call http://rates:8000",
            "was refused at rates:8000",
            ["--program", f"rates={sys.executable} -m http.server -b 127.0.0.1 -d $TRIAL_STATE"],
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
    assert scenario["pipelines"][0]["sink"].endswith("'SELECT reference FROM booked'")


def test_compose_gives_names_variables_and_start_order(tmp_path: Path) -> None:
    (tmp_path / "compose.yml").write_text(
        """services:
          broker: { image: apache/kafka, environment: ["KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://broker:7777"] }
          cache: { image: "redis:7", hostname: sessions }
          mail: { image: mailpit, depends_on: [cache], expose: [8025] }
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
