"""A hunt spends no time on compiling Python or on unused databases, and waits for a slow service."""

import json
import os
import re
import subprocess
import sys
import venv
from pathlib import Path

from harness import TRIAL

SERVICE = """import os, pathlib, socket, sys, time
from confluent_kafka import Consumer, Producer

started = pathlib.Path(os.environ["TRIAL_STATE"], os.environ["HOSTNAME"])
if started.exists() and sys.argv[1] == "recovers":
    socket.create_connection(("cache", 6379))
    print("reached", file=open("recoveries", "a"))
started.touch()
print("cache" in open("/etc/hosts").read(), file=open("starts", "a"))
brokers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
settings = {"group.id": "copy", "auto.offset.reset": "earliest", "session.timeout.ms": 6000}
consumer, producer = Consumer({**brokers, **settings, "enable.auto.commit": False}), Producer(brokers)
consumer.subscribe(["in"])
while True:
    if (record := consumer.poll(1)) and not record.error():
        time.sleep(5 if sys.argv[1] == "slow" else 0)
        producer.produce("out", record.value())
        producer.flush()
        consumer.commit(record)
"""


def hunt(folder: Path, mode: str, *flags: str, code: int = 0) -> str:
    (folder / "service.py").write_text(SERVICE)
    (folder / "copy.toml").write_text(
        f"""duration = "10s"
        settle = "120s"
        topics = [{{ name = "in" }}, {{ name = "out" }}]
        producers = [{{ name = "load", topic = "in", rate = 2, value = "${{id}}" }}]
        pipelines = [{{ input = "in", outputs = ["out"], match = "value" }}]
        programs = [
            {{ name = "copy", command = {json.dumps([sys.executable, "service.py", mode])}, depends_on = ["cache"] }},
            {{ name = "cache", database = "redis" }},
        ]"""
    )
    command = [TRIAL, "hunt", "copy.toml", "--exec", "--trials=2", "--jobs=1", "--no-shrink", "--no-plots"]
    done = subprocess.run([*command, *flags], cwd=folder, capture_output=True, text=True)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr


def test_an_unused_database_is_not_started(tmp_path: Path) -> None:
    assert "no program called cache" in hunt(tmp_path, "plain")
    starts = (tmp_path / "starts").read_text().split()
    assert (starts[0], starts[-1]) == ("True", "False")


def test_a_database_that_only_a_recovery_uses_is_started_for_it(tmp_path: Path) -> None:
    assert "warning" not in hunt(tmp_path, "recovers")
    assert "reached" in (tmp_path / "recoveries").read_text()


def test_a_slow_service_gets_the_time_to_catch_up(tmp_path: Path) -> None:
    assert "nothing found in 2 trials" in hunt(tmp_path, "slow")


def test_a_short_hunt_suggests_the_budget_of_its_first_pass(tmp_path: Path) -> None:
    printed = hunt(tmp_path, "plain", "--for=1ms")
    assert re.search(r"will take about (\w+)\n  hint: this hunt will end before that; `--for \1` covers it", printed)
    assert "nothing found in 1 trial\n" in printed


def test_flags_select_the_kinds_of_fault(tmp_path: Path) -> None:
    # The topic has one partition, so the second instance of a rolling deploy never fetches.
    ready = "--set=programs.copy.ready={ request = 'Fetch' }"
    printed = hunt(tmp_path, "plain", "--only-faults=rolling-*", "--skip-faults=cluster", ready, "--json")
    trials = [json.loads(line) for line in printed.splitlines() if line.startswith("{")]
    names = {name for trial in trials for group in trial["derived"] for name in group.split(" + ")}
    assert names == {"rolling-deploy at copy: its instances"}
    assert "there is no fault to try" in hunt(tmp_path, "plain", "--only-faults=call-rejected", code=64)
    assert "the kinds are rolling-deploy" in hunt(tmp_path, "plain", "--skip-faults=rolling", code=64)


def test_an_environment_is_compiled_once_before_its_first_trial(tmp_path: Path) -> None:
    venv.create(tmp_path / "env", symlinks=True)
    [packages] = tmp_path.glob("env/lib/*/site-packages")
    for name, source in [("vendor/shop", ""), ("broken", "def")]:
        (packages / name).mkdir(parents=True)
        (packages / name / "__init__.py").write_text(source)
    (tmp_path / "job.toml").write_text("cluster.brokers = 1")
    script = "import os, vendor.shop as shop; print('cached', os.path.exists(shop.__cached__))"
    command = [TRIAL, "run", "job.toml", "--exec", "--no-plots", "--", "env/bin/python", "-c", script]
    for opt_out, is_cached, is_compiled in [("1", False, False), ("", True, True), ("", True, False)]:
        variables = {**os.environ, "PYTHONDONTWRITEBYTECODE": opt_out}
        if not opt_out:
            del variables["PYTHONDONTWRITEBYTECODE"]
        done = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True, check=True)
        assert f"cached {is_cached}" in done.stdout
        assert ("compiling the Python packages" in done.stderr) == is_compiled
