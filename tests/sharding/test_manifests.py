"""Validates the Kubernetes manifests of docs/sharding, and runs their commands as a kubelet would."""

import json
import os
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
import yaml
from kubernetes_validate.utils import ValidationError, validate

MANIFESTS = Path(__file__).parents[2] / "docs/sharding"
# The first version in which `backoffLimitPerIndex` is stable, and the newest that has a schema.
VERSIONS = ["1.33", "1.37"]
SCENARIO = "shipped:durability/two-elections"


def load(name: str) -> dict[str, Any]:
    manifest: dict[str, Any] = yaml.safe_load((MANIFESTS / name).read_text())
    return manifest


def container(name: str) -> dict[str, Any]:
    containers: list[dict[str, Any]] = load(name)["spec"]["template"]["spec"]["containers"]
    return containers[0]


def start_pod(name: str, results: Path, index: int = 0, args: list[str] | None = None) -> subprocess.Popen[str]:
    spec = container(name)
    env = {variable["name"]: variable["value"] for variable in spec["env"] if "value" in variable}
    (results / "bin").mkdir(exist_ok=True)
    if not (results / "bin/trial").exists():
        (results / "bin/trial").symlink_to(os.environ["TRIAL"])
    env |= {"PATH": f"{results}/bin:/usr/bin:/bin", "RESULTS": str(results), "CPUS": "1"}
    env["JOB_COMPLETION_INDEX"] = str(index)
    command = spec["command"] + (args or spec["args"])
    return subprocess.Popen(
        command, env=env, cwd=results, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, process_group=0
    )


def run_pod(name: str, results: Path, index: int = 0, args: list[str] | None = None) -> tuple[int, str]:
    """Returns the exit code and the log."""
    pod = start_pod(name, results, index, args)
    log, _ = pod.communicate()
    return pod.returncode, log


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("name", ["job.yaml", "merge.yaml"])
def test_the_manifest_matches_the_schema(name: str, version: str) -> None:
    assert validate(load(name), version, strict=True) == version


def test_the_schema_rejects_a_misspelt_key() -> None:
    job = load("job.yaml")
    job["spec"]["template"]["spec"]["containers"][0]["arguments"] = []
    with pytest.raises(ValidationError, match="arguments"):
        validate(job, VERSIONS[0], strict=True)


@pytest.mark.parametrize("name", ["job.yaml", "merge.yaml"])
def test_the_command_passes_shellcheck(name: str) -> None:
    subprocess.run(["shellcheck", "--shell=sh", "-"], input=container(name)["command"][2], text=True, check=True)


def test_the_pods_of_a_sweep_make_one_report(tmp_path: Path) -> None:
    sweep = ["run", SCENARIO, "--seeds", "0..8", "--quirk", "truncate-to-high-watermark", "--keep-at-most", "0"]
    *indexes, last = range(load("job.yaml")["spec"]["completions"])
    logs = ""
    for index in indexes:
        code, log = run_pod("job.yaml", tmp_path, index, sweep)
        assert code == 0, log
        logs += log
    assert "violation" in logs, "a verdict does not fail its pod"
    assert "shard 8 of 8 is missing" in run_pod("merge.yaml", tmp_path)[1]

    run_pod("job.yaml", tmp_path, last, sweep)
    code, log = run_pod("merge.yaml", tmp_path)
    assert (code, "in 8 trials" in log, "missing" in log) == (1, True, False), log


def test_the_pods_of_a_hunt_split_its_faults(tmp_path: Path) -> None:
    programs = Path(__file__).parents[2] / "scenarios/programs"
    command = json.dumps([sys.executable, str(programs / "python/forwarder.py")])
    cluster = json.dumps(str(programs / "bugs/cluster.toml"))
    (tmp_path / "service.toml").write_text(
        f"include = {cluster}\nworkers = []\nprograms = [{{ name = 'billing', command = {command} }}]"
    )
    for index in range(2):
        code, log = run_pod("job.yaml", tmp_path, index, ["hunt", "service.toml", "--exec", "--trials", "1"])
        assert code == 0, log
    _, log = run_pod("merge.yaml", tmp_path)
    assert "took effect/tried" in log and "shards 3-8 of 8 are missing" in log, log

    def tried(folder: str) -> set[str]:
        table = json.loads((tmp_path / folder / "summary.json").read_text())["scenarios"][0]["row"]["derived"]
        return {name for name, fault in table["faults"].items() if fault["tried"]["now"]}

    first, second = tried("shard-1"), tried("shard-2")
    assert first and second and first.isdisjoint(second)
    assert tried("merged") == first | second


def test_a_usage_error_fails_the_job(tmp_path: Path) -> None:
    code, log = run_pod("job.yaml", tmp_path, args=["run", SCENARIO, "--quirk", "none-such"])
    rule = load("job.yaml")["spec"]["podFailurePolicy"]["rules"][0]
    assert rule["action"] == "FailJob" and code in rule["onExitCodes"]["values"], log


def test_an_eviction_ends_the_shard(tmp_path: Path) -> None:
    pod = start_pod("job.yaml", tmp_path, args=["run", SCENARIO, "--seeds", "0..10000000"])
    try:
        while pod.poll() is None and not (tmp_path / "shard-1").exists():
            time.sleep(0.05)
        pod.terminate()
        # The log ends only when `trial` has ended too.
        log, _ = pod.communicate(timeout=60)
        assert pod.returncode == 128 + signal.SIGTERM, log
    finally:
        with suppress(ProcessLookupError):
            os.killpg(pod.pid, signal.SIGKILL)
