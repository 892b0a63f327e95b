"""The logic of .ci/run, with a stand-in for each program that it calls."""

import os
import re
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
SUITES = set(re.findall(r"(?m)step \".*\" (tests/\S+)", (ROOT / ".ci/run").read_text()))
STAND_IN = """#!/bin/sh
echo "called $0 $*"
case "$0 $*" in *"$CHOSEN"*) eval "$ACTION" ;; esac
"""


@dataclass
class Outcome:
    exit_code: int
    output: str
    results: dict[str, str]
    """The last column of the table, by step."""


def run(folder: Path, *stages: str, chosen: str = "nothing", action: str = "exit 7") -> Outcome:
    """The stand-in whose command line contains `chosen` runs `action`. All others succeed."""
    shutil.copytree(ROOT / ".ci", folder / ".ci")
    for name in [*SUITES, ".ci/install", ".ci/lint", "bin/cargo", "target/debug/trial"]:
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(STAND_IN)
        path.chmod(0o755)
    variables = os.environ | {"PATH": f"{folder}/bin:{os.environ['PATH']}", "CHOSEN": chosen, "ACTION": action}
    command = ["sh", "-c", 'GATE=$$ exec .ci/run "$@"', "sh", *stages]
    done = subprocess.run(command, cwd=folder, env=variables, capture_output=True, text=True)
    rows = re.findall(r"(?m)^(?!total)(.+?) +\d+ +\d+  (ok|FAILED)", done.stdout)
    return Outcome(done.returncode, done.stdout + done.stderr, dict(rows))


def test_the_gate_runs_the_readmes_tests_and_no_long_ones(tmp_path: Path) -> None:
    outcome = run(tmp_path)
    assert (outcome.exit_code, set(outcome.results.values())) == (0, {"ok"})
    assert "cargo test --workspace" in outcome.output
    assert "--include-ignored" not in outcome.output


def test_full_is_all_stages(tmp_path: Path) -> None:
    full = run(tmp_path / "full", "full")
    names = ("lint", "test", "interop", "containers", "packages", "kafka")
    stages = [run(tmp_path / stage, stage) for stage in names]
    assert {outcome.exit_code for outcome in [full, *stages]} == {0}
    assert set(full.results) == {step for outcome in stages for step in outcome.results}
    assert {suite for suite in SUITES if f"called {suite}" not in full.output} == {"tests/interop/sample"}
    assert "--include-ignored" in full.output


@pytest.mark.parametrize("action", ["exit 7", "kill -KILL $$"])
@pytest.mark.parametrize(
    ("chosen", "step"),
    [("cargo test", "quick tests"), ("lint clippy", "lint: clippy"), (".ci/install", "install tools")],
)
def test_a_failed_step_fails_the_gate_and_hides_no_other(chosen: str, step: str, action: str, tmp_path: Path) -> None:
    outcome = run(tmp_path / "failed", chosen=chosen, action=action)
    assert outcome.exit_code == 1
    assert outcome.results == run(tmp_path / "passed").results | {step: "FAILED"}


def test_a_failed_stage_beside_the_rust_tests_fails_the_full_run(tmp_path: Path) -> None:
    outcome = run(tmp_path / "failed", "full", chosen="tests/containers/run")
    assert outcome.exit_code == 1
    assert outcome.results == run(tmp_path / "passed", "full").results | {"containers": "FAILED"}


def test_interop_waits_for_the_stages_that_share_its_tools(tmp_path: Path) -> None:
    steps = list(run(tmp_path, "full", chosen="tests/containers/run", action="sleep 1").results)
    assert steps.index("comparison with Kafka") < steps.index("interop")


@pytest.mark.parametrize(
    ("stages", "profile", "folder"), [((), "dev", "debug"), (("kafka",), "dev", "debug"), (("full",), "long", "long")]
)
def test_the_suites_use_what_was_built(stages: tuple[str, ...], profile: str, folder: str, tmp_path: Path) -> None:
    outcome = run(tmp_path, *stages, chosen="tests/kafka/compare", action='echo "uses $TRIAL"')
    commands = re.findall(r"(?m)^called \S+/cargo (?:build|test) .*", outcome.output)
    profiles = {match[1] if (match := re.search(r"--profile (\w+)", command)) else "dev" for command in commands}
    assert profiles == {profile}
    assert f"uses {tmp_path}/target/{folder}/trial" in outcome.output


def test_a_failed_build_ends_the_gate(tmp_path: Path) -> None:
    outcome = run(tmp_path, chosen="cargo build")
    assert (outcome.exit_code, outcome.results["build"]) == (7, "FAILED")
    assert "cargo test" not in outcome.output


def test_a_stopped_gate_fails_and_stops_its_background_job(tmp_path: Path) -> None:
    outcome = run(tmp_path, chosen="lint clippy", action="kill $GATE; sleep 60; echo survived")
    assert (outcome.exit_code, outcome.results["build"]) == (143, "ok")
    assert "survived" not in outcome.output


def test_an_unknown_stage_is_refused(tmp_path: Path) -> None:
    outcome = run(tmp_path, "tests")
    assert (outcome.exit_code, outcome.results) == (64, {})
