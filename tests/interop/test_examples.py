"""The billing services of scenarios/programs, and the examples of docs/testing-with-serve.md."""

import json
import os
import shutil
import subprocess
import sys
from xml.etree import ElementTree

import pytest

from harness import HERE, ROOT, TRIAL

LANGUAGES = ["python", "java", "javascript"]
BOTH_TIMES = pytest.mark.parametrize("time", ["--real-time", "--virtual-time"])
PROGRAMS = ROOT / "scenarios/programs"


def trial(*args):
    """Runs one trial, and returns its result. It must come out as its scenario expects."""
    done = subprocess.run([TRIAL, *args, "--json"], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


@pytest.mark.parametrize("language", [*LANGUAGES, "go", "spring"])
def test_the_correct_service_passes(language, tmp_path):
    result = trial("exec", PROGRAMS / f"{language}.toml", "--virtual-time", "--out", tmp_path)
    assert result["faults_fired"] == 2
    # At least once: an invoice that was written just before the fault is written again after the restart.
    assert {finding["check"] for finding in result.get("findings", [])} <= {"duplicate-output"}
    assert [note for note in result["untested"] if "pipeline" in note] == []
    assert result["records_consumed"] > 200


@BOTH_TIMES
@pytest.mark.parametrize("language", LANGUAGES)
def test_the_faulty_service_is_found_and_replays(language, time, tmp_path):
    result = trial("exec", PROGRAMS / f"{language}-faulty.toml", time, "--out", tmp_path)
    assert result["verdict"] == "found"
    assert [finding["check"] for finding in result["findings"]] == ["missing-output"]
    replayed = trial("replay", tmp_path / f"programs/{language}-faulty/0")
    assert (replayed["digest"], replayed["findings"]) == (result["digest"], result["findings"])


@pytest.mark.parametrize("scenario", [PROGRAMS / "exactly-once.toml", PROGRAMS / "streams.toml", HERE / "copier.toml"])
def test_a_transactional_service_is_exactly_once(scenario, tmp_path):
    result = trial("exec", scenario, "--virtual-time", "--out", tmp_path)
    assert result["faults_fired"] == 3
    assert (result["verdict"], result.get("findings", [])) == ("pass", [])
    assert [note for note in result["untested"] if "pipeline" in note] == []


def test_the_javascript_service_survives_a_pause_beyond_its_session(tmp_path):
    result = trial("exec", PROGRAMS / "javascript-paused.toml", "--out", tmp_path)
    assert result["verdict"] in ("pass", "allowed")
    assert "commit failed" in (tmp_path / "programs/javascript-paused/0/billing-1.log").read_text()


def test_streams_duplicates_without_transactions(tmp_path):
    result = trial("exec", PROGRAMS / "streams-at-least-once.toml", "--virtual-time", "--out", tmp_path)
    assert [finding["check"] for finding in result["findings"]] == ["duplicate-output"]


def run_example(name, command, folder):
    """Runs a copy of an example, with `trial` on the path."""
    shutil.copytree(HERE / "examples" / name, folder, dirs_exist_ok=True)
    shutil.copy(HERE / "examples/cluster.toml", folder)
    (folder / "bin").mkdir()
    (folder / "bin/trial").symlink_to(TRIAL)
    environment = {**os.environ, "PATH": f"{folder / 'bin'}:{os.environ['PATH']}"}
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_pytest_example(tmp_path):
    assert "1 passed" in run_example("pytest", [sys.executable, "-m", "pytest"], tmp_path)


def test_junit_example(tmp_path):
    run_example("junit", ["mvn", "--batch-mode", f"-Dmaven.repo.local={ROOT}/target/maven", "test"], tmp_path)
    report = ElementTree.parse(tmp_path / "target/surefire-reports/TEST-OrdersTest.xml").getroot()
    assert [report.get(count) for count in ("tests", "failures", "errors", "skipped")] == ["1", "0", "0", "0"]


def test_the_documentation_shows_the_examples():
    page = (ROOT / "docs/testing-with-serve.md").read_text()
    sources = [path for path in (HERE / "examples").rglob("*") if path.suffix in (".py", ".java", ".toml")]
    assert len(sources) == 5
    for path in sources:
        body = path.read_text()
        if path.suffix == ".java":
            body = body[body.index("\n", body.rindex("\nimport ") + 1) :]
        assert body.strip() in page, path
