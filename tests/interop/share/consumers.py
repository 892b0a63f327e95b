"""The longer tests of real share consumers. CI leaves them out: `tests/interop/run share/consumers.py`."""

import json
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from bugs.hunts import COLLECTION
from harness import HERE, INSTALLED, TRIAL
from virtual.clients import BUILT, JAVA, QUIET, SOURCES

KAFKA = INSTALLED / "kafka-4.4.0"
CLIENTS = {
    "confluent-kafka": [sys.executable, f"{SOURCES}/python/dispatcher.py"],
    "franz-go": [f"{BUILT}/go/courier"],
    "java": [*JAVA, f"{INSTALLED}/share:{KAFKA}/libs/*", QUIET, "ShareBilling"],
}
HUNT = ["--exec", "--trials=10", "--fail-fast", "--no-plots", "--jobs=1", "--out=out"]


def run(folder: Path, *command: str | Path, code: int = 0) -> str:
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout


@pytest.mark.parametrize("time", [["--real-time"], []], ids=["real", "virtual"])
@pytest.mark.parametrize("client", CLIENTS)
def test_a_killed_member_loses_nothing(client: str, time: str, tmp_path: Path) -> None:
    included = json.dumps(str(HERE / "share/faults.toml"))
    command = json.dumps(CLIENTS[client])
    (tmp_path / "queue.toml").write_text(
        f'include = {included}\nprograms = [{{ name = "billing", command = {command} }}]'
    )
    result = json.loads(run(tmp_path, TRIAL, "run", "--exec", "queue.toml", *time, "--json", "--no-plots"))
    assert result["faults_fired"] == 3
    assert result["records_consumed"] > 50
    assert [note for note in result["untested"] if "pipeline" in note] == []


def test_two_commands_find_an_implicit_accept(tmp_path: Path) -> None:
    run(tmp_path, TRIAL, "init", "--exec", "--", *CLIENTS["confluent-kafka"], "--bug=implicit-accept")
    scenario = tomllib.loads((tmp_path / "scenario.toml").read_text())
    assert scenario["groups"] == [{"name": "billing", "config": {"share.auto.offset.reset": "earliest"}}]
    assert scenario["programs"][0]["ready"] == {"request": "ShareFetch"}
    assert "missing-output" in run(tmp_path, TRIAL, "hunt", "scenario.toml", *HUNT, "--no-shrink", code=1)


def test_a_missing_release_is_found_and_shrunk(tmp_path: Path) -> None:
    assert "missing-output" in run(tmp_path, TRIAL, "hunt", COLLECTION / "courier-no-release.toml", *HUNT, code=1)
    (finding,) = tmp_path.glob("out/findings/**/*.toml")
    (fault,) = tomllib.loads(finding.read_text())["faults"]
    assert fault["drop"]["api"] == "Produce"
