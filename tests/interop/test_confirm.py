"""`trial confirm` with real Kafka nodes."""

import json
import os
import re
import shlex
import signal
import subprocess
import sys
from pathlib import Path

from harness import HERE, INSTALLED, PATIENCE, ROOT, TRIAL, eventually

KAFKA = INSTALLED / "kafka-4.4.0"
CUT_OFF = HERE / "confirm/cut-off-leader.toml"
POISON = HERE / "confirm/poison.toml"
POWER_LOSS = HERE / "confirm/power-loss.toml"
ENVIRONMENT = {**os.environ, "XDG_CACHE_HOME": str(INSTALLED / "cache"), "KAFKA_HOME": str(KAFKA)}


def trial(out, code, *arguments, plots: bool = False, **variables):
    command = [TRIAL, *arguments, "--json", *([] if plots else ["--no-plots"]), "--out", out]
    done = subprocess.run(command, cwd=ROOT, env=ENVIRONMENT | variables, capture_output=True, text=True)
    assert done.returncode == code, done.stderr
    return json.loads(done.stdout.splitlines()[-1]), done.stderr


def descendants(pid):
    try:
        lists = [path.read_text() for path in Path(f"/proc/{pid}/task").glob("*/children")]
    except FileNotFoundError, ProcessLookupError:
        return []
    return [found for child in " ".join(lists).split() for found in (child, *descendants(child))]


def is_node(pid):
    try:
        return b"kafka.Kafka" in Path(f"/proc/{pid}/cmdline").read_bytes()
    except FileNotFoundError, ProcessLookupError:
        return False


def test_a_loss_at_acks_1_is_confirmed_and_repeats(tmp_path):
    first, text = trial(tmp_path / "first", 1, "confirm", CUT_OFF, "--seed=0")
    assert first["confirmed"]
    assert first["signature"].startswith("lost-write")
    assert "confirmed on Kafka 4.4.0 in 1 of 1 seed" in text
    logs = sorted(tmp_path.glob("first/**/kafka.*.log"))
    assert len(logs) == 3
    assert all("Kafka version: 4.4.0" in log.read_text() for log in logs)
    report = logs[0].with_name("report.html").read_text()
    assert all(log.name in report for log in logs)

    repeat = shlex.split(text.rpartition("repeat: trial ")[2])
    second, _ = trial(tmp_path / "second", 1, *repeat, ANOTHER_SHELL="yes")
    assert second["digest"] == first["digest"]


def test_a_scenario_of_kafka_3_9_runs_on_that_release_alone(tmp_path: Path) -> None:
    older = tmp_path / "older.toml"
    older.write_text(CUT_OFF.read_text().replace("[cluster]", '[cluster]\nversion = "3.9"'))
    jars = INSTALLED / "kafka-3.9.2"
    result, text = trial(tmp_path / "out", 1, "confirm", older, "--seed=0", "--kafka", jars)
    assert result["signature"].startswith("lost-write")
    assert "confirmed on Kafka 3.9.2 in 1 of 1 seed" in text
    assert "Kafka version: 3.9.2" in (tmp_path / "out/older/0/kafka.broker-1.log").read_text()

    command = [TRIAL, "confirm", str(CUT_OFF), f"--kafka={jars}"]
    refused = subprocess.run(command, cwd=tmp_path, env=ENVIRONMENT, capture_output=True, text=True)
    assert "the jars are of another major version" in refused.stderr


def test_acks_all_loses_nothing(tmp_path):
    safe = tmp_path / "safe.toml"
    safe.write_text(CUT_OFF.read_text().replace('acks = "1"', 'acks = "all"'))
    cured, text = trial(tmp_path / "safe", 0, "confirm", safe, "--seed=0", plots=True)
    assert cured["faults_fired"] == 2
    assert cured["records_consumed"] == cured["records_acked"] > 50
    assert "not seen in 1 seed" in text

    out = tmp_path / "safe"
    plot = out / "safe/kafka.svg"
    drawn = plot.read_text()
    assert "Kafka 4.4.0: 1 seed" in drawn
    assert "model: 20 seeds" in drawn
    assert "Kafka and the model" in (out / "index.html").read_text()
    assert "model: 20 seeds" in (out / "safe/0/report.html").read_text()
    plot.unlink()
    subprocess.run([TRIAL, "report", out], check=True, capture_output=True)
    assert plot.read_text() == drawn


def test_acks_all_loses_records_when_all_replicas_lose_power(tmp_path: Path) -> None:
    result, _ = trial(tmp_path, 1, "confirm", POWER_LOSS, "--fail-fast", "--jobs=1")
    assert result["confirmed"]
    assert result["signature"].startswith("lost-write")
    folder = tmp_path / f"power-loss/{result['seed']}"
    findings = json.loads((folder / "record.json").read_text())["findings"]
    assert {finding["ruling"] for finding in findings} == {"allowed"}

    # What Trial read in the files is what Kafka then recovered.
    ends = re.findall(r"broker (\d) recovered orders/0 with log end offset (\d+)", json.dumps(findings))
    assert ends
    for broker, end in ends:
        log = (folder / f"kafka.broker-{broker}.log").read_text()
        assert re.findall(r"Completed load of .*topic=orders.* logEndOffset=(\d+)", log) == [end]


