"""The billing services of scenarios/programs."""

import json
import subprocess

import pytest

from harness import HERE, ROOT, TRIAL

LANGUAGES = ["python", "java", "javascript"]
BOTH_TIMES = pytest.mark.parametrize("time", [["--real-time"], []], ids=["real", "virtual"])
PROGRAMS = ROOT / "scenarios/programs"


def trial(*args):
    """Runs one trial, and returns its result. It must come out as its scenario expects."""
    done = subprocess.run([TRIAL, *args, "--json"], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


@pytest.mark.parametrize("language", [*LANGUAGES, "go", "spring"])
def test_the_correct_service_passes(language, tmp_path):
    result = trial("run", PROGRAMS / f"{language}.toml", "--exec", "--out", tmp_path)
    assert result["faults_fired"] == 2
    # At least once: an invoice that was written just before the fault is written again after the restart.
    assert {finding["check"] for finding in result.get("findings", [])} <= {"duplicate-output"}
    assert [note for note in result["untested"] if "pipeline" in note] == []
    assert result["records_consumed"] > 200


@BOTH_TIMES
@pytest.mark.parametrize("language", LANGUAGES)
def test_the_faulty_service_is_found_and_replays(language, time, tmp_path):
    result = trial("run", "--exec", PROGRAMS / f"{language}-faulty.toml", *time, "--out", tmp_path)
    assert result["verdict"] == "found"
    assert [finding["check"] for finding in result["findings"]] == ["missing-output"]
    replayed = trial("replay", tmp_path / f"programs/{language}-faulty/0")
    assert (replayed["digest"], replayed["findings"]) == (result["digest"], result["findings"])


@pytest.mark.parametrize("scenario", [PROGRAMS / "exactly-once.toml", PROGRAMS / "streams.toml", HERE / "copier.toml"])
def test_a_transactional_service_is_exactly_once(scenario, tmp_path):
    result = trial("run", scenario, "--exec", "--out", tmp_path)
    assert result["faults_fired"] == 3
    assert (result["verdict"], result.get("findings", [])) == ("pass", [])
    assert [note for note in result["untested"] if "pipeline" in note] == []


def test_the_javascript_service_survives_a_pause_beyond_its_session(tmp_path):
    result = trial("run", "--exec", PROGRAMS / "javascript-paused.toml", "--out", tmp_path)
    assert result["verdict"] in ("pass", "allowed")
    assert "commit failed" in (tmp_path / "programs/javascript-paused/0/billing-1.log").read_text()


@pytest.mark.parametrize("library", ["spring", "kafka-go"])
def test_a_library_commits_for_a_partition_that_it_has_lost(library, tmp_path):
    result = trial("run", "--exec", PROGRAMS / f"{library}-stale-commit.toml", "--no-plots", "--out", tmp_path)
    assert "stale-owner-commit" in [finding["check"] for finding in result["findings"]]


def test_librdkafka_stalls_after_it_misses_an_assignment(tmp_path):
    result = trial("run", "--exec", PROGRAMS / "librdkafka-lost-assignment.toml", "--no-plots", "--out", tmp_path)
    assert "stalled-consumer" in [finding["check"] for finding in result["findings"]]


def test_streams_duplicates_without_transactions(tmp_path):
    result = trial("run", PROGRAMS / "streams-at-least-once.toml", "--exec", "--out", tmp_path)
    assert [finding["check"] for finding in result["findings"]] == ["duplicate-output"]
