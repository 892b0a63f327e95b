"""Programs from images repeat from their seeds under faults, and the shipped examples come out as they say."""

import json
import subprocess
from pathlib import Path
from typing import Any

import pytest

from harness import ROOT, TRIAL

SCENARIOS = Path(__file__).parent / "scenarios"
PROGRAMS = ROOT / "scenarios/programs"


def run(scenario: Path, seeds: int, out: Path) -> list[Any]:
    """The result of each seed. They must come out as the scenario expects."""
    command = [TRIAL, "run", "--exec", str(scenario), f"--seeds=0..{seeds}", "--json", "--no-plots", f"--out={out}"]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return [json.loads(line) for line in done.stdout.splitlines()]


def logs(out: Path) -> dict[Path, bytes]:
    return {path.relative_to(out): path.read_bytes() for path in out.rglob("*-1.log")}


def assert_outputs_are_complete(result: Any, at_least: int) -> None:
    (comparison,) = result["checked"]["comparisons"]
    assert comparison["matched"] == comparison["total"] >= at_least


@pytest.mark.parametrize(
    ("runtime", "seeds", "faults"),
    [("python", 10, 3), ("node", 10, 3), ("go", 10, 3), ("musl", 10, 4), ("postgres", 10, 4), ("java", 3, 3)],
)
def test_seeds_repeat(runtime: str, seeds: int, faults: int, tmp_path: Path) -> None:
    first = run(SCENARIOS / f"{runtime}.toml", seeds, tmp_path / "first")
    second = run(SCENARIOS / f"{runtime}.toml", seeds, tmp_path / "second")
    digests = [result["digest"] for result in first]
    assert len(set(digests)) == seeds
    assert [result["digest"] for result in second] == digests
    assert len(logs(tmp_path / "first")) >= seeds
    assert logs(tmp_path / "first") == logs(tmp_path / "second")
    for result in first:
        assert result["faults_fired"] == faults
        assert_outputs_are_complete(result, at_least=20)


@pytest.mark.parametrize(("example", "faults"), [("debezium", 4), ("s3", 3)])
def test_the_correct_example_loses_nothing(example: str, faults: int, tmp_path: Path) -> None:
    (result,) = run(PROGRAMS / example / "correct.toml", 1, tmp_path)
    assert result["faults_fired"] == faults
    assert {finding["check"] for finding in result.get("findings", [])} <= {"duplicate", "duplicate-output"}
    assert_outputs_are_complete(result, at_least=200)


@pytest.mark.parametrize("example", ["debezium", "s3"])
def test_the_faulty_example_loses_some_orders(example: str, tmp_path: Path) -> None:
    (result,) = run(PROGRAMS / example / "faulty.toml", 1, tmp_path)
    assert result["verdict"] == "found"
    (comparison,) = result["checked"]["comparisons"]
    assert 0 < comparison["matched"] < comparison["total"]