def test_flushing_each_record_survives_a_power_loss(tmp_path: Path) -> None:
    result, _ = trial(tmp_path, 0, "confirm", POWER_LOSS, "--seed=0", "--set=topics.orders.config.flush.messages=1")
    assert result["faults_fired"] == 1
    assert result["records_acked"] > 30
    assert not result.get("findings")


def test_acls_small_segments_and_disk_errors_reach_a_node(tmp_path: Path) -> None:
    result, _ = trial(tmp_path, 0, "confirm", HERE / "confirm/one-node.toml", "--seed=0")
    assert result["faults_fired"] == 3
    assert result["records_consumed"] >= result["records_acked"] > 100
    (path,) = tmp_path.glob("**/kafka.*.log")
    log = path.read_text()
    assert "User:checkout is Denied operation = WRITE" in log
    assert set(re.findall(r"partition=(\w+)-0.* Rolled new log segment", log)) == {"orders", "__consumer_offsets"}
    assert "No space left on device" in log
    assert "Input/output error" in log
    assert log.count("Kafka Server started") == 3


def test_a_program_has_the_rights_of_its_user(tmp_path: Path) -> None:
    program = """
import os, signal, confluent_kafka
producer = confluent_kafka.Producer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]})
for topic in ["orders", "salaries"]:
    producer.produce(topic, b"1", on_delivery=lambda error, record: print(record.topic(), error and error.name()))
producer.flush()
signal.pause()
"""
    scenario = tmp_path / "rights.toml"
    scenario.write_text(f"""
        duration = "4s"
        cluster = {{ brokers = 1, version = "4.4" }}
        topics = [{{ name = "orders", replication_factor = 1 }}, {{ name = "salaries", replication_factor = 1 }}]
        authorizer.acls = [{{ user = "web", allow = ["Write"], topic = "orders" }}]
        programs = [{{ name = "web", command = {json.dumps([sys.executable, "-uc", program])} }}]
    """)
    result, _ = trial(tmp_path / "out", 0, "confirm", scenario, "--exec", "--seed=0")
    assert result["records_acked"] == 1
    (log,) = tmp_path.glob("out/**/web*.log")
    assert "salaries TOPIC_AUTHORIZATION_FAILED" in log.read_text()


def test_measures_are_judged_or_named(tmp_path: Path) -> None:
    measures = """measures = [
      { that = "publish_latency(orders).max", below = "1s", from = "2s" },
      { that = "publish_latency(orders).max", below = "1m" },
      { that = "bytes_in()", below = 1 },
    ]
    """
    scenario = tmp_path / "measured.toml"
    scenario.write_text(measures + CUT_OFF.read_text().replace('acks = "1"', 'acks = "all"'))
    result, text = trial(tmp_path / "out", 1, "confirm", scenario, "--seed=0")
    assert result["verdict"] == "missed"
    assert [measure["met"] for measure in result["measures"]] == [False, True]
    assert text.startswith("warning: not checked on Kafka: the measure bytes_in()")
    assert any("bytes_in()" in note for note in result["untested"])


def test_a_finding_in_a_service_is_confirmed(tmp_path):
    bug = ROOT / "scenarios/programs/bugs/ledger-plain-insert.toml"
    trial(tmp_path / "hunt", 1, "hunt", bug, "--exec", "--trials=30", "--seed=0", "--fail-fast", "--no-shrink")
    (finding,) = tmp_path.glob("hunt/findings/**/*.toml")
    result, _ = trial(tmp_path / "kafka", 1, "confirm", finding, "--exec", "--fail-fast", "--jobs=1")
    assert result["confirmed"]
    assert result["signature"].startswith("duplicate-output")


def test_a_share_group_gives_up_a_poison_record(tmp_path):
    result, _ = trial(tmp_path, 1, "confirm", POISON, "--seed=0")
    assert [finding["check"] for finding in result["findings"]] == ["deliveries-exhausted"]
    assert [note for note in result["untested"] if "nothing was consumed" in note] == []


def test_share_groups_are_refused_on_an_older_kafka(tmp_path):
    command = [TRIAL, "confirm", POISON, "--kafka", INSTALLED / "kafka-4.1.2"]
    done = subprocess.run(command, cwd=tmp_path, env=ENVIRONMENT, capture_output=True, text=True)
    assert done.returncode == 64
    assert "share groups need Kafka 4.4" in done.stderr


def test_an_interrupt_gives_no_verdict_and_leaves_no_node(tmp_path):
    scenario = tmp_path / "long.toml"
    scenario.write_text(CUT_OFF.read_text().replace('duration = "8s"', 'duration = "1h"').replace('at = "', 'at = "99'))
    command = [TRIAL, "confirm", scenario, "--jobs=1", "--no-plots"]
    with subprocess.Popen(command, cwd=tmp_path, env=ENVIRONMENT, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert any("looking for" in line for line in process.stdout)
            nodes = eventually(lambda: len(found := list(filter(is_node, descendants(process.pid)))) >= 3 and found)
            process.send_signal(signal.SIGINT)
            output, _ = process.communicate(timeout=PATIENCE)
        finally:
            process.kill()
    assert "no verdict" in output
    assert process.returncode == 2
    assert not any(map(is_node, nodes))
