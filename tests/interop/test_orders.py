"""The order system of scenarios/programs/orders, through its documented command."""

import json
import subprocess
import tomllib
from pathlib import Path

import pytest

from harness import ROOT, TRIAL

ORDERS = ROOT / "scenarios/programs/orders"


@pytest.mark.timeout(1200)
def test_the_hunt_finds_a_database_fault_that_the_correct_form_survives(tmp_path: Path) -> None:
    flags = ["--trials", "20", "--jobs", "1", "--no-shrink", "--no-plots", "--out", "out"]
    hunt = subprocess.run([ORDERS / "hunt", *flags], cwd=tmp_path, capture_output=True, text=True)
    assert hunt.returncode == 1, hunt.stdout + hunt.stderr
    (finding,) = (tmp_path / "out/findings").rglob("*.toml")
    scenario = tomllib.loads(finding.read_text())
    assert "missing-output" in scenario["failure"]["signature"]
    assert "there is no transaction in progress" in hunt.stdout

    finding.write_text(finding.read_text().replace('"statement"', '"transaction"'))
    replay = subprocess.run(
        [TRIAL, "replay", finding, "--exec", "--json", "--no-plots", "--out", "fixed"],
        cwd=tmp_path,
        capture_output=True,
        text=True,
    )
    assert json.loads(replay.stdout)["as_expected"], replay.stderr
    logs = (tmp_path / "fixed").rglob("*.log")
    assert any("reconnecting to the database" in log.read_text() for log in logs)
