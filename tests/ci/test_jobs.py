"""Runs the commands of the GitHub action and the GitLab job, each time in a new checkout with the cached folder."""

import json
import os
import re
import shutil
import subprocess
import xml.etree.ElementTree as ET
from pathlib import Path

import pytest
import yaml

ROOT = Path(__file__).resolve().parents[2]
PACKAGE = ROOT / "sim/packages/ci"
ACTION = yaml.safe_load((PACKAGE / "action.yml").read_text())
JOB = yaml.safe_load((PACKAGE / "gitlab.yml").read_text())[".trial-hunt"]
BASELINE, WORKFLOW, PIPELINE = re.findall(r"```yaml\n(.*?)```", (ROOT / "docs/ci.md").read_text(), re.DOTALL)
SCENARIO = """
duration = "3s"
cluster.brokers = 1
topics = [{ name = "orders" }]
producers = [{ name = "shop", topic = "orders", rate = 20 }]
programs = [{ name = "job", command = "sh job.sh" }]
faults = [{ at = "2s", for = "100ms", pause = "broker 1" }]
"""
INPUTS = {"scenarios": "my tests/job.toml\r\n", "regressions": "found", "arguments": "--trials 2\n--no-plots"}
BROKEN = "sleep 2; echo $JOB_TOKEN; exit 1"
CORRECT = "sleep 2"


class Checkout:
    def __init__(self, folder: Path, platform: str, script: str) -> None:
        self.folder = folder
        shutil.copytree(PACKAGE, folder / ".ci/trial")
        for name in (".git", ".github/workflows", "my tests", "found"):
            (folder / name).mkdir(parents=True)
        (folder / "my tests/job.toml").write_text(SCENARIO)
        (folder / "my tests/job.sh").write_text(script)
        if platform == "github":
            inputs = {name: spec.get("default") for name, spec in ACTION["inputs"].items()} | INPUTS
            steps = json.dumps(ACTION["runs"]["steps"])
            steps = re.sub(r"\$\{\{ inputs\.(\w+) \}\}", lambda match: json.dumps(inputs[match[1]])[1:-1], steps)
            restore, run, save, upload = json.loads(steps)
            assert restore["with"]["path"] == save["with"]["path"]
            self.command = run["run"]
            self.cache = folder / save["with"]["path"]
            self.artifact = folder / upload["with"]["path"].splitlines()[0]
            self.summary = folder / "page.md"
            self.variables = run["env"] | {
                "GITHUB_ACTION_PATH": ".ci/trial",
                "GITHUB_SHA": "ab" * 20,
                "GITHUB_STEP_SUMMARY": str(self.summary),
            }
        else:
            [self.command] = JOB["script"]
            self.cache = folder / JOB["cache"]["paths"][0]
            self.artifact = folder / JOB["artifacts"]["paths"][0]
            self.summary = self.artifact / "summary.md"
            self.variables = JOB["variables"] | {f"HUNT_{name.upper()}": value for name, value in INPUTS.items()}

    def run(self, code: int, **variables: str) -> str:
        environment = {name: os.environ[name] for name in ("PATH", "TRIAL")} | self.variables | variables
        environment["JOB_TOKEN"] = "madeup-token"
        ran = subprocess.run(self.command, shell=True, cwd=self.folder, env=environment, capture_output=True, text=True)
        assert ran.returncode == code, ran.stdout + ran.stderr
        return ran.stdout + ran.stderr

    def position(self) -> int:
        return int(json.loads((self.cache / "hunt.json").read_text())["position"])


@pytest.mark.parametrize("platform", ["github", "gitlab"])
def test_a_finding_is_uploaded_committed_and_fixed(platform: str, tmp_path: Path) -> None:
    first = Checkout(tmp_path / "first", platform, BROKEN)
    first.run(1)
    assert "trial replay" in first.summary.read_text()
    assert "<failure" in (first.artifact / "junit.xml").read_text()
    assert not [path for path in first.folder.rglob("*") if path.is_file() and b"madeup" in path.read_bytes()]
    [finding] = first.artifact.glob("findings/*.toml")

    fixed = Checkout(tmp_path / "fixed", platform, CORRECT)
    shutil.copytree(first.cache, fixed.cache)
    shutil.copy(finding, fixed.folder / "found/bug.toml")
    assert "probably fixed" in fixed.run(0)
    assert fixed.position() > first.position()

    # The committed finding fails the job although the hunt, in another scenario, passes.
    again = Checkout(tmp_path / "again", platform, BROKEN)
    shutil.copy(finding, again.folder / "found/bug.toml")
    again.run(1, HUNT_SCENARIOS=str(fixed.folder / "my tests/job.toml"))
    cases = ET.parse(again.artifact / "junit.xml").iter("testcase")
    assert {case.get("name"): case.find("failure") is not None for case in cases} == {"bug": True, "job": False}
    assert again.summary.read_text().startswith("## trial: 1 of 2 scenarios failed")
    assert "trial replay found/bug.toml" in again.summary.read_text()
    assert list(again.artifact.glob("regressions/bug/*/report.html"))


def test_a_damaged_corpus_is_replaced(tmp_path: Path) -> None:
    job = Checkout(tmp_path, "gitlab", CORRECT)
    job.cache.mkdir(parents=True)
    (job.cache / "hunt.json").write_text('{"format": 1, "posi')
    assert "starting afresh" in job.run(0)
    assert job.position() == 2


def test_the_folder_of_findings_need_not_exist(tmp_path: Path) -> None:
    job = Checkout(tmp_path, "github", CORRECT)
    (tmp_path / "found").rmdir()
    assert "no committed findings in found" in job.run(0)
    assert job.position() == 2


@pytest.mark.parametrize(
    "variables", [{"HUNT_SCENARIOS": "\n"}, {"HUNT_REGRESSIONS": "my tests/job.sh"}, {"TRIAL": "./absent"}]
)
def test_bad_input_is_refused(variables: dict[str, str], tmp_path: Path) -> None:
    assert "hint:" in Checkout(tmp_path, "gitlab", CORRECT).run(64, **variables)


def test_the_definitions_and_the_documented_examples_are_valid(tmp_path: Path) -> None:
    Checkout(tmp_path, "github", CORRECT)
    (tmp_path / ".github/workflows/example.yml").write_text(WORKFLOW)
    (tmp_path / ".github/workflows/baseline.yml").write_text(BASELINE)
    # actionlint checks steps only in workflows.
    steps = {
        "on": {"workflow_call": {"inputs": {name: {"type": "string"} for name in ACTION["inputs"]}}},
        "jobs": {"hunt": {"runs-on": "ubuntu-24.04", "steps": ACTION["runs"]["steps"]}},
    }
    (tmp_path / ".github/workflows/steps.yml").write_text(yaml.safe_dump(steps))
    subprocess.run(["actionlint"], cwd=tmp_path, check=True)
    pipeline = tmp_path / "pipeline.yml"
    pipeline.write_text(yaml.safe_dump(yaml.safe_load(PIPELINE) | {"extended": JOB}))
    subprocess.run(["check-jsonschema", "--builtin-schema", "vendor.gitlab-ci", pipeline], check=True)
