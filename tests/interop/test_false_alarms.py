"""Correct programs pass, under every kind of derived fault and with every call of an admin client."""

import json
import re
import subprocess
from pathlib import Path
from typing import Any

import pytest

from harness import HERE, INSTALLED, ROOT, TRIAL

COLLECTION = ROOT / "scenarios/programs/bugs"
KINDS_TABLE = (ROOT / "sim/hunt/src/derived/kinds.rs").read_text()
KINDS = set(re.findall(r'(?m)^ +\w+ +"([a-z-]+)" .*;$', KINDS_TABLE))
# The kinds depend on a service's shape: topic to topic, topic to HTTP server, HTTP to topic, and topic to disk.
SERVICES = {"pool": ["--odd-inputs=missing-keys,duplicates"], "indexer": [], "intake": [], "ledger": []}
# A hot key leaves the pool's connections to the other leaders idle for seconds. The other services keep theirs busy, so
# a load balancer is put in front of them but has nothing to forget.
LOAD = {"pool": 'producers = [{ name = "checkout", keys = { distribution = "hot", share = 0.95 } }]'}
IMMUNE = {"indexer": {"idle-connections"}, "intake": {"idle-connections"}, "ledger": {"idle-connections"}}
# None of those reads from another program.
ONLY_FOR = {"claims": "zombie-after-read"}
ROUND = 15
MOST_TRIALS = 60


def passing_trials(*args: str | Path) -> list[Any]:
    done = subprocess.run([TRIAL, args[0], "--exec", "--json", "--no-plots", *args[1:]], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    trials = [json.loads(line) for line in done.stdout.splitlines()]
    # At-least-once services repeat outputs after a crash, which is `allowed`.
    assert {trial["verdict"] for trial in trials} <= {"pass", "allowed"}, done.stderr
    return trials


def survived_kinds(service: str, folder: Path) -> set[str]:
    """Continues one hunt until each kind that it has derived, or that it is there for, has taken effect."""
    scenario = folder / f"{service}.toml"
    scenario.write_text(
        f"""include = {json.dumps(str(COLLECTION / scenario.name))}
        directory = {json.dumps(str(COLLECTION))}
        cluster.zones = ["a", "b", "c"]
        {LOAD.get(service, "")}"""
    )
    out = folder / service
    for total in range(ROUND, MOST_TRIALS + 1, ROUND):
        trials = passing_trials(
            "hunt", scenario, "--trials", str(ROUND), "--no-shrink", "--out", out, *SERVICES.get(service, [])
        )
        assert len(trials) == ROUND
        [summary] = json.loads((out / "summary.json").read_text())["scenarios"]
        faults = summary["row"]["derived"]["faults"].values()
        derived = {fault["kind"] for fault in faults}
        tried = {fault["kind"] for fault in faults if any(fault["tried"].values())}
        effective = {fault["kind"] for fault in faults if any(fault["took_effect"].values())}
        is_complete = tried == derived and derived - effective <= IMMUNE.get(service, set())
        if is_complete or ONLY_FOR.get(service) in effective:
            print(f"{service}: {len(effective)} of {len(KINDS)} kinds in {total} trials")
            return effective
    raise AssertionError(f"without effect on {service}: {sorted(derived - effective)}")


@pytest.mark.timeout(3600)
def test_correct_services_survive_every_kind_of_derived_fault(tmp_path: Path) -> None:
    survived = {kind for service in [*SERVICES, *ONLY_FOR] for kind in survived_kinds(service, tmp_path)}
    assert survived == KINDS


@pytest.mark.parametrize("cluster", ["open", "authorizer"])
def test_every_admin_call_passes(cluster: str, tmp_path: Path) -> None:
    libs = INSTALLED / "kafka-4.4.0/libs"
    classpath = ":".join(map(str, [tmp_path, libs / "kafka-clients-4.4.0.jar", *libs.glob("slf4j-api-*.jar")]))
    javac = ["javac", "-Xlint:all,-classfile", "-Werror", "-proc:none", "-cp", classpath]
    subprocess.run([*javac, "-d", tmp_path, HERE / "admin/AdminCalls.java"], check=True)

    command = ["java", "-cp", classpath, "AdminCalls", str(cluster == "authorizer")]
    trials = passing_trials("run", HERE / f"admin/{cluster}.toml", "--trials", "5", "--out", tmp_path, "--", *command)
    assert [trial["verdict"] for trial in trials] == ["pass"] * 5
    for trial in trials:
        assert "called all" in (tmp_path / f"{cluster}/{trial['seed']}/command.log").read_text()
