"""Runs scenarios with the binary that is measured."""

import json
import shutil
import subprocess
import sys
import tomllib
from functools import cache
from pathlib import Path
from typing import Any

from collection import Bug

from bugs.hunts import Trial
from harness import TRIAL

NEWER_CHECKS = ("late-failure", "stuck-commit")
"""`init` forbids these too. The scenarios cannot name them, because earlier binaries would refuse the files."""


def setting(scenario: Path, key: str) -> Any:
    """A top-level value of a scenario or of the file that it includes, or None."""
    keys = tomllib.loads(scenario.read_text("utf-8-sig"))
    if key not in keys and "include" in keys:
        return setting(scenario.parent / keys["include"], key)
    return keys.get(key)


@cache
def has_check(name: str) -> bool:
    return subprocess.run([TRIAL, "explain", name], capture_output=True).returncode == 0


def forbid_flag(scenario: Path) -> str:
    allowed = setting(scenario, "allow") or []
    forbidden = setting(scenario, "forbid") or []
    newer = [check for check in NEWER_CHECKS if check not in allowed and has_check(check)]
    return f"--set=forbid={json.dumps(forbidden + newer)}"


def execute(verb: str, scenario: Path, out: Path, *flags: str) -> list[Trial]:
    command = [TRIAL, verb, str(scenario), "--exec", "--jobs=1", "--no-plots", "--json", f"--out={out}", *flags]
    result = subprocess.run(command, capture_output=True, text=True)
    if result.returncode not in (0, 1, 2) or not result.stdout:
        sys.exit(f"failed to {verb} {scenario}:\n{result.stderr}")
    return [json.loads(line) for line in result.stdout.split("\n")[:-1]]


def run(scenario: Path, out: Path, *flags: str) -> list[Trial]:
    # Trial would reuse the results that the folder holds.
    shutil.rmtree(out, ignore_errors=True)
    return execute("run", scenario, out, *flags)


def symptoms(bug: Bug, trial: Trial) -> frozenset[str]:
    """The bug's checks that a trial violates. A check such as `L7 unstable-group` may be named by either word."""
    if trial["verdict"] != "violation":
        return frozenset()
    # A finding that fails through `forbid` keeps the ruling "allowed".
    forbidden = {*(setting(bug.folder / "scenario.toml", "forbid") or []), *NEWER_CHECKS}
    forbidden -= set(setting(bug.folder / "scenario.toml", "allow") or [])
    findings = [finding for finding in trial.get("findings", []) if finding["ruling"] != "unknown"]
    violations = [finding for finding in findings if finding["ruling"] == "violation" or finding["check"] in forbidden]
    names = {name for finding in violations for name in (finding["check"], finding.get("name"))}
    return frozenset(check for check in bug.checks if names.intersection(check.split()))
