"""Real programs in virtual time. `virtual/run` has the long form, with more clients and seeds."""

import json
import subprocess
import sys

import pytest

from harness import HERE, ROOT, TRIAL
from virtual import clients


def trial(*args, code=0):
    done = subprocess.run([TRIAL, *args, "--json", "--no-plots"], capture_output=True, text=True)
    assert done.returncode == code, done.stdout + done.stderr
    return [json.loads(line) for line in done.stdout.splitlines()]


@pytest.mark.parametrize("client", ["confluent-kafka", "kafka-python", "franz-go", "kafkajs", "java"])
def test_a_seed_repeats(client, tmp_path):
    scenario = clients.scenario(tmp_path, "faults.toml", client)
    first, other = clients.sweep(scenario, 2, tmp_path / "first", None)
    assert clients.sweep(scenario, 1, tmp_path / "second", None) == [first]
    assert first[0] != other[0]


@pytest.mark.parametrize("client", ["confluent-kafka", "franz-go", "java"])
def test_a_correct_service_survives_operations(client, tmp_path):
    scenario = clients.scenario(tmp_path, "operations.toml", client)
    (result,) = trial("run", scenario, "--exec", "--out", tmp_path / "out")
    assert result["faults_fired"] == result["faults_planned"] == 7


def test_pytest_waits_out_a_session_timeout(tmp_path):
    scenario = tmp_path / "cluster.toml"
    scenario.write_text('duration = "5m"\ntopics = [{ name = "orders" }]')
    pytest_command = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", HERE / "virtual/session_timeout.py"]
    command = [TRIAL, "run", scenario, "--exec", "--no-plots", "--out", tmp_path / "out", "--"]
    done = subprocess.run([*command, *pytest_command], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "1 passed" in done.stdout
    assert "1 of 1 faults took effect" in done.stdout


def test_programs_share_a_port_and_a_database_within_their_trial(tmp_path):
    serve, drive = (
        json.dumps([sys.executable, f"{HERE}/virtual/http_service.py", role]) for role in ("serve", "drive")
    )
    scenario = tmp_path / "http.toml"
    scenario.write_text(f'programs = [{{ name = "api", command = {serve} }}]\ncommand = {{ run = {drive} }}')

    def outputs(out):
        trial("run", scenario, "--exec", "--seeds", "0..2", "--jobs", "2", "--out", out)
        return [(out / f"http/{seed}/command.log").read_text() for seed in range(2)]

    first = outputs(tmp_path / "first")
    assert first == outputs(tmp_path / "second")
    assert first[0] != first[1]
    assert [output.splitlines()[-1] for output in first] == ["rows: 21"] * 2


@pytest.mark.timeout(1500)
def test_a_hunt_shrinks_the_failure_of_the_faulty_service(tmp_path):
    scenario = ROOT / "scenarios/programs/python-nemesis.toml"
    command = [TRIAL, "hunt", scenario, "--exec", "--trials", "100", "--fail-fast", "--no-plots", "--out", tmp_path]
    # On a busy machine the default budget ends before the search does.
    done = subprocess.run([*command, "--shrink-for", "20m"], capture_output=True, text=True)
    assert done.returncode == 1, done.stdout + done.stderr
    (finding,) = (tmp_path / "findings").rglob("*.toml")
    assert 1 <= finding.read_text().count("[[faults]]") <= 3
    replays = [trial("replay", finding, "--exec", code=1)[0] for _ in range(3)]
    assert len({replay["digest"] for replay in replays}) == 1
    assert replays[0]["signature"].startswith("missing-output")
