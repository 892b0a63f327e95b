"""Hunts find races in real runtimes, and seeds with stalls repeat."""

import json
import subprocess
from pathlib import Path

import pytest

from bugs.hunts import COLLECTION
from harness import ROOT, TRIAL


def trial(folder: Path, *args: str | Path, code: int = 0) -> str:
    done = subprocess.run([TRIAL, *args, "--no-plots"], cwd=folder, capture_output=True, text=True)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    ("bug", "finding"),
    [
        ("flusher-cleared-buffer", "stall the threads of"),
        ("lanes-shared-queue", "missing-output"),
        ("claims-check-then-insert", "duplicate-output"),
        ("batcher-unlocked-take", "main.(*buffer).take"),
    ],
)
def test_a_hunt_finds_a_race(bug: str, finding: str, tmp_path: Path) -> None:
    flags = ["--exec", "--trials", "30", "--fail-fast", "--no-shrink"]
    assert finding in trial(tmp_path, "hunt", COLLECTION / f"{bug}.toml", *flags, code=1)


@pytest.mark.parametrize(("service", "program"), [("flusher", "flusher"), ("lanes", "billing"), ("batches", "billing")])
def test_a_correct_service_survives_stalls_and_repeats(service: str, program: str, tmp_path: Path) -> None:
    (tmp_path / "stalled.toml").write_text(
        f"""include = {json.dumps(str(COLLECTION / f"{service}.toml"))}
        directory = {json.dumps(str(COLLECTION))}
        time = "virtual"
        programs = [{{ name = "{program}", cores = 4 }}]
        faults = [
            {{ at = "0s", stall = {{ target = "client {program}/1" }} }},
            {{ at = "6s", for = "1s", stop = "client {program}/1" }},
        ]"""
    )
    arguments = ["run", "--exec", "stalled.toml", "--seed", "0", "--json"]
    first, second = (json.loads(trial(tmp_path, *arguments)) for _ in range(2))
    assert first["faults_fired"] == 2
    assert first["digest"] == second["digest"]


@pytest.mark.parametrize(("arguments", "code"), [("-", 1), ("- locked", 0)])
def test_thread_sanitizer_runs_in_virtual_time(arguments: str, code: int, tmp_path: Path) -> None:
    source = ROOT / "tests/suites/command/live/races.c"
    subprocess.run(["cc", "-g", "-pthread", "-fsanitize=thread", "-o", tmp_path / "races", source], check=True)
    (tmp_path / "job.toml").write_text(
        f"""duration = "5s"
        time = "virtual"
        programs = [{{ name = "job", command = "./races {arguments}" }}]"""
    )
    printed = trial(tmp_path, "run", "--exec", "job.toml", code=code)
    assert ("job/1 has a data race between" in printed) == bool(code)
