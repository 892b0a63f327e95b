"""Members that outlast their poll interval, as real clients show it."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from bugs.hunts import COLLECTION
from harness import HERE, TRIAL

CLASSIC = {"session.timeout.ms": "6000"}
CONSUMER = {"group.protocol": "consumer"}
STATIC = {**CLASSIC, "group.instance.id": "job-1"}


def run(folder: Path, scenario: str, *, is_slow: bool) -> str:
    (folder / "slow.toml").write_text(scenario)
    command = [TRIAL, "run", "slow.toml", "--exec", "--no-plots"]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True)
    assert (done.returncode, "slow-poll" in done.stdout) == (int(is_slow), is_slow), done.stdout + done.stderr
    return done.stdout


def handler(seconds: int, settings: dict[str, str], *more: str) -> str:
    command = [sys.executable, f"{HERE}/virtual/slow_handler.py", str(seconds), json.dumps(settings), *more]
    return f"""duration = "36s"
        cluster.config = {{ "group.initial.rebalance.delay.ms" = 0, "offsets.topic.num.partitions" = 1 }}
        topics = [{{ name = "orders" }}]
        producers = [{{ name = "shop", topic = "orders", rate = 1 }}]
        programs = [{{ name = "job", command = {json.dumps(command)} }}]
        """


@pytest.mark.parametrize("settings", [CLASSIC, CONSUMER, STATIC])
def test_a_handler_must_keep_within_the_poll_interval(settings: dict[str, str], tmp_path: Path) -> None:
    run(tmp_path, handler(6, settings), is_slow=False)
    assert "3 times while no fault was active" in run(tmp_path, handler(15, settings), is_slow=True)


def test_a_consumer_that_is_replaced_on_purpose_is_not_evicted(tmp_path: Path) -> None:
    run(tmp_path, handler(4, CLASSIC, "10"), is_slow=False)


def test_a_pause_excuses_an_eviction(tmp_path: Path) -> None:
    pauses = 'faults = [{ at = "3s", for = "8s", every = "11s", times = 3, pause = "client job/1" }]'
    run(tmp_path, handler(0, CLASSIC) + pauses, is_slow=False)


@pytest.mark.parametrize("service", ["batches", "batches-no-heartbeat"])
def test_kafkajs_needs_heartbeats_within_a_long_batch(service: str, tmp_path: Path) -> None:
    scenario = f"""include = "{COLLECTION / service}.toml"
        directory = "{COLLECTION}"
        duration = "30s"
        producers = [{{ name = "checkout", rate = 30 }}]
        faults = [{{ at = "4s", for = "25s", stop = "client billing/1" }}]"""
    run(tmp_path, scenario, is_slow=service != "batches")
